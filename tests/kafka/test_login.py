"""The states of a login with SASL, what a client may ask in each, and how guesses are slowed down."""

import pytest
import trio
import trio.testing

from tests.kafka.harness import KafkaServer, running_follower
from tests.kafka.logins import give, is_closed, is_served, log_in, prove, shake_hands
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.image.access import AccessRules
from yakt.kafka import apis, codec
from yakt.kafka.authorization import Authorizer
from yakt.kafka.listener import KafkaLimits
from yakt.kafka.messages import connections, security, topics
from yakt.metadata.answers import Answer
from yakt.node.login.passwords import DELAY_MIN_S, HOST_CHECKS_MAX

VERSIONS = connections.ApiVersionsRequest("probe", "1")
FAILED, ILLEGAL = 58, 34


@pytest.fixture
async def server(server: KafkaServer) -> KafkaServer:
    server.has_sasl = True
    for user in ("alice", "bob"):
        assert isinstance(await server.service.submit(parse(f"SCRAM SET {user} password=pw-{user}")), Answer)
    return server


@pytest.mark.parametrize("version", [0, 1, 2])
async def test_a_user_logs_in(server: KafkaServer, version: int) -> None:
    client = await server.connect()
    assert (await client.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0
    assert await shake_hands(client) == 0
    answer = await give(client, b"\0alice\0pw-alice", version)
    assert answer == connections.SaslAuthenticateResponse()
    assert await is_served(client)
    body = topics.CreateTopicsRequest((topics.CreatableTopic("t", 1, 1),), 5000)
    offset = server.service.applied_end_offset
    await server.service.submit(parse("BROKER REGISTER 1 host=h port=1 alive=true"))
    assert [one.error_code for one in (await client.ask(apis.CREATE_TOPICS, 7, body)).topics] == [0]
    blamed = await server.service.submit(parse("BLAME topic/t"))
    assert isinstance(blamed, Answer)
    assert blamed.rows[0].pairs["principal"] == "User:alice"
    assert server.service.applied_end_offset > offset


async def test_scram(server: KafkaServer) -> None:
    client = await server.connect()
    assert (await prove(client, "alice", "pw-alice")).auth_bytes.startswith(b"v=")
    assert await is_served(client)


async def test_an_unknown_user_cannot_be_told_from_a_wrong_password(server: KafkaServer) -> None:
    found = []
    for user in ("alice", "nobody"):
        client = await server.connect()
        found.append(await prove(client, user, "x"))
        assert await is_closed(client)
    assert found[0] == found[1]
    assert found[0].error_code == FAILED
    salts = set()
    for _ in range(2):
        client = await server.connect()
        await shake_hands(client, "SCRAM-SHA-512")
        salts.add((await give(client, b"n,,n=nobody,r=")).error_message)
        client = await server.connect()
        await shake_hands(client, "SCRAM-SHA-512")
        salts.add((await give(client, b"n,,n=nobody,r=x")).auth_bytes.partition(b",")[2])
    assert len(salts) == 2, "the salt of an unknown user changes"


async def test_requests_before_the_login_are_not_answered_nor_decoded(server: KafkaServer) -> None:
    client = await server.connect()
    with capture_logs() as logs:
        await client.send(codec.encode_request(apis.CREATE_TOPICS, 7, 1, "c", topics.CreateTopicsRequest())[:-3])
        assert await is_closed(client)
    assert "CreateTopics before the client has logged in" in logs[0]["reason"]


async def test_requests_out_of_order(server: KafkaServer) -> None:
    client = await server.connect()
    assert (await give(client, b"\0alice\0pw-alice")).error_code == ILLEGAL
    assert await is_closed(client)

    for api in (apis.API_VERSIONS, apis.SASL_HANDSHAKE, apis.DESCRIBE_CLUSTER):
        client = await server.connect()
        assert await shake_hands(client) == 0
        assert (await client.ask(api, 1, api.request.cls())).error_code == ILLEGAL
        assert await is_closed(client)

    client = await server.connect()
    assert await log_in(client, "alice") == 0
    assert (await give(client, b"")).error_code == ILLEGAL
    assert await is_served(client), "Kafka leaves this connection open"


async def test_a_mechanism_or_version_that_is_not_supported(server: KafkaServer) -> None:
    for mechanism, version, code in (("GSSAPI", 1, 33), ("PLAIN", 0, 35)):
        client = await server.connect()
        assert await shake_hands(client, mechanism, version) == code
        assert await is_closed(client)


async def test_a_listener_without_sasl(server: KafkaServer) -> None:
    server.has_sasl = False
    client = await server.connect()
    answer = await client.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest("PLAIN"))
    assert (answer.error_code, answer.mechanisms) == (ILLEGAL, ())
    assert (await give(client, b"")).error_code == ILLEGAL
    assert await is_served(client)


async def test_a_second_login_cannot_change_who_the_client_is(server: KafkaServer) -> None:
    client = await server.connect()
    assert await log_in(client, "alice") == 0
    assert (await prove(client, "alice", "pw-alice")).error_code == 0
    assert await is_served(client)
    assert await log_in(client, "bob") == FAILED
    assert await is_closed(client)


async def test_wrong_proofs_take_longer_each_time_and_few_are_taken_at_once(server: KafkaServer) -> None:
    took = []
    for password in ("x", "y", "pw-alice"):
        client = await server.connect()
        began = trio.current_time()
        await prove(client, "alice", password)
        took.append(trio.current_time() - began)
    assert took == [pytest.approx(DELAY_MIN_S), pytest.approx(2 * DELAY_MIN_S), pytest.approx(0)]

    ends: list[int | None] = []

    async def guess() -> None:
        client = await server.connect()
        try:
            ends.append((await prove(client, "alice", "x")).error_code)
        except EOFError:
            ends.append(None)  # "try again later" has no error code that clients repeat a login for

    async with trio.open_nursery() as nursery:
        for _ in range(HOST_CHECKS_MAX + 5):
            nursery.start_soon(guess)
    assert sorted(ends, key=str) == [FAILED] * HOST_CHECKS_MAX + [None] * 5


async def test_a_password_that_changes_during_a_login_is_wrong(server: KafkaServer) -> None:
    challenge = await server.service.scram_challenge("alice", 1)
    await server.service.submit(parse("SCRAM DELETE alice"))
    with pytest.raises(Exception, match="the user or the password is wrong"):
        await server.service.judge_proof(challenge.credential, "10.0.0.1:5", is_right=True)


async def test_a_login_ends_when_the_password_changes(server: KafkaServer) -> None:
    idle, busy, other = [await server.connect() for _ in range(3)]
    for client, user in ((idle, "alice"), (busy, "alice"), (other, "bob")):
        assert (await prove(client, user, f"pw-{user}")).error_code == 0
    change = security.ScramCredentialUpsertion("alice", 1, 4096, b"salt", b"x" * 32)
    body = security.AlterUserScramCredentialsRequest(upsertions=(change,))
    with capture_logs() as logs:
        answer = await busy.ask(apis.ALTER_USER_SCRAM_CREDENTIALS, 0, body)
        assert answer.results[0].error_code == 0, "who changes its own password hears that this has worked"
        assert await is_closed(busy)
        assert await is_closed(idle)
    assert "the password of this user has changed, or the user was deleted" in [log["reason"] for log in logs]
    assert await is_served(other)


async def test_who_is_refused_is_in_the_log(server: KafkaServer) -> None:
    """A broker that is refused does not say why it exits."""
    server.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
    client = await server.connect()
    assert await log_in(client, "alice") == 0
    with capture_logs() as logs:
        assert (await client.ask(apis.FETCH, 17, apis.FETCH.request.cls())).error_code == 31
    [log] = logs
    assert (log["api"], log["reason"]) == ("Fetch", "User:alice has no permission to CLUSTER_ACTION the cluster.")


async def test_a_large_or_slow_login_ends_the_connection(server: KafkaServer) -> None:
    client = await server.connect()
    await client.stream.send_all((600_000).to_bytes(4))
    assert await is_closed(client)
    client = await server.connect()
    began = trio.current_time()
    assert await shake_hands(client) == 0
    with pytest.raises(EOFError):
        await client.receive()
    assert trio.current_time() - began == pytest.approx(server.limits.stall_timeout, abs=1)


async def test_the_idle_timeout_starts_when_the_client_has_logged_in(server: KafkaServer) -> None:
    server.limits = KafkaLimits(idle_timeout=5)
    client = await server.connect()
    await trio.sleep(8)
    assert await log_in(client, "alice") == 0
    began = trio.current_time()
    with trio.fail_after(10), pytest.raises(EOFError):
        await client.receive()
    assert trio.current_time() - began == pytest.approx(5, abs=1)


async def test_a_client_is_not_idle_while_its_second_login_is_checked(server, monkeypatch):
    async def check_slowly(*_):
        await trio.sleep(8)

    server.limits = KafkaLimits(idle_timeout=5)
    client = await server.connect()
    assert await log_in(client, "alice") == 0
    monkeypatch.setattr("yakt.node.service.NodeService.authenticate", check_slowly)
    assert await log_in(client, "alice") == 0
    with trio.fail_after(6), pytest.raises(EOFError):
        await client.receive()


async def test_a_node_that_has_just_started_does_not_call_a_password_wrong(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """It may not have the user yet. The client connects again, while a failed login would end a tool."""
    async with running_follower() as follower:
        follower.has_sasl = True
        client = await follower.connect()
        assert await shake_hands(client, "SCRAM-SHA-256") == 0
        with pytest.raises(EOFError):
            await give(client, b"n,,n=alice,r=x")


async def test_a_broker_is_not_refused_by_a_node_that_has_old_acls(
    autojump_clock: trio.testing.MockClock,
) -> None:
    """A broker whose Fetch is refused exits."""
    async with running_follower() as follower:
        follower.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
        client = await follower.connect(principal="User:broker")
        with pytest.raises(EOFError):
            await client.ask(apis.FETCH, 17, apis.FETCH.request.cls())
