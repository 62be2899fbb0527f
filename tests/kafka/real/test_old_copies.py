"""The nodes start on old copies of their directories, and their brokers lose no record."""

import json
import shutil

import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.records import Records
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.trimming import fill_until_trimmed, with_small_log
from tests.kafka.real.restoring import BROKERS, NODES, restore
from tests.support.polling import eventually
from yakt import cli
from yakt.ops.backup.backup_file import read_backup
from yakt.storage import format as fmt

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]


def directories(cluster, process_ids):
    for process_id in process_ids:
        if process_id in NODES:
            yield cluster.processes.node(process_id).config.node.data
        else:
            yield from cluster.broker(process_id).data


def stop(cluster, *process_ids):
    for process_id in process_ids:
        cluster.kill(process_id)


def copy_disks(cluster, name, *process_ids):
    for directory in directories(cluster, process_ids):
        shutil.copytree(directory, f"{directory}.{name}")


def return_to(cluster, name, *process_ids):
    for directory in directories(cluster, process_ids):
        shutil.rmtree(directory)
        shutil.copytree(f"{directory}.{name}", directory)


def take_snapshots(cluster, *process_ids):
    """Copy the directories of running processes at one moment, as snapshots of their volumes would."""
    for process_id in process_ids:
        cluster.pause(process_id)
    copy_disks(cluster, "snapshot", *process_ids)
    cluster.start(*process_ids)


def most_recent_log(cluster):
    logs = [*directories(cluster, NODES), *(broker.data[0] for broker in cluster.processes.brokers.values())]
    return max(logs, key=lambda directory: read_backup(directory).snapshot_id)


def launch(cluster, broker_id):
    """Start a broker that will not get to serve."""

    async def start():
        cluster.processes.start(broker_id)

    cluster.call(start)


def create(cluster, records, topic, *replicas):
    cluster.ask(f"TOPIC CREATE {topic} assignment=[[{','.join(map(str, replicas))}]] config.min.insync.replicas=1")
    records.produce(topic, count=1000)


def log_end(cluster, broker_id):
    """What `yakt snapshot verify` shows."""
    return read_backup(cluster.broker(broker_id).data[0]).snapshot_id


def wait_until_refused(cluster, broker_id):
    """Wait until the leader has refused the broker once more."""
    log = cluster.processes.node(cluster.leader()).log_path
    start = len(log.read_text())
    eventually(lambda: f"broker {broker_id} has metadata" in log.read_text()[start:], within_s=WAIT_S)


def assert_everything_is_served(cluster, records):
    # A new topic shows that a broker follows the nodes again.
    for broker_id in cluster.processes.brokers:
        cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: not rows[0]["fenced"])
        create(cluster, records, f"later-{broker_id}", broker_id)
    assert {topic: records.read(topic) for topic in records.acknowledged} == records.acknowledged
    assert "broker_other_lineage" not in cluster.ask("HEALTH").pairs.get("codes", ())


@pytest.mark.parametrize(("release", "cure"), [(NEWEST, "restore"), (OLDEST, "real disks")])
def test_a_broker_stays_refused_until_the_advice_is_followed(kafka_tools, tmp_path, release, cure):
    with running_cluster([release], tmp_path, kafka_tools, with_small_log) as cluster:
        records = Records(cluster)
        create(cluster, records, "early", 11)
        stop(cluster, *NODES)
        copy_disks(cluster, "old", *NODES)
        cluster.start(*NODES)
        cluster.wait("BROKER SHOW 11", lambda rows: not rows[0]["fenced"])
        cluster.ask("TOPIC CREATE padding partitions=20")  # An idle cluster takes long to write so many records.
        create(cluster, records, "orders", 11)

        # Node 3 does not see the broker until the log has passed the broker's offset, and is trimmed there.
        stop(cluster, *NODES)
        copy_disks(cluster, "real", *NODES)
        return_to(cluster, "old", *NODES)
        cluster.start(1, 2)
        wait_until_refused(cluster, 11)
        end = log_end(cluster, 11)
        cluster.pause(11)
        cluster.start(3)
        cluster.call(fill_until_trimmed, cluster, end.offset)
        third = cluster.processes.node(3)
        eventually((third.config.node.data / fmt.FOREIGN_LOGS).exists)
        assert cluster.ask("STATUS").pairs["log_start"] > end.offset
        assert "broker 11 has metadata" not in third.log_path.read_text()

        stop(cluster, cluster.leader())
        if cluster.leader() != 3 and third.state != "down":
            cluster.ask("QUORUM TRANSFER to=3")
        launch(cluster, 11)
        wait_until_refused(cluster, 11)

        stop(cluster, 11, *(node.id for node in cluster.processes.nodes.values() if node.state != "down"))
        cluster.start(*NODES)
        cluster.broker(11).more["initial.broker.registration.timeout.ms"] = "600000"
        launch(cluster, 11)
        wait_until_refused(cluster, 11)
        assert log_end(cluster, 11) == end

        stop(cluster, *NODES)
        if cure == "restore":
            restore(cluster, [str(cluster.broker(11).data[0])], tmp_path)
        else:
            return_to(cluster, "real", *NODES)
            cluster.start(*NODES)
        cluster.call(cluster.processes.wait_serving, 11)
        assert_everything_is_served(cluster, records)


@pytest.mark.parametrize("was_started", [False, True])
def test_a_cluster_returns_from_volume_snapshots_of_different_ages(kafka_tools, tmp_path, was_started):
    """The snapshot of broker 11 is older than those of the nodes, and that of broker 12 is newer."""
    with running_cluster([NEWEST] * 2, tmp_path, kafka_tools) as cluster:
        records = Records(cluster)
        create(cluster, records, "on-both", 11, 12)
        create(cluster, records, "on-11", 11)
        take_snapshots(cluster, 11)
        take_snapshots(cluster, *NODES)
        create(cluster, records, "on-12", 12)
        take_snapshots(cluster, 12)
        stop(cluster, *NODES, *BROKERS)
        return_to(cluster, "snapshot", *NODES, *BROKERS)

        if was_started:
            cluster.start(*NODES, 11)
            launch(cluster, 12)
            wait_until_refused(cluster, 12)
            stop(cluster, 12, *NODES)
            assert log_end(cluster, 11) > log_end(cluster, 12), "this is why only refused brokers are compared"
            source = cluster.broker(12).data[0]
        else:
            source = most_recent_log(cluster)

        restore(cluster, [str(source)], tmp_path)
        if was_started:
            stop(cluster, 11)  # The restored metadata lacks its registration.
        cluster.start(*BROKERS)
        assert_everything_is_served(cluster, records)


def roll_back_to_differing_snapshots(cluster, records):
    """Roll all volumes back. Broker 13 has the oldest snapshot, followed by the nodes, broker 12 and broker 11.

    Each record in `records` is in at least one snapshot, but no broker has all of them.
    """
    assignments = {"led-by-11": "11,12", "led-by-12": "12,11"}
    for topic, replicas in assignments.items():
        cluster.ask(f"TOPIC CREATE {topic} assignment=[[{replicas}]] config.min.insync.replicas=2")
    create(cluster, records, "not-on-11", 13, 12)
    create(cluster, records, "out-of-sync-on-11", 13, 11)
    records.produce(*assignments)

    # Broker 11 misses records, and cannot fetch them later, because their leader is down by then.
    stop(cluster, 11)
    cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"])
    records.produce("out-of-sync-on-11")
    stop(cluster, 13)
    copy_disks(cluster, "snapshot", 13)
    cluster.start(11)
    cluster.wait("BROKER SHOW 13", lambda rows: rows[0]["fenced"])
    cluster.wait("PARTITION LIST under-replicated=true", lambda rows: all(13 in row["replicas"] for row in rows))
    cluster.ask("PARTITION ELECT topic=led-by-11")

    take_snapshots(cluster, *NODES)
    records.produce("not-on-11")
    take_snapshots(cluster, 12)
    records.produce("led-by-11", "led-by-12")
    create(cluster, records, "unknown-to-the-nodes", 12, 11)
    take_snapshots(cluster, 11)

    cluster.ask("TOPIC CREATE too-late assignment=[[11,12]]")
    Records(cluster).produce("led-by-11", "led-by-12", "too-late")
    stop(cluster, *NODES, 11, 12)
    return_to(cluster, "snapshot", *NODES, 11, 12, 13)


@pytest.mark.parametrize(("release", "has_elr"), [(NEWEST, True), (OLDEST, False)])
def test_brokers_that_start_newest_snapshot_first_keep_the_records_of_all_snapshots(
    kafka_tools, tmp_path, capsys, release, has_elr
):
    """Follows "The brokers' volumes were rolled back too" in docs/empty-disks.md."""
    with running_cluster([release] * 3, tmp_path, kafka_tools) as cluster:
        if has_elr:
            cluster.store_min_isr()
            cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        records = Records(cluster)
        roll_back_to_differing_snapshots(cluster, records)

        source = most_recent_log(cluster)
        assert source == cluster.broker(11).data[0]
        restore(cluster, [str(source)], tmp_path)
        capsys.readouterr()
        assert cli.main(["open", str(source), "partition", "list", "--under-replicated", "--json"]) == 0
        *rows, _ok = map(json.loads, capsys.readouterr().out.splitlines())
        saved_isrs = {row["topic"]: row["isr"] for row in rows}
        cluster.wait("BROKER LIST", lambda rows: all(row["fenced"] for row in rows))

        for broker_id in (11, 12, 13):
            cluster.start(broker_id)
            for row in cluster.ask(f"PARTITION LIST leaderless=true broker={broker_id}").rows:
                topic = row.pairs["topic"]
                if topic not in saved_isrs or broker_id in saved_isrs[topic]:
                    cluster.ask(f"PARTITION LEADER {topic}:0 to={broker_id} unclean=true")

        # A replica deletes the records that its leader lacks before it joins the ISR.
        cluster.wait("PARTITION LIST under-replicated=true", lambda rows: not rows)
        assert not cluster.ask("PARTITION LIST leaderless=true").rows
        assert_everything_is_served(cluster, records)
