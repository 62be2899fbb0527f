"""Runs kafka-verifiable-producer.sh and kafka-verifiable-consumer.sh, and collects what their JSON lines say of each
record."""

import json
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import attrs

from tests.kafka.lab.checks import Commit, Delivery
from tests.kafka.lab.load import ProducerResults
from yakt.lab.dev import die_with_parent
from yakt.lab.dev.releases import Release

WAIT_S = 180.0
STOP_S = 120.0
RATE = 100
KEYS = 60
"""The number of different keys. Without keys, a slow producer would fill one partition after another."""
SESSION_MS = 8000
NEVER_SENT = (
    "Cannot perform operation after producer has been closed",
    "Producer closed while send in progress",
    "Producer closed while allocating memory",
)
"""Errors of records that were never sent, because the producer was closed while another thread of it was about to
send."""

PRODUCER = """\
enable.idempotence=true
retries=2147483647
delivery.timeout.ms=120000
request.timeout.ms=4000
max.block.ms=120000
linger.ms=0
"""
CONSUMER = """\
request.timeout.ms=4000
default.api.timeout.ms=120000
"""


@attrs.define(eq=False)
class EventLog:
    """All events of the tools. Each tool has a thread that adds them; `changed` guards them."""

    results: ProducerResults = attrs.Factory(ProducerResults)
    """The results that the producers got."""
    deliveries: list[Delivery] = attrs.Factory(list)
    commits: list[Commit] = attrs.Factory(list)
    assigned: dict[str, set[int]] = attrs.Factory(dict)
    """The partitions of each member of the group."""
    acks: Counter[str] = attrs.Factory(Counter)
    """The number of acknowledged records of each producer."""
    delivered: set[str] = attrs.Factory(set)
    undelivered: set[str] = attrs.Factory(set)
    """The acknowledged records that were not delivered yet."""
    ends: Counter[int] = attrs.Factory(Counter)
    """One past the last delivered offset of each partition, and the offset that the group has committed."""
    committed: Counter[int] = attrs.Factory(Counter)
    changed: threading.Condition = attrs.Factory(threading.Condition)

    def add(self, who: str, event: dict[str, Any]) -> None:
        """Add the event in one line of a tool."""
        with self.changed:
            match event["name"]:
                case "producer_send_success":
                    offset = event["offset"]  # -1 if the broker reported a duplicate
                    self.results.acknowledged[event["value"]] = (event["partition"], None if offset < 0 else offset)
                    self.acks[who] += 1
                    if event["value"] not in self.delivered:
                        self.undelivered.add(event["value"])
                case "producer_send_error" if event["message"] in NEVER_SENT:
                    pass
                case "producer_send_error":
                    self.results.refused[event["value"]] = event["message"]
                case "record_data":
                    at = event["timestamp"]
                    partition, offset, value = event["partition"], event["offset"], event["value"]
                    self.deliveries.append(Delivery(who, partition, offset, value, at))
                    self.delivered.add(value)
                    self.undelivered.discard(value)
                    self.ends[partition] = max(self.ends[partition], offset + 1)
                case "offsets_committed" if event["success"]:
                    for one in event["offsets"]:
                        self.commits.append(Commit(who, one["partition"], one["offset"], event["timestamp"]))
                        self.committed[one["partition"]] = max(self.committed[one["partition"]], one["offset"])
                case "partitions_assigned":
                    self.assigned.setdefault(who, set()).update(one["partition"] for one in event["partitions"])
                case "partitions_revoked":
                    self.assigned.setdefault(who, set()).difference_update(
                        one["partition"] for one in event["partitions"]
                    )
            self.changed.notify_all()

    def wait(self, what: str, holds: Callable[[], bool], limit_s: float = WAIT_S) -> None:
        """Wait until `holds()` is true. `what` describes it in the error."""
        with self.changed:
            assert self.changed.wait_for(holds, limit_s), f"{what}: not within {limit_s:g} s; {self.acks}"

    def wait_acks(self, count: int) -> None:
        """Wait until each producer has `count` more acknowledged records."""
        with self.changed:
            wanted = {who: had + count for who, had in self.acks.items()}
        self.wait(f"{count} more acks each", lambda: all(self.acks[who] >= total for who, total in wanted.items()))

    def wait_consumed(self) -> None:
        """Wait until the group has consumed and committed all acknowledged records."""
        self.wait("all acknowledged records are consumed", lambda: not self.undelivered and self.ends <= self.committed)

    def read(self) -> list[tuple[int, int, str]]:
        """The partition, offset and value of every delivered record, each once."""
        return sorted({(one.partition, one.offset, one.value) for one in self.deliveries})


class _Tool:
    """A process, and the thread that reads its output."""

    def __init__(self, name: str, event_log: EventLog, release: Release, tool: str, *arguments: str) -> None:
        self.name = name
        command = release.command(release.main_of(tool), *arguments)
        self.process = subprocess.Popen(
            [sys.executable, "-I", "-S", die_with_parent.__file__, *command],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
        )  # fmt: skip
        self._journal = event_log
        self._reader = threading.Thread(target=self._read, name=name)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        with self.process.stdin, self.process.stdout as lines:  # die_with_parent needs the input to stay open
            for line in lines:
                # The last line of a killed process may be incomplete.
                if line.startswith("{") and line.endswith("}\n"):
                    self._journal.add(self.name, json.loads(line))

    def stop(self) -> None:
        """Send SIGTERM, and wait until the tool has finished and reported its last records."""
        self.process.terminate()
        self.process.wait(STOP_S)
        self._reader.join()

    def kill(self) -> None:
        """Send SIGKILL."""
        self.process.kill()
        self.process.wait()
        self._reader.join()


@attrs.define(eq=False)
class VerifiableClients:
    """The producers of a topic and the members of one group that consumes it, by name."""

    event_log: EventLog
    producers: dict[str, _Tool]
    members: dict[str, _Tool]

    def kill_member(self, name: str) -> None:
        """Kill a member of the group, whose partitions go to the other members."""
        self.members.pop(name).kill()
        with self.event_log.changed:
            self.event_log.assigned.pop(name, None)

    def finish(self) -> None:
        """Stop the producers, wait until all records are consumed, and stop the group."""
        for producer in self.producers.values():
            producer.stop()
        self.event_log.wait_consumed()
        for member in self.members.values():
            member.stop()


@contextmanager
def running_clients(
    bootstrap: str, topic: str, releases: Iterable[Release], group: str, directory: Path
) -> Iterator[VerifiableClients]:
    """An idempotent producer with acks=all and a member of the group for each release, all of them busy."""
    event_log = EventLog()
    producer_config, consumer_config = directory / "producer.properties", directory / "consumer.properties"
    producer_config.write_text(PRODUCER)
    consumer_config.write_text(CONSUMER)
    at = ("--bootstrap-server", bootstrap, "--topic", topic)
    clients = VerifiableClients(event_log, {}, {})
    try:
        for number, release in enumerate(releases):
            name = f"producer {release.version}"
            clients.producers[name] = _Tool(
                name, event_log, release, "verifiable-producer", *at, "--acks", "-1", "--throughput", str(RATE),
                "--value-prefix", str(number), "--repeating-keys", str(KEYS), "--producer.config", str(producer_config),
            )  # fmt: skip
            name = f"member {release.version}"
            clients.members[name] = _Tool(
                name, event_log, release, "verifiable-consumer", *at, "--group-id", group, "--verbose",
                "--session-timeout", str(SESSION_MS), "--consumer.config", str(consumer_config),
            )  # fmt: skip
        event_log.wait(
            "all producers have acknowledged records", lambda: event_log.acks.keys() == clients.producers.keys()
        )
        event_log.wait(
            "all members have partitions",
            lambda: all(event_log.assigned.get(member) for member in clients.members),
        )
        yield clients
    finally:
        for tool in (*clients.producers.values(), *clients.members.values()):
            tool.kill()
