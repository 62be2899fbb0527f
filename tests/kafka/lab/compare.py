"""Measures YAKt's nodes and Kafka's own controllers with the same brokers, and prints a table.

    python -m tests.kafka.lab.compare --out figures.json          takes about ten minutes on two idle cores
    python -m tests.kafka.lab.compare --quick                     takes two minutes; only shows that the program works

Both quorums have three voters and three brokers of one release, and run one after the other. Kafka's controllers have
the JVM options of Kafka's own scripts. They are not warmed up, so this program does not compare the speed of writes.
"""

import argparse
import itertools
import json
import os
import re
import statistics
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager, contextmanager
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any, Self

import attrs
import trio
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.kafka.lab.kafka_controller import AT_3_9, KafkaController
from tests.kafka.lab.tools import Tools, running_tools
from tests.support.polling import until
from yakt.config.settings import Config
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.processes import Process
from yakt.lab.dev.releases import Release, find_release

BROKERS = 3
START_S = 120.0
SETTLE_S = 3.0
PARTITIONS = 5
BATCH = 50
_STAMP = r"^\[(\S+ \S+)\] INFO .*"


@attrs.frozen
class Size:
    """How much to measure."""

    rounds: int
    topics: int
    idle_s: float


class UntunedController(KafkaController):
    """A controller with the garbage collector and the compiler that Kafka's own scripts choose."""

    def command(self) -> Sequence[str]:
        """The command with the options of kafka-server-start.sh, instead of those for a faster start."""
        java, *words = super().command()
        return [
            java,
            f"-Xms{self.heap}",
            "-XX:+UseG1GC",
            "-XX:MaxGCPauseMillis=20",
            "-XX:InitiatingHeapOccupancyPercent=35",
            "-XX:+ExplicitGCInvokesConcurrent",
            "-XX:MaxInlineLevel=15",
            "-XX:-UseDynamicNumberOfCompilerThreads",  # ours: the CPU time of a thread that has ended cannot be read
            *(word for word in words if word not in ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")),
        ]


@attrs.frozen(eq=False)
class MeasuredQuorum:
    """A quorum with its processes by id, and the brokers that use it."""

    quorum: Mapping[int, Process]
    brokers: Sequence[BrokerProcess]
    tools: Tools
    nursery: trio.Nursery

    @property
    def bootstrap(self) -> str:
        """The addresses of the brokers."""
        return ",".join(broker.address for broker in self.brokers)

    async def leader(self) -> Process:
        """The process that leads the quorum, according to Kafka's tool."""
        said = await trio.to_thread.run_sync(
            partial(self.tools, "metadata-quorum", "--bootstrap-server", self.bootstrap, "describe", "--status")
        )
        found = re.search(r"LeaderId:\s+(\d+)", said)
        assert found is not None, said
        return self.quorum[int(found[1])]

    def memory_mb(self) -> float:
        """The mean resident memory of the voters."""
        return round(statistics.mean(resident_kb(process) for process in self.quorum.values()) / 1024, 1)

    def cpu_s(self) -> float:
        """The CPU time that all voters have used."""
        return sum(_cpu_s(process) for process in self.quorum.values())


class Load:
    """Two threads, one that produces and one that creates topics, and the times of their successes."""

    def __init__(self, bootstrap: str, topic: str) -> None:
        self._stopped = threading.Event()
        self._bootstrap, self._topic = bootstrap, topic
        self.acks: list[float] = []
        self.creations: list[float] = []
        self._threads = [threading.Thread(target=work) for work in (self._produce, self._create)]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *exc: object) -> None:
        self._stopped.set()
        for thread in self._threads:
            thread.join()

    def _produce(self) -> None:
        producer = Producer(
            {"bootstrap.servers": self._bootstrap, "acks": "all", "linger.ms": 0, "request.timeout.ms": 5000}
        )

        def on_ack(error: object, message: object) -> None:
            if error is None:
                self.acks.append(time.monotonic())

        while not self._stopped.wait(0.005):
            producer.produce(self._topic, b"x", on_delivery=on_ack)
            producer.poll(0)
        producer.flush(10)

    def _create(self) -> None:
        admin = AdminClient({"bootstrap.servers": self._bootstrap})
        number = 0
        while not self._stopped.wait(0.02):
            number += 1
            [future] = admin.create_topics(
                [NewTopic(f"gap-{os.getpid()}-{id(self)}-{number}", 1, 1)], operation_timeout=10, request_timeout=60
            ).values()
            try:
                future.result()
            except KafkaException:  # a timeout; the next success ends the gap
                continue
            self.creations.append(time.monotonic())


def largest_gap(moments: Sequence[float], since: float) -> float:
    """The longest time between two successes, of which the later is after `since`, in seconds."""
    return max((later - sooner for sooner, later in itertools.pairwise(moments) if later > since), default=float("nan"))


async def measure(quorum_under_test: MeasuredQuorum, size: Size, say: Callable[[str], None]) -> dict[str, Any]:
    """Start the brokers of a quorum, and measure everything."""
    figures: dict[str, Any] = {}
    starts = []
    for broker in quorum_under_test.brokers:
        began = trio.current_time()
        broker.start(quorum_under_test.nursery)
        await processes.wait_serving([broker], START_S)
        starts.append(trio.current_time() - began)
    figures["broker_start_s"] = _spread(starts)
    figures["registered_to_unfenced_s"] = _spread(
        [await _registered_to_unfenced(broker) for broker in quorum_under_test.brokers]
    )
    say(f"brokers: {figures}")

    await trio.sleep(SETTLE_S)  # until the work after the start is done
    figures["memory_mb"] = quorum_under_test.memory_mb()
    used = quorum_under_test.cpu_s()
    await trio.sleep(size.idle_s)
    figures["idle_cpu_percent"] = round(100 * (quorum_under_test.cpu_s() - used) / size.idle_s, 2)
    say(f"idle: {figures['idle_cpu_percent']} % of a core, {figures['memory_mb']} MB a voter")

    admin = AdminClient({"bootstrap.servers": quorum_under_test.bootstrap})
    await _create(admin, [NewTopic("gaps", 3, 3)])
    for kind, hit in (("sigkill", _kill), ("sigstop", _pause)):
        acks, creations = [], []
        for _ in range(size.rounds):
            with Load(quorum_under_test.bootstrap, "gaps") as load:
                await until(lambda load=load: len(load.creations) >= 20 and len(load.acks) >= 200)  # type: ignore[misc]
                leader = await quorum_under_test.leader()
                at = time.monotonic()
                await hit(leader)
                await until(lambda load=load, at=at: _count_since(load.creations, at) >= 20)  # type: ignore[misc]
            acks.append(largest_gap(load.acks, at))
            creations.append(largest_gap(load.creations, at))
            leader.start(quorum_under_test.nursery)
            await processes.wait_serving([leader], START_S)
            await trio.sleep(SETTLE_S)
        figures[f"{kind}_ack_gap_s"] = _spread(acks)
        figures[f"{kind}_creation_gap_s"] = _spread(creations)
        say(f"{kind}: acks {figures[f'{kind}_ack_gap_s']}, creations {figures[f'{kind}_creation_gap_s']}")

    before = quorum_under_test.memory_mb()
    for start in range(0, size.topics, BATCH):
        await _create(admin, [NewTopic(f"many-{number}", PARTITIONS, 1) for number in range(start, start + BATCH)])
    figures["topics"] = size.topics
    figures["topics_memory_mb"] = round(quorum_under_test.memory_mb() - before, 1)
    figures["memory_after_mb"] = quorum_under_test.memory_mb()
    say(f"{size.topics} topics of {PARTITIONS}: +{figures['topics_memory_mb']} MB a voter")
    return figures


async def _kill(leader: Process) -> None:
    await leader.kill()


async def _pause(leader: Process) -> None:
    leader.pause()


async def _create(admin: AdminClient, topics: list[NewTopic]) -> None:
    futures = admin.create_topics(topics, operation_timeout=60, request_timeout=90).values()
    for future in futures:
        await trio.to_thread.run_sync(future.result)


def _count_since(moments: Sequence[float], since: float) -> int:
    return sum(moment > since for moment in moments)


def _spread(values: Iterable[float]) -> dict[str, float]:
    ordered = sorted(values)
    return {"median": round(statistics.median(ordered), 3), "max": round(ordered[-1], 3)}


async def _registered_to_unfenced(broker: BrokerProcess) -> float:
    moments = []
    for words in ("Successfully registered broker", "The broker has been unfenced"):
        line = re.compile(_STAMP + words, re.MULTILINE)
        await until(lambda line=line: line.search(broker.log_path.read_text()) is not None)  # type: ignore[misc]
        found = line.search(broker.log_path.read_text())
        assert found is not None
        moments.append(datetime.strptime(found[1], "%Y-%m-%d %H:%M:%S,%f"))  # noqa: DTZ007 - only the difference is used
    return (moments[1] - moments[0]).total_seconds()


def resident_kb(process: Process) -> int:
    assert process.process is not None
    status = Path(f"/proc/{process.process.pid}/status").read_text()
    found = re.search(r"VmRSS:\s+(\d+)", status)
    assert found is not None
    return int(found[1])


def _cpu_s(process: Process) -> float:
    assert process.process is not None
    fields = Path(f"/proc/{process.process.pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


# --- The two quorums


@contextmanager
def _describe() -> Iterator[list[str]]:
    lines: list[str] = []
    try:
        yield lines
    except BaseException:
        print("\n".join(lines), file=sys.stderr)
        raise


def _brokers(
    release: Release,
    directory: Path,
    places: Sequence[Config],
    cluster_id: str,
    voters: Sequence[str],
    told: list[str],
) -> list[BrokerProcess]:
    return [
        BrokerProcess(
            id=broker_id, port=port, voters=voters, cluster_id=cluster_id, directory=directory, release=release,
            log_path=directory / f"broker{broker_id}.log", report=told.append, replication=3,
            more={"auto.create.topics.enable": "false"},
        )
        for broker_id, port in for_brokers(places, BROKERS)[1].items()
    ]  # fmt: skip


@asynccontextmanager
async def kafka_quorum(release: Release, tools: Tools, directory: Path):  # type: ignore[no-untyped-def]
    """Three controllers of Kafka."""
    with _describe() as told:
        places = dev_configs(directory, nodes=3, base_port=0)
        ports = {3000 + place.node.id: place.kafka.listen.port for place in places if place.kafka is not None}
        voters = [f"{node_id}@127.0.0.1:{port}" for node_id, port in ports.items()]
        cluster_id = tools("storage", "random-uuid").strip()
        controllers = [
            UntunedController(
                id=node_id, port=port, voters=voters, data=directory / f"controller{node_id}", release=release,
                log_path=directory / f"controller{node_id}.log", report=told.append, heap="1g",
            )
            for node_id, port in ports.items()
        ]  # fmt: skip
        for controller in controllers:
            controller.format(tools, cluster_id, *AT_3_9)
        brokers = _brokers(release, directory, places, cluster_id, voters, told)
        async with trio.open_nursery() as nursery:
            try:
                for controller in controllers:
                    controller.start(nursery)
                await processes.wait_serving(controllers, START_S)
                yield MeasuredQuorum({one.id: one for one in controllers}, brokers, tools, nursery)
            finally:
                with trio.CancelScope(shield=True):
                    await processes.stop(brokers, 30, told.append)
                    await processes.stop(controllers, 30, told.append)


@asynccontextmanager
async def yakt_quorum(release: Release, tools: Tools, directory: Path):  # type: ignore[no-untyped-def]
    """Three YAKt nodes with the settings in conf/."""
    with _describe() as told:
        configs = dev_configs(directory, nodes=3, base_port=0)
        async with open_cluster(configs, directory, told.append) as cluster, trio.open_nursery() as nursery:
            for node_id in cluster.nodes:
                cluster.start(node_id)
            await cluster.wait_serving()
            voters = [f"{one.node.id}@{one.kafka.advertised}" for one in configs if one.kafka is not None]
            brokers = _brokers(release, directory, configs, configs[0].cluster.id, voters, told)
            try:
                yield MeasuredQuorum({int(one): node for one, node in cluster.nodes.items()}, brokers, tools, nursery)
            finally:
                with trio.CancelScope(shield=True):
                    await processes.stop(brokers, 30, told.append)
                    await processes.stop(cluster.nodes.values(), 30, told.append)  # some were started in our nursery


async def compare(release: Release, size: Size, directory: Path) -> dict[str, Any]:
    """Measure both quorums, one after the other."""
    figures: dict[str, Any] = {"kafka": release.version, "size": attrs.asdict(size), "cores": os.cpu_count()}
    with running_tools(release) as tools:
        for name, quorum in (("yakt", yakt_quorum), ("kafka controllers", kafka_quorum)):
            place = directory / name.replace(" ", "-")
            place.mkdir()
            print(f"== {name}", flush=True)
            async with quorum(release, tools, place) as quorum_under_test:
                figures[name] = await measure(quorum_under_test, size, lambda line: print("  " + line, flush=True))
    return figures


def table(figures: Mapping[str, Any]) -> str:
    """The figures as a table."""
    names = ("yakt", "kafka controllers")
    rows = [f"{'':28}{names[0]:>20}{names[1]:>20}"]
    for key in figures[names[0]]:
        cells = [figures[name][key] for name in names]
        words = [f"{cell['median']} (max {cell['max']})" if isinstance(cell, dict) else str(cell) for cell in cells]
        rows.append(f"{key:28}{words[0]:>20}{words[1]:>20}")
    return "\n".join(rows)


def main() -> int:
    """The command line."""
    assert __doc__ is not None
    parser = argparse.ArgumentParser(
        prog="python -m tests.kafka.lab.compare", description=__doc__, formatter_class=argparse.RawTextHelpFormatter
    )
    parser.add_argument("--kafka-version", default="3.9.1", help="of brokers and controllers (default 3.9.1)")
    parser.add_argument("--quick", action="store_true", help="one round, 100 topics")
    parser.add_argument("--out", type=Path, help="the figures as JSON")
    arguments = parser.parse_args()
    size = Size(1, 100, 5.0) if arguments.quick else Size(5, 2000, 30.0)
    release = find_release(arguments.kafka_version, print)
    with tempfile.TemporaryDirectory(prefix="yakt-compare-") as directory:
        figures = trio.run(compare, release, size, Path(directory))
    print(table(figures))
    if arguments.out:
        arguments.out.write_text(json.dumps(figures, indent=2) + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
