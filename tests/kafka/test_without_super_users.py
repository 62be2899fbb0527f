"""A node whose file says nothing about access applies the stored ACLs to the requests that brokers forward."""

import pytest

from tests.kafka.harness import error_codes, running_follower
from tests.kafka.requests import sample
from tests.node.cluster import parse
from yakt.kafka import apis, codec
from yakt.kafka.apis import APIS
from yakt.kafka.authorization import UNCONFIGURED
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs, connections, security, topics
from yakt.metadata.acls import OPERATIONS

OWN_ACL = security.CreateAclsRequest((security.AclCreation(2, "t", 3, "User:eve", "*", OPERATIONS["ALL"], 3),))
ALL_ACLS = security.DeleteAclsFilter(1, None, 1, None, None, 1, 1)
FORWARDED = [api for api in APIS.values() if api.is_forwardable]
ALLOWED_BY_OWNERSHIP = (apis.RENEW_DELEGATION_TOKEN, apis.EXPIRE_DELEGATION_TOKEN)
OF_ACLS = (apis.CREATE_ACLS, apis.DELETE_ACLS)
DENIALS = {
    ErrorCode.TOPIC_AUTHORIZATION_FAILED,
    ErrorCode.GROUP_AUTHORIZATION_FAILED,
    ErrorCode.CLUSTER_AUTHORIZATION_FAILED,
    ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED,
}


@pytest.fixture
def server(server, broker):
    server.authorizer = UNCONFIGURED
    return server


async def run(server, line):
    [result] = await server.service.submit_all([parse(line)])
    assert not isinstance(result, Exception), result


async def with_an_acl(server):
    await run(server, "TOPIC CREATE t")
    await run(server, "ACL ADD topic/t principal=User:alice operation=ALL")
    return await server.connect()


async def create(client, user, topic):
    [result] = (await client.forward(user, apis.CREATE_TOPICS, 7, topics.CreateTopicsRequest((topic,), 5000))).topics
    return result


@pytest.mark.parametrize("api", [api for api in FORWARDED if api not in ALLOWED_BY_OWNERSHIP], ids=lambda api: api.name)
async def test_a_user_without_an_acl_is_denied_once_the_cluster_has_one(server, api):
    client = await with_an_acl(server)
    offset = server.service.applied_end_offset
    codes = error_codes(await client.forward("eve", api, api.max_version, sample(api.request, api.max_version)))
    assert codes
    assert codes <= DENIALS
    assert server.operations_since(offset) == []


@pytest.mark.parametrize("api", [api for api in FORWARDED if api not in OF_ACLS], ids=lambda api: api.name)
async def test_a_cluster_without_acls_denies_nothing(server, api):
    client = await server.connect()
    response = await client.forward("eve", api, api.max_version, sample(api.request, api.max_version))
    assert not error_codes(response) & DENIALS


@pytest.mark.parametrize(
    ("caller", "user", "is_denied"),
    [("eve", "admin", True), ("admin", "admin", False), ("eve", "new", False), ("ANONYMOUS", "admin", False)],
)
@pytest.mark.parametrize("mechanism", [1, 2])
async def test_without_acls_nobody_who_has_logged_in_takes_over_another_user(
    server, caller, user, is_denied, mechanism
):
    await run(server, "SCRAM SET admin password=secret mechanism=SCRAM-SHA-256")
    upsertion = security.ScramCredentialUpsertion(user, mechanism, 4096, b"salt", bytes(32 * mechanism))
    request = security.AlterUserScramCredentialsRequest((), (upsertion,))
    client = await server.connect()
    [result] = (await client.forward(caller, apis.ALTER_USER_SCRAM_CREDENTIALS, 0, request)).results
    assert result.error_code == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED if is_denied else 0)
    assert not is_denied or "ignore_acls = true" in result.error_message


async def test_the_first_acl_does_not_come_through_a_broker(server):
    client = await server.connect()
    [result] = (await client.forward("eve", apis.CREATE_ACLS, 3, OWN_ACL)).results
    assert result.error_code == ErrorCode.SECURITY_DISABLED
    assert "super_users" in result.error_message
    assert not len(server.service.image.acls)


async def test_a_cluster_without_acls_answers_a_deletion_as_kafka_without_an_authorizer_does(server):
    client = await server.connect()
    response = await client.forward("eve", apis.DELETE_ACLS, 3, security.DeleteAclsRequest((ALL_ACLS,)))
    assert error_codes(response) == {ErrorCode.SECURITY_DISABLED}


async def test_each_kind_of_denial_names_the_settings(server):
    client = await with_an_acl(server)
    altering = configs.IncrementalAlterConfigsRequest((configs.IncrementalAlterConfigsResource(2, "t", ()),))
    deleting = topics.DeleteTopicsRequest(topic_names=("t",), timeout_ms=5000)
    results = [
        *(await client.forward("eve", apis.CREATE_ACLS, 3, OWN_ACL)).results,
        *(await client.forward("eve", apis.INCREMENTAL_ALTER_CONFIGS, 1, altering)).responses,
        *(await client.forward("eve", apis.DELETE_TOPICS, 5, deleting)).responses,
    ]
    assert len(results) == 3
    for result in results:
        assert "super_users" in result.error_message
        assert "ignore_acls = true" in result.error_message


async def test_an_acl_permits_what_it_says(server):
    client = await with_an_acl(server)
    deleting = topics.DeleteTopicsRequest(topic_names=("t",), timeout_ms=5000)
    assert error_codes(await client.forward("alice", apis.DELETE_TOPICS, 5, deleting)) <= {0}
    assert server.service.image.topics.get("t") is None


@pytest.mark.parametrize("numbers", [(-1, -1), (3, 1)])
async def test_the_topic_of_a_producer_is_created_without_an_acl(server, numbers):
    """The producer would otherwise time out, and never see the denial."""
    result = await create(await with_an_acl(server), "eve", topics.CreatableTopic("new", *numbers))
    assert (result.error_code, result.configs) == (0, ())


@pytest.mark.parametrize(
    "topic",
    [
        topics.CreatableTopic("new", 1, 1, configs=(topics.CreatableTopicConfig("retention.ms", "1"),)),
        topics.CreatableTopic("new", -1, -1, assignments=(topics.CreatableReplicaAssignment(0, (11,)),)),
        topics.CreatableTopic("__transaction_state", 1, 1),
    ],
)
async def test_a_topic_that_no_producer_causes_needs_an_acl(server, topic):
    client = await with_an_acl(server)
    assert (await create(client, "eve", topic)).error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED
    await run(server, "ACL ADD cluster/ principal=User:eve operation=CREATE")
    assert (await create(client, "eve", topic)).error_code not in DENIALS


@pytest.mark.parametrize("right", ["principal=User:alice operation=ALTER", "principal=User:* operation=ALL"])
async def test_the_last_acl_is_not_deleted_through_a_broker(server, right):
    client = await with_an_acl(server)
    await run(server, f"ACL ADD cluster/ {right}")
    of_topics = security.DeleteAclsFilter(2, None, 1, None, None, 1, 1)

    response = await client.forward("alice", apis.DELETE_ACLS, 3, security.DeleteAclsRequest((ALL_ACLS, of_topics)))
    refused, deleted = response.filter_results
    assert refused.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED
    assert "super_users" in refused.error_message
    assert [acl.resource_name for acl in deleted.matching_acls] == ["t"]
    assert len(server.service.image.acls) == 1


async def test_an_administrator_can_take_away_the_permission_of_another(server):
    client = await server.connect()
    for user in ("alice", "bob"):
        await run(server, f"ACL ADD cluster/ principal=User:{user} operation=ALTER")
    of_bob = security.DeleteAclsRequest((security.DeleteAclsFilter(1, None, 1, "User:bob", None, 1, 1),))
    [result] = (await client.forward("alice", apis.DELETE_ACLS, 3, of_bob)).filter_results
    assert [acl.principal for acl in result.matching_acls] == ["User:bob"]


async def test_the_clients_of_the_nodes_own_port_need_no_acl(server):
    """Brokers create internal topics in this way, and an operator adds or deletes the only ACL."""
    client = await server.connect()
    assert error_codes(await client.ask(apis.CREATE_ACLS, 3, OWN_ACL)) <= {0}
    internal = topics.CreateTopicsRequest((topics.CreatableTopic("__consumer_offsets", 1, 1),), 5000)
    assert error_codes(await client.ask(apis.CREATE_TOPICS, 7, internal)) <= {0}
    await client.ask(apis.DELETE_ACLS, 3, security.DeleteAclsRequest((ALL_ACLS,)))
    assert not len(server.service.image.acls)


async def test_a_follower_does_not_judge_by_acls_that_may_be_out_of_date():
    async with running_follower() as follower:
        follower.authorizer = UNCONFIGURED
        client = await follower.connect()
        inside = codec.encode_request(apis.CREATE_ACLS, 3, 5, "tool", OWN_ACL)
        envelope = connections.EnvelopeRequest(inside, b"\0\0\x05User\x04eve\0\0", bytes(4))
        assert (await client.ask(apis.ENVELOPE, 0, envelope)).error_code == ErrorCode.NOT_CONTROLLER
