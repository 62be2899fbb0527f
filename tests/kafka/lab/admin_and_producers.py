"""Runs AdminAndProducers.java: Kafka's Admin client, and producers with acks=all that write all the time."""

import queue
import subprocess
import threading
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.kafka.lab import checks, load
from tests.kafka.lab.cluster import WAIT_S, KafkaCluster
from tests.kafka.lab.releases import NEWEST
from tests.support.polling import eventually

STOPPED_S = 25.0
"""After this time without an acknowledgement, the writes to a partition count as stopped.

The slowest election follows the end of a session, which takes 9 s. Whatever else stops writes lasts longer than this
limit: a throttled copy over a minute, and a follower's removal from the ISR at least 30 s.
"""
_SOURCE = Path(__file__).with_name("AdminAndProducers.java")


class Partition(NamedTuple):
    topic: str
    number: int

    def __str__(self) -> str:
        return f"{self.topic}:{self.number}"


class AdminRefusedError(Exception):
    """The cluster has answered the Admin client with an error."""


class WritesStoppedError(AssertionError):
    """A partition has acknowledged no record for longer than an election takes."""


class AdminAndProducers:
    """The program's commands, and what its producers have reported. Made by `running_clients`."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.partitions: list[Partition] = []
        """The partitions that have a producer."""
        self.refused_creations: Counter[str] = Counter()
        """How often `keep-creating` has failed, by topic."""
        self._process = process
        self._replies: queue.SimpleQueue[tuple[str, str]] = queue.SimpleQueue()
        self._changed = threading.Condition()
        self._created: set[str] = set()
        self._results: dict[str, load.ProducerResults] = defaultdict(load.ProducerResults)
        self._counts: Counter[Partition] = Counter()
        self._acknowledged_at: dict[Partition, float] = {}
        self._longest_waits_s: dict[Partition, float] = defaultdict(float)

    def ask(self, *words: object) -> str:
        """Run a command, and return its value. Raises AdminRefusedError."""
        print(*words, file=self._process.stdin, flush=True)
        outcome, text = self._replies.get(timeout=WAIT_S)
        if outcome == "refused":
            raise AdminRefusedError(text)
        assert outcome == "done", f"{words}: {text}"
        return text

    def write(self, topic: str, count: int) -> None:
        """Start the missing producers for the first `count` partitions of a topic."""
        for number in range(count):
            if (partition := Partition(topic, number)) not in self.partitions:
                self.partitions.append(partition)
                self.ask("write", *partition)

    def wait_until_created(self, topic: str) -> None:
        """Wait for the success of `keep-creating`."""
        with self._changed:
            assert self._changed.wait_for(lambda: topic in self._created, WAIT_S), f"{topic} cannot be created"

    def wait_for_writes(self, excused: Collection[Partition] = (), *, limit_s: float = STOPPED_S) -> float:
        """Wait until each partition has acknowledged a record that was sent after this call.

        Returns the longest time between two acknowledgements of a partition since the last call, in seconds. Raises
        WritesStoppedError if that time reaches the limit. An excused partition is ignored until its next record.
        """
        with self._changed:
            for partition in excused:
                self._acknowledged_at.pop(partition, None)
                self._longest_waits_s.pop(partition, None)

            # The first of the two records may be on its way already.
            goals = {one: self._counts[one] + 2 for one in self.partitions if one not in excused}

            def waiting() -> list[Partition]:
                return [partition for partition, goal in goals.items() if self._counts[partition] < goal]

            self._changed.wait_for(lambda: not waiting(), limit_s)
            waits_s = {partition: self._longest_waits_s.pop(partition, 0.0) for partition in goals}
            stopped = {*waiting(), *(partition for partition, wait_s in waits_s.items() if wait_s >= limit_s)}
        if stopped:
            names = ", ".join(map(str, sorted(stopped)))
            raise WritesStoppedError(f"{names} acknowledged no record for {limit_s:g} s")
        return max(waits_s.values(), default=0.0)

    def read_back(self, servers: str, lost: Collection[Partition] = ()) -> int:
        """Stop the producers, and check that each acknowledged record is at its offset. Returns their number.

        The partitions in `lost` are left out.
        """
        self.ask("stop-writing")
        kept: dict[str, set[int]] = defaultdict(set)
        for partition in set(self.partitions) - set(lost):
            kept[partition.topic].add(partition.number)
        return sum(self._read_back_topic(servers, topic, numbers) for topic, numbers in kept.items())

    def _read_back_topic(self, servers: str, topic: str, numbers: Collection[int]) -> int:
        results = self._results[topic]
        acknowledged = {value: place for value, place in results.acknowledged.items() if place[0] in numbers}
        expected = load.ProducerResults(acknowledged, results.refused)

        def errors() -> list[str]:
            records = load.read_all(servers, topic, partitions=numbers)
            unpadded = [(number, offset, value.rstrip()) for number, offset, value in records]
            return [f"{topic}: {error}" for error in checks.check_results(expected, unpadded)]

        # A new leader shows its last records only after its followers have fetched from it.
        eventually(errors, lambda found: not found, within_s=STOPPED_S, pause_s=1)
        return len(acknowledged)

    def _read_output(self) -> None:
        for line in self._process.stdout:
            kind, _, text = line.rstrip("\n").partition(" ")
            if kind in ("done", "refused", "error"):
                self._replies.put((kind, text))
                continue
            with self._changed:
                self._note(kind, text)
                self._changed.notify_all()
        self._replies.put(("error", "the program has ended"))

    def _note(self, kind: str, text: str) -> None:
        topic, _, details = text.partition(" ")
        if kind == "created":
            self._created.add(topic)
            return
        if kind == "not-created":
            self.refused_creations[topic] += 1
            return

        number, value, result = details.split(" ", 2)
        if kind == "unacknowledged":
            self._results[topic].refused[value] = result
            return

        partition = Partition(topic, int(number))
        offset = int(result)
        self._results[topic].acknowledged[value] = (partition.number, offset if offset >= 0 else None)
        self._counts[partition] += 1

        now = time.monotonic()
        wait_s = now - self._acknowledged_at.get(partition, now)
        self._longest_waits_s[partition] = max(self._longest_waits_s[partition], wait_s)
        self._acknowledged_at[partition] = now


@contextmanager
def running_clients(cluster: KafkaCluster, directory: Path) -> Iterator[AdminAndProducers]:
    """The clients of the newest Kafka, for a cluster whose brokers need not run yet. They log to `clients.log`."""
    servers = ",".join(broker.address for broker in cluster.processes.brokers.values())
    command = cluster.tools(NEWEST).release.command(str(_SOURCE), servers)
    with (
        (directory / "clients.log").open("w") as log,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True) as process,
    ):
        clients = AdminAndProducers(process)
        reader = threading.Thread(target=clients._read_output)
        reader.start()
        try:
            yield clients
        finally:
            process.kill()
            reader.join()
