"""The APIs of delegation tokens."""

import hmac
from types import SimpleNamespace

import pytest
import trio

from tests.kafka.harness import KafkaServer, running_quorum
from yakt import budget
from yakt.image.access import AccessRules
from yakt.image.image import MetadataImage
from yakt.kafka import apis
from yakt.kafka.authorization import Authorizer
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import tokens
from yakt.kafka.token_index import PIECE_TOKENS, TokenIndex
from yakt.metadata.records import DelegationTokenRecord, RemoveDelegationTokenRecord

KEY = b"the key"
CREATE = apis.CREATE_DELEGATION_TOKEN
RENEW = apis.RENEW_DELEGATION_TOKEN
EXPIRE = apis.EXPIRE_DELEGATION_TOKEN


@pytest.mark.parametrize("version", [1, 2, 3])
async def test_delegation_tokens_need_a_login(server: KafkaServer, version: int) -> None:
    client = await server.connect()
    everyone = await client.ask(apis.DESCRIBE_DELEGATION_TOKEN, version, tokens.DescribeDelegationTokenRequest())
    mine = (tokens.DescribeDelegationTokenOwner("User", "ann"),)
    hers = await client.ask(apis.DESCRIBE_DELEGATION_TOKEN, version, tokens.DescribeDelegationTokenRequest(mine))
    created = await client.ask(
        apis.CREATE_DELEGATION_TOKEN, version, tokens.CreateDelegationTokenRequest(max_lifetime_ms=-1)
    )
    assert [answer.error_code for answer in (everyone, hers, created)] == [64, 64, 64]


@pytest.mark.parametrize(
    ("api", "body"),
    [
        (apis.CREATE_DELEGATION_TOKEN, tokens.CreateDelegationTokenRequest(max_lifetime_ms=-1)),
        (apis.RENEW_DELEGATION_TOKEN, tokens.RenewDelegationTokenRequest(b"hmac", 1000)),
        (apis.EXPIRE_DELEGATION_TOKEN, tokens.ExpireDelegationTokenRequest(b"hmac", 1000)),
    ],
)
async def test_an_authenticated_user_learns_that_tokens_are_disabled(server, api, body):
    broker = await server.connect()
    assert (await broker.forward("ann", api, 2, body)).error_code == ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
    user = await server.connect(principal="User:ann")
    assert (await user.ask(api, 2, body)).error_code == ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED


def give_key(*servers):
    for server in servers:
        server.tokens = TokenIndex(KEY, server.service)


def creation(owner=None, *renewers, kind="User"):
    named = tuple(tokens.CreatableRenewers(kind, name) for name in renewers)
    return tokens.CreateDelegationTokenRequest(owner and "User", owner, named, -1)


def renewal(token):
    return tokens.RenewDelegationTokenRequest(token.hmac, -1)


@pytest.mark.parametrize("is_required", [False, True])
async def test_only_the_owner_and_the_renewers_change_a_token(server, is_required):
    give_key(server)
    server.authorizer = Authorizer(AccessRules(frozenset({"User:root"}), False), is_required)
    broker = await server.connect(principal="User:root")
    token = await broker.forward("root", CREATE, 3, creation("ann", "bob"))
    assert (token.principal_name, token.token_requester_principal_name, len(token.token_id)) == ("ann", "root", 22)
    assert token.hmac == hmac.digest(KEY, token.token_id.encode(), "sha512")

    for user, code in (("ann", 0), ("bob", 0), ("root", 63)):
        assert (await broker.forward(user, RENEW, 2, renewal(token))).error_code == code
    revocation = tokens.ExpireDelegationTokenRequest(token.hmac, -1)
    for api, body in ((CREATE, creation()), (RENEW, renewal(token)), (EXPIRE, revocation)):
        assert (await broker.forward("ann", api, 2, body, has_token=True)).error_code == 64
    for user, code in (("root", 63), ("bob", 0), ("bob", 62)):
        assert (await broker.forward(user, EXPIRE, 2, revocation)).error_code == code


async def test_the_errors_of_a_creation_have_kafkas_order(server):
    async def error_of(request, **options):
        broker = await server.connect()
        return (await broker.forward("bob", CREATE, 3, request, **options)).error_code

    server.authorizer = Authorizer(AccessRules(frozenset({"User:root"}), False))
    wrong = creation("ann", "staff", kind="Group")
    assert await error_of(wrong, has_token=True) == 64
    assert await error_of(wrong) == 65
    server.node.write("ACL ADD user/User:ann principal=User:bob operation=CREATE_TOKENS")
    assert await error_of(wrong) == 61
    give_key(server)
    assert await error_of(wrong) == 67
    assert [await error_of(creation(owner)) for owner in ("ann", "bob", "", None, "eve")] == [0, 0, 0, 0, 65]


async def test_no_token_is_written_that_a_broker_could_not_read(server):
    give_key(server)
    broker = await server.connect()
    without_type = tokens.CreateDelegationTokenRequest(None, "ann")
    for request, code in ((creation("a" * 32_767), 42), (creation("", "é" * 16_383), 42), (without_type, 67)):
        assert (await broker.forward("ann", CREATE, 3, request)).error_code == code
    assert not len(server.service.image.tokens)


async def test_the_largest_request_does_not_harm_the_node(server):
    give_key(server)
    broker = await server.connect()
    token = await broker.forward("ann", CREATE, 3, creation("", *["a" * 32_000] * 130))
    assert len(server.service.image.tokens) == (token.error_code == 0)
    assert (await broker.forward("ann", CREATE, 3, creation())).error_code == 0
    assert not server.service.failed_decisions


async def test_no_node_denies_a_real_token_during_a_failover(autojump_clock):
    async with running_quorum(1, 2, 3) as quorum:
        give_key(*quorum.servers.values())
        first, second, third = [await server.connect(principal="User:ann") for server in quorum.servers.values()]
        token = await quorum.ask(first, CREATE, 3, creation())
        assert (await quorum.ask(second, RENEW, 2, renewal(token))).error_code == ErrorCode.NOT_CONTROLLER

        # A leader that is cut off cannot know whether a successor has issued this token.
        unknown = tokens.RenewDelegationTokenRequest(bytes(64), -1)
        quorum.cluster.cut |= {(1, 2), (2, 1), (1, 3), (3, 1)}
        quorum.cluster.mail.clear()
        assert (await quorum.ask(first, RENEW, 2, unknown)).error_code == ErrorCode.NOT_CONTROLLER

        await quorum.run_until(lambda: any(quorum.servers[other].service.is_controller for other in (2, 3)))
        successor = second if quorum.servers[2].service.is_controller else third
        assert (await quorum.ask(successor, RENEW, 2, renewal(token))).error_code == 0
        assert (await quorum.ask(successor, RENEW, 2, unknown)).error_code == 62


def replay(image, added=(), removed=()):
    records = [DelegationTokenRecord("User:a", "User:a", (), 1, 3, 2, str(number)) for number in added]
    records += [RemoveDelegationTokenRecord(str(number)) for number in removed]
    image.replay(image.end_offset, 1, 1, records)
    return image


async def test_the_index_is_complete_although_the_image_changes_and_is_replaced_between_its_pieces(monkeypatch):
    image = replay(MetadataImage(), range(1000))
    service = SimpleNamespace(image=image, is_controller=True, read_barrier=trio.lowlevel.checkpoint)
    index = TokenIndex(KEY, service)
    hmacs = [index.hmac_of(str(number)) for number in range(2000)]
    sizes = []

    def indexed():
        return set(map(index.find, hmacs)) - {None}

    async def between_pieces(work):
        sizes.append(len(indexed()))
        if len(sizes) == 3:
            service.image = replay(MetadataImage(), range(500, 1500))
        elif len(sizes) == 5:
            replay(service.image, added=range(1200, 1800), removed=range(600, 1700, 2))

    monkeypatch.setattr(budget, "wait", between_pieces)
    await index.complete()
    assert sizes[:3] == [0, PIECE_TOKENS, 2 * PIECE_TOKENS]
    assert indexed() == set(service.image.tokens.all_keys())

    # Neither a renewal nor a token that has come and gone leaves any work.
    sizes.clear()
    replay(service.image, added=[501, 1999], removed=[1999])
    await index.complete()
    assert not sizes
