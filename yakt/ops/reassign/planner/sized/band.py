"""Moves replicas until the use of each broker lies within a band, and copies as little as it can.

The *distance* of a broker is the number of bytes by which it is above or below the band. A copied byte can lower the
sum of the distances by at most 2: it leaves a broker above the band, and arrives at one below. Such steps come first.
Next come steps with a partner inside the band, which gain 1 per byte. If small enough replicas exist, these two kinds
reach the band with the fewest bytes possible. Otherwise the search accepts steps that overshoot. Finally it tries
*detours*: a step that makes things worse, followed by the steps that repair the damage. A swap is the simplest detour.
"""

import math
from collections.abc import Callable, Sequence
from functools import partial
from itertools import chain, islice

from yakt.ops.reassign.planner.brokers import members
from yakt.ops.reassign.planner.sized.layout import Layout, Partition, best_for_topics, extra_bytes, level

_LEAST_GAIN = 0.1
"""A change that brings no broker into the band must lower the distance by this fraction of the bytes that it copies."""
_DETOURS_PER_PAIR = 4


class Band:
    """The uses from `low` to `high`, for these brokers. A step may carry a broker `slack` further in than it must."""

    def __init__(self, layout: Layout, brokers: Sequence[int], low: float, high: float, slack: float = 0) -> None:
        self.brokers, self.low, self.high = brokers, low, high
        self._layout, self._slack = layout, slack

    def distance(self, broker: int, change: int = 0) -> float:
        """The bytes by which a broker is outside the band, after it has got `change` more."""
        return max(self._above(broker, self.high) + change, -self._above(broker, self.low) - change, 0)

    def outside(self) -> list[int]:
        """The brokers that are not in the band, the furthest first."""
        return sorted(filter(self.distance, self.brokers), key=self.distance, reverse=True)

    def approach(self, work_limit: int) -> bool:
        """Get as near to the band as possible, and return whether it was reached.

        Detours are tried only until the layout's `work` is `work_limit`.
        """
        self._settle()
        while self._try_detours(work_limit, _LEAST_GAIN):
            pass
        # Detours that gain little for their bytes are kept only if, together, they reach the band.
        length = len(self._layout.history)
        while self._try_detours(work_limit, 0):
            pass
        if self.outside():
            self._layout.undo(length)
        return not self.outside()

    def take_back_needless_moves(self) -> None:
        """Undo the moves that a later, larger one has made unnecessary."""
        layout, brokers = self._layout, set(self.brokers)
        for one, source in layout.new_replicas():
            if source in brokers and self.distance(source, -one.size) <= self.distance(source):
                for target in members(layout.targets(one, one.now, source) & one.was):
                    if target in brokers and self.distance(target, one.size) <= self.distance(target):
                        layout.step(one, source, target)
                        break

    def _above(self, broker: int, use: float) -> float:
        load = self._layout.loads[broker]
        return load.bytes - use * load.capacity

    def _gain(self, size: int, source: int, target: int) -> float:
        before = self.distance(source) + self.distance(target)
        return before - self.distance(source, -size) - self.distance(target, size)

    def _settle(self) -> None:
        """Make single steps. This ends, because each step lowers the total distance by at least half a byte."""
        use = self._layout.uses.__getitem__
        choosers = partial(self._fitting, min), partial(self._fitting, max), self._overshooting
        while self.outside() and sum(level(self.brokers, use, partial(self._try_step, one)) for one in choosers):
            pass

    def _try_step(self, choose: Callable[[int, int], Partition | None], source: int, target: int) -> bool:
        layout = self._layout
        layout.work += 1
        fuller, emptier = layout.uses[source], layout.uses[target]
        can_gain = (fuller > self.high > emptier) or (fuller > self.low > emptier)
        if not can_gain or (chosen := choose(source, target)) is None:
            return False
        layout.step(chosen, source, target)
        return True

    def _fitting(self, combine: Callable[[float, float], float], source: int, target: int) -> Partition | None:
        """A replica whose bytes all help both brokers if `combine` is min, or one of them if it is max."""
        layout = self._layout
        excess = self._above(source, self.high - self._slack) if layout.uses[source] > self.high else 0
        deficit = -self._above(target, self.low + self._slack) if layout.uses[target] < self.low else 0
        most = min(combine(excess, deficit), self._above(source, self.low), -self._above(target, self.high))
        if most < 1 or (largest := next(layout.movable(source, target, 1, most, -1), None)) is None:
            return None
        # Replicas of the `ideal` size would even out bytes and counts together. Drawing from all sizes on its side of
        # the average keeps it near the average, so that a new broker gets a cross-section of the topics.
        giver, taker, mean = layout.loads[source], layout.loads[target], layout.mean((source, target))
        ideal = 2 * self._above(source, mean) / max(giver.count - taker.count, 1)
        if ideal >= largest.size:
            least = largest.size / 2
        elif ideal * giver.count >= giver.bytes:
            least = ideal
        else:
            least, most = 1, ideal
        return best_for_topics(layout.scattered(source, target, least, most), source, target) or largest

    def _overshooting(self, source: int, target: int) -> Partition | None:
        """The smallest replica, if it helps although it is larger than needed."""
        one = next(self._layout.movable(source, target, 1, math.inf), None)
        if one is None or (gain := self._gain(one.size, source, target)) < 0.5:
            return None
        is_final = not (self.distance(source, -one.size) or self.distance(target, one.size))
        return one if is_final or gain >= _LEAST_GAIN * extra_bytes(one, source, target) else None

    def _try_detours(self, work_limit: int, least_gain: float) -> bool:
        """Keep the first detour that is worth its bytes. False if there is none."""
        layout, outside = self._layout, self.outside()
        distance, copied, length = sum(map(self.distance, outside)), layout.copied, len(layout.history)
        for one, source, target in chain.from_iterable(map(self._detours, outside)):
            if layout.work >= work_limit:
                break
            layout.step(one, source, target)
            layout.pinned = one
            self._settle()
            layout.pinned = None
            gain = distance - sum(map(self.distance, self.brokers))
            if gain >= 0.5 and (len(self.outside()) < len(outside) or gain >= least_gain * (layout.copied - copied)):
                return True
            layout.undo(length)
        return False

    def _detours(self, broker: int) -> list[tuple[Partition, int, int]]:
        """First steps that relieve or fill a broker, the smallest first."""
        layout, found = self._layout, []
        gives = layout.uses[broker] > self.high
        for partner in sorted(self.brokers, key=layout.uses.__getitem__, reverse=not gives):
            source, target = (broker, partner) if gives else (partner, broker)
            if partner != broker:
                needed = self.distance(broker)
                enough = islice(layout.movable(source, target, needed, math.inf), _DETOURS_PER_PAIR)
                nearly = islice(layout.movable(source, target, 1, needed, -1), 1)
                largest = islice(layout.movable(source, target, 1, math.inf, -1), 1)
                found += [(one, source, target) for one in dict.fromkeys(chain(enough, nearly, largest))]
        return sorted(found, key=lambda step: step[0].size)
