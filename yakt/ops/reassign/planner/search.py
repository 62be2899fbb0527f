"""Improves an assignment until it is optimal, by following paths and cycles in the graph of steps.

A path from a broker with load m to one with load n changes the sum of squares by 2 * (n + 1 - m). So it improves
evenness if m - n is 2 or more. If m - n is 1, the two brokers only swap their loads, and the path improves the
assignment if its steps have a negative cost in total. So does any cycle of negative cost.

The steps of one way can fall to the same partition. Each is valid alone, but could they break the rack rule together?
Suppose that a → b and c → d conflict. In a matroid, the steps a → d and c → b are then possible, and the two pairs have
the same cost, because the cost of a step is a value of its source minus a value of its target. These two steps would
cut the way into a shorter one and a cycle, with the same total cost. So no conflict arises on a path that has the
fewest steps among the cheapest, or on a cycle that has no negative shortcut. The search returns only such ways.
"""

from collections.abc import Callable, Sequence
from itertools import pairwise

from yakt.ops.reassign.planner.brokers import members
from yakt.ops.reassign.planner.steps import StepGraph


def optimise(graph: StepGraph, on_progress: Callable[[int], None]) -> None:
    """Make steps until nothing can be improved. `on_progress` often gets the number of steps so far."""
    # Free steps come first, so that few paid ones have to be taken back later.
    for highest_cost in sorted({0, max(graph.costs)}):
        _level_quickly(graph, highest_cost, on_progress)
    # This loop ends. Each round either improves the assignment, or removes a false edge, and only an improvement
    # can add edges.
    while (way := _find_improvement(graph)) is not None:
        costs = _costs(graph, way)
        assert costs is not None
        least_gap = 1 if sum(costs) < 0 else 2
        # A way is usually open to many partitions, and following it again is much cheaper than another search.
        while (way[0] == way[-1] or graph.load[way[0]] - graph.load[way[-1]] >= least_gap) and graph.follow(way, costs):
            on_progress(graph.steps_made)
        on_progress(graph.steps_made)


def _level_quickly(graph: StepGraph, highest_cost: int, on_progress: Callable[[int], None]) -> None:
    """Make single steps from the fullest broker to the emptiest one that it reaches.

    This does nearly all of the work without a search. The result would be as good without it.
    """
    load, sources = graph.load, list(range(len(graph.load)))
    costs = [cost for cost in graph.costs if cost <= highest_cost]
    while sources:
        source, reached = max(sources, key=load.__getitem__), 0
        for cost in costs:
            reached |= graph.targets(source, cost)
        target = min(members(reached), key=load.__getitem__, default=source)
        if load[source] - load[target] < 2:
            sources.remove(source)
        else:
            step_cost = graph.cost(source, target)
            assert step_cost is not None
            graph.follow((source, target), (step_cost,))
            on_progress(graph.steps_made)


def _find_improvement(graph: StepGraph) -> Sequence[int] | None:
    """The brokers of an improving path, or of a negative cycle with its first broker repeated at the end.

    This is the Bellman-Ford algorithm, started from all brokers at once. To rank evenness above cost, a unit of load
    weighs more than any path can cost. Starting at a broker gains the weight of its load, and ending at one costs the
    weight of its new load. A path improves the assignment exactly if its total is negative.
    """
    load = graph.load
    weight = 2 * len(load)
    distance = [-weight * one for one in load]
    previous: dict[int, int] = {}
    improved: Sequence[int] = range(len(load))
    while improved := _relax(graph, improved, distance, previous):
        # With a negative cycle, distances fall for ever, and sooner or later the way back from a broker runs into it.
        way = _way_to(improved[0], previous)
        if way[0] in way[1:]:
            return _without_shortcuts(graph, way[: way.index(way[0], 1)])
    total, end = min((distance[one] + weight * (load[one] + 1), one) for one in range(len(load)))
    return _way_to(end, previous) if total < 0 else None


def _relax(graph: StepGraph, sources: Sequence[int], distance: list[int], previous: dict[int, int]) -> list[int]:
    """One round of Bellman-Ford: extend the paths to `sources` by one step. Returns the brokers that came closer.

    All offers are computed before any distance changes, so round n finds paths of n steps, and a path with more steps
    wins only if it is cheaper. The best offers go first, so that each target is looked at only once.
    """
    offers = sorted((distance[source] + cost, source, cost) for source in sources for cost in graph.costs)
    improved, offered = [], 0
    for offer, source, cost in offers:
        targets = graph.targets(source, cost) & ~offered
        offered |= targets
        for target in members(targets):
            if offer < distance[target]:
                distance[target], previous[target] = offer, source
                improved.append(target)
    return improved


def _way_to(end: int, previous: dict[int, int]) -> list[int]:
    """The path that ends at a broker. If it comes out of a cycle, it starts with one whole round of that cycle."""
    backwards, seen = [end], set()
    while (last := backwards[-1]) in previous and last not in seen:
        seen.add(last)
        backwards.append(previous[last])
    return backwards[::-1]


def _without_shortcuts(graph: StepGraph, cycle: list[int]) -> list[int]:
    """Cut a negative cycle down until no stretch of it can be closed to another negative cycle by one step."""
    for length in range(2, len(cycle)):
        for start in range(len(cycle)):
            stretch = (cycle + cycle)[start : start + length]
            costs = _costs(graph, [*stretch, stretch[0]])
            if costs is not None and sum(costs) < 0:
                return _without_shortcuts(graph, stretch)
    return [*cycle, cycle[0]]


def _costs(graph: StepGraph, way: Sequence[int]) -> list[int] | None:
    """The cost of each step of a way. None if the graph lacks one of them."""
    costs = [cost for source, target in pairwise(way) if (cost := graph.cost(source, target)) is not None]
    return costs if len(costs) == len(way) - 1 else None
