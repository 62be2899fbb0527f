"""Logins with the tickets of a real KDC."""

import fcntl
import os
import shutil
import threading
from contextlib import contextmanager
from pathlib import Path

import pytest
import trio
import trio.testing

from tests.kafka.harness import running_follower, running_server
from tests.kafka.logins import give, is_closed, is_served
from tests.logs import capture_logs
from tests.node.cluster import parse
from tests.support.login_servers import REALM, running_kdc
from tests.support.sockets import free_ports
from yakt.image.access import AccessRules
from yakt.kafka import apis, listener
from yakt.kafka.authorization import Authorizer
from yakt.kafka.messages import connections, topics
from yakt.net import kerberos
from yakt.net.kerberos import KerberosAcceptor

gssapi = pytest.importorskip("gssapi", reason="gssapi is needed: .venv/bin/pip install gssapi")
pytestmark = pytest.mark.external
KEYTAB = Path("node.keytab")
NO_LAYER = b"\x01\0\0\0"
REFUSAL = connections.SaslAuthenticateResponse(
    58, "Authentication failed during authentication due to invalid credentials with SASL mechanism GSSAPI"
)


@pytest.fixture(scope="module")
def kdc(tmp_path_factory):
    with running_kdc(tmp_path_factory.mktemp("kdc"), *free_ports(1)) as running:
        for principal in ("kafka/k1", "kafka/k2", "HTTP/k1", "alice", "bob", "a/b/c"):
            running.add(principal, KEYTAB)
        for principal in ("kafka/s1", "kafka/s2", "account"):
            running.add_with_password(principal, "shared", 3)
        yield running


@pytest.fixture
async def server(kdc, tmp_path, monkeypatch):
    """The clock is real, because a simulated one would not wait for threads."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("KRB5_CONFIG", str(kdc.configuration))
    monkeypatch.setenv("KRB5_CLIENT_KTNAME", str(kdc.directory / KEYTAB))
    monkeypatch.setenv("KRB5RCACHEDIR", str(tmp_path))
    monkeypatch.setattr(listener, "FAREWELL_S", 0)
    shutil.copy(kdc.directory / KEYTAB, KEYTAB)
    async with running_server() as running:
        running.has_sasl = True
        running.authorizer = Authorizer(AccessRules(frozenset({"User:alice", "User:carol"})), True)
        running.kerberos = KerberosAcceptor(KEYTAB, "kafka/k1", "DEFAULT")
        await running.service.submit(parse("BROKER REGISTER 1 host=h port=1 alive=true"))
        yield running


def initiator(user="alice", service="kafka/k1", flag="mutual_authentication", mechanism=gssapi.MechType.kerberos):
    own, target = (gssapi.Name(name, gssapi.NameType.kerberos_principal) for name in (user, service))
    store = {"ccache": f"MEMORY:{os.urandom(8).hex()}"}
    credentials = gssapi.Credentials(name=own, usage="initiate", store=store, mechs=[mechanism])
    return gssapi.SecurityContext(name=target, creds=credentials, mech=mechanism, flags=[gssapi.RequirementFlag[flag]])


async def begin(client, token, mechanism="GSSAPI"):
    assert not (await client.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest(mechanism))).error_code
    return await give(client, token)


async def receive_offer(client, context):
    response = await begin(client, context.step())
    if not context.complete:
        context.step(response.auth_bytes)
        response = await give(client, b"")
    assert context.unwrap(response.auth_bytes)[:2] == (NO_LAYER, False)
    return response.auth_bytes


async def log_in(client, context, answer=NO_LAYER):
    await receive_offer(client, context)
    return await give(client, context.wrap(answer, False).message)


async def logged_in(server, context=None, answer=NO_LAYER):
    client = await server.connect()
    assert await log_in(client, context or initiator(), answer) == connections.SaslAuthenticateResponse()
    return client


async def expect_refusal(server, token):
    client = await server.connect()
    assert await begin(client, token) == REFUSAL
    assert await is_closed(client)


async def expect_no_answer(server, token, reason):
    server.connections = None  # They limit the rate of warnings.
    with capture_logs() as logs, pytest.raises(EOFError):
        await begin(await server.connect(), token)
    assert reason in logs[-1]["reason"]


def creation(topic):
    return apis.CREATE_TOPICS, 7, topics.CreateTopicsRequest((topics.CreatableTopic(topic, 1, 1),), 5000)


async def creator_of(server, topic):
    return (await server.service.submit(parse(f"BLAME topic/{topic}"))).rows[0].pairs["principal"]


@pytest.mark.parametrize("flag", ["mutual_authentication", "integrity"])
async def test_only_the_ticket_names_the_user(server, flag):
    client = await logged_in(server, initiator(flag=flag), NO_LAYER + f"carol@{REALM}".encode())
    await client.ask(*creation("t"))
    assert await creator_of(server, "t") == "User:alice"
    assert not await is_served(await logged_in(server, initiator("bob"), NO_LAYER + b"alice"))


async def test_a_broker_forwards_requests_without_any_scram_user(server):
    await (await logged_in(server)).forward("carol", *creation("t"))
    assert await creator_of(server, "t") == "User:carol"


async def test_a_login_does_not_depend_on_a_password_of_the_same_name(server):
    await server.service.submit(parse("SCRAM SET alice password=pw"))
    again = await server.connect()
    assert not (await begin(again, b"\0alice\0pw", "PLAIN")).error_code
    assert not (await log_in(again, initiator())).error_code
    clients = {"again": again, "fresh": await logged_in(server)}
    await server.service.submit(parse("SCRAM DELETE alice"))
    for topic, client in clients.items():
        await client.ask(*creation(topic))
        assert await creator_of(server, topic) == "User:alice"


async def test_a_login_needs_neither_a_leader_nor_the_kdc(server, kdc):
    context = initiator(flag="integrity")
    token = context.step()
    requests = kdc.log().count("_REQ")
    async with running_follower() as follower:
        follower.has_sasl = True
        follower.kerberos = server.kerberos
        client = await follower.connect()
        await begin(client, token)
        assert not (await give(client, context.wrap(NO_LAYER, False).message)).error_code
    assert kdc.log().count("_REQ") == requests


async def test_a_broker_with_kerberos_keeps_no_old_password_alive(server):
    await server.service.submit(parse("SCRAM SET alice password=old"))
    heartbeat = apis.BROKER_HEARTBEAT.request.cls(broker_id=1, broker_epoch=server.service.image.brokers.get(1).epoch)
    await (await logged_in(server)).ask(apis.BROKER_HEARTBEAT, 0, heartbeat)
    other = await server.connect()
    await begin(other, b"\0alice\0old", "PLAIN")
    await other.forward("carol", *creation("t"))
    await server.service.submit(parse("SCRAM SET alice password=new"))
    assert await is_closed(other)


async def test_a_second_login_cannot_change_the_user(server):
    assert (await log_in(await logged_in(server, initiator("bob")), initiator())).error_code == REFUSAL.error_code


@pytest.mark.parametrize(
    "options",
    [
        {"service": "HTTP/k1"},
        {"service": "kafka/k2"},
        {"user": "a/b/c"},
        {"flag": "dce_style"},
        {"mechanism": gssapi.OID.from_int_seq("1.3.6.1.5.5.2")},  # SPNEGO
    ],
)
async def test_a_ticket_for_something_else_is_refused(server, options):
    await expect_refusal(server, initiator(**options).step())


async def test_a_wrong_key_is_refused_and_a_new_key_needs_no_restart(server, kdc):
    earlier = await logged_in(server)
    kdc.run("kadmin.local", "ktadd", "-k", KEYTAB, "kafka/k1")
    with capture_logs() as logs:
        await expect_refusal(server, initiator().step())
    assert "kvno" in logs[0]["reason"]
    shutil.copy(kdc.directory / KEYTAB, KEYTAB)
    assert await is_served(await logged_in(server))
    assert await is_served(earlier)


def use_keys(server, kdc, principal, *entries):
    kdc.write_keytab(KEYTAB, *entries)
    server.kerberos = KerberosAcceptor(KEYTAB, principal, "DEFAULT")


@pytest.mark.parametrize(
    "entries",
    [
        pytest.param([("kafka/s1", "shared", 1)], id="lower"),
        pytest.param([("kafka/s1", "shared", 300)], id="higher"),
        pytest.param([("kafka/s1", "shared", 0)], id="zero"),
        pytest.param([("account", "shared", 1)], id="no host"),
        pytest.param([("kafka/s1", "old", 1), ("kafka/s1", "shared", 1)], id="appended"),
        pytest.param([("kafka/s1", "old", 3), ("kafka/s1", "shared", 3)], id="same version twice"),
        pytest.param([("kafka/s2", "shared", 3), ("kafka/s1", "shared", 3)], id="two hosts"),
        pytest.param([("kafka/s2", "shared", 1), ("kafka/s1", "shared", 1)], id="two hosts, lower"),
        pytest.param([("kafka/s1@OTHER", "shared", 1), ("kafka/s1", "shared", 1)], id="two realms"),
    ],
)
async def test_the_right_key_is_found_whatever_its_version(server, kdc, entries, tmp_path):
    principal = entries[-1][0]
    use_keys(server, kdc, principal, *entries)
    kdc.run("kadmin.local", "ktremove", "-k", tmp_path / KEYTAB, "bob")  # This leaves a hole before the key.
    assert await is_served(await logged_in(server, initiator(service=principal)))


@pytest.mark.parametrize("owner", ["kafka/s2", "kafka/s11", "kafka/s1/x", "HTTP/s1", "kafka/s1@YAKT.TESS", "kafka"])
async def test_the_keys_of_other_principals_and_realms_are_never_tried(server, kdc, owner):
    use_keys(server, kdc, "kafka/s1", (owner, "shared", 3), ("kafka/s1", "own", 1))
    await expect_refusal(server, initiator(service="kafka/s1").step())


async def test_a_wrong_version_admits_no_other_ticket_and_no_replay(server, kdc, monkeypatch):
    monkeypatch.setenv("KRB5RCACHETYPE", "none")
    use_keys(server, kdc, "kafka/s1", ("kafka/s1", "shared", 1), ("kafka/s2", "shared", 3))
    for service in ("kafka/s2", "kafka/k2", "HTTP/k1"):
        await expect_refusal(server, initiator(service=service).step())
    token = initiator(service="kafka/s1").step()
    assert not (await begin(await server.connect(), token)).error_code
    await expect_no_answer(server, token, "replay")


async def test_the_client_can_retry_if_the_keys_cannot_be_copied(server, kdc, monkeypatch):
    use_keys(server, kdc, "kafka/s1", ("kafka/s1", "shared", 1))
    monkeypatch.setattr(os, "memfd_create", lambda name: os.open("/dev/full", os.O_WRONLY))
    await expect_no_answer(server, initiator(service="kafka/s1").step(), "No space left")


async def test_a_replay_gets_no_answer_even_after_a_restart(server, monkeypatch):
    monkeypatch.setenv("KRB5RCACHETYPE", "none")
    token = initiator().step()
    assert not (await begin(await server.connect(), token)).error_code
    server.kerberos = KerberosAcceptor(KEYTAB, "kafka/k1", "DEFAULT")
    await expect_no_answer(server, token, "replay")


async def test_malformed_tickets_are_refused(server):
    token = initiator().step()
    damaged = [token[:at] + bytes([token[at] ^ 255]) + token[at + 1 :] for at in (0, 8, 18, 200, len(token) - 1)]
    not_utf_8 = initiator(service="HTTP/k1").step().replace(b"HTTP", b"\xff\n\xfe\0")
    for bad in (*(token[:size] for size in range(0, len(token), 37)), *damaged, not_utf_8, bytes(400_000)):
        await expect_refusal(server, bad)
    assert await is_served(await logged_in(server))


async def test_wrong_later_tokens_are_refused(server):
    for answer in (b"", b"\x04\0\0\0", b"\x03\0\0\0"):
        assert await log_in(await server.connect(), initiator(), answer) == REFUSAL
    for size in (0, 10, None):  # The last is the server's own token.
        client = await server.connect()
        assert await give(client, (await receive_offer(client, initiator()))[:size]) == REFUSAL
    client = await server.connect()
    await begin(client, initiator().step())
    assert await give(client, b"x") == REFUSAL


async def test_a_ticket_alone_is_no_login(server):
    client = await server.connect()
    await receive_offer(client, initiator())
    assert not await is_served(client)


async def test_after_a_local_failure_the_client_can_retry(server, monkeypatch):
    os.rename(KEYTAB, "away")
    await expect_no_answer(server, initiator().step(), "no key of kafka/k1")
    os.rename("away", KEYTAB)
    monkeypatch.setenv("KRB5RCACHEDIR", "cache")
    await expect_no_answer(server, initiator().step(), "cache/krb5_")
    os.mkdir("cache")
    await logged_in(server)


@contextmanager
def hung_keytab():
    """Opening a pipe blocks until it has a writer."""
    os.rename(KEYTAB, "away")
    os.mkfifo(KEYTAB)
    try:
        yield
    finally:
        writer = os.open(KEYTAB, os.O_RDWR)
        os.rename("away", KEYTAB)
        os.close(writer)


async def test_a_hung_keytab_holds_few_threads_and_stops_nothing_else(server, monkeypatch):
    client = await logged_in(server)
    thread_count = threading.active_count()
    with hung_keytab():
        with monkeypatch.context() as briefly:
            briefly.setattr(kerberos, "TIMEOUT_S", 0.02)
            for _ in range(20):
                await expect_no_answer(server, b"x", "has not answered")
        assert threading.active_count() <= thread_count + kerberos.THREADS_MAX
        assert not trio.to_thread.current_default_thread_limiter().borrowed_tokens

        monkeypatch.setattr(kerberos, "CALLS_MAX", 3)
        async with trio.open_nursery() as waiting:
            for _ in range(3):
                waiting.start_soon(server.kerberos.accept, b"x")
            await trio.testing.wait_all_tasks_blocked()
            await expect_no_answer(server, b"x", "3 other logins are waiting")
            await client.ask(*creation("t"))
            assert await creator_of(server, "t") == "User:alice"
            waiting.cancel_scope.cancel()
    await logged_in(server)


async def test_a_hung_replay_cache_or_krb5_conf_does_not_stop_the_node(server, monkeypatch):
    client = await logged_in(server)
    halfway = await server.connect()
    await receive_offer(halfway, initiator())
    token = initiator().step()
    monkeypatch.setattr(kerberos, "TIMEOUT_S", 0.2)
    with await trio.to_thread.run_sync(open, f"krb5_{os.geteuid()}.rcache2", "ab") as cache:
        fcntl.lockf(cache, fcntl.LOCK_EX)
        await expect_no_answer(server, token, "has not answered")
        with hung_keytab(), monkeypatch.context() as briefly:
            briefly.setenv("KRB5_CONFIG", str(KEYTAB))
            await expect_no_answer(server, token, "has not answered")
            await halfway.stream.aclose()
            assert await is_served(client)
