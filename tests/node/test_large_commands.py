"""A large command is decided in slices, so that the leader goes on with everything else, and is one operation."""

from collections.abc import Sequence

import pytest

from tests.node.cluster import Cluster, Node, PendingReply
from yakt.controller import active, partition_change, record_writer
from yakt.controller.delta import MetadataDelta
from yakt.controller.partition_change import PartitionChangeBuilder
from yakt.ids import Offset
from yakt.image.replay import deletions, topics
from yakt.metadata.records import Record
from yakt.node.replica import deciding, loader

PARTITIONS = 3000
LARGE = f"TOPIC CREATE large partitions={PARTITIONS}"


@pytest.fixture
def cluster(monkeypatch: pytest.MonkeyPatch) -> Cluster:
    """A cluster in which each record takes a millisecond to decide."""
    cluster, replay = Cluster(), MetadataDelta.replay

    def replay_slowly(
        self: MetadataDelta,
        base_offset: int,
        records: Sequence[Record],
        values: Sequence[bytes | None] = (),
        *,
        is_continued: bool = False,
    ) -> None:
        cluster.time += len(records) / 1000
        replay(self, base_offset, records, values, is_continued=is_continued)

    monkeypatch.setattr(MetadataDelta, "replay", replay_slowly)
    monkeypatch.setattr(active, "PIECE_RECORDS", 50)
    monkeypatch.setattr(record_writer, "PIECE_CHANGES", 100)
    return cluster


def begin(cluster: Cluster, *lines: str, session_ms: int = 2000) -> tuple[Node, PendingReply]:
    """A leader with a broker, and commands of which it has begun to decide a large one."""
    leader = cluster.elect()
    leader.write(f"BROKER REGISTER 1 host=h port=9092 session={session_ms}", "BROKER HEARTBEAT 1")
    cluster.settle()
    asking = leader.write(*lines, timeout=60)
    assert is_deciding(leader)
    return leader, asking


def is_deciding(node: Node) -> bool:
    return node.driver.loader.active is not None and node.driver.loader.active.is_deciding


def test_a_leader_keeps_its_leadership_while_it_decides_a_large_command(cluster: Cluster) -> None:
    leader, asking = begin(cluster, LARGE, session_ms=60_000)
    epoch, began = leader.driver.core.epoch, cluster.time
    small = leader.write("CONFIG SET client-metrics/a metrics=1")
    cluster.run(10, until=lambda: asking.results is not None)
    assert cluster.time - began > 2, "this is longer than the fetch timeout"
    assert asking.text.startswith("OK offset=")
    assert {node.driver.core.epoch for node in cluster.up()} == {epoch}
    cluster.run(0.1)
    assert small.answer.pairs["offset"] == asking.answer.pairs["offset"] + 2, "the image's hash comes between them"
    start = Offset(int(str(asking.answer.pairs["offset"])) - PARTITIONS)
    batch, *_ = leader.store.read(start, leader.driver.core.log_end_offset, 1 << 24)
    assert (batch.base_offset, batch.count) == (start, PARTITIONS + 1), "one batch; the other command had to wait"


def test_a_broker_that_sends_heartbeats_is_not_fenced_after_a_large_command(cluster: Cluster) -> None:
    """The check of the sessions waits until the large command is decided."""
    leader, asking = begin(cluster, LARGE)
    while is_deciding(leader):
        leader.write("BROKER HEARTBEAT 1")
        leader.driver.on_time()
        cluster.settle()
    cluster.run(0.5)
    assert asking.text.startswith("OK")
    row = leader.driver.loader.image.brokers.get(1)
    assert row is not None
    assert not row.fenced


def test_a_routine_heartbeat_does_not_wait_for_a_large_command(cluster: Cluster) -> None:
    leader, asking = begin(cluster, LARGE)
    committed = leader.driver.loader.end_offset
    routine, last = leader.write("BROKER HEARTBEAT 1"), leader.write("BROKER HEARTBEAT 1 shutdown=true", timeout=60)
    leader.driver.on_time()
    assert routine.results is None, "no follower has confirmed that this node still leads"
    cluster.settle()
    assert routine.text.strip() == f"OK offset={committed - 1} fenced=false caught_up=true shutdown=false"
    assert asking.results is None
    assert last.results is None


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    "line", ["BROKER FENCE 1", "BROKER HEARTBEAT 1 fence=true", "BROKER UNREGISTER 1", "TOPIC DELETE large"]
)
def test_no_node_works_out_all_partitions_of_a_broker_or_topic_in_one_turn(
    monkeypatch: pytest.MonkeyPatch, line: str
) -> None:
    cluster = Cluster()
    leader = cluster.elect()
    created = leader.write("BROKER REGISTER 1 host=h port=9092 session=60000", "BROKER HEARTBEAT 1", LARGE)
    cluster.run(5, until=lambda: created.results is not None)
    cluster.run(1)
    monkeypatch.setattr(active, "PIECE_RECORDS", 50)
    monkeypatch.setattr(record_writer, "PIECE_CHANGES", 100)
    monkeypatch.setattr(partition_change, "DECIDED_TOGETHER", 100)
    monkeypatch.setattr(deletions, "PIECE_PARTITIONS", 100)
    monkeypatch.setattr(loader, "PIECE_RECORDS", 100)
    work = [0]  # in each turn of any node

    def counted(function):
        def count(*arguments, **more):
            work[-1] += 1
            return function(*arguments, **more)

        return count

    monkeypatch.setattr(topics, "Change", counted(topics.Change))
    monkeypatch.setattr(PartitionChangeBuilder, "build", counted(PartitionChangeBuilder.build))
    for node in cluster.up():
        node.driver.on_turn = lambda: work.append(0)
    asking = leader.write(line, timeout=60)
    cluster.run(20, until=lambda: asking.results is not None)
    cluster.run(1)
    assert asking.text.startswith("OK")
    assert sum(work) >= 3 * PARTITIONS
    assert max(work) <= 400
    images = [node.driver.loader.image for node in cluster.up()]
    assert len({image.hash for image in images}) == 1
    assert not any(row.leader == 1 for image in images for row in image.partitions.rows())


def test_a_heartbeat_does_not_pass_the_fencing_of_its_broker_once_that_is_decided(cluster: Cluster) -> None:
    leader = cluster.elect()
    leader.write(*[f"BROKER {one}" for n in (1, 2) for one in (f"REGISTER {n} host=h port={n}", f"HEARTBEAT {n}")])
    cluster.settle()
    leader.write("BROKER FENCE 2", f"{LARGE} replication=1", timeout=60)
    heartbeat = leader.write("BROKER HEARTBEAT 2", timeout=60)
    leader.driver.on_time()
    cluster.run(10, until=lambda: heartbeat.results is not None)
    row = leader.driver.loader.image.brokers.get(2)
    assert row is not None
    assert not row.fenced


def test_a_large_command_is_not_applied_if_its_leader_is_replaced_while_it_decides(cluster: Cluster) -> None:
    old, asking = begin(cluster, "CONFIG SET client-metrics/a metrics=1", LARGE, "TOPIC DELETE large")
    for _ in range(5):
        old.driver.on_time()
    assert is_deciding(old)
    cluster.settle()
    old.is_up = False  # it is suspended
    cluster.elect()
    cluster.run(1)
    old.is_up = True
    cluster.run(3)
    assert old.driver.loader.active is None
    first, *others = asking.text.splitlines()
    assert first.startswith("OK offset=")
    assert len(others) == 2
    assert all(line.startswith("ERR NOT_LEADER") and "applied=no" in line for line in others)
    [leader] = cluster.leaders()
    assert leader.read("TOPIC LIST", confirm=False).text.startswith("OK count=0")
    leader.write("BROKER HEARTBEAT 1")
    again = leader.write(LARGE, timeout=60)
    cluster.run(10, until=lambda: again.results is not None)
    assert again.text.startswith("OK")


def begin_many(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> tuple[Node, PendingReply]:
    """A leader that has begun to decide a hundred commands, which take many turns."""
    monkeypatch.setattr(deciding, "TURN_RECORDS", 100)
    leader = cluster.elect()
    leader.write("BROKER REGISTER 1 host=h port=9092 session=60000", "BROKER HEARTBEAT 1")
    cluster.settle()
    return leader, leader.write(*[f"TOPIC CREATE topic-{n} partitions=40" for n in range(100)], timeout=60)


def test_many_commands_at_once_do_not_cost_the_leader_its_leadership(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """When hundreds of brokers shut down together, each of their heartbeats moves hundreds of partitions."""
    leader, asking = begin_many(cluster, monkeypatch)
    epoch, began = leader.driver.core.epoch, cluster.time
    assert asking.results is None
    cluster.run(20, until=lambda: asking.results is not None)
    assert cluster.time - began > 2, "this is longer than the fetch timeout"
    assert [line.partition(" ")[0] for line in asking.text.splitlines()] == ["OK"] * 100
    assert {node.driver.core.epoch for node in cluster.up()} == {epoch}


def test_commands_that_a_full_turn_left_over_are_not_applied_once_another_node_leads(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    old, asking = begin_many(cluster, monkeypatch)
    old.is_up = False  # it is suspended
    leader = cluster.elect()
    cluster.run(1)
    old.is_up = True
    cluster.run(3)
    replies = asking.text.splitlines()
    applied = [n for n, reply in enumerate(replies) if "applied=no" not in reply]
    assert len(replies) == 100
    assert applied == list(range(len(applied)))
    assert len(applied) < 10
    listed = leader.read("TOPIC LIST", confirm=False).text.splitlines()
    assert len(listed) - 1 <= len(applied)
