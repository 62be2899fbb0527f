"""Real brokers start again within their old sessions, as containers do, or beside a broker with the same id.

Such a process acts on the metadata before it can register, unless its metadata log is empty: then it gets no metadata.
The sessions here outlast any start of Java, and the tests end them once the new process has acted, or waits.
"""

import os
import re
import shutil
from contextlib import contextmanager

import attrs
import pytest
import trio
from confluent_kafka import Producer

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.kafka.real.advice import explain, type_the_only_write, wait_for_isr
from tests.support.polling import HANGS_S, eventually
from yakt.ids import format_uuid
from yakt.logfiles.state import load_image
from yakt.storage.format import LOG_DIRECTORY

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

SESSION_MS = 600_000
REFUSED = "STALE_BROKER_EPOCH"
ELR = "FEATURE SET metadata.version=25 eligible.leader.replicas.version=1"


@contextmanager
def started(
    kafka_tools, directory, release, *, detects_crashes, has_elr=False, log_dirs=1, brokers=2, is_dynamic=False
):
    """Crash detection fences at most half of the brokers, so it needs broker 13 as a bystander."""

    def configure(config):
        settings = {"broker_session_timeout_ms": SESSION_MS, "detect_broker_crashes": detects_crashes}
        return attrs.evolve(config, controller=attrs.evolve(config.controller, **settings))

    releases = [release] * (3 if detects_crashes else brokers)
    with running_cluster(releases, directory, kafka_tools, configure, has_brokers_up=False) as cluster:
        if has_elr:
            cluster.ask(ELR)
        if is_dynamic:
            cluster.ask("FEATURE SET kraft.version=1")
        for broker in cluster.processes.brokers.values():
            if is_dynamic:  # Such a broker learns from the metadata log where to register.
                broker.more["controller.quorum.voters"] = ""
                broker.more["controller.quorum.bootstrap.servers"] = cluster.controllers
            broker.log_dirs = log_dirs
            broker.more["initial.broker.registration.timeout.ms"] = str(SESSION_MS)
        cluster.start(*cluster.processes.brokers)
        yield cluster


def launch(cluster, process_id):
    """Start a process, and return a function that reads what it has logged since."""
    path = cluster.processes.process(process_id).log_path
    size = path.stat().st_size if path.exists() else 0

    async def start():
        cluster.processes.start(process_id)
        await trio.lowlevel.checkpoint()

    cluster.call(start)
    return lambda: path.read_bytes()[size:].decode(errors="replace") if path.exists() else ""


def fail_over(cluster):
    leader = cluster.leader()
    cluster.kill(leader)
    assert cluster.leader() != leader
    cluster.start(leader)


def epoch_of(cluster, broker_id):
    return cluster.ask(f"BROKER SHOW {broker_id}").rows[0].pairs["epoch"]


def leader_of(cluster, topic):
    return cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["leader"]


def directories_of(cluster, broker_id):
    """By topic, the directory that the metadata names for the broker's replica. Internal topics are left out."""
    image = load_image(cluster.processes.node(cluster.leader()).config.node.data)
    rows = [row for row in image.partitions.of_broker(broker_id) if not row.topic.startswith("__")]
    return {row.topic: format_uuid(row.directory_on(broker_id)) for row in rows}


def wait_for_reports(cluster, broker_id):
    """Wait until the metadata names one of the broker's own directories for each of its replicas."""
    own = "".join((directory / "meta.properties").read_text() for directory in cluster.broker(broker_id).data)
    eventually(lambda: all(directory in own for directory in directories_of(cluster, broker_id).values()))


def is_withheld(cluster, broker_id):
    logs = (node.log_path.read_text().splitlines() for node in cluster.processes.nodes.values())
    has_waited = any("gets no metadata" in line and f"broker={broker_id} " in line for log in logs for line in log)
    return has_waited and "refused with DUPLICATE_BROKER" in " ".join(explain(cluster, f"broker/{broker_id}"))


def restart_at_once(cluster, broker_id, damage, *, will_report=True, failover=None):
    """Kill a broker, and start it with a damaged disk. `failover` is "before" or "after" the new process has acted."""
    broker = cluster.broker(broker_id)
    wait_for_reports(cluster, broker_id)
    old_epoch = epoch_of(cluster, broker_id)
    old_directories = directories_of(cluster, broker_id)
    cluster.kill(broker_id)
    damage(broker)
    if failover == "before":
        fail_over(cluster)
    has_metadata = (broker.data[0] / LOG_DIRECTORY).exists()
    logged = launch(cluster, broker_id)

    def has_acted():
        if epoch_of(cluster, broker_id) != old_epoch:
            return True  # Crash detection has ended the old session.
        if not has_metadata:
            return is_withheld(cluster, broker_id)
        if will_report:
            return REFUSED in logged() or directories_of(cluster, broker_id) != old_directories
        return re.search(r"Loaded \d+ logs", logged())

    eventually(has_acted)
    if failover == "after":
        fail_over(cluster)
    if epoch_of(cluster, broker_id) == old_epoch:
        cluster.ask(f"BROKER FENCE {broker_id}")
    cluster.call(cluster.processes.wait_serving, broker_id)


def empty_all_disks(broker):
    for directory in broker.data:
        shutil.rmtree(directory)


def empty_all_but_the_metadata(broker):
    """As if the metadata log were on a disk of its own."""
    kept = (broker.data[0] / LOG_DIRECTORY).rename(broker.directory / "kept-metadata")
    empty_all_disks(broker)
    broker.data[0].mkdir()
    kept.rename(broker.data[0] / LOG_DIRECTORY)


def remove_second_disk(broker):
    shutil.rmtree(broker.data[1])
    broker.log_dirs = 1


def recreate_meta_properties(broker):
    for directory in broker.data:
        file = directory / "meta.properties"
        file.write_text(re.sub("directory.id=.*", f"directory.id=A{format_uuid(os.urandom(16))[1:]}", file.read_text()))


def is_marked(cluster, topic):
    return any("new directory id" in line for line in explain(cluster, f"{topic}:0"))


def bring_back(cluster, topic):
    """Do what EXPLAIN advises if the partition waits for the operator, and wait until both replicas are in sync."""
    eventually(lambda: leader_of(cluster, topic) not in (None, -1) or is_marked(cluster, topic))
    if leader_of(cluster, topic) in (None, -1):
        assert type_the_only_write(cluster, f"{topic}:0") == f"Type: PARTITION LEADER {topic}:0 to=12 unclean=true"
    wait_for_isr(cluster, topic, 11, 12)


def assert_all_records_remain(cluster, records, *topics):
    read = {topic: records.read(topic) for topic in topics}
    counts = {topic: f"{len(read[topic])} of {len(records.acknowledged[topic])}" for topic in topics}
    print("records:", counts)
    assert read == {topic: records.acknowledged[topic] for topic in topics}, counts


def case(release, **options):
    return pytest.param(release, options, id=" ".join([release, *(f"{k}={v}" for k, v in options.items())]))


@pytest.mark.parametrize(
    ("release", "options"),
    [
        case(NEWEST, log_dirs=2),
        case(NEWEST, has_elr=True, failover="before"),
        case(NEWEST, has_elr=True, failover="before", keeps_metadata=True),
        case(NEWEST, failover="after"),
        case(NEWEST, failover="after", keeps_metadata=True),
        case(NEWEST, detects_crashes=True),
        case(NEWEST, is_dynamic=True),
        case(OLDEST),
        case(OLDEST, is_dynamic=True, failover="after"),
        case(OLDEST, keeps_metadata=True),
        case(OLDEST, failover="after", log_dirs=2),
        case(OLDEST, detects_crashes=True, failover="before"),
    ],
)
def test_the_last_in_sync_replica_that_restarts_at_once_without_its_disk_deletes_no_record(
    kafka_tools, tmp_path, release, options
):
    """With two log directories, the broker loses only one, and creates the empty replica in the other."""
    options = {"detects_crashes": False, **options}
    failover = options.pop("failover", None)
    empty_disks = empty_all_but_the_metadata if options.pop("keeps_metadata", False) else empty_all_disks
    with started(kafka_tools, tmp_path, release, **options) as cluster:
        topics = ("first", "second")
        for topic in topics:
            cluster.ask(f"TOPIC CREATE {topic} assignment=[[11,12]] config.min.insync.replicas=1")
        records = Records(cluster)
        records.produce(*topics, count=500)
        cluster.terminate(12)

        has_two_disks = len(cluster.broker(11).data) == 2
        assert not has_two_disks or list(cluster.broker(11).data[1].glob("*-0/*.log"))
        restart_at_once(cluster, 11, remove_second_disk if has_two_disks else empty_disks, failover=failover)
        cluster.start(12)
        for topic in topics:
            bring_back(cluster, topic)
        assert_all_records_remain(cluster, records, *topics)


def give_id(process, broker_id, directory):
    """Give a process another broker's id, and an empty disk. It keeps its own port."""
    process.directory = directory
    process.data[0].mkdir(parents=True)
    identity = f"version=1\nnode.id={broker_id}\ncluster.id={process.cluster_id}\n"
    (process.data[0] / "meta.properties").write_text(identity)
    process.more["node.id"] = str(broker_id)


def try_to_produce(cluster, topic):
    """The records that the leader acknowledges within its timeout for replication."""
    settings = {"acks": "all", "request.timeout.ms": 2000, "retries": 0, "log_level": 0}
    producer = Producer({"bootstrap.servers": cluster.broker(leader_of(cluster, topic)).address, **settings})
    acknowledged = []
    for number in range(40):
        producer.produce(topic, f"late {number}", on_delivery=lambda error, sent: error or acknowledged.append(sent))
    assert producer.flush(HANGS_S) == 0
    return [sent.value() for sent in acknowledged]


@pytest.mark.parametrize("release", [NEWEST, OLDEST])
def test_no_record_is_acknowledged_that_only_a_process_with_a_followers_id_has_copied(kafka_tools, tmp_path, release):
    with started(kafka_tools, tmp_path, release, detects_crashes=False, brokers=3) as cluster:
        cluster.terminate(13)
        cluster.ask("TOPIC CREATE t assignment=[[11,12]] config.min.insync.replicas=2")
        records = Records(cluster)
        records.produce("t")
        copy = cluster.broker(13)
        give_id(copy, 12, tmp_path / "copy")
        launch(cluster, 13)
        eventually(lambda: is_withheld(cluster, 12) or any(path.stat().st_size for path in segments_of(copy, "t")))

        # The follower's waiting fetch would bring it the first of these records while it is paused.
        cluster.pause(12)
        records.produce("t", count=1, acks="1")
        assert try_to_produce(cluster, "t") == []
        assert segments_of(copy, "t") == []


@pytest.mark.parametrize("release", [NEWEST, OLDEST])
def test_a_replica_that_has_caught_up_on_a_new_disk_leads_while_its_broker_pauses_its_reports(
    kafka_tools, tmp_path, release
):
    with started(kafka_tools, tmp_path, release, detects_crashes=False) as cluster:
        cluster.ask("TOPIC CREATE t assignment=[[12,11]] config.min.insync.replicas=2")
        records = Records(cluster)
        records.produce("t")
        wait_for_reports(cluster, 11)
        cluster.kill(11)
        broker = cluster.broker(11)
        empty_all_but_the_metadata(broker)
        broker.more["broker.session.timeout.ms"] = "1000"  # This limits the pause between its registrations.
        broker.more["broker.heartbeat.interval.ms"] = "200"
        logged = launch(cluster, 11)

        # The pause starts at 0.1 s and doubles, so it has now reached its 10 s.
        eventually(lambda: logged().count(REFUSED) >= 8)
        cluster.ask("BROKER FENCE 11")
        wait_for_isr(cluster, "t", 11, 12)
        cluster.kill(12)
        cluster.ask("BROKER FENCE 12")
        assert leader_of(cluster, "t") == 11
        assert (
            "report of its log directories was refused" in cluster.processes.node(cluster.leader()).log_path.read_text()
        )

        cluster.start(12)
        wait_for_isr(cluster, "t", 11, 12)
        assert_all_records_remain(cluster, records, "t")


@pytest.mark.parametrize("release", [NEWEST, OLDEST])
def test_a_process_with_a_copied_id_leaves_the_partitions_of_the_healthy_broker_alone(kafka_tools, tmp_path, release):
    with started(kafka_tools, tmp_path, release, detects_crashes=False) as cluster:
        cluster.ask("TOPIC CREATE shared assignment=[[11,12]]")
        cluster.ask("TOPIC CREATE last assignment=[[11,12]] config.min.insync.replicas=1")
        records = Records(cluster)
        records.produce("shared", "last")
        wait_for_reports(cluster, 11)
        cluster.terminate(12)
        before = cluster.ask("PARTITION LIST").rows

        copy = cluster.broker(12)
        metadata_log = copy.data[0] / LOG_DIRECTORY
        give_id(copy, 11, tmp_path / "copy")
        shutil.copytree(metadata_log, copy.data[0] / LOG_DIRECTORY)  # Without one, it would get no metadata.
        logged = launch(cluster, 12)

        def wait_for_a_report():
            known = logged().count(REFUSED)
            eventually(lambda: logged().count(REFUSED) > known or cluster.ask("PARTITION LIST").rows != before)
            assert cluster.ask("PARTITION LIST").rows == before

        wait_for_a_report()
        fail_over(cluster)
        wait_for_a_report()

        # This is the advice of EXPLAIN, and then the real broker 12 returns.
        eventually(lambda: "Stop the refused process now" in " ".join(explain(cluster, "broker/11")))
        cluster.kill(12)
        copy.directory = tmp_path
        del copy.more["node.id"]
        cluster.start(12)
        records.produce("shared", "last")
        wait_for_isr(cluster, "last", 11, 12)
        assert_all_records_remain(cluster, records, "shared", "last")


def lose_unflushed_records(topic, flushed_bytes):
    def damage(broker):
        [segment] = segments_of(broker, topic)
        os.truncate(segment, flushed_bytes)

    return damage


def produce_with_a_tail(cluster, records, topic):
    """Write records, and return the damage by which broker 11 loses the second half, as when its power fails."""
    records.produce(topic)
    [segment] = segments_of(cluster.broker(11), topic)
    flushed_bytes = segment.stat().st_size
    records.produce(topic)
    return lose_unflushed_records(topic, flushed_bytes)


@pytest.mark.parametrize("detects_crashes", [False, True])
def test_one_damaged_replica_loses_no_record_although_its_broker_restarts_at_once(
    kafka_tools, tmp_path, detects_crashes
):
    """The promise of lost-records.md, for a leader with an in-sync follower and for one with an eligible replica."""
    with started(kafka_tools, tmp_path, NEWEST, detects_crashes=detects_crashes, has_elr=True) as cluster:
        cluster.ask("TOPIC CREATE t assignment=[[11,12]] config.min.insync.replicas=2")
        records = Records(cluster)
        for is_follower_stopped in (False, True):
            for loses_disk in (False, True):
                if leader_of(cluster, "t") != 11:
                    cluster.ask("PARTITION LEADER t:0 to=11")
                records.wait_for_leader("t", 11)
                lose_tail = produce_with_a_tail(cluster, records, "t")
                if is_follower_stopped:
                    cluster.terminate(12)
                restart_at_once(cluster, 11, empty_all_disks if loses_disk else lose_tail, will_report=loses_disk)
                if is_follower_stopped:
                    cluster.start(12)
                wait_for_isr(cluster, "t", 11, 12)
                assert_all_records_remain(cluster, records, "t")


@pytest.mark.parametrize("detects_crashes", [False, True])
@pytest.mark.parametrize("release", [NEWEST, OLDEST])
def test_the_rules_for_new_directory_ids_hold_for_brokers_that_restart_at_once(
    kafka_tools, tmp_path, release, detects_crashes
):
    """The promises of partitions.md: for an unclean election, a single replica, an intact disk and ephemeral disks."""
    with started(kafka_tools, tmp_path, release, detects_crashes=detects_crashes) as cluster:
        cluster.ask("TOPIC CREATE t assignment=[[11,12]] config.min.insync.replicas=1")
        cluster.ask("CONFIG SET topic/t unclean.leader.election.enable=true")
        cluster.ask("TOPIC CREATE single assignment=[[11]]")
        records = Records(cluster)
        records.produce("t", "single")

        cluster.terminate(12)
        restart_at_once(cluster, 11, recreate_meta_properties)
        assert_all_records_remain(cluster, records, "single")
        assert leader_of(cluster, "t") in (None, -1)
        cluster.start(12)
        wait_for_isr(cluster, "t", 11, 12)
        assert_all_records_remain(cluster, records, "t")

        cluster.terminate(12)
        restart_at_once(cluster, 11, empty_all_disks)
        records.acknowledged["single"].clear()
        records.produce("single")
        cluster.start(12)
        wait_for_isr(cluster, "t", 11, 12)
        assert_all_records_remain(cluster, records, "t", "single")

        cluster.terminate(12)
        empty_all_disks(cluster.broker(12))
        restart_at_once(cluster, 11, empty_all_disks)
        cluster.start(12)
        wait_for_isr(cluster, "t", 11, 12)
        records.acknowledged["t"].clear()
        records.produce("t")
        assert_all_records_remain(cluster, records, "t")


@pytest.mark.parametrize("detects_crashes", [False, True])
def test_a_leader_that_is_back_at_once_after_a_power_loss_does_not_replace_an_intact_replica_with_a_new_id(
    kafka_tools, tmp_path, detects_crashes
):
    with started(kafka_tools, tmp_path, NEWEST, detects_crashes=detects_crashes, has_elr=True) as cluster:
        cluster.ask("TOPIC CREATE t assignment=[[11,12]] config.min.insync.replicas=2")
        records = Records(cluster)
        lose_tail = produce_with_a_tail(cluster, records, "t")
        cluster.terminate(12)
        recreate_meta_properties(cluster.broker(12))
        restart_at_once(cluster, 11, lose_tail, will_report=False)
        cluster.start(12)
        eventually(lambda: is_marked(cluster, "t"))
        assert leader_of(cluster, "t") in (None, -1)
        cluster.ask("PARTITION LEADER t:0 to=12 unclean=true")
        wait_for_isr(cluster, "t", 11, 12)
        assert_all_records_remain(cluster, records, "t")
