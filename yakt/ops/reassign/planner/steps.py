"""The graph of possible steps between brokers, and the partitions behind each of its edges.

A step from broker a to broker b costs 1 if it creates a move: a had the partition before the plan, and b did not. It
costs -1 if it takes a move back: a is new to the partition, and b had it. Otherwise it is free.

Keeping the graph exact would be too slow, because each step changes what the other replicas of its partition can do.
So the graph is optimistic. Every possible step is in it, but it may also promise steps that are no longer possible.
That is enough for the proof of optimality: if even the optimistic graph has no improvement, the true one has none.
A false promise is noticed, and removed, when the search tries to use it.
"""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import pairwise

import attrs

from yakt.ops.reassign.planner.brokers import Mask, members
from yakt.ops.reassign.planner.racks import Exits, RackRule

_STRIDE = 1_000_000_007
"""A prime above the length of any list, so that jumps of this size visit a whole list in a scattered order."""
_COMPARISONS = 3_000_000
"""Divided by the number of partitions: how many more candidates than eight are compared for one step."""


@attrs.define(eq=False)
class Item:
    """A partition that may change, with its set of replicas or with its preferred leader."""

    was: Mask
    now: Mask
    exits: Exits
    topic_load: dict[int, int]
    """How many replicas, or leaders, of this topic each broker has. The items of a topic share it."""
    rule: RackRule | None = None
    """Gives the exits after a step. A preferred leader has no rule: its exits are always the partition's replicas."""


@attrs.define
class _Edges:
    """The steps of one cost from one broker."""

    targets: Mask = 0
    to_broker: defaultdict[int, list[Item]] = attrs.Factory(lambda: defaultdict(list))
    """Items with few targets are listed under each: those that go back to an old broker, and preferred leaders."""
    to_any_new: list[Item] = attrs.Factory(list)
    """Items that can go to brokers that are new to them. There are many such brokers, so these are listed once."""


class StepGraph:
    """The items, and the number of replicas or leaders of each broker (`load`), which includes fixed partitions."""

    def __init__(self, rack_of: Sequence[int], load: list[int], *, may_add_moves: bool) -> None:
        self.load = load
        self.costs = (-1, 0, 1) if may_add_moves else (0,)
        """The costs of the steps that may be used."""
        self.steps_made = 0
        self._rack_of = rack_of
        self._edges = [{cost: _Edges() for cost in (-1, 0, 1)} for _ in load]
        self._items = 0
        self._cursor = 0

    def add(self, item: Item, brokers: Iterable[int]) -> None:
        """Let an item take part. `brokers` are the members of `item.now`, which `load` must already count."""
        self._items += 1
        self._enter(item, brokers)

    def targets(self, source: int, cost: int) -> Mask:
        """The brokers that a step of this cost may reach."""
        return self._edges[source][cost].targets

    def cost(self, source: int, target: int) -> int | None:
        """The lowest cost of a step between two brokers, if there may be one."""
        for cost in self.costs:
            if self._edges[source][cost].targets >> target & 1:
                return cost
        return None

    def follow(self, way: Sequence[int], costs: Sequence[int]) -> bool:
        """Make one step between each two neighbours of a path or cycle, at these costs. Makes all steps, or none.

        This method fails if the graph contains a step that is no longer possible, and then corrects the graph. It also
        fails if two steps fall to the same item and together break its rack rule. `search.py` explains why that cannot
        happen with a way that has just been found.
        """
        steps = []
        for (source, target), cost in zip(pairwise(way), costs, strict=True):
            if (item := self._choose(source, target, cost)) is None:
                self._remove_edge(source, target, cost)
                return False
            steps.append((item, source, target))
        after: dict[Item, Mask] = {}
        for item, source, target in steps:
            after[item] = after.get(item, item.now) ^ (1 << source | 1 << target)
        changes = []
        for item, now in after.items():
            if (exits := item.rule.exits(members(now)) if item.rule else item.exits) is None:
                return False
            changes.append((item, now, exits))

        for item, now, exits in changes:
            item.now, item.exits = now, exits
            self._enter(item, members(now))
        for item, source, target in steps:
            item.topic_load[source] -= 1
            item.topic_load[target] = item.topic_load.get(target, 0) + 1
        self.load[way[0]] -= 1
        self.load[way[-1]] += 1
        self.steps_made += len(steps)
        return True

    def _enter(self, item: Item, brokers: Iterable[int]) -> None:
        """Add all steps that the item can make now. Its earlier entries stay, and may be false from now on."""
        was, elsewhere, exits = item.was, ~item.now, item.exits
        for source in brokers:
            by_cost = self._edges[source]
            targets = exits[self._rack_of[source]] & elsewhere
            was_at_source = was >> source & 1
            if few := (targets & was if item.rule else targets):
                for target in members(few):
                    edges = by_cost[was_at_source - (was >> target & 1)]
                    edges.targets |= 1 << target
                    edges.to_broker[target].append(item)
            if many := targets ^ few:
                edges = by_cost[was_at_source]
                edges.targets |= many
                edges.to_any_new.append(item)

    def _choose(self, source: int, target: int, cost: int) -> Item | None:
        """An item that can make this step, or None if there is none.

        Among a sample of the candidates, we take the one whose topic is the most crowded on `source` compared with
        `target`. The sample is scattered, because neighbours in a list are usually of the same topic.
        """
        edges, rack = self._edges[source][cost], self._rack_of[source]
        source_bit, target_bit = 1 << source, 1 << target
        both, position = source_bit | target_bit, self._cursor
        sample = 8 + _COMPARISONS // self._items
        best, best_gain = None, 0
        for candidates in edges.to_broker.get(target, ()), edges.to_any_new:
            count = len(candidates)
            for looked_at in range(count):
                if looked_at >= sample and best is not None:
                    break
                position = (position + _STRIDE) % count
                item = candidates[position]
                if item.now & both == source_bit and item.exits[rack] & target_bit:
                    gain = item.topic_load[source] - item.topic_load.get(target, 0)
                    if best is None or gain > best_gain:
                        best, best_gain = item, gain
        self._cursor += sample * _STRIDE
        return best

    def _remove_edge(self, source: int, target: int, cost: int) -> None:
        """Remove a step that no item can make. One pass over the list also finds most other false promises."""
        edges, rack = self._edges[source][cost], self._rack_of[source]
        edges.to_broker.pop(target, None)
        edges.to_any_new = [item for item in dict.fromkeys(edges.to_any_new) if item.now >> source & 1]
        possible = sum(1 << one for one in edges.to_broker)
        for item in edges.to_any_new:
            possible |= item.exits[rack] & ~item.now
        edges.targets &= possible
