"""Evens out the numbers of replicas with the smallest replicas, which hardly change the uses."""

from collections.abc import Mapping

from yakt.ops.reassign.planner.sized.layout import Layout, best_for_topics, level

_FAR_APART = 0.1
"""Counts that differ by this fraction are worth an exchange of replicas."""


def even_out_counts(layout: Layout, bounds: Mapping[int, tuple[float, float]], spare_bytes: float) -> None:
    """Keep the use of each of these brokers within its bounds, and copy at most `spare_bytes` more."""
    loads, copied_max = layout.loads, layout.copied + spare_bytes

    def transferable(source: int, target: int) -> float:
        giver, taker = loads[source], loads[target]
        return min(giver.bytes - bounds[source][0] * giver.capacity, bounds[target][1] * taker.capacity - taker.bytes)

    def try_step(source: int, target: int) -> bool:
        if (gap := loads[source].count - loads[target].count) < 2:
            return False
        most = min(transferable(source, target), copied_max - layout.copied)
        if (smallest := next(layout.movable(source, target, 0, max(most, 0)), None)) is None:
            return False
        # The very smallest replicas are usually of one topic. Any size will do that leaves enough for later steps.
        affordable = min(most / gap, (copied_max - layout.copied) / (gap * len(bounds)))
        chosen = best_for_topics(layout.scattered(source, target, 0, max(affordable, smallest.size)), source, target)
        layout.step(chosen or smallest, source, target)
        return True

    def try_exchange(crowded: int, sparse: int) -> bool:
        """A broker at its lower bound cannot give anything. Give it one larger replica for many small ones."""
        if (gap := loads[crowded].count - loads[sparse].count) < max(4, _FAR_APART * loads[crowded].count):
            return False
        if (large := next(layout.movable(sparse, crowded, 1, transferable(sparse, crowded), -1), None)) is None:
            return False
        length = len(layout.history)
        layout.step(large, sparse, crowded)
        for one in list(layout.movable(crowded, sparse, 0, large.size / 2)):
            if loads[crowded].count - loads[sparse].count < 2 or one.size > transferable(crowded, sparse):
                break
            if one.was >> sparse & 1:  # Taking moves back pays for the new one.
                layout.step(one, crowded, sparse)
        if loads[crowded].count - loads[sparse].count < gap and layout.copied <= copied_max:
            return True
        layout.undo(length)
        return False

    while any(level(list(bounds), lambda broker: loads[broker].count, attempt) for attempt in (try_step, try_exchange)):
        pass
