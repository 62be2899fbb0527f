"""What `--log-level debug` shows of refused Kafka requests."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.kafka.harness import KafkaServer
from tests.logs import capture_logs
from yakt.kafka import apis, codec
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import configs, connections, fetch, topics
from yakt.kafka.messages.security import AlterUserScramCredentialsRequest, ScramCredentialUpsertion
from yakt.kafka.messages.tokens import RenewDelegationTokenRequest
from yakt.logger import logger
from yakt.server.log_lines import format_text

Events = list[dict[str, Any]]
SECRET = "hunter2"
ONE_GOOD_TOPIC = topics.CreateTopicsRequest(
    tuple(topics.CreatableTopic(name, 1, factor) for name, factor in [("a", 1), ("b", 9), ("c", 9), ("d?", 1)])
)


@pytest.fixture
def events(monkeypatch: pytest.MonkeyPatch) -> Iterator[Events]:
    monkeypatch.setattr(logger, "is_debugging", True)
    with capture_logs() as found:
        yield found
    assert [event for event in found if event["log_level"] == "error"] == []


def refusals(events: Events, *keys: str) -> list[tuple[Any, ...]]:
    return [tuple(event.get(key) for key in keys) for event in events if event["event"] == "request refused"]


async def test_refused_items_are_logged_by_code(server: KafkaServer, broker: None, events: Events) -> None:
    client = await server.connect()
    await client.ask(apis.API_VERSIONS, 0, connections.ApiVersionsRequest())
    await client.ask(apis.CREATE_TOPICS, 7, ONE_GOOD_TOPIC, client_id="a\x1b[2J\nb")

    assert refusals(events, "request", "code", "count") == [
        ("CreateTopics", "INVALID_REPLICATION_FACTOR", 2),
        ("CreateTopics", "INVALID_TOPIC_EXCEPTION", 1),
    ]
    assert r"client_id=a\u001b[2J\nb " in format_text("debug", "", events[-1], "", "")


async def test_a_forwarded_refusal_names_the_original_client(server: KafkaServer, broker: None, events: Events) -> None:
    client = await server.connect()
    await client.forward("pat", apis.CREATE_TOPICS, 7, ONE_GOOD_TOPIC, host="10.0.0.7")
    await client.ask(apis.ENVELOPE, 0, connections.EnvelopeRequest(b"?", None, b""))

    first, _, unopened = refusals(events, "request", "code", "principal", "client", "forwarded_by")
    assert unopened[:3] == ("Envelope", "UNSUPPORTED_VERSION", None)
    assert first == ("CreateTopics", "INVALID_REPLICATION_FACTOR", "User:pat", "10.0.0.7", unopened[3])


async def test_a_refusal_in_a_shared_response_is_logged(server: KafkaServer, events: Events) -> None:
    client = await server.connect()
    partition = fetch.FetchPartition(current_leader_epoch=0, last_fetched_epoch=0)
    request = fetch.FetchRequest(topics=(fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,)),))
    await client.ask(apis.FETCH, 17, request)
    assert refusals(events, "request", "code") == [("Fetch", "FENCED_LEADER_EPOCH")]


@pytest.mark.parametrize(
    ("frame", "expected"),
    [
        (SECRET.encode() * 3, ("unknown", "INVALID_REQUEST")),
        (b"\0\x13\0\x63" + bytes(7), ("CreateTopics", "UNSUPPORTED_VERSION")),
        (codec.encode_request(apis.CREATE_TOPICS, 7, 1, "", ONE_GOOD_TOPIC)[:-3], ("CreateTopics", "INVALID_REQUEST")),
    ],
)
async def test_a_request_without_a_response_is_logged(
    server: KafkaServer, events: Events, frame: bytes, expected: tuple[str, str]
) -> None:
    client = await server.connect()
    with pytest.raises(EOFError):
        await client.exchange(frame)
    assert refusals(events, "request", "code") == [expected]


async def test_no_secret_of_a_refused_request_is_logged(server: KafkaServer, events: Events) -> None:
    client = await server.connect()
    secret = SECRET.encode()
    changes = tuple(configs.IncrementalAlterConfig(key, 0, SECRET) for key in ("ssl.key.password", "retention.ms"))
    resources = (configs.IncrementalAlterConfigsResource(2, "none", changes),)
    await client.ask(apis.INCREMENTAL_ALTER_CONFIGS, 1, configs.IncrementalAlterConfigsRequest(resources))
    credential = ScramCredentialUpsertion("pat", 1, 1, secret, secret)
    await client.ask(apis.ALTER_USER_SCRAM_CREDENTIALS, 0, AlterUserScramCredentialsRequest((), (credential,)))
    await client.forward("pat", apis.RENEW_DELEGATION_TOKEN, 2, RenewDelegationTokenRequest(secret))
    server.has_sasl = True
    for mechanism, message in [("PLAIN", b"\0pat\0" + secret), ("SCRAM-SHA-256", secret)]:
        client = await server.connect()
        await client.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest(mechanism))
        await client.ask(apis.SASL_AUTHENTICATE, 2, connections.SaslAuthenticateRequest(message))

    assert len(refusals(events)) == 5
    assert SECRET not in repr(events)
