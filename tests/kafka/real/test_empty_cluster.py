"""The nodes start on empty disks, and their brokers lose no record."""

import json
import shutil

import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import NEWEST, OLDEST, OLDEST_AND_NEWEST
from tests.kafka.real.restoring import NODES, restore
from tests.support.polling import eventually
from yakt import cli
from yakt.storage import format as fmt

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


def fill(cluster, *broker_ids):
    """Give each broker the only replica of a topic."""
    records = Records(cluster)
    for broker_id in broker_ids or cluster.processes.brokers:
        cluster.ask(f"TOPIC CREATE on-{broker_id} assignment=[[{broker_id}]] config.min.insync.replicas=1")
        records.produce(f"on-{broker_id}", count=1000)
    return records


def raise_epoch(cluster, wanted):
    cluster.leader()
    while (epoch := cluster.ask("QUORUM SHOW").pairs["epoch"]) < wanted:
        cluster.ask("QUORUM TRANSFER")
    return epoch


def swap_disks(cluster, *, keep_in, take_from=None):
    for node_id in NODES:
        cluster.kill(node_id)
    keep_in.mkdir()
    for node in cluster.processes.nodes.values():
        node.config.node.data.rename(keep_in / str(node.id))
        if take_from is not None:
            (take_from / str(node.id)).rename(node.config.node.data)


def stored_epoch(broker):
    return json.loads((broker.data[0] / fmt.QUORUM_STATE).read_text())["leaderEpoch"]


def stored(cluster):
    """Each broker's epoch and metadata log."""
    return [
        (stored_epoch(broker), (broker.data[0] / fmt.segment_name(0)).read_bytes())
        for broker in cluster.processes.brokers.values()
    ]


def wait_until_refused(cluster):
    """Wait until the leader has refused every broker once more."""
    log = cluster.processes.node(cluster.leader()).log_path
    start = len(log.read_text())
    sentences = [f"broker {broker_id} has metadata" for broker_id in cluster.processes.brokers]
    eventually(lambda: all(sentence in log.read_text()[start:] for sentence in sentences), within_s=WAIT_S)
    assert_reported(cluster)


def assert_reported(cluster):
    health = eventually(
        lambda: cluster.ask("HEALTH").pairs,
        lambda pairs: pairs["ready"] and "broker_other_lineage" in pairs.get("codes", ()),
    )
    assert "bring the real disks back" in " ".join(health["reasons"])
    assert not cluster.ask("BROKER LIST").rows


def assert_everything_is_served(cluster, records):
    # A new topic shows that a broker follows the nodes again.
    for broker_id in cluster.processes.brokers:
        cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: not rows[0]["fenced"])
        topic = f"later-{len(records.acknowledged)}"
        cluster.ask(f"TOPIC CREATE {topic} assignment=[[{broker_id}]] config.min.insync.replicas=1")
        records.produce(topic)
    assert {topic: records.read(topic) for topic in records.acknowledged} == records.acknowledged
    assert "broker_other_lineage" not in cluster.ask("HEALTH").pairs.get("codes", ())


def test_a_running_broker_outlasts_an_empty_cluster_of_a_higher_epoch(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        records = fill(cluster)
        swap_disks(cluster, keep_in=tmp_path / "real")
        cluster.start(*NODES)
        before = stored(cluster)
        raise_epoch(cluster, stored_epoch(cluster.broker(11)) + 3)
        assert_reported(cluster)

        swap_disks(cluster, keep_in=tmp_path / "empty", take_from=tmp_path / "real")
        assert stored(cluster) == before
        cluster.start(*NODES)
        assert_everything_is_served(cluster, records)


def launch(cluster, broker_id):
    """Start a broker that may be refused for a long time."""

    async def start():
        cluster.broker(broker_id).more["initial.broker.registration.timeout.ms"] = "600000"
        cluster.processes.start(broker_id)

    cluster.call(start)


def wait_for_line(cluster, *words):
    """Wait until a node logs a line with all these words."""

    def has_line():
        lines = (line for node in cluster.processes.nodes.values() for line in node.log_path.read_text().splitlines())
        return any(all(word in line for word in words) for line in lines)

    eventually(has_line, within_s=WAIT_S)


@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_records_outlast_a_lost_metadata_log_a_new_broker_and_a_restored_empty_backup(kafka_tools, tmp_path, version):
    """Broker 11 keeps running, broker 12 loses its metadata log, and broker 13 is new."""
    with running_cluster([version] * 3, tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        cluster.start(11, 12)
        records = fill(cluster, 11, 12)
        swap_disks(cluster, keep_in=tmp_path / "lost")
        cluster.start(*NODES)
        wait_for_line(cluster, "broker 12 has metadata")

        cluster.kill(12)
        shutil.rmtree(cluster.broker(12).data[0] / fmt.LOG_DIRECTORY)
        launch(cluster, 12)
        launch(cluster, 13)
        wait_for_line(cluster, "broker 12 has metadata", "broker_log_end=0 ")
        eventually(
            lambda: " ".join(cluster.ask("HEALTH").pairs["reasons"]),
            lambda reasons: "broker 13 has no such metadata, but must wait" in reasons,
            within_s=WAIT_S,
        )
        assert_reported(cluster)

        # A restore forgets the refused disks, so a broker without its log must not be the first to arrive.
        cluster.pause(12)
        cluster.pause(13)
        backup = str(tmp_path / "newest-backup")
        assert cli.main(["snapshot", "save", backup, "--server", str(cluster.processes.node(1).line_address)]) == 0
        for node_id in NODES:
            cluster.kill(node_id)
        before = stored_epoch(cluster.broker(11))
        restore(cluster, [backup], tmp_path)
        assert_reported(cluster)
        assert stored_epoch(cluster.broker(11)) == before

        for node_id in NODES:
            cluster.kill(node_id)
        restore(cluster, [str(cluster.broker(11).data[0])], tmp_path)
        cluster.start(12, 13)
        assert_everything_is_served(cluster, records)


def test_a_discarded_broker_that_the_cluster_does_not_know_joins_with_a_new_meta_properties(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        broker = cluster.broker(11)
        fill(cluster)
        swap_disks(cluster, keep_in=tmp_path / "given-up")
        cluster.start(*NODES)
        assert_reported(cluster)

        cluster.kill(11)
        (broker.data[0] / fmt.LOG_DIRECTORY).rename(tmp_path / "old-metadata")
        launch(cluster, 11)
        wait_for_line(cluster, "broker 11 has metadata", "broker_log_end=0 ", "needs a new meta.properties")

        cluster.kill(11)
        (broker.data[0] / fmt.LOG_DIRECTORY).rename(tmp_path / "empty-metadata")
        (broker.data[0] / fmt.META_PROPERTIES).rename(tmp_path / "old-meta.properties")
        words = ("--ignore-formatted", "--cluster-id", broker.cluster_id, "--config", str(broker.properties_path))
        formatted = cluster.tools().run("storage", "format", *words)
        assert formatted.status == 0, formatted
        assert (broker.data[0] / fmt.META_PROPERTIES).exists()
        cluster.start(11)
        assert_everything_is_served(cluster, Records(cluster))


def test_running_and_restarted_brokers_outlast_every_epoch_of_an_empty_cluster(kafka_tools, tmp_path):
    """Brokers 11 and 12 keep running. Brokers 13 and 14 are restarted below, at and above their own epoch."""

    async def restart():
        for broker_id in (13, 14):
            await cluster.processes.kill(broker_id)
            cluster.broker(broker_id).more["initial.broker.registration.timeout.ms"] = "600000"
            cluster.processes.start(broker_id)

    with running_cluster([OLDEST, NEWEST] * 2, tmp_path, kafka_tools) as cluster:
        brokers = cluster.processes.brokers.values()
        raise_epoch(cluster, 8)
        records = fill(cluster)
        swap_disks(cluster, keep_in=tmp_path / "real")
        cluster.start(*NODES)
        before = stored(cluster)

        epochs = sorted(set(map(stored_epoch, brokers)))
        for epoch in (epochs[0] - 3, *epochs, epochs[-1] + 5):
            assert raise_epoch(cluster, epoch) == epoch
            cluster.call(restart)
            wait_until_refused(cluster)
            assert stored(cluster) == before
            assert all(broker.state != "down" for broker in brokers)

        swap_disks(cluster, keep_in=tmp_path / "empty", take_from=tmp_path / "real")
        cluster.start(*NODES)
        cluster.call(cluster.processes.wait_serving, 13, 14)
        assert_everything_is_served(cluster, records)


def test_a_refused_broker_is_a_source_for_a_restore_and_joins_once_it_is_emptied(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        records = fill(cluster)
        swap_disks(cluster, keep_in=tmp_path / "lost")
        cluster.start(*NODES)
        assert_reported(cluster)
        for node_id in NODES:
            cluster.kill(node_id)
        restore(cluster, [str(cluster.broker(11).data[0])], tmp_path)
        assert_everything_is_served(cluster, records)

        swap_disks(cluster, keep_in=tmp_path / "unwanted")
        cluster.start(*NODES)
        assert_reported(cluster)
        cluster.kill(11)
        for directory in cluster.broker(11).data:
            shutil.rmtree(directory)
        cluster.start(11)
        assert_everything_is_served(cluster, Records(cluster))


def test_a_broker_of_the_other_side_of_a_split_brain_returns_without_its_metadata_log(kafka_tools, tmp_path):
    with running_cluster([NEWEST], tmp_path, kafka_tools) as cluster:
        broker = cluster.broker(11)
        raise_epoch(cluster, 5)
        records = fill(cluster)
        cluster.terminate(11)

        # The broker gets the log of a second cluster, whose first epoch is much longer.
        swap_disks(cluster, keep_in=tmp_path / "kept")
        cluster.start(*NODES)
        cluster.ask("BROKER REGISTER 99 host=h port=1 session=600000 alive=true")
        cluster.ask("TOPIC CREATE other partitions=1000")
        writer = cluster.leader()
        swap_disks(cluster, keep_in=tmp_path / "given-up", take_from=tmp_path / "kept")
        shutil.rmtree(broker.data[0] / fmt.LOG_DIRECTORY)
        shutil.copytree(tmp_path / "given-up" / str(writer) / fmt.LOG_DIRECTORY, broker.data[0] / fmt.LOG_DIRECTORY)
        (broker.data[0] / fmt.QUORUM_STATE).unlink()

        async def start_broker():
            cluster.processes.start(11)

        cluster.start(*NODES)
        cluster.call(start_broker)
        eventually(lambda: "broker_other_lineage" in cluster.ask("HEALTH").pairs.get("codes", ()), within_s=WAIT_S)
        cluster.kill(11)
        (broker.data[0] / fmt.LOG_DIRECTORY).rename(tmp_path / "moved-away")
        cluster.start(11)
        assert_everything_is_served(cluster, records)
