"""Plans for random small clusters are as good as those of an exact solver."""

import random
from types import SimpleNamespace

import pytest

from tests.ops.reassign.planner import exact
from tests.ops.reassign.planner.clusters import applied
from yakt.ops.reassign.model import Assignment, Broker, Topic
from yakt.ops.reassign.planner import search
from yakt.ops.reassign.planner.brokers import PlanningError
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import plan


def random_case(rng):
    ids = rng.sample(range(20), rng.randint(2, 6))
    racks = rng.choice([[None], "ab", "abc", "aabc", "abcde"])
    brokers = [Broker(one, rng.choice(racks), is_fenced=rng.random() < 0.08) for one in ids]
    used = ids[: rng.randint(max(len(ids) - 3, 2), len(ids))]

    def replicas():
        return tuple(rng.sample(used, rng.randint(1, min(len(used), 4))))

    def some(chance):
        return frozenset(one for one in ids if rng.random() < chance)

    topics = [Topic(name, {number: replicas() for number in range(rng.randint(1, 3))}) for name in ("a1", "a2", "b")]
    goals = Goals(
        drain=some(rng.choice([0, 0.25])),
        balance=rng.random() < 0.5,
        racks=rng.random() < 0.4,
        leaders=rng.random() < 0.3,
        replication=rng.choice([None, None, None, None, 1, 2, 3]),
        demote=some(rng.choice([0, 0, 0.3])),
        topics=rng.choice([None, None, ("a*",)]),
        avoid=some(0.1),
        ignore_racks=rng.random() < 0.1,
    )
    return Assignment(brokers, topics), goals


def selected(assignment, goals):
    topics = assignment.topics[:2] if goals.topics else assignment.topics
    return [replicas for topic in topics for replicas in topic.partitions.values()]


def check(assignment, goals):
    dead = {one.id for one in assignment.brokers if one.is_fenced}
    before = selected(assignment, goals)
    permitted = [exact.permitted_sets(old, assignment.brokers, goals) for old in before]
    if not all(permitted):
        with pytest.raises(PlanningError, match="may have it"):
            plan(assignment, goals)
        return
    result = applied(assignment, plan(assignment, goals))
    assert not goals.topics or result.topics[2] == assignment.topics[2]
    after = selected(result, goals)
    pairs = list(zip(before, after, strict=True))
    assert all(len(new) == len(set(new)) and set(new) in sets for new, sets in zip(after, permitted, strict=True))

    choices = [[(one, len(one - set(old))) for one in sets] for old, sets in zip(before, permitted, strict=True)]
    moves = sum(len(set(new) - set(old)) for old, new in pairs)
    unevenness = exact.squares(one for new in after for one in new)
    assert (unevenness, moves) == exact.best(choices, evenness_first=goals.balance)

    leaders = [exact.permitted_leaders(old, new, goals, dead) for old, new in pairs]
    assert all(new[0] in own for new, own in zip(after, leaders, strict=True))
    choices = [[((one,), one != old[0]) for one in own] for old, own in zip(before, leaders, strict=True)]
    changes = sum(old[0] != new[0] for old, new in pairs)
    assert (exact.squares(new[0] for new in after), changes) == exact.best(choices, evenness_first=True)


@pytest.mark.parametrize("first", range(0, 600, 100))
def test_plans_equal_the_optimum(first):
    for seed in range(first, first + 100):
        try:
            check(*random_case(random.Random(seed)))
        except AssertionError as exc:
            exc.add_note(f"seed {seed}")
            raise


def test_draining_a_dead_broker_equals_the_optimum():
    for seed in range(150):
        assignment, goals = random_case(random.Random(seed))
        dead = assignment.topics[0].partitions[0][0]
        brokers = [one._replace(is_fenced=one.id == dead) for one in assignment.brokers]
        print("seed", seed)
        check(assignment._replace(brokers=brokers), goals._replace(drain={dead}))


def test_a_shortened_cycle_has_no_shortcut_either():
    costs = {(one, one + 1): 0 for one in range(7)} | {(7, 0): -1, (4, 0): -1, (1, 3): 0}
    graph = SimpleNamespace(cost=lambda *step: costs.get(step))
    assert set(search._without_shortcuts(graph, list(range(8)))) == {0, 1, 3, 4}
