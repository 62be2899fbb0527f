"""What an operator does to stopped nodes: restores, recoveries and emptied directories, right ones and mistaken ones.

The new log is the one that the pure parts of `yakt.ops.backup` compute. Their guards are left out, as if no other node
could be reached while the command ran. The old nodes may start again at any time, as they would under systemd.
"""

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeAlias

from yakt.errors import ViolationError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey
from yakt.image.image import MetadataImage
from yakt.lab.sim.disk import SavedElection, SimulatedDisk, StoredSnapshot
from yakt.lab.sim.lineages import SimulatedLineage
from yakt.lab.sim.node import START_MS, SimulatedNode
from yakt.lab.sim.operator import Operator
from yakt.ops.backup.one_node import one_node_state
from yakt.ops.backup.only_voter import name_of_lineage, recovered_state
from yakt.ops.backup.restored_state import RestoredState
from yakt.raft.bootstrap import Cause
from yakt.raft.trust.rules import DiskStatus

REPAIR_MS = 4 * 3600 * 1000
"""The wall-clock time that each repair takes. The cluster is down meanwhile, so no simulated time passes."""
SPEED = 100
"""How many times more often a simulated cluster holds elections than a real one."""

Repair: TypeAlias = Callable[[MetadataImage], RestoredState]


class Repairs:
    """Restores and recovers nodes.

    Each method crashes the nodes that it changes. `voters` are the initially configured voters.
    """

    def __init__(self, operator: Operator, voters: tuple[NodeId, ...]) -> None:
        self.operator = operator
        self.scheduler = operator.scheduler
        self.lineages = operator.lineages
        self.nodes = operator.nodes
        self.voters = voters
        self._backup: tuple[SimulatedLineage, SimulatedDisk, Offset, int] | None = None
        """The last backup: its lineage, a copy of a disk, the high watermark of that disk's node, and the time."""
        self._made: list[SimulatedLineage] = []
        """The lineages created by restores and recoveries, the oldest first."""
        self._restored_first: dict[SimulatedLineage, ReplicaKey] = {}
        """For each lineage that was restored with `--one-node`, the disk that it was restored on."""

    @property
    def _now_ms(self) -> int:
        return START_MS + int(self.scheduler.now * 1000 * SPEED) + len(self._made) * REPAIR_MS

    def repair_at_random(self) -> None:
        """Recover or restore, after a disaster or by mistake. Then save a backup for the next time."""
        random = self.scheduler.random
        members = [node for node in self.operator.members if node.disk.end_offset]
        if not members or not self.lineages.main.checker.committed_end or self.awaits_first_leader:
            return
        node = random.choice(members)
        newer = node.lineage, node.disk.copy(), node.high_watermark if node.is_up else Offset(0), self._now_ms
        self._backup = self._backup or newer
        is_mistake = random.random() < 0.5 and self.operator.can_go_on(without=[node])
        if not is_mistake:
            for other in self.operator.members:
                other.crash("in a disaster")
        lineage: SimulatedLineage | None
        spares = [one for one in self.nodes.values() if one.id not in self.voters]
        way = random.random()
        if is_mistake and way < 0.3 and len(spares) > 1 and self.operator.can_go_on(without=spares):
            lineage = self._test_backup(spares)
        elif way < 0.4:
            lineage = self._recover(node, is_mistake=is_mistake)
        elif way < 0.6:
            lineage = self._restore_one(node, is_mistake=is_mistake)
        else:
            first = node if node.id in self.voters else self.nodes[random.choice(self.voters)]
            lineage = self._restore_first(first, is_mistake=is_mistake)
        self._backup = newer
        if lineage is not None and not is_mistake:
            self._make_main(lineage)
            for other in self.nodes.values():
                if other.lineage is not lineage and random.random() < 0.4:
                    self._empty(other)

    def begin_anew(self, when: str) -> None:
        """Recover the node with the longest log, because the main lineage cannot make progress.

        If no node has a log, bootstrap a new cluster.
        """
        checker = self.lineages.main.checker
        why = "a rollback had split the lineage" if checker.split else "too few voters had all that they had stored"
        members = [node for node in self.operator.members if node.disk.end_offset]
        self.lineages.excuse(f"{'a node was recovered' if members else 'all nodes were emptied'} {when}, since {why}")
        if members:
            self._make_main(self._recover(max(members, key=lambda node: (node.disk.last_epoch, node.disk.end_offset))))
            return
        self._make_main(self.lineages.begin(self.voters))
        for node in self.nodes.values():
            node.crash("to be emptied")
            node.voters = self.voters
            node.replace_disk(self.lineages.main)

    def empty_strangers(self) -> None:
        """If any node has met another lineage, empty all that are not of the main one, as HEALTH advises."""
        strangers = [node for node in self.nodes.values() if node.lineage is not self.lineages.main]
        if any(node.origin.has_log or node.checker.start.offset for node in strangers):
            for node in strangers:
                self._empty(node)
            return

        # HEALTH gives the same advice to a node that has crashed before the first record of a lineage of its own.
        leaders = self.operator.leaders
        for node in strangers:
            if leaders and node.epoch > leaders[-1].epoch:
                self.lineages.excuse("a node without a log was emptied, since its own bootstrap had left it ahead")
                self._empty(node)

    @property
    def awaits_first_leader(self) -> bool:
        """Whether the main lineage was restored with `--one-node`, still has that disk, and has never had a leader.

        Such a lineage must make progress once its other voters are empty, whatever they have met before.
        """
        main = self.lineages.main
        key = self._restored_first.get(main)
        if key is None or main.checker.leaders:
            return False
        return self.nodes[key.id].key == key and self.nodes[key.id].lineage is main

    def clear_one_obstacle(self) -> list[SimulatedNode]:
        """Follow one piece of HEALTH's advice while `awaits_first_leader` holds, and return the emptied nodes.

        The operator empties the nodes that have the log of one other lineage. If there are none, the operator corrects
        and empties the nodes whose configurations omit the restored node or themselves. All other nodes keep running.
        """
        main, nodes = self.lineages.main, self.nodes.values()
        restored = self._restored_first[main].id
        strangers = [node for node in nodes if node.lineage is not main and node.disk.end_offset]
        chosen = [node for node in strangers if node.lineage is strangers[0].lineage] or [
            node
            for node in nodes
            if node.id in self.voters and not {restored, node.id} <= set(node.disk.voters or node.voters)
        ]
        for node in chosen:
            self._empty(node)
        return chosen

    def make_way_for_bootstrap(self) -> bool:
        """If a spare node has bootstrapped first, and the main lineage waits for that reason, follow HEALTH."""
        members = self.operator.members
        obstacles = filter(None, (node.core.quorum.bootstrap.obstacle() for node in members if node.core))
        has_met_log = any(obstacle.cause is Cause.CLUSTER_EXISTS for obstacle in obstacles)
        if not has_met_log or any(node.disk.end_offset for node in members):
            return False
        self.empty_strangers()
        return True

    def keep_main(self) -> bool:
        """If the main lineage has only one voter, and that has given way, do what HEALTH advises to keep it."""
        for node in self.operator.members:
            core = node.core
            if core and core.voter_ids == (node.id,) and core.quorum.trust.disk_status is DiskStatus.SECOND_RESTORE:
                self.empty_strangers()
                node.crash("to take part again")
                node.disk.given_way_by = None
                return True
        return False

    def _empty(self, node: SimulatedNode) -> None:
        """Give a node an empty disk.

        Its configuration gets the voters of the main lineage, or all nodes if that lineage names its voters in the log.
        """
        node.crash("to be emptied")
        is_in_log = any(one.disk.voters_below(one.disk.end_offset) for one in self.operator.members)
        node.voters = tuple(self.nodes if is_in_log else self.lineages.main.checker.first_voters)
        node.replace_disk()

    def _make_main(self, lineage: SimulatedLineage) -> None:
        self.scheduler.log("sim", f"goes on with the lineage that starts at {lineage.checker.start}")
        self.lineages.main = lineage

    def _recover(self, node: SimulatedNode, *, is_mistake: bool = False) -> SimulatedLineage:
        node.crash("to be recovered")
        old = node.disk
        since = [] if is_mistake else self._made_since(node.lineage)
        repair = self._only_voter(node.key, old.quorum_state.epoch)
        state, snapshot = node.rewrite(old, old.end_offset, _at(self._now_ms, repair))
        lineage = self._begin([node.lineage, *since], [node.id], state, snapshot)
        disk = _disk_with(state, snapshot, old.voters)
        disk.directories = dict(old.directories)
        node.move_to(lineage, disk)
        node.log(f"is recovered at {state.snapshot_id}")
        return lineage

    def _only_voter(self, me: ReplicaKey, epoch: Epoch) -> Repair:
        now_ms = self._now_ms + REPAIR_MS // 2
        name = name_of_lineage(now_ms, self.scheduler.random.randbytes(16))
        return partial(recovered_state, me=me, epoch=epoch, lineage_id=name, now_ms=now_ms)

    def _restore_one(self, node: SimulatedNode, *, is_mistake: bool) -> SimulatedLineage | None:
        """Restore one node as the only voter. Returns None if the backup is of a cluster that was not bootstrapped."""
        assert self._backup is not None
        source, saved, end_offset, saved_ms = self._backup
        if end_offset <= source.checker.start.offset:
            return None
        since = [] if is_mistake else self._made_since(source)
        repair = self._only_voter(node.next_key, saved.epoch_at(end_offset))
        state, snapshot = node.rewrite(saved, end_offset, _at(saved_ms, repair))
        lineage = self._begin([source, *since], [node.id], state, snapshot)
        self._put(node, lineage, state, snapshot, node.voters)
        return lineage

    def _restore_first(self, node: SimulatedNode, *, is_mistake: bool) -> SimulatedLineage | None:
        """Restore one node with the voters of the configuration.

        After a disaster, the others should get empty disks. The operator forgets some, and restores some as well.
        """
        lineage = self._restore_with(node, self.voters, is_mistake=is_mistake)
        if lineage is None or is_mistake:
            return lineage
        for other in (self.nodes[voter] for voter in self.voters if voter != node.id):
            other.crash("for a restore")
            other.voters = self.voters
            care = self.scheduler.random.random()
            if care < 0.2:
                # The file of the node from which a cluster grew may name no other node.
                parameters = other.parameters
                is_alone = care < 0.1 and not parameters.keeps_files and parameters.change_voters_every is None
                self._restore_with(other, (other.id,) if is_alone else self.voters, is_mistake=True)
            elif care > 0.4:
                other.replace_disk()
        return lineage

    def _test_backup(self, spares: Sequence[SimulatedNode]) -> SimulatedLineage | None:
        """Restore the backup as a cluster of the spare nodes, by mistake with the id of the real cluster."""
        first, *others = spares
        voters = tuple(spare.id for spare in spares)
        lineage = self._restore_with(first, voters, is_mistake=True)
        if lineage is None:
            return None
        for other in others:
            other.crash("for a restore")
            other.voters = voters
            other.replace_disk()
        return lineage

    def _restore_with(
        self, node: SimulatedNode, voters: tuple[NodeId, ...], *, is_mistake: bool
    ) -> SimulatedLineage | None:
        """Run a restore with `--one-node` on a node whose configuration lists `voters`.

        Returns None if the backup is of a cluster that was not bootstrapped.
        """
        assert self._backup is not None
        source, saved, end_offset, saved_ms = self._backup
        if end_offset <= source.checker.start.offset:
            return None
        since = [] if is_mistake else self._made_since(source)
        now_ms = self._now_ms + REPAIR_MS // 2
        chance = self.scheduler.random.randbytes(16)

        def repair(image: MetadataImage) -> RestoredState:
            end = OffsetAndEpoch(Epoch(image.epoch), Offset(image.end_offset))
            image.kraft_version, image.voters = 0, None
            return one_node_state(image, end, voters, chance, now_ms)

        state, snapshot = node.rewrite(saved, end_offset, _at(saved_ms, repair))
        lineage = self._begin([source, *since], voters, state, snapshot)
        self._put(node, lineage, state, snapshot, voters)
        self._restored_first[lineage] = node.key
        return lineage

    def _put(
        self,
        node: SimulatedNode,
        lineage: SimulatedLineage,
        state: RestoredState,
        snapshot: StoredSnapshot,
        voters: tuple[NodeId, ...],
    ) -> None:
        node.crash("to be restored")
        node.voters = voters
        node.replace_disk(lineage, _disk_with(state, snapshot, voters))
        node.log(f"is restored at {state.snapshot_id}")

    def _made_since(self, lineage: SimulatedLineage) -> list[SimulatedLineage]:
        """Return the lineages created since `lineage`. A repair from `lineage` must jump above all their counters."""
        return self._made[self._made.index(lineage) + 1 :] if lineage in self._made else list(self._made)

    def _begin(
        self,
        earlier: Sequence[SimulatedLineage],
        voters: Sequence[NodeId],
        state: RestoredState,
        snapshot: StoredSnapshot,
    ) -> SimulatedLineage:
        """Create the lineage of a restore or recovery.

        `earlier` are the snapshot's own lineage, and those created since.
        """
        start = state.snapshot_id
        for lost in (lineage.checker for lineage in earlier):
            if any(end >= start.offset or epoch >= start.epoch for end, epoch, *_ in (*lost.hashes, lost.start[::-1])):
                raise ViolationError("S25 CountersJump", f"a lineage starts at {start}, which a lost one has reached")
        lineage = self.lineages.begin(voters, start, snapshot.log_hash)
        lineage.snapshots[start, snapshot.data] = snapshot
        self._made.append(lineage)
        return lineage


def _at(source_ms: int, repair: Repair) -> Repair:
    """The repair of an image whose last record is of this time."""

    def timed(image: MetadataImage) -> RestoredState:
        image.timestamp_ms = source_ms
        return repair(image)

    return timed


def _disk_with(state: RestoredState, snapshot: StoredSnapshot, voters: tuple[NodeId, ...]) -> SimulatedDisk:
    disk = SimulatedDisk()
    disk.install_snapshot(state.snapshot_id, snapshot)
    disk.quorum_state = SavedElection(state.epoch, None, None)
    disk.lineage_id, disk.voters = state.lineage_id, voters
    return disk
