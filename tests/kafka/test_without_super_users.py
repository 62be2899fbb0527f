"""A node whose file says nothing about access applies the stored ACLs to the requests that brokers forward."""

import pytest

from tests.kafka.harness import error_codes, running_follower
from tests.kafka.requests import sample
from tests.node.cluster import parse
from yakt.ids import Uuid
from yakt.image.access import AccessRules
from yakt.kafka import apis, codec
from yakt.kafka.apis import APIS
from yakt.kafka.authorization import UNCONFIGURED, Authorizer
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs, connections, security, tokens, topics
from yakt.metadata.acls import OPERATIONS
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

OWN_ACL = security.CreateAclsRequest((security.AclCreation(2, "t", 3, "User:eve", "*", OPERATIONS["ALL"], 3),))
ALL_ACLS = security.DeleteAclsFilter(1, None, 1, None, None, 1, 1)
FORWARDED = [api for api in APIS.values() if api.is_forwardable]
ALLOWED_BY_OWNERSHIP = (apis.RENEW_DELEGATION_TOKEN, apis.EXPIRE_DELEGATION_TOKEN)
OF_ACLS = (apis.CREATE_ACLS, apis.DELETE_ACLS)
OF_OTHER_USERS = (apis.ALTER_USER_SCRAM_CREDENTIALS, apis.CREATE_DELEGATION_TOKEN)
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
async def test_a_cluster_without_acls_denies_nothing_else(server, api):
    client = await server.connect()
    user = "ANONYMOUS" if api in OF_OTHER_USERS else "eve"
    response = await client.forward(user, api, api.max_version, sample(api.request, api.max_version))
    assert not error_codes(response) & DENIALS


@pytest.mark.parametrize(
    ("caller", "user", "is_denied"),
    [
        ("eve", "admin", True),
        ("eve", "new", True),
        ("admin", "admin", False),
        ("new", "new", False),
        ("ANONYMOUS", "admin", False),
    ],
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


@pytest.mark.parametrize(("owner", "is_denied"), [("admin", True), ("eve", False), (None, False)])
async def test_without_acls_nobody_who_has_logged_in_gets_the_token_of_another_user(server, owner, is_denied):
    client = await server.connect()
    response = await client.forward(
        "eve", apis.CREATE_DELEGATION_TOKEN, 3, tokens.CreateDelegationTokenRequest("User", owner)
    )
    without_key = ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED
    assert response.error_code == (ErrorCode.DELEGATION_TOKEN_AUTHORIZATION_FAILED if is_denied else without_key)


async def assert_denied_until_ignore_acls(server, send):
    """`send` takes a client, and returns the result of a request of eve."""
    offset = server.service.applied_end_offset
    denied = await send(await server.connect())
    assert denied.error_code in DENIALS
    assert "super_users" in denied.error_message
    assert "ignore_acls = true" in denied.error_message
    assert server.operations_since(offset) == []

    server.authorizer = None  # This is what `ignore_acls` alone gives.
    assert (await send(await server.connect())).error_code == 0


@pytest.mark.parametrize("by", ["name", "id"])
async def test_without_acls_nobody_who_has_logged_in_deletes_a_topic(server, by):
    await run(server, "TOPIC CREATE t")
    topic_id = server.service.image.topics.get("t").id
    state = topics.DeleteTopicState(name="t") if by == "name" else topics.DeleteTopicState(topic_id=Uuid(topic_id))

    async def delete(client):
        request = topics.DeleteTopicsRequest(topics=(state,), timeout_ms=5000)
        return (await client.forward("eve", apis.DELETE_TOPICS, 6, request)).responses[0]

    await assert_denied_until_ignore_acls(server, delete)

    server.authorizer = UNCONFIGURED
    unknown = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION if by == "name" else ErrorCode.UNKNOWN_TOPIC_ID
    assert (await delete(await server.connect())).error_code == unknown


async def alter(client, entity, changes, user="eve"):
    """Send changes such as `set key=value`, or `replace key=value` for the API that replaces all configs."""
    kind, _, name = entity.partition("/")
    resource = (TOPIC_CONFIG if kind == "topic" else BROKER_CONFIG, name)
    operation, *words = changes.split()
    pairs = [word.partition("=")[::2] for word in words]
    if operation == "replace":
        api = apis.ALTER_CONFIGS
        given = tuple(configs.AlterConfig(*pair) for pair in pairs)
        request = configs.AlterConfigsRequest((configs.AlterConfigsResource(*resource, given),))
    else:
        api = apis.INCREMENTAL_ALTER_CONFIGS
        number = ("set", "delete", "append", "subtract").index(operation)
        given = tuple(configs.IncrementalAlterConfig(key, number, value or None) for key, value in pairs)
        request = configs.IncrementalAlterConfigsRequest((configs.IncrementalAlterConfigsResource(*resource, given),))
    return (await client.forward(user, api, 1, request)).responses[0]


DAY, YEAR = 86_400_000, 365 * 86_400_000
KEY_STORE = "listener.name.a.ssl.keystore.location=/etc/a.pem"


async def with_configs(server, stored):
    await run(server, "TOPIC CREATE t")
    for configs_of_one in filter(None, stored.split(";")):
        await run(server, f"CONFIG SET {configs_of_one}")


@pytest.mark.parametrize(
    ("stored", "entity", "changes"),
    [
        ("", "broker/1", "set listeners=OPEN://:9099"),
        ("", "broker/1", "set listener.security.protocol.map=A:PLAINTEXT"),
        ("", "broker/1", "set listener.name.a.plain.sasl.jaas.config=x"),
        ("", "broker/1", "set listener.name.a.ssl.principal.mapping.rules=DEFAULT"),
        ("", "broker/1", "append sasl.enabled.mechanisms=PLAIN"),
        ("", "broker/1", "set principal.builder.class=a.B"),
        ("", "broker/", "set metric.reporters=a.B"),
        ("", "broker/", "set config.providers=file"),
        ("", "broker/", "set rsm.config.storage.s3.bucket.name=mine"),
        (f"broker/1 {KEY_STORE}", "broker/1", "delete listener.name.a.ssl.keystore.location"),
        (f"broker/1 {KEY_STORE}", "broker/1", "replace num.io.threads=9"),
        (f"topic/t retention.ms={YEAR}", "topic/t", f"set retention.ms={YEAR - 1}"),
        (f"topic/t retention.ms={YEAR}", "topic/t", f"replace retention.ms={DAY}"),
        (f"topic/t retention.ms={YEAR}", "topic/t", "replace segment.ms=600000"),
        (f"topic/t retention.ms={YEAR}", "topic/t", "delete retention.ms"),
        ("", "topic/t", f"set retention.ms={YEAR}"),  # The brokers' files may keep records for ever.
        ("", "topic/t", "set retention.bytes=1"),
        (f"topic/t retention.ms={DAY}", "topic/t", f"set segment.ms=600000 retention.ms={YEAR} retention.bytes=1"),
        ("topic/t cleanup.policy=compact", "topic/t", "set retention.ms=-1 cleanup.policy=compact,delete"),
        (f"broker/ log.retention.ms={DAY};broker/1 log.retention.ms=-1", "topic/t", f"set retention.ms={YEAR}"),
        ("topic/t cleanup.policy=compact", "topic/t", "append cleanup.policy=delete"),
        ("topic/t cleanup.policy=compact", "topic/t", "delete cleanup.policy"),
        ("topic/t cleanup.policy=delete", "topic/t", "set cleanup.policy=compact"),
        (f"topic/t cleanup.policy=compact delete.retention.ms={DAY}", "topic/t", "set delete.retention.ms=0"),
        ("", "broker/", f"set log.retention.ms={DAY}"),
        ("", "broker/1", "set log.cleanup.policy=compact"),
        (f"broker/ log.retention.ms={YEAR}", "broker/1", f"set log.retention.ms={DAY}"),
        (f"broker/ log.retention.ms={YEAR}", "broker/", "delete log.retention.ms"),
        (f"broker/ log.retention.ms={DAY};broker/1 log.retention.ms={YEAR}", "broker/1", "replace"),
    ],
)
async def test_without_acls_nobody_who_has_logged_in_opens_the_brokers_or_shortens_a_retention(
    server, stored, entity, changes
):
    await with_configs(server, stored)
    await assert_denied_until_ignore_acls(server, lambda client: alter(client, entity, changes))


@pytest.mark.parametrize(
    ("stored", "entity", "changes"),
    [
        ("", "topic/t", "set max.message.bytes=2000000 segment.ms=600000 min.insync.replicas=1"),
        ("", "topic/t", "set retention.ms=-1 retention.bytes=-1"),
        ("", "topic/t", "delete retention.ms cleanup.policy"),
        (f"topic/t retention.ms={DAY}", "topic/t", f"set retention.ms={YEAR}"),
        (
            f"topic/t retention.ms={DAY} cleanup.policy=compact",
            "topic/t",
            f"replace retention.ms={DAY} cleanup.policy=compact",
        ),
        ("topic/t cleanup.policy=compact", "topic/t", "set retention.ms=1000"),
        ("topic/t cleanup.policy=compact,delete", "topic/t", "subtract cleanup.policy=delete"),
        (f"broker/ log.retention.ms={DAY}", "topic/t", f"set retention.ms={YEAR}"),
        (f"broker/ log.retention.ms={YEAR};topic/t retention.ms={DAY}", "topic/t", "delete retention.ms"),
        (f"broker/ log.retention.ms={DAY}", "broker/1", f"set log.retention.ms={YEAR}"),
        (f"broker/1 {KEY_STORE}", "broker/1", f"set {KEY_STORE}"),  # The broker reads its renewed certificate.
        ("", "broker/1", "set num.io.threads=9 listener.name.a.max.connections=99"),
        # These are the requests of `yakt reassign`, and of a demotion with Kafka's tools.
        ("", "broker/1", "set leader.replication.throttled.rate=9 replica.alter.log.dirs.io.max.bytes.per.second=9"),
        ("", "topic/t", "append leader.replication.throttled.replicas=0:1 follower.replication.throttled.replicas=0:1"),
        ("", "broker/1", "set yakt.demoted=false"),
    ],
)
async def test_without_acls_other_changes_of_configs_pass(server, stored, entity, changes):
    await with_configs(server, stored)
    result = await alter(await server.connect(), entity, changes)
    assert result.error_code == 0, result.error_message


@pytest.mark.parametrize("changes", [f"set retention.ms={YEAR} retention.bytes=-1", "delete segment.ms"])
async def test_a_change_that_is_safe_with_any_defaults_does_not_read_those_of_each_broker(server, monkeypatch, changes):
    await with_configs(server, f"topic/t retention.ms={DAY} segment.ms=600000")
    monkeypatch.delattr("yakt.kafka.config_changes.ConfigChanges._of_topic")
    assert (await alter(await server.connect(), "topic/t", changes)).error_code == 0


async def test_a_default_that_the_nodes_file_has_can_be_raised(server, monkeypatch):
    monkeypatch.setattr("tests.kafka.harness.static_configs", lambda _: {"log.retention.hours": "48"})
    await with_configs(server, "")
    client = await server.connect()
    assert (await alter(client, "topic/t", f"set retention.ms={DAY}")).error_code in DENIALS
    assert (await alter(client, "topic/t", f"set retention.ms={2 * DAY}")).error_code == 0


async def test_a_mistake_gets_its_usual_error(server):
    await with_configs(server, "")
    client = await server.connect()
    assert (await alter(client, "topic/t", "set retention.ms=7d")).error_code == ErrorCode.INVALID_CONFIG
    assert (await alter(client, "topic/t", "append retention.ms=1")).error_code == ErrorCode.INVALID_CONFIG
    assert (await alter(client, "topic/u", "set retention.ms=1")).error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


@pytest.mark.parametrize("user", ["ANONYMOUS", "admin"])
async def test_an_anonymous_client_or_a_super_user_shortens_a_retention_and_deletes_a_topic(server, user):
    if user == "admin":
        server.authorizer = Authorizer(AccessRules(frozenset({"User:admin"})))
    await with_configs(server, "")
    client = await server.connect()
    assert (await alter(client, "topic/t", "set retention.ms=1", user)).error_code == 0
    deleting = topics.DeleteTopicsRequest(topic_names=("t",), timeout_ms=5000)
    assert error_codes(await client.forward(user, apis.DELETE_TOPICS, 5, deleting)) <= {0}


async def test_without_acls_a_program_creates_its_topics_with_any_configs(server):
    given = (topics.CreatableTopicConfig("cleanup.policy", "compact"), topics.CreatableTopicConfig("retention.ms", "1"))
    result = await create(await server.connect(), "eve", topics.CreatableTopic("state", 1, 1, configs=given))
    assert result.error_code == 0
    assert server.service.image.config(TOPIC_CONFIG, "state", "cleanup.policy") == "compact"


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


async def test_a_follower_does_not_judge_by_acls_that_may_be_out_of_date(autojump_clock):
    async with running_follower() as follower:
        follower.authorizer = UNCONFIGURED
        client = await follower.connect()
        inside = codec.encode_request(apis.CREATE_ACLS, 3, 5, "tool", OWN_ACL)
        envelope = connections.EnvelopeRequest(inside, b"\0\0\x05User\x04eve\0\0", bytes(4))
        assert (await client.ask(apis.ENVELOPE, 0, envelope)).error_code == ErrorCode.NOT_CONTROLLER
