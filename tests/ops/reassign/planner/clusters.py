"""Assignments for the planner's tests and its benchmark."""

import random
from collections import Counter

from yakt.ops.reassign.model import Assignment, Broker, LogDir, Storage, Topic

SHAPES = ("wild", "mild", "capacities", "no racks", "two replicas")


def striped(brokers, partitions, rng, *, racks=3, per_topic=50):
    """Topics with three replicas, placed round the racks as Kafka does, on brokers 1 to `brokers`."""
    known = [Broker(one, f"r{(one - 1) % racks}") for one in range(1, brokers + 1)]
    in_rack = [[one.id for one in known[rack::racks]] for rack in range(racks)]
    topics = []
    for number in range(partitions // per_topic):
        first, orders = rng.randrange(racks), [rng.sample(ids, len(ids)) for ids in in_rack]
        placed = {
            one: tuple((ids := orders[(first + one + step) % racks])[one % len(ids)] for step in range(3))
            for one in range(per_topic)
        }
        topics.append(Topic(f"topic-{number}", placed))
    return Assignment(known, topics)


def skewed(brokers, partitions, rng, *, racks=3, per_topic=50):
    """Topics with three replicas on random brokers, without regard to racks. Low ids have four times as many."""
    known = [Broker(one, f"r{(one - 1) % racks}") for one in range(1, brokers + 1)]
    urn = [one.id for one in known for _ in range(4 - 4 * (one.id - 1) // brokers)]

    def replicas():
        while len(set(drawn := rng.choices(urn, k=3))) < 3:
            pass
        return tuple(drawn)

    names = (f"topic-{number}" for number in range(partitions // per_topic))
    return Assignment(known, [Topic(name, {one: replicas() for one in range(per_topic)}) for name in names])


def with_new_brokers(assignment, count, *, racks=3):
    first = len(assignment.brokers) + 1
    new = [Broker(one, f"r{(one - 1) % racks}") for one in range(first, first + count)]
    return assignment._replace(brokers=[*assignment.brokers, *new])


def applied(assignment, plan):
    """The assignment after the plan has been carried out."""
    topics = {topic.name: dict(topic.partitions) for topic in assignment.topics}
    for entry in plan.entries:
        assert entry.was == topics[entry.topic][entry.partition]
        assert entry.was != entry.replicas or plan.demote
        topics[entry.topic][entry.partition] = entry.replicas
    return assignment._replace(topics=[one._replace(partitions=topics[one.name]) for one in assignment.topics])


def random_sizes(assignment, rng, sigma=2.5):
    """Log-normal sizes: `sigma` between topics, 0.5 within one, and at most about a fifth of a broker's share."""
    sizes, copies = {}, {}
    for topic in assignment.topics:
        typical = 10**8 * rng.lognormvariate(0, sigma)
        for number, replicas in topic.partitions.items():
            sizes[topic.name, number] = int(typical * rng.lognormvariate(0, 0.5))
            copies[topic.name, number] = len(replicas)
    for _ in range(10):  # Cutting the largest sizes lowers the share.
        most = sum(size * copies[name] for name, size in sizes.items()) // len(assignment.brokers) // 5
        sizes = {name: min(size, most) for name, size in sizes.items()}
    return sizes


def with_sizes(assignment, sizes, capacities=None):
    """Give each live broker one disk. Without `capacities`, any broker could hold everything."""
    held, ample = {one.id: {} for one in assignment.brokers if not one.is_fenced}, 2 * sum(sizes.values()) + 100
    for topic in assignment.topics:
        for number, replicas in topic.partitions.items():
            for broker in held.keys() & replicas:
                held[broker][topic.name, number] = sizes[topic.name, number]
    log_dirs = {one: [disk(own, capacities[one] if capacities else ample)] for one, own in held.items()}
    return assignment._replace(storage=Storage(log_dirs, sizes))


def disk(sizes, total, path="/data"):
    return LogDir(path, sizes, total - sum(sizes.values()), False, total)


def stored(assignment):
    """The bytes of each broker."""
    found = Counter()
    for topic in assignment.topics:
        for number, replicas in topic.partitions.items():
            for broker in replicas:
                found[broker] += assignment.storage.sizes[topic.name, number]
    return found


def shares(assignment, drain=()):
    """The bytes that each broker would have at the mean use."""
    capacity = {one: own[0].total_bytes for one, own in assignment.storage.log_dirs.items() if one not in drain}
    mean = stored(assignment).total() / sum(capacity.values())
    return {one: mean * total for one, total in capacity.items()}


def uses(assignment, drain=()):
    """Each broker's use, divided by the mean."""
    held = stored(assignment)
    return {one: held[one] / share for one, share in shares(assignment, drain).items()}


def copied(assignment, plan):
    sizes = assignment.storage.sizes
    return sum(sizes[one.topic, one.partition] * len({*one.replicas} - {*one.was}) for one in plan.entries)


def least_to_balance(assignment):
    """A lower bound: what brokers above 105% of their share must give, or what those below 95% must get."""
    held, share = stored(assignment), shares(assignment)
    excess = sum(max(held[one] - 1.05 * share[one], 0) for one in share)
    return max(excess, sum(max(0.95 * share[one] - held[one], 0) for one in share))


def shaped(shape, seed, added=0, brokers=12, partitions=600):
    """A cluster with sizes, of one of the `SHAPES`, or with one "giant" partition, and with `added` empty brokers."""
    cluster = striped(brokers, partitions, rng := random.Random(seed), per_topic=10 if partitions <= 10_000 else 50)
    if shape == "two replicas":
        cut = [one._replace(partitions={n: old[:2] for n, old in one.partitions.items()}) for one in cluster.topics]
        cluster = cluster._replace(topics=cut)
    sizes, cluster = random_sizes(cluster, rng, 1 if shape == "mild" else 2.5), with_new_brokers(cluster, added)
    if shape == "giant":
        sizes["topic-0", 0] = 9 * sum(sizes.values()) // brokers
    if shape == "no racks":
        cluster = cluster._replace(brokers=[Broker(one.id) for one in cluster.brokers])
    capacities = {one.id: sum(sizes.values()) * (1 + (one.id - 1) // 3 % 3) for one in cluster.brokers}
    return with_sizes(cluster, sizes, capacities if shape == "capacities" else None)
