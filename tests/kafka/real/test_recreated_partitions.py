"""What readers get from a partition that is created again, after a restore has dropped it or a deletion was missed."""

import shlex

import confluent_kafka
import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.lab.tiered import ARCHIVE_AT_ONCE, TIERED_RELEASE, allow_tiered_storage, start_with_tiered_storage
from tests.kafka.real.restoring import NODES, restore
from tests.support import manual
from tests.support.polling import eventually
from yakt import cli

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

BROKER = 11
OLD = [f"old{number}" for number in range(100)]
NEW = [f"new{number}" for number in range(150)]


def produce(cluster, topic, partition, values):
    producer = confluent_kafka.Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0})

    def is_known(metadata):
        return partition in metadata.topics[topic].partitions

    eventually(lambda: producer.list_topics(topic, timeout=WAIT_S), is_known)
    errors = []
    for value in values:
        producer.produce(topic, value, partition=partition, on_delivery=lambda error, _: errors.append(error))
    assert (producer.flush(WAIT_S), set(errors)) == (0, {None})


def consume(cluster, topic, partition, group, *, commits=False):
    """The values from the group's committed offset, or else from the start, to the end of the partition."""
    consumer = confluent_kafka.Consumer(
        {
            "bootstrap.servers": cluster.bootstrap,
            "log_level": 0,
            "group.id": group,
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "enable.partition.eof": True,
        }
    )
    assignment = [confluent_kafka.TopicPartition(topic, partition)]
    # A consumer without a subscription does not wait by itself until the coordinator has loaded the group.
    eventually(lambda: consumer.committed(assignment, WAIT_S), ignoring=confluent_kafka.KafkaException)
    consumer.assign(assignment)
    values = []
    while (message := consumer.poll(WAIT_S)) is not None and message.error() is None:
        values.append(message.value().decode())
    assert message is not None, values
    assert message.error().code() == confluent_kafka.KafkaError._PARTITION_EOF
    if commits:
        consumer.commit(asynchronous=False)
    consumer.close()
    print(f"group {group} has read from {topic}:{partition}: {summary(values)}")
    return values


def share(cluster, topic, group, count):
    """The next `count` values that a share group gets."""
    options = ("--topic", topic, "--group", group, "--max-messages", str(count))
    values = cluster.tool("console-share-consumer", *options).split()
    print(f"share group {group} has read from {topic}: {summary(values)}")
    return values


def summary(values):
    old_count = len(set(values) & set(OLD))
    return f"{old_count} old and {len(values) - old_count} new records, starting with {values[:1]}"


def reset_by_the_manual(cluster, tool, group, topic):
    [script] = manual.scripts("leftovers.md", "Offsets of a deleted topic")
    program, _option, _address, *arguments = shlex.split(script.replace("billing", group).replace("orders", topic))
    assert program == "kafka-consumer-groups.sh"
    # The tool refuses while the coordinator still counts a consumer that has left.
    cluster.tool_until("NEW-", tool, *arguments)


def wait_until_archived(cluster, topic, partition, end_offset):
    """Wait until the broker's own disk has no record below this offset."""

    def base_offsets():
        directories = cluster.broker(BROKER).data
        return [int(path.stem) for directory in directories for path in directory.glob(f"{topic}-{partition}/*.log")]

    eventually(base_offsets, lambda offsets: offsets and min(offsets) >= end_offset)


def save_backup(cluster, directory):
    server = str(cluster.processes.node(1).line_address)
    assert cli.main(["snapshot", "save", str(directory / "backup"), "--server", server]) == 0


def restore_backup_alone(cluster, directory):
    for node_id in NODES:
        cluster.kill(node_id)
    restore(cluster, [str(directory / "backup"), "--backup-alone"], directory)


def wait_until_fenced(cluster):
    cluster.wait("BROKER LIST", lambda rows: all(row["fenced"] for row in rows))


@pytest.fixture(scope="class")
def tiered_cluster(kafka_tools, tmp_path_factory):
    """A cluster that has Kafka's internal topics already, so that no restore drops them."""
    path = tmp_path_factory.mktemp("tiered")
    with running_cluster([TIERED_RELEASE], path, kafka_tools, allow_tiered_storage, has_brokers_up=False) as cluster:
        start_with_tiered_storage(cluster, path / "archive")
        cluster.store_min_isr()
        cluster.tool("features", "upgrade", "--release-version", TIERED_RELEASE.rpartition(".")[0])  # for share groups
        cluster.ask("TOPIC CREATE first")
        cluster.ask(f"CONFIG SET topic/first {ARCHIVE_AT_ONCE}")
        cluster.ask("CONFIG SET group/sharers share.auto.offset.reset=earliest")
        produce(cluster, "first", 0, OLD)
        wait_until_archived(cluster, "first", 0, len(OLD))
        assert consume(cluster, "first", 0, "billing", commits=True) == OLD
        assert share(cluster, "first", "sharers", len(OLD)) == OLD
        yield cluster


class TestAfterARestore:
    def test_a_partition_that_is_added_again_serves_only_its_new_records(self, tiered_cluster, tmp_path):
        cluster = tiered_cluster
        cluster.ask("TOPIC CREATE orders partitions=1")
        cluster.ask(f"CONFIG SET topic/orders {ARCHIVE_AT_ONCE}")
        save_backup(cluster, tmp_path)
        cluster.ask("PARTITION ADD orders count=2")
        produce(cluster, "orders", 1, OLD)
        wait_until_archived(cluster, "orders", 1, len(OLD))
        assert consume(cluster, "orders", 1, "billing", commits=True) == OLD
        assert share(cluster, "orders", "sharers", len(OLD)) == OLD

        cluster.terminate(BROKER)
        restore_backup_alone(cluster, tmp_path)
        wait_until_fenced(cluster)
        cluster.start(BROKER)
        cluster.ask("PARTITION ADD orders count=2")
        # A broker does not archive a segment whose offsets and leader epoch it finds in the archive already.
        produce(cluster, "orders", 1, NEW[: len(OLD)])
        wait_until_archived(cluster, "orders", 1, len(OLD))
        produce(cluster, "orders", 1, NEW[len(OLD) :])
        wait_until_archived(cluster, "orders", 1, len(NEW))

        read = {group: consume(cluster, "orders", 1, group) for group in ("newcomer", "billing")}
        assert read == {"newcomer": NEW, "billing": NEW}

        # A share group stores no leader epochs, so only the manual's reset gives it the first records.
        assert share(cluster, "orders", "sharers", len(NEW) - len(OLD)) == NEW[len(OLD) :]
        reset_by_the_manual(cluster, "share-groups", "sharers", "orders:1")
        assert share(cluster, "orders", "sharers", len(NEW)) == NEW

    def test_a_broker_that_has_kept_running_serves_a_partition_that_is_added_again(self, tiered_cluster, tmp_path):
        cluster = tiered_cluster
        cluster.ask("TOPIC CREATE payments partitions=1")
        save_backup(cluster, tmp_path)
        cluster.ask("PARTITION ADD payments count=2")
        cluster.ask(f"BROKER FENCE {BROKER}")  # This raises the partition's epochs. A heartbeat ends the fencing.
        cluster.wait("PARTITION LIST", lambda rows: all(row["leader"] == BROKER for row in rows))
        produce(cluster, "payments", 1, OLD)
        assert consume(cluster, "payments", 1, "billing", commits=True) == OLD

        restore_backup_alone(cluster, tmp_path)
        cluster.ask("TOPIC CREATE restored")
        produce(cluster, "restored", 0, OLD)  # This shows that the broker has the restored metadata.
        cluster.ask("PARTITION CREATE payments")
        produce(cluster, "payments", 1, NEW)

        assert consume(cluster, "payments", 1, "billing") == NEW


@pytest.mark.parametrize("release", [OLDEST, NEWEST])
def test_a_group_reads_all_of_a_recreated_topic_after_the_advised_reset(release, kafka_tools, tmp_path):
    with running_cluster([release], tmp_path, kafka_tools) as cluster:
        for topic in ("orders", "payments"):
            cluster.ask(f"TOPIC CREATE {topic}")
            produce(cluster, topic, 0, OLD)
            assert consume(cluster, topic, 0, "billing", commits=True) == OLD

        assert "warning" not in cluster.ask("TOPIC DELETE payments").pairs
        eventually(lambda: "payments" not in cluster.tool("consumer-groups", "--describe", "--group", "billing"))
        cluster.terminate(BROKER)
        wait_until_fenced(cluster)
        assert "reset the groups' offsets" in cluster.ask("TOPIC DELETE orders").pairs["warning"]
        cluster.start(BROKER)
        for topic in ("orders", "payments"):
            cluster.ask(f"TOPIC CREATE {topic}")
            produce(cluster, topic, 0, NEW)

        assert consume(cluster, "payments", 0, "billing") == NEW
        assert consume(cluster, "orders", 0, "billing") == NEW[len(OLD) :]
        reset_by_the_manual(cluster, "consumer-groups", "billing", "orders")
        assert consume(cluster, "orders", 0, "billing") == NEW
