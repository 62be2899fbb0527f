"""A node of the full mode: it runs the driver, controller and image of a real node on the simulated disk and network.

A subclass of the driver shows each effect to the checker before and after it is carried out, and can crash the node
between two effects.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import cast

import attrs

from yakt.batch import Endpoint, RecordBatch
from yakt.controller.active import PIECE_RECORDS, ActiveController
from yakt.errors import RefusedError
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.image import snapshot
from yakt.image.from_log import load_image, replay
from yakt.image.image import MetadataImage
from yakt.lab.sim import network
from yakt.lab.sim.disk import SimulatedDisk, StoredSnapshot
from yakt.lab.sim.node import CLUSTER_ID, START_MS, SimulatedNode, VoterChange
from yakt.lab.sim.node_storage import batches_of
from yakt.lab.sim.requests import ClientRead, ClientWrites, CommittedWrite, Refused, WriteResult
from yakt.lab.sim.state_machine import WriteId
from yakt.metadata.acls import ALL, ALLOW, LITERAL, TOPIC_TYPE, Acl
from yakt.metadata.answers import Answer, Result
from yakt.metadata.codec import decode_batch
from yakt.metadata.commands import AddAcls, AddVoter, RemoveVoter, SetConfigs
from yakt.metadata.entities import Entity
from yakt.metadata.queries import ShowStatus
from yakt.metadata.records import (
    AccessControlEntryRecord,
    ConfigRecord,
    ControllerEndpoint,
    Record,
    RegisterControllerRecord,
)
from yakt.metadata.request import Origin, Request
from yakt.metadata.rows import CLIENT_METRICS_CONFIG
from yakt.metadata.settings import ControllerSettings
from yakt.node.replica.decision_faults import DecisionFaults
from yakt.node.replica.driver import Driver
from yakt.node.replica.environment import Environment, Flush
from yakt.node.replica.loader import Loader
from yakt.node.replica.request_groups import ReadGroup, WriteGroup
from yakt.node.replica.voter_plans import VoterPlanner
from yakt.ops.backup.restored_state import RestoredState
from yakt.raft import effects as do
from yakt.raft.events import (
    AddVoterRequested,
    Event,
    LinkLost,
    LogTrimmed,
    PeerMet,
    SnapshotCreated,
)
from yakt.raft.messages import Message
from yakt.wire.batch import seal_control
from yakt.wire.snapshot import SnapshotEncoder

ANY_QUERY = Request(command=ShowStatus())
"""What a read asks. Only the offset of the state that it is answered from matters here."""
UNAVAILABLE = frozenset(("NOT_LEADER", "NO_LEADER", "TIMEOUT", "OVERLOADED"))
"""The only reasons for which these writes may be refused."""


LARGE = PIECE_RECORDS + 1
"""How many ACLs a large command adds: more than a slice."""
LARGE_PREFIX = "last-of-"
"""The name of a large command's last ACL: this prefix, followed by the number of the write."""
SLICE_S = 0.05
"""How long the leader works on other things between two slices of a large command."""
SNAPSHOT_BYTES_A_RECORD = 500
"""Limits how often large snapshots are taken, since they dominate the run time: the next one waits for one record per
this many bytes of the last."""


class CrashedError(Exception):
    """The node crashes in the middle of a step."""


@attrs.frozen
class ForwardedWrites:
    """Commands that a node sends to the leader."""

    requests: tuple[Request, ...]
    generation: int
    """The generation of the connection that carries the commands. The answer returns over it, or is lost with it."""


@attrs.frozen
class ForwardedResults:
    """The leader's decisions about forwarded commands, as in `WriteGroup`."""

    results: tuple[Result, ...]
    ends: tuple[int, ...]
    epoch: Epoch


def request_of(write: WriteId, large_write: int | None = None) -> Request:
    """The command for a write: it sets a config of the client to the write's number. One in four has no request id.

    The first client's write with the number `large_write` adds so many ACLs that the leader decides it in slices.
    """
    client, number = write
    command: SetConfigs | AddAcls
    if write == (0, large_write):
        names = (*(f"{index}" for index in range(1, LARGE)), f"{LARGE_PREFIX}{number}")
        command = AddAcls(tuple(Acl(TOPIC_TYPE, name, LITERAL, "User:a", "*", ALL, ALLOW) for name in names))
    else:
        command = SetConfigs(Entity("client-metrics", f"c{client}"), (("metrics", str(number)),))
    request_id = str(number) if FullNode.can_repeat(write) else ""
    return Request(command, origin=Origin(client=f"c{client}", request=request_id))


def writes_of(batch: RecordBatch) -> Sequence[WriteId | None]:
    """For each record of the batch, the client's write that it comes from, if any."""
    if batch.control:
        return (None,) * batch.count
    return list(map(_write_of, decode_batch(batch.body)))


def _write_of(record: Record) -> WriteId | None:
    if isinstance(record, ConfigRecord) and record.resource_type == CLIENT_METRICS_CONFIG:
        return int(record.resource_name[1:]), int(record.value or 0)
    if isinstance(record, AccessControlEntryRecord) and record.resource_name.startswith(LARGE_PREFIX):
        return 0, int(record.resource_name.removeprefix(LARGE_PREFIX))
    return None


class CheckedDriver(Driver):
    """The driver, with the checker watching each effect."""

    node: "FullNode"

    def _carry_out(self, effects: Sequence[do.Effect]) -> None:
        super()._carry_out(cast("Sequence[do.Effect]", self._watched(effects)))  # The driver only iterates, once.

    def _watched(self, effects: Sequence[do.Effect]) -> Iterator[do.Effect]:
        node = self.node
        node.before_first_effect()
        crash_index = node.begin_step(effects)
        for index, effect in enumerate(effects):
            if index == crash_index:
                raise CrashedError("between two effects")
            if node.scheduler.trace:
                node.log(f"   {effect}")
            node.before_effect(effect)
            yield effect
            node.after_effect(effect)
        node.end_step()


class FatalFaults(DecisionFaults):
    """A decision that fails ends the run, where a real node would go on."""

    def note(self, work: str, exc: Exception) -> None:
        raise exc


class SlowLoader(Loader):
    """A loader that needs simulated time to load a downloaded snapshot, while the node continues with
    everything else."""

    node: "FullNode"
    loaded_at = Instant(0.0)
    """When the last snapshot is loaded."""

    def load_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        super().load_snapshot(snapshot_id)
        self.loaded_at = Instant(self.node.now() + self.node.draw_load_duration())

    def advance(self, end_offset: Offset) -> bool:
        return self.is_waiting or super().advance(end_offset)

    @property
    def is_waiting(self) -> bool:
        """Whether a snapshot is being loaded, and needs more time."""
        return self._loading is not None and self.node.now() < self.loaded_at


class FullNode(SimulatedNode, Environment):
    """A voter that runs a real node's driver, and is that driver's `Environment`."""

    driver: CheckedDriver

    @staticmethod
    def can_repeat(write: WriteId) -> bool:
        return write[1] % 4 != 0

    @property
    def applied_end(self) -> Offset:
        return self.driver.loader.end_offset

    def boot(self) -> None:
        disk, image = self.storage, _load(self.disk)
        self._snapshot_end = Offset(image.end_offset)
        self._earliest_now = self._next_slice_at = Instant(0.0)
        self._has_started = False
        self.checker.log_start_changed(self)
        self.core = self.make_core(lambda records: seal_control(records, self.wall_ms()))
        loader = self._loader = SlowLoader(image, disk, self._make_active)
        loader.node = self
        self.driver = CheckedDriver(self.core, disk, loader, self)
        self.driver.node, self.driver.faults = self, FatalFaults(self.now)
        self.driver.gathering.waits_for_commits = self.parameters.waits_for_commits
        loader.on_applied = self._applied
        self._run(self.driver.start)
        if self.core is not None:
            self._run(self._register_controller, self.key, self.endpoints)

    def _make_active(
        self, image: MetadataImage, epoch: Epoch, end: Offset, now: Instant, now_ms: int
    ) -> ActiveController:
        settings = ControllerSettings(node_id=self.id, cluster_id=CLUSTER_ID)
        random = self.scheduler.random

        def new_uuid() -> Uuid:
            return Uuid(b"\x11" + random.randbytes(5) + b"\x40" + random.randbytes(9))

        assert self.core is not None
        quorum = VoterPlanner(self.core)
        return ActiveController(image, settings, epoch, end, now, now_ms, new_uuid, random.random, quorum)

    def _run(self, action: Callable[..., None], *arguments: object) -> None:
        """Run a part of a turn, in which the node may crash, and set the timer."""
        incarnation = self.incarnation
        try:
            action(*arguments)
            self._take_snapshot_if_due()
        except CrashedError as reason:
            self.crash(str(reason))
        if self.is_up and self.incarnation == incarnation:
            self.checker.turn_ended(self)
            self.set_timer()

    def handle(self, event: Event) -> None:
        if self.core is None:
            return
        if self.scheduler.trace:
            self.log(f"<- {event}")
        self._run(self._handle, event)

    def _handle(self, event: Event) -> None:
        if isinstance(event, LinkLost):
            self.driver.link_lost(event.source)
        else:
            self.driver.take(event)
        self.driver.end_turn()

    def queues(self) -> dict[str, tuple[int, int]]:
        return self.driver.queues()

    def deadline(self) -> Instant:
        active = self._loader.active
        if self._loader.is_waiting:
            return min(self._loader.loaded_at, self.driver.core.deadline)
        if active is not None and active.is_deciding:
            return min(self._next_slice_at, self.driver.core.deadline)
        return self.driver.deadline

    def on_deadline(self, now: Instant) -> None:
        self._earliest_now = now
        self._next_slice_at = Instant(now + SLICE_S)
        self.log("<- a deadline")
        self._run(self.driver.on_time)

    def now(self) -> Instant:
        return max(super().now(), self._earliest_now) if self.core is not None else super().now()

    # --- peers

    def receive_hello(self, hello: PeerMet) -> bool:
        is_recognized = super().receive_hello(hello)
        if self.core is not None:
            self._run(self._register_controller, hello.peer, hello.endpoints)
        return is_recognized

    def _register_controller(self, replica: ReplicaKey, endpoints: tuple[Endpoint, ...]) -> None:
        """Hand over what a node of the quorum says of itself, for the controller to register."""
        points = tuple(ControllerEndpoint(point.name, point.host, point.port, 0) for point in endpoints)
        self.driver.register_controller(RegisterControllerRecord(replica.id, replica.directory_id, False, points, ()))
        self.driver.end_turn()

    def receive(
        self,
        source: NodeId,
        message: Message | ForwardedWrites | ForwardedResults,
        correlation: int,
        origin: network.SenderFacts,
    ) -> None:
        if not isinstance(message, ForwardedWrites | ForwardedResults):
            super().receive(source, message, correlation, origin)
        elif self.can_run_now(self.receive, source, message, correlation, origin):
            if self.scheduler.trace:
                self.log(f"<- {message} from {source}")
            if isinstance(message, ForwardedWrites):
                self._run(self._decide_forwarded, source, message, correlation)
            else:
                if origin.lineage is not self.lineage and not self.disk.end_offset and message.epoch >= 0:
                    self.move_to(origin.lineage)
                self._run(self._finish_forwarded, message, correlation)

    def _decide_forwarded(self, source: NodeId, message: ForwardedWrites, correlation: int) -> None:
        incarnation = self.incarnation
        link = self.network.links[source, self.id]

        def on_decided(group: WriteGroup) -> None:
            if self.core is not None and self.incarnation == incarnation and link.generation == message.generation:
                answer = ForwardedResults(tuple(group.results), tuple(group.ends), group.epoch)
                self.network.send(self.id, source, answer, correlation, is_request=False)  # type: ignore[arg-type]

        self.driver.submit_writes(WriteGroup(message.requests, self._client_deadline(), lambda _: None, on_decided))
        self.driver.end_turn()

    def _finish_forwarded(self, message: ForwardedResults, correlation: int) -> None:
        self.driver.forward_answered(correlation, message.results, message.ends, message.epoch)
        self.driver.end_turn()

    # --- clients

    def _client_deadline(self) -> Instant:
        return Instant(self.now() + self.parameters.request_timeout)

    def submit_writes(self, writes: ClientWrites) -> None:
        if self.core is None or not self.can_run_now(self.submit_writes, writes):
            return

        def deliver(results: Sequence[Result]) -> None:
            found = [self._result_of(write, result, writes) for write, result in zip(writes.ids, results, strict=True)]
            writes.respond(found, self.driver.leader_id)

        requests = tuple(request_of(write, self.parameters.large_write) for write in writes.ids)
        self._run(self._submit_writes, WriteGroup(requests, self._client_deadline(), deliver))

    def submit(self, request: Request) -> None:
        """Take a command whose result nobody waits for."""
        if self.core is not None and self.can_run_now(self.submit, request):
            self._run(self._submit_writes, WriteGroup((request,), self._client_deadline(), lambda _: None))

    def _submit_writes(self, group: WriteGroup) -> None:
        self.driver.submit_writes(group)
        self.driver.end_turn()

    def _result_of(self, write: WriteId, result: Result, writes: ClientWrites) -> WriteResult:
        if isinstance(result, RefusedError):
            assert result.code in UNAVAILABLE, result
            if self.scheduler.trace:
                self.log(f"refuses {write}: {result!r}")
            return Refused(result.maybe)
        offset = Offset(result.pairs["offset"])  # type: ignore[arg-type]
        self.acknowledge(write, offset, writes)
        return CommittedWrite(offset)

    def submit_read(self, read: ClientRead) -> None:
        if not self.can_run_now(self.submit_read, read):
            return

        def serve(group: ReadGroup) -> None:
            self.answer(read, self.driver.loader.end_offset)
            group.finish((Answer({}),))

        def deliver(results: Sequence[Result]) -> None:
            read.respond(isinstance(results[0], Answer), self.driver.leader_id)

        self._run(self._submit_read, ReadGroup((ANY_QUERY,), self._client_deadline(), serve, deliver))

    def _submit_read(self, group: ReadGroup) -> None:
        self.driver.submit_reads(group, confirm=True)
        self.driver.end_turn()

    def change_voters(self, change: VoterChange) -> None:
        if self.core is None or not self.can_run_now(self.change_voters, change):
            return
        command = AddVoter if isinstance(change, AddVoterRequested) else RemoveVoter
        request = Request(command(change.voter.id, change.voter.directory_id))
        asked_at = self.scheduler.now
        self.changes_asked.append(asked_at)

        def deliver(results: Sequence[Result]) -> None:
            self.changes_asked.remove(asked_at)
            self.log(f"answers {request.command}: {results[0]!r}")

        self._run(self._submit_writes, WriteGroup((request,), self._client_deadline(), deliver))

    # --- yakt.node.replica.environment.Environment

    def wall_ms(self) -> int:
        return START_MS + int(self.scheduler.now * 1000)

    def send(self, to: NodeId, message: Message, correlation: int) -> None:
        self.network.send(self.id, to, message, correlation)

    def forward(self, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        link = self.network.links[self.id, to]
        if not link.is_open:
            return False
        message = ForwardedWrites(tuple(group.requests), link.generation)
        self.network.send(self.id, to, message, correlation, is_request=True)  # type: ignore[arg-type]
        return True

    def start_flush(self, flush: Flush) -> bool:
        return self.start_flush_of(self._run, self.driver.flushed, flush)

    def probe(self) -> None:
        self._run(self._probe)

    def _probe(self) -> None:
        if (flush := self.driver.begin_probe()) is not None:
            self.start_flush_of(self._run, self.driver.flushed, flush, is_probe=True)

    # --- the checker

    def before_first_effect(self) -> None:
        """Called before each step."""
        if not self._has_started:
            self._has_started = True
            self.checker.started(self)

    def before_effect(self, effect: do.Effect) -> None:
        """Called before an effect is carried out."""
        checker = self.checker
        match effect:
            case do.Send(to=to, message=message, correlation=correlation):
                checker.sent(self, to, message, correlation)
            case do.Commit(high_watermark=high_watermark):
                checker.committing(self, high_watermark)
            case _:
                pass

    def after_effect(self, effect: do.Effect) -> None:
        """Called after an effect was carried out."""
        checker = self.checker
        match effect:
            case do.Commit(high_watermark=high_watermark):
                self.high_watermark = high_watermark
            case do.InstallSnapshot(snapshot_id=snapshot_id):
                self._snapshot_end = snapshot_id.offset
            case do.ChangeLeader(leader_id=leader_id) if leader_id == self.id:
                checker.became_leader(self)
                if self.crash_chance_as_leader and self.scheduler.random.random() < self.crash_chance_as_leader:
                    raise CrashedError("having become leader")
            case _:
                pass

    def _applied(self) -> None:
        self.checker.applied(self, self.driver.loader.end_offset, self.driver.loader.image.hash)

    # --- snapshots

    def _take_snapshot_if_due(self) -> None:
        every, loader, disk = self.parameters.snapshot_every, self.driver.loader, self.disk
        if every is None or loader.end_offset - self._snapshot_end < every:
            return
        newest = disk.newest_snapshot
        if newest and loader.end_offset - newest.offset < len(disk.snapshots[newest].data) / SNAPSHOT_BYTES_A_RECORD:
            return
        snapshot_id = OffsetAndEpoch(loader.epoch, loader.end_offset)
        taken = _snapshot_of(loader.image, snapshot_id, self.driver.core.mark_of(snapshot_id.epoch))
        data = taken.data
        self.storage.store_snapshot(snapshot_id, data, taken.control)
        self._snapshot_end = snapshot_id.offset
        self.driver.take(SnapshotCreated(snapshot_id, len(data)))
        oldest = disk.trim(self.parameters.snapshot_keep)
        if oldest is not None:
            self.checker.log_start_changed(self)
            self.driver.take(LogTrimmed(oldest))
        self.driver.end_turn()

    def rewrite(
        self, disk: SimulatedDisk, end_offset: Offset, repair: Callable[[MetadataImage], RestoredState]
    ) -> tuple[RestoredState, StoredSnapshot]:
        image = _load(disk)
        for batch in disk.between(image.end_offset, end_offset):
            replay(image, batch)
        state = repair(image)
        return state, _snapshot_of(image, state.snapshot_id)


def _load(disk: SimulatedDisk) -> MetadataImage:
    """The image of the newest snapshot."""
    newest = disk.newest_snapshot
    return MetadataImage() if newest is None else load_image(newest, batches_of(disk.snapshots[newest]))


def _snapshot_of(image: MetadataImage, snapshot_id: OffsetAndEpoch, mark: int = 0) -> StoredSnapshot:
    """The image as a snapshot, with the hash that the log has if a lineage starts there."""
    with image.pin() as pinned:
        control = pinned.quorum_records
        encoder = SnapshotEncoder(snapshot_id.epoch, pinned.timestamp_ms)
        header = encoder.header(*control, mark=mark)
        pieces = [header, *map(encoder.data, snapshot.values_of(pinned)), encoder.footer()]
    return StoredSnapshot(b"".join(pieces), hash(snapshot_id), control)
