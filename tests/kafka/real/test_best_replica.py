"""Real brokers say what their replicas have, and the election that EXPLAIN advises keeps the records."""

import re
import subprocess
from contextlib import ExitStack
from functools import partial

import pytest

from tests.kafka.lab.cluster import SESSION_MS, running_cluster
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.lab.broker.wire import free_ports
from tests.support.diverged_logs import AUTHORIZER, DivergedLogs, command_for, elect_with_yakt, explain_at
from tests.support.polling import eventually
from yakt.lab.broker.authorizer import rules_of, with_authorizer

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def use_kafkas_controller(cluster, directory, stack):
    port = free_ports(1)
    controller = KafkaController(
        id=1,
        port=port,
        voters=[f"1@127.0.0.1:{port}"],
        data=directory / "kafka",
        release=cluster.releases[-1],
        log_path=directory / "kafka.log",
        report=print,
        more={**AUTHORIZER, "broker.session.timeout.ms": str(SESSION_MS)},
    )
    controller.format(cluster.tools(), cluster.broker(11).cluster_id)
    log = stack.enter_context(controller.log_path.open("w"))
    process = stack.enter_context(subprocess.Popen(controller.command(), stdout=log, stderr=log))
    stack.callback(process.kill)
    for broker in cluster.processes.brokers.values():
        broker.voters = controller.voters


def elect_with_kafka(cluster, text):
    assert "only while broker 11 is fenced" in text
    if cluster.broker(11).state != "down":
        cluster.terminate(11)
    program, *words = command_for("Kafka", text).replace("BROKER", cluster.broker(12).address).split()
    cluster.tools()(program.removeprefix("kafka-").removesuffix(".sh"), *words)


@pytest.mark.parametrize(
    ("controllers", "releases"),
    [
        ("YAKt", [OLDEST, NEWEST, NEWEST]),
        ("YAKt", [NEWEST, OLDEST, NEWEST]),
        ("Kafka", [NEWEST] * 3),
        ("Kafka", [OLDEST] * 3),
    ],
)
@BEFORE_RELEASE
def test_the_advised_election_keeps_the_acknowledged_records(kafka_tools, tmp_path, controllers, releases):
    async def start(*broker_ids):
        for broker_id in broker_ids:
            cluster.processes.start(broker_id)
        await cluster.processes.wait_serving(*broker_ids)

    def configure(config):
        return with_authorizer([config], rules_of(AUTHORIZER))[0]

    running = running_cluster(releases, tmp_path, kafka_tools, configure, has_brokers_up=False)
    with ExitStack() as stack, running as cluster:
        brokers = cluster.processes.brokers
        for broker in brokers.values():
            broker.more = {**broker.more, **AUTHORIZER}
            broker.log_dirs = 1
        elect = partial(elect_with_yakt, str(cluster.processes.node(1).line_address))
        if controllers == "Kafka":
            use_kafkas_controller(cluster, tmp_path, stack)
            elect = partial(elect_with_kafka, cluster)
        cluster.call(start, *brokers)
        addresses = {broker.id: broker.address for broker in brokers.values()}
        logs = DivergedLogs(addresses, cluster.pause, partial(cluster.call, start))
        logs.create()
        cluster.kill(13)
        logs.check_permissions()
        logs.follow_advice(elect)


@BEFORE_RELEASE
def test_the_advised_order_keeps_the_records_that_the_last_eligible_replica_has_lost(kafka_tools, tmp_path):
    with running_cluster([NEWEST] * 3, tmp_path, kafka_tools) as cluster:

        def wait_isr(*members):
            return cluster.wait("TOPIC SHOW orders", lambda rows: {*rows[0]["isr"]} == {*members})[0]

        cluster.store_min_isr()
        cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.ask("TOPIC CREATE orders assignment=[[11,12,13]]")
        cluster.ask("CONFIG SET topic/orders min.insync.replicas=2")
        records = Records(cluster)
        records.produce("orders")
        [segment] = segments_of(cluster.broker(11), "orders")
        flushed = segment.read_bytes()
        cluster.pause(12)
        wait_isr(11, 13)
        records.produce("orders")
        cluster.kill(13)
        wait_isr(11)
        cluster.kill(11)
        segment.write_bytes(flushed)
        wait_isr()

        text = "\n".join(row.pairs["text"] for row in cluster.ask("EXPLAIN orders:0").rows)
        print(text)
        *others, last = map(
            int, re.search(r"bring back brokers (\d+) and (\d+);.*then start broker (\d+)", text).groups()
        )
        cluster.start(*others)
        assert list(wait_isr()["elr"]) == [last]
        text = eventually(
            lambda: explain_at(cluster.broker(13).address, "orders"), lambda text: text.count("is unknown") == 1
        )
        print(text)
        elect_with_yakt(str(cluster.processes.node(1).line_address), text)
        cluster.start(last)
        wait_isr(11, 12, 13)
        assert records.read("orders") == records.acknowledged["orders"]


def boot_disconnected_and_stop(cluster, broker):
    """All other processes are suspended, so nothing answers the broker's attempts to register."""

    async def launch():
        cluster.processes.start(broker.id)

    def count_attempts():
        return broker.log_path.read_text().count("Unable to register the broker")

    others = {*cluster.processes.nodes, *cluster.processes.brokers} - {broker.id}
    for process_id in others:
        cluster.pause(process_id)
    earlier_attempts = count_attempts()
    cluster.call(launch)
    eventually(lambda: count_attempts() >= earlier_attempts + 3)
    cluster.terminate(broker.id)
    cluster.start(*others)


@BEFORE_RELEASE
def test_a_disconnected_boot_keeps_the_records_that_only_the_last_leader_has(kafka_tools, tmp_path):
    with running_cluster([NEWEST] * 2, tmp_path, kafka_tools) as cluster:

        def wait_isr(*members):
            cluster.wait("TOPIC SHOW orders", lambda rows: {*rows[0]["isr"]} == {*members})

        cluster.ask("TOPIC CREATE orders assignment=[[11,12]]")
        records = Records(cluster)
        records.produce("orders")
        replicated = list(records.acknowledged["orders"])
        cluster.kill(12)
        wait_isr(11)
        records.produce("orders")
        last_record = records.acknowledged["orders"][-1]
        cluster.kill(11)
        [segment] = segments_of(cluster.broker(11), "orders")
        flushed = segment.read_bytes()
        assert last_record in flushed

        cluster.start(12)
        text = eventually(lambda: explain_at(cluster.broker(12).address, "orders"), lambda text: "unclean" in text)
        elect_with_yakt(str(cluster.processes.node(1).line_address), text)
        records.wait_for_leader("orders", 12)
        boot_disconnected_and_stop(cluster, cluster.broker(11))
        assert segment.read_bytes() == flushed

        # The connected start deletes those records, so the manual's copy has to precede it.
        cluster.start(11)
        wait_isr(11, 12)
        assert last_record not in segment.read_bytes()
        assert records.read("orders") == replicated
