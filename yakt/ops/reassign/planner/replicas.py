"""Chooses the brokers of each partition: repairs the sets that must change, and then optimises all that may."""

from collections.abc import Callable, Sequence
from itertools import chain

from yakt.ops.reassign.model import Topic
from yakt.ops.reassign.planner.brokers import Brokers, Mask, PlanningError, listed, members
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.health import stale_replicas
from yakt.ops.reassign.planner.racks import RackRule
from yakt.ops.reassign.planner.search import optimise
from yakt.ops.reassign.planner.steps import Item, StepGraph

_SAMPLE = 32
"""The most brokers that are compared for one new replica. The search corrects a poor choice."""


def choose_replicas(
    topics: Sequence[Topic], brokers: Brokers, goals: Goals, on_progress: Callable[[int], None]
) -> list[dict[int, Item]]:
    """For each topic, the partitions that may change, with the brokers that are optimal by replica counts."""
    if not (goals.drain or goals.balance or goals.racks or goals.replication):
        return [{} for _ in topics]
    start = _Start(topics, brokers, goals)
    items = []
    for topic in topics:
        items.append(start.add_topic(topic))
        on_progress(0)
    optimise(start.graph, on_progress)
    return items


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
            # An offline partition cannot be copied, so `apply` would wait for it.
            if not (must_change or (checks_racks and topic.leaders.get(number) != -1)):
                continue
            topic_load = topic_load or brokers.counts(chain.from_iterable(topic.partitions.values()))
            was, chosen = brokers.mask(replicas), list(map(number_of, replicas))
            if (rule := self._rule(brokers.open | was & brokers.closed, size)) is None:
                raise self._too_few(topic, number, was, size)
            if must_change or (exits := rule.exits(chosen)) is None:
                stale = stale_replicas(topic, number, brokers)
                if size < len(replicas):
                    # Kafka lowers a replication factor only once all replicas that stay are in sync.
                    rule = self._without(rule, stale)
                rule = self._without_cordoned(rule)
                chosen = self._repair(chosen, stale, rule, topic_load)
                now = sum(1 << one for one in chosen)
                rule = self._without(rule, stale & ~now)  # The search must not swap a dropped stale replica back in.
                exits = rule.exits(chosen)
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

    def _rule(self, allowed: Mask, size: int) -> RackRule | None:
        """The rule of a partition that may be on these brokers. None if they are too few."""
        if (rule := self._rules.get((allowed, size))) is None:
            if allowed.bit_count() < size:
                return None
            rule = self._rules[allowed, size] = RackRule(self._brokers, allowed, size)
        return rule

    def _without(self, rule: RackRule, unwanted: Mask) -> RackRule:
        """The rule without as many of these brokers as can be spared, beginning with those that are down."""
        for broker in members(unwanted & self._brokers.fenced) + members(unwanted & ~self._brokers.fenced):
            rule = self._rule(rule.allowed & ~(1 << broker), rule.size) or rule
        return rule

    def _without_cordoned(self, rule: RackRule) -> RackRule:
        """Kafka 4.4 refuses any reassignment whose new list has a cordoned broker, even one that was there before.

        So a partition with such a replica changes only if it must, and then it leaves that broker too, unless it
        cannot be spread over the racks as well without it.
        """
        if not rule.allowed & self._brokers.cordoned:
            return rule
        other = self._rule(rule.allowed & ~self._brokers.cordoned, rule.size)
        return other if other is not None and other.sum_of_squares == rule.sum_of_squares else rule

    def _repair(self, old: Sequence[int], stale: Mask, rule: RackRule, topic_load: dict[int, int]) -> list[int]:
        """A valid set that keeps as many old brokers as possible, and prefers those in sync. Updates the loads."""
        load = self._load

        def fullness(broker: int) -> tuple[int, int]:
            return topic_load.get(broker, 0), load[broker]

        chosen: list[int] = []
        by_preference = [old[0], *sorted(old[1:], key=fullness)]  # Keeping the preferred leader saves an election.
        for broker in sorted(by_preference, key=lambda one: stale >> one & 1):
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
