"""Real leaders get over a refusal that raises the partition epoch, and do not fill the log by asking again."""

import attrs
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.hanging_disk import HangingDisk, skip_unless_disks_can_hang
from tests.kafka.lab.one_controller import wait_for_isr
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.support.releases import RELEASES, SOURCES, check_out, image_hash

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
# A broker that is fenced just after a heartbeat goes on fetching, and stays fenced until the next one.
RARE_HEARTBEATS = {"broker.heartbeat.interval.ms": "8000", "broker.session.timeout.ms": "60000"}


def with_long_sessions(config):
    return attrs.evolve(config, controller=attrs.evolve(config.controller, broker_session_timeout_ms=60_000))


def wait_for_heartbeat(cluster, broker_id):
    cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: not rows[0]["fenced"])


def wait_for_members(cluster, topic, size):
    """Returns the partition epoch."""
    [row] = cluster.wait(f"TOPIC SHOW {topic}", lambda rows: len(rows[0]["isr"]) == size)
    return row["partition_epoch"]


def refuse_follower(cluster, disks, leader, follower):
    topic = f"led-by-{leader}"
    records = Records(cluster)
    cluster.ask(f"TOPIC CREATE {topic} assignment=[[{leader},{follower}]]")
    cluster.ask(f"CONFIG SET topic/{topic} min.insync.replicas=1")
    records.produce(topic)
    with disks[follower].hanging(segments_of(cluster.broker(follower), topic)[0].parent):
        records.produce(topic)
        epoch = wait_for_members(cluster, topic, 1)
        cluster.ask(f"BROKER FENCE {follower}")
        wait_for_heartbeat(cluster, follower)

        # The leader learns of that heartbeat before it learns of this topic, and then nothing more.
        cluster.ask(f"TOPIC CREATE only-on-{leader} assignment=[[{leader}]]")
        cluster.call(wait_for_isr, cluster.broker(leader), f"only-on-{leader}", [leader])
        disks[leader].hang(cluster.broker(leader).data[0] / "__cluster_metadata-0")
        cluster.ask(f"BROKER FENCE {follower}")

    # Each fetch is an occasion to ask for the follower.
    while cluster.ask(f"BROKER SHOW {follower}").rows[0].pairs["fenced"]:
        records.produce(topic)
    assert cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["partition_epoch"] == epoch + 1
    disks[leader].heal()
    assert wait_for_members(cluster, topic, 2) == epoch + 2

    # A leader that learns of the fencing stops asking. Only a request that has crossed that news is refused.
    cluster.ask(f"BROKER FENCE {follower}")
    records.produce(topic)
    assert wait_for_members(cluster, topic, 2) <= epoch + 5
    assert records.read(topic) == records.acknowledged[topic]
    cluster.ask(f"TOPIC DELETE {topic}")


def test_a_leader_without_new_metadata_causes_one_record_and_adds_its_follower_later(kafka_tools, tmp_path):
    skip_unless_disks_can_hang()
    with running_cluster([OLDEST, NEWEST], tmp_path, kafka_tools, with_long_sessions, has_brokers_up=False) as cluster:
        disks = {}
        for broker in cluster.processes.brokers.values():
            broker.more = {**broker.more, **RARE_HEARTBEATS}
            disks[broker.id] = HangingDisk.of_broker(broker)
        cluster.start(11, 12)
        refuse_follower(cluster, disks, leader=11, follower=12)
        refuse_follower(cluster, disks, leader=12, follower=11)

    released = tmp_path / "released"
    released.mkdir()
    data = tmp_path / "node1"
    assert image_hash(check_out(RELEASES[-1], released), data) == image_hash(SOURCES, data)
