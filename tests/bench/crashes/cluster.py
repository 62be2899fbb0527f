"""Three controllers, three real brokers and two producers that write to one topic."""

import sys
import time
from collections.abc import AsyncIterator, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from pathlib import Path

import attrs
import trio
from confluent_kafka import ElectionType, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from tests.bench.crashes.figures import Acknowledgements, Pause
from tests.kafka.lab.class_data import with_class_data
from tests.kafka.lab.kafka_controller import AT_3_9, UntunedController
from tests.kafka.lab.releases import NEWEST, SHARED
from tests.kafka.lab.tools import running_tools
from yakt.config.settings import Config, Listener
from yakt.lab.bench.cluster import cpu_seconds_of
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.releases import find_release

TOPIC = "orders"
REPLICAS = ([11, 12, 13], [12, 13, 11], [13, 11, 12], [11, 13, 12], [12, 11, 13], [13, 12, 11])
PARTITIONS = range(len(REPLICAS))
STEP_S = 150.0
POLL_S = 0.1
say = partial(print, file=sys.stderr, flush=True)


@attrs.frozen
class Setup:
    """The cluster of one row. The default times are those of Kafka and of YAKt."""

    title: str
    is_kafka: bool = False
    detects_crashes: bool = False
    session_ms: int = 9000
    heartbeat_ms: int = 2000
    interval_ms: int = 50
    """The time between two records of a producer for one partition, which is the resolution of the pauses.

    The pauses of librdkafka depend on it. That client keeps sending requests while a broker waits for its dead
    follower. The broker answers them in order, so the request for the new leaders waits behind all of them.
    """
    releases: Sequence[str] = SHARED
    release_version: str = ""
    """The release whose features the cluster starts with. By default, both sides have those of 3.9."""
    controller_settings: Mapping[str, object] = attrs.Factory(dict)
    """Further keys of YAKt's `[controller]` table."""
    broker_properties: Mapping[str, str] = attrs.Factory(dict)
    java_settings: Sequence[str] = ()
    """The Java producer's settings as `name=value`, where they differ from the defaults."""
    librdkafka_settings: Sequence[str] = ()


@attrs.define(eq=False, kw_only=True)
class Producer(processes.Process):
    """The process of produce.py or Produce.java."""

    noun: str = "producer"
    words: Sequence[str]
    acknowledgements: Acknowledgements = attrs.Factory(Acknowledgements)

    def __attrs_post_init__(self):
        self.on_line = self.acknowledgements.add

    def command(self):
        return self.words

    def is_serving_line(self, line):
        return line.startswith("acknowledged ")


class LoadedCluster:
    """The brokers and the producers, as `loaded_cluster` yields them."""

    def __init__(self, servers, directory: Path, setup: Setup) -> None:
        self.servers = servers
        here, java = Path(__file__).parent, find_release(NEWEST, say)
        arguments = (self.bootstrap(), TOPIC, str(len(PARTITIONS)), str(setup.interval_ms))
        programs = (
            java.command(str(here / "Produce.java"), *arguments, *setup.java_settings),
            [sys.executable, "-P", str(here / "produce.py"), *arguments, *setup.librdkafka_settings],
        )
        self.producers = [
            Producer(id=one, words=words, log_path=directory / f"producer{one}.log", report=_report)
            for one, words in enumerate(programs, 1)
        ]

    def bootstrap(self, without: int | None = None) -> str:
        return ",".join(broker.address for broker in self.servers.brokers.values() if broker.id != without)

    def admin(self, without: int | None = None) -> AdminClient:
        """A new client, because an old one would wait for its backoff before it connects to a restarted broker."""
        return AdminClient({"bootstrap.servers": self.bootstrap(without), "log_level": 0})

    def load_cpu_s(self) -> float:
        """The CPU time of the producers, and of this process, which reads their output."""
        return time.process_time() + sum(cpu_seconds_of(producer.process.pid) for producer in self.producers)

    def pauses(self, since: float, partitions: Iterable[int] = PARTITIONS) -> list[Pause]:
        return [one.acknowledgements.longest_pause(partitions, since, time.time()) for one in self.producers]

    async def wait_writes(self, partitions: Iterable[int] = PARTITIONS, producers: Sequence[Producer] = ()) -> None:
        """Wait until these producers, or both, have written a new record to each partition. Raises TooSlowError."""
        since = time.time() + POLL_S  # A signal that was just sent takes a moment to stop all threads of a broker.
        with trio.fail_after(STEP_S):
            while True:
                await trio.sleep(POLL_S)
                if all(
                    one.acknowledgements.has_written_since(partitions, since) for one in producers or self.producers
                ):
                    return

    async def settle(self) -> None:
        """Wait until all replicas are in sync, and elect the preferred leaders. Raises TooSlowError."""
        admin = self.admin()
        with trio.fail_after(STEP_S):
            while True:
                with suppress(KafkaException):
                    partitions = await describe(admin)
                    if [len(one.isrs) for one in partitions] == list(map(len, REPLICAS)):
                        if all(one.leader == one.replicas[0] for one in partitions):
                            return
                        await trio.to_thread.run_sync(admin.elect_leaders(ElectionType.PREFERRED).result)
                await trio.sleep(POLL_S)


async def describe(admin: AdminClient) -> list:
    """The partitions of the topic, or none if the broker does not know it yet. Raises KafkaException."""
    topics = (await trio.to_thread.run_sync(partial(admin.list_topics, timeout=10))).topics
    return list(topics[TOPIC].partitions.values()) if TOPIC in topics else []


@asynccontextmanager
async def loaded_cluster(
    setup: Setup, directory: Path, host: str = "127.0.0.1", prepare: Callable[[BrokerProcess], None] = lambda _: None
) -> AsyncIterator[LoadedCluster]:
    """Start all processes, wait until the producers write, and kill the processes at the end.

    The brokers reach the controllers at `host`. `prepare` can change each broker before it starts.
    """
    nodes = dev_configs(directory, nodes=3, base_port=0)
    configs, ports = for_brokers(nodes, len(setup.releases), detect_crashes=setup.detects_crashes)
    configs = [_configured(one, setup, host) for one in configs]
    async with trio.open_nursery() as nursery, open_cluster(configs, directory, _report) as servers:
        controllers = list(servers.nodes.values())
        if setup.is_kafka:
            controllers = await trio.to_thread.run_sync(_kafka_controllers, setup, configs, directory)
        for (one, port), version in zip(ports.items(), setup.releases, strict=True):
            properties = {**_properties(setup), **setup.broker_properties}
            release = with_class_data(find_release(version, say))
            prepare(servers.add_broker(one, port, release, replication=3, more=properties))
        cluster = LoadedCluster(servers, directory, setup)

        async def start(*group):
            for process in group:
                process.start(nursery)
            await processes.wait_serving(group, STEP_S)

        try:
            await start(*controllers)
            await start(*servers.brokers.values())
            admin, config = cluster.admin(), {"min.insync.replicas": "2"}
            topic = NewTopic(TOPIC, len(REPLICAS), replica_assignment=list(REPLICAS), config=config)
            await trio.to_thread.run_sync(admin.create_topics([topic])[TOPIC].result)
            del admin
            await cluster.settle()
            await start(*cluster.producers)
            yield cluster
        finally:
            processes.kill_all([*cluster.producers, *servers.brokers.values(), *controllers])


def _configured(config: Config, setup: Setup, host: str) -> Config:
    # Automatic elections are off on both sides, so that a leader changes only when its broker fails.
    settings = {"broker_session_timeout_ms": setup.session_ms, "auto_leader_rebalance": False}
    controller = attrs.evolve(config.controller, **settings | setup.controller_settings)
    address = config.kafka.listen._replace(host=host)
    cluster = attrs.evolve(config.cluster, release_version=setup.release_version or "3.9")
    access = attrs.evolve(config.access, required=False)
    kafka = Listener(address, address)
    return attrs.evolve(config, cluster=cluster, http=None, kafka=kafka, controller=controller, access=access)


def _properties(setup: Setup) -> dict[str, str]:
    return {
        "broker.session.timeout.ms": str(setup.session_ms),
        "broker.heartbeat.interval.ms": str(setup.heartbeat_ms),
        "auto.leader.rebalance.enable": "false",
    }


def _kafka_controllers(setup: Setup, configs: Sequence[Config], directory: Path) -> list[UntunedController]:
    """Format Kafka's controllers, which take the Kafka ports of these nodes."""
    release, voters = find_release(NEWEST, say), [f"{one.node.id}@{one.kafka.advertised}" for one in configs]
    controllers = [
        UntunedController(
            id=one.node.id, port=one.kafka.listen.port, voters=voters, data=one.node.data, release=release, heap="1g",
            log_path=directory / f"controller{one.node.id}.log", report=_report,
            more={**_properties(setup), "listeners": f"CONTROLLER://{one.kafka.listen}"},
        )
        for one in configs
    ]  # fmt: skip
    features = ("--release-version", setup.release_version) if setup.release_version else AT_3_9
    with running_tools(release) as tools:
        for controller in controllers:
            controller.format(tools, configs[0].cluster.id, *features)
    return controllers


def _report(text: str) -> None:
    if "unexpectedly" in text:
        say(text)
