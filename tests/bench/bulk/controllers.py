"""A quorum of YAKt or of Kafka as its brokers see it: connections to its leader, its metadata, and its CPU time."""

import itertools
import selectors
import socket
import threading
import time
from collections import deque
from contextlib import contextmanager, suppress
from typing import NamedTuple

import msgspec

from tests.bench.quorums import CLUSTER_ID
from tests.kafka.lab.compiler import CpuTicks
from tests.support.polling import eventually
from yakt.image import from_log
from yakt.image.image import MetadataImage
from yakt.kafka import apis, codec
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID
from yakt.kafka.messages import brokers, cluster, fetch
from yakt.metadata.features import SUPPORTED
from yakt.ops.follow.requests import batches_of

TIMEOUT_S = 120
POLL_S = 0.004
HEARTBEAT_PAUSE_S = 0.01
QUIET_S = 0.05
"""A step is over for the CPU once all controllers together have used less than a tenth of a core for this long."""
FEATURES = tuple(brokers.BrokerRegistrationFeature(name, *levels) for name, levels in SUPPORTED.items())
_DESCRIBE_QUORUM = cluster.DescribeQuorumRequest(
    (cluster.DescribeQuorumTopic(METADATA_TOPIC, (cluster.DescribeQuorumPartition(0),)),)
)


class Measured(NamedTuple):
    """One step. `count` is the number of things that it has changed, and `follower_s` the mean of the followers."""

    count: int
    seconds: float
    leader_s: float
    follower_s: float
    heartbeat_s: float
    compiler_ticks: int
    total_ticks: int


class Frame(NamedTuple):
    """A request that was encoded before the clock started."""

    api: apis.Api
    data: bytes

    @classmethod
    def of(cls, api, request):
        body = codec.encode_request(api, api.max_version, 0, "bulk", request)
        return cls(api, len(body).to_bytes(4) + body)

    def decode(self, response):
        return codec.decode_response(self.api, self.api.max_version, response)[1]


def error_codes(message):
    """All error codes in a response, at any depth."""
    codes = {getattr(message, "error_code", 0)}
    for field in msgspec.structs.astuple(message):
        if type(field) is tuple and field and isinstance(field[0], msgspec.Struct):
            codes.update(*map(error_codes, field))
    return codes


def directories_of(broker):
    """Two log directories, which are the same in all quorums."""
    return tuple(b"directory-%d" % number + broker.to_bytes(5) for number in range(2))


class Connection:
    def __init__(self, port):
        self.socket = socket.create_connection(("127.0.0.1", port), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._stream = self.socket.makefile("rb")

    def close(self):
        self._stream.close()
        self.socket.close()

    def receive(self):
        return self._stream.read(int.from_bytes(self._stream.read(4)))

    def ask(self, api, request):
        frame = Frame.of(api, request)
        self.socket.sendall(frame.data)
        return frame.decode(self.receive())


class Controllers:
    """`image` is the committed metadata, which is fetched from the leader between the steps."""

    def __init__(self, quorum, stack):
        self._pids = [process.pid for process in quorum.processes]
        self._stack = stack
        self._leader, self._epoch = eventually(lambda: _find_leader(quorum.ports), within_s=TIMEOUT_S)
        self._port = quorum.ports[self._leader]
        self._tool = self._connect()
        self._prober = self._connect()
        self._connections = {}
        self._incarnations = itertools.count(1)
        self.image = MetadataImage()
        self.image.recent_changes.recording = False
        self.epochs = {}
        """The broker epochs, by broker."""
        self.fenced = set()

    @property
    def leader_pid(self):
        return self._pids[self._leader]

    def _connect(self):
        connection = Connection(self._port)
        self._stack.callback(connection.close)
        return connection

    # --- brokers

    def register(self, broker):
        """Register a broker, which stays fenced."""
        if broker in self.epochs:  # Kafka would refuse a new process until the old one's session has ended.
            self.unregister(broker)
        incarnation = b"incarnation" + next(self._incarnations).to_bytes(5)
        listeners = (brokers.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 1),)
        request = brokers.BrokerRegistrationRequest(
            broker, CLUSTER_ID, incarnation, listeners, FEATURES, log_dirs=directories_of(broker)
        )

        def register():
            response = self._tool.ask(apis.BROKER_REGISTRATION, request)
            return None if response.error_code else response  # The controller may not be active yet.

        self.epochs[broker] = eventually(register, within_s=20).broker_epoch
        self.fenced.add(broker)

    def unregister(self, broker):
        self.run({None: [Frame.of(apis.UNREGISTER_BROKER, brokers.UnregisterBrokerRequest(broker))]})
        del self.epochs[broker]
        self.fenced.discard(broker)

    def heartbeat(self, broker, **wishes):
        """The heartbeat of a broker that has applied the whole log."""
        offset = max(self.image.end_offset - 1, self.epochs[broker])
        return Frame.of(
            apis.BROKER_HEARTBEAT, brokers.BrokerHeartbeatRequest(broker, self.epochs[broker], offset, **wishes)
        )

    def send_heartbeats(self):
        """Tell the controller that all live brokers have caught up."""
        self.run({None: [self.heartbeat(broker) for broker in self.epochs if broker not in self.fenced]})

    # --- the log

    def log_state(self):
        """The end of the leader's log, and its high watermark."""
        [partition] = self._tool.ask(apis.DESCRIBE_QUORUM, _DESCRIBE_QUORUM).topics[0].partitions
        assert (partition.error_code, partition.leader_epoch) == (0, self._epoch), "the leader has changed"
        return max(voter.log_end_offset for voter in partition.current_voters), partition.high_watermark

    def wait_for_commit(self, end_offset):
        deadline = time.monotonic() + 30
        while (high_watermark := self.log_state()[1]) < end_offset:
            assert time.monotonic() < deadline, f"{end_offset - high_watermark} records are missing"
            time.sleep(POLL_S)

    def catch_up(self):
        """Bring `image` up to date, and return the changes."""
        changes = []
        _, high_watermark = self.log_state()
        while self.image.end_offset < high_watermark:
            partition = fetch.FetchPartition(0, self._epoch, self.image.end_offset, self.image.epoch)
            topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,))
            request = fetch.FetchRequest(CLUSTER_ID, max_bytes=8 << 20, topics=(topic,))
            [result] = self._tool.ask(apis.FETCH, request).responses[0].partitions
            assert (result.error_code, result.snapshot_id.end_offset) == (0, -1), result
            for batch in batches_of(result):
                changes += from_log.replay(self.image, batch)
        return changes

    # --- steps

    def send(self, frames_by_sender):
        """Send requests off the clock, and check their responses."""
        _check(self._exchange(frames_by_sender))

    def run(self, frames_by_sender, records=0):
        """`send` requests, and catch up once that many records are committed."""
        _, start = self.log_state()
        self.send(frames_by_sender)
        self.wait_for_commit(start + records)
        self.catch_up()

    def measure(self, frames_by_sender, count, records):
        """Time requests until they are answered, and that many records are committed. Returns the changes too."""
        self.wait_until_quiet()
        _, start = self.log_state()
        with self._measuring(count) as result:
            responses = self._exchange(frames_by_sender)
            self.wait_for_commit(start + records)
        _check(responses)
        return result[0], self.catch_up()

    def measure_own_work(self, start, count):
        """Time the next `count` records after `start`, from the moment at which the first are in the leader's log."""
        deadline = time.monotonic() + TIMEOUT_S
        before = self._cpu_now()
        while self.log_state()[0] < start + min(count, 20):  # A few records are written just to show life.
            assert time.monotonic() < deadline, "the controller has held no election"
            before = self._cpu_now()
            time.sleep(POLL_S)
        with self._measuring(count, before) as result:
            self.wait_for_commit(start + count)
        return result[0], self.catch_up()

    def _exchange(self, frames_by_sender):
        """All senders start together. Each has a connection, and sends its next request after a response."""
        responses = []
        with selectors.DefaultSelector() as selector:
            for sender, frames in frames_by_sender.items():
                if sender not in self._connections:
                    self._connections[sender] = self._connect()
                connection = self._connections[sender]
                selector.register(connection.socket, selectors.EVENT_READ, (connection, deque(frames)))
                connection.socket.sendall(frames[0].data)
            while selector.get_map():
                ready = selector.select(TIMEOUT_S)
                assert ready, "no response has come"
                for key, _ in ready:
                    connection, frames = key.data
                    responses.append((frames.popleft(), connection.receive()))
                    if frames:
                        connection.socket.sendall(frames[0].data)
                    else:
                        selector.unregister(connection.socket)
        return responses

    @contextmanager
    def _measuring(self, count, cpu_before=None):
        result = []
        waits = [0.0]
        is_done = threading.Event()
        heartbeat = self.heartbeat(min(self.epochs))  # No step fences this broker.
        prober = threading.Thread(target=self._probe, args=(heartbeat, is_done, waits))
        ticks_before = CpuTicks.of(self._pids)
        cpu_before = cpu_before or self._cpu_now()
        prober.start()
        start = time.perf_counter()
        try:
            yield result
            seconds = time.perf_counter() - start
        finally:
            is_done.set()
            prober.join()

        self.wait_until_quiet()  # Followers replay a step after its commit.
        used = [after - before for before, after in zip(cpu_before, self._cpu_now(), strict=True)]
        leader_s = used.pop(self._leader)
        ticks = [after - before for before, after in zip(ticks_before, CpuTicks.of(self._pids), strict=True)]
        result.append(Measured(count, seconds, leader_s, sum(used) / max(len(used), 1), max(waits), *ticks))

    def _probe(self, heartbeat, is_done, waits):
        while not is_done.wait(HEARTBEAT_PAUSE_S):
            start = time.perf_counter()
            self._prober.socket.sendall(heartbeat.data)
            self._prober.receive()
            waits.append(time.perf_counter() - start)

    def _cpu_now(self):
        """The CPU time of each controller, from the clock whose id clock_getcpuclockid(3) computes."""
        return [time.clock_gettime(~pid << 3 | 2) for pid in self._pids]

    def wait_until_quiet(self):
        used = sum(self._cpu_now())
        for _ in range(int(TIMEOUT_S / QUIET_S)):
            time.sleep(QUIET_S)
            before, used = used, sum(self._cpu_now())
            if used - before < QUIET_S / 10:
                return


def _check(responses):
    for frame, response in responses:
        codes = error_codes(frame.decode(response))
        assert codes <= {0}, f"{frame.api.name} has the errors {codes}"


def _find_leader(ports):
    """The leader's place among the ports, and its epoch; None if there is none yet."""
    for place, port in enumerate(ports):
        with suppress(OSError):
            connection = Connection(port)
            try:
                topics = connection.ask(apis.DESCRIBE_QUORUM, _DESCRIBE_QUORUM).topics
            finally:
                connection.close()
            for partition in (partition for topic in topics for partition in topic.partitions):
                if not partition.error_code and partition.leader_id == place + 1 and partition.high_watermark > 0:
                    return place, partition.leader_epoch
    return None
