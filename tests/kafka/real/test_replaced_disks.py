"""Real brokers lose their disks, and an operator does what the manual and EXPLAIN say."""

import os
import re
import shutil
from contextlib import closing

import confluent_kafka
import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.records import RECORDS, Records, segments_of
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.real.advice import explain, type_the_only_write, wait_for_isr
from tests.support.diverged_logs import elect_with_yakt, explain_at
from tests.support.polling import eventually
from yakt.ids import format_uuid
from yakt.logfiles.state import load_image
from yakt.ops.backup.backup_file import describe, read_backup

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


def replace_disks(cluster, broker_id):
    for directory in cluster.broker(broker_id).data:
        shutil.rmtree(directory)


def wait_until_said(cluster, topic, words):
    cluster.wait(f"EXPLAIN {topic}:0", lambda rows: any(words in row["text"] for row in rows))


def leader_of(cluster, topic):
    return cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["leader"]


def lost_marks(cluster):
    """What the check before a rollback to Kafka shows."""
    return describe(read_backup(cluster.processes.node(cluster.leader()).config.node.data))["lost_marks"]


def has_actual_directories(cluster, broker_id):
    """Whether the metadata names the directory in which each of the broker's replicas really is."""
    image = load_image(cluster.processes.node(cluster.leader()).config.node.data)
    return all(
        format_uuid(row.directory_on(broker_id)) in (directory / "meta.properties").read_text()
        for row in image.partitions.of_broker(broker_id)
        for directory in cluster.broker(broker_id).data
        if (directory / f"{row.topic}-{row.partition}").exists()
    )


@pytest.mark.parametrize(
    ("release", "has_elr", "log_dirs"), [(NEWEST, False, 2), (NEWEST, True, 1), (OLDEST, False, 2)]
)
def test_the_records_survive_the_disk_of_the_last_in_sync_replica(kafka_tools, tmp_path, release, has_elr, log_dirs):
    with running_cluster([release] * 2, tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        if has_elr:
            cluster.store_min_isr()
            cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.broker(11).log_dirs = log_dirs
        cluster.start(11, 12)
        records = Records(cluster)
        for topic in ("waits", "unclean", "abandoned"):
            cluster.ask(f"TOPIC CREATE {topic} assignment=[[11,12]] config.min.insync.replicas=2")
        cluster.ask("CONFIG SET topic/unclean unclean.leader.election.enable=true")
        cluster.ask("TOPIC CREATE single assignment=[[11]]")
        records.produce("waits", "unclean")
        for broker_id in (12, 11):
            cluster.kill(broker_id)
            cluster.ask(f"BROKER FENCE {broker_id}")
        replace_disks(cluster, 11)

        cluster.start(11)
        for topic in ("waits", "unclean", "abandoned"):
            wait_until_said(cluster, topic, "new directory id")
            assert leader_of(cluster, topic) in (None, -1)
        assert lost_marks(cluster) == 3
        assert "may be empty" in cluster.ask("PARTITION LEADER abandoned:0 to=11 unclean=true").pairs["warning"]

        cluster.start(12)
        assert type_the_only_write(cluster, "waits:0") == "Type: PARTITION LEADER waits:0 to=12 unclean=true"
        for topic in ("waits", "unclean"):
            wait_for_isr(cluster, topic, 11, 12)
            cluster.ask(f"PARTITION LEADER {topic}:0 to=11")
            records.wait_for_leader(topic, 11)
        records.produce("waits", "unclean", "abandoned", "single")
        for topic, acknowledged in records.acknowledged.items():
            assert records.read(topic) == acknowledged
        eventually(lambda: has_actual_directories(cluster, 11))
        assert lost_marks(cluster) == 0


def test_offline_partitions_return_after_a_new_minimum_a_copied_disk_and_the_loss_of_all_disks(kafka_tools, tmp_path):
    with running_cluster([NEWEST] * 2, tmp_path, kafka_tools) as cluster:
        cluster.ask("CONFIG SET broker/ min.insync.replicas=2")
        cluster.store_min_isr()
        cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.ask("TOPIC CREATE single assignment=[[11]]")
        cluster.ask("TOPIC CREATE both assignment=[[11,12]]")
        records = Records(cluster)
        records.produce("single", "both")
        cluster.terminate(11)
        cluster.ask("CONFIG SET broker/ min.insync.replicas=1")
        for directory in cluster.broker(11).data:
            shutil.copytree(directory.rename(f"{directory}.old"), directory)
        cluster.start(11)
        # The ISR can grow only if the broker and the controller agree on the partition epoch.
        cluster.ask("PARTITION REASSIGN single:0 replicas=[11,12]")
        for topic in ("single", "both"):
            wait_for_isr(cluster, topic, 11, 12)
            assert records.read(topic) == records.acknowledged[topic]

        for broker_id in (11, 12):
            cluster.terminate(broker_id)
            replace_disks(cluster, broker_id)
        cluster.start(11, 12)
        records.acknowledged.clear()
        for topic in ("single", "both"):
            wait_for_isr(cluster, topic, 11, 12)
            records.produce(topic)
            assert records.read(topic) == records.acknowledged[topic]


def recreate_meta_properties(cluster, broker_id):
    for directory in cluster.broker(broker_id).data:
        file = directory / "meta.properties"
        file.write_text(re.sub("directory.id=.*", f"directory.id=A{format_uuid(os.urandom(16))[1:]}", file.read_text()))


def test_a_leader_that_lost_power_does_not_replace_an_intact_replica_with_a_new_id(kafka_tools, tmp_path):
    with running_cluster([NEWEST] * 2, tmp_path, kafka_tools) as cluster:
        cluster.store_min_isr()
        cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.ask("TOPIC CREATE t assignment=[[11,12]] config.min.insync.replicas=2")
        records = Records(cluster)
        records.produce("t")
        [segment] = segments_of(cluster.broker(11), "t")
        flushed_bytes = segment.stat().st_size
        records.produce("t")

        cluster.terminate(12)
        cluster.kill(11)
        cluster.ask("BROKER FENCE 11")
        os.truncate(segment, flushed_bytes)
        recreate_meta_properties(cluster, 12)
        cluster.start(11, 12)
        wait_until_said(cluster, "t", "new directory id")
        assert leader_of(cluster, "t") in (None, -1)

        [command] = [line for line in explain(cluster, "t:0") if "yakt explain t:0 --bootstrap-server" in line]
        advice = eventually(lambda: explain_at(command.split()[-1], "t"), lambda text: "Safest: Broker 12 is" in text)
        elect_with_yakt(str(cluster.processes.node(1).line_address), advice)
        wait_for_isr(cluster, "t", 11, 12)
        assert records.read("t") == records.acknowledged["t"]


def read_as_new_group(cluster, topic, group):
    settings = {"bootstrap.servers": cluster.bootstrap, "auto.offset.reset": "earliest", "log_level": 0}
    with closing(confluent_kafka.Consumer({**settings, "group.id": group})) as consumer:
        consumer.subscribe([topic])
        return [message.value() for message in consumer.consume(RECORDS, WAIT_S)]


@pytest.mark.parametrize(("release", "has_elr"), [(NEWEST, False), (NEWEST, True), (OLDEST, False)])
def test_new_directory_ids_on_intact_disks_and_on_ephemeral_ones(kafka_tools, tmp_path, release, has_elr):
    with running_cluster([release] * 2, tmp_path, kafka_tools) as cluster:
        if has_elr:
            cluster.store_min_isr()
            cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        topics = ("both", "named", "unclean")
        for topic in topics:
            cluster.ask(f"TOPIC CREATE {topic} assignment=[[11,12]] config.min.insync.replicas=1")
        cluster.ask("CONFIG SET topic/unclean unclean.leader.election.enable=true")
        records = Records(cluster)
        records.produce(*topics)
        assert read_as_new_group(cluster, "both", "first") == records.acknowledged["both"]
        cluster.terminate(11)
        records.produce(*topics)
        cluster.terminate(12)

        recreate_meta_properties(cluster, 12)
        cluster.start(11, 12)
        for topic in ("both", "named"):
            wait_until_said(cluster, topic, "new directory id")
            assert leader_of(cluster, topic) in (None, -1)
        assert records.read("unclean") == records.acknowledged["unclean"][:RECORDS]
        [first] = [line for line in explain(cluster, "named:0") if "yakt explain named:0 --bootstrap-server" in line]
        advice = eventually(lambda: explain_at(first.split()[-1], "named"), lambda text: "is unknown" not in text)
        assert re.search(r"Broker 12 has offsets .* has a new directory id", advice)
        elect_with_yakt(str(cluster.processes.node(1).line_address), advice)

        cluster.terminate(11)
        recreate_meta_properties(cluster, 11)
        cluster.start(11)
        for topic in ("both", "named"):
            wait_for_isr(cluster, topic, 11, 12)
            assert records.read(topic) == records.acknowledged[topic]

        for broker_id in (11, 12):
            cluster.kill(broker_id)
            cluster.ask(f"BROKER FENCE {broker_id}")
            replace_disks(cluster, broker_id)
        cluster.start(11, 12)
        cluster.ask("TOPIC CREATE new assignment=[[11,12]]")
        records.produce("new")
        assert read_as_new_group(cluster, "new", "second") == records.acknowledged["new"]
        cluster.wait("PARTITION LIST leaderless=true", lambda rows: not rows)
