"""Real clients live through failures of brokers, with the same outcomes on simulated brokers as on real ones.

A broker of Kafka takes seconds to start. So each scenario is played once, with all clients at the same time and a topic
for each, and then there is a test for what each client has seen.
"""

import gc
import itertools
import queue
import shutil
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor

import pytest

from tests.lab.broker import clients
from tests.lab.broker.both.conftest import VERSION
from tests.lab.broker.clients import Client, Mode
from tests.lab.broker.records import encoded
from tests.lab.broker.stage import BROKERS, Stage
from tests.lab.broker.wire import WAIT_S
from tests.selection import IS_CI
from tests.support.polling import eventually
from yakt.kafka.error_codes import ErrorCode

pytestmark = [
    pytest.mark.processes,
    pytest.mark.external,
    pytest.mark.filterwarnings("ignore::DeprecationWarning"),  # in the clients
    pytest.mark.filterwarnings("ignore::ResourceWarning"),  # a client leaves the socket of a refused connection open
]

CLIENTS = ("kcat", "confluent-kafka", "kafka-python", "aiokafka", "franz-go", "kafka-tools")
A, B, C = ([f"{part}{number}" for number in range(200)] for part in "abc")


def _need(program: str) -> None:
    if shutil.which(program) is None:
        pytest.skip(f"{program} is not installed")


@pytest.fixture(scope="session")
def available(request: pytest.FixtureRequest) -> dict[str, Client | BaseException]:
    """Each client, or the exception that skips its tests because something is not installed."""

    def kcat() -> Client:
        _need("kcat")
        return clients.Kcat()

    def franz_go() -> Client:
        return clients.FranzGo(request.getfixturevalue("franz"))

    def kafka_tools() -> Client:
        return clients.KafkaTools(request.getfixturevalue("kafka_tools")(VERSION).release)

    makers = (kcat, clients.ConfluentKafka, clients.KafkaPython, clients.Aiokafka, franz_go, kafka_tools)
    found: dict[str, Client | BaseException] = {}
    for name, make in zip(CLIENTS, makers, strict=True):
        try:
            found[name] = make()
        except pytest.skip.Exception as exc:
            found[name] = exc
    return found


class Play:
    """One scenario. Whatever is asked of the clients, each does in a thread of its own, on its own topic."""

    def __init__(self, stage: Stage, title: str, cast: Mapping[str, Client], threads: ThreadPoolExecutor) -> None:
        self.stage = stage
        self._cast = {f"{title}.{name}": client for name, client in cast.items()}
        self.topics = list(self._cast)
        self.read: dict[str, list[str]] = {topic: [] for topic in self.topics}
        self.errors: dict[str, list[str]] = {topic: [] for topic in self.topics}
        self._threads = threads
        self._parts: dict[str, queue.SimpleQueue[Sequence[str] | None]] = {}
        self._producers: dict[str, Future[None]] = {}
        self._consumers: dict[str, Future[None]] = {}

    def start_producers(self, mode: Mode = "idempotent") -> None:
        for topic, client in self._cast.items():
            parts = self._parts[topic] = queue.SimpleQueue()
            self._producers[topic] = self._threads.submit(
                client.produce, self._servers, topic, iter(parts.get, None), mode
            )

    def start_consumers(self, count: int, groups: Mapping[str, str] | None = None) -> None:
        for topic, client in self._cast.items():
            take, group = self.read[topic].append, groups and groups[topic]
            self._consumers[topic] = self._threads.submit(client.consume, self._servers, topic, count, take, group)

    @property
    def _servers(self) -> str:
        return self.stage.bootstrap

    def send(self, part: Sequence[str]) -> None:
        for parts in self._parts.values():
            parts.put(part)

    def wait(self, holds: Callable[[str], object]) -> None:
        """Wait until this is true for each topic whose clients have not given up."""

        def has_failed(topic: str) -> bool:
            futures = (self._producers.get(topic), self._consumers.get(topic))
            return any(future is not None and future.done() and future.exception() for future in futures)

        for topic in self.topics:
            eventually(lambda topic=topic: (topic, holds(topic) or has_failed(topic)), lambda seen: seen[1])

    def wait_committed(self, leader: int, count: int) -> None:
        with self.stage.wire(leader) as wire:
            self.wait(lambda topic: wire.list_offset(topic).offset >= count)

    def finish(self) -> None:
        """Let producers and consumers end, and note the errors with which they did."""
        self.send(None)
        for topic, future in (*self._producers.items(), *self._consumers.items()):
            if (error := future.exception(3 * WAIT_S)) is not None:
                self.errors[topic].append(repr(error))
        self._parts, self._producers, self._consumers = {}, {}, {}


def leader_killed(play: Play) -> None:
    """The leader dies with records that it has not acknowledged, which one follower has. Producers repeat them."""
    stage = play.stage
    stage.create_topics(play.topics)
    play.start_producers()
    play.start_consumers(len(A + B + C))
    play.send(A)
    play.wait(lambda topic: play.read[topic] == A)
    with stage.wire(12) as follower:
        sizes = {topic: follower.log_size(topic) for topic in play.topics}
        stage.kill(13)  # acks=all now waits for it, until its session ends
        play.send(B)
        play.wait(lambda topic: follower.log_size(topic) > sizes[topic])
    stage.kill(11)
    stage.fence(11, 13)
    play.send(C)
    play.finish()
    stage.wait(play.topics, lambda partition: (partition.leader_id, partition.isr_nodes) == (12, (12,)))


def too_few_replicas(play: Play) -> None:
    """Producers are refused. A record with acks=1 is stored, and can be read when the replica is back."""
    stage = play.stage
    stage.create_topics(play.topics, configs="config.min.insync.replicas=3")
    stage.stop(13)
    stage.wait(play.topics, lambda partition: partition.isr_nodes == (11, 12) and partition.offline_replicas == (13,))
    play.start_producers("once")
    play.send(["refused"])
    play.finish()
    with stage.wire(11) as leader:
        for topic in play.topics:
            assert leader.produce(topic, encoded(b"all")) == (ErrorCode.NOT_ENOUGH_REPLICAS, -1)
            assert leader.produce(topic, encoded(b"one"), acks=1) == (0, 0)
            assert leader.values(topic) == []
    play.start_consumers(1)
    stage.start(13)
    play.finish()


def controlled_shutdown(play: Play) -> None:
    """The leader hands over while records arrive. It returns as a follower."""
    stage = play.stage
    stage.create_topics(play.topics, configs="config.min.insync.replicas=2")
    play.start_producers()
    play.start_consumers(len(A + B + C))
    play.send(A)
    play.wait(lambda topic: play.read[topic] == A)
    play.send(B)
    stage.stop(11)
    for topic in play.topics:  # its session has not run out yet
        assert [row.pairs["leader"] for row in stage.ask(f"PARTITION LIST topic={topic}").rows] == [12]
    play.send(C)
    stage.start(11)
    play.finish()
    stage.wait(play.topics, lambda partition: (partition.leader_id, sorted(partition.isr_nodes)) == (12, [*BROKERS]))


def reassignment(play: Play) -> None:
    """A move to a broker that is down stays in progress, and ends with another leader when the broker is back."""
    stage = play.stage
    stage.create_topics(play.topics, (11, 12))
    play.start_producers()
    play.start_consumers(len(A + B + C))
    play.send(A)
    play.wait(lambda topic: play.read[topic] == A)  # kcat gives up if a broker hangs up on its first question
    stage.stop(13)
    for topic in play.topics:
        stage.ask(f"PARTITION REASSIGN {topic}:0 replicas=[13,12]")
    play.send(B)
    play.wait(lambda topic: play.read[topic] == A + B)
    stage.wait(
        play.topics, lambda partition: (partition.replica_nodes, partition.isr_nodes) == ((13, 12, 11), (11, 12))
    )
    stage.start(13)
    stage.wait(play.topics, lambda partition: (partition.leader_id, partition.replica_nodes) == (13, (13, 12)))
    play.send(C)
    play.finish()


def unclean_election(play: Play) -> None:
    """The only replica with B dies. Nobody leads until an unclean election, which loses exactly B."""
    stage = play.stage
    stage.create_topics(play.topics, (11, 12))
    play.start_producers("plain")
    play.send(A)
    play.wait_committed(11, len(A))
    stage.stop(12)
    play.send(B)
    play.finish()  # a producer that has not heard the acknowledgement yet would send B again
    stage.kill(11)
    stage.fence(11)
    stage.start(12)
    stage.wait(play.topics, lambda partition: (partition.error_code, partition.leader_id) == (5, -1))
    for topic in play.topics:
        stage.ask(f"PARTITION LEADER {topic}:0 unclean=true")
    stage.wait(play.topics, lambda partition: partition.leader_id == 12)
    play.start_producers("plain")
    play.start_consumers(len(A + C))
    play.send(C)
    stage.start(11)
    play.finish()
    stage.wait(play.topics, lambda partition: sorted(partition.isr_nodes) == [11, 12])
    with stage.wire(12) as leader, stage.wire(11) as former:
        for topic in play.topics:
            assert leader.end_of_epoch(topic, 0) == (0, 0, len(A))
            assert former.log_size(topic) == leader.log_size(topic)


def coordinator_moves(play: Play) -> None:
    """The coordinator of groups dies. Their members go on at the next one, and commit there."""
    stage = play.stage
    with stage.wire(11) as wire:
        wire.coordinator("any")
        stage.wait(["__consumer_offsets"], lambda _: True)
        eventually(
            lambda: all(len(one.isr_nodes) == 3 for one in wire.metadata("__consumer_offsets").topics[0].partitions)
        )
        old = wire.coordinator("any")
        names = (name for name in map("group{}".format, itertools.count()) if wire.coordinator(name) == old)
        groups = dict(zip(play.topics, names, strict=False))
    others = [broker_id for broker_id in BROKERS if broker_id != old]
    stage.create_topics(play.topics, others)
    play.start_producers()
    play.start_consumers(len(A + B), groups)
    play.send(A)
    play.wait(lambda topic: play.read[topic] == A)
    with stage.wire(old) as wire:
        play.wait(lambda topic: wire.committed(groups[topic], topic) == (0, len(A)))
        members = {group: [one.member_id for one in wire.group(group).members] for group in groups.values()}
    stage.kill(old)
    stage.fence(old)
    with stage.wire(others[0]) as wire:
        new = {group: eventually(lambda group=group: wire.coordinator(group), others.__contains__) for group in members}
    for group, broker_id in new.items():
        with stage.wire(broker_id) as wire:
            described = eventually(lambda group=group: wire.group(group), lambda one: not one.error_code)
            assert [one.member_id for one in described.members] == members[group]
    play.send(B)
    play.finish()
    for topic, group in groups.items():
        with stage.wire(new[group]) as wire:
            if (committed := wire.committed(group, topic)) != (0, len(A + B)):
                play.errors[topic].append(f"the committed offset is {committed}")


EXPECTED = {
    leader_killed: A + B + C,
    too_few_replicas: ["one"],
    controlled_shutdown: A + B + C,
    reassignment: A + B + C,
    unclean_election: A + C,
    coordinator_moves: A + B,
}
"""What consumers read in each scenario."""
WITH_JAVA_IN_CI = (leader_killed, coordinator_moves)
"""Kafka's tools start two or three JVMs for each scenario, which cost more than all other clients together."""


def is_in_ci(scenario, client):
    return client != "kafka-tools" or scenario in WITH_JAVA_IN_CI


def cases():
    for scenario, client in itertools.product(EXPECTED, CLIENTS):
        marks = () if is_in_ci(scenario, client) else pytest.mark.before_release
        yield pytest.param(scenario, client, id=f"{scenario.__name__}-{client}", marks=marks)


@pytest.fixture(scope="module")
def played(
    pytestconfig: pytest.Config, stage: Stage, available: Mapping[str, Client | BaseException]
) -> Iterator[Callable[..., Play]]:
    """Plays a scenario when it is first asked for."""
    is_ordinary_ci = IS_CI and pytestconfig.option.before_release is None
    installed = {name: client for name, client in available.items() if isinstance(client, Client)}
    outcomes: dict[object, Future[Play]] = {}

    def perform(scenario: Callable[[Play], None]) -> Play:
        cast = installed
        if is_ordinary_ci:
            cast = {name: client for name, client in installed.items() if is_in_ci(scenario, name)}
        stage.start(*stage.down)
        with ThreadPoolExecutor(2 * len(cast)) as threads:
            play = Play(stage, scenario.__name__, cast, threads)
            try:
                scenario(play)
            finally:
                play.finish()
                gc.collect()  # so that no later test is blamed for what the clients have left
        return play

    with ThreadPoolExecutor(1) as director:

        def play_once(scenario: Callable[[Play], None]) -> Play:
            if scenario not in outcomes:
                outcomes[scenario] = director.submit(perform, scenario)
            return outcomes[scenario].result()

        yield play_once
    stage.start(*stage.down)


@pytest.mark.parametrize(("scenario", "client"), list(cases()))
def test_outcome(
    played: Callable[..., Play],
    available: Mapping[str, Client | BaseException],
    scenario: Callable[[Play], None],
    client: str,
) -> None:
    if isinstance(missing := available[client], BaseException):
        raise missing
    play, topic = played(scenario), f"{scenario.__name__}.{client}"
    if scenario is too_few_replicas:
        [error] = play.errors[topic]
        assert "notenough" in error.lower().replace("_", "").replace(" ", "")
    else:
        assert play.errors[topic] == []
    assert play.read[topic] == EXPECTED[scenario]
