"""Assignments for the planner's tests and its benchmark."""

from yakt.ops.reassign.model import Assignment, Broker, Topic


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
        assert entry.was == topics[entry.topic][entry.partition] != entry.replicas
        topics[entry.topic][entry.partition] = entry.replicas
    return assignment._replace(topics=[one._replace(partitions=topics[one.name]) for one in assignment.topics])
