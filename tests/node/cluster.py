"""Clusters of whole nodes in one process, with simulated files, clock and network.

Messages wait in `Cluster.mail` until the test delivers them. A flush is done at once, or when the test says so.
"""

import math
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from random import Random
from types import SimpleNamespace
from typing import Any, ClassVar

import attrs
import trio
import trio.testing

from tests.repair.disks import Disk, open_or_begin_repair, supply_of_waiting
from tests.storage.fake_files import FakeFiles
from yakt.batch import Endpoint
from yakt.ids import Epoch, Instant, NodeId, Uuid
from yakt.line import grammar
from yakt.line.formatting import format_request
from yakt.metadata.answers import Answer, Result
from yakt.metadata.request import Request
from yakt.metadata.settings import ControllerSettings
from yakt.node.assembly import build_driver, build_service
from yakt.node.quorum.explain import Explainer
from yakt.node.replica.driver import Driver
from yakt.node.replica.environment import Flush
from yakt.node.replica.request_groups import ReadGroup, WriteGroup
from yakt.node.service import NodeService
from yakt.queries.answer import answer
from yakt.raft import events
from yakt.raft.core import KRAFT_VERSIONS, RaftConfig
from yakt.raft.foreign_logs import ForeignLogsReport
from yakt.raft.messages import Message
from yakt.raft.quorum import CORRELATION_MAX
from yakt.repair.attempt import Repair, Repaired
from yakt.repair.sources import StoreSource, offer_of
from yakt.storage.store import LogLimits, Store, open_store

CLUSTER_ID = "dGVzdC1jbHVzdGVyLWlkLQ"
SNAPSHOTS_ON_REQUEST = SimpleNamespace(snapshot_bytes=1 << 30, snapshot_interval_ms=1 << 40)
REQUESTS_BEFORE_WRAP = 8
TIMERS_MAX = 100_000
"""Timers that fire while a test lets time pass. More are a loop without end."""


def parse(line: str) -> Request:
    """The request that a client sends with this line."""
    parsed = grammar.parse(line.encode())
    assert parsed is not None
    assert isinstance(parsed.request, Request), parsed.request
    return parsed.request


async def at_once(work: Callable[[], None]) -> None:
    """Run it here and not in a thread, which a simulated clock would not wait for."""
    work()


@attrs.define(eq=False)
class Node:
    """One node, which is also the environment of its driver."""

    cluster: "Cluster"
    id: NodeId
    files: FakeFiles
    driver: Driver = attrs.field(init=False)
    store: Store = attrs.field(init=False)
    is_up: bool = True
    holds_flushes: bool = False
    held: list[Flush] = attrs.Factory(list)
    service: NodeService | None = None
    repair: Repair | None = None
    """The repair that this node waits for."""
    clock_ahead_ms: int = 0
    """How far its wall clock is ahead of the others'."""
    kafka_port: int = attrs.field(init=False)

    @kafka_port.default
    def _kafka_port(self) -> int:
        return 7400 + self.id

    def boot(self, *, may_repair: bool = False) -> None:
        """Start from what is on the disk.

        With `may_repair`, a damaged log is repaired first, as in `yakt serve`. If the other nodes cannot help yet, the
        node stays down until `retry_repair` succeeds. Tests that damage nothing must not need a repair.
        """
        self.service = self.repair = None
        if may_repair:
            segment_bytes = self.cluster.limits.segment_bytes
            store, self.repair = open_or_begin_repair(self._open, self.files, CLUSTER_ID, self.id, segment_bytes)
        else:
            store = self._open()
        if store is None:
            self.retry_repair()
        else:
            self._start(store)

    def retry_repair(self) -> None:
        """Make one attempt with the nodes that can be reached, and start if it succeeds."""
        peers = {}
        for peer in self.cluster.nodes.values():
            if peer is self or {(self.id, peer.id), (peer.id, self.id)} & self.cluster.cut:
                continue
            if peer.is_up:
                peers[peer.id] = offer_of(peer.driver.core, peer.store), StoreSource(peer.store)
            elif peer.repair is not None:
                peers[peer.id] = supply_of_waiting(peer.repair)
        if isinstance(self.repair.attempt(peers, may_lose_history=True), Repaired):
            self.boot()
            self.store.damage.repairs += 1

    def _open(self) -> Store:
        cluster = self.cluster
        return open_store(
            self.files, CLUSTER_ID, self.id, cluster.new_uuid, voters=cluster.members, limits=cluster.limits
        )

    def _start(self, store: Store) -> None:
        is_first_start = not hasattr(self, "driver")
        self.store = store
        self.driver = build_driver(
            self,
            store,
            store.recovered,
            self.settings,
            voters=self.cluster.members,
            raft=RaftConfig(kraft_version=self.cluster.kraft_version),
            new_uuid=self.cluster.new_uuid,
            random=self.draw,
            endpoints=self.endpoints,
        )
        if is_first_start:  # Later starts keep their random ids, so that responses from before them do not match.
            self.driver.core.quorum.correlation = CORRELATION_MAX - REQUESTS_BEFORE_WRAP
        self.is_up = True
        self.driver.start()
        for other in self.cluster.up():
            if other is not self:
                self.cluster.link(self, other)

    def spoil_disk(self, fault: str) -> None:
        """Make the disk "full" or "hanging". The node keeps all records that it has."""
        if fault == "full":
            self.driver.take(events.RoomChanged(False))
        else:
            self.held.append(self.driver.begin_probe())

    def draw(self) -> float:
        """A number in [0, 1), from which the node's election timeouts are computed."""
        chance, eager = self.cluster.random.random(), self.cluster.eager
        return (eager.index(self.id) + chance) / len(eager) if eager else chance

    @property
    def settings(self) -> ControllerSettings:
        return ControllerSettings(node_id=self.id, cluster_id=CLUSTER_ID, **self.cluster.settings)

    def serve(self, nursery: trio.Nursery) -> NodeService:
        """Start the node's service; for clusters with Trio's clock."""
        self.service = build_service(
            self.driver,
            self.store,
            self.settings,
            nursery,
            version="0",
            snapshots=SNAPSHOTS_ON_REQUEST,
            link_trouble=self.cluster.troubles.get,
            random=lambda: 0.0,
            in_thread=at_once,
        )
        self.service.observers.foreign.keeper.send = self._report_foreign_logs
        return self.service

    def _report_foreign_logs(self, report: ForeignLogsReport) -> None:
        for other in self.cluster.others(self):
            if other.service is not None and (self.id, other.id) not in self.cluster.cut:
                other.service.observers.foreign.keeper.receive(self.id, report)

    @property
    def explainer(self) -> Explainer:
        return Explainer(
            driver=self.driver, store=self.store, settings=self.settings, link_trouble=self.cluster.troubles.get
        )

    @property
    def endpoints(self) -> tuple[Endpoint, ...]:
        """Where brokers reach it."""
        return (Endpoint("CONTROLLER", "127.0.0.1", self.kafka_port),)

    # --- yakt.node.replica.environment.Environment

    def now(self) -> Instant:
        return Instant(self.cluster.clock())

    def wall_ms(self) -> int:
        return 1_700_000_000_000 + int(self.cluster.clock() * 1000) + self.clock_ahead_ms

    def send(self, to: NodeId, message: Message, correlation: int) -> None:
        self.cluster.mail.append((self.id, to, lambda node: node.take(events.Received(self.id, message, correlation))))

    def forward(self, to: NodeId, correlation: int, writes: WriteGroup) -> bool:
        if not self.cluster.nodes[to].is_up or (self.id, to) in self.cluster.cut:
            return False
        lines = [format_request(request) for request in writes.requests]

        def respond(results: Sequence[Result], ends: Sequence[int], epoch: Epoch) -> None:
            def arrive(driver: Driver) -> None:
                if self.service is None or not self.service.node.leadership.answered(correlation, results):
                    driver.forward_answered(correlation, results, ends, epoch)

            self.cluster.mail.append((to, self.id, arrive))

        def arrive(driver: Driver) -> None:
            requests = [grammar.parse_forwarded(line, client="", address="") for line in lines]
            assert all(isinstance(request, Request) for request in requests)

            def decided(group: WriteGroup) -> None:
                respond(list(group.results), list(group.ends), group.epoch)

            service = self.cluster.nodes[to].service
            if service is not None:
                service.submissions.submit_forwarded(
                    requests,  # type: ignore[arg-type]
                    5000,
                    decided,
                    lambda results: respond(results, [0] * len(results), Epoch(-1)),
                )
                return
            deadline = Instant(self.cluster.clock() + 5)
            driver.submit_writes(WriteGroup(requests, deadline, lambda _: None, decided))  # type: ignore[arg-type]

        self.cluster.mail.append((self.id, to, arrive))
        return True

    def start_flush(self, flush: Flush) -> bool:
        if self.holds_flushes:
            self.held.append(flush)
            return False
        flush.run()
        return True

    def voters_changed(self) -> None:
        pass

    def disconnect(self, peer: NodeId) -> None:
        self.cluster.mail.append((peer, self.id, lambda _: self.cluster.link(self, self.cluster.nodes[peer])))

    def line_address(self, node: NodeId) -> str | None:
        return f"127.0.0.1:{7200 + node}"

    def peer_address(self, node: NodeId) -> str | None:
        return f"127.0.0.1:{7100 + node}"

    # --- clients

    def write(self, *lines: str, timeout: float = 5.0) -> "PendingReply":
        """Submit lines as one group of writes."""
        asking = PendingReply()
        self.driver.submit_writes(
            WriteGroup([parse(line) for line in lines], Instant(self.cluster.clock() + timeout), asking.take)
        )
        self.driver.end_turn()
        return asking

    def read(self, *lines: str, timeout: float = 5.0, confirm: bool = True) -> "PendingReply":
        """Submit lines as one group of queries."""
        asking = PendingReply()

        def serve(reads: ReadGroup) -> None:
            image = self.driver.loader.image
            reads.finish([answer(image, asked.command) for asked in reads.requests])  # type: ignore[arg-type]

        reads = ReadGroup([parse(line) for line in lines], Instant(self.cluster.clock() + timeout), serve, asking.take)
        self.driver.submit_reads(reads, confirm=confirm)
        self.driver.end_turn()
        return asking


@attrs.define(eq=False)
class PendingReply:
    """A reply that a client waits for."""

    results: Sequence[Result] | None = None

    def take(self, results: Sequence[Result]) -> None:
        assert self.results is None, "answered twice"
        self.results = list(results)

    @property
    def text(self) -> str:
        """The lines of the reply; "…" while there is none."""
        if self.results is None:
            return "…"
        return "".join(grammar.format_result(result).decode() for result in self.results)

    @property
    def answer(self) -> Answer:
        """The only result, which must be an OK."""
        assert self.results is not None
        [result] = self.results
        assert isinstance(result, Answer), result
        return result


@attrs.define(eq=False)
class Cluster:
    """Messages between two nodes keep their order. `cut` has the links, each in one direction, that lose them."""

    node_class: ClassVar[type[Node]] = Node

    size: int = 3
    first: int = 1
    """The lowest node id."""
    eager: tuple[int, ...] = ()
    """All node ids in the order of their election timeouts; () leaves that to chance."""
    time: float = 100.0
    limits: LogLimits = attrs.Factory(LogLimits)
    kraft_version: int = 0
    trio_clock: bool = False
    """Whether the nodes use Trio's clock instead of `time`."""
    settings: Mapping[str, Any] = attrs.Factory(dict)
    """Fields of `ControllerSettings` for all nodes."""
    clock: Callable[[], float] = attrs.field(init=False)
    random: Random = attrs.Factory(lambda: Random(7))
    mail: deque[tuple[NodeId, NodeId, Callable[[Driver], None]]] = attrs.Factory(deque)
    cut: set[tuple[int, int]] = attrs.Factory(set)
    nodes: dict[NodeId, Node] = attrs.Factory(dict)
    troubles: dict[NodeId, str] = attrs.Factory(dict)
    """By node id, why that node cannot be reached."""

    def __attrs_post_init__(self) -> None:
        if self.trio_clock:
            self.clock = trio.current_time
        else:
            self.clock = lambda: self.time
        for node_id in self.members:
            self.nodes[node_id] = self.node_class(self, node_id, Disk())
        for node in self.nodes.values():
            node.is_up = False
        for node in self.nodes.values():
            node.boot()

    @property
    def members(self) -> tuple[NodeId, ...]:
        return tuple(NodeId(number) for number in range(self.first, self.first + self.size))

    def new_uuid(self) -> Uuid:
        return Uuid(bytes([0x11]) + self.random.randbytes(5) + bytes([0x40]) + self.random.randbytes(9))

    def up(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.is_up]

    def link(self, one: Node, other: Node) -> None:
        """Connect two nodes."""
        for here, there in ((one, other), (other, one)):
            here.driver.take(
                events.PeerMet(
                    there.driver.core.me, there.endpoints, KRAFT_VERSIONS, standing=there.driver.core.standing
                )
            )
        for here, there in ((one, other), (other, one)):
            here.driver.take(events.LinkOpened(there.id, there.driver.core.recognizes_voter(here.driver.core.me)))
            here.driver.end_turn()

    def deliver(self, only: Callable[[int, int], bool] = lambda _from, _to: True) -> int:
        """Deliver the messages that wait now; returns how many arrived."""
        count, waiting = 0, len(self.mail)
        for _ in range(waiting):
            if only(*self.mail[0][:2]):
                count += self.deliver_next()
            else:
                self.mail.rotate(-1)
        return count

    def deliver_next(self) -> bool:
        """Deliver the oldest message; returns whether it arrived."""
        is_real_clock = self.trio_clock and not isinstance(trio.lowlevel.current_clock(), trio.testing.MockClock)
        assert not is_real_clock, "on a busy machine, timers would overtake the messages: use autojump_clock"
        sender, to, message = self.mail.popleft()
        node = self.nodes[to]
        if not node.is_up or (sender, to) in self.cut:
            return False
        message(node.driver)
        node.driver.end_turn()
        return True

    def settle(self) -> None:
        """Deliver until there are no messages left."""
        for _ in range(1000):
            if not self.deliver():
                return
        raise AssertionError("the nodes never stop sending messages")

    def run(self, seconds: float, until: Callable[[], bool] = lambda: False) -> None:
        """Let time pass. Messages arrive at once, and timers fire when they are due."""
        end = self.time + seconds
        for _ in range(TIMERS_MAX):
            self.settle()
            if until():
                return
            due = min((node.driver.deadline for node in self.up()), default=math.inf)
            if due > end:
                self.time = end
                return
            self.time = max(self.time, due)
            for node in self.up():
                if node.driver.deadline <= self.time:
                    node.driver.on_time()
        raise AssertionError(f"timers fire again and again at {self.time}")

    def elect(self) -> Node:
        """Wait for an active controller."""
        self.run(10, until=lambda: bool(self.leaders()))
        [leader] = self.leaders()
        self.run(0.05)
        return leader

    def leaders(self) -> list[Node]:
        return [node for node in self.up() if node.driver.loader.active is not None]

    def others(self, leader: Node) -> list[Node]:
        return [node for node in self.up() if node is not leader]

    def kill(self, node: Node) -> None:
        """Crash a node, which loses what was not synced, and close its links."""
        node.is_up = False
        node.files.crash(lambda _count: 0)
        self.mail = deque(entry for entry in self.mail if node.id not in entry[:2])
        for other in self.up():
            other.driver.link_lost(node.id)
            other.driver.end_turn()
