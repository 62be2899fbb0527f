"""A real broker has deleted records too early, but must start with its data, since a partition exists only there."""

import shlex
import subprocess
from contextlib import ExitStack
from functools import partial

import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST
from tests.support import manual
from tests.support.polling import eventually
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]
DELETES_AT_ONCE = {
    "log.retention.ms": "1",
    "log.retention.check.interval.ms": "200",
    "log.initial.task.delay.ms": "0",
    "log.cleaner.enable": "false",  # Kafka logs an error if its cleaner starts during the first deletion.
}


def run_once_with_a_tiny_retention(cluster, broker_id, *topics):
    broker = cluster.broker(broker_id)
    segments = [min(segments_of(broker, topic)) for topic in topics]
    settings = broker.more
    cluster.terminate(broker_id)
    broker.more = {**settings, **DELETES_AT_ONCE}
    cluster.start(broker_id)
    eventually(lambda: not any(segment.exists() for segment in segments))
    cluster.terminate(broker_id)
    broker.more = settings


def commands_of_the_manual(cluster):
    [script] = manual.scripts("shortened-retention.md", "If a partition has no leader")
    script = script.replace("b2:9092", cluster.broker(12).address)
    script = script.replace("cluster/admin/client.properties", "/dev/null")
    return [yakt_command(*shlex.split(line)[1:]) for line in script.splitlines()]


def make_leader(cluster, records, topic):
    """Broker 11 would spread its deletions as the leader, if it still had its old replica."""
    if cluster.ask(f"TOPIC SHOW {topic}").rows[0].pairs["leader"] != 11:
        cluster.ask(f"PARTITION LEADER {topic}:0 to=11")
    records.wait_for_leader(topic, 11)


def test_the_partitions_that_are_moved_before_the_start_keep_their_records(kafka_tools, tmp_path, monkeypatch):
    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools) as cluster, ExitStack() as stack:
        # The offline partitions come first in the plan, and are more than may move at a time.
        cluster.ask("TOPIC CREATE alone assignment=[[11]] config.retention.ms=-1")
        cluster.ask("TOPIC CREATE empty assignment=[[11],[11],[11],[11],[11],[11]]")
        cluster.ask("TOPIC CREATE shared assignment=[[11,12]]")
        records = Records(cluster)
        records.produce("alone", "shared")
        run_once_with_a_tiny_retention(cluster, 11, "shared")

        monkeypatch.setenv("YAKT_SERVER", str(cluster.processes.node(1).line_address))
        plan, apply = commands_of_the_manual(cluster)
        subprocess.run(plan, cwd=tmp_path, check=True, timeout=WAIT_S)
        reassignment = stack.enter_context(subprocess.Popen(apply, cwd=tmp_path))
        stack.callback(reassignment.kill)
        cluster.wait("PARTITION LIST broker=11", lambda rows: all(row["leader"] in (None, -1) for row in rows))
        assert reassignment.poll() is None

        cluster.start(11)
        assert reassignment.wait(WAIT_S) == 0
        assert not cluster.ask("PARTITION LIST broker=11").rows
        for topic, acknowledged in records.acknowledged.items():
            assert records.read(topic) == acknowledged


def test_the_topics_that_fit_on_the_other_brokers_keep_their_records_also_after_the_rebalance(
    kafka_tools, tmp_path, monkeypatch
):
    run = partial(subprocess.run, cwd=tmp_path, check=True, timeout=WAIT_S)
    moved = ["first", "second", "third"]
    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools) as cluster, ExitStack() as stack:
        cluster.ask("TOPIC CREATE alone assignment=[[11]] config.retention.ms=-1")
        cluster.ask("TOPIC CREATE wide assignment=[[11,12,13]]")
        for topic in moved:
            cluster.ask(f"TOPIC CREATE {topic} assignment=[[11,12]]")
        records = Records(cluster)
        records.produce("alone", "wide", *moved)
        run_once_with_a_tiny_retention(cluster, 11, "wide", *moved)

        monkeypatch.setenv("YAKT_SERVER", str(cluster.processes.node(1).line_address))
        plan, apply = commands_of_the_manual(cluster)
        refused = run(plan, check=False, capture_output=True, text=True)
        assert refused.returncode == 1
        assert "wide:0 needs 3 brokers" in refused.stderr
        run([*plan, "--topics", ",".join(["alone", *moved])])
        reassignment = stack.enter_context(subprocess.Popen(apply, cwd=tmp_path))
        stack.callback(reassignment.kill)
        cluster.wait("PARTITION LIST broker=11", lambda rows: {row["topic"] for row in rows} == {"alone", "wide"})
        assert records.read("wide") == records.acknowledged["wide"]
        cluster.start(11)
        assert reassignment.wait(WAIT_S) == 5  # The drained broker is not empty, because it still has `wide`.

        run(yakt_command("reassign", "plan", "balance.json", "--balance"))
        run([word.replace("drain.json", "balance.json") for word in apply])
        returned = {row.pairs["topic"] for row in cluster.ask("PARTITION LIST broker=11").rows} & {*moved}
        assert returned
        for topic in returned:
            make_leader(cluster, records, topic)
        for topic in ("alone", *moved):
            assert records.read(topic) == records.acknowledged[topic]


def test_a_lower_replication_factor_saves_the_topics_that_are_on_all_brokers(kafka_tools, tmp_path, monkeypatch):
    run = partial(subprocess.run, cwd=tmp_path, check=True, timeout=WAIT_S)
    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools) as cluster, ExitStack() as stack:
        cluster.store_min_isr()
        cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.ask("TOPIC CREATE alone assignment=[[11]] config.retention.ms=-1")
        cluster.ask("TOPIC CREATE ahead assignment=[[11,12,13]] config.retention.ms=-1 config.min.insync.replicas=1")
        cluster.ask("TOPIC CREATE wide assignment=[[11,12,13]] config.min.insync.replicas=2")
        records = Records(cluster)
        records.produce("alone", "ahead", "wide")

        # Only broker 11 gets the last records of `ahead`. For `wide`, broker 13 stays eligible.
        cluster.terminate(12)
        cluster.terminate(13)
        records.produce("ahead")
        run_once_with_a_tiny_retention(cluster, 11, "wide")
        cluster.start(12, 13)
        cluster.wait("TOPIC SHOW wide", lambda rows: {*rows[0]["isr"]} == {12, 13})

        monkeypatch.setenv("YAKT_SERVER", str(cluster.processes.node(1).line_address))
        [script] = manual.scripts("shortened-retention.md", "Too few other brokers")
        run(["sh", "-ec", f'yakt() {{ {shlex.join(yakt_command())} "$@"; }}\n{script}'])
        assert (tmp_path / "replicas-before.txt").read_text().count("replicas=[11,12,13]") == 2
        _, apply = commands_of_the_manual(cluster)
        reassignment = stack.enter_context(subprocess.Popen(apply, cwd=tmp_path))
        stack.callback(reassignment.kill)
        cluster.wait("PARTITION LIST broker=11", lambda rows: {row["topic"] for row in rows} == {"alone", "ahead"})
        cluster.start(11)
        assert reassignment.wait(WAIT_S) == 0

        run(yakt_command("reassign", "plan", "back.json", "--replication", "3", "--topics", "ahead,wide"))
        run([word.replace("drain.json", "back.json") for word in apply])
        make_leader(cluster, records, "wide")
        for topic, acknowledged in records.acknowledged.items():
            assert records.read(topic) == acknowledged
