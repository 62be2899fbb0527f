"""Tokens: their renewal, proxies, and token endpoints that fail."""

import os
import time
from types import SimpleNamespace

import pytest
import trio

from tests.support.login_servers import SECRET, running_token_server
from tests.support.loopback import refusing_address
from tests.support.polling import eventually
from yakt.kafka.client import ClientSettings, KafkaError, KafkaRefusalError
from yakt.net.address import Address
from yakt.ops.brokers import broker_links, liveness
from yakt.ops.command_config import oauth
from yakt.ops.command_config.client_settings import load_client_settings

OK = b"HTTP/1.0 200 OK\r\n\r\n"
BUSY = b"HTTP/1.0 503 -\r\n\r\n"
URL = "sasl.oauthbearer.token.endpoint.url"
NO_RETRIES = {"sasl.login.retry.backoff.max.ms": "0"}


@pytest.fixture(scope="module")
def shared():
    with running_token_server() as server:
        yield server


@pytest.fixture
def server(shared):
    shared.reset()
    return shared


@pytest.fixture
def https(certs):
    with running_token_server(certs) as server:
        yield server


@pytest.fixture(autouse=True)
def _no_proxies(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    """A clock that moves only when it is told to, or sleeps."""

    def sleep(seconds):
        clock.pauses.append(seconds)
        clock.ahead_s += seconds

    start = time.time()
    clock = SimpleNamespace(ahead_s=0, pauses=[], time=lambda: start + clock.ahead_s, sleep=sleep)
    monkeypatch.setattr(oauth, "time", clock)
    return clock


def login_at(server, more=(), options=()):
    properties = {URL: f"{server.url}?key=hunter2", **dict(more)}
    jaas = {"clientId": "alice", "clientSecret": SECRET, "scope": "kafka", **dict(options)}
    return oauth.oauth_login(properties, jaas)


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


async def test_a_token_is_renewed_early_and_bridges_an_outage_until_it_expires(server, clock):
    login = login_at(server, NO_RETRIES)
    for clock.ahead_s, offered, used in ((0, b"one", b"one"), (400, b"two", b"one"), (600, b"two", b"two")):
        offer(server, offered)
        assert used in await sent_by(login)
    server.response = BUSY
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


@pytest.mark.parametrize("failure", [BUSY, b"HTTP/1.0 429 -\r\n\r\n", b"\r\n"])
async def test_a_passing_failure_does_not_end_the_first_login(server, failure):
    server.next_responses = [failure] * 2
    assert b"Bearer eyJ" in await sent_by(login_at(server))
    assert len(server.requests) == 3


@pytest.mark.parametrize(
    ("response", "first_ms", "max_ms", "pauses"),
    [
        (BUSY, "", "", [0.1, 0.2, 0.4, 0.8, 1.6, 3.2]),
        (BUSY, "5000", "40000", [5, 10, 20]),
        (BUSY, "0", "", []),
        (b"HTTP/1.0 401 -\r\n\r\n", "", "", []),
    ],
)
async def test_retries_follow_the_backoff_settings(server, clock, response, first_ms, max_ms, pauses):
    server.response = response
    backoff = {"sasl.login.retry.backoff.ms": first_ms, "sasl.login.retry.backoff.max.ms": max_ms}
    with pytest.raises(KafkaError, match="HTTP status"):
        await sent_by(login_at(server, backoff))
    assert clock.pauses == pauses


async def test_the_lifetime_of_a_token_counts_from_the_attempt_that_got_it(server):
    server.next_responses = [BUSY]
    backoff = {"sasl.login.retry.backoff.ms": "700000", "sasl.login.retry.backoff.max.ms": str(2**63 - 1)}
    assert b"Bearer eyJ" in await sent_by(login_at(server, backoff))


async def test_a_failure_is_remembered_for_a_pause_and_forgotten_after_a_success(server, clock, monkeypatch):
    login = login_at(server, NO_RETRIES)
    server.next_responses = [BUSY]
    for _ in range(2):
        with pytest.raises(KafkaError, match="503"):
            await sent_by(login)
    clock.ahead_s += oauth.RETRY_S
    await sent_by(login)
    monkeypatch.setattr(oauth, "BRIEF_WAIT_S", 0)
    clock.ahead_s += 1000
    offer(server, b"next")
    assert b"next" in await sent_by(login)


@pytest.mark.parametrize(("first", "outcome"), [(BUSY, "503"), (None, "Bearer eyJ")])
async def test_a_hanging_endpoint_holds_up_no_login_that_has_a_token_or_an_error(
    server, clock, monkeypatch, first, outcome
):
    monkeypatch.setattr(oauth, "BRIEF_WAIT_S", 0)
    login = login_at(server, NO_RETRIES)
    server.response = first
    for clock.ahead_s in (0, 400):
        try:
            assert outcome in str(await sent_by(login))
        except KafkaError as exc:
            assert outcome in str(exc)  # noqa: PT017
        server.may_answer.clear()
    assert not login._request.result.done()
    server.may_answer.set()
    login._request.thread.join()


async def test_a_token_that_a_broker_has_refused_is_replaced(server, clock):
    async def refuse(_message):
        return b'{"status": "invalid_token"}'

    login = login_at(server)
    with pytest.raises(KafkaRefusalError, match="has refused the token"):
        await login.log_in(Address("broker", 1), refuse)
    offer(server, b"next")
    clock.ahead_s += oauth.RETRY_S
    assert b"next" in await sent_by(login)


@pytest.mark.parametrize("variable", ["http_proxy", "https_proxy", "all_proxy"])
async def test_no_proxy_gets_a_secret_in_the_clear(server, monkeypatch, variable):
    with running_token_server() as proxy:
        monkeypatch.setenv(variable, proxy.url)
        await sent_by(login_at(server))
    assert (proxy.requests, proxy.tunnels, len(server.requests)) == ([], [], 1)


async def test_a_proxy_only_tunnels_tls_unless_the_host_is_exempt(server, https, certs, monkeypatch):
    trust = {"https.ca.location": f"{certs}/ca.pem"}
    monkeypatch.setenv("https_proxy", f"http://me:hunter2@127.0.0.1:{server.server_port}")
    await sent_by(login_at(https, trust))
    [tunnel] = server.tunnels
    assert "Proxy-Authorization" in tunnel
    assert "\nAuthorization" not in tunnel
    with pytest.raises(KafkaRefusalError, match="is not trusted"):
        await sent_by(login_at(https))
    with refusing_address() as down:
        monkeypatch.setenv("https_proxy", f"http://me:hunter2@{down}")
        with pytest.raises(KafkaError, match="https_proxy") as raised:
            await sent_by(login_at(https, trust))
    assert "hunter2" not in str(raised.value)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    await sent_by(login_at(https, trust))
    assert len(https.requests) == 2


@pytest.mark.parametrize(
    "option", [{"ssl.endpoint.identification.algorithm": ""}, {"enable.ssl.certificate.verification": "false"}]
)
async def test_no_option_sends_the_secret_to_a_server_with_another_name(https, certs, option):
    options = {"ssl.truststore.location": f"{certs}/ca.pem", **option}
    with pytest.raises(KafkaRefusalError, match="Hostname mismatch"):
        await sent_by(login_at(https, {URL: https.url.replace("127.0.0.1", "localhost")}, options))
    assert https.requests == []
    await sent_by(login_at(https, options=options))


@pytest.mark.parametrize(
    ("scope", "urlencode", "received"),
    [
        ("api://x/.default read\n", "", ["api://x/.default read"]),
        ("api%3A%2F%2Fx%2F.default", "", ["api://x/.default", "api%3A%2F%2Fx%2F.default"]),
        ("a%20b", "true", ["a%20b"]),
        ("a+b", "", ["a+b", "a b"]),
        ("a&audience=b", "", ["a", "a&audience=b"]),
        ("https://x/?a=1&b=100%", "", ["https://x/?a=1&b=100%"]),
    ],
)
async def test_a_scope_is_tried_in_each_way_that_a_client_would_send_it(server, scope, urlencode, received):
    server.response = b'HTTP/1.0 400 -\r\n\r\n{"error": "invalid_scope"}'
    with pytest.raises(KafkaRefusalError):
        await sent_by(login_at(server, {"sasl.oauthbearer.header.urlencode": urlencode}, {"scope": scope}))
    offer(server, b"one")
    await sent_by(login_at(server, {"sasl.oauthbearer.header.urlencode": urlencode}, {"scope": scope}))
    assert [form["scope"][0] for form in server.forms] == [*received, received[0]]


async def test_an_extension_for_librdkafka_may_have_an_escaped_comma(server, tmp_path):
    lines = ("client.id=alice", f"client.secret={SECRET}", "scope=kafka", r"extensions=identityPoolId=p-1\,p-2,a=b")
    text = "".join(f"sasl.oauthbearer.{line}\n" for line in lines)
    file = tmp_path / "kcat.conf"
    file.write_text(f"security.protocol=sasl_plaintext\nsasl.mechanisms=OAUTHBEARER\n{URL}={server.url}\n{text}")
    assert b"\x01identityPoolId=p-1,p-2\x01a=b\x01" in await sent_by(load_client_settings(file).user)
