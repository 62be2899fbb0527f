"""How many replicas a topic gets if its creator names no replication factor."""

import re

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


def advised_factor(cluster, command):
    """The value in the line that the refusal of this command tells the operator to write."""
    with pytest.raises(RefusedError) as refused:
        cluster.do(command)
    assert (refused.value.code, refused.value.retry) == ("INVALID_REPLICATION_FACTOR", True)
    return int(re.search(r"default_replication = (\d+) in \[controller\]", refused.value.message)[1])


@pytest.mark.parametrize("asked", [None, -1])
def test_a_topic_gets_three_replicas_or_is_refused_while_the_brokers_start(asked):
    cluster = Cluster(DEFAULTS)
    for count in (1, 2):
        add_kafka_broker(cluster, 10 + count)
        assert advised_factor(cluster, c.CreateTopic("t", replication=asked)) == count
    for broker_id in (13, 14, 15):
        add_kafka_broker(cluster, broker_id)
        assert replication(cluster, f"t{broker_id}", asked) == 3


@pytest.mark.parametrize("count", [1, 2])
def test_a_small_cluster_creates_topics_with_the_line_that_the_refusal_names(count):
    cluster = with_kafka_brokers(count)
    cluster.settings = attrs.evolve(DEFAULTS, default_replication=advised_factor(cluster, c.CreateTopic("t")))
    cluster.lead()
    assert replication(cluster) == count


def test_a_small_cluster_needs_no_line_for_topics_that_name_their_replicas():
    cluster = with_kafka_brokers(2)
    assert replication(cluster, "__consumer_offsets", asked=2) == 2
    assert cluster.do(c.CreateTopic("assigned", assignment=((11,),)))["replication"] == 1
    assert [len(record.replicas) for record in cluster.records_of(c.AddPartitions("assigned", 2))] == [1]


def test_an_existing_topic_is_reported_as_such_in_a_small_cluster():
    """Applications that create their topics at each start rely on this error."""
    cluster = with_kafka_brokers(1)
    replication(cluster, asked=1)
    with pytest.raises(RefusedError, match="already exists"):
        replication(cluster)


def test_a_cluster_that_has_shrunk_to_two_brokers_refuses_the_default():
    cluster = with_kafka_brokers(3)
    cluster.do(c.FenceBroker(13))
    cluster.do(c.UnregisterBroker(13))
    assert advised_factor(cluster, c.CreateTopic("t")) == 2


def test_made_up_brokers_do_not_stand_in_for_kafka_brokers_that_are_still_starting():
    cluster = with_kafka_brokers(1)
    for broker_id in (21, 22, 23):
        cluster.broker(broker_id)
    assert advised_factor(cluster, c.CreateTopic("t")) == 1


def test_cordoning_a_broker_of_a_small_cluster_does_not_lift_the_refusal():
    cluster = with_kafka_brokers(2)
    cluster.do(c.HeartbeatBroker(12, cordoned=cluster.image.brokers.get(12).directories))
    assert advised_factor(cluster, c.CreateTopic("t")) == 2


@pytest.mark.parametrize("command", [c.AddPartitions("t", 1), c.CreatePartition("t")])
def test_the_first_partition_of_an_empty_topic_is_refused_too(command):
    cluster = with_kafka_brokers(1)
    cluster.do(c.CreateTopic("t", partitions=0))
    assert advised_factor(cluster, command) == 1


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
