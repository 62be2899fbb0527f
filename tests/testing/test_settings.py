"""`KafkaCluster` with the ids and the settings of a compose file, and with a client that does not wait for it."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire, connect_early, free_ports
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

CONFIG = {
    "node.id": 0,
    "KAFKA_NODE_ID": 7,
    "KAFKA_GROUP_COORDINATOR_REBALANCE_PROTOCOLS": "classic,consumer",
    "KAFKA_NUM_IO_THREADS": 16,
    "KAFKA_SOCKET_REQUEST_MAX_BYTES": 10_000,
}


@pytest.fixture(scope="module")
def started():
    """A cluster, and the response to a request that was sent as soon as its port accepted."""
    port = free_ports(2)
    topics = {**{f"earlier-{number}": 1 for number in range(20)}, "orders": 6}
    cluster = KafkaCluster(2, port=port, topics=topics, config=CONFIG, timeout=WAIT_S)

    def ask_early():
        with connect_early(port) as wire:
            return wire.metadata("orders", creates=True)

    with ThreadPoolExecutor() as threads:
        early = threads.submit(ask_early)
        with cluster:
            yield cluster, early.result()


@pytest.fixture
def cluster(started):
    return started[0]


def test_a_client_at_a_fixed_port_gets_its_first_response_when_the_topics_exist(started):
    _, response = started
    assert [len(one.isr_nodes) for one in response.topics[0].partitions] == [2] * 6


def test_a_pool_can_be_doubled_again_and_again_as_in_kafka(cluster):
    admin = AdminClient(cluster.client_config())
    for size in "248":
        change = ConfigEntry("num.replica.fetchers", size, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("broker", "0", incremental_configs=[change])
        assert admin.incremental_alter_configs([resource])[resource].result(WAIT_S) is None


def test_each_broker_shows_its_own_id_and_the_accepted_settings(cluster):
    admin = AdminClient(cluster.client_config())
    assert cluster.broker_ids == tuple(sorted(admin.list_topics(timeout=WAIT_S).brokers)) == (0, 1)
    for broker_id in "01":
        resource = ConfigResource("broker", broker_id)
        shown = admin.describe_configs([resource])[resource].result(WAIT_S)
        names = "node.id", "broker.id", "num.io.threads", "group.coordinator.rebalance.protocols"
        assert [shown[name].value for name in names] == [broker_id, broker_id, "16", "classic,consumer"]


def test_broker_0_leads_and_coordinates_and_its_node_is_a_process_of_its_own(cluster):
    cluster.create_topic("t", assignment=[[1, 0]])
    assert cluster.node_ids == (3001,)
    cluster.kill(*cluster.node_ids)
    with Wire(cluster.address(1)) as wire:
        assert wire.produce("t", encoded(b"without a controller")) == (0, 0)
    assert "node 3001 was killed" in cluster.logs()
    cluster.start(*cluster.node_ids)

    with Wire(cluster.address(0)) as wire:  # the coordinators' topics need both brokers
        wire.coordinator("g")
        wire.coordinator("p", key_type=1)
    cluster.kill(1)
    assert cluster.partition("t").leader == 0
    consumer = Consumer(cluster.client_config() | {"group.id": "g", "auto.offset.reset": "earliest"})
    consumer.subscribe(["t"])
    assert consumer.poll(WAIT_S).value() == b"without a controller"
    consumer.close()
    cluster.start(1)
    producer = Producer(cluster.client_config() | {"transactional.id": "p"})
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    producer.produce("t", b"in a transaction")
    producer.commit_transaction(WAIT_S)


def test_messages_name_a_broker_that_exists(cluster):
    with pytest.raises(ValueError, match=r"for example kill\(0\)"):
        cluster.kill()
    with pytest.raises(ValueError, match=r"such as 0$"):
        cluster.kill("0")
    with pytest.raises(ValueError, match="there is no broker 11: the ids are 0 to 1"):
        cluster.kill(11)


def test_a_request_above_the_given_size_closes_the_connection(cluster):
    with Wire(cluster.address(cluster.partition("orders").leader)) as wire:
        assert wire.produce("orders", encoded(b"x" * 9000)) == (0, 0)
        wire.send_records("orders", encoded(b"x" * 10_000))
        assert wire.receive() is None


def test_the_highest_id_works_and_an_idle_connection_is_closed_after_the_given_time():
    config = {"node.id": 2**31 - 1, "connections.max.idle.ms": 200}
    with KafkaCluster(1, topics=["t"], config=config, timeout=WAIT_S) as cluster:
        assert (cluster.partition("t").leader, cluster.node_ids) == (2**31 - 1, (1,))
        with Wire(cluster.bootstrap_servers) as wire:
            assert wire.receive_frame() is None
