"""The clients' processes, and what they report. Clients.java and the producers of the crash benchmark do the work."""

import math
import os
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

import trio
from confluent_kafka import ElectionType, KafkaException
from confluent_kafka.admin import AdminClient, NewTopic

from tests.bench import crashes
from tests.faults import security
from tests.faults.cluster import TIMEOUTS, Cluster, Program
from tests.faults.history import ACKS_1, JAVA, LEDGER, LEDGER_PARTITIONS, LIBRDKAFKA, PARTITIONS, TOPIC, Answers, Write
from tests.faults.placement import first_replicas
from tests.support.polling import until

INTERVAL_MS = 500
_PRODUCERS = Path(crashes.__file__).parent
_DUTIES = (
    *(f"{producer} writes to {TOPIC}:{one}" for producer in (JAVA, LIBRDKAFKA, ACKS_1) for one in PARTITIONS),
    *(f"the group reads new transactions from {LEDGER}:{one}" for one in LEDGER_PARTITIONS),
    "the admin client changes metadata",
)


class Clients:
    def __init__(self, cluster: Cluster) -> None:
        self.answers = Answers()
        self.consumed: set[tuple[int, str]] = set()
        self.properties = cluster.directory / "client.properties"
        self.librdkafka_settings = security.librdkafka_settings(cluster.certs)
        self._cluster = cluster
        self._done_at = dict.fromkeys(_DUTIES, -math.inf)
        """For each duty, when the newest piece of work began that has succeeded."""
        self._begun_at: dict[int, float] = {}
        self._send_refusal, self._refusals = trio.open_memory_channel(math.inf)
        pipe = cluster.directory / "reassignments"
        os.mkfifo(pipe)
        self._pipe = os.open(pipe, os.O_RDWR)
        self.processes = [
            Program(**cluster.identity("client", number), words=words, on_line=self._note)
            for number, words in enumerate(self._commands(pipe), 1)
        ]

    def _commands(self, pipe: Path) -> list[list[str]]:
        cluster = self._cluster
        login = security.java_properties(cluster.certs)
        self.properties.write_text(f"bootstrap.servers={cluster.bootstrap}\n{login}")
        load = [cluster.bootstrap, TOPIC, str(len(PARTITIONS)), str(INTERVAL_MS)]
        java = cluster.java.command("-cp", f"{cluster.java.jars}/*:{cluster.directory}", "Clients", level="ERROR")
        java += [str(self.properties), str(pipe), *load, *TIMEOUTS.java_settings, *login.splitlines()]
        librdkafka = [sys.executable, "-P", str(_PRODUCERS / "produce.py"), *load, *TIMEOUTS.librdkafka_settings]
        librdkafka += [f"{name}={value}" for name, value in self.librdkafka_settings.items()]
        return [java, [*librdkafka, "enable.idempotence=true"], [*librdkafka, "acks=1", f"client.id={ACKS_1}"]]

    async def compile(self) -> None:
        cluster = self._cluster
        sources = [_PRODUCERS / "Produce.java", *Path(__file__).parent.glob("*.java")]
        options = ["-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", f"{cluster.java.jars}/*", "-d", cluster.directory]
        await trio.run_process(["javac", *options, *sources])

    async def start(self) -> None:
        await trio.to_thread.run_sync(self._create_topics)
        await self._cluster.start_all(self.processes)
        await until(lambda: self.stuck_since(0), lambda stuck: not stuck)

    def _create_topics(self) -> None:
        replicas = [first_replicas(partition, self._cluster.options.has_sites) for partition in PARTITIONS]
        common = {"unclean.leader.election.enable": str(self._cluster.options.unclean).lower()}
        timed = {**common, "message.timestamp.type": "LogAppendTime"}  # markers.py relies on these times.
        topics = [
            NewTopic(name, len(numbers), replica_assignment=replicas[: len(numbers)], config=config)
            for name, numbers, config in ((TOPIC, PARTITIONS, common), (LEDGER, LEDGER_PARTITIONS, timed))
        ]
        admin = self._admin()
        for created in admin.create_topics(topics).values():
            created.result()

    def elect_preferred_leaders(self) -> None:
        """Blocks. The caller sees in the metadata log whether the elections took place."""
        admin = self._admin()
        with suppress(KafkaException):
            admin.elect_leaders(ElectionType.PREFERRED).result()

    def _admin(self) -> AdminClient:
        return AdminClient({"bootstrap.servers": self._cluster.bootstrap, "log_level": 0, **self.librdkafka_settings})

    def restart_librdkafka(self) -> None:
        """A fatal error of a producer is already a violation, and should not also look like a stuck cluster."""
        for process in self.processes[1:]:
            if process.state == "down":
                process.start(self._cluster.nursery)

    def stuck_since(self, moment: float) -> list[str]:
        return [f"no sign that {duty}" for duty, at in self._done_at.items() if at <= moment]

    async def reassign(self, partition: int, replicas: Sequence[int]) -> str:
        """Start a reassignment. Returns the error, or an empty text."""
        os.write(self._pipe, f"{partition} {' '.join(map(str, replicas))}\n".encode())
        return await self._refusals.receive()

    def _note(self, line: str) -> None:
        match line.split():
            case ["acknowledged", partition, value, at]:
                write = Write(int(partition), value, int(at) / 1000)
                self.answers.writes.append(write)
                self._done_at[f"{write.producer} writes to {TOPIC}:{partition}"] = write.sent_at
            case ["transaction", number, outcome]:
                self.answers.transactions[number] = outcome
                self._begun_at[int(number) + 1] = time.time()
            case ["consumed", partition, number]:
                self.consumed.add((int(partition), number))
                duty = f"the group reads new transactions from {LEDGER}:{partition}"
                self._done_at[duty] = self._begun_at.get(int(number), -math.inf)
            case ["changed", *change]:
                self.answers.changes.append(" ".join(change))
                self._done_at["the admin client changes metadata"] = time.time()
            case ["reassigned", *error] | ["not", "reassigned", *error]:
                self._send_refusal.send_nowait(" ".join(error))
