"""The cluster of the crash benchmark, with brokers that can be degraded, and a third producer that uses acks=1."""

import time
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path

import attrs
import trio

from tests.bench.crashes.cluster import PARTITIONS, STEP_S, TOPIC, LoadedCluster, Producer, Setup, loaded_cluster
from tests.bench.crashes.figures import Pause
from tests.bench.degraded.faults import Fault, FaultyBroker
from tests.bench.degraded.network import BRIDGE_HOST, open_machine
from tests.bench.signs import ALL_SIGNS, Suspicions, read_suspicions
from tests.kafka.lab.cluster import ask
from tests.kafka.lab.load import read_all
from tests.kafka.lab.releases import NEWEST
from yakt.client.trio_client import Client, open_client
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.metadata import recommended

INTERVAL_MS = 100
POLL_S = 0.5
KAFKA = Setup(f"Kafka {NEWEST}", is_kafka=True, interval_ms=INTERVAL_MS)
YAKT = Setup(
    "YAKt",
    detects_crashes=True,
    interval_ms=INTERVAL_MS,
    controller_settings={"demote_brokers_on": ALL_SIGNS},
)


def with_short_timeouts(setup: Setup) -> Setup:
    return attrs.evolve(
        setup,
        title=f"{setup.title}, short timeouts",
        broker_properties={key: str(value) for key, value, _ in recommended.BROKER_TIMEOUTS},
        java_settings=tuple(f"{key}={value}" for key, value, _ in recommended.JAVA_PRODUCER),
        librdkafka_settings=tuple(f"{key}={value}" for key, value, _ in recommended.LIBRDKAFKA_PRODUCER),
    )


RECOMMENDED = attrs.evolve(
    with_short_timeouts(YAKT),
    title="YAKt, recommended",
    releases=[NEWEST] * 3,
    release_version=NEWEST.rpartition(".")[0],
    controller_settings=recommended.values_of(recommended.controller_settings()),
)
"""The signs, timeouts and features of `yakt init`, without TLS."""
KAFKA_RECOMMENDED = attrs.evolve(
    with_short_timeouts(KAFKA),
    title=f"{KAFKA.title}, as recommended",
    releases=RECOMMENDED.releases,
    release_version=RECOMMENDED.release_version,
)
"""The same brokers, timeouts and features on Kafka's controllers."""


@attrs.frozen
class Audit:
    """How many records were acknowledged since the cluster started, and how many of them cannot be read."""

    acknowledged: int = 0
    """With acks=all."""
    lost: int = 0
    lost_with_acks_1: int = 0


@attrs.frozen
class DegradableCluster:
    """What `degradable_cluster` yields. Every wait raises TooSlowError at its limit."""

    directory: Path
    load: LoadedCluster
    client: Client | None
    """None with Kafka's controllers."""
    _brokers: dict[int, FaultyBroker]
    _acks_1: Producer

    async def rows(self, line: str) -> list[dict]:
        return [row.pairs for row in (await ask(self.client, line)).rows]

    async def wait(self, line: str, holds: Callable[[list[dict]], object], limit_s: float = STEP_S) -> list[dict]:
        """Poll until `holds` is true for the rows of the answer. Signs are not records, so no watch reports them."""
        deadline = trio.current_time() + limit_s
        while not holds(rows := await self.rows(line)):
            if trio.current_time() > deadline:
                raise trio.TooSlowError(f"{line}: still {rows}")
            await trio.sleep(POLL_S)
        return rows

    def suspicions(self) -> Suspicions:
        """All signs and automatic demotions since the cluster started."""
        return read_suspicions(self.load.servers.node(1).config.node.data) if self.client else Suspicions()

    def count_acknowledged(self) -> tuple[int, int]:
        """The records that were acknowledged so far with acks=all, and with acks=1."""
        acks_all = sum(len(producer.acknowledgements.records) for producer in self.load.producers)
        return acks_all, len(self._acks_1.acknowledgements.records)

    def pauses(self, since: float) -> list[Pause]:
        """The longest pause of each producer: Java and librdkafka with acks=all, and then the one with acks=1."""
        return [*self.load.pauses(since), self._acks_1.acknowledgements.longest_pause(PARTITIONS, since, time.time())]

    async def wait_writes(self) -> None:
        """Wait until all three producers have written to each partition."""
        await self.load.wait_writes(producers=[*self.load.producers, self._acks_1])

    def degrade(self, broker_id: int, fault: Fault) -> None:
        others = [one.host for one in self.load.servers.brokers.values() if one.id != broker_id]
        self._brokers[broker_id].degrade(fault, others)

    def cut_off_from_controllers(self, broker_id: int) -> None:
        ports = [node.config.kafka.listen.port for node in self.load.servers.nodes.values()]
        self._brokers[broker_id].cut_off_from_controllers(ports)

    async def active_controller(self) -> int:
        await self.rows("TOPIC LIST")  # This read waits until there is one.
        return (await ask(self.client, "QUORUM SHOW")).pairs["leader"]

    async def restart(self, server_id: int) -> None:
        """Shut a broker or node down, and start it again without waiting for it."""
        servers = self.load.servers
        servers.terminate(server_id)
        await servers.process(server_id).wait_until("down")
        servers.start(server_id)

    async def end_faults(self) -> None:
        """End all faults, and wait until all producers write. This moves no leadership."""
        for broker in self._brokers.values():
            broker.heal()
        for process in self.load.servers.brokers.values():
            if process.state == "down":
                self.load.servers.start(process.id)
        if self.client:
            for node in self.load.servers.nodes.values():
                if node.state in ("down", "paused"):
                    self.load.servers.start(node.id)
            await self.load.servers.wait_serving()
            await self.wait(f"TOPIC SHOW {TOPIC}", lambda rows: all(len(row["isr"]) == 3 for row in rows))
        await self.wait_writes()

    async def heal(self) -> None:
        """End all faults and demotions, and wait until all producers write to the preferred leaders."""
        await self.end_faults()
        if self.client:
            for broker_id in self._brokers:
                await self.wait(f"EXPLAIN broker/{broker_id}", lambda rows: "Crash detection works" in str(rows))
            await self.wait("BROKER LIST", lambda rows: not any(row.get("signs") for row in rows))
            for broker_id in self._brokers:
                await self.rows(f"BROKER PROMOTE {broker_id}")
        await self.load.settle()
        await self.wait_writes()

    async def audit(self, without: int | None = None) -> Audit:
        """Read the whole topic while the producers go on. `without` is a broker that cannot be asked."""
        acks_all = set().union(*(one.acknowledgements.records for one in self.load.producers))
        acks_1 = set(self._acks_1.acknowledgements.records)
        found = await self.stored_records(without)
        return Audit(len(acks_all), len(acks_all - found), len(acks_1 - found))

    async def stored_records(self, without: int | None = None) -> set[tuple[int, str]]:
        """The partition and the value of each record in the topic."""
        await self.load.wait_writes()  # The high watermarks have now passed the records with acks=1 too.
        # librdkafka sees the end of a partition only in an empty response, so a fetch must not wait for a record.
        read = partial(read_all, **{"fetch.wait.max.ms": "5"})
        records = await trio.to_thread.run_sync(read, self.load.bootstrap(without), TOPIC)
        return {(partition, value) for partition, _, value in records}


@asynccontextmanager
async def degradable_cluster(setup: Setup, directory: Path) -> AsyncIterator[DegradableCluster]:
    """Start a healthy cluster under load. This works only within `run_isolated`."""
    brokers = {}
    async with AsyncExitStack() as stack:

        def prepare(broker: BrokerProcess) -> None:
            brokers[broker.id] = FaultyBroker(broker, machines.enter_context(open_machine(broker.id)))

        machines = await stack.enter_async_context(AsyncExitStack())
        load = await stack.enter_async_context(loaded_cluster(setup, directory, BRIDGE_HOST, prepare))
        librdkafka = load.producers[-1]
        words = [*librdkafka.words, "acks=1", "client.id=acks1"]
        acks_1 = Producer(id=3, words=words, log_path=directory / "producer3.log", report=librdkafka.report)
        acks_1.start(await stack.enter_async_context(trio.open_nursery()))
        stack.callback(processes.kill_all, [acks_1])
        client = None
        if not setup.is_kafka:
            servers = ",".join(str(node.line_address) for node in load.servers.nodes.values())
            client = await stack.enter_async_context(open_client(servers, name="degraded"))
        cluster = DegradableCluster(directory, load, client, brokers, acks_1)
        await cluster.heal()
        yield cluster
