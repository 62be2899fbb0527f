"""A node of the fast mode: the Raft core, and around it a short version of what the driver of a real node does.

`yakt.sim.full_node` runs the driver itself, with controller and image.
"""

from collections.abc import Callable

import attrs
from msgspec.structs import replace

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch
from yakt.raft import invariants
from yakt.raft.core import RaftCore
from yakt.raft.effects import (
    Append,
    ChangeLeader,
    ChangeVoters,
    Commit,
    ConfirmReads,
    Effect,
    InstallSnapshot,
    RememberVoter,
    SaveElection,
    Send,
    Truncate,
    WriteSnapshot,
)
from yakt.raft.events import (
    AddVoterRequested,
    Event,
    Flushed,
    LogTrimmed,
    ObserverId,
    Proposed,
    ReadRequested,
    SnapshotCreated,
    SnapshotLoaded,
    TimerFired,
    VoterRecordsRequested,
)
from yakt.raft.messages import FetchResponse, FetchSnapshotResponse, LogRange, SnapshotRange
from yakt.sim import state_machine
from yakt.sim.disk import SavedElection, StoredSnapshot
from yakt.sim.node import ClientRead, ClientWrites, Committed, Refused, SimulatedNode, VoterChange
from yakt.sim.parameters import Parameters
from yakt.sim.scheduler import Scheduler
from yakt.sim.state_machine import StateMachine, WriteId

BATCH_MAX = 100
"""Writes in one batch."""


@attrs.frozen
class AppendedWrite:
    """A write in the leader's log that is not known to be committed."""

    offset: Offset
    epoch: Epoch
    writes: ClientWrites


class CoreNode(SimulatedNode):
    """A voter that runs the core with a small state machine. A client sends it one write at a time."""

    def __init__(
        self,
        node_id: NodeId,
        scheduler: Scheduler,
        parameters: Parameters,
        voters: tuple[NodeId, ...],
        on_crash: Callable[[SimulatedNode], None],
    ) -> None:
        super().__init__(node_id, scheduler, parameters, voters, on_crash)
        self._effect_handlers: dict[type[Effect], Callable[[Effect], None]] = {
            Send: self._send,  # type: ignore[dict-item]
            Append: self._append,  # type: ignore[dict-item]
            Commit: self._commit,  # type: ignore[dict-item]
            ConfirmReads: self._confirm_reads,  # type: ignore[dict-item]
            SaveElection: self._save_election,  # type: ignore[dict-item]
            Truncate: self._truncate,  # type: ignore[dict-item]
            ChangeLeader: self._change_leader,  # type: ignore[dict-item]
            ChangeVoters: lambda _: None,  # all nodes are connected from the start
            RememberVoter: self._remember_voter,  # type: ignore[dict-item]
            WriteSnapshot: self._write_snapshot,  # type: ignore[dict-item]
            InstallSnapshot: self._install_snapshot,  # type: ignore[dict-item]
        }

    @property
    def applied_end(self) -> Offset:
        return self.state_machine.applied_end

    def boot(self) -> None:
        self._queue: list[ClientWrites] = []
        self._appended: list[AppendedWrite] = []
        self._newest_appended: dict[int, int] = {}
        """While this node leads: the number of each client's newest write in the log."""
        self._epoch_start = Offset(-1)
        """While this node leads: the offset of its LeaderChange. It decides writes once that is applied."""
        self._reads: list[tuple[int, ClientRead]] = []
        """Reads and their tickets, in order, until they are answered."""
        self._confirmed: list[tuple[int, Offset]] = []
        """Tickets that a majority has confirmed, each with the high watermark at which the reads may be answered."""
        self._last_ticket = 0
        self._loaded: SnapshotLoaded | None = None
        self._offered: RecordBatch | None = None
        disk = self.disk
        newest = max(disk.snapshots, default=None, key=lambda each: each.offset)
        self.state_machine = StateMachine(disk.snapshots[newest].data if newest is not None else None)
        self._snapshot_end = self.high_watermark = self.state_machine.applied_end
        self.checker.log_start_changed(self)
        self.core = self.make_core(RaftCore, state_machine.seal_control)
        effects = self.core.start(self.now())
        self.checker.started(self)
        self._finish_turn(effects)

    def deadline(self) -> Instant:
        assert self.core is not None
        return self.core.deadline

    def on_deadline(self, now: Instant) -> None:
        assert self.core is not None
        self.log("<- TimerFired()")
        self._finish_turn(self.core.step(now, TimerFired()))

    def submit_writes(self, writes: ClientWrites) -> None:
        if self.core is None or not self.can_run_now(self.submit_writes, writes):
            return
        assert len(writes.ids) == 1
        if self.core.role_name != "leader":
            writes.respond([Refused(maybe_applied=False)], self.core.leader_id)
            return
        self._queue.append(writes)
        self._settle()

    def submit_read(self, read: ClientRead) -> None:
        if self.can_run_now(self.submit_read, read):
            self._last_ticket += 1
            self._reads.append((self._last_ticket, read))
            self.handle(ReadRequested(self._last_ticket))

    def change_voters(self, change: VoterChange) -> None:
        core = self.core
        if core is None or not self.can_run_now(self.change_voters, change):
            return
        ask = core.obstacle_to_adding if isinstance(change, AddVoterRequested) else core.obstacle_to_removing
        obstacle = ask(change.voter, self.now())
        if obstacle is None:
            self.handle(change)
        else:
            self.log(f"refuses {change}: {obstacle}")

    # --- a turn

    def handle(self, event: Event) -> None:
        if self.core is None:
            return
        if self.scheduler.trace:
            self.log(f"<- {event}")
        self._finish_turn(self.core.step(self.now(), event))

    def _finish_turn(self, effects: list[Effect]) -> None:
        self._carry_out(effects)
        if self.core is not None:
            self._settle()

    def _carry_out(self, effects: list[Effect]) -> None:
        core = self.core
        assert core is not None
        self.steps += 1
        crash_index = self.draw_crash_index(len(effects))
        for index, effect in enumerate(effects):
            if index == crash_index:
                self.crash("between two effects")
            if self.core is not core:
                return
            if self.scheduler.trace:
                self.log(f"   {effect}")
            self._effect_handlers.get(type(effect), lambda _: None)(effect)
        if self.core is not core:
            return
        self.checker.stepped(self)
        self.checker.check_queues(self.id, self.core_queues())
        invariants.check(core.quorum)
        if self._loaded is not None:
            loaded, self._loaded = self._loaded, None
            self._carry_out(core.step(self.now(), loaded))

    def _settle(self) -> None:
        """The end of a turn: propose, flush, apply what is committed, respond, and set the timer."""
        while True:
            self._propose()
            core = self.core
            if core is None or not self._begin_flush():
                break
            self._carry_out(core.step(self.now(), Flushed(self.disk.finish_flush())))
            if self.core is None:
                return
        if self.core is None:
            return
        if self.state_machine.applied_end < self.high_watermark:
            self._apply()
        if self._confirmed:
            self._answer_reads()
        self.checker.turn_ended(self)
        self.set_timer()

    def _propose(self) -> None:
        core = self.core
        if core is None or core.role_name != "leader" or self.state_machine.applied_end <= self._epoch_start:
            return
        if self.parameters.group_commit and self.disk.flushing is not None:
            return
        if core.are_voter_records_due:
            self._carry_out(core.step(self.now(), VoterRecordsRequested()))
            if self.core is not core:
                return
        if not self._queue:
            return
        queue, self._queue = self._queue[:BATCH_MAX], self._queue[BATCH_MAX:]
        base = self.disk.end_offset
        new: list[WriteId] = []
        for writes in queue:
            [(client, number)] = writes.ids
            applied = self.state_machine.last.get(client)
            if applied is not None and number <= applied[0]:
                if number == applied[0]:
                    self._acknowledge(writes, Offset(applied[1]))
            elif number <= self._newest_appended.get(client, -1):
                # The same write is in the log already, and not committed: both are answered when it is.
                for entry in self._appended:
                    if entry.writes.ids == writes.ids:
                        self._appended.append(attrs.evolve(entry, writes=writes))
                        break
            else:
                self._newest_appended[client] = number
                self._appended.append(AppendedWrite(Offset(base + len(new)), core.epoch, writes))
                new.append((client, number))
        if new:
            crc, body = state_machine.seal(new)
            if self.scheduler.trace:
                self.log(f"proposes {new} at {base}")
            # The core answers parked fetches with this batch before it has the batch appended.
            self._offered = RecordBatch(base, core.epoch, len(new), crc, body)
            self._carry_out(core.step(self.now(), Proposed(base, len(new), crc, body)))
            self._offered = None

    def _begin_flush(self) -> bool:
        """Begin to flush what the turn has appended. Returns whether that is done already."""
        if not self.disk.begin_flush():
            return False
        duration = self.draw_flush_duration()
        if duration == 0.0:
            return True
        self.scheduler.after(duration, self._flushed, self.incarnation)
        return False

    def _flushed(self, incarnation: int) -> None:
        if incarnation == self.incarnation and self.can_run_now(self._flushed, incarnation):
            self.handle(Flushed(self.disk.finish_flush()))

    # --- effects

    def _send(self, effect: Send) -> None:
        message = effect.message
        self.checker.sent(self, effect.to, message, effect.correlation)
        if type(message) is FetchResponse:
            records = message.records
            if type(records) is LogRange:
                message = replace(message, records=self._read(records))
        elif type(message) is FetchSnapshotResponse:
            data = message.data
            if type(data) is SnapshotRange:
                snapshot = self.disk.snapshots[data.snapshot_id].data
                message = replace(message, data=snapshot[data.position : data.position + data.max_bytes])
        assert not isinstance(effect.to, ObserverId)
        self.network.send(self.id, effect.to, message, effect.correlation)

    def _read(self, wanted: LogRange) -> list[RecordBatch]:
        batches_max = self.parameters.fetch_batches
        batches = self.disk.read(wanted.start_offset, wanted.end_offset, batches_max)
        offered = self._offered
        if offered is not None and len(batches) < batches_max and offered.end_offset <= wanted.end_offset:
            batches.append(offered)
        return batches

    def _append(self, effect: Append) -> None:
        self.disk.append(effect.batches)
        self._offered = None
        self.checker.appended(self, effect.batches)
        first = effect.batches[0]
        if first.control and isinstance(first.control[0], LeaderChange) and first.control[0].leader_id == self.id:
            self._epoch_start = first.base_offset

    def _truncate(self, effect: Truncate) -> None:
        self.checker.truncating(self, effect.end_offset)
        self.disk.truncate(effect.end_offset)

    def _save_election(self, effect: SaveElection) -> None:
        self.checker.saving_election(self, effect.epoch)
        self.disk.quorum_state = SavedElection(effect.epoch, effect.leader_id, effect.voted)

    def _remember_voter(self, effect: RememberVoter) -> None:
        self.disk.directories[effect.voter.id] = effect.voter.directory_id

    def _commit(self, effect: Commit) -> None:
        self.checker.committing(self, effect.high_watermark)
        self.high_watermark = effect.high_watermark

    def _confirm_reads(self, effect: ConfirmReads) -> None:
        self._confirmed.append((effect.ticket, effect.high_watermark))

    def _change_leader(self, effect: ChangeLeader) -> None:
        if effect.leader_id == self.id:
            self.checker.became_leader(self)
            self._newest_appended.clear()
            if self.crash_chance_as_leader and self.scheduler.random.random() < self.crash_chance_as_leader:
                self.crash("having become leader")
        else:
            self._epoch_start = Offset(-1)
            queue, self._queue = self._queue, []
            for writes in queue:
                writes.respond([Refused(maybe_applied=False)], effect.leader_id)

    def _write_snapshot(self, effect: WriteSnapshot) -> None:
        self.disk.write_snapshot_part(effect.snapshot_id, effect.position, effect.data)

    def _install_snapshot(self, effect: InstallSnapshot) -> None:
        snapshot_id = effect.snapshot_id
        held = self.checker.committed.get(snapshot_id.offset)
        control = self.checker.quorum_records[snapshot_id]
        snapshot = self.disk.install_snapshot(snapshot_id, held[1] if held is not None else 0, control)
        loaded = StateMachine(snapshot.data)
        self.checker.snapshot_installed(self, snapshot_id, loaded.digest)
        if control:
            self._loaded = SnapshotLoaded(snapshot_id, control)
        self.state_machine = loaded
        self.high_watermark = max(self.high_watermark, snapshot_id.offset)
        self._snapshot_end = snapshot_id.offset
        self.checker.log_start_changed(self)
        # Nobody can tell what became of a write whose offset was skipped: its client times out.
        self._appended = [entry for entry in self._appended if entry.offset >= snapshot_id.offset]
        self.stall(self.draw_load_duration())

    # --- what is committed

    def _apply(self) -> None:
        applied = self.state_machine
        for batch in self.disk.between(applied.applied_end, self.high_watermark):
            applied.apply(batch)
            self.checker.applied(self, applied.applied_end, applied.digest)
        if self._appended:
            self._answer_writes()
        every = self.parameters.snapshot_every
        if every is not None and applied.applied_end - self._snapshot_end >= every:
            self._take_snapshot()

    def _answer_writes(self) -> None:
        applied_end = self.state_machine.applied_end
        waiting: list[AppendedWrite] = []
        for entry in self._appended:
            if entry.offset >= applied_end:
                waiting.append(entry)
            elif self.disk.epoch_of(entry.offset) == entry.epoch:
                self._acknowledge(entry.writes, entry.offset)
            else:
                entry.writes.respond([Refused(maybe_applied=False)], None)
        self._appended = waiting

    def _acknowledge(self, writes: ClientWrites, offset: Offset) -> None:
        if self.scheduler.trace:
            self.log(f"acknowledges {writes.ids} at {offset}")
        self.history.write_acknowledged(writes.ids[0], offset, writes.acked_before)
        writes.respond([Committed(offset)], self.id)

    def _answer_reads(self) -> None:
        applied_end = self.state_machine.applied_end
        ready = 0
        while self._confirmed and self._confirmed[0][1] <= applied_end:
            ready = self._confirmed.pop(0)[0]
        while ready and self._reads and self._reads[0][0] <= ready:
            ticket, read = self._reads.pop(0)
            if self.scheduler.trace:
                self.log(f"answers read {ticket} with the state below {applied_end}")
            self.history.read_answered(self.id, applied_end, read.acked_before)
            read.respond(True, self.leader_id)

    def _take_snapshot(self) -> None:
        core = self.core
        assert core is not None
        disk = self.disk
        end = self.state_machine.applied_end
        snapshot_id = OffsetAndEpoch(disk.epoch_at(end), end)
        log_hash = disk.hash_at(end)
        assert log_hash is not None
        data = self.state_machine.snapshot()
        control = disk.control_below(end)
        disk.snapshots[snapshot_id] = StoredSnapshot(data, log_hash, control)
        self._snapshot_end = end
        self.checker.snapshot_taken(self, snapshot_id, control)
        self._carry_out(core.step(self.now(), SnapshotCreated(snapshot_id, len(data))))
        if self.core is not core:
            return
        oldest = disk.trim(self.parameters.snapshot_keep)
        if oldest is not None:
            self.checker.log_start_changed(self)
            self._carry_out(core.step(self.now(), LogTrimmed(oldest)))
