"""The table of permissions is complete, and clients and the fixture work with an authorizer.

`both/test_acls.py` compares each API with Kafka.
"""

import re
import shutil
from collections.abc import Iterator

import pytest
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from tests.lab.broker.acl_scenarios import SCENARIOS
from tests.lab.broker.confluent import write
from tests.lab.broker.records import encoded
from tests.lab.broker.wire import WAIT_S, Wire
from yakt.kafka import apis as forwarded
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import cluster as cluster_wire
from yakt.kafka.messages import topics
from yakt.lab.broker import apis
from yakt.lab.broker.authorizer import ALLOW_WITHOUT_ACL, CLASS_NAME, NOT_ENFORCED, STANDARD_AUTHORIZER, SUPER_USERS
from yakt.lab.broker.call import DENIALS_MAX
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.permissions import AUTO_CREATION, RULES, rule_for
from yakt.testing import KafkaCluster

AUTHORIZER = {CLASS_NAME: STANDARD_AUTHORIZER}


def test_every_api_that_is_served_has_rules() -> None:
    assert sorted(api.name for api in RULES.keys() ^ set(apis.APIS.values())) == []


def test_every_rule_is_compared_with_kafka() -> None:
    tried = {(one.api, rule_for(one.api, resource)) for one in SCENARIOS for resource in one.denied}
    tried.add((apis.METADATA, AUTO_CREATION))  # it has a test of its own
    assert [(api.name, rule) for api, rules in RULES.items() for rule in rules if (api, rule) not in tried] == []


@pytest.mark.parametrize(
    ("config", "words"),
    [
        ({CLASS_NAME: "kafka.security.authorizer.AclAuthorizer"}, f"The only authorizer is {STANDARD_AUTHORIZER}"),
        ({SUPER_USERS: "User:admin"}, f"without an authorizer; add {CLASS_NAME}="),
        ({ALLOW_WITHOUT_ACL: False}, "without an authorizer"),
        ({**AUTHORIZER, SUPER_USERS: "admin"}, "such as User:admin;"),
        ({**AUTHORIZER, SUPER_USERS: "User:admin,User:bob"}, "with semicolons"),
        ({**AUTHORIZER, SUPER_USERS: "User:admin User:bob"}, "with semicolons"),
        ({**AUTHORIZER, SUPER_USERS: "User:admin; User: bob"}, "no space after the colon"),
        ({**AUTHORIZER, SUPER_USERS: "User:admin\x7f"}, "such as User:admin;"),
        ({**AUTHORIZER, ALLOW_WITHOUT_ACL: "yes"}, "is not valid"),
    ],
)
def test_wrong_settings(config: dict[str, object], words: str) -> None:
    with pytest.raises(ValueError, match=re.escape(words)):
        BrokerConfig(config, 1)


@pytest.mark.parametrize("given", ["User:CN=a,O=b; User:c;", ["User:CN=a,O=b", "User:c"]])
def test_super_users_are_a_text_or_a_list(given: object) -> None:
    assert BrokerConfig({**AUTHORIZER, SUPER_USERS: given}, 1).access_rules.super_users == {"User:CN=a,O=b", "User:c"}


def _create(wire: Wire, name: str, *configs: topics.CreatableTopicConfig) -> int:
    request = topics.CreateTopicsRequest((topics.CreatableTopic(name, 1, 1, (), configs),))
    return wire.ask(forwarded.CREATE_TOPICS, request).topics[0].error_code


@pytest.mark.slow
@pytest.mark.processes
class TestClusters:
    def test_without_an_authorizer_nothing_is_denied_and_the_log_says_so_once(self) -> None:
        with KafkaCluster(1, timeout=WAIT_S) as cluster, Wire(cluster.address(11)) as wire:
            assert NOT_ENFORCED not in cluster.logs()
            for name in ("t", "u"):
                cluster.client.ask("ACL ADD", f"topic/{name}", principal="User:*", operation="ALL", permission="DENY")
                assert cluster.logs().count(NOT_ENFORCED) == 1
            assert (_create(wire, "t"), wire.produce("t", encoded(b"a"))) == (0, (0, 0))

    def test_a_resource_without_acls_can_be_open_to_everybody(self) -> None:
        config = {**AUTHORIZER, ALLOW_WITHOUT_ACL: True}
        with KafkaCluster(1, timeout=WAIT_S, config=config) as cluster, Wire(cluster.address(11)) as wire:
            assert (_create(wire, "t"), wire.produce("t", encoded(b"a"))) == (0, (0, 0))
            assert write({**cluster.client_config(), "enable.idempotence": True}) is None
            for resource in ("topic/t", "topic/u", "cluster/"):
                cluster.client.ask("ACL ADD", resource, principal="User:bob", operation="DESCRIBE")
            assert (_create(wire, "u"), wire.produce("t", encoded(b"a"))) == (29, (29, -1))
            assert NOT_ENFORCED not in cluster.logs()

    def test_a_certificate_names_the_principal(self) -> None:
        if shutil.which("openssl") is None:
            pytest.skip("openssl is not installed")
        users = {"alice": "unused", "bob": "unused"}
        with KafkaCluster(1, timeout=WAIT_S, config=AUTHORIZER, security_protocol="SSL", users=users) as cluster:
            cluster.client.ask("ACL ADD", "topic/t", principal="User:alice", operation=["WRITE", "CREATE"])
            assert [write(cluster.client_config(user=user)) for user in users] == [None, "TOPIC_AUTHORIZATION_FAILED"]


@pytest.mark.slow
@pytest.mark.processes
class TestWithoutSuperUsers:
    """Clients are anonymous, and may do nothing at first."""

    @pytest.fixture(scope="class")
    @staticmethod
    def cluster() -> Iterator[KafkaCluster]:
        with KafkaCluster(timeout=WAIT_S, config=AUTHORIZER) as cluster:
            yield cluster

    def test_a_change_through_the_fixture_holds_at_once(self, cluster: KafkaCluster) -> None:
        cluster.create_topic("now", assignment=[[11]])
        with Wire(cluster.address(11)) as wire:
            for _ in range(20):
                cluster.client.ask("ACL ADD", "topic/now", principal="User:ANONYMOUS", operation="READ")
                assert wire.fetch("now").error_code == 0
                cluster.client.ask_line("acl delete topic/now")
                assert wire.fetch("now").error_code == E.TOPIC_AUTHORIZATION_FAILED
        denial = "denied: User:ANONYMOUS at 127.0.0.1 has no permission to READ topic/now"
        assert cluster.logs().count(denial) == 1

    @pytest.mark.parametrize("protocol", ["classic", "consumer"])
    def test_the_permissions_in_the_manual_are_enough(self, cluster: KafkaCluster, protocol: str) -> None:
        for kind, operations in (("topic", "WRITE,READ,CREATE"), ("group", "READ"), ("transactional-id", "WRITE")):
            cluster.client.ask_line(f"ACL ADD {kind}/{protocol} principal=User:ANONYMOUS operation={operations}")
        settings = {**cluster.client_config(), "log_level": 0}
        assert write({**settings, "enable.idempotence": True}, protocol, value=b"a") is None
        group = {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"}
        consumer = Consumer({**settings, **group, "enable.auto.commit": False})
        try:
            consumer.subscribe([protocol])
            assert consumer.poll(WAIT_S).value() == b"a"
            producer, read = Producer({**settings, "transactional.id": protocol}), [TopicPartition(protocol, 0, 1)]
            producer.init_transactions(WAIT_S)
            producer.begin_transaction()
            producer.produce(protocol, b"b")
            producer.send_offsets_to_transaction(read, consumer.consumer_group_metadata(), WAIT_S)
            producer.commit_transaction(WAIT_S)
            assert consumer.poll(WAIT_S).value() == b"b"
            assert consumer.committed(read, WAIT_S)[0].offset == 1
        finally:
            consumer.close()
        stranger = Consumer({**settings, **group, "group.id": "another"})
        try:
            stranger.subscribe([protocol])
            assert stranger.poll(WAIT_S).error().code() == KafkaError.GROUP_AUTHORIZATION_FAILED
        finally:
            stranger.close()

    def test_a_denial_comes_before_what_the_broker_would_refuse_for_the_controller(self, cluster: KafkaCluster) -> None:
        with Wire(cluster.address(11)) as wire:
            assert _create(wire, "old", topics.CreatableTopicConfig("message.format.version", "3.0")) == 29
            request = cluster_wire.UpdateFeaturesRequest(1000, (cluster_wire.FeatureUpdate("transaction.version", 2),))
            assert wire.ask(forwarded.UPDATE_FEATURES, request).error_code == E.CLUSTER_AUTHORIZATION_FAILED

    def test_the_fixture_needs_no_permission(self, cluster: KafkaCluster) -> None:
        for resource in ("cluster/", "topic/mine"):
            cluster.client.ask("ACL ADD", resource, principal="User:*", operation="ALL", permission="DENY")
        cluster.create_topic("mine", assignment=[[11, 12, 13]])
        cluster.kill(11)
        cluster.stop(13)
        assert cluster.partition("mine").isr == (12,)
        cluster.start(11, 13)
        assert sorted(cluster.partition("mine").isr) == [11, 12, 13]

    def test_the_log_takes_a_limited_number_of_denials_of_one_line_each(self, cluster: KafkaCluster) -> None:
        with Wire(cluster.address(11)) as wire:
            wire.metadata(*(f"line\n{number}" for number in range(DENIALS_MAX + 10)))
        lines = cluster.logs(3 * DENIALS_MAX).splitlines()
        assert sum("denied: " in line for line in lines) == DENIALS_MAX
        assert sum("further ones are left out" in line for line in lines) == 1
        assert not any(line.strip().isdigit() for line in lines)
