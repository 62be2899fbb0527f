"""How many replicas a topic gets if its creator names no replication factor."""

import attrs
import pytest

from tests.controller.cluster import DEFAULTS, Cluster
from tests.controller.features import OURS, kafka_broker
from yakt.errors import RefusedError
from yakt.metadata import commands as c


def with_kafka_brokers(count, **settings):
    cluster = Cluster(attrs.evolve(DEFAULTS, **settings))
    for broker_id in range(11, 11 + count):
        add_kafka_broker(cluster, broker_id)
    return cluster


def add_kafka_broker(cluster, broker_id):
    kafka_broker(cluster, broker_id, OURS)
    cluster.do(c.HeartbeatBroker(broker_id))


def replication(cluster, name="t", asked=None):
    return cluster.do(c.CreateTopic(name, replication=asked))["replication"]


@pytest.mark.parametrize("asked", [None, -1])
def test_a_topic_gets_three_replicas_or_as_many_as_kafka_brokers_are_registered(asked):
    cluster = Cluster(DEFAULTS)
    factors = []
    for broker_id in range(11, 16):
        add_kafka_broker(cluster, broker_id)
        factors.append(replication(cluster, f"t{broker_id}", asked))
    assert factors == [1, 2, 3, 3, 3]


def test_a_topic_is_not_weaker_for_being_created_while_brokers_are_down():
    cluster = with_kafka_brokers(3)
    cluster.do(c.FenceBroker(12))
    cluster.do(c.FenceBroker(13))
    cluster.lead()
    assert replication(cluster) == 3


def test_the_first_partition_of_an_empty_topic_gets_the_default_too():
    cluster = with_kafka_brokers(3)
    cluster.do(c.CreateTopic("t", partitions=0))
    [record] = cluster.records_of(c.AddPartitions("t", 1))
    assert len(record.replicas) == 3


def test_a_cordoned_broker_does_not_keep_topics_from_being_created():
    cluster = with_kafka_brokers(3)
    cluster.do(c.HeartbeatBroker(13, cordoned=cluster.image.brokers.get(13).directories))
    assert replication(cluster) == 2


def test_cordoned_brokers_never_leave_a_topic_with_one_replica():
    cluster = with_kafka_brokers(3)
    for broker_id in (12, 13):
        cluster.do(c.HeartbeatBroker(broker_id, cordoned=cluster.image.brokers.get(broker_id).directories))
    with pytest.raises(RefusedError, match="cordoned"):
        replication(cluster)


@pytest.mark.parametrize("cordoned", [(), (14,)])
def test_a_topic_gets_three_replicas_during_a_controlled_shutdown(cordoned):
    cluster = with_kafka_brokers(3 + len(cordoned))
    cluster.topic("led", (13, 11))
    for broker_id in cordoned:
        cluster.do(c.HeartbeatBroker(broker_id, cordoned=cluster.image.brokers.get(broker_id).directories))
    cluster.do(c.HeartbeatBroker(13, at=0, shutdown=True))
    assert (cluster.image.brokers.get(13).shutting_down, cluster.image.brokers.get(13).fenced) == (True, False)
    _, *partitions = cluster.records_of(c.CreateTopic("t", partitions=6))
    assert {(len(one.replicas), frozenset(one.isr)) for one in partitions} == {(3, frozenset((11, 12)))}


def test_made_up_brokers_do_not_count():
    cluster = Cluster(DEFAULTS)
    for broker_id in (11, 12, 13):
        cluster.broker(broker_id)
    assert replication(cluster) == 1


@pytest.mark.parametrize("chosen", [1, 2, 4])
def test_a_chosen_factor_holds(chosen):
    assert replication(with_kafka_brokers(4, default_replication=chosen)) == chosen
