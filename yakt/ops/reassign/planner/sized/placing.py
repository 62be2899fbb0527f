"""Translates between the planner's values and a `Layout`, and chooses the stages that the goals need."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import chain

from yakt.ops.reassign.model import Assignment, Storage, Topic
from yakt.ops.reassign.planner.brokers import Brokers, Mask
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.sized import stages
from yakt.ops.reassign.planner.sized.capacity import balanced_brokers, capacities, stored_bytes
from yakt.ops.reassign.planner.sized.layout import Layout, Load, Partition
from yakt.ops.reassign.planner.steps import Item
from yakt.ops.reassign.space import UNLIMITED, room_in


def place_by_size(
    assignment: Assignment,
    topics: Sequence[Topic],
    items: Sequence[Mapping[int, Item]],
    brokers: Brokers,
    goals: Goals,
    max_disk_use: float,
    on_progress: Callable[[int], None],
) -> list[dict[int, Mask]]:
    """For each selected topic, the brokers of the partitions that may change. `items` is the plan by counts."""
    storage = assignment.storage
    assert storage is not None
    stored, capacity = stored_bytes(assignment, storage), capacities(assignment, storage)
    counts = brokers.loads(chain.from_iterable(one for topic in topics for one in topic.partitions.values()))
    loads = []
    for broker, count in zip(brokers.ids, counts, strict=True):
        total = capacity.get(broker, UNLIMITED)
        if directories := storage.log_dirs.get(broker):
            rooms = [room_in(one, max_disk_use) for one in directories if one.takes_replicas] or [-1]
        else:
            rooms = [int(total * max_disk_use / 100) - stored[broker]]
        loads.append(Load(total, stored[broker], count, rooms))

    by_topic = [dict(_partitions(*pair, storage, brokers, goals)) for pair in zip(topics, items, strict=True)]
    partitions = (one for own in by_topic for one in own.values())
    layout = Layout(brokers, partitions, loads, on_progress, may_add_moves=goals.balance or goals.balance_bytes)
    alive = brokers.open | brokers.closed & ~brokers.fenced
    (stages.avoid_full_disks if goals.balance else stages.place_new_replicas)(layout, alive)
    if goals.balance_bytes:
        stages.balance_bytes(layout, brokers.mask(balanced_brokers(assignment, goals, stored, capacity)))
    elif not goals.balance:
        stages.lower_the_fullest(layout, alive if goals.replication else brokers.open)
    return [{number: one.now for number, one in own.items()} for own in by_topic]


def _partitions(
    topic: Topic, items: Mapping[int, Item], storage: Storage, brokers: Brokers, goals: Goals
) -> Iterator[tuple[int, Partition]]:
    if items:
        topic_load = dict(next(iter(items.values())).topic_load)
    else:
        topic_load = brokers.counts(chain.from_iterable(topic.partitions.values()))
    for number in sorted(topic.partitions if goals.balance_bytes else items):
        size = storage.sizes.get((topic.name, number))
        if (item := items.get(number)) is not None:
            assert item.rule is not None
            yield number, Partition(size or 0, item.was, item.now, item.rule.allowed, topic_load)
            continue
        # An offline partition cannot be copied, and Kafka 4.4 refuses to reassign one that stays on a cordoned broker.
        was = brokers.mask(topic.partitions[number])
        if size is not None and topic.leaders.get(number) != -1 and not was & brokers.cordoned:
            yield number, Partition(size, was, was, brokers.open | was, topic_load)
