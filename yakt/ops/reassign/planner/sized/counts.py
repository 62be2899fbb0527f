"""Evens out the numbers of replicas with the smallest replicas, which hardly change the uses."""

from collections.abc import Mapping

from yakt.ops.reassign.planner.sized.layout import Layout, best_for_topics, level


def even_out_counts(layout: Layout, bounds: Mapping[int, tuple[float, float]], spare_bytes: float) -> None:
    """Keep the use of each of these brokers within its bounds, and copy at most `spare_bytes` more."""
    copied_max = layout.copied + spare_bytes

    def try_step(source: int, target: int) -> bool:
        giver, taker = layout.loads[source], layout.loads[target]
        if (gap := giver.count - taker.count) < 2:
            return False
        most = min(
            giver.bytes - bounds[source][0] * giver.capacity,
            bounds[target][1] * taker.capacity - taker.bytes,
            copied_max - layout.copied,
        )
        if (smallest := next(layout.movable(source, target, 0, max(most, 0)), None)) is None:
            return False
        # The very smallest replicas are usually of one topic. Any size will do that leaves enough for later steps.
        affordable = min(most / gap, (copied_max - layout.copied) / (gap * len(bounds)))
        chosen = best_for_topics(layout.scattered(source, target, 0, max(affordable, smallest.size)), source, target)
        layout.step(chosen or smallest, source, target)
        return True

    while level(list(bounds), lambda broker: layout.loads[broker].count, try_step):
        pass
