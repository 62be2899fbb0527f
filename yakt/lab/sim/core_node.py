"""A node of the fast mode: the Raft core, and around it a short version of what the driver of a real node does.

`yakt.lab.sim.full_node` runs the driver itself, with controller and image.
"""

from collections.abc import Callable
from functools import cached_property
from typing import Any

import attrs
from msgspec.structs import replace

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, Instant, Offset, OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.lab.sim import state_machine
from yakt.lab.sim.disk import SimulatedDisk, StoredSnapshot
from yakt.lab.sim.node import SimulatedNode, VoterChange
from yakt.lab.sim.requests import ClientRead, ClientWrites, CommittedWrite, Refused
from yakt.lab.sim.state_machine import StateMachine, WriteId
from yakt.ops.backup.restored_state import RestoredState
from yakt.raft.core import RaftCore
from yakt.raft.effects import (
    Append,
    ChangeLeader,
    ChangeVoters,
    CheckSnapshot,
    Commit,
    ConfirmReads,
    Disconnect,
    Effect,
    InstallSnapshot,
    RememberVoter,
    SaveElection,
    SaveGivenWay,
    SaveLineage,
    SaveVoters,
    Send,
    Truncate,
    WriteSnapshot,
)
from yakt.raft.events import (
    AddVoterRequested,
    Blocked,
    Event,
    Flushed,
    LogTrimmed,
    ObserverId,
    ProbeStarted,
    Proposed,
    ReadRequested,
    SnapshotChecked,
    SnapshotCreated,
    SnapshotLoaded,
    TimerFired,
    VoterRecordsRequested,
)
from yakt.raft.messages import FetchResponse, FetchSnapshotResponse, LogRange, SnapshotRange
from yakt.raft.pace import SLOW_S
from yakt.raft.voter_changes import RollCall, begin_roll_call, is_confirmed

BATCH_MAX = 100
"""The most writes in one batch."""


@attrs.frozen
class AppendedWrite:
    """A write in the leader's log that is not known to be committed."""

    offset: Offset
    epoch: Epoch
    writes: ClientWrites


class CoreNode(SimulatedNode):
    """A voter that runs the core with a small state machine. A client sends it one write at a time."""

    @cached_property
    def _effect_handlers(self) -> dict[type[Effect], Callable[[Any], None]]:
        return {
            Send: self._send,
            Append: self._append,
            Commit: self._commit,
            ConfirmReads: self._confirm_reads,
            SaveElection: lambda effect: self.storage.save_election(effect.epoch, effect.leader_id, effect.voted),
            Truncate: lambda effect: self.storage.truncate(effect.end_offset),
            ChangeLeader: self._change_leader,
            ChangeVoters: lambda _: None,  # all nodes are connected from the start
            RememberVoter: lambda effect: self.storage.remember_voter(effect.voter),
            SaveVoters: lambda effect: self.storage.save_voters(effect.voters),
            SaveGivenWay: lambda effect: self.storage.save_given_way(effect.lineage_id),
            SaveLineage: lambda effect: self.storage.save_lineage_id(effect.lineage_id),
            Disconnect: lambda effect: self.disconnect(effect.peer),
            WriteSnapshot: self._write_snapshot,
            CheckSnapshot: self._check_snapshot,
            InstallSnapshot: self._install_snapshot,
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
        self._next_event: SnapshotChecked | SnapshotLoaded | None = None
        """What an effect of this step has found out."""
        self._change: tuple[VoterChange, RollCall] | None = None
        """The change of the voters that waits for its roll call."""
        self.state_machine = _load(self.disk)
        self._snapshot_end = self.state_machine.applied_end
        self.checker.log_start_changed(self)
        self.core = self.make_core(state_machine.seal_control)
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
        if core is None or not self.can_run_now(self.change_voters, change) or not self._is_possible(change):
            return
        if self._change is None or self.now() >= self._change[1].deadline:
            self._change = change, begin_roll_call(core.quorum, self.now())
            self.changes_asked = [self.scheduler.now]
            self._last_ticket += 1
            self.handle(ReadRequested(self._last_ticket))

    def _is_possible(self, change: VoterChange) -> bool:
        core = self.core
        assert core is not None
        ask = core.obstacle_to_adding if isinstance(change, AddVoterRequested) else core.obstacle_to_removing
        obstacle = ask(change.voter, self.now())
        if obstacle is not None:
            self.log(f"refuses {change}: {obstacle}")
        return obstacle is None

    def _change_if_confirmed(self, core: RaftCore, change: VoterChange, call: RollCall) -> None:
        if is_confirmed(core.quorum, call, change.voter, self.now()):
            if self._is_possible(change):
                self._carry_out(core.step(self.now(), change))
        elif self.now() < call.deadline:
            return
        self._change, self.changes_asked = None, []

    def rewrite(
        self, disk: SimulatedDisk, end_offset: Offset, repair: Callable[[MetadataImage], RestoredState]
    ) -> tuple[RestoredState, StoredSnapshot]:
        """Create a restored or recovered snapshot.

        In fast mode, its image has the log's position and voters, but no metadata.
        """
        applied = _load(disk)
        for batch in disk.between(applied.applied_end, end_offset):
            applied.apply(batch)
        image = MetadataImage()
        image.end_batch(end_offset, disk.epoch_at(end_offset))
        image.take_control(disk.control_below(end_offset))
        state = repair(image)
        applied.applied_end = state.snapshot_id.offset
        return state, StoredSnapshot(applied.snapshot(), hash(state.snapshot_id), image.quorum_records)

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
        crash_index = self.begin_step(effects)
        began = max(self.scheduler.now, self.blocked_until)
        for index, effect in enumerate(effects):
            if index == crash_index:
                self.crash("between two effects")
            if self.core is not core:
                return
            if self.scheduler.trace:
                self.log(f"   {effect}")
            self._effect_handlers[type(effect)](effect)
        if self.core is not core:
            return
        self.end_step()
        if self._next_event is not None:
            event, self._next_event = self._next_event, None
            self._carry_out(core.step(self.now(), event))
            if type(event) is SnapshotChecked:
                return
        if self.core is core and (seconds := (self.blocked_until - began) * self.clock_rate) >= SLOW_S:
            self._carry_out(core.step(self.now(), Blocked(seconds)))

    def _settle(self) -> None:
        """The end of a turn: propose, flush, apply what is committed, respond, and set the timer."""
        if self._change is not None and self.core is not None:
            self._change_if_confirmed(self.core, *self._change)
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
            self.storage.offer(RecordBatch(base, core.epoch, len(new), crc, body))
            self._carry_out(core.step(self.now(), Proposed(base, len(new), crc, body)))

    def _begin_flush(self) -> bool:
        """Begin to flush what the turn has appended. Returns whether that is done already."""
        return self.disk.begin_flush() and self.start_flush_of(self._flushed)

    def _flushed(self) -> None:
        self.handle(Flushed(self.disk.finish_flush()))

    def probe(self) -> None:
        if self.disk.flushing is None:
            self.disk.begin_probe()
            self.start_flush_of(self._flushed, is_probe=True)
            self.handle(ProbeStarted())

    # --- effects

    def _send(self, effect: Send) -> None:
        message = effect.message
        self.checker.sent(self, effect.to, message, effect.correlation)
        if type(message) is FetchResponse:
            records = message.records
            if type(records) is LogRange:
                message = replace(
                    message, records=self.storage.read(records.start_offset, records.end_offset, records.max_bytes)
                )
        elif type(message) is FetchSnapshotResponse:
            data = message.data
            if type(data) is SnapshotRange:
                message = replace(
                    message, data=self.storage.read_snapshot(data.snapshot_id, data.position, data.max_bytes)
                )
        assert not isinstance(effect.to, ObserverId)
        self.network.send(self.id, effect.to, message, effect.correlation)

    def _append(self, effect: Append) -> None:
        self.storage.append(effect.batches)
        first = effect.batches[0]
        if first.control and isinstance(first.control[0], LeaderChange) and first.control[0].leader_id == self.id:
            self._epoch_start = first.base_offset

    def _commit(self, effect: Commit) -> None:
        self.checker.committing(self, effect.high_watermark)
        self.high_watermark = effect.high_watermark
        self.disk.note_committed(effect.high_watermark)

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

    def _check_snapshot(self, effect: CheckSnapshot) -> None:
        self._next_event = SnapshotChecked(self.storage.check_download(effect.snapshot_id))

    def _install_snapshot(self, effect: InstallSnapshot) -> None:
        snapshot_id = effect.snapshot_id
        self.storage.install_snapshot(snapshot_id)
        snapshot = self.disk.snapshots[snapshot_id]
        self.state_machine = StateMachine(snapshot.data)
        self.checker.applied(self, snapshot_id.offset, self.state_machine.digest)
        if snapshot.control:
            self._next_event = SnapshotLoaded(snapshot_id, snapshot.control)
        self._snapshot_end = snapshot_id.offset
        # Nobody can tell what became of a write whose offset was skipped: its client times out.
        self._appended = [entry for entry in self._appended if entry.offset >= snapshot_id.offset]
        self.block(self.draw_load_duration())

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
        self.acknowledge(writes.ids[0], offset, writes)
        writes.respond([CommittedWrite(offset)], self.id)

    def _answer_reads(self) -> None:
        applied_end = self.state_machine.applied_end
        ready = 0
        while self._confirmed and self._confirmed[0][1] <= applied_end:
            ready = self._confirmed.pop(0)[0]
        while ready and self._reads and self._reads[0][0] <= ready:
            _, read = self._reads.pop(0)
            self.answer(read, applied_end)
            read.respond(True, self.leader_id)

    def _take_snapshot(self) -> None:
        core = self.core
        assert core is not None
        disk = self.disk
        end = self.state_machine.applied_end
        snapshot_id = OffsetAndEpoch(disk.epoch_at(end), end)
        data = self.state_machine.snapshot()
        self.storage.store_snapshot(snapshot_id, data, disk.control_below(end))
        self._snapshot_end = end
        self._carry_out(core.step(self.now(), SnapshotCreated(snapshot_id, len(data))))
        if self.core is not core:
            return
        oldest = disk.trim(self.parameters.snapshot_keep)
        if oldest is not None:
            self.checker.log_start_changed(self)
            self._carry_out(core.step(self.now(), LogTrimmed(oldest)))


def _load(disk: SimulatedDisk) -> StateMachine:
    """The state of the newest snapshot."""
    newest = disk.newest_snapshot
    return StateMachine(None if newest is None else disk.snapshots[newest].data)
