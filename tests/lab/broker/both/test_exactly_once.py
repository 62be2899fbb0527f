"""Transactions and new groups of real clients live through failures, on simulated brokers as on real ones.

All clients play each scenario at the same time, each with a topic, a transactional id and a group of its own name.
"""

import itertools
import re
import subprocess
import sys
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path

import confluent_kafka
import pytest

from tests.kafka.lab.streams import counting_words
from tests.kafka.lab.tools import Tools
from tests.lab.broker import actors
from tests.lab.broker.both.conftest import VERSION
from tests.lab.broker.parties import (
    Member,
    described,
)
from tests.lab.broker.records import encoded
from tests.lab.broker.stage import BROKERS, Stage
from tests.lab.broker.wire import WAIT_S
from tests.support.polling import eventually

pytestmark = [pytest.mark.processes, pytest.mark.external]

CLIENTS = (*actors.LIBRARIES, "franz-go", "java")
WITH_NEW_COORDINATORS = tuple(client for client in CLIENTS if client != "kafka-python")
"""The commit of kafka-python 3.0 never returns if its coordinator has died, also with real brokers."""
WITH_NEW_GROUPS = ("confluent-kafka", "franz-go", "java")


class Cast:
    """The processes of the clients. In a line, `{name}` stands for the name that each has in this scenario."""

    def __init__(self, processes: Mapping[str, "subprocess.Popen[str]"], names: Mapping[str, str]) -> None:
        self._processes, self.names = processes, names

    def tell(self, line: str) -> None:
        for client, name in self.names.items():
            print(line.format(name=name), file=self._processes[client].stdin, flush=True)

    def answers(self) -> dict[str, str]:
        found = {}
        for client in self.names:
            limit = threading.Timer(WAIT_S, self._processes[client].kill)
            limit.start()
            found[client] = self._processes[client].stdout.readline().strip()
            limit.cancel()
        return found

    def do(self, *lines: str, answer: str = "ok") -> None:
        for line in lines:
            self.tell(line)
            assert self.answers() == dict.fromkeys(self.names, answer), line


@pytest.fixture(scope="module")
def processes(
    stage: Stage, franz: Path, kafka_tools: Callable[[str], Tools]
) -> Iterator[Mapping[str, "subprocess.Popen[str]"]]:
    commands = {
        **{library: [sys.executable, "-m", actors.__name__, library] for library in actors.LIBRARIES},
        "franz-go": [str(franz), "obey"],
        "java": kafka_tools(VERSION).release.command(str(Path(actors.__file__).with_name("Actor.java"))),
    }
    with ExitStack() as stack:
        started, pipe, root = {}, subprocess.PIPE, Path(__file__).parents[4]
        for client, command in commands.items():
            process = subprocess.Popen([*command, stage.bootstrap], stdin=pipe, stdout=pipe, text=True, cwd=root)
            started[client] = stack.enter_context(process)
            stack.callback(process.kill)
        yield started


@pytest.fixture(autouse=True)
def _healed(stage: Stage) -> Iterator[None]:
    with stage.wire(11) as wire:  # the internal topics are created while all brokers run
        wire.coordinator("any")
        wire.coordinator("any", key_type=1)
    yield
    stage.heal()


def cast_for(processes: Mapping[str, "subprocess.Popen[str]"], title: str, clients: Sequence[str] = CLIENTS) -> Cast:
    return Cast(processes, {client: f"{title}-{client}" for client in clients})


def cast_at_one_coordinator(
    stage: Stage, processes: Mapping[str, "subprocess.Popen[str]"], title: str, clients: Sequence[str]
) -> tuple[int, Cast]:
    """A broker, and a cast all of whose transactions it coordinates."""
    with stage.wire(11) as wire:
        coordinator = wire.coordinator("any", key_type=1)
        names = (f"{title}{number}" for number in itertools.count())
        fitting = (name for name in names if wire.coordinator(name, key_type=1) == coordinator)
        return coordinator, Cast(processes, dict(zip(clients, fitting, strict=False)))


def test_a_zombie_writes(stage: Stage, processes: Mapping[str, "subprocess.Popen[str]"]) -> None:
    cast = cast_for(processes, "zombie")
    stage.create_topics(list(cast.names.values()))
    cast.do("init old {name}", "begin old", "send old {name} lost", "init new {name}", "begin new")
    cast.do("send new {name} kept", "commit new")  # first, since a zombie of kafka-python aborts what is open
    cast.tell("send old {name} refused")
    for client, answer in cast.answers().items():
        assert re.match("error.*(fenced|epoch)", answer, re.IGNORECASE), client
    with stage.wire(11) as leader:
        assert {leader.produce(name, encoded(b"end"))[0] for name in cast.names.values()} == {0}
    cast.do("read {name}", answer="ok kept end")


def test_a_member_of_a_new_group_dies(stage: Stage, processes: Mapping[str, "subprocess.Popen[str]"]) -> None:
    cast = cast_for(processes, "member", WITH_NEW_GROUPS)
    names = list(cast.names.values())
    stage.create_topics(names)
    with ExitStack() as stack:
        leader = stack.enter_context(stage.wire(11))
        members = [Member(stack.enter_context(stage.coordinator(name)), name, "dying") for name in names]
        for name, member in zip(names, members, strict=True):
            leader.produce(name, encoded(b"done", b"next", b"end"))
            member.join(name)
            member.settle(1)
            assert member.wire.commit(name, name, 1, member.id, member.epoch) == 0
        cast.tell("read {name} {name}")
        eventually(
            lambda: {(one.beat(), len(described(one.wire, one.group).members)) for one in members}, {(0, 2)}.__eq__
        )
        assert [len(member.owned) for member in members] == [1] * len(members)
        assert cast.answers() == dict.fromkeys(WITH_NEW_GROUPS, "ok next end")
        for member in members:
            assert member.wire.committed(member.group, member.group) == (0, 3)
            assert member.beat() == 25


def test_a_leader_dies_inside_a_transaction(stage: Stage, processes: Mapping[str, "subprocess.Popen[str]"]) -> None:
    coordinator, cast = cast_at_one_coordinator(stage, processes, "leader", CLIENTS)
    replicas = sorted(BROKERS, key=coordinator.__eq__)
    stage.create_topics(list(cast.names.values()), replicas, "config.min.insync.replicas=2")
    cast.do("init p {name}", "begin p", "send p {name} aborted", "abort p", "begin p", "send p {name} before")
    stage.kill(replicas[0])
    stage.fence(replicas[0])
    cast.do("send p {name} end", "commit p")
    cast.do("read {name}", answer="ok before end")


def test_the_coordinator_dies_before_the_commit(stage: Stage, processes: Mapping[str, "subprocess.Popen[str]"]) -> None:
    dying, cast = cast_at_one_coordinator(stage, processes, "coordinator", WITH_NEW_COORDINATORS)
    stage.create_topics(list(cast.names.values()), [one for one in BROKERS if one != dying])
    cast.do("init c {name}", "begin c", "send c {name} first")
    stage.kill(dying)
    cast.tell("commit c")
    stage.fence(dying)
    assert cast.answers() == dict.fromkeys(cast.names, "ok")
    cast.do("begin c", "send c {name} end", "commit c")
    cast.do("read {name}", answer="ok first end")


@pytest.mark.before_release
def test_kafka_streams_counts_each_word_once_through_a_killed_broker(
    stage: Stage, kafka_tools: Callable[[str], Tools], tmp_path: Path
) -> None:
    stage.create_topics(["lines", "words"], configs="config.min.insync.replicas=2")
    settings = {"bootstrap.servers": stage.bootstrap, "log_level": 0}
    producer = confluent_kafka.Producer({**settings, "enable.idempotence": True})
    consumer = confluent_kafka.Consumer({**settings, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([confluent_kafka.TopicPartition("words", 0, 0)])
    counts: list[str] = []

    def write(lines: int) -> None:
        for _ in range(lines):
            producer.produce("lines", "to be or not to be")
        assert producer.flush(WAIT_S) == 0

    def read(count: int) -> bool:
        counts.extend(one.value().decode() for one in consumer.consume(10_000, 0.05) if not one.error())
        return len(counts) >= count

    chosen = "processing.guarantee=exactly_once_v2", "group.protocol=classic", "transaction.timeout.ms=60000"
    try:
        with counting_words(kafka_tools(VERSION).release, stage.bootstrap, tmp_path, *chosen):
            write(50)
            eventually(lambda: read(1))
            write(800)
            stage.kill(11)
            stage.fence(11)
            write(150)
            eventually(lambda: read(6000))
    finally:
        consumer.close()
    totals = {"to": 2000, "be": 2000, "or": 1000, "not": 1000}
    assert Counter(counts) == Counter(f"{word}={n + 1}" for word, total in totals.items() for n in range(total))
