"""Plans for random small clusters are as good as those of an exact solver."""

import random
from types import SimpleNamespace

import pytest

from tests.ops.reassign.planner import exact
from tests.ops.reassign.planner.clusters import applied
from tests.ops.reassign.planner.random_cases import random_case
from yakt.ops.reassign.planner import search
from yakt.ops.reassign.planner.brokers import PlanningError
from yakt.ops.reassign.planner.planning import plan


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


@pytest.mark.slow_variants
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
