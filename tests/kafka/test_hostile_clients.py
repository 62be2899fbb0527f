"""Invalid and oversized requests, from clients that connect with TLS and without it.

TLS needs real sockets. Tests that move Trio's clock, or know how much of a request has come, are in `test_listener.py`.
"""

import re
from collections.abc import AsyncIterator
from pathlib import Path

import pytest

from tests.kafka.harness import KafkaServer, running_server
from tests.kafka.probes import PRINCIPAL, VERSIONS, is_alive, is_closed
from tests.logs import capture_logs
from tests.support import manual
from yakt.kafka import apis, codec
from yakt.kafka.listener import KafkaLimits
from yakt.kafka.messages import configs, connections, topics
from yakt.net.credentials import Credentials
from yakt.wire.varint import encode_uvarint


@pytest.fixture(params=["plain", "tls"])
async def server(request: pytest.FixtureRequest, certs: Path) -> AsyncIterator[KafkaServer]:
    async with running_server() as found:
        if request.param == "tls":
            found.credentials = Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem")
        yield found


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize(
    "data",
    [
        b"GET / HTTP/1.1\r\nHost: x\r\n\r\n",
        b"\x7f\xff\xff\xff",
        b"\xff\xff\xff\xff",
        b"\x00\x00\x00\x00",
        b"\x00\x00\x00\x0a\x00\x12\x00\x04\x00\x00\x00\x01\xff\xff",
        b"\x00\x00\x00\x0b\x03\xe7\x00\x00\x00\x00\x00\x01\xff\xff\x00",
        b"\x00\x00\x00\x0b\x00\x3f\x00\x63\x00\x00\x00\x01\xff\xff\x00",
        b"\x00\x00\x00\x0b\x00\x12\x00\x04\x00\x00\x00\x01\x7f\xff\x00",
    ],
)
async def test_an_invalid_request_closes_the_connection_and_is_logged_once(server: KafkaServer, data: bytes) -> None:
    client = await server.connect()
    with capture_logs() as logs:
        await client.stream.send_all(data)
        assert await is_closed(client)
    assert len(logs) == 1
    assert logs[0]["client"] == "127.0.0.1:5"
    assert await is_alive(server)


async def test_requests_in_single_bytes_and_many_requests_at_once(server: KafkaServer) -> None:
    client = await server.connect()
    frame = codec.encode_request(apis.API_VERSIONS, 4, 1, "c", VERSIONS)
    whole = len(frame).to_bytes(4) + frame
    for byte in whole:
        await client.stream.send_all(bytes((byte,)))
    assert (await client.receive())[:4] == b"\0\0\0\1"
    await client.stream.send_all(whole * 20)
    for _ in range(20):
        assert (await client.receive())[:4] == b"\0\0\0\1"


def request_with_elements(api: apis.Api, version: int, count: int) -> bytes:
    """A request with `count` elements of the smallest size. It ends after the last of them."""
    head = codec.encode_request(api, version, 1, "c", _EMPTY[api])
    at = head.rindex(b"\x01" + _AFTER[api])
    return head[:at] + encode_uvarint(count + 2) + _SMALLEST[api] * count


_EMPTY = {
    apis.CREATE_TOPICS: topics.CreateTopicsRequest(timeout_ms=1),
    apis.ELECT_LEADERS: topics.ElectLeadersRequest(topic_partitions=(), timeout_ms=1),
    apis.DESCRIBE_CONFIGS: configs.DescribeConfigsRequest(),
}
_AFTER = {
    apis.CREATE_TOPICS: b"\x00\x00\x00\x01\x00\x00",
    apis.ELECT_LEADERS: b"\x00\x00\x00\x01\x00",
    apis.DESCRIBE_CONFIGS: b"\x00\x00\x00",
}
_SMALLEST = {
    apis.CREATE_TOPICS: b"\x02a" + b"\0\0\0\1\0\1" + b"\1\1\0",
    apis.ELECT_LEADERS: b"\1\1\0",
    apis.DESCRIBE_CONFIGS: b"\2\1\0\0",
}


@pytest.mark.parametrize("api", _EMPTY, ids=lambda api: api.name)
async def test_a_request_with_a_million_elements_is_not_decoded(server: KafkaServer, api: apis.Api) -> None:
    client = await server.connect()
    frame = request_with_elements(api, api.max_version, 4_000_000 // len(_SMALLEST[api]))
    with capture_logs() as logs:
        await client.send(frame)
        assert await is_closed(client)
    assert [log["reason"] for log in logs] == [f"more than {api.elements_max} elements"]
    assert await is_alive(server)


def test_the_manual_states_every_limit_on_elements() -> None:
    differences = manual.section("kafka.md", "Differences from Kafka's controllers")
    [sentence] = re.findall(r"(?s)The arrays of one request.*?larger request", differences)
    stated = {int(number.replace(",", "")) for number in re.findall(r"\d+,\d+", sentence)}
    assert stated == {api.elements_max for api in apis.APIS.values()}


async def test_an_envelope_with_a_million_elements_is_not_decoded(server: KafkaServer) -> None:
    client = await server.connect()
    inside = request_with_elements(apis.CREATE_TOPICS, 7, 100_000)
    answer = await client.ask(apis.ENVELOPE, 0, connections.EnvelopeRequest(inside, PRINCIPAL, bytes(4)))
    assert answer.error_code == 35


@pytest.mark.slow
async def test_a_header_with_a_million_tagged_fields_is_not_decoded(server: KafkaServer) -> None:
    client = await server.connect()
    tags = encode_uvarint(900_000) + b"".join(encode_uvarint(tag) + b"\0" for tag in range(900_000))
    with capture_logs() as logs:
        await client.send(b"\0\x12\0\4\0\0\0\1\xff\xff" + tags)
        assert await is_closed(client)
    assert [log["reason"] for log in logs] == ["invalid request header: more than 25000 elements"]


@pytest.mark.slow
@pytest.mark.parametrize("server", ["tls"], indirect=True)
async def test_who_sends_half_a_request_or_nothing_is_disconnected(server: KafkaServer) -> None:
    server.limits = KafkaLimits(stall_timeout=0.2, idle_timeout=0.4)
    half, silent = await server.connect(), await server.connect()
    await half.stream.send_all(b"\x00\x00\x00\x50\x00\x12")
    assert await is_closed(half)
    assert await is_closed(silent)
    assert await is_alive(server)
