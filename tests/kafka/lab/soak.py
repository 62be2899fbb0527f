"""Soak test: brokers of three releases on three nodes, with random failures under load, for as long as you like.

    python -m tests.kafka.lab.soak --minutes 30 --seed 7 --keep /tmp/soak

Producers write with acks=all, a group copies the records in transactions, and topics are created and deleted.
Meanwhile brokers and nodes are killed (SIGKILL), stopped (SIGTERM) and suspended (SIGSTOP), and the cluster has to
recover from each failure. At the end no acknowledged record may be lost or duplicated, all nodes must have the same
image, no log may have an error, and no memory may have grown. One node is only ever suspended, so that its memory can
be compared.

The last line is the result. The exit status is 0 without errors, 1 with errors, and 2 if the test could not run.
"""

import argparse
import contextlib
import json
import random
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Literal

import attrs
import trio
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.kafka.lab import checks, load
from tests.kafka.lab.checks import Sample
from tests.kafka.lab.releases import SHARED
from tests.kafka.lab.tools import Tools, running_tools
from tests.support.kafka_defaults import configs_like_kafka
from yakt.client.trio_client import Client, open_client
from yakt.errors import ConfigError, NotReachedError, RefusedError
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import for_brokers
from yakt.lab.dev.processes import Process
from yakt.lab.dev.releases import Release, find_release
from yakt.ops.log.verify import verify

RECOVERY_S = 120.0
"""The timeout for a recovery: a broker session, the start of a JVM, and replicas that catch up."""
START_S = 180.0
DRAIN_S = 300.0
SAMPLE_S = 5.0
PROGRESS_S = 30.0
TOPICS_MAX = 20
WRITERS, COPIERS, RATE = 2, 2, 50.0
GROUP = "copiers"
STARTED = "Kafka Server started"
BROKER_PROPERTIES = {"num.network.threads": "2", "num.io.threads": "4", "log.cleaner.dedupe.buffer.size": "10000000"}

Kind = Literal["kill", "stop", "suspend"]


@attrs.frozen
class Failure:
    """A failure of one process, which is down or suspended for `rest_s` seconds."""

    process: str
    kind: Kind
    duration_s: float


class NotRecoveredError(Exception):
    """The cluster did not recover."""


@attrs.define(eq=False)
class Soak:
    """One run of the test, and the errors it has found."""

    random_source: random.Random
    seconds: float
    cluster: Cluster
    client: Client
    tools: Tools
    suspended_node: int
    began: float = attrs.Factory(time.monotonic)
    results: load.ProducerResults = attrs.Factory(load.ProducerResults)
    samples: list[Sample] = attrs.Factory(list)
    failures: list[dict[str, object]] = attrs.Factory(list)
    topics: set[str] = attrs.Factory(set)
    uncertain: set[str] = attrs.Factory(set)
    topic_counts: Counter[str] = attrs.Factory(Counter)
    errors: list[str] = attrs.Factory(list)
    stop: threading.Event = attrs.Factory(threading.Event)
    stop_copying: threading.Event = attrs.Factory(threading.Event)
    incarnations: Counter[int] = attrs.Factory(Counter)
    log_end: int = 0
    is_one_stopping: bool = False
    """Whether a broker is shutting down. It gets no replicas then, so a topic with three replicas cannot be created."""

    @property
    def servers(self) -> str:
        return ",".join(broker.address for broker in self.cluster.brokers.values())

    @property
    def processes(self) -> list[Process]:
        return [*self.cluster.nodes.values(), *self.cluster.brokers.values()]

    def age(self) -> float:
        return time.monotonic() - self.began

    def log(self, text: str) -> None:
        print(f"{self.age():7.1f} s  {text}", flush=True)

    def error(self, text: str) -> None:
        self.errors.append(text)
        self.log(f"ERROR: {text}")

    # --- The run

    async def run(self) -> None:
        """Run clients and failures until the time is up, then check the results."""
        await self.wait_healthy({})
        for name in ("ledger", "copies"):
            await self.client.ask(
                "TOPIC CREATE", name, partitions=6, replication=3, config={"min.insync.replicas": 2}, timeout=30.0
            )
            self.topics.add(name)
        await self.wait_healthy({})
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.watch_memory)
            nursery.start_soon(self.report_progress)
            for number in range(COPIERS):
                nursery.start_soon(self.in_thread, self.copier(f"copier-{number}"))
            try:
                await self.write_and_cause_failures()
                await self.drain()
            finally:
                self.stop_copying.set()  # a thread cannot be cancelled
            nursery.cancel_scope.cancel()
        await self.check_clients()

    async def write_and_cause_failures(self) -> None:
        """Run the producers from before the first failure until all their records have a result."""
        async with trio.open_nursery() as writing:
            for number in range(WRITERS):
                writer = partial(load.write, self.servers, "ledger", f"w{number}", RATE, self.results, self.stop)
                writing.start_soon(self.in_thread, writer)
            try:
                await self.cause_failures()
                self.log("no more failures: waiting for the last records")
            finally:
                self.stop.set()

    async def in_thread(self, work: Callable[[], None]) -> None:
        try:
            await trio.to_thread.run_sync(work)
        except Exception as exc:
            self.error(f"a client ended: {exc!r}")

    def copier(self, name: str) -> Callable[[], None]:
        return partial(load.copy, self.servers, "ledger", "copies", GROUP, name, self.results, self.stop_copying.is_set)

    async def cause_failures(self) -> None:
        """Cause failures, and create and delete topics, until the time is up."""
        with trio.move_on_after(self.seconds):
            try:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self.change_topics)
                    while True:
                        await trio.sleep(self.random_source.uniform(2, 8))
                        with trio.CancelScope(shield=True):
                            await self.round(self.plan())
            except* NotRecoveredError as group:
                for exc in group.exceptions:
                    self.error(str(exc))

    def plan(self) -> list[Failure]:
        """A failure of a broker, of a node, or of both at once."""
        what = self.random_source.choices(("broker", "node", "both"), (4, 4, 3))[0]
        failures = []
        if what != "node":
            broker = self.random_source.choice(list(self.cluster.brokers))
            kind: Kind = self.random_source.choices(("kill", "stop", "suspend"), (5, 3, 3))[0]
            failures.append(Failure(f"broker {broker}", kind, self.random_source.uniform(0.2, 14)))
        if what != "broker":
            node = self.random_source.choice(list(self.cluster.nodes))
            kind = self.random_source.choices(("kill", "stop", "suspend"), (5, 3, 3))[0]
            failures.append(
                Failure(
                    f"node {node}",
                    "suspend" if node == self.suspended_node else kind,
                    self.random_source.uniform(0.1, 8),
                )
            )
        return failures

    async def round(self, failures: Sequence[Failure]) -> None:
        """Cause failures and wait until the cluster has recovered. Raises NotRecoveredError."""
        self.log("; ".join(f"{failure.process}: {failure.kind} for {failure.duration_s:.1f} s" for failure in failures))
        self.is_one_stopping = any(
            failure.process.startswith("broker") and failure.kind == "stop" for failure in failures
        )
        epochs = await self.broker_epochs()
        gone = {
            int(failure.process.split()[1])
            for failure in failures
            if failure.process[0] == "b" and failure.kind != "suspend"
        }
        async with trio.open_nursery() as nursery:
            for failure in failures:
                nursery.start_soon(self.fail_process, failure)
        began = time.monotonic()
        await self.wait_healthy({broker: epoch for broker, epoch in epochs.items() if broker in gone})
        self.is_one_stopping = False
        took = time.monotonic() - began
        self.failures.append(
            {"at": round(self.age(), 1), "failures": [attrs.asdict(one) for one in failures], "recovered_s": took}
        )

    async def fail_process(self, failure: Failure) -> None:
        process = self.cluster.process(int(failure.process.split()[1]))
        if process.state == "down":
            return  # it has exited by itself, which is reported as an error at the end
        if failure.kind == "suspend":
            process.pause()
            await trio.sleep(failure.duration_s)
            process.resume()
            return
        if failure.kind == "stop":
            process.terminate()
            with trio.move_on_after(RECOVERY_S):
                await process.wait_until("down")
            if process.state != "down":
                self.error(f"{process.name} did not stop in {RECOVERY_S:g} s")
            elif process.process is not None and process.process.returncode not in (0, 143):
                self.error(f"{process.name} stopped with exit status {process.process.returncode}")
        if process.state != "down":
            await process.kill()
        await trio.sleep(failure.duration_s)
        self.cluster.start(process.id)
        self.incarnations[process.id] += 1

    async def broker_epochs(self) -> dict[int, int]:
        rows = (await self.client.ask("BROKER LIST", timeout=30.0)).rows
        return {int(str(row.pairs["id"])): int(str(row.pairs["epoch"])) for row in rows}

    async def wait_healthy(self, before: dict[int, int]) -> None:
        """Wait until all processes serve, no broker is fenced, and all replicas are in sync.

        The brokers in `before` must have registered again, with another epoch. Raises NotRecoveredError.
        """
        left: list[str] = ["no answer yet"]
        with trio.move_on_after(RECOVERY_S if self.failures else START_S):
            while left:
                left = [
                    f"{process.name} is {process.state}" for process in self.processes if process.state != "serving"
                ]
                try:
                    with trio.fail_after(10):
                        left += await self.problems(before)
                except (RefusedError, NotReachedError, trio.TooSlowError) as exc:
                    left.append(f"no node answers: {exc}")
                if left:
                    await trio.sleep(0.25)
        if left:
            raise NotRecoveredError(f"not recovered: {'; '.join(left[:8])}")

    async def problems(self, before: dict[int, int]) -> list[str]:
        rows = {int(str(row.pairs["id"])): row.pairs for row in (await self.client.ask("BROKER LIST")).rows}
        left = []
        for number in self.cluster.brokers:
            row = rows.get(number)
            if row is None or row["fenced"]:
                left.append(f"broker {number} is fenced" if row else f"broker {number} has not registered")
            elif row["epoch"] == before.get(number):
                left.append(f"broker {number} has not registered again")
        short = (await self.client.ask("PARTITION LIST", under_replicated=True)).rows
        return left + [f"{row.pairs['topic']}:{row.pairs['partition']} has isr {row.pairs['isr']}" for row in short]

    # --- Topics

    async def change_topics(self) -> None:
        """Create and delete topics, by a line, a client or a tool."""
        for number in range(1 << 30):
            ways: list[Callable[[str, bool], Awaitable[bool | None]]] = [self.by_line, self.by_client]
            way = self.by_tool if number % 25 == 24 else self.random_source.choice(ways)
            removable = sorted(name for name in self.topics if name.startswith("t-"))
            delete = len(removable) > TOPICS_MAX or (bool(removable) and self.random_source.random() < 0.45)
            name = self.random_source.choice(removable) if delete else f"t-{number}"
            self.topics.discard(name)
            self.uncertain.add(name)
            there = await way(name, delete)  # if this is cancelled, the result stays unknown
            if there is not None:
                self.uncertain.discard(name)
            if there is delete:
                self.topic_counts["refused"] += 1
            elif there is not None:
                self.topic_counts[f"{'deleted' if delete else 'made'} {way.__name__.replace('_', ' ')}"] += 1
            else:
                self.topic_counts["in doubt"] += 1
            if there:
                self.topics.add(name)
            await trio.sleep(self.random_source.uniform(0.2, 2))

    async def by_line(self, name: str, delete: bool) -> bool | None:
        """Whether the topic exists afterwards, None if that is unknown."""
        was_one_stopping = self.is_one_stopping
        try:
            if delete:
                await self.client.ask("TOPIC DELETE", name, timeout=30.0)
            else:
                await self.client.ask(
                    "TOPIC CREATE", name, partitions=self.random_source.randint(1, 4), replication=3, timeout=30.0
                )
        except RefusedError as exc:
            if exc.code == "INVALID_REPLICATION_FACTOR" and (was_one_stopping or self.is_one_stopping):
                return False
            if not exc.maybe:
                self.error(f"{'TOPIC DELETE' if delete else 'TOPIC CREATE'} {name}: {exc}")
            return None
        except NotReachedError as exc:
            self.error(f"no node was reachable for 30 s: {exc}")
            return None
        return not delete

    async def by_client(self, name: str, delete: bool) -> bool | None:
        return await trio.to_thread.run_sync(self._by_client, name, delete)

    def _by_client(self, name: str, delete: bool) -> bool | None:
        admin = AdminClient({"bootstrap.servers": self.servers}, logger=load._QUIET)
        if delete:
            [future] = admin.delete_topics([name], operation_timeout=30, request_timeout=60).values()
        else:
            topic = NewTopic(name, 1 + len(name) % 3, 3)
            [future] = admin.create_topics([topic], operation_timeout=30, request_timeout=60).values()
        try:
            future.result(70)
        except KafkaException as exc:
            code = exc.args[0].code()
            if code == KafkaError.TOPIC_ALREADY_EXISTS and not delete:
                return True  # the client has repeated a request that had succeeded
            if code == KafkaError.UNKNOWN_TOPIC_OR_PART and delete:
                return False
            return None
        except TimeoutError:
            return None
        return not delete

    async def by_tool(self, name: str, delete: bool) -> bool | None:
        at = self.random_source.choice(list(self.cluster.brokers.values())).address
        words = ["--delete"] if delete else ["--create", "--partitions", "2", "--replication-factor", "3"]
        said = await trio.to_thread.run_sync(
            partial(self.tools.run, "topics", "--bootstrap-server", at, *words, "--topic", name)
        )
        return not delete if said.status == 0 else None

    # --- Watching

    async def watch_memory(self) -> None:
        """Sample the resident memory of every process."""
        while True:
            with contextlib.suppress(RefusedError, NotReachedError):
                self.log_end = int(str((await self.client.ask("STATUS", timeout=SAMPLE_S)).pairs["log_end"]))
            for process in self.processes:
                if process.process is not None and process.process.poll() is None:
                    self.sample(process.name, self.incarnations[process.id] + 1, process.process.pid)
            await trio.sleep(SAMPLE_S)

    def sample(self, process: str, incarnation: int, pid: int) -> None:
        try:
            status = Path(f"/proc/{pid}/status").read_text()
        except OSError:
            return
        sizes = [int(line.split()[1]) for line in status.splitlines() if line.startswith("VmRSS:")]
        if sizes:
            self.samples.append(Sample(round(self.age(), 1), process, incarnation, sizes[0], self.log_end))

    async def report_progress(self) -> None:
        while True:
            await trio.sleep(PROGRESS_S)
            latest = {sample.process: sample.rss_kib // 1024 for sample in self.samples[-12:]}
            self.log(
                f"{len(self.results.acknowledged)} acknowledged, {len(self.results.refused)} refused, "
                f"{self.results.copied} copied, {sum(self.results.aborted.values())} transactions aborted, "
                f"{len(self.topics)} topics, {len(self.failures)} rounds; MiB: "
                + ", ".join(f"{process} {size}" for process, size in sorted(latest.items()))
            )

    # --- The end

    async def drain(self) -> None:
        """Wait until all records are copied."""
        try:
            await self.wait_healthy({})
        except NotRecoveredError as exc:
            self.error(f"after the last failure: {exc}")
        left = -1
        with trio.move_on_after(DRAIN_S):
            while left != 0:
                left = await trio.to_thread.run_sync(load.lag, self.servers, "ledger", GROUP)
                await trio.sleep(1)
        if left != 0:
            self.error(f"after {DRAIN_S:g} s the group still has {left} records to copy (-1: unknown)")

    async def check_clients(self) -> None:
        """Check what clients can see, while all processes still run."""
        try:
            source = await trio.to_thread.run_sync(load.read_all, self.servers, "ledger")
            copies = await trio.to_thread.run_sync(load.read_all, self.servers, "copies")
        except (KafkaException, TimeoutError) as exc:
            self.error(f"the topics cannot be read: {exc}")
            return
        self.log(f"read {len(source)} records and {len(copies)} copies")
        listed: dict[str, list[str]] = {}
        for node in self.cluster.nodes.values():
            async with open_client(str(node.line_address)) as client:
                listed[f"node {node.id}"] = [str(row.pairs["name"]) for row in (await client.ask("TOPIC LIST")).rows]
        for broker in self.cluster.brokers.values():
            listed[broker.name] = await trio.to_thread.run_sync(_topics_of, broker.address)
        for error in (
            *checks.check_results(self.results, source),
            *checks.check_copy(source, copies),
            *checks.check_topics(self.topics, self.uncertain | {"__consumer_offsets", "__transaction_state"}, listed),
            *checks.check_memory(self.samples, f"node {self.suspended_node}"),
        ):
            self.error(error)

    def check_files(self, told: Sequence[str]) -> dict[str, str]:
        """Check logs and directories after all processes have stopped. Returns the hash of each node's image."""
        hashes: dict[int, str] = {}
        for node in self.cluster.nodes.values():
            for finding in verify([node.config.node.data]):
                if finding.kind == "trouble":
                    self.error(f"node {node.id}: {finding.text}")
                elif finding.kind == "image":
                    hashes[node.id] = str(finding.pairs["image_hash"])
            for error in checks.check_words(f"node {node.id}", node.log_path.read_text(), checks.NODE_ERRORS):
                self.error(error)
        for broker in self.cluster.brokers.values():
            log, starts = broker.log_path.read_text(errors="replace"), self.incarnations[broker.id] + 1
            for error in checks.check_words(broker.name, log, checks.BROKER_ERRORS):
                self.error(error)
            if log.count(STARTED) < starts:
                self.error(f"{broker.name} was started {starts} times, and logged {log.count(STARTED)} of them")
        for error in checks.check_images(hashes):
            self.error(error)
        for line in told:
            if "unexpectedly" in line:
                self.error(line)
        return {str(node): hashed for node, hashed in hashes.items()}


def _topics_of(address: str) -> list[str]:
    admin = AdminClient({"bootstrap.servers": address}, logger=load._QUIET)
    return list(admin.list_topics(timeout=30).topics)


async def soak(
    directory: Path, releases: Sequence[Release], tools: Tools, minutes: float, seed: int
) -> dict[str, object]:
    """Run the test and return the report. `directory` gets the data and the logs of all processes."""
    random_source = random.Random(seed)
    configs = configs_like_kafka(directory, nodes=3, base_port=0)
    told: list[str] = []
    async with open_cluster(configs, directory, told.append) as cluster:
        for (broker_id, port), release in zip(for_brokers(configs, len(releases))[1].items(), releases, strict=True):
            cluster.add_broker(broker_id, port, release, replication=3, more=BROKER_PROPERTIES)
        for process_id in (*cluster.nodes, *cluster.brokers):
            cluster.start(process_id)
        await cluster.wait_serving()
        async with open_client([node.line_address for node in cluster.nodes.values()]) as client:
            run = Soak(
                random_source, minutes * 60, cluster, client, tools, int(random_source.choice(list(cluster.nodes)))
            )
            run.log(f"seed {seed}; node {run.suspended_node} is only suspended; data and logs are in {directory}")
            try:
                await run.run()
            except NotRecoveredError as exc:
                run.error(str(exc))
    hashes = run.check_files(told)
    return {
        "result": "failed" if run.errors else "passed",
        "errors": run.errors,
        "seed": seed,
        "minutes": minutes,
        "took_s": round(run.age(), 1),
        "brokers": {str(broker.id): broker.release.version for broker in cluster.brokers.values()},
        "witness": run.suspended_node,
        "acknowledged": len(run.results.acknowledged),
        "refused": len(run.results.refused),
        "copied": run.results.copied,
        "transactions_aborted": dict(run.results.aborted),
        "topics": dict(run.topic_counts),
        "starts": {process.name: run.incarnations[process.id] + 1 for process in run.processes},
        "image_hashes": hashes,
        "rounds": run.failures,
        "memory": [attrs.astuple(sample) for sample in run.samples],
    }


def summary(report: dict[str, object]) -> str:
    """The result in one line."""
    rounds = report["rounds"]
    assert isinstance(rounds, list)
    slowest = max((one["recovered_s"] for one in rounds), default=0.0)
    return (
        f"{report['result']}: seed {report['seed']}, {report['took_s']} s, {len(rounds)} rounds of failures (slowest "
        f"recovery after {slowest:.1f} s), {report['acknowledged']} records acknowledged, {report['refused']} refused, "
        f"{report['copied']} copied, topics {report['topics']}, starts {report['starts']}"
    )


def main(words: Sequence[str] | None = None) -> int:
    """The command line."""
    parser = argparse.ArgumentParser(prog="soak", description=(__doc__ or "").partition("\n\n")[0])
    parser.add_argument("--minutes", type=float, default=30.0, help="how long failures are caused (default 30)")
    parser.add_argument(
        "--seed",
        type=int,
        default=None,
        help="seed of the random choices; the timing of the processes differs in each run",
    )
    parser.add_argument(
        "--keep", type=Path, default=None, help="directory for all data and logs (default: a temporary one)"
    )
    parser.add_argument(
        "--report", type=Path, default=None, help="file for the JSON report (default: report.json in that directory)"
    )
    arguments = parser.parse_args(words)
    try:
        releases = [find_release(version, print) for version in SHARED]
    except ConfigError as exc:
        print("\n".join(exc.problems), file=sys.stderr)
        return 2
    seed = random.randrange(1 << 32) if arguments.seed is None else arguments.seed
    directory = arguments.keep or Path(tempfile.mkdtemp(prefix="yakt-soak-"))
    directory.mkdir(parents=True, exist_ok=True)
    with running_tools(releases[-1]) as tools:
        report = trio.run(soak, directory, releases, tools, arguments.minutes, seed)
    path = arguments.report or directory / "report.json"
    path.write_text(json.dumps(report, indent=1) + "\n")
    print(f"report: {path}")
    print(summary(report))
    return 0 if report["result"] == "passed" else 1


if __name__ == "__main__":
    sys.exit(main())
