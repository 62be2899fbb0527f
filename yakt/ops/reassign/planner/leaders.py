"""Chooses the preferred leader of each partition among its replicas, by reordering them.

This is the problem of the replicas once more. Each partition has a set of one broker, its preferred leader, and may
step to any other of its replicas. A "move" is a change of the preferred leader.
"""

from collections.abc import Callable, Sequence

from yakt.ops.reassign.model import Replicas, Topic
from yakt.ops.reassign.planner.brokers import Brokers, Mask
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.health import stale_replicas
from yakt.ops.reassign.planner.search import optimise
from yakt.ops.reassign.planner.steps import Item, StepGraph


def choose_leaders(
    topics: Sequence[Topic],
    changed: Sequence[dict[int, Replicas]],
    brokers: Brokers,
    goals: Goals,
    on_progress: Callable[[int], None],
) -> None:
    """Put the preferred leaders first. `changed` has the new replicas for each topic, and is updated."""
    load = brokers.loads(replicas[0] for topic in topics for replicas in topic.partitions.values())
    graph = StepGraph([0] * len(load), load, may_add_moves=goals.leaders or goals.balance)
    items = []
    for topic, new in zip(topics, changed, strict=True):
        items.append(_add_topic(graph, topic, new, brokers, goals))
        on_progress(0)
    optimise(graph, on_progress)
    for topic, of_topic, new in zip(topics, items, changed, strict=True):
        for number, item in of_topic.items():
            replicas = new.get(number) or topic.partitions[number]
            leader = brokers.ids[item.now.bit_length() - 1]
            if leader != replicas[0] or number in new:
                # When a leader fails, Kafka elects the next replica in the list. So demoted brokers go to its end.
                others = sorted((one for one in replicas if one != leader), key=goals.demote.__contains__)
                new[number] = (leader, *others)
        for number, leader in topic.leaders.items():
            # If a demoted broker leads in place of the preferred leader, the entry stands for an election only.
            old = topic.partitions[number]
            if leader in goals.demote and old[0] not in (*goals.demote, *topic.out_of_sync.get(number, ())):
                new.setdefault(number, old)


def _add_topic(
    graph: StepGraph, topic: Topic, new: dict[int, Replicas], brokers: Brokers, goals: Goals
) -> dict[int, Item]:
    """Add the partitions whose preferred leader may change to the graph, and return them by number."""
    items: dict[int, Item] = {}
    is_balancing, load = goals.leaders or goals.balance, graph.load
    if not (is_balancing or goals.demote or new):
        return items
    topic_load = brokers.counts(replicas[0] for replicas in topic.partitions.values())
    for number in sorted(topic.partitions if is_balancing or goals.demote else new):
        old = topic.partitions[number]
        replicas = new.get(number, old)
        leader, choice = brokers.number_of[old[0]], _candidates(topic, number, replicas, brokers, goals)
        was = 1 << leader
        if not was & choice:
            load[leader] -= 1
            topic_load[leader] -= 1
            numbers = (one for one in map(brokers.number_of.__getitem__, replicas) if choice >> one & 1)
            leader = min(numbers, key=lambda one: (topic_load.get(one, 0), load[one]))
            load[leader] += 1
            topic_load[leader] = topic_load.get(leader, 0) + 1
        elif not is_balancing or (brokers.cordoned and number not in new and brokers.mask(old) & brokers.cordoned):
            continue  # Kafka 4.4 refuses even to reorder a list that has a cordoned broker.
        item = items[number] = Item(was, 1 << leader, {0: choice}, topic_load)
        graph.add(item, (leader,))
    return items


def _candidates(topic: Topic, number: int, replicas: Replicas, brokers: Brokers, goals: Goals) -> Mask:
    """The replicas that may be the preferred leader.

    A stale replica does not become one. It may remain one, since its broker is probably just restarting, unless a
    demoted broker leads in its place: Kafka can elect only the preferred leader, so another one is needed then.
    """
    everyone, preferred = brokers.mask(replicas), topic.partitions[number][0]
    current = everyone & brokers.bit_of[preferred]
    wanted = everyone & ~brokers.mask(goals.demote) if goals.demote else everyone
    able = everyone & ~stale_replicas(topic, number, brokers) & ~brokers.fenced
    if topic.leaders.get(number) in goals.demote and wanted & able:
        return wanted & able
    return wanted & (able | current) or able | current or wanted or everyone
