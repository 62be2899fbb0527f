"""Without an authorizer, the test cluster stores ACLs, and they restrict nobody."""

import pytest
from confluent_kafka import admin

from tests.lab.broker.wire import WAIT_S
from yakt.testing import KafkaCluster

pytestmark = [pytest.mark.processes, pytest.mark.slow]


def test_an_acl_denies_nothing_in_a_cluster_without_an_authorizer():
    with KafkaCluster(1, timeout=WAIT_S) as cluster:
        client = admin.AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        acl = admin.AclBinding("TOPIC", "other", "LITERAL", "User:alice", "*", "READ", "ALLOW")
        client.create_acls([acl])[acl].result(WAIT_S)

        topic = admin.NewTopic("orders", 1, 1, config={"retention.ms": "1000000"})
        client.create_topics([topic])["orders"].result(WAIT_S)
        client.delete_topics(["orders"])["orders"].result(WAIT_S)

        # The broker creates the internal topic of a group in its own name.
        client.describe_consumer_groups(["readers"], request_timeout=WAIT_S)["readers"].result(WAIT_S)
        assert cluster.client.ask("TOPIC SHOW", "__consumer_offsets")
