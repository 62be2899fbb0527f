"""Plans for clusters that are too large for the exact solver, cordons, refusals and warnings."""

import random
from collections import Counter

import pytest

from tests.ops.reassign.planner.clusters import applied, skewed, striped, with_new_brokers
from yakt.ops.reassign.model import Assignment, Broker, Topic
from yakt.ops.reassign.planner.brokers import PlanningError
from yakt.ops.reassign.planner.effects import Effects, warnings
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import plan, replica_counts


def small(brokers, *partitions):
    known = [one if isinstance(one, Broker) else Broker(one) for one in brokers]
    return Assignment(known, [Topic("t", dict(enumerate(partitions)))])


def new_replicas(assignment, goals):
    return {entry.partition: entry.replicas for entry in plan(assignment, goals).entries}


def warned(assignment, goals):
    made = plan(assignment, goals)
    return "\n".join(warnings(assignment, goals, made, Effects(assignment, made)))


def test_a_drain_moves_only_the_replicas_of_that_broker():
    cluster = striped(120, 2000, random.Random(1))
    effects = Effects(cluster, plan(cluster, Goals(drain=frozenset({7}))))
    assert effects.gives == {7: effects.replicas_before[7]}
    assert effects.leader_changes == effects.leads_before[7]


def test_new_brokers_get_their_share_of_every_topic_and_nothing_else_moves():
    cluster = with_new_brokers(striped(9, 600, random.Random(2), per_topic=60), 3)
    made = plan(cluster, Goals(balance=True))
    assert Effects(cluster, made).gets == {10: 150, 11: 150, 12: 150}
    for topic in applied(cluster, made).topics:
        assert all(14 <= count <= 16 for count in replica_counts([topic]).values())


def test_a_balanced_cluster_needs_no_second_plan():
    cluster = skewed(12, 600, random.Random(3))
    after = applied(cluster, plan(cluster, Goals(balance=True)))
    assert set(replica_counts(after.topics).values()) == {150}
    assert set(Counter(one[0] for topic in after.topics for one in topic.partitions.values()).values()) == {50}
    assert plan(after, Goals(balance=True)).entries == []


def test_the_order_of_the_input_does_not_matter():
    cluster = skewed(9, 200, random.Random(4))
    topics = [one._replace(partitions=dict(reversed(one.partitions.items()))) for one in reversed(cluster.topics)]
    goals = Goals(balance=True, drain=frozenset({2}))
    assert plan(Assignment(cluster.brokers[::-1], topics), goals) == plan(cluster, goals)


def test_a_cluster_without_partitions_has_an_empty_plan():
    assert plan(Assignment([], []), Goals(balance=True)).entries == []


def test_a_demoted_broker_goes_to_the_end_of_the_partitions_that_it_led():
    cluster, goals = small([1, 2, 3], (1, 2, 3), (2, 1, 3), (1,)), Goals(demote=frozenset({1}))
    assert new_replicas(cluster, goals) == {0: (3, 2, 1)}
    assert "broker 1 stays the preferred leader of 1 " in warned(cluster, goals)


def test_no_entry_names_a_cordoned_broker_without_need():
    cluster = small([Broker(1, is_cordoned=True), 2, 3, 4, 5], (1, 2), (1, 2), (1, 5), (2, 3), (2, 3))
    assert new_replicas(cluster, Goals(leaders=True)).keys() <= {3, 4}
    goals = Goals(balance=True, drain=frozenset({5}))
    new = new_replicas(cluster, goals)
    assert 2 in new
    assert not any(1 in replicas for replicas in new.values())
    assert "change only if they must" in warned(cluster, goals)


@pytest.mark.parametrize("others", [[Broker(3, "b")], [Broker(3, "b"), Broker(4, "b")]], ids=["brokers", "racks"])
def test_a_cordoned_broker_stays_where_there_are_too_few_others(others):
    cluster = small([Broker(1, "a", is_cordoned=True), Broker(2, "b"), *others], (1, 2))
    goals = Goals(drain=frozenset({2}))
    assert new_replicas(cluster, goals) == {0: (1, 3)}
    assert "uncordon it while you apply the plan" in warned(cluster, goals)


@pytest.mark.parametrize(
    ("cluster", "goals", "words"),
    [
        (small([1, 2], (1, 2)), Goals(drain=frozenset({2})), r"t:0 needs 2 brokers, but only 1 may have it \(1\)"),
        (small([1, 2], (1,)), Goals(drain=frozenset({9})), "--drain names broker 9, but the brokers are 1,2"),
        (small([1, 2], (1,)), Goals(demote=frozenset({9})), "--demote names broker 9"),
        (small([1, 2], (1, 9)), Goals(balance=True), "broker 9 has replicas, but is not among the brokers"),
        (small([1, Broker(2, "a")], (1,)), Goals(balance=True), "broker 1 has no rack"),
        (small([1], (1,)), Goals(balance=True, topics=("x*",)), r"no topic matches --topics x\*"),
        (Assignment([Broker(1)], [Topic("t", {0: (1,)}, moving=frozenset({0}))]), Goals(racks=True), "such as t:0"),
    ],
)
def test_refusals(cluster, goals, words):
    with pytest.raises(PlanningError, match=words):
        plan(cluster, goals)


def test_what_the_refusals_advise_works():
    assert new_replicas(small([1, 2], (1, 9)), Goals(drain=frozenset({9}))) == {0: (1, 2)}
    assert new_replicas(small([1, 2], (1, 2)), Goals(drain=frozenset({2}), replication=1, topics=("*",))) == {0: (1,)}
    assert len(new_replicas(small([1, Broker(2, "a")], (1,), (1,)), Goals(balance=True, ignore_racks=True))) == 1
    topics = [Topic("moving", {0: (1, 2)}, moving=frozenset({0})), Topic("t", {0: (1,)})]
    assert new_replicas(Assignment([Broker(1), Broker(2)], topics), Goals(drain=frozenset({1}), topics=("t",))) == {
        0: (2,)
    }


def test_draining_one_of_a_racks_two_brokers_is_pointed_out_and_an_ordinary_drain_is_not():
    goals = Goals(drain=frozenset({1}))
    assert "broker 4 ends with 300 replicas" in warned(striped(6, 300, random.Random(5)), goals)
    assert warned(striped(30, 1000, random.Random(5)), goals) == ""


def test_what_the_patterns_leave_out_is_pointed_out():
    cluster = Assignment([Broker(1), Broker(2)], [Topic("a", {0: (1,)}), Topic("b", {0: (1,)})])
    told = warned(cluster, Goals(drain=frozenset({1}), topics=("a", "bb")))
    assert "no topic matches bb" in told
    assert "broker 1 keeps 1 of its replicas" in told
