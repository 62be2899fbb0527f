"""BROKER LIST throttled=true."""

from tests.controller.cluster import Cluster
from yakt.metadata.commands import SetConfigs
from yakt.metadata.entities import Entity
from yakt.metadata.permissions import PERMISSIONS, on_cluster
from yakt.metadata.queries import ListBrokers
from yakt.queries.answer import answer
from yakt.queries.throttles import UNLIMITED


def test_a_brokers_own_rate_takes_precedence_over_the_default():
    cluster = Cluster()
    for broker_id in (11, 12, 13):
        cluster.broker(broker_id)
    assert not answer(cluster.image, ListBrokers(throttled=True)).rows
    for name, rate in (("", 100), ("12", 200), ("13", UNLIMITED)):
        cluster.do(SetConfigs(Entity("broker", name), (("leader.replication.throttled.rate", str(rate)),)))
    keys = ("id", "leader_throttle", "follower_throttle", "throttle_entity")
    rows = answer(cluster.image, ListBrokers(throttled=True)).rows
    assert [[row.pairs[key] for key in keys] for row in rows] == [
        [11, 100, None, "broker/"],
        [12, 200, None, "broker/12"],
    ]
    assert "leader_throttle" not in answer(cluster.image, ListBrokers()).rows[0].pairs


def test_only_the_rates_need_the_permission_to_read_configs():
    needs = PERMISSIONS[ListBrokers].needs
    assert on_cluster("DESCRIBE_CONFIGS") in needs(ListBrokers(throttled=True))
    assert on_cluster("DESCRIBE_CONFIGS") not in needs(ListBrokers())
