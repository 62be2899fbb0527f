"""KAFKA-20734 is a fault of the brokers, as the manual's table of losses says: it happens on Kafka's own controller.

Crash detection must not add a case.
"""

from functools import partial

import attrs
import pytest
import trio
from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.load import read_all
from tests.kafka.real.advice import explain, wait_for_isr
from tests.node.cluster import CLUSTER_ID
from tests.support.polling import HANGS_S, eventually, until
from tests.support.sockets import free_ports
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
in_thread = trio.to_thread.run_sync


async def abort_without_a_leader_and_then_commit(coordinator, leader, start):
    settings = {"bootstrap.servers": coordinator.address, "log_level": 0}
    admin = AdminClient(settings)
    producer = Producer({**settings, "transactional.id": "ledger", "transaction.timeout.ms": 600_000})
    await in_thread(producer.init_transactions, HANGS_S)
    await start(leader)
    await in_thread(admin.create_topics([NewTopic("ledger", 1, replica_assignment=[[leader.id]])])["ledger"].result)
    producer.begin_transaction()
    producer.produce("ledger", "aborted")
    assert await in_thread(producer.flush, HANGS_S) == 0
    leader.terminate()
    await leader.wait_until("down")
    await until(partial(in_thread, admin.list_topics), lambda seen: seen.topics["ledger"].partitions[0].leader == -1)
    await in_thread(producer.abort_transaction, HANGS_S)
    await start(leader)
    producer.begin_transaction()
    producer.produce("ledger", "committed")
    await in_thread(producer.commit_transaction, HANGS_S)
    return [value for *_, value in await until(partial(in_thread, read_all, coordinator.address, "ledger"))]


@pytest.mark.parametrize(
    ("version", "is_affected"), [("4.1.1", False), ("4.2.1", False), ("4.3.1", True), ("4.4.0", True)]
)
async def test_which_brokers_drop_an_abort_while_a_partition_is_offline(kafka_tools, tmp_path, version, is_affected):
    tools = kafka_tools(version)
    ports = dict(zip((1, 11, 12), free_ports(3), strict=True))

    def server(kind, number, **more):
        common = {"voters": [f"1@127.0.0.1:{ports[1]}"], "release": tools.release, "report": print}
        return kind(id=number, port=ports[number], log_path=tmp_path / f"{number}.log", **common, **more)

    async def start(process):
        process.start(nursery)
        await processes.wait_serving([process], HANGS_S)

    controller = server(KafkaController, 1, data=tmp_path / "controller")
    brokers = [server(BrokerProcess, one, cluster_id=CLUSTER_ID, directory=tmp_path) for one in (11, 12)]
    controller.format(tools, CLUSTER_ID)
    async with trio.open_nursery() as nursery:
        try:
            await start(controller)
            await start(brokers[0])
            values = await abort_without_a_leader_and_then_commit(*brokers, start)
        finally:
            processes.kill_all([controller, *brokers])
    assert values == (["aborted", "committed"] if is_affected else ["committed"])


def detecting(config):
    """The sessions outlast any start of Java, so the test ends them itself."""
    controller = attrs.evolve(config.controller, detect_broker_crashes=True, broker_session_timeout_ms=600_000)
    return attrs.evolve(config, controller=controller)


def test_crash_detection_exposes_no_aborted_record_while_an_eligible_replica_returns(kafka_tools, tmp_path):
    with running_cluster(["4.4.0"] * 3, tmp_path, kafka_tools, detecting, has_brokers_up=False) as cluster:
        cluster.ask("CONFIG SET broker/ min.insync.replicas=1")
        cluster.ask("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        cluster.start(11, 12, 13)
        cluster.ask("TOPIC CREATE __transaction_state assignment=[[13],[13],[13],[13]] config.cleanup.policy=compact")
        cluster.ask("TOPIC CREATE ledger assignment=[[11,12]] config.min.insync.replicas=2")
        coordinator = cluster.broker(13).address
        settings = {"bootstrap.servers": coordinator, "log_level": 0}
        producer = Producer({**settings, "transactional.id": "ledger", "transaction.timeout.ms": 600_000})
        producer.init_transactions(HANGS_S)
        producer.begin_transaction()
        producer.produce("ledger", "aborted")
        assert producer.flush(HANGS_S) == 0

        eventually(lambda: any("Crash detection works" in line for line in explain(cluster, "broker/11")))
        cluster.terminate(12)
        cluster.kill(11)
        logs = [node.log_path for node in cluster.processes.nodes.values()]
        verdicts = ("a broker's process has ended", "skip transaction markers")
        eventually(lambda: any(verdict in log.read_text() for log in logs for verdict in verdicts))
        producer.abort_transaction(HANGS_S)

        cluster.start(12)
        cluster.ask("BROKER FENCE 11")
        cluster.start(11)
        wait_for_isr(cluster, "ledger", 11, 12)
        producer.begin_transaction()
        producer.produce("ledger", "committed")
        producer.commit_transaction(HANGS_S)
        assert [value for *_, value in eventually(partial(read_all, coordinator, "ledger"))] == ["committed"]
