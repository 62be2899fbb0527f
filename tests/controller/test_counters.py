"""The counters of the metadata that are stored in 32 bits, at their last value."""

import pytest
from msgspec.structs import replace

from tests.controller.cluster import Cluster, assert_equal
from yakt.image.row_records import broker_record
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.tags import RegistrationTag, with_registration

LAST = 2**31 - 1
WRAPPED = -(2**31)


@pytest.fixture
def cluster():
    """Three brokers with a partition whose epochs are the last ones."""
    cluster = Cluster()
    for broker_id in (1, 2, 3):
        cluster.broker(broker_id)
    topic_id = cluster.topic("t", (1, 2, 3))
    record = r.PartitionRecord(0, topic_id, (1, 2, 3), (1, 2), (), (), 1, LAST, LAST, partition(cluster).directories)
    cluster.write(record)
    return cluster


def partition(cluster):
    [row] = cluster.image.partitions_of(cluster.image.topics.get("t"))
    return row


def test_a_snapshot_can_be_written_after_a_partitions_epochs_have_wrapped(cluster):
    cluster.do(c.FenceBroker(1))
    row = partition(cluster)
    assert (row.leader, row.leader_epoch, row.partition_epoch) == (2, WRAPPED, WRAPPED)
    assert_equal(cluster.reload(), cluster.follower, offsets=False)


def test_clearing_the_eligible_leaders_wraps_the_partition_epoch(cluster):
    row = partition(cluster)
    record = r.PartitionRecord(0, row.topic_id, row.replicas, row.isr, (), (), 1, LAST, LAST, row.directories)
    cluster.write(replace(record, eligible_leader_replicas=(3,)), r.ClearElrRecord("t"))
    assert partition(cluster).partition_epoch == WRAPPED


def test_a_leader_is_told_the_wrapped_epoch_and_can_go_on_with_it(cluster):
    broker_epoch = cluster.image.brokers.get(1).epoch
    change = c.IsrChange(partition(cluster).topic_id, 0, LAST, LAST, ((1, -1),))
    [answer] = cluster.do(c.AlterPartitions(1, broker_epoch, (change,)))["partitions"]
    assert answer["partition_epoch"] == WRAPPED
    assert cluster.do(c.AlterIsr("t", 0, 1, broker_epoch, LAST, (1, 2), WRAPPED))["partition_epoch"] == WRAPPED + 1


@pytest.mark.parametrize("how", ["change", "registration", "registration by Kafka"])
def test_a_brokers_number_of_changes_wraps(how):
    cluster = Cluster()
    cluster.broker(1, alive=False)
    record = replace(broker_record(cluster.image.brokers.get(1)), tags=())
    cluster.write(with_registration(record, RegistrationTag(LAST)))
    if how == "change":
        cluster.do(c.ChangeBroker(1, port=9093))
    elif how == "registration":
        cluster.do(c.UnregisterBroker(1))
        cluster.broker(1)
    else:
        cluster.write(record)
    assert cluster.reload().brokers.get(1).changes == WRAPPED
