"""Tokens: their renewal, and token endpoints that fail."""

import time
from types import SimpleNamespace

import pytest
import trio

from tests.support.login_servers import SECRET, running_token_server
from tests.support.polling import eventually
from yakt.kafka.client import ClientSettings, KafkaError, KafkaRefusalError
from yakt.net.address import Address
from yakt.ops.brokers import broker_links, liveness
from yakt.ops.command_config import oauth

OK = b"HTTP/1.0 200 OK\r\n\r\n"


@pytest.fixture(scope="module")
def shared():
    with running_token_server() as server:
        yield server


@pytest.fixture
def server(shared):
    shared.reset()
    return shared


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(ahead_s=0, time=lambda: time.time() + clock.ahead_s)
    monkeypatch.setattr(oauth, "time", clock)
    return clock


def login_at(server, more=()):
    properties = {"sasl.oauthbearer.token.endpoint.url": f"{server.url}?key=hunter2", **dict(more)}
    return oauth.oauth_login(properties, {"clientId": "alice", "clientSecret": SECRET, "scope": "kafka"})


def offer(server, token):
    server.response = OK + b'{"access_token": "%s", "expires_in": "1000"}' % token


async def sent_by(login):
    sent = []

    async def exchange(message):
        sent.append(message)
        return b""

    await login.log_in(Address("broker", 1), exchange)
    return sent[0]


async def test_logins_share_one_token_and_send_the_extensions(server):
    offer(server, b"one")
    login = login_at(server, {"sasl.oauthbearer.extensions": "a=1,b=2", "sasl.oauthbearer.header.urlencode": "true"})
    async with trio.open_nursery() as nursery:
        for _ in range(10):
            nursery.start_soon(sent_by, login)
    assert await sent_by(login) == b"n,,\x01auth=Bearer one\x01a=1\x01b=2\x01\x01"
    assert server.requests == ["alice:hunter2%2Bsecret"]


async def test_a_token_is_renewed_early_and_bridges_an_outage_until_it_expires(server, clock, monkeypatch):
    monkeypatch.setattr(oauth, "BRIEF_WAIT_S", 10)
    login = login_at(server)
    for clock.ahead_s, offered, used in ((0, b"one", b"one"), (400, b"two", b"one"), (600, b"two", b"two")):
        offer(server, offered)
        assert used in await sent_by(login)
    server.response = b"HTTP/1.0 503 -\r\n\r\n"
    clock.ahead_s = 1500
    assert b"two" in await sent_by(login)
    clock.ahead_s = 1700
    with pytest.raises(KafkaError, match="503"):
        await sent_by(login)
    offer(server, b"three")
    clock.ahead_s = 1800
    assert b"three" in await sent_by(login)


async def test_a_request_outlives_the_login_that_is_cancelled(server):
    login = login_at(server)
    server.may_answer.clear()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(sent_by, login)
        await trio.to_thread.run_sync(eventually, lambda: server.requests)
        nursery.cancel_scope.cancel()
    server.may_answer.set()
    assert b"Bearer eyJ" in await sent_by(login)
    assert len(server.requests) == 1


async def test_an_expired_token_is_not_sent(server):
    server.lifetime_s = -60
    with pytest.raises(KafkaRefusalError, match=r"expired \d+ s ago"):
        await sent_by(login_at(server))


@pytest.mark.parametrize(
    ("response", "kind", "words"),
    [
        (b"hunter2\r\n", KafkaError, "does not answer in HTTP"),
        (OK + b"<html>hunter2", KafkaError, "has not provided an access token"),
        (OK + b'{"access_token": "hunter2\\u0001a=b"}', KafkaError, "has not provided an access token"),
        (OK + b"[" * 2**21, KafkaError, "has not provided an access token"),
        (b"HTTP/1.0 302 -\r\nLocation: /hunter2\r\n\r\n", KafkaRefusalError, "302.*check the URL"),
        (b'HTTP/1.0 400 hunter2\r\n\r\n{"error": ["hunter2"]}', KafkaRefusalError, "400"),
        (b'HTTP/1.0 400 -\r\n\r\n{"error": "invalid_scope"}', KafkaRefusalError, "check the scope"),
        (b"HTTP/1.0 429 -\r\n\r\n", KafkaError, "try again later"),
    ],
    ids=range(8),
)
async def test_a_bad_response_is_explained_without_quoting_it(server, response, kind, words):
    server.response = response
    with pytest.raises(KafkaError, match=words) as raised:
        await sent_by(login_at(server))
    assert raised.type is kind
    assert "hunter2" not in str(raised.value)


async def test_a_probe_names_the_token_endpoint_only_while_that_holds_it_up(server, monkeypatch):
    async def log_in_and_hang(_address, settings):
        await sent_by(settings.user)
        await trio.sleep_forever()

    monkeypatch.setattr(broker_links, "open_connection", log_in_and_hang)
    monkeypatch.setattr(liveness, "ANSWER_S", 0.05)
    offer(server, b"one")
    login = login_at(server)
    prober = liveness.Prober(broker_links.BrokerLinks([Address("broker", 1)], ClientSettings(user=login)))
    server.may_answer.clear()
    with pytest.raises(broker_links.ContactLost, match="logins are waiting for the token endpoint"):
        await prober.probe()
    server.may_answer.set()
    await sent_by(login)
    with pytest.raises(broker_links.ContactLost, match="broker:1 has not answered Metadata"):
        await prober.probe()
