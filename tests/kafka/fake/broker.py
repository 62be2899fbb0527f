"""An imitation of a Kafka broker, for tests without Java. It records everything that would harm a real one.

It fetches the metadata log, registers, sends heartbeats, forwards requests and shuts down as Kafka's `BrokerServer`
does, and adds replicas to the ISRs of the partitions that it leads. Partitions have no data.
"""

import random
import ssl
from typing import Any, Literal

import attrs
import trio

from tests.kafka.fake.channels import GREETING, LOST, PAUSE_S, Channel, Connection, Greeting
from tests.kafka.fake.health import BrokenChannelError, BrokerHealth, ExitedError
from tests.kafka.fake.raft_client import RaftClient
from yakt.ids import Uuid
from yakt.kafka import apis, codec
from yakt.kafka.apis import Api
from yakt.kafka.messages import brokers as wire
from yakt.kafka.messages import connections
from yakt.kafka.messages import fetch as fetch_wire
from yakt.metadata.features import SUPPORTED
from yakt.net.address import Address

REGISTRATION_S = 60.0
FETCH_S = 2.0
STARTING_PAUSE_S, RETRY_S = 0.01, 0.02
ROUND_TRIP_S = 0.002
"""The least time that a fetch takes. Without it, a broker that spins would stop a simulated clock."""
ANONYMOUS = bytes.fromhex("00000555736572 0a414e4f4e594d4f5553 0000".replace(" ", ""))
"""The principal User:ANONYMOUS, as `DefaultPrincipalData` 0."""

State = Literal["STARTING", "RECOVERY", "RUNNING", "SHUTTING_DOWN", "STOPPED"]


@attrs.define(eq=False)
class FakeBroker:
    """One broker. `run` returns when it has shut down or exited; `health.summary` says how it went."""

    raft_client: RaftClient
    session_s: float = 9.0
    heartbeat_interval_s: float = 0.2
    incarnation: Uuid = attrs.Factory(lambda: Uuid(random.randbytes(16)))
    previous_epoch: int = -1
    retry_s: float = RETRY_S
    """The pause after a request has failed."""
    listener_name: str = "PLAINTEXT"
    host: str = "127.0.0.1"
    port: int = 9092
    """The port that it registers. It does not listen there."""
    tls: ssl.SSLContext | None = None
    greeting: Greeting = GREETING
    has_levels_of_4_1: bool = False
    """Whether it says that it supports the feature levels of Kafka 4.1, and not only those of 3.9."""
    state: State = "STARTING"
    epoch: int = -1
    fetches: int = 0
    times_fenced: int = 0
    """How often it was fenced while it was running."""
    errors: list[str] = attrs.Factory(list)
    """Errors of its own requests, which a broker logs before it retries."""
    is_paused: bool = False
    """Whether it has stopped to fetch, as a broker that hangs."""
    changed: trio.Event = attrs.Factory(trio.Event)
    heartbeat_channel: Channel = attrs.field(init=False)
    forwarding_channel: Channel = attrs.field(init=False)
    alter_partition_channel: Channel = attrs.field(init=False)
    _stop_asked: trio.Event = attrs.Factory(trio.Event)

    def __attrs_post_init__(self) -> None:
        name, find = str(self.id), lambda: self.raft_client.controller
        pause_s = max(PAUSE_S, self.retry_s)
        self.heartbeat_channel = Channel(
            name, find, min(30.0, self.session_s / 2), self.session_s / 2, self.tls, self.greeting, pause_s
        )
        self.forwarding_channel = Channel(name, find, 30.0, 60.0, self.tls, self.greeting)
        self.alter_partition_channel = Channel(name, find, 30.0, float("inf"), self.tls, self.greeting)

    @property
    def id(self) -> int:
        return self.raft_client.broker_id

    @property
    def health(self) -> BrokerHealth:
        return self.raft_client.health

    def _change(self) -> None:
        self.changed.set()
        self.changed = trio.Event()

    async def wait_state(self, state: State) -> None:
        """Wait until it is in a state. Raises AssertionError if it can never get there."""
        while self.state != state:
            assert self.health.exited is self.health.zombie is None, self.health.summary
            await self.changed.wait()

    async def wait_loaded(self, end_offset: int) -> None:
        """Wait until it has applied all records below an offset. Raises AssertionError if it has exited."""
        while self.raft_client.loader.end_offset < end_offset:
            assert self.health.exited is None, self.health.summary
            await self.changed.wait()

    async def run(self) -> None:
        """Run the broker."""
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._follow)
                nursery.start_soon(self._expand_isrs)
                try:
                    await self._run_lifecycle()
                except BrokenChannelError as exc:
                    self.health.zombie = str(exc)
                except ExitedError as exc:
                    self.health.exited = str(exc)
                self._change()
                nursery.cancel_scope.cancel()
        finally:
            for channel in (self.heartbeat_channel, self.forwarding_channel, self.alter_partition_channel):
                channel.close()

    # --- The metadata log

    async def _follow(self) -> None:
        """Fetch as Kafka 4.4.0 does (`KafkaRaftClient.maybeSendFetchToBestNode`).

        No timer makes the broker leave its leader. It asks another node only during the backoff after a request to the
        leader has failed, and a response such as NOT_LEADER_OR_FOLLOWER is no failure.
        """
        connection: Connection | None = None
        backoff_ends: dict[Address, float] = {}
        try:
            while True:
                await trio.sleep(ROUND_TRIP_S)
                while self.is_paused:
                    await self.changed.wait()
                address = self._best_address({one for one, end in backoff_ends.items() if end > trio.current_time()})
                if address is None:
                    continue
                self.fetches += 1
                try:
                    if connection is not None and connection.address != address:
                        connection.close()
                        connection = None
                    with trio.fail_after(FETCH_S):
                        connection = connection or await Connection.open(
                            address, f"raft-client-{self.id}", self.tls, self.greeting
                        )
                        handled = await self._fetch_once(connection)
                except LOST:
                    if connection is not None:
                        connection.close()
                    connection = None
                    handled = False
                if not handled:
                    backoff_ends[address] = trio.current_time() + self.retry_s
                self._change()
        except ExitedError as exc:
            self.health.exited = str(exc)
            self._stop_asked.set()
            self._change()
        finally:
            if connection is not None:
                connection.close()

    def _best_address(self, backing_off: set[Address]) -> Address | None:
        leader = self.raft_client.leader_address
        if leader is not None and leader not in backing_off:
            return leader
        known = self.raft_client.bootstrap or self.raft_client.static.values()
        ready = [address for address in known if address not in backing_off]
        return random.choice(ready) if ready else None

    async def _fetch_once(self, connection: Connection) -> bool:
        request = self.raft_client.request()
        if isinstance(request, fetch_wire.FetchSnapshotRequest):
            answer = await connection.ask(apis.FETCH_SNAPSHOT, 1, request)
            return self.raft_client.on_fetch_snapshot(answer)
        return self.raft_client.on_fetch(await connection.ask(apis.FETCH, self.raft_client.version, request))

    # --- The life cycle

    async def _run_lifecycle(self) -> None:
        await self._register()
        while self.state != "STOPPED" and self.health.exited is None:
            await self._send_heartbeat()
            with trio.move_on_after(STARTING_PAUSE_S if self.state == "STARTING" else self.heartbeat_interval_s):
                if self.state == "SHUTTING_DOWN":
                    await trio.sleep_forever()
                await self._stop_asked.wait()
        self._change()

    async def _register(self) -> None:
        features = SUPPORTED if self.has_levels_of_4_1 else {"metadata.version": (7, 21), "kraft.version": (0, 1)}
        request = wire.BrokerRegistrationRequest(
            self.id,
            self.raft_client.cluster_id,
            self.incarnation,
            (wire.BrokerRegistrationListener(self.listener_name, self.host, self.port),),
            tuple(wire.BrokerRegistrationFeature(name, *levels) for name, levels in features.items()),
            log_dirs=(self.raft_client.directory_id,),
            previous_broker_epoch=self.previous_epoch,
        )
        pause = 0.1
        with trio.move_on_after(REGISTRATION_S):
            while self.health.exited is None:
                try:
                    answer = await self.heartbeat_channel.ask(apis.BROKER_REGISTRATION, 4, request)
                    if not answer.error_code:
                        self.epoch = answer.broker_epoch
                        return
                    self.errors.append(f"BrokerRegistration: {answer.error_code}")
                except trio.TooSlowError:
                    self.errors.append("BrokerRegistration: no answer")
                await trio.sleep(pause)
                pause = min(2 * pause, self.session_s)
        raise ExitedError(f"it did not register within {REGISTRATION_S:g} s")

    async def _send_heartbeat(self) -> None:
        loader = self.raft_client.loader
        if self._stop_asked.is_set() and self.state in ("STARTING", "RECOVERY", "RUNNING"):
            self.state = "SHUTTING_DOWN"
        wants_fence = self.state == "STARTING" or not loader.is_published
        request = wire.BrokerHeartbeatRequest(
            self.id, self.epoch, loader.end_offset - 1, wants_fence, self.state == "SHUTTING_DOWN"
        )
        try:
            answer = await self.heartbeat_channel.ask(apis.BROKER_HEARTBEAT, 1, request)
        except trio.TooSlowError:
            self.errors.append("BrokerHeartbeat: no answer")
            return
        if answer.error_code:
            self.errors.append(f"BrokerHeartbeat: {answer.error_code}")
            if answer.error_code == 77:
                self.health.zombie = "its broker epoch is no longer the registered one"
            return
        if self.state == "STARTING" and answer.is_caught_up:
            self.state = "RECOVERY"
        elif self.state == "RECOVERY" and not answer.is_fenced:
            if loader.own_record_offset >= 0 and loader.is_fenced and loader.end_offset < self.epoch:
                self.health.undetected.append("unfenced before it had applied its own registration")
            self.state = "RUNNING"
            loader.is_running = True
        elif self.state == "RUNNING" and answer.is_fenced:
            self.times_fenced += 1
        elif self.state == "SHUTTING_DOWN" and answer.should_shut_down:
            self.state = "STOPPED"
        self._change()

    async def stop(self) -> None:
        """Begin a controlled shutdown, as after SIGTERM, and wait until it is granted or the broker has exited."""
        self._stop_asked.set()
        while self.state != "STOPPED" and self.health.exited is None:
            await self.changed.wait()

    # --- Requests for clients and replicas

    async def forward(self, api: Api, version: int, body: Any) -> Any:
        """Forward a client's request in an Envelope and return the response in it.

        Raises the exceptions of Channel.ask, and AssertionError if the Envelope is refused.
        """
        frame = codec.encode_request(api, version, 7, "client", body)
        envelope = connections.EnvelopeRequest(frame, ANONYMOUS, bytes((127, 0, 0, 1)))
        answer = await self.forwarding_channel.ask(apis.ENVELOPE, 0, envelope)
        assert answer.error_code == 0, answer
        correlation, inside = codec.decode_response(api, version, answer.response_data)
        assert correlation == 7
        return inside

    async def allocate_producer_ids(self) -> range:
        """The next block of producer ids."""
        answer = await self.forwarding_channel.ask(
            apis.ALLOCATE_PRODUCER_IDS, 0, wire.AllocateProducerIdsRequest(self.id, self.epoch)
        )
        assert answer.error_code == 0, answer
        return range(answer.producer_id_start, answer.producer_id_start + answer.producer_id_len)

    async def _expand_isrs(self) -> None:
        """Add all unfenced replicas to the ISRs of the partitions that it leads, as if they had caught up."""
        while True:
            await trio.sleep(self.heartbeat_interval_s)
            if self.state != "RUNNING":
                continue
            loader = self.raft_client.loader
            for (topic_id, number), row in list(loader.partitions.items()):
                isr = tuple(one for one in row.replicas if one in row.isr or one in loader.unfenced)
                if row.leader != self.id or set(isr) == set(row.isr):
                    continue
                change = wire.AlterPartitionPartition(
                    number,
                    row.leader_epoch,
                    new_isr_with_epochs=tuple(wire.AlterPartitionBrokerState(one, -1) for one in isr),
                    partition_epoch=row.partition_epoch,
                )
                request = wire.AlterPartitionRequest(
                    self.id, self.epoch, (wire.AlterPartitionTopic(Uuid(topic_id), (change,)),)
                )
                answer = await self.alter_partition_channel.ask(apis.ALTER_PARTITION, 3, request)
                errors = [answer.error_code, *(part.error_code for one in answer.topics for part in one.partitions)]
                self.errors += [f"AlterPartition: {error}" for error in errors if error]
