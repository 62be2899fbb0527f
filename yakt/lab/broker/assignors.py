"""The assignors that the coordinator runs for groups with `group.protocol=consumer`. Pure.

Each gets the topics that every member reads, in a stable order of the members, the number of partitions of each topic,
and its own last result. It gives every partition to exactly one member that reads it.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from typing import TypeAlias

from yakt.ids import Uuid
from yakt.metadata.rows import PartitionKey

Subscriptions: TypeAlias = Mapping[str, Collection[Uuid]]
Target: TypeAlias = Mapping[str, Collection[PartitionKey]]


def _readers(subscriptions: Subscriptions) -> dict[Uuid, list[str]]:
    readers = defaultdict(list)
    for member, topics in subscriptions.items():
        for topic in topics:
            readers[topic].append(member)
    return readers


def by_range(subscriptions: Subscriptions, sizes: Mapping[Uuid, int], _before: Target) -> Target:
    """Cuts each topic into ranges. Of topics with the same size and readers, a member gets the same numbers."""
    target: dict[str, list[PartitionKey]] = {member: [] for member in subscriptions}
    for topic, readers in _readers(subscriptions).items():
        share, extra = divmod(sizes[topic], len(readers))
        for place, member in enumerate(readers):
            first = place * share + min(place, extra)
            target[member] += [(topic, number) for number in range(first, first + share + (place < extra))]
    return target


def uniform(subscriptions: Subscriptions, sizes: Mapping[Uuid, int], before: Target) -> Target:
    """Gives all members equally many partitions, as far as their subscriptions allow, and moves as few as it can."""
    readers = _readers(subscriptions)
    target = {
        member: [key for key in before.get(member, ()) if key[0] in topics and key[1] < sizes[key[0]]]
        for member, topics in subscriptions.items()
    }

    def poorest(topic: Uuid) -> list[PartitionKey]:
        return min((target[member] for member in readers[topic]), key=len)

    def give_one_away(keys: list[PartitionKey]) -> bool:
        tried = set()
        for index in reversed(range(len(keys))):
            if (topic := keys[index][0]) not in tried and len(receiver := poorest(topic)) < len(keys) - 1:
                receiver.append(keys.pop(index))
                return True
            tried.add(topic)
        return False

    kept = {key for keys in target.values() for key in keys}
    for topic in sorted(readers, key=lambda topic: len(readers[topic])):
        for key in ((topic, number) for number in range(sizes[topic])):
            if key not in kept:
                poorest(topic).append(key)
    while True:
        richest_first = sorted(target.values(), key=len, reverse=True)
        if not any(give_one_away(keys) for keys in richest_first if len(keys) > len(richest_first[-1]) + 1):
            return target


ASSIGNORS: Mapping[str, Callable[[Subscriptions, Mapping[Uuid, int], Target], Target]] = {
    "uniform": uniform,
    "range": by_range,
}
