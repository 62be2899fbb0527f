"""The frames of yakt/kafka/FRAMES.md: encoded and decoded, and those of administration sent to a server."""

import re
import textwrap
from typing import Any

import pytest

from tests.kafka.frames import ADMINISTRATION_PART, FRAMES, PAGE_PATH
from tests.kafka.harness import KafkaServer
from yakt.ids import Uuid
from yakt.kafka import apis, codec, envelope
from yakt.kafka.codec import Header
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import brokers, connections, fetch
from yakt.metadata import commands as c
from yakt.metadata.request import Request
from yakt.wire.batch import split

CLUSTER_ID = "4L6g3nShT-eMCtK--X86sw"
DIRECTORY = Uuid(bytes.fromhex("5f0c1d2e3a4b4c5d8e6f0000000000b1"))


def frame(title: str) -> bytes:
    """A frame by its title, without its length."""
    found = FRAMES[title]
    assert int.from_bytes(found[:4]) == len(found) - 4
    return found[4:]


REQUESTS = [
    (
        "ApiVersions 4 request",
        apis.API_VERSIONS,
        4,
        0,
        "raft-client-1",
        connections.ApiVersionsRequest("apache-kafka-java", "4.1.1"),
    ),
    (
        "Fetch 17 request",
        apis.FETCH,
        17,
        1,
        "raft-client-1",
        fetch.FetchRequest(
            cluster_id=CLUSTER_ID,
            replica_state=fetch.FetchReplicaState(1),
            max_wait_ms=500,
            max_bytes=8 << 20,
            topics=(
                fetch.FetchTopic(
                    topic_id=METADATA_TOPIC_ID,
                    partitions=(
                        fetch.FetchPartition(
                            current_leader_epoch=0, last_fetched_epoch=0, replica_directory_id=DIRECTORY
                        ),
                    ),
                ),
            ),
        ),
    ),
    (
        "BrokerRegistration 4 request",
        apis.BROKER_REGISTRATION,
        4,
        3,
        "1",
        brokers.BrokerRegistrationRequest(
            1,
            CLUSTER_ID,
            Uuid(bytes.fromhex("11111111222243338444555555555555")),
            (brokers.BrokerRegistrationListener("PLAINTEXT", "127.0.0.1", 9092),),
            (
                brokers.BrokerRegistrationFeature("metadata.version", 7, 27),
                brokers.BrokerRegistrationFeature("kraft.version", 0, 1),
            ),
            None,
            log_dirs=(DIRECTORY,),
        ),
    ),
    (
        "BrokerHeartbeat 1 request",
        apis.BROKER_HEARTBEAT,
        1,
        4,
        "1",
        brokers.BrokerHeartbeatRequest(1, 5, 4, want_fence=True),
    ),
    ("SaslHandshake 1 request", apis.SASL_HANDSHAKE, 1, 6, "1", connections.SaslHandshakeRequest("PLAIN")),
    (
        "SaslAuthenticate 2 request",
        apis.SASL_AUTHENTICATE,
        2,
        7,
        "1",
        connections.SaslAuthenticateRequest(b"\0alice\0secret"),
    ),
]


@pytest.mark.parametrize(("title", "api", "version", "correlation", "client_id", "body"), REQUESTS)
def test_requests(title: str, api: apis.Api, version: int, correlation: int, client_id: str, body: Any) -> None:
    golden = frame(title)
    assert codec.encode_request(api, version, correlation, client_id, body) == golden
    header = codec.decode_header(golden)
    assert (header.api, header.version, header.correlation, header.client_id) == (api, version, correlation, client_id)
    assert codec.decode_body(header, golden) == body


RESPONSES = [
    (
        "ApiVersions 4 response",
        apis.API_VERSIONS,
        4,
        connections.ApiVersionsResponse(
            api_keys=(
                connections.ApiVersion(1, 17, 18),
                connections.ApiVersion(18, 0, 4),
                connections.ApiVersion(62, 4, 4),
                connections.ApiVersion(63, 1, 1),
            ),
            supported_features=(
                connections.SupportedFeature("metadata.version", 7, 21),
                connections.SupportedFeature("kraft.version", 0, 1),
            ),
            finalized_features_epoch=3,
            finalized_features=(connections.FinalizedFeature("metadata.version", 21, 21),),
        ),
    ),
    ("BrokerRegistration 4 response", apis.BROKER_REGISTRATION, 4, brokers.BrokerRegistrationResponse(broker_epoch=5)),
    (
        "BrokerHeartbeat 1 response",
        apis.BROKER_HEARTBEAT,
        1,
        brokers.BrokerHeartbeatResponse(is_caught_up=True, is_fenced=True),
    ),
    (
        "SaslHandshake 1 response",
        apis.SASL_HANDSHAKE,
        1,
        connections.SaslHandshakeResponse(mechanisms=("SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN")),
    ),
    (
        "SaslAuthenticate 2 response: SASL_AUTHENTICATION_FAILED",
        apis.SASL_AUTHENTICATE,
        2,
        connections.SaslAuthenticateResponse(58, "Authentication failed: Invalid username or password"),
    ),
    ("Envelope 0 response: NOT_CONTROLLER", apis.ENVELOPE, 0, envelope.NOT_CONTROLLER),
]


@pytest.mark.parametrize(("title", "api", "version", "body"), RESPONSES)
def test_responses(title: str, api: apis.Api, version: int, body: Any) -> None:
    golden = frame(title)
    correlation, found = codec.decode_response(api, version, golden)
    assert codec.encode_response(Header(api, version, correlation, None, 0), found) == golden
    if api is not apis.API_VERSIONS:
        assert found == body
    else:
        assert found.finalized_features == body.finalized_features


def test_a_version_that_is_not_served_is_answered_in_version_0() -> None:
    golden = frame("ApiVersions 0 response: UNSUPPORTED_VERSION")
    body = connections.ApiVersionsResponse(35, (connections.ApiVersion(18, 0, 4),))
    assert codec.encode_unsupported(Header(apis.API_VERSIONS, 99, 0, None, 0), body) == golden


def test_fetch_answers() -> None:
    fenced = frame("Fetch 17 response: FENCED_LEADER_EPOCH")
    _, body = codec.decode_response(apis.FETCH, 17, fenced)
    [[partition]] = [topic.partitions for topic in body.responses]
    assert (partition.error_code, partition.current_leader) == (74, fetch.FetchLeader(3000, 1))
    assert body.node_endpoints == (fetch.FetchNodeEndpoint(3000, "127.0.0.1", 19093),)
    assert codec.encode_response(Header(apis.FETCH, 17, 1, None, 0), body) == fenced
    _, body = codec.decode_response(apis.FETCH, 17, frame("Fetch 17 response"))
    [[partition]] = [topic.partitions for topic in body.responses]
    assert partition.high_watermark == 4
    assert [batch.count for batch in split(partition.records)] == [3, 1]


def test_an_envelope() -> None:
    golden = frame("Envelope 0 request")
    inside = envelope.open_envelope(codec.decode_body(codec.decode_header(golden), golden))
    assert (inside.header.api, inside.header.version) == (apis.CREATE_TOPICS, 7)
    assert inside.caller.principal == "User:ANONYMOUS"
    assert inside.caller.address == "127.0.0.1"
    assert [topic.name for topic in inside.body.topics] == ["demo"]
    answer = frame("Envelope 0 response: the topic was created")
    _, body = codec.decode_response(apis.ENVELOPE, 0, answer)
    _, created = codec.decode_response(apis.CREATE_TOPICS, 7, body.response_data)
    assert created.topics[0].name == "demo"


def exchanges() -> list[tuple[str, bytes, bytes]]:
    """Title, request and response of each exchange on the page, without their lengths."""
    pattern = r"^### ([^\n]*)\n[^`]*```text\n(.*?)```\n\nResponse:\n\n```text\n(.*?)```"
    found = []
    for title, *texts in re.findall(pattern, ADMINISTRATION_PART, re.DOTALL | re.MULTILINE):
        request, response = (bytes.fromhex("".join(text.split())) for text in texts)
        for one in (request, response):
            assert int.from_bytes(one[:4]) == len(one) - 4, title
        found.append((title, request[4:], response[4:]))
    return found


def as_text(frame: bytes) -> str:
    """A frame as the page shows it, with its length."""
    return "".join(f"{line}\n" for line in textwrap.wrap((len(frame).to_bytes(4) + frame).hex(), 128))


async def test_administration(server: KafkaServer, rewrite: bool) -> None:
    """The messages of errors are part of the responses: after a change of these, run it with --rewrite."""
    for broker_id in (1, 2):
        command = c.RegisterBroker(broker_id, "h", broker_id, session_ms=86_400_000, alive=True)
        await server.service.submit(Request(command))
    client = await server.connect()
    tested = set()
    for title, request, response in exchanges():
        header = codec.decode_header(request)
        assert title.partition(":")[0] == f"{header.api.name} {header.version}"
        received = await client.exchange(request)
        if rewrite:
            page = PAGE_PATH.read_text()
            assert page.count(as_text(response)) == 1, title
            PAGE_PATH.write_text(page.replace(as_text(response), as_text(received)))
        else:
            assert received.hex() == response.hex(), title
        tested.add(header.api.name)
    assert tested == {
        "AlterClientQuotas", "AlterConfigs", "AlterPartitionReassignments", "AlterUserScramCredentials",
        "ControllerRegistration", "CreateAcls", "CreatePartitions", "CreateTopics", "DeleteAcls", "DeleteTopics",
        "DescribeAcls", "DescribeDelegationToken", "IncrementalAlterConfigs", "UnregisterController",
    }  # fmt: skip
