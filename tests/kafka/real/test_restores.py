"""All three nodes are lost long after the last backup, and the brokers lose no acknowledged record."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from tests.kafka.lab.cluster import KafkaCluster, running_cluster
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import BEFORE_RELEASE, OLDEST_AND_NEWEST
from tests.kafka.lab.tools import Tools
from tests.kafka.real.restoring import BROKERS, NODES, restore
from yakt import cli
from yakt.ops.backup.backup_file import read_backup

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture(scope="module", params=OLDEST_AND_NEWEST)
def two_brokers(
    request: pytest.FixtureRequest, kafka_tools: Callable[[str], Tools], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[KafkaCluster]:
    """One cluster for all tests of a release, so each but the first restores a cluster that was restored before."""
    with running_cluster([request.param] * 2, tmp_path_factory.mktemp("restores"), kafka_tools) as cluster:
        yield cluster


def save(cluster: KafkaCluster, path: Path) -> Path:
    assert cli.main(["snapshot", "save", str(path), "--server", str(cluster.processes.node(1).line_address)]) == 0
    return path


@pytest.mark.parametrize("brokers", ["running", "stopped"])
@pytest.mark.parametrize("source", ["directory", "newer"])
@BEFORE_RELEASE
def test_every_acknowledged_record_is_read_back(
    two_brokers: KafkaCluster, source: str, brokers: str, tmp_path: Path
) -> None:
    cluster, records = two_brokers, Records(two_brokers)
    cluster.restore()
    topics = led, shrunk, moved, later = [f"{source}-{brokers}-{name}" for name in ("led", "shrunk", "moved", "later")]

    def wait_isr(topic: str, *members: int) -> None:
        cluster.wait(f"TOPIC SHOW {topic}", lambda rows: sorted(rows[0]["isr"]) == list(members))  # type: ignore[type-var,arg-type]

    for topic, replicas in ((led, "11,12"), (shrunk, "11,12"), (moved, "11")):
        cluster.ask(f"TOPIC CREATE {topic} assignment=[[{replicas}]] config.min.insync.replicas=1")
    records.produce(led, shrunk, moved)
    backup = save(cluster, tmp_path / "backup")

    cluster.ask(f"PARTITION LEADER {led}:0 to=12")
    cluster.ask(f"PARTITION REASSIGN {moved}:0 replicas=[12]")
    cluster.ask(f"TOPIC CREATE {later} assignment=[[12,11]] config.min.insync.replicas=1")
    cluster.ask(f"CONFIG SET topic/{led} max.message.bytes=777777")
    wait_isr(moved, 12)
    records.produce(*topics)
    cluster.terminate(11)
    records.produce(*topics)
    cluster.start(11)
    for topic in (led, shrunk, later):
        wait_isr(topic, *BROKERS)
    if brokers == "stopped":  # only broker 11 has the last records, and the backup has both in sync
        cluster.terminate(12)
        wait_isr(shrunk, 11)
        records.produce(led, shrunk, later)
        cluster.terminate(11)

    for node_id in NODES:
        cluster.kill(node_id)
    last = max((cluster.broker(broker).data[0] for broker in BROKERS), key=lambda path: read_backup(path).snapshot_id)
    words = [str(last)] if source == "directory" else [str(backup), "--newer", str(last)]
    restore(cluster, words, tmp_path)
    if brokers == "stopped":
        cluster.wait("BROKER LIST", lambda rows: all(row["fenced"] for row in rows))
        cluster.start(12)
        cluster.start(11)
    for topic in (led, shrunk, later):
        wait_isr(topic, *BROKERS)

    # The brokers follow the restored cluster, also those that were not restarted.
    [leader] = [row.pairs["leader"] for row in cluster.ask(f"TOPIC SHOW {led}").rows]
    cluster.ask(f"PARTITION LEADER {led}:0 to={11 if leader == 12 else 12}")
    records.produce(*topics)
    assert {topic: records.read(topic) for topic in topics} == records.acknowledged
    assert [row.pairs["fenced"] for row in cluster.ask("BROKER LIST").rows] == [False, False]
    is_set = any(row.pairs["value"] == "777777" for row in cluster.ask(f"CONFIG GET topic/{led}").rows)
    assert is_set == (source == "directory"), "--newer goes back to the configs of the backup"
    print(f"{sum(map(len, records.acknowledged.values()))} records were acknowledged, and all were read back")


@BEFORE_RELEASE
def test_after_a_backup_alone_brokers_lead_again_and_a_restart_unfences_a_later_one(
    two_brokers: KafkaCluster, tmp_path: Path
) -> None:
    """Broker 11 knows later epochs of the partition than the backup, and broker 12 a later epoch of its own."""
    cluster, records = two_brokers, Records(two_brokers)
    cluster.restore()
    cluster.ask("TOPIC CREATE plain assignment=[[11,12]] config.min.insync.replicas=1")
    records.produce("plain")
    backup = save(cluster, tmp_path / "backup")
    cluster.ask("PARTITION LEADER plain:0 to=12")
    cluster.terminate(12)
    cluster.start(12)
    cluster.wait("TOPIC SHOW plain", lambda rows: len(rows[0]["isr"]) == 2)  # type: ignore[arg-type]
    cluster.ask("PARTITION LEADER plain:0 to=12")
    records.produce("plain")
    for node_id in NODES:
        cluster.kill(node_id)
    restore(cluster, [str(backup), "--backup-alone"], tmp_path)

    # A producer that has learned of broker 12 would keep asking it for a producer id, which a stale broker cannot get.
    cluster.wait("BROKER SHOW 12", lambda rows: rows[0]["fenced"])
    cluster.wait_at_brokers(lambda metadata: [broker.node_id for broker in metadata.brokers] == [11])
    records.produce("plain")
    assert "STALE_BROKER_EPOCH" in cluster.broker(12).log_path.read_text()
    cluster.kill(12)
    cluster.start(12)
    assert records.read("plain") == records.acknowledged["plain"]


@BEFORE_RELEASE
def test_one_node_is_restored_twice_from_one_source_and_every_acknowledged_record_is_read_back(
    two_brokers: KafkaCluster, tmp_path: Path
) -> None:
    """Nobody counts the restores. Between them the partition changes its leader, so that the brokers know offsets and
    epochs that the source does not have. The second restore also takes the brokers back to kraft.version 0."""
    cluster, records = two_brokers, Records(two_brokers)
    cluster.restore()
    cluster.ask("TOPIC CREATE twice assignment=[[11,12]] config.min.insync.replicas=2")
    records.produce("twice")
    source = save(cluster, tmp_path / "backup")
    for restored, way in ((1, "--only-voter"), (3, "--one-node")):
        for node_id in NODES:
            cluster.kill(node_id)
        restore(cluster, [str(source), "--backup-alone"], tmp_path, restored, way)
        if way == "--only-voter":
            for node_id in NODES:
                cluster.ask(f"QUORUM ENSURE id={node_id}")
        assert cluster.ask("QUORUM SHOW").pairs["kraft_version"] == (way == "--only-voter")
        for leader in (12, 11, 12):
            cluster.ask(f"PARTITION LEADER twice:0 to={leader}")
            records.wait_for_leader("twice", leader)
            records.produce("twice")
        assert records.read("twice") == records.acknowledged["twice"]
    assert [row.pairs["fenced"] for row in cluster.ask("BROKER LIST").rows] == [False, False]
    print(f"{len(records.acknowledged['twice'])} records were acknowledged, and all were read back")
