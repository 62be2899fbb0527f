"""What a client and the node's log are told while a cluster has too few brokers for the default replication factor."""

import pytest
import trio

from tests.kafka.harness import KafkaServer
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.messages import topics as wire
from yakt.metadata import commands as c
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import BrokerEndpoint, BrokerFeature
from yakt.metadata.request import Request
from yakt.net.log_limiter import QUIET_S

LINE = "default_replication = 1 in [controller]"


@pytest.fixture
async def server(server: KafkaServer) -> KafkaServer:
    """With one Kafka broker."""
    disk = Uuid(bytes(range(16)))
    listener = BrokerEndpoint("PLAINTEXT", "b", 9092, 0)
    features = (BrokerFeature(METADATA_VERSION, 1, 21),)
    await server.service.submit(
        Request(c.RegisterKafkaBroker(11, CLUSTER_ID, disk, (listener,), features, None, (disk,)))
    )
    await server.service.submit(Request(c.HeartbeatBroker(11)))
    return server


def creation(*names: str, replication: int = -1, validate_only: bool = False) -> wire.CreateTopicsRequest:
    topics = tuple(wire.CreatableTopic(name, -1, replication) for name in names)
    return wire.CreateTopicsRequest(topics, timeout_ms=5000, validate_only=validate_only)


@pytest.mark.parametrize("validate_only", [False, True])
async def test_the_refusal_has_kafkas_words_and_names_the_line(server: KafkaServer, validate_only: bool) -> None:
    client = await server.connect()
    with capture_logs() as logs:
        response = await client.forward("ann", apis.CREATE_TOPICS, 7, creation("t", validate_only=validate_only))
    [result] = response.topics
    assert result.error_code == 38
    assert result.error_message.startswith("Unable to replicate the partition 3 time(s): ")
    assert LINE in result.error_message
    assert [LINE in event["reason"] for event in logs] == ([] if validate_only else [True])


async def test_the_log_names_the_line_at_a_limited_rate_while_a_broker_retries(server: KafkaServer) -> None:
    client = await server.connect()
    with capture_logs() as logs:
        for number in range(20):
            await client.ask(apis.CREATE_TOPICS, 7, creation(f"t{number}", f"u{number}"))
        await trio.sleep(QUIET_S)
        await client.ask(apis.CREATE_TOPICS, 7, creation("later"))
    refusals = [event for event in logs if event["event"] == "a topic cannot be created"]
    assert [(event["topic"], event.get("suppressed")) for event in refusals] == [("t0", None), ("later", 19)]
    assert all(LINE in event["reason"] for event in refusals)


async def test_a_factor_that_the_client_has_chosen_gets_no_such_advice(server: KafkaServer) -> None:
    """Brokers choose the factors of the internal topics, so the nodes' line would not help."""
    client = await server.connect()
    with capture_logs() as logs:
        response = await client.ask(apis.CREATE_TOPICS, 7, creation("__consumer_offsets", replication=3))
    [result] = response.topics
    assert result.error_message.endswith("because only 1 broker(s) are registered.")
    assert logs == []
