"""The APIs of delegation tokens."""

import pytest

from tests.kafka.harness import KafkaServer
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import tokens


@pytest.mark.parametrize("version", [1, 2, 3])
async def test_delegation_tokens_are_refused(server: KafkaServer, version: int) -> None:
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
