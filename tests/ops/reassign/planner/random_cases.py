"""Small random clusters and goals for the planner."""

from yakt.ops.reassign.model import Assignment, Broker, Topic
from yakt.ops.reassign.planner.goals import Goals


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
