"""What an operator does to stopped nodes: restores, recoveries and emptied directories, right ones and mistaken ones.

The new log is the one that the pure parts of `yakt.ops.backup` compute. Their guards are left out, as if no other node
could be reached while the command ran. Nobody keeps the old nodes from starting again, as systemd would not.
"""

from collections.abc import Sequence
from functools import partial

from yakt.errors import ReplayError, ViolationError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, Uuid
from yakt.image.image import MetadataImage
from yakt.lab.sim.disk import SavedElection, SimulatedDisk, StoredSnapshot
from yakt.lab.sim.histories import SimulatedHistory
from yakt.lab.sim.node import START_MS, SimulatedNode
from yakt.lab.sim.operator import Operator
from yakt.ops.backup.only_voter import recovered_state
from yakt.ops.backup.restored_state import RestoredState, restore_state

AGAIN_MAX = 8
"""No operator keeps count of more jumps than these."""


class Repairs:
    """Each method crashes the nodes that it changes. `voters` are those that the cluster was first configured with."""

    def __init__(self, operator: Operator, voters: tuple[NodeId, ...]) -> None:
        self.operator = operator
        self.scheduler = operator.scheduler
        self.histories = operator.histories
        self.nodes = operator.nodes
        self.voters = voters
        self._backup: tuple[SimulatedHistory, SimulatedDisk, Offset] | None = None
        """A copy of a disk of that history, and the end of what its node knew to be committed."""
        self._restored: set[Uuid] = set()
        self._has_lost_count = False
        self._made: dict[SimulatedHistory, int] = {}
        """By all restores and recoveries so far, each with the number of jumps that it counts as."""

    def repair_at_random(self) -> None:
        """Recover or restore, after a disaster or by mistake. Then save a backup for the next time."""
        random = self.scheduler.random
        members = [node for node in self.operator.members if node.disk.end_offset]
        if not members or not self.histories.main.checker.committed_end:
            return
        node = random.choice(members)
        newer = node.history, node.disk.copy(), node.high_watermark if node.is_up else Offset(0)
        self._backup = self._backup or newer
        is_mistake = random.random() < 0.5 and self.operator.can_go_on(without=[node])
        if not is_mistake:
            for other in self.operator.members:
                other.crash("in a disaster")
        if random.random() < 0.5:
            history = self._recover(node, is_mistake=is_mistake)
        else:
            count = random.randint(len(self.voters) // 2 + 1, len(self.voters))
            chosen = [self.nodes[voter] for voter in random.sample(self.voters, count)]
            history = self._restore([node] if is_mistake else chosen, is_mistake=is_mistake)
        self._backup = newer
        if history is not None and not is_mistake:
            self._make_main(history)
            for other in self.nodes.values():
                if other.history is not history and random.random() < 0.4:
                    self._empty(other)

    def begin_anew(self) -> None:
        """The main history cannot go on: recover the node whose log ends last. If none has a log, start all anew."""
        members = [node for node in self.operator.members if node.disk.end_offset]
        for node in sorted(members, key=lambda node: (node.disk.last_epoch, node.disk.end_offset), reverse=True):
            if (history := self._recover(node)) is not None:
                self._make_main(history)
                return
        self._make_main(self.histories.begin(self.voters))
        for node in self.nodes.values():
            node.crash("to be emptied")
            node.voters = self.voters
            node.replace_disk(self.histories.main)

    def empty_strangers(self) -> None:
        """If any node has met another history, empty all that are not of the main one, as HEALTH advises."""
        strangers = [node for node in self.nodes.values() if node.history is not self.histories.main]
        if any(node.origin.has_log or node.checker.start.offset for node in strangers):
            for node in strangers:
                self._empty(node)

    def _empty(self, node: SimulatedNode) -> None:
        """Its configuration gets the voters of the main history, or all nodes if that has named them in its log."""
        node.crash("to be emptied")
        is_in_log = any(one.disk.voters_below(one.disk.end_offset) for one in self.operator.members)
        node.voters = tuple(self.nodes if is_in_log else self.histories.main.checker.first_voters)
        node.replace_disk()

    def _make_main(self, history: SimulatedHistory) -> None:
        self.scheduler.log("sim", f"goes on with the history that starts at {history.checker.start}")
        self.histories.main = history

    def _recover(self, node: SimulatedNode, *, is_mistake: bool = False) -> SimulatedHistory | None:
        """None if its log cannot be replayed."""
        node.crash("to be recovered")
        old, history_id = node.disk, Uuid(self.scheduler.random.randbytes(16))
        since = [] if is_mistake else self._made_since(node.history)
        epoch = old.quorum_state.epoch
        repair = partial(recovered_state, me=node.key, epoch=epoch, history_id=history_id, again=self._jumps(since))
        try:
            state, snapshot = node.rewrite(old, old.end_offset, repair)
        except ReplayError:
            if not node.history.has_twin_records:
                raise
            return None
        history = self._begin([node.history, *since], [node.id], state, snapshot)
        disk = _disk_with(state, snapshot, old.voters)
        disk.directories = dict(old.directories)
        node.move_to(history, disk)
        node.log(f"is recovered at {state.snapshot_id}")
        return history

    def _restore(self, nodes: Sequence[SimulatedNode], *, is_mistake: bool) -> SimulatedHistory | None:
        """None if the backup is of a cluster that had not begun or is in doubt, or if an equal one was restored."""
        assert self._backup is not None
        source, saved, end_offset = self._backup
        if end_offset <= source.checker.start.offset or source.has_twin_records:
            return None
        now_ms = START_MS + int(self.scheduler.now * 1000)
        since = [] if is_mistake else self._made_since(source)
        state, snapshot = nodes[0].rewrite(
            saved, end_offset, partial(_restored, now_ms=now_ms, again=self._jumps(since))
        )
        if state.history_id in self._restored:
            return None
        self._restored.add(state.history_id)
        history = self._begin([source, *since], self.voters, state, snapshot)
        for node in nodes:
            node.crash("to be restored")
            node.voters = self.voters
            node.replace_disk(history, _disk_with(state, snapshot, self.voters))
            node.log(f"is restored at {state.snapshot_id}")
        return history

    def _made_since(self, history: SimulatedHistory) -> list[SimulatedHistory]:
        """A careful operator tells the command how many restores and recoveries there were since its source began."""
        made = list(self._made)
        since = made[made.index(history) + 1 :] if history in made else made
        self._has_lost_count |= self._jumps(since) > AGAIN_MAX
        return [] if self._has_lost_count else since

    def _jumps(self, histories: Sequence[SimulatedHistory]) -> int:
        return sum(self._made[history] for history in histories)

    def _begin(
        self,
        earlier: Sequence[SimulatedHistory],
        voters: Sequence[NodeId],
        state: RestoredState,
        snapshot: StoredSnapshot,
    ) -> SimulatedHistory:
        """`earlier` are the history that the snapshot comes from, and those that were made since."""
        start = state.snapshot_id
        for lost in (history.checker for history in earlier):
            if any(end >= start.offset or epoch >= start.epoch for end, epoch in (*lost.hashes, lost.start[::-1])):
                raise ViolationError("S25 CountersJump", f"a history starts at {start}, which a lost one has reached")
        history = self.histories.begin(voters, start, snapshot.log_hash)
        history.snapshots[start, snapshot.data] = snapshot
        self._made[history] = self._jumps(earlier[1:]) + 1
        return history


def _restored(image: MetadataImage, now_ms: int, again: int) -> RestoredState:
    """A restored snapshot names no voters: they are those of the configuration."""
    state = restore_state(image, OffsetAndEpoch(Epoch(image.epoch), Offset(image.end_offset)), now_ms, again)
    image.kraft_version, image.voters = 0, None
    return state


def _disk_with(state: RestoredState, snapshot: StoredSnapshot, voters: tuple[NodeId, ...]) -> SimulatedDisk:
    disk = SimulatedDisk()
    disk.install_snapshot(state.snapshot_id, snapshot)
    disk.quorum_state = SavedElection(state.epoch, None, None)
    disk.history_id, disk.voters = state.history_id, voters
    return disk
