"""Plans with sizes keep their bounds: against all possible plans for small clusters, and lower bounds for others."""

import random
from collections import Counter
from itertools import product
from statistics import mean

import pytest

from tests.ops.reassign.planner import exact
from tests.ops.reassign.planner.clusters import (
    SHAPES,
    applied,
    copied,
    disk,
    least_to_balance,
    random_sizes,
    shaped,
    shares,
    skewed,
    stored,
    uses,
    with_sizes,
)
from yakt.ops.reassign.model import Assignment, Broker, Topic
from yakt.ops.reassign.planner.brokers import PlanningError
from yakt.ops.reassign.planner.effects import Effects, warnings
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import plan, replica_counts

BYTES = Goals(balance_bytes=True)


def small(racks, partitions, capacities=None):
    """Brokers 1, 2, … in these racks, and one topic with these pairs of replicas and size."""
    brokers = [Broker(one, rack) for one, rack in enumerate(racks, 1)]
    topic = Topic("t", {number: tuple(replicas) for number, (replicas, _) in enumerate(partitions)})
    sizes = {("t", number): size for number, (_, size) in enumerate(partitions)}
    return with_sizes(Assignment(brokers, [topic]), sizes, capacities and dict(enumerate(capacities, 1)))


def outcome(cluster, goals):
    made = plan(cluster, goals)
    return applied(cluster, made), "\n".join(warnings(cluster, goals, made, Effects(cluster, made)))


def random_small(rng, racks, count):
    brokers = [Broker(one, rack) for one, rack in enumerate(racks, 1)]
    valid = [one for old in ((1,), (1, 2)) for one in exact.permitted_sets(old, brokers, Goals(balance=True))]
    partitions = [(rng.choice(valid), rng.randint(10, 99)) for _ in range(count)]
    return small(racks, partitions, [rng.choice([2000, 3000]) for _ in racks])


def all_plans(cluster, goals):
    """The uses and the copied bytes of every permitted plan. Those of a drain have the fewest moves."""
    choices, share = [], shares(cluster, goals.drain)
    for number, old in cluster.topics[0].partitions.items():
        moves = {one: len(one - {*old}) for one in exact.permitted_sets(old, cluster.brokers, goals)}
        size, fewest = cluster.storage.sizes["t", number], min(moves.values())
        choices.append([(one, size, count) for one, count in moves.items() if goals.balance or count == fewest])
    for chosen in product(*choices):
        found = [sum(size for one, size, _ in chosen if broker in one) / share[broker] for broker in share]
        yield found, sum(size * count for _, size, count in chosen)


def test_a_small_drain_is_within_3_percent_of_the_best_possible():
    for seed in range(60):
        rng, goals = random.Random(seed), Goals(drain={1, 2})
        cluster = random_small(rng, rng.choice(["aaaaa", "ababa", "abcab"]), 10)
        made = plan(cluster, goals)
        best, least = min((max(found), cost) for found, cost in all_plans(cluster, goals))
        assert max(uses(applied(cluster, made), goals.drain).values()) <= 1.03 * best, seed
        assert copied(cluster, made) == least, seed


def test_a_small_cluster_is_balanced_whenever_that_is_possible_and_else_gets_a_reason():
    possible = Counter()
    for seed in range(40):
        cluster = random_small(rng := random.Random(seed), rng.choice(["aaa", "aab", "abc"]), 6)
        plans = all_plans(cluster, Goals(balance=True))
        costs = [cost for found, cost in plans if all(abs(one - 1) <= 0.05 for one in found)]
        possible[bool(costs)] += 1
        assert ("because" in outcome(cluster, BYTES)[1]) == (not costs), seed
        assert not costs or copied(cluster, plan(cluster, BYTES)) <= 1.15 * min(costs), seed
    assert min(possible[True], possible[False]) >= 5


@pytest.mark.slow
@pytest.mark.parametrize("shape", SHAPES)
def test_a_drain_copies_only_the_drained_bytes_and_ends_near_the_lower_bound(shape):
    for seed in range(3):
        cluster, drain = shaped(shape, seed), {1, 2, 3}
        made = plan(cluster, Goals(drain=drain))
        assert copied(cluster, made) == sum(stored(cluster)[one] for one in drain)
        assert max(uses(applied(cluster, made), drain).values()) <= 1.03 * max(1, *uses(cluster, drain).values())


@pytest.mark.slow
@pytest.mark.parametrize("added", [0, 3])
@pytest.mark.parametrize("shape", SHAPES)
def test_bytes_are_balanced_with_little_more_than_the_lower_bound(shape, added):
    ratios = []
    for seed in range(4):
        cluster = shaped(shape, seed, added)
        after = applied(cluster, made := plan(cluster, BYTES))
        assert all(abs(one - 1) <= 0.05 for one in uses(after).values())
        counts = replica_counts(after.topics).values()
        assert max(counts) - min(counts) <= 0.25 * mean(counts)
        assert not plan(after, BYTES).entries
        ratios.append(copied(cluster, made) / least_to_balance(cluster))
    assert mean(ratios) <= 1.15


def test_a_broker_that_was_filled_with_tiny_replicas_exchanges_them_for_a_larger_one():
    counts = replica_counts(outcome(shaped("wild", 17), BYTES)[0].topics).values()
    assert max(counts) - min(counts) <= 0.1 * mean(counts)


def test_no_partition_is_spread_worse_and_the_order_of_the_input_does_not_matter():
    cluster = skewed(9, 300, rng := random.Random(1), per_topic=10)
    cluster = with_sizes(cluster, random_sizes(cluster, rng))
    made = plan(cluster, BYTES)
    spreads = [[exact.squares(one % 3 for one in side) for side in (one.replicas, one.was)] for one in made.entries]
    assert max(new - old for new, old in spreads) == 0
    assert plan(cluster._replace(brokers=cluster.brokers[::-1], topics=cluster.topics[::-1]), BYTES) == made


def test_a_small_rack_is_named_and_balanced_within_itself_until_it_gets_a_broker():
    after, said = outcome(shaped("wild", 1, brokers=11), BYTES)
    assert "rack r2 as a whole is at +22.2%: give the racks the same capacity" in said
    assert [uses(after)[one] for one in (3, 6, 9)] == pytest.approx([11 / 9] * 3, rel=0.05)
    assert outcome(shaped("wild", 1, added=1, brokers=11), BYTES)[1] == ""


@pytest.mark.slow
def test_a_giant_partition_is_named_and_gets_a_broker_to_itself_until_it_is_split_or_shrunk():
    others = [([1 + number % 2], 10) for number in range(30)]
    after, said = outcome(small("aaaa", [([1], 500), *others]), BYTES)
    assert "partition t:0 (500 B) alone is more than a broker's share" in said
    assert stored(after) == {1: 500, 2: 100, 3: 100, 4: 100}
    assert outcome(small("aaaa", [([1], 100)] * 5 + others), BYTES)[1] == ""
    assert said.index("docs/full-disks.md") < said.index("lower its retention, which deletes its oldest records")
    assert "for a tiered topic, lower only local.retention.ms" in said
    after, said = outcome(small("aaaa", [([1], 100), *others]), BYTES)
    assert (set(stored(after).values()), said) == ({100}, "")


def test_topics_that_are_not_selected_count_but_stay():
    cluster = small("aa", [([1], 10)] * 4)
    cluster = cluster._replace(topics=[*cluster.topics, Topic("other", {0: (1,), 1: (1,)})])
    cluster = with_sizes(cluster, {**cluster.storage.sizes, ("other", 0): 30, ("other", 1): 30})
    after, said = outcome(cluster, BYTES._replace(topics=("t",)))
    assert (stored(after), "that --topics leaves out" in said) == ({1: 60, 2: 40}, True)


def test_a_disk_limit_that_prevents_the_balance_is_named():
    cluster = small("aa", [([1], 5)] * 16, [100, 100])
    after, said = outcome(cluster, BYTES._replace(max_disk_use=22))
    assert (stored(after), "broker 2 has no more room below --max-disk-use 22" in said) == ({1: 60, 2: 20}, True)


def test_an_avoided_broker_only_gives():
    after, said = outcome(small("aaaa", [([1], 10)] * 6), BYTES._replace(avoid={1, 4}))
    assert (stored(after), said) == ({1: 20, 2: 20, 3: 20}, "")


@pytest.mark.parametrize(
    "goals", [Goals(drain={2}), Goals(drain={2}, balance=True), BYTES._replace(drain={2}), Goals(replication=2)]
)
def test_no_goal_chooses_a_broker_without_room(goals):
    cluster = small("aaaa", [([3], 70), ([2], 40), *[([1], 0), ([4], 0)] * 2], [100] * 4)
    assert max(stored(outcome(cluster, goals)[0]).values()) == 70


def test_room_is_that_of_one_usable_disk_after_other_files():
    cluster = small("aaaaa", [([1], 60), ([5], 30)], [100] * 5)
    cluster.storage.log_dirs[2] = [disk({}, 50, "/a"), disk({}, 50, "/b")]
    cluster.storage.log_dirs[3] = [disk({}, 1000)._replace(usable_bytes=100)]
    cluster.storage.log_dirs[4] = [disk({}, 1000, "/a")._replace(is_cordoned=True), disk({}, 10, "/b")]
    after, said = outcome(cluster, Goals(drain={1}))
    assert (stored(after), "/data of broker 5 will be 90% full" in said) == ({5: 90}, True)


def test_a_tight_fit_is_found_that_the_greedy_order_misses():
    cluster = small("aaa", [([1], size) for size in (45, 45, 30, 30, 30)], [200, 100, 100])
    assert stored(outcome(cluster, Goals(drain={1}))[0]) == {2: 90, 3: 90}


def test_a_plan_without_room_is_refused_until_there_is_a_broker_or_space():
    with pytest.raises(PlanningError, match=r"broker 2 lacks disk space: t:0 .* 110.0% .* add a broker, free some"):
        plan(small("aa", [([1], 40), ([2], 70)], [100] * 2), Goals(drain={1}))
    assert plan(small("aaa", [([1], 40), ([2], 70)], [100] * 3), Goals(drain={1})).entries
    assert plan(small("aa", [([1], 40), ([2], 50)], [100] * 2), Goals(drain={1})).entries


@pytest.mark.parametrize(("goals", "size"), [(Goals(drain={1}), 0), (Goals(balance=True), 1)])
def test_plans_by_count_stay_optimal_if_sizes_do_not_matter(goals, size):
    cluster = skewed(6, 100, rng := random.Random(1))
    sizes = {name: size * one for name, one in random_sizes(cluster, rng).items()}
    assert plan(with_sizes(cluster, sizes), goals) == plan(cluster, goals)
