"""Every source gives the same assignment, and says so when it may lack topics."""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest
import trio

from tests.lab.broker.records import encoded
from tests.lab.broker.wire import Wire
from tests.ops.open.files import LAST_SEGMENT, LOG, flip, remove
from tests.ops.reassign.clusters import arguments, closed_port, node_of
from tests.support.follower import following
from yakt import cli
from yakt.errors import YaktError
from yakt.logfiles.state import load_image
from yakt.ops.brokers import cluster_arguments
from yakt.ops.brokers.admin import Admin, ConfigChange, Operation, Resource, Unreachable
from yakt.ops.brokers.cluster_arguments import open_admin
from yakt.ops.reassign import sources
from yakt.ops.reassign.model import Assignment, Broker
from yakt.ops.reassign.sources import assignment_of_cluster, assignment_of_files
from yakt.testing import KafkaCluster

WAIT_S = 120


@pytest.fixture(scope="module")
def cluster() -> Iterator[KafkaCluster]:
    """Broker 14 is dead, and orders:1 is on its way to broker 13, which copies nothing."""
    with KafkaCluster(4, timeout=WAIT_S) as cluster:
        cluster.create_topic("orders", assignment=[[11, 14], [12, 11], [11, 12]])
        cluster.create_topic("logs", assignment=[[14]])
        cluster.kill(14)
        cluster.lag(13)
        cluster.client.ask("PARTITION REASSIGN", "orders:1", replicas=[12, 13])
        cluster.partition("orders", 1, until=lambda state: 13 in state.replicas)
        yield cluster


def of_brokers(cluster: KafkaCluster) -> Assignment:
    return assignment_of_cluster(arguments("--bootstrap-server", cluster.bootstrap_servers))._replace(storage=None)


@pytest.mark.slow
def test_brokers_tell_racks_fenced_brokers_and_moves(cluster: KafkaCluster, capsys) -> None:
    found = of_brokers(cluster)
    assert found.cluster_id == cluster.client.ask("STATUS").pairs["cluster"]
    assert found.brokers == [Broker(11, "r1"), Broker(12, "r2"), Broker(13, "r3"), Broker(14, "r1", is_fenced=True)]
    assert [(topic.name, topic.partitions, topic.moving) for topic in found.topics] == [
        ("logs", {0: (14,)}, set()),
        ("orders", {0: (11, 14), 1: (12, 13, 11), 2: (11, 12)}, {1}),
    ]
    assert (found.topics[0].leaders, found.topics[1].out_of_sync) == ({0: -1}, {0: (14,), 1: (13,)})
    assert [topic.id for topic in found.topics] == [row.pairs["id"] for row in cluster.client.ask("TOPIC LIST").rows]
    assert capsys.readouterr().err == ""


@pytest.mark.slow
@pytest.mark.parametrize("page", [1, 2, 10_000])
def test_a_node_tells_the_same_in_pages_of_any_size(cluster: KafkaCluster, page: int, monkeypatch, capsys) -> None:
    monkeypatch.setattr(cluster_arguments, "ROWS_MAX", page)
    assert assignment_of_cluster(arguments("--server", node_of(cluster))) == of_brokers(cluster)
    assert capsys.readouterr().err == ""


@pytest.mark.slow
async def test_a_follower_tells_the_same(cluster: KafkaCluster, tmp_path: Path) -> None:
    controller = cluster.client.ask("CONTROLLER LIST").rows[0].pairs
    async with following(tmp_path, f"{controller['host']}:{controller['port']}") as follower:
        await follower.topics()
        found = await trio.to_thread.run_sync(assignment_of_cluster, arguments("--server", follower.line_address))
    assert found == await trio.to_thread.run_sync(of_brokers, cluster)


@pytest.mark.slow
def test_a_backup_tells_the_same(cluster: KafkaCluster, tmp_path: Path) -> None:
    assert cli.main(["snapshot", "save", str(tmp_path / "backup"), "--server", node_of(cluster)]) == 0
    assert assignment_of_files(tmp_path / "backup") == of_brokers(cluster)


@pytest.mark.slow
def test_only_brokers_tell_sizes(cluster: KafkaCluster) -> None:
    with Wire(cluster.address(11)) as wire:
        assert wire.produce("orders", encoded(b"x" * 1000)) == (0, 0)
    sizes = assignment_of_cluster(arguments("--bootstrap-server", cluster.bootstrap_servers)).storage.sizes
    assert sizes.keys() == {("orders", 0), ("orders", 1), ("orders", 2)}, "the only broker of logs:0 is dead"
    assert sizes["orders", 2] == 0 < 1000 < sizes["orders", 0]
    assert assignment_of_cluster(arguments("--server", node_of(cluster))).storage is None
    assert assignment_of_cluster(arguments("--server", node_of(cluster)), needs_sizes=True).storage.sizes == sizes


@pytest.mark.slow
def test_topics_that_brokers_store_but_do_not_describe_get_a_warning(
    cluster: KafkaCluster, monkeypatch, capsys
) -> None:
    metadata = Admin.metadata
    monkeypatch.setattr(Admin, "metadata", lambda admin: metadata(admin, ["logs"]))  # Simulated brokers have no ACLs.
    of_brokers(cluster)
    assert "leaves out topics that the brokers store but do not describe (orders)" in capsys.readouterr().err


@pytest.mark.slow
def test_replicas_that_a_node_counts_but_does_not_list_get_a_warning(
    cluster: KafkaCluster, monkeypatch, capsys
) -> None:
    def without_logs(*words, **keys):
        return (row for row in cluster_arguments.all_rows(*words, **keys) if row.pairs.get("topic") != "logs")

    monkeypatch.setattr(sources, "all_rows", without_logs)
    assignment_of_cluster(arguments("--server", node_of(cluster)))
    assert "leaves out 1 replicas" in capsys.readouterr().err


@pytest.mark.slow
async def test_brokers_tell_their_cordons() -> None:
    with KafkaCluster(2, timeout=WAIT_S) as cluster:
        async with open_admin(arguments("--bootstrap-server", cluster.bootstrap_servers)) as admin:
            cordon = [ConfigChange("cordoned.log.dirs", Operation.SET, "*")]
            assert await admin.alter_configs({Resource.broker(12): cordon}) == {}
        cluster.create_topic("later")  # This returns when the brokers have seen all earlier changes.
        found = await trio.to_thread.run_sync(of_brokers, cluster)
    assert [(broker.id, broker.is_cordoned) for broker in found.brokers] == [(11, False), (12, True)]


@pytest.mark.slow
def test_unknown_cordons_get_a_warning(cluster: KafkaCluster, capsys) -> None:
    cluster.fail(12, api="DescribeLogDirs", error="CLUSTER_AUTHORIZATION_FAILED")
    assert len(of_brokers(cluster).brokers) == 4
    assert "brokers 12 are unknown, so they count as not cordoned: CLUSTER_AUTH" in capsys.readouterr().err


@pytest.mark.slow
def test_a_node_that_is_not_reached_suggests_the_brokers(monkeypatch) -> None:
    monkeypatch.setitem(cluster_arguments.BlockingClient.__init__.__kwdefaults__, "timeout", 0.1)
    with closed_port() as closed, pytest.raises(Unreachable, match="give --bootstrap-server"):
        assignment_of_cluster(arguments("--server", closed))


@pytest.fixture
def rich(kafka_logs: Path, tmp_path: Path) -> Path:
    """A directory of Kafka's, with segments at 0, 140, 322 and 505, and snapshots up to offset 503."""
    return shutil.copytree(kafka_logs / "3.9.1-rich", tmp_path / "rich")


def test_the_files_of_kafka_are_read(rich: Path, capsys) -> None:
    found, image = assignment_of_files(rich), load_image(rich)
    assert f"cluster.id={found.cluster_id}" in (rich / "meta.properties").read_text()
    assert [broker.id for broker in found.brokers] == image.broker_ids() != []
    replicas = {(topic.name, number): one for topic in found.topics for number, one in topic.partitions.items()}
    assert replicas == {(row.topic, row.partition): row.replicas for row in image.partitions.rows()} != {}
    assert capsys.readouterr().err == ""


def test_files_that_lack_only_their_end_get_a_warning(rich: Path, capsys) -> None:
    remove(rich, f"{LOG}/*505.log")
    assert assignment_of_files(rich).topics
    assert "warning: " in (said := capsys.readouterr().err)
    assert "505.log is missing" in said


def test_files_that_are_damaged_in_the_middle_are_refused(rich: Path) -> None:
    flip(rich / LAST_SEGMENT, 100)
    with pytest.raises(YaktError, match=r"a plan from these files could miss partitions: .*Use another copy"):
        assignment_of_files(rich)
