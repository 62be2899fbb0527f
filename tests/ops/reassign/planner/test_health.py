"""Plans rely on the replicas that are in sync, and say when partitions lose a rack."""

import random

import pytest

from tests.ops.reassign.planner.clusters import with_sizes
from tests.ops.reassign.planner.random_cases import random_case
from yakt.ops.reassign.model import Assignment, Broker, Topic
from yakt.ops.reassign.planner.brokers import PlanningError
from yakt.ops.reassign.planner.effects import Effects, warnings
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import plan


@pytest.mark.parametrize("is_fenced", [False, True])
@pytest.mark.parametrize(
    ("racks", "old", "goals", "new"),
    [
        ("aaa", (3, 1), Goals(replication=1), (1,)),
        ("aaa", (3, 1), Goals(replication=1, balance=True), (1,)),
        ("aab", (1, 2, 3), Goals(replication=2), (1, 2)),
        ("aba", (3, 1), Goals(racks=True), (1, 2)),
        ("aaa", (2, 3, 1), Goals(demote={2}), (1, 3, 2)),
        ("aaa", (2, 3), Goals(drain={2}), (1, 3)),
        ("aaa", (3, 2), Goals(drain={2}), (3, 1)),
    ],
)
def test_a_replica_that_is_out_of_sync_goes_first_and_is_not_promoted(is_fenced, racks, old, goals, new):
    brokers = [Broker(one, rack, is_fenced and one == 3) for one, rack in enumerate(racks, 1)]
    [entry] = plan(Assignment(brokers, [Topic("t", {0: old}, out_of_sync={0: (3,)})]), goals).entries
    assert set(entry.replicas) == set(new)
    assert (entry.replicas[0] == 3) == (new[0] == 3)


def test_an_offline_partition_keeps_the_last_member_of_its_isr():
    brokers = [Broker(1, is_fenced=True), Broker(2, is_fenced=True), Broker(3)]
    topic = Topic("t", {0: (1, 2)}, out_of_sync={0: (1,)}, leaders={0: -1})
    assert plan(Assignment(brokers, [topic]), Goals(replication=1)).entries[0].replicas == (2,)


@pytest.mark.parametrize("goals", [Goals(balance=True), Goals(racks=True), Goals(demote={1})])
def test_an_offline_partition_is_left_alone_unless_it_must_change(goals):
    brokers = [Broker(1, "a", is_fenced=True), Broker(2, "a", is_fenced=True), Broker(3, "b")]
    topic = Topic("t", {0: (1, 2)}, out_of_sync={0: (2,)}, leaders={0: -1})
    assert not plan(Assignment(brokers, [topic]), goals).entries


def test_no_goal_prefers_a_dead_replica_to_a_live_one():
    checked = 0
    for seed in range(300):
        cluster, goals = random_case(rng := random.Random(seed))
        dead = rng.choice(cluster.brokers).id
        cluster = cluster._replace(brokers=[one._replace(is_fenced=one.id == dead) for one in cluster.brokers])
        if seed % 3 == 0:
            sizes = {(topic.name, number): rng.randrange(9) for topic in cluster.topics for number in topic.partitions}
            cluster, goals = with_sizes(cluster, sizes), goals._replace(balance_bytes=seed % 2 == 0)
        try:
            made = plan(cluster, goals)
        except PlanningError:
            continue
        for entry in made.entries:
            assert len(set(entry.replicas) - goals.drain) == (goals.replication or len(entry.was)), seed
            if dead in entry.replicas:
                checked += 1
                assert dead in entry.was, seed
                assert entry.replicas[0] != dead or entry.was[0] == dead or len(entry.replicas) == 1, seed
                assert len(entry.replicas) >= len(entry.was) or set(entry.was) - {*entry.replicas} <= goals.drain, seed
    assert checked > 50


@pytest.mark.parametrize(
    ("goals", "advice"),
    [
        (Goals(drain={3}, avoid={6}), "when each rack has a broker that may get replicas"),
        (Goals(drain={3}, ignore_racks=True), "without --ignore-racks"),
        (Goals(drain={3}), None),
        (Goals(replication=2), None),
    ],
)
def test_partitions_that_end_up_in_fewer_racks_get_a_warning(goals, advice):
    brokers = [Broker(one, rack) for one, rack in enumerate("abcabc", 1)]
    cluster = Assignment(brokers, [Topic("t", {0: (1, 2, 3), 1: (4, 5, 6)})])
    made = plan(cluster, goals)
    said = [text for text in warnings(cluster, goals, made, Effects(cluster, made)) if "fewer racks" in text]
    assert [text.rpartition("plan again ")[2] for text in said] == [advice] * bool(advice)
