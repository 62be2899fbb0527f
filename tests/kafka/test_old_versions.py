"""The versions that Kafka 4 has removed (KIP-896), and that brokers of 3.9 still forward.

real/test_old_clients.py compares the answers with those of Kafka's controller.
"""

import struct

import pytest

from tests.kafka.harness import error_codes
from tests.logs import capture_logs
from yakt.kafka import apis, codec
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import connections, security, tokens, topics
from yakt.kafka.token_index import TokenIndex
from yakt.lab.broker import apis as simulated

TOPIC, ANY, LITERAL, PREFIXED, READ, ALLOW = 2, 1, 3, 4, 3, 3


@pytest.mark.parametrize("version", [0, 1])
async def test_an_old_client_creates_and_deletes_a_topic(server, broker, version):
    client = await server.connect()
    creation = topics.CreateTopicsRequest((topics.CreatableTopic("t", 1, 1),))
    assert error_codes(await client.forward("ann", apis.CREATE_TOPICS, version, creation)) == set()

    [refused] = (await client.forward("ann", apis.CREATE_TOPICS, version, creation)).topics
    assert refused.error_code == ErrorCode.TOPIC_ALREADY_EXISTS
    assert (refused.error_message is None) == (version == 0)

    deletion = topics.DeleteTopicsRequest(topic_names=("t",))
    assert error_codes(await client.forward("ann", apis.DELETE_TOPICS, 0, deletion)) == set()
    assert server.service.image.topics.get("t") is None


async def test_version_0_creates_and_deletes_only_literal_acls(server):
    """Its clients know no patterns, so a response could not tell them that a prefixed ACL was deleted."""
    broker = await server.connect()
    for version, pattern in ((0, LITERAL), (1, PREFIXED)):
        creation = security.AclCreation(TOPIC, "t", pattern, "User:ann", "*", READ, ALLOW)
        await broker.forward("ann", apis.CREATE_ACLS, version, security.CreateAclsRequest((creation,)))
    assert sorted(row.record.pattern_type for row in server.service.image.acls.rows()) == [LITERAL, PREFIXED]

    everything = security.DeleteAclsFilter(ANY, operation=ANY, permission_type=ANY)
    deleted = await broker.forward("ann", apis.DELETE_ACLS, 0, security.DeleteAclsRequest((everything,)))
    assert len(deleted.filter_results[0].matching_acls) == 1
    assert [row.record.pattern_type for row in server.service.image.acls.rows()] == [PREFIXED]


async def test_version_0_creates_renews_and_expires_a_token(server):
    server.tokens = TokenIndex(b"the key", server.service)
    broker = await server.connect()
    creation = tokens.CreateDelegationTokenRequest(max_lifetime_ms=-1)
    token = await broker.forward("ann", apis.CREATE_DELEGATION_TOKEN, 0, creation)
    assert (token.error_code, token.principal_name) == (0, "ann")

    renewal = tokens.RenewDelegationTokenRequest(token.hmac, -1)
    assert (await broker.forward("ann", apis.RENEW_DELEGATION_TOKEN, 0, renewal)).error_code == 0

    revocation = tokens.ExpireDelegationTokenRequest(token.hmac, -1)
    assert (await broker.forward("ann", apis.EXPIRE_DELEGATION_TOKEN, 0, revocation)).error_code == 0
    assert not len(server.service.image.tokens)


async def test_a_forwarded_request_that_cannot_be_read_is_logged_at_a_limited_rate(server):
    broker = await server.connect()
    known = codec.encode_request(apis.CREATE_TOPICS, 7, 5, "tool", topics.CreateTopicsRequest())
    unknown = struct.pack(">hh", apis.CREATE_TOPICS.key, 99) + known[4:]
    envelope = connections.EnvelopeRequest(unknown, None, bytes(4))
    with capture_logs() as logs:
        for _ in range(3):
            assert (await broker.ask(apis.ENVELOPE, 0, envelope)).error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(log["event"], log["reason"]) for log in logs] == [
        ("forwarded Kafka request refused", "CreateTopics version 99 is not supported.")
    ]


def test_simulated_brokers_lack_the_versions_that_kafka_4_has_removed():
    oldest = {api.name: api.min_version for api in simulated.APIS.values() if api.is_forwardable and api.min_version}
    assert oldest == {"CreateTopics": 2, "DeleteTopics": 1, "CreateAcls": 1, "DeleteAcls": 1}
