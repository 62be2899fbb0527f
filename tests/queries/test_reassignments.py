"""What lists and counts say of partitions that are being moved or were deleted, and what new partitions get."""

import pytest

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import partition
from tests.node.cluster import parse
from yakt.metadata import commands as c
from yakt.queries.answer import answer


@pytest.fixture
def cluster():
    cluster = Cluster()
    for number in range(11, 16):
        cluster.broker(number)
    cluster.topic("t", [11, 12, 13], [11, 12, 13], [11, 12, 13])
    return cluster


def do(cluster, *lines):
    for line in lines:
        cluster.do(parse(line).command)


def ask(image, line):
    return answer(image, parse(line).command)


def listed(image, options):
    return [row.pairs["partition"] for row in ask(image, f"PARTITION LIST {options}").rows]


def set_isr(cluster, *isr):
    row = partition(cluster)
    cluster.do(c.AlterIsr("t", 0, 11, cluster.image.brokers.get(11).epoch, row.leader_epoch, isr))


@pytest.mark.parametrize(("isr", "count"), [((11, 12, 13), 0), ((11, 12), 1), ((11, 12, 14), 0), ((11, 14), 1)])
def test_replicas_that_are_being_added_do_not_make_a_partition_under_replicated(cluster, isr, count):
    do(cluster, "PARTITION REASSIGN t:0 replicas=[14,15,13]")
    set_isr(cluster, *isr)
    for image in (cluster.image, cluster.follower, cluster.reload()):
        assert ask(image, "SUMMARY").pairs["under_replicated"] == count
        assert listed(image, "under-replicated=true") == [0] * count
        assert listed(image, "reassigning=true") == [0]
        assert ask(image, "TOPIC LIST counts=true").rows[0].pairs["under_replicated"] == count
        assert len(ask(image, "TOPIC LIST problems=true").rows) == count
        broker = ask(image, "BROKER SHOW 15 counts=true").rows[0].pairs
        assert (broker["out_of_sync"], broker["being_added"]) == (1, 1)
    do(cluster, "TOPIC DELETE t")
    counts = cluster.image.partition_table.counts
    assert (counts.total_under_replicated, counts.catching_up, counts.moving, counts.being_added) == (0, {}, {}, {})


def test_a_replica_that_is_being_added_can_raise_the_minimum(cluster):
    do(cluster, "CONFIG SET topic/t min.insync.replicas=4")
    assert ask(cluster.image, "SUMMARY").pairs["below_min_isr"] == 0
    do(cluster, "PARTITION REASSIGN t:1 replicas=[11,12,13,14]")
    summary = ask(cluster.image, "SUMMARY").pairs
    assert (summary["below_min_isr"], summary["under_replicated"]) == (1, 0)
    assert listed(cluster.image, "below-min-isr=true") == [1]
    assert listed(cluster.image, "below-min-isr=true under-replicated=true") == []
    assert ask(cluster.image, "TOPIC LIST problems=true counts=true").rows[0].pairs["below_min_isr"] == 1


@pytest.mark.parametrize("number", [0, 1, 2])
@pytest.mark.parametrize("repair", ["PARTITION CREATE t partition={}", "TOPIC DELETE t"])
def test_a_deleted_partition_is_a_problem_until_it_is_repaired(cluster, number, repair):
    do(cluster, f"PARTITION DELETE t:{number}")
    for image in (cluster.image, cluster.follower, cluster.reload()):
        assert ask(image, "SUMMARY").pairs["deleted_partitions"] == 1
        assert ask(image, "TOPIC LIST problems=true counts=true").rows[0].pairs["deleted_partitions"] == 1
    do(cluster, repair.format(number))
    assert ask(cluster.image, "SUMMARY").pairs["deleted_partitions"] == 0
    assert not ask(cluster.image, "TOPIC LIST problems=true").rows


@pytest.mark.parametrize("line", ["PARTITION ADD t count=4", "PARTITION CREATE t"])
@pytest.mark.parametrize("before", ["PARTITION REASSIGN t:0 replicas=[14,15,13]", "PARTITION DELETE t:0"])
def test_a_new_partition_has_the_replication_factor_whatever_happens_to_the_first(cluster, before, line):
    do(cluster, before, line)
    assert len(partition(cluster, "t", 3).replicas) == 3


def test_the_replication_factor_ignores_replicas_that_are_being_removed(cluster):
    for line, factor in (("PARTITION REASSIGN t:0 replicas=[14,15]", 2), ("PARTITION CANCEL t:0", 3)):
        do(cluster, line)
        for image in (cluster.image, cluster.follower, cluster.reload()):
            assert ask(image, "TOPIC LIST").rows[0].pairs["replication"] == factor
            assert image.hash == cluster.image.hash


@pytest.mark.parametrize("replicas", [(11, 12, 13), (11, 12, 13, 14, 15)])
def test_during_a_reassignment_an_assignment_may_also_be_as_long_as_kafka_demands(cluster, replicas):
    do(cluster, "PARTITION REASSIGN t:0 replicas=[14,15,13]")
    cluster.do(c.AddPartitions("t", 4, (replicas,)))
    assert partition(cluster, "t", 3).replicas == replicas
