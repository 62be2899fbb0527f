"""Simulated brokers enforce ACLs as Kafka's do. With `-s`, each scenario prints its outcomes.

These tests have a cluster of their own: one broker with an authorizer, where `admin` is the super user.
"""

import uuid
from collections.abc import Iterator
from contextlib import contextmanager

import attrs
import msgspec
import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.lab.broker.acl_scenarios import SCENARIOS, Scenario, with_topic_id
from tests.lab.broker.parties import Member, Producer, patiently
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire
from tests.support.polling import eventually
from yakt.config.settings import Config
from yakt.kafka import apis as forwarded
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import cluster, connections, security, topics
from yakt.kafka.messages.replicas import DescribeTopicPartitionsRequest, TopicRequest
from yakt.lab.broker import apis
from yakt.lab.broker.authorizer import CLASS_NAME, STANDARD_AUTHORIZER, SUPER_USERS
from yakt.lab.broker.messages import descriptions, groups, logs
from yakt.lab.broker.permissions import CLUSTER, GROUP, TOPIC, TRANSACTIONAL_ID, rule_for
from yakt.lab.dev.releases import DEFAULT
from yakt.metadata.acls import ANY, CLUSTER_NAME, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCE_TYPES
from yakt.metadata.features import METADATA_VERSION, SUPPORTED
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]

USERS = {"admin": "secret", "alice": "secret"}
SETTINGS = {
    CLASS_NAME: STANDARD_AUTHORIZER,
    SUPER_USERS: "User:admin",
    "broker.session.timeout.ms": "30000",
    "group.consumer.session.timeout.ms": "600000",
    "group.consumer.max.session.timeout.ms": "600000",
}
REAL_SETTINGS = {
    "group.consumer.assignment.interval.ms": "0",
    "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "listener.name.plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required"
    ' username="admin" password="secret" user_admin="secret" user_alice="secret";',
}


def acl(
    operation: str, resource: str, name: str = CLUSTER_NAME, permission: str = "ALLOW", **more: str
) -> security.AclCreation:
    """By default for alice, from any host. A name such as `orders*` is a prefix."""
    is_prefix = name != "*" and name.endswith("*")
    return security.AclCreation(
        RESOURCE_TYPES[resource], name[:-1] if is_prefix else name, PATTERNS["PREFIXED" if is_prefix else "LITERAL"],
        more.get("principal", "User:alice"), more.get("host", "*"), OPERATIONS[operation], PERMISSIONS[permission],
    )  # fmt: skip


@attrs.frozen
class Parties:
    """A connection of each user."""

    kind: str
    admin: Wire
    alice: Wire

    def set_acls(self, *acls: security.AclCreation) -> None:
        """Replace all ACLs. Only a real broker needs time to learn of them."""
        everything = ANY, None, ANY, None, None, ANY, ANY
        self.admin.ask(forwarded.DELETE_ACLS, security.DeleteAclsRequest((security.DeleteAclsFilter(*everything),)))
        # This one comes last and is new each time, so a broker that shows it has all the others.
        last = acl("READ", TOPIC, f"mark-{uuid.uuid4()}", principal="User:nobody")
        made = self.admin.ask(forwarded.CREATE_ACLS, security.CreateAclsRequest((*acls, last)))
        assert not any(one.error_code for one in made.results)
        if self.kind == "real":
            asked = security.DescribeAclsRequest(ANY, last.resource_name, *everything[2:])
            eventually(lambda: self.admin.ask(apis.DESCRIBE_ACLS, asked).resources)

    def create_topic(self, name: str) -> None:
        self.admin.ask(forwarded.CREATE_TOPICS, topics.CreateTopicsRequest((topics.CreatableTopic(name, 1, 1),)))
        eventually(lambda: self.admin.list_offset(name).error_code == 0)


@contextmanager
def _logged_in(address: str, user: str) -> Iterator[Wire]:
    with Wire(address) as wire:
        assert wire.ask(apis.SASL_HANDSHAKE, connections.SaslHandshakeRequest("PLAIN")).error_code == 0
        token = f"\0{user}\0{USERS[user]}".encode()
        assert wire.ask(apis.SASL_AUTHENTICATE, connections.SaslAuthenticateRequest(token)).error_code == 0
        yield wire


def _configure(config: Config) -> Config:
    controller = attrs.evolve(config.controller, super_users=("User:admin",), broker_session_timeout_ms=30_000)
    return attrs.evolve(config, controller=attrs.evolve(controller, default_replication=1))


@contextmanager
def _broker(kind: str, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    if kind == "simulated":
        with KafkaCluster(1, timeout=WAIT_S, config=SETTINGS, security_protocol="SASL_PLAINTEXT", users=USERS) as own:
            yield own.address(11)
        return
    tools, directory = request.getfixturevalue("kafka_tools"), tmp_path_factory.mktemp("real")
    with running_cluster([DEFAULT], directory, tools, _configure, has_brokers_up=False) as real:
        real.broker(11).more = {**SETTINGS, **REAL_SETTINGS}
        real.start(11)
        real.ask(
            f"FEATURE SET metadata.version={SUPPORTED[METADATA_VERSION].most} group.version=1 transaction.version=1"
        )
        yield real.broker(11).address


@pytest.fixture(
    scope="module", params=["simulated", pytest.param("real", marks=[pytest.mark.external, pytest.mark.before_release])]
)
def parties(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Parties]:
    """The cluster has what `acl_scenarios` describes."""
    with (
        _broker(request.param, request, tmp_path_factory) as address,
        _logged_in(address, "admin") as admin,
        _logged_in(address, "alice") as alice,
    ):
        found = Parties(request.param, admin, alice)
        found.create_topic("t")
        admin.coordinator("g")
        admin.coordinator("x", key_type=1)
        for group in ("g", "c", "c2", "new", "missing", "pattern"):  # a real coordinator loads each partition first
            eventually(lambda group=group: admin.group(group, 0).error_code == 0)
        assert admin.commit("g", "t", 7) == 0
        member = Member(admin, "c", "member")
        eventually(lambda: member.join("t") == 0)
        member.settle(1)
        producer = Producer(admin, admin, "x")
        assert patiently(producer.init) == 0
        assert patiently(lambda: producer.add("t")["t"]) == 0
        yield found


@pytest.mark.parametrize("scenario", SCENARIOS, ids=str)
def test_each_api_needs_what_the_table_says(parties: Parties, scenario: Scenario) -> None:
    """The permissions in the table are enough, and all others together do not make up for one of them."""
    api, rules = scenario.api, {resource: rule_for(scenario.api, resource) for resource in scenario.denied}
    request = with_topic_id(scenario.request, parties.admin.metadata("t").topics[0].topic_id)

    def outcome(*acls: security.AclCreation) -> str:
        if api is apis.DELETE_TOPICS:
            parties.create_topic(scenario.topic)
        parties.set_acls(*acls)
        return scenario.outcome(parties.alice.ask(api, request, scenario.version))

    needed = {resource: acl(rule.operation, resource, scenario.name_of(resource)) for resource, rule in rules.items()}
    everything = [acl("ALL", resource, scenario.name_of(resource)) for resource in rules]
    denied = {
        resource: outcome(*everything, msgspec.structs.replace(one, permission_type=PERMISSIONS["DENY"]))
        for resource, one in needed.items()
        if not rules[resource].or_on_cluster or resource != CLUSTER
    }
    if CLUSTER in rules and (other := rules[CLUSTER].or_on_cluster):
        both = (acl(one, CLUSTER, permission="DENY") for one in (rules[CLUSTER].operation, other))
        denied[CLUSTER] = outcome(*everything, *both)
    allowed = outcome(*needed.values())
    lacking = "; ".join(f"{rules[resource].operation} {resource} -> {found}" for resource, found in denied.items())
    print(f"\nACL | {parties.kind} | {scenario} | {allowed} | {lacking}")
    assert (allowed, denied) == (scenario.allowed, scenario.denied)
    for rule in rules.values():
        if rule.or_on_cluster:
            assert outcome(acl(rule.or_on_cluster, CLUSTER)) == scenario.allowed


@pytest.mark.parametrize(
    ("acls", "code"),
    [
        pytest.param([], 29, id="no ACL"),
        pytest.param([acl("WRITE", TOPIC, "*")], 0, id="any topic"),
        pytest.param([acl("WRITE", TOPIC, "t*")], 0, id="prefix"),
        pytest.param([acl("WRITE", TOPIC, "tt*")], 29, id="longer prefix"),
        pytest.param([acl("WRITE", TOPIC, "t", principal="User:*")], 0, id="any user"),
        pytest.param([acl("WRITE", TOPIC, "t", principal="User:bob")], 29, id="another user"),
        pytest.param([acl("WRITE", TOPIC, "t", host="127.0.0.1")], 0, id="own host"),
        pytest.param([acl("WRITE", TOPIC, "t", host="192.0.2.1")], 29, id="another host"),
        pytest.param([acl("WRITE", TOPIC, "t"), acl("ALL", TOPIC, "*", "DENY", principal="User:*")], 29, id="denial"),
    ],
)
def test_which_acls_apply(parties: Parties, acls: list[security.AclCreation], code: int) -> None:
    parties.set_acls(*acls)
    before = parties.admin.list_offset("t").offset
    assert parties.alice.produce("t", encoded(b"a"))[0] == code
    assert parties.admin.list_offset("t").offset == before + (not code)
    assert parties.admin.produce("t", encoded(b"a"))[0] == 0  # no ACL applies to a super user


@pytest.mark.parametrize(
    ("acls", "code"),
    [
        pytest.param([acl("READ", TOPIC, "t")], 31, id="reader"),
        pytest.param([acl("WRITE", TOPIC, "missing")], 0, id="writer"),
        pytest.param([acl("ALL", TOPIC, "a*"), acl("WRITE", TOPIC, "a", "DENY")], 0, id="rest of a prefix"),
        pytest.param([acl("ALL", TOPIC, "ab*"), acl("WRITE", TOPIC, "a*", "DENY")], 31, id="denied prefix"),
        pytest.param([acl("WRITE", TOPIC, "t"), acl("ALL", TOPIC, "*", "DENY")], 31, id="all denied"),
    ],
)
def test_whoever_may_write_some_topic_gets_a_producer_id(
    parties: Parties, acls: list[security.AclCreation], code: int
) -> None:
    parties.set_acls(*acls)
    assert parties.alice.ask(apis.INIT_PRODUCER_ID, logs.InitProducerIdRequest()).error_code == code


@pytest.mark.parametrize("resource", [TOPIC, CLUSTER])
def test_a_topic_is_created_automatically_only_for_somebody_who_may(parties: Parties, resource: str) -> None:
    name = f"automatic-{resource}"
    creation = acl("CREATE", resource, name if resource == TOPIC else CLUSTER_NAME)
    for acls in ([], [acl("WRITE", TOPIC, name)], [creation]):
        parties.set_acls(*acls)
        assert parties.alice.metadata(name, creates=True).topics[0].error_code == E.TOPIC_AUTHORIZATION_FAILED
    parties.set_acls(acl("WRITE", TOPIC, name), creation)
    assert parties.admin.metadata(name).topics[0].error_code == E.UNKNOWN_TOPIC_OR_PARTITION
    eventually(lambda: parties.alice.metadata(name, creates=True).topics[0].error_code == 0)


def test_one_denied_topic_fails_alone_except_in_a_transaction(parties: Parties) -> None:
    parties.create_topic("closed")
    parties.set_acls(acl("WRITE", TOPIC, "t"), acl("WRITE", TRANSACTIONAL_ID, "x"))
    data = (logs.ProducePartition(0, encoded(b"a")),)
    request = logs.ProduceRequest(
        None, -1, 100_000, tuple(logs.ProduceTopic(one, partition_data=data) for one in ("closed", "t"))
    )
    found = parties.alice.ask(apis.PRODUCE, request, 12).responses
    assert {one.name: one.partition_responses[0].error_code for one in found} == {"closed": 29, "t": 0}
    assert Producer(parties.alice, parties.alice, "x").add("closed", "t") == {
        "closed": 29,
        "t": E.OPERATION_NOT_ATTEMPTED,
    }


def test_a_pattern_matches_only_topics_that_the_member_may_describe(parties: Parties) -> None:
    for name in ("p-open", "p-closed"):
        parties.create_topic(name)
    parties.set_acls(acl("READ", GROUP, "pattern"), acl("READ", TOPIC, "p-open"))
    member = Member(parties.alice, "pattern", "member")
    assert member.join(subscribed_topic_regex="p-.*") == 0
    eventually(lambda: member.beat() == 0 and member.owned)
    assert member.owned == {(parties.admin.metadata("p-open").topics[0].topic_id, 0)}


def _names(bits: int) -> set[str]:
    return {name for name, number in OPERATIONS.items() if bits >> number & 1}


def test_authorized_operations(parties: Parties) -> None:
    def operations(wire: Wire) -> list[set[str]]:
        asked = descriptions.MetadataRequest((descriptions.MetadataRequestTopic(name="t"),), False, True, True)
        metadata = wire.ask(apis.METADATA, asked, 10)
        page = DescribeTopicPartitionsRequest((TopicRequest("t"),))
        pairs = (
            (
                metadata.topics[0].topic_authorized_operations,
                wire.ask(apis.DESCRIBE_TOPIC_PARTITIONS, page).topics[0].topic_authorized_operations,
            ),
            (
                wire.ask(apis.DESCRIBE_GROUPS, groups.DescribeGroupsRequest(("g",), True))
                .groups[0]
                .authorized_operations,
                wire.ask(apis.CONSUMER_GROUP_DESCRIBE, groups.ConsumerGroupDescribeRequest(("c",), True))
                .groups[0]
                .authorized_operations,
            ),
            (
                metadata.cluster_authorized_operations,
                wire.ask(apis.DESCRIBE_CLUSTER, cluster.DescribeClusterRequest(True)).cluster_authorized_operations,
            ),
        )
        assert all(first == second for first, second in pairs)
        return [_names(first) for first, _ in pairs]

    usual = acl("WRITE", TOPIC, "t"), acl("ALTER_CONFIGS", TOPIC, "t"), acl("READ", GROUP, "*"), acl("CREATE", CLUSTER)
    parties.set_acls(*usual)
    on_topic, on_group = {"WRITE", "DESCRIBE", "ALTER_CONFIGS", "DESCRIBE_CONFIGS"}, {"READ", "DESCRIBE"}
    assert operations(parties.alice) == [on_topic, on_group, set()]
    parties.set_acls(*usual, acl("ALTER", CLUSTER))
    assert operations(parties.alice) == [on_topic, on_group, {"CREATE", "ALTER", "DESCRIBE"}]
    assert list(map(len, operations(parties.admin))) == [8, 5, 7]
