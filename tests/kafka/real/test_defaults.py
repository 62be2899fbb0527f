"""What a cluster guarantees if the nodes' files have only ids and addresses, and the brokers have Kafka's defaults."""

import re
import shutil
from contextlib import closing

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition

from tests.kafka.lab import load
from tests.kafka.lab.cluster import WAIT_S
from tests.kafka.lab.delayed_commit import CommitDelay
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import BEFORE_RELEASE, BETWEEN, NEWEST, OLDEST, OLDEST_AND_NEWEST
from tests.kafka.lab.secured_clients import at_coordinator
from tests.kafka.lab.short_files import ShortFiles
from tests.kafka.lab.streams import JavaClients
from tests.support.checking import check
from tests.support.polling import eventually
from yakt.lab.dev import processes
from yakt.metadata.kafka_releases import parse_release

pytestmark = [pytest.mark.processes, pytest.mark.slow]

BROKERS = (11, 12, 13)
ONE_REPLICA = {
    "offsets.topic.replication.factor": "1",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
}


def files_for(broker_count):
    """Short files, with the one line that a cluster with fewer than three brokers needs."""
    files = ShortFiles()
    files.added_lines = dict.fromkeys(files.added_lines, f"[controller]\ndefault_replication = {broker_count}\n")
    return files


def levels_of(cluster):
    return {row.pairs["name"]: row.pairs["level"] for row in cluster.ask("FEATURE LIST").rows if row.pairs["level"]}


def partition_of(cluster, topic):
    return cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs


def wait_for_isr(cluster, topic, brokers):
    cluster.wait(f"TOPIC SHOW {topic}", lambda rows: set(rows[0]["isr"]) == set(brokers))


def lose_disk(cluster, broker_id):
    """Kill the broker, and start it at once with an empty disk."""
    old_epoch = cluster.ask(f"BROKER SHOW {broker_id}").rows[0].pairs["epoch"]
    cluster.kill(broker_id)
    shutil.rmtree(cluster.broker(broker_id).data[0])
    cluster.start(broker_id)
    assert cluster.ask(f"BROKER SHOW {broker_id}").rows[0].pairs["epoch"] != old_epoch


def commit_offset(cluster, topic):
    cluster.wait_until_brokers_know(topic)  # A coordinator refuses the offsets of a topic that it does not know.
    consumer = Consumer({"bootstrap.servers": cluster.bootstrap, "group.id": "readers", "log_level": 0})
    with closing(consumer):
        at_coordinator(lambda: consumer.commit(offsets=[TopicPartition(topic, 0, 1)], asynchronous=False))
        assert consumer.committed([TopicPartition(topic, 0)], WAIT_S)[0].offset == 1


@pytest.fixture(scope="module", params=OLDEST_AND_NEWEST)
def release(request):
    return request.param


@pytest.fixture(scope="module")
def delay():
    with closing(CommitDelay()) as delay:
        yield delay


@pytest.fixture(scope="module")
def cluster(kafka_tools, tmp_path_factory, release, delay):
    """Each broker has a second listener, behind a proxy that can delay a commit."""
    directory = tmp_path_factory.mktemp("defaults")
    with ShortFiles().running([release] * 3, directory, kafka_tools) as cluster:
        for broker in cluster.processes.brokers.values():
            port = broker.port + 50  # This is in the range that the cluster has reserved.
            broker.more |= {
                "listeners": f"PLAINTEXT://{broker.address},PROXIED://127.0.0.1:{port}",
                "advertised.listeners": f"PLAINTEXT://{broker.address},PROXIED://127.0.0.1:{delay.proxy(port)}",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PROXIED:PLAINTEXT",
            }
        cluster.start(*BROKERS)
        yield cluster
        processes.kill_all(cluster.processes.brokers.values())


def test_the_cluster_has_the_levels_of_its_brokers_and_min_isr_2_and_logs_that(cluster, release):
    assert levels_of(cluster) == parse_release(release).levels
    assert "min.insync.replicas=2" in cluster.tool(
        "configs", "--describe", "--entity-type", "brokers", "--entity-default"
    )
    logged = "".join(node.log_path.read_text() for node in cluster.processes.nodes.values())
    assert "the new cluster gets min.insync.replicas=2" in logged
    assert ("takes the feature levels of its first Kafka broker" in logged) == (release != OLDEST)


@BEFORE_RELEASE
def test_a_delayed_commit_of_javas_producer_exposes_no_aborted_record(cluster, release, delay, kafka_tools, tmp_path):
    """The manual says that brokers of the oldest release still expose the record."""
    cluster.tool("topics", "--create", "--topic", "payments")
    proxy = cluster.broker(11).more["advertised.listeners"].rpartition("//")[2]
    properties = tmp_path / "producer.properties"
    properties.write_text(f"bootstrap.servers={proxy}\ntransactional.id=payer\nrequest.timeout.ms=5000\n")
    with closing(JavaClients(kafka_tools(NEWEST).release)) as java:
        java.open(properties)
        delay.commit_and_abort(java, "payments")
    Records(cluster).produce("payments", count=1)  # Nobody can read this before both transactions have ended.

    def read():
        return [value for _, _, value in load.read_all(cluster.bootstrap, "payments")]

    exposed = ["aborted"] if release == OLDEST else []
    assert eventually(read, lambda values: "payments 0" in values) == ["committed", *exposed, "payments 0"]


def test_a_pattern_does_not_delete_the_groups_offsets(cluster):
    cluster.tool("topics", "--create", "--topic", "old-offsets")
    commit_offset(cluster, "old-offsets")
    cluster.wait_until_brokers_know("__consumer_offsets")  # The tool matches its pattern against one broker's topics.
    said = cluster.tools().run("topics", "--bootstrap-server", cluster.bootstrap, "--delete", "--topic", ".*offsets")
    assert said.status != 0
    assert "protect_internal_topics = false" in said.out + said.err
    names = {row.pairs["name"] for row in cluster.ask("TOPIC LIST").rows}
    assert names & {"old-offsets", "__consumer_offsets"} == {"__consumer_offsets"}


def test_records_survive_the_lost_disk_of_their_leader_with_a_restart_at_once(cluster):
    cluster.tool("topics", "--create", "--topic", "orders")
    assert sorted(partition_of(cluster, "orders")["replicas"]) == list(BROKERS)
    records = Records(cluster)
    records.produce("orders")
    lose_disk(cluster, partition_of(cluster, "orders")["leader"])
    wait_for_isr(cluster, "orders", BROKERS)
    records.produce("orders")
    assert records.read("orders") == records.acknowledged["orders"]


@BEFORE_RELEASE
def test_records_survive_the_lost_disk_of_each_broker_in_turn(cluster):
    """In the end, only replicas that were rebuilt have the first records."""
    cluster.tool("topics", "--create", "--topic", "invoices")
    records = Records(cluster)
    for broker_id in BROKERS:
        records.produce("invoices")
        lose_disk(cluster, broker_id)
        wait_for_isr(cluster, "invoices", BROKERS)
    assert records.read("invoices") == records.acknowledged["invoices"]


@BEFORE_RELEASE
def test_records_survive_the_lost_disk_of_the_last_in_sync_replica(cluster, release):
    """Without eligible leader replicas, the partition waits for the operator."""
    cluster.tool("topics", "--create", "--topic", "refunds")
    leader, second, third = partition_of(cluster, "refunds")["replicas"]
    records = Records(cluster)
    cluster.terminate(third)
    records.produce("refunds")
    cluster.terminate(second)

    # A record that only the leader could store is not acknowledged.
    errors = []
    producer = Producer({"bootstrap.servers": cluster.broker(leader).address, "retries": 0, "log_level": 0})
    producer.produce("refunds", b"lone", on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(WAIT_S) == 0
    assert "NOT_ENOUGH_REPLICAS" in errors[0].name()

    lose_disk(cluster, leader)
    cluster.start(third, second)
    if release == OLDEST:
        assert partition_of(cluster, "refunds")["leader"] in (None, -1)
        for row in cluster.ask("PARTITION LIST leaderless=true").rows:
            cluster.ask(f"PARTITION LEADER {row.pairs['topic']}:{row.pairs['partition']} to={second} unclean=true")
    wait_for_isr(cluster, "refunds", BROKERS)
    assert records.read("refunds") == records.acknowledged["refunds"]


@BEFORE_RELEASE
@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("version", OLDEST_AND_NEWEST)
def test_fewer_brokers_take_writes_groups_and_transactions(kafka_tools, tmp_path, version, count):
    with files_for(count).running([version] * count, tmp_path, kafka_tools) as cluster:
        for broker in cluster.processes.brokers.values():
            broker.more |= ONE_REPLICA
        cluster.start(*cluster.processes.brokers)
        cluster.tool("topics", "--create", "--topic", "orders")
        assert len(partition_of(cluster, "orders")["replicas"]) == count

        Records(cluster).produce("orders", count=1)
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "payer", "log_level": 0})
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        producer.produce("orders", b"committed")
        producer.commit_transaction(WAIT_S)
        group = ("--group", "readers", "--isolation-level", "read_committed", "--from-beginning")
        read = cluster.tool("console-consumer", "--topic", "orders", *group, "--max-messages", "2")
        assert read.splitlines()[-2:] == ["orders 0", "committed"]
        commit_offset(cluster, "orders")
        processes.kill_all(cluster.processes.brokers.values())


@BEFORE_RELEASE
@pytest.mark.parametrize("version", [OLDEST, *BETWEEN, NEWEST])
def test_only_newer_brokers_leave_the_factor_of_an_automatic_topic_to_the_nodes(kafka_tools, tmp_path, version):
    with files_for(2).running([version] * 2, tmp_path, kafka_tools) as cluster:
        cluster.start(11, 12)
        Records(cluster).produce("automatic", count=1)
        leaves_it = parse_release(version) >= parse_release("4.3")
        assert len(partition_of(cluster, "automatic")["replicas"]) == (2 if leaves_it else 1)
        processes.kill_all(cluster.processes.brokers.values())


@BEFORE_RELEASE
def test_a_higher_min_isr_in_the_brokers_files_is_reported_until_it_is_stored(kafka_tools, tmp_path):
    with ShortFiles().running([NEWEST], tmp_path, kafka_tools) as cluster:
        cluster.broker(11).more["min.insync.replicas"] = "3"
        cluster.start(11)
        brokers = "--bootstrap-server", cluster.bootstrap
        assert re.search("2 instead of 3 on broker 11", check(*brokers)["file_min_isr_overridden"]["consequence"])
        cluster.ask("CONFIG SET broker/ min.insync.replicas=3")
        eventually(lambda: "file_min_isr_overridden" not in check(*brokers))
