"""Chooses the brokers of each partition: repairs the sets that must change, and then optimises all that may."""

from collections.abc import Callable, Sequence
from itertools import chain

from yakt.ops.reassign.model import Replicas, Topic
from yakt.ops.reassign.planner.brokers import Brokers, Mask, PlanningError, listed, members
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.racks import RackRule
from yakt.ops.reassign.planner.search import optimise
from yakt.ops.reassign.planner.steps import Item, StepGraph

_SAMPLE = 32
"""The most brokers that are compared for one new replica. The search corrects a poor choice."""


def choose_replicas(
    topics: Sequence[Topic], brokers: Brokers, goals: Goals, on_progress: Callable[[int], None]
) -> list[dict[int, Replicas]]:
    """For each topic, the new replicas of the partitions that change. Replicas that stay keep their order."""
    changed: list[dict[int, Replicas]] = [{} for _ in topics]
    if not (goals.drain or goals.balance or goals.racks or goals.replication):
        return changed
    start = _Start(topics, brokers, goals)
    items = []
    for topic in topics:
        items.append(start.add_topic(topic))
        on_progress(0)
    optimise(start.graph, on_progress)
    for topic, of_topic, new in zip(topics, items, changed, strict=True):
        for number, item in of_topic.items():
            if item.now != item.was:
                kept = (one for one in topic.partitions[number] if item.now & brokers.bit_of[one])
                new[number] = (*kept, *(brokers.ids[one] for one in members(item.now & ~item.was)))
    return changed


class _Start:
    """Builds the assignment from which the search starts: a valid one, with the fewest moves."""

    def __init__(self, topics: Sequence[Topic], brokers: Brokers, goals: Goals) -> None:
        self._brokers, self._goals = brokers, goals
        self._load = brokers.loads(chain.from_iterable(one for topic in topics for one in topic.partitions.values()))
        self.graph = StepGraph(brokers.rack_of, self._load, may_add_moves=goals.balance)
        self._rules: dict[tuple[Mask, int], RackRule] = {}
        self._cursor = 0

    def add_topic(self, topic: Topic) -> dict[int, Item]:
        """Add the partitions that may change to the graph, and return them by number."""
        brokers, goals, items = self._brokers, self._goals, {}
        checks_racks, number_of = goals.balance or goals.racks, brokers.number_of.__getitem__
        topic_load: dict[int, int] = {}
        for number, replicas in sorted(topic.partitions.items()):
            size = goals.replication or len(replicas)
            must_change = size != len(replicas) or not goals.drain.isdisjoint(replicas)
            if not (must_change or checks_racks):
                continue
            topic_load = topic_load or brokers.counts(chain.from_iterable(topic.partitions.values()))
            was, chosen = brokers.mask(replicas), list(map(number_of, replicas))
            if (rule := self._rule(was & brokers.closed, size)) is None:
                raise self._too_few(topic, number, was, size)
            if must_change or (exits := rule.exits(chosen)) is None:
                rule = self._without_cordoned(rule)
                chosen = self._repair(chosen, rule, topic_load)
                now, exits = sum(1 << one for one in chosen), rule.exits(chosen)
                assert exits is not None
            elif (
                goals.balance and not was & brokers.cordoned
            ):  # See `_without_cordoned` for why those stay as they are.
                now = was
            else:
                continue
            item = items[number] = Item(was, now, exits, topic_load, rule)
            self.graph.add(item, chosen)
        return items

    def _rule(self, closed: Mask, size: int) -> RackRule | None:
        """The rule of a partition that may also keep these closed brokers. None if there are too few brokers."""
        if (rule := self._rules.get((closed, size))) is None:
            allowed = self._brokers.open | closed
            if allowed.bit_count() < size:
                return None
            rule = self._rules[closed, size] = RackRule(self._brokers, allowed, size)
        return rule

    def _without_cordoned(self, rule: RackRule) -> RackRule:
        """Kafka 4.4 refuses any reassignment whose new list has a cordoned broker, even one that was there before.

        So a partition with such a replica changes only if it must, and then it leaves that broker too, unless it
        cannot be spread over the racks as well without it.
        """
        if not rule.allowed & self._brokers.cordoned:
            return rule
        other = self._rule(rule.allowed & self._brokers.closed & ~self._brokers.cordoned, rule.size)
        return other if other is not None and other.sum_of_squares == rule.sum_of_squares else rule

    def _repair(self, old: Sequence[int], rule: RackRule, topic_load: dict[int, int]) -> list[int]:
        """A valid set that keeps as many old brokers as possible. Updates the loads."""
        load = self._load

        def fullness(broker: int) -> tuple[int, int]:
            return topic_load.get(broker, 0), load[broker]

        chosen: list[int] = []
        for broker in old[0], *sorted(old[1:], key=fullness):  # Keeping the preferred leader saves an election.
            if rule.additions(chosen) >> broker & 1:
                chosen.append(broker)
            else:
                load[broker] -= 1
                topic_load[broker] -= 1
        while len(chosen) < rule.size:
            broker = min(self._sample(members(rule.additions(chosen)), chosen), key=fullness)
            chosen.append(broker)
            load[broker] += 1
            topic_load[broker] = topic_load.get(broker, 0) + 1
        return chosen

    def _sample(self, candidates: tuple[int, ...], chosen: Sequence[int]) -> list[int]:
        """The next few of the candidates, going round, that are not chosen yet."""
        if (count := _SAMPLE + len(chosen)) < len(candidates):
            self._cursor += count
            first = self._cursor % len(candidates)
            candidates = (candidates[first : first + count] + candidates[:count])[:count]
        return [one for one in candidates if one not in chosen]

    def _too_few(self, topic: Topic, number: int, was: Mask, size: int) -> PlanningError:
        brokers = self._brokers
        allowed = [brokers.ids[one] for one in members(brokers.open | was & brokers.closed)]
        return PlanningError(
            f"{topic.name}:{number} needs {size} brokers, but only {len(allowed)} may have it ({listed(allowed)}); "
            "drained, avoided, fenced and cordoned brokers get no replicas: add a broker, or lower the replication "
            "factor with --replication and --topics"
        )
