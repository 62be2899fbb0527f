"""Three nodes in one process, without kernel and disk, so that only the Python of each node is timed.

The grammar, controller, log encoding, Raft core, peer frames and replay are those of a real node. Messages are passed
on in memory, and a flush is done at once.
"""

import random
import time
from bisect import bisect_right
from collections.abc import Callable, Sequence
from typing import Any, NoReturn, cast

from yakt.batch import ControlRecord, RecordBatch
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.line import grammar
from yakt.metadata.answers import Result
from yakt.metadata.request import Request
from yakt.metadata.settings import ControllerSettings
from yakt.node.assembly import build_driver
from yakt.node.replica.environment import Environment, Flush
from yakt.node.replica.request_groups import WriteGroup
from yakt.peer import codec
from yakt.raft import events
from yakt.raft.core import RaftConfig
from yakt.raft.messages import Message
from yakt.storage.store import Recovered

CLUSTER_ID = "YmVuY2gtbG9vcC1jbHVzdGVy"[:22]
PROTOCOL = codec.PROTOCOL_MAX
NODES = 3
KEPT_BATCHES = 256


class _MemoryFlush:
    """There is nothing to flush."""

    def run(self) -> None:
        pass


class MemoryDisk:
    """Keeps the last batches of a log in memory, and nothing else."""

    def __init__(self) -> None:
        self._batches: list[RecordBatch] = []
        self._ends: list[int] = []
        self._offered: RecordBatch | None = None
        self._dirty = False

    @property
    def end_offset(self) -> Offset:
        """One past the last record."""
        return Offset(self._ends[-1] if self._ends else 0)

    def offer(self, batch: RecordBatch) -> None:
        self._offered = batch

    def append(self, batches: Sequence[RecordBatch]) -> None:
        for batch in batches:
            self._batches.append(batch)
            self._ends.append(batch.end_offset)
        if len(self._batches) > 2 * KEPT_BATCHES:
            del self._batches[:KEPT_BATCHES], self._ends[:KEPT_BATCHES]
        self._offered = None
        self._dirty = True

    def begin_flush(self) -> Flush | None:
        was_dirty, self._dirty = self._dirty, False
        return _MemoryFlush() if was_dirty else None

    def finish_flush(self, flush: Flush) -> Offset:
        return self.end_offset

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]:
        first = bisect_right(self._ends, start_offset)
        found = self._batches[first : bisect_right(self._ends, end_offset)]
        offered = self._offered
        if offered is not None and offered.end_offset <= end_offset:
            found.append(offered)
        return found

    def truncate(self, end_offset: Offset) -> None:
        raise AssertionError("the logs of these nodes never diverge")

    def save_election(self, epoch: Epoch, leader_id: NodeId | None, voted: ReplicaKey | None) -> None:
        pass

    def note_committed(self, end_offset: Offset) -> None:
        pass

    def begin_probe(self) -> Flush:
        return _MemoryFlush()

    def save_voters(self, voters: Sequence[NodeId]) -> None:
        raise AssertionError("these nodes have the same voters")

    def save_lineage_id(self, lineage_id: Uuid) -> None:
        pass

    def save_given_way(self, lineage_id: Uuid | None) -> None:
        raise AssertionError("these nodes have one lineage")

    def remember_voter(self, voter: ReplicaKey) -> None:
        pass

    def _no_snapshots(self, *arguments: Any, **keywords: Any) -> NoReturn:
        raise AssertionError("these nodes take no snapshots")

    write_snapshot_part = check_download = install_snapshot = read_snapshot = snapshot_batches = _no_snapshots

    def snapshot_control(self, snapshot_id: OffsetAndEpoch) -> tuple[ControlRecord, ...]:
        return ()


class InProcessNode(Environment):
    """One node, and the environment of its driver."""

    def __init__(self, cluster: "InProcessCluster", number: int) -> None:
        self.id = NodeId(number)
        self.cluster = cluster
        self.spent_s = 0.0
        """How long this node's code has run since the last reset."""
        self.mail: list[bytes] = []
        """Frames sent to this node and not read yet, each with its sender's number before it."""
        self._apis: dict[tuple[NodeId, int], codec.PeerApi] = {}
        self.driver = build_driver(
            self,
            MemoryDisk(),
            Recovered(directory_id=Uuid(bytes([number]) * 16)),
            ControllerSettings(node_id=self.id, cluster_id=CLUSTER_ID),
            voters=[NodeId(each) for each in range(1, NODES + 1)],
            raft=RaftConfig(),
            new_uuid=lambda: Uuid(b"\x11" + cluster.random.randbytes(15)),
            random=cluster.random.random,
        )

    def timed(self, action: Callable[[], None]) -> None:
        """Run some of this node's code and add its time to `spent_s`."""
        began = time.thread_time()
        action()
        self.spent_s += time.thread_time() - began

    def read_mail(self) -> None:
        """Handle all frames that have arrived, as one turn."""
        mail, self.mail = self.mail, []
        driver = self.driver
        for frame in mail:
            sender = NodeId(frame[0])
            decoded = codec.decode(frame[5:], PROTOCOL)
            message = decoded.message
            if codec.is_request(message):
                self._apis[sender, decoded.correlation] = decoded.api
            driver.take(events.Received(sender, cast(Message, message), decoded.correlation))
        driver.end_turn()

    # --- yakt.node.replica.environment.Environment --------------------------------------------------------------------

    def now(self) -> Instant:
        return Instant(self.cluster.now)

    def wall_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def send(self, to: NodeId, message: Message, correlation: int) -> None:
        if codec.is_request(message):
            api = codec.api_of(message)
        else:
            api = self._apis.pop((to, correlation))
        frame = b"".join([bytes([self.id]), *codec.encode(api, message, correlation, PROTOCOL)])
        self.cluster.nodes[to].mail.append(frame)

    def forward(self, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        return False

    def start_flush(self, flush: Flush) -> bool:
        return True

    def disconnect(self, peer: NodeId) -> None:
        raise AssertionError("these nodes trust one another")


class InProcessCluster:
    """Three nodes that have elected a leader."""

    def __init__(self) -> None:
        self.random = random.Random(1)
        self.now = 100.0
        self.nodes = {NodeId(number): InProcessNode(self, number) for number in range(1, NODES + 1)}
        for node in self.nodes.values():
            node.driver.start()
        for node in self.nodes.values():
            others = [other for other in self.nodes.values() if other is not node]
            for other in others:
                node.driver.take(events.PeerMet(other.driver.core.me))
            for other in others:
                node.driver.take(events.LinkOpened(other.id, True))
                node.driver.end_turn()
        self._run_until(lambda: any(node.driver.loader.active for node in self.nodes.values()))
        [self.leader] = [node for node in self.nodes.values() if node.driver.loader.active]
        self.followers = [node for node in self.nodes.values() if node is not self.leader]

    def ask(self, line: str) -> str:
        """Send one write to the leader; the last line of its reply."""
        [reply] = self.commit([line.encode() + b"\n"])
        return reply.decode().rstrip("\n").rpartition("\n")[2]

    def commit(self, chunks: Sequence[bytes]) -> list[bytes]:
        """Send the leader writes, each chunk as if read from a connection of its own; the replies once all came."""
        replies: list[bytes] = []
        self.leader.timed(lambda: self._submit(chunks, replies))
        self._run_until(lambda: len(replies) == len(chunks))
        return replies

    def _run_until(self, is_done: Callable[[], bool]) -> None:
        """Let time pass until it is done and no node has anything left to do at that moment."""
        give_up_at = self.now + 10.0
        while True:
            self._do_what_is_due()
            if is_done():
                return
            assert self.now < give_up_at, "the nodes make no progress"
            self.now += 0.001

    def _do_what_is_due(self) -> None:
        is_idle = False
        while not is_idle:
            is_idle = True
            for node in self.nodes.values():
                if node.mail:
                    node.timed(node.read_mail)
                    is_idle = False
                if node.driver.deadline <= self.now:
                    node.timed(node.driver.on_time)
                    is_idle = False

    def _submit(self, chunks: Sequence[bytes], replies: list[bytes]) -> None:
        """One turn of the leader."""
        driver = self.leader.driver
        deadline = Instant(self.now + 5)

        def deliver(results: Sequence[Result]) -> None:
            replies.append(b"".join([grammar.format_result(result) for result in results]))

        for chunk in chunks:
            requests: list[Request] = []
            for line in chunk.split(b"\n"):
                parsed = grammar.parse(line) if line else None
                if parsed is not None:
                    assert isinstance(parsed.request, Request), line
                    requests.append(parsed.request)
            driver.submit_writes(WriteGroup(requests, deadline, deliver))
        driver.end_turn()
