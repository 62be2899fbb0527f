"""Authorization of forwarded requests by ACLs."""

from typing import Any

import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import KafkaServer, context, error_codes, running_follower, running_server
from tests.kafka.requests import fetching, sample
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.image.access import AccessRules, Viewer
from yakt.kafka import apis, codec, envelope
from yakt.kafka.apis import APIS, Api
from yakt.kafka.authorization import Authorizer, authorize
from yakt.kafka.handlers import HANDLERS
from yakt.kafka.messages import cluster, configs, connections, security, topics
from yakt.kafka.plan import Plan
from yakt.kafka.request_context import Caller
from yakt.metadata import commands as c
from yakt.metadata.acls import OPERATIONS, PATTERNS, PERMISSIONS, RESOURCE_TYPES, Acl, Rights
from yakt.metadata.permissions import Need, on_topic
from yakt.metadata.records import AccessControlEntryRecord, RemoveAccessControlEntryRecord
from yakt.metadata.request import Request
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

HOST = "10.0.0.1"
PRINCIPAL = bytes(2) + codec_of(schema_of(connections.Principal), 0).encode(connections.Principal("User", "a"))


def record(resource: str, operation: str, **parts: str) -> AccessControlEntryRecord:
    """An ACL for the resource `kind/name`. `parts` may be pattern, who, host and permission."""
    kind, _, name = resource.partition("/")
    return AccessControlEntryRecord(
        Uuid(b"x" * 16),
        RESOURCE_TYPES[kind],
        name,
        PATTERNS[parts.get("pattern", "LITERAL")],
        parts.get("who", "User:a"),
        parts.get("host", "*"),
        OPERATIONS[operation],
        PERMISSIONS[parts.get("permission", "ALLOW")],
    )


@pytest.mark.parametrize(
    ("acls", "expected"),
    [
        ([], False),
        ([record("topic/t1", "CREATE")], True),
        ([record("topic/t1", "ALL")], True),
        ([record("topic/*", "CREATE")], True),
        ([record("topic/t", "CREATE", pattern="PREFIXED")], True),
        ([record("topic/t", "CREATE")], False),
        ([record("topic/*", "CREATE", pattern="PREFIXED")], False),
        ([record("group/t1", "CREATE")], False),
        ([record("topic/t1", "DELETE")], False),
        ([record("topic/t1", "CREATE", who="User:b")], False),
        ([record("topic/t1", "CREATE", who="User:*")], True),
        ([record("topic/t1", "CREATE", host="10.0.0.2")], False),
        ([record("topic/t1", "CREATE", host=HOST)], True),
        ([record("topic/t1", "CREATE"), record("topic/t", "CREATE", pattern="PREFIXED", permission="DENY")], False),
        ([record("topic/*", "ALL", permission="DENY"), record("topic/t1", "CREATE")], False),
        ([record("topic/t1", "DELETE", permission="DENY"), record("topic/t1", "CREATE")], True),
    ],
)
def test_the_rules_of_the_standard_authorizer(acls: list[AccessControlEntryRecord], expected: bool) -> None:
    assert Rights(acls, "User:a", HOST).allow(OPERATIONS["CREATE"], RESOURCE_TYPES["topic"], "t1") is expected


@pytest.mark.parametrize(
    ("given", "asked", "expected"),
    [
        ("WRITE", "DESCRIBE", True),
        ("ALTER", "DESCRIBE", True),
        ("ALTER_CONFIGS", "DESCRIBE_CONFIGS", True),
        ("ALTER_CONFIGS", "DESCRIBE", False),
        ("DESCRIBE", "READ", False),
    ],
)
def test_operations_that_imply_others(given: str, asked: str, expected: bool) -> None:
    acl = record("cluster/kafka-cluster", given)
    assert (
        Rights([acl], "User:a", HOST).allow(OPERATIONS[asked], RESOURCE_TYPES["cluster"], "kafka-cluster") is expected
    )
    denial = record("cluster/kafka-cluster", given, permission="DENY")
    everything = record("cluster/kafka-cluster", "ALL")
    # A DENY of an operation denies nothing else.
    assert Rights([denial, everything], "User:a", HOST).allow(
        OPERATIONS[asked], RESOURCE_TYPES["cluster"], "kafka-cluster"
    ) is (given != asked)


WITHOUT_TOKEN_KEY = {
    apis.CREATE_DELEGATION_TOKEN: 65,  # The sample names another owner.
    apis.RENEW_DELEGATION_TOKEN: 61,
    apis.EXPIRE_DELEGATION_TOKEN: 61,
}


def is_read(api: Api) -> bool:
    """Whether an API only reads."""
    return not isinstance(HANDLERS[api.key](api.request.cls(), context()), Plan)


@pytest.fixture
def server(server: KafkaServer, broker: None) -> KafkaServer:
    """A server that authorizes requests. Its super user is `User:admin`."""
    server.authorizer = Authorizer(AccessRules(frozenset({"User:admin"})))
    return server


@pytest.mark.parametrize("api", [api for api in APIS.values() if api.is_forwardable], ids=lambda api: api.name)
async def test_a_forwarded_request_without_permission_is_refused(server: KafkaServer, api: Api) -> None:
    """Every API that brokers forward is tested, those that only read too, and any that is added."""
    client = await server.connect()
    offset = server.service.applied_end_offset
    response = await client.forward("a", api, api.max_version, sample(api.request, api.max_version))
    codes = error_codes(response)
    if api in WITHOUT_TOKEN_KEY:
        assert codes == {WITHOUT_TOKEN_KEY[api]}
        return
    assert codes
    assert codes <= {29, 30, 31}
    assert server.operations_since(offset) == []
    if is_read(api):
        nothing = {name: getattr(api.response.cls(), name) for name in ("error_code", "error_message")}
        assert msgspec.structs.replace(response, **nothing) == api.response.cls()


CLUSTER_OPERATIONS = {
    apis.ADD_RAFT_VOTER: "ALTER",
    apis.ALLOCATE_PRODUCER_IDS: "CLUSTER_ACTION",
    apis.ALTER_CLIENT_QUOTAS: "ALTER_CONFIGS",
    apis.ALTER_PARTITION_REASSIGNMENTS: "ALTER",
    apis.ALTER_USER_SCRAM_CREDENTIALS: "ALTER",
    apis.CREATE_ACLS: "ALTER",
    apis.DELETE_ACLS: "ALTER",
    apis.DESCRIBE_QUORUM: "DESCRIBE",
    apis.ELECT_LEADERS: "ALTER",
    apis.LIST_PARTITION_REASSIGNMENTS: "DESCRIBE",
    apis.REMOVE_RAFT_VOTER: "ALTER",
    apis.UNREGISTER_BROKER: "ALTER",
    apis.UPDATE_FEATURES: "ALTER",
}
"""What Kafka's ControllerApis checks."""


@pytest.mark.parametrize("api", CLUSTER_OPERATIONS, ids=lambda api: api.name)
def test_the_operation_on_the_cluster_that_an_api_needs(api: Api) -> None:
    checked = list[tuple[int, int, str]]()

    class Refusing(Viewer):
        def may(self, need: Need) -> bool:
            checked.append((need.operation, need.resource_type, need.resource_name))
            return False

    with pytest.raises(RefusedError) as refused:
        authorize(api, Caller("c", HOST, "User:a"), Refusing())
    assert refused.value.kafka == 31
    assert checked == [(OPERATIONS[CLUSTER_OPERATIONS[api]], RESOURCE_TYPES["cluster"], "kafka-cluster")]


@pytest.mark.parametrize(
    ("granted", "allowed"),
    [("CREATE", {"CREATE"}), ("DELETE", {"DELETE"}), ("ALTER", set()), ("ALTER_CONFIGS", set()), ("DESCRIBE", set())],
)
async def test_permission_to_create_or_delete_on_the_cluster_holds_for_every_topic(
    server: KafkaServer, granted: str, allowed: set[str]
) -> None:
    await grant(server, (granted, "cluster/kafka-cluster", "*"))
    viewer = AccessRules(frozenset()).viewer(lambda: server.service.image, "User:a", HOST)
    operations = ("CREATE", "DELETE", "ALTER", "ALTER_CONFIGS", "DESCRIBE")
    assert {word for word in operations if viewer.may(on_topic(word, "t"))} == allowed
    assert not viewer.may(Need(OPERATIONS[granted], RESOURCE_TYPES["group"], "g"))


async def test_topics_are_created_and_denied_by_acl(server: KafkaServer) -> None:
    client = await server.connect()

    async def create(user: str, *names: str) -> list[int]:
        body = topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name, 1, 1) for name in names), 5000)
        return [topic.error_code for topic in (await client.forward(user, apis.CREATE_TOPICS, 7, body)).topics]

    assert await create("a", "t1") == [29]
    assert await create("admin", "t1") == [0]
    acl = security.AclCreation(2, "t", 4, "User:a", "*", OPERATIONS["CREATE"], 3)
    granted = await client.forward("a", apis.CREATE_ACLS, 3, security.CreateAclsRequest((acl,)))
    assert [found.error_code for found in granted.results] == [31]  # User:a may not grant permissions
    granted = await client.forward("admin", apis.CREATE_ACLS, 3, security.CreateAclsRequest((acl,)))
    assert [found.error_code for found in granted.results] == [0]
    assert await create("a", "t2") == [0]
    assert await create("a", "t3", "u1") == [0, 29]  # each topic is checked
    assert sorted(server.service.image.topics.all_keys()) == ["t1", "t2", "t3"]
    everything = security.DeleteAclsFilter(1, None, 1, None, None, 1, 1)
    await client.forward("admin", apis.DELETE_ACLS, 3, security.DeleteAclsRequest((everything,)))
    assert await create("a", "t4") == [29]

    # A request without an Envelope comes from the broker itself, which may do anything.
    body = topics.CreateTopicsRequest((topics.CreatableTopic("__consumer_offsets", 1, 1),), 5000)
    assert [topic.error_code for topic in (await client.ask(apis.CREATE_TOPICS, 7, body)).topics] == [0]


async def test_a_follower_does_not_decide_by_its_acls(autojump_clock: trio.testing.MockClock) -> None:

    async with running_follower() as follower:
        follower.authorizer = Authorizer(AccessRules(frozenset({"User:admin"})))
        client = await follower.connect()
        for api, body in (
            (apis.CREATE_TOPICS, topics.CreateTopicsRequest()),
            (apis.CREATE_ACLS, security.CreateAclsRequest()),
        ):
            inside = codec.encode_request(api, api.max_version, 5, "tool", body)
            answer = await client.ask(apis.ENVELOPE, 0, connections.EnvelopeRequest(inside, PRINCIPAL, bytes(4)))
            assert answer == envelope.NOT_CONTROLLER


async def grant(server: KafkaServer, *acls: tuple[str, str, str]) -> None:
    """Grant permissions to `User:a`, each as operation, resource and host: `("CREATE", "topic/t", "*")`."""
    given = []
    for operation, resource, host in acls:
        kind, _, name = resource.partition("/")
        given.append(Acl(RESOURCE_TYPES[kind], name, PATTERNS["LITERAL"], "User:a", host, OPERATIONS[operation], 3))
    await server.service.submit(Request(c.AddAcls(tuple(given))))


async def test_items_with_permission_succeed_beside_those_without(server: KafkaServer) -> None:
    client = await server.connect()
    for name in ("t1", "t2", "secret"):
        await server.service.submit(Request(c.CreateTopic(name, partitions=1, replication=1)))
    secret = server.service.image.topics.get("secret")
    assert secret is not None
    everything = [(operation, "topic/t1", "*") for operation in ("ALTER", "ALTER_CONFIGS", "DELETE")]
    await grant(server, *everything, ("DESCRIBE", "topic/t2", "*"), ("ALTER_CONFIGS", "group/g", "*"))

    wanted = tuple(topics.CreatePartitionsTopic(name, 2) for name in ("t2", "t1"))
    answer = await client.forward("a", apis.CREATE_PARTITIONS, 3, topics.CreatePartitionsRequest(wanted, 5000))
    assert [(one.name, one.error_code) for one in answer.results] == [("t2", 29), ("t1", 0)]

    change = (configs.IncrementalAlterConfig("retention.ms", 0, "1"),)
    places = ((2, "t1"), (2, "t2"), (4, ""), (32, "g"), (32, "h"))
    resources = tuple(configs.IncrementalAlterConfigsResource(*place, change) for place in places)
    body = configs.IncrementalAlterConfigsRequest(resources)
    answer = await client.forward("a", apis.INCREMENTAL_ALTER_CONFIGS, 1, body)
    assert [one.error_code for one in answer.responses][:3] == [0, 29, 31]
    assert [one.error_code for one in answer.responses][3:] != [30, 30]
    assert answer.responses[4].error_code == 30

    states = (topics.DeleteTopicState("t1"), topics.DeleteTopicState("t2"))
    by_id = (topics.DeleteTopicState(None, secret.id),)
    body = topics.DeleteTopicsRequest(states + by_id, timeout_ms=5000)
    answer = await client.forward("a", apis.DELETE_TOPICS, 6, body)
    assert [(one.name, one.error_code) for one in answer.responses] == [("t1", 0), ("t2", 29), (None, 29)]
    assert answer.responses[2].topic_id == secret.id
    seen = server.service.image.topics.get("t2")
    assert seen is not None
    body = topics.DeleteTopicsRequest((topics.DeleteTopicState(None, seen.id),), timeout_ms=5000)
    answer = await client.forward("a", apis.DELETE_TOPICS, 6, body)
    assert [(one.name, one.error_code) for one in answer.responses] == [
        ("t2", 29)
    ]  # the caller may describe t2, and thus see its name
    assert sorted(server.service.image.topics.all_keys()) == ["secret", "t2"]


async def test_the_configs_of_a_new_topic_are_shown_only_with_permission(server: KafkaServer) -> None:
    client = await server.connect()
    await grant(server, ("CREATE", "topic/t1", "*"), ("CREATE", "topic/t2", "*"), ("DESCRIBE_CONFIGS", "topic/t2", "*"))
    body = topics.CreateTopicsRequest(tuple(topics.CreatableTopic(name, 1, 1) for name in ("t1", "t2")), 5000)
    hidden, shown = (await client.forward("a", apis.CREATE_TOPICS, 7, body)).topics
    assert (hidden.error_code, hidden.topic_config_error_code, hidden.num_partitions, hidden.configs) == (0, 29, -1, ())
    made = server.service.image.topics.get("t1")
    assert made is not None
    assert hidden.topic_id == made.id
    assert (shown.error_code, shown.topic_config_error_code, shown.num_partitions) == (0, 0, 1)
    assert shown.configs


@pytest.mark.parametrize(
    ("host", "named"),
    [("2001:db8::1", "2001:db8:0:0:0:0:0:1"), ("::ffff:10.0.0.7", "10.0.0.7"), ("10.0.0.7", "10.0.0.7")],
)
async def test_an_acl_for_an_ipv6_host_matches_its_client(server: KafkaServer, host: str, named: str) -> None:
    """ACLs have the address as Java writes it."""
    client = await server.connect()
    await grant(server, ("CREATE", "topic/t1", named))
    body = topics.CreateTopicsRequest((topics.CreatableTopic("t1", 1, 1),), 5000)
    answer = await client.forward("a", apis.CREATE_TOPICS, 7, body, host)
    assert [topic.error_code for topic in answer.topics] == [0]


async def test_an_envelope_without_a_principal_is_refused(server: KafkaServer) -> None:
    client = await server.connect()
    inside = codec.encode_request(apis.CREATE_TOPICS, 7, 5, "tool", topics.CreateTopicsRequest())
    answer = await client.ask(apis.ENVELOPE, 0, connections.EnvelopeRequest(inside, None, bytes(4)))
    assert (answer.error_code, answer.response_data) == (97, None)


def test_rights_give_the_same_result_for_many_prefixes() -> None:
    acls = [record(f"topic/t{number}", "CREATE", pattern="PREFIXED") for number in range(0, 1000, 2)]
    rights = Rights(iter(acls), "User:a", HOST)
    allowed = [rights.allow(OPERATIONS["CREATE"], RESOURCE_TYPES["topic"], f"t{number}") for number in range(1000)]
    assert allowed == [any(f"t{number}".startswith(acl.resource_name) for acl in acls) for number in range(1000)]


@pytest.mark.usefixtures("autojump_clock")
async def test_a_fetch_that_waited_brings_nothing_once_its_permission_has_ended() -> None:
    async with running_server() as server:
        service = server.service
        await service.submit(parse("ACL ADD cluster/ principal=User:b operation=CLUSTER_ACTION"))
        server.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
        client = await server.connect(principal="User:b")
        epoch = server.node.driver.core.epoch
        body = msgspec.structs.replace(fetching(epoch, service.applied_end_offset, epoch), max_wait_ms=60_000)
        answers: list[Any] = []

        async def ask() -> None:
            answers.append(await client.ask(apis.FETCH, 17, body))

        async with trio.open_nursery() as nursery:
            nursery.start_soon(ask)
            await trio.testing.wait_all_tasks_blocked()
            assert answers == [], "it waits for a change"
            await service.submit(parse("ACL DELETE principal=User:b"))
        assert error_codes(answers[0]) == {31}
        assert answers[0].responses == ()


@pytest.mark.usefixtures("autojump_clock")
async def test_a_waiting_describe_cluster_is_refused_once_its_permission_is_revoked() -> None:
    async with running_follower() as follower, trio.open_nursery() as nursery:
        image = follower.service.image
        acl = record("cluster/kafka-cluster", "ALTER")
        image.replay(image.end_offset, 1, 0, [acl])
        follower.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
        client = await follower.connect(principal="User:a")

        async def revoke() -> None:
            await trio.sleep(1)  # the request waits for a leader
            image.replay(image.end_offset, 1, 0, [RemoveAccessControlEntryRecord(acl.id)])

        nursery.start_soon(revoke)
        answer = await client.ask(apis.DESCRIBE_CLUSTER, 1, cluster.DescribeClusterRequest(endpoint_type=2))
        assert (answer.error_code, answer.cluster_id) == (31, "")


NEED_NO_ACL = (apis.RENEW_DELEGATION_TOKEN, apis.EXPIRE_DELEGATION_TOKEN)


@pytest.mark.parametrize(
    "api", [api for api in APIS.values() if api.is_forwardable and api not in NEED_NO_ACL], ids=lambda api: api.name
)
async def test_ignore_acls_admits_a_brokers_users_but_not_its_anonymous_clients(server: KafkaServer, api: Api) -> None:
    server.authorizer = Authorizer(AccessRules(frozenset(), ignore_acls=True), is_required=True)
    client = await server.connect(principal="User:broker")
    request = (api, api.max_version, sample(api.request, api.max_version))
    refusals = {29, 30, 31, 65}

    of_anonymous = error_codes(await client.forward("ANONYMOUS", *request))
    assert of_anonymous
    assert of_anonymous <= refusals
    assert not error_codes(await client.forward("a", *request)) & refusals
