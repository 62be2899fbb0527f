"""With the policies of the manual, Kafka's tools cannot destroy a topic, and all that a cluster needs still works."""

import json
from contextlib import closing

import confluent_kafka
import pytest

from tests.kafka.lab.cluster import WAIT_S, running_cluster
from tests.kafka.lab.records import RECORDS, Records
from tests.kafka.lab.releases import SHARED
from tests.kafka.real.advice import wait_for_isr
from tests.kafka.real.restoring import NODES, restore
from tests.ops.roll.rolls import Rolls
from tests.support.cluster import steady
from tests.support.policies import policies_of
from yakt import cli
from yakt.lab.dev.configs import with_policies

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
TOPIC = "payments.eu"
BROKERS = (11, 12, 13)


@pytest.fixture(scope="module")
def guarded(kafka_tools, tmp_path_factory):
    def configure(config):
        return with_policies([steady(config)], policies_of())[0]

    with running_cluster(SHARED, tmp_path_factory.mktemp("policies"), kafka_tools, configure) as cluster:
        cluster.tool("topics", "--create", "--topic", TOPIC, "--replica-assignment", "11:12:13")
        records = Records(cluster)
        records.produce(TOPIC)
        yield cluster
        assert records.read(TOPIC) == records.acknowledged[TOPIC]


def refusal(cluster, tool, words):
    said = cluster.tools().run(tool, "--bootstrap-server", cluster.bootstrap, *words.split())
    print(f"$ kafka-{tool}.sh {words}\n{said.out}")
    assert said.status != 0
    return said.out + said.err


@pytest.mark.parametrize(
    ("tool", "words", "rule"),
    [
        ("topics", f"--delete --topic {TOPIC}", "1 (protected)"),
        ("topics", f"--alter --topic {TOPIC} --partitions 2", "1 (protected)"),
        ("topics", "--create --topic single --replication-factor 1", "2 (min_replication)"),
        ("configs", f"--alter --topic {TOPIC} --add-config retention.ms=1", "1 (protected)"),
        ("configs", "--alter --broker-defaults --add-config log.retention.ms=1", "1 (protected)"),
        ("configs", "--alter --broker 11 --add-config unclean.leader.election.enable=true", "2 (configs)"),
    ],
)
def test_kafkas_tools_are_refused_with_the_rule(guarded, tool, words, rule):
    assert f"Topic policy {rule}" in refusal(guarded, tool, words)


def test_groups_and_transactions_create_their_internal_topics(guarded):
    settings = {"bootstrap.servers": guarded.bootstrap, "log_level": 0}
    guarded.ask("TOPIC CREATE copies replication=3")
    producer = confluent_kafka.Producer({**settings, "transactional.id": "copier"})
    reading = {**settings, "group.id": "copier", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    with closing(confluent_kafka.Consumer(reading)) as consumer:
        consumer.subscribe([TOPIC])
        messages = consumer.consume(RECORDS, WAIT_S)
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        for message in messages:
            producer.produce("copies", message.value())
        positions = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata(), WAIT_S)
        producer.commit_transaction(WAIT_S)
        assert consumer.committed(positions, WAIT_S)[0].offset == RECORDS
    assert "cannot be deleted" in refusal(guarded, "topics", "--delete --topic __consumer_offsets")


def test_reassign_moves_an_older_topic_reports_a_violation_and_leaves_no_throttle(guarded, tmp_path, capsys):
    targets = {"payments.old": [11, 13], "payments.less": [13]}
    for topic in targets:
        guarded.ask(f"TOPIC CREATE {topic} assignment=[[11,12]] config.min.insync.replicas=1 override-policy=true")
    Records(guarded).produce(*targets)
    plan = tmp_path / "plan.json"
    entries = [{"topic": topic, "partition": 0, "replicas": replicas} for topic, replicas in targets.items()]
    plan.write_text(json.dumps({"version": 1, "partitions": entries}))
    assert (
        cli.main(["reassign", "apply", str(plan), "--throttle", "50MiB", "--bootstrap-server", guarded.bootstrap]) == 5
    )
    printed = capsys.readouterr().out
    assert printed.index("at least 3, not 1") < printed.index("done=1")
    wait_for_isr(guarded, "payments.old", 11, 13)
    for entity in (*(f"topic/{topic}" for topic in targets), *(f"broker/{one}" for one in BROKERS)):
        assert "throttled" not in str(guarded.ask(f"CONFIG GET {entity}").rows)


def test_a_failure_a_roll_and_a_restore_work_and_the_topic_stays_protected(guarded, tmp_path):
    guarded.kill(11)
    wait_for_isr(guarded, TOPIC, 12, 13)
    guarded.start(11)
    wait_for_isr(guarded, TOPIC, *BROKERS)

    def restart(broker_id):
        guarded.terminate(broker_id)
        guarded.start(broker_id)

    with Rolls(tmp_path, BROKERS, "--bootstrap-server", guarded.bootstrap, "--only", "brokers") as rolls:
        assert rolls.run(restart, "--canary", "1") == 0, rolls.errors

    backup = str(tmp_path / "backup")
    assert cli.main(["snapshot", "save", backup, "--server", str(guarded.processes.node(1).line_address)]) == 0
    for node_id in NODES:
        guarded.kill(node_id)
    restore(guarded, [backup, "--backup-alone"], tmp_path)
    assert "cannot be deleted" in refusal(guarded, "topics", f"--delete --topic {TOPIC}")
