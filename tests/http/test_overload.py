"""The HTTP listener in this process, on a virtual clock, while a crowd asks for lists."""

import json

import pytest
import trio

from tests.node.client import make_client
from tests.node.cluster import Cluster
from tests.support.passes import crowd_of_lists
from yakt.http.listener import serve
from yakt.node.interface import Traffic
from yakt.node.replica.request_groups import WRITES


@pytest.fixture
async def client(nursery, autojump_clock):
    [node] = Cluster(size=1, trio_clock=True).up()
    return make_client(node, nursery)


@pytest.fixture
def traffic():
    return Traffic()


@pytest.fixture
async def send(nursery, client, traffic):
    """Sends a request over a new connection, and returns that."""
    listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
    nursery.start_soon(serve, client.service, listeners, None, frozenset(), {"http": traffic}, trio.Event())

    async def send(method, path, body=""):
        stream = await trio.open_tcp_stream(*listeners[0].socket.getsockname())
        head = f"Host: 127.0.0.1\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {len(body)}"
        await stream.send_all(f"{method} {path} HTTP/1.1\r\n{head}\r\n\r\n{body}".encode())
        return stream

    return send


async def body_of(stream):
    async with stream:
        return json.loads(b"".join([data async for data in stream]).partition(b"\r\n\r\n")[2])


async def test_no_list_is_computed_for_a_client_that_has_disconnected(
    client, send, traffic, autojump_clock, monkeypatch
):
    submitted, submit = [], client.service.submit_all
    monkeypatch.setattr(client.service, "submit_all", lambda requests: submitted.extend(requests) or submit(requests))
    async with crowd_of_lists(autojump_clock):
        await (await send("GET", "/v1/topics")).aclose()
        await trio.sleep(2)
        await body_of(await send("GET", "/v1/brokers"))
    assert {type(one.command).__name__ for one in submitted} == {"ListBrokers"}


@pytest.mark.parametrize("kind", ["snapshot", "diff"])
async def test_the_metadata_fetch_of_a_broker_does_not_wait_behind_lists(client, send, autojump_clock, kind):
    await client.ask("BROKER REGISTER 1 host=h port=1 alive=true")
    fields = {"brokerId": 1, "offset": 1 if kind == "diff" else 10**6}
    async with crowd_of_lists(autojump_clock):
        began = trio.current_time()
        assert (await body_of(await send("POST", "/v1/metadata/broker", json.dumps(fields))))["kind"] == kind
        assert trio.current_time() - began < 2


async def test_the_reply_to_a_write_does_not_wait_behind_lists(send, autojump_clock):
    async with crowd_of_lists(autojump_clock):
        began = trio.current_time()
        reply = await body_of(await send("POST", "/v1/brokers", '{"brokerId": 1, "brokerHost": "h", "brokerPort": 1}'))
        assert "code" not in reply
        assert trio.current_time() - began < 2


async def test_a_committed_write_whose_reply_fails_is_reported_as_maybe_applied(client, send, monkeypatch):
    monkeypatch.setattr("yakt.node.reads.SLOW_MAX", 0)
    reply = await body_of(await send("POST", "/v1/brokers", '{"brokerId": 1, "brokerHost": "h", "brokerPort": 1}'))
    assert client.service.image.brokers.get(1) is not None
    assert (reply["code"], reply["applied"]) == ("OVERLOADED", "maybe")
    reply = await body_of(await send("GET", "/v1/brokers"))
    assert (reply["code"], reply["applied"]) == ("OVERLOADED", "no")


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("PATCH", "/v1/brokers/1", {"rackId": "r", "brokerStatus": "FENCED"}),
        ("POST", "/v1/topics", {"name": "other"}),
        ("POST", "/v1/topics/t/partitions", {"partitionId": 1, "replicas": [1]}),
    ],
)
async def test_no_refusal_after_a_write_says_that_nothing_was_applied(client, send, monkeypatch, method, path, body):
    await client.say("BROKER REGISTER 1 host=h port=1 alive=true", "TOPIC CREATE t")
    submit = client.service.submit_all

    async def delete_all_after_a_write(requests):
        results = await submit(requests)
        if type(requests[0].command) in WRITES:
            monkeypatch.setattr(client.service, "submit_all", submit)
            await client.say("TOPIC DELETE t", "TOPIC DELETE other", "BROKER UNREGISTER 1")
        return results

    monkeypatch.setattr(client.service, "submit_all", delete_all_after_a_write)
    reply = await body_of(await send(method, path, json.dumps(body)))
    assert (reply["retry"], reply["applied"]) == (False, "maybe"), reply
