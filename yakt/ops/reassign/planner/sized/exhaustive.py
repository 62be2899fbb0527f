"""A branch-and-bound search over the placements of the largest partitions, while all others stay where they are.

With only a few replicas on each broker, reaching a band is a puzzle that may need several steps at once, none of which
helps alone. Small puzzles are searched completely. For larger ones, the search stops when its budget is spent.
"""

from collections.abc import Sequence
from itertools import accumulate, islice
from typing import NamedTuple

from yakt.ops.reassign.planner.brokers import Mask, members
from yakt.ops.reassign.planner.sized.band import Band
from yakt.ops.reassign.planner.sized.layout import Layout, Partition

PARTITIONS_MAX, PLACEMENTS_MAX = 40, 200


class _Placement(NamedTuple):
    """A possible set of brokers for a partition. `brokers` and `new` have only those that take part in the search."""

    now: Mask
    brokers: Sequence[int]
    new: Sequence[int]


def search(layout: Layout, band: Band, work_limit: int, copied_max: float) -> bool:
    """Look for the placement within the band and the disks' room that copies least, and less than `copied_max`.

    Applies it and returns True if one is found before the layout's `work` is `work_limit`.
    """
    group = sum(1 << one for one in band.brokers)
    candidates = (one for one in reversed(layout.partitions) if one.size and one.now & group)
    partitions = list(islice(candidates, PARTITIONS_MAX))
    for one in partitions:
        for broker in members(one.now & group):
            layout.discharge(one, broker)
    found = []
    if partitions and all(layout.uses[one] <= band.high for one in band.brokers):
        found = _Search(layout, band, partitions, group, work_limit, copied_max).run()
    for one, now in zip(partitions, found or [one.now for one in partitions], strict=True):
        # Old brokers are paired with old ones, so that no intermediate set has more moves than the plan may have.
        leaving, joining = (
            members(mask & one.was) + members(mask & ~one.was) for mask in (one.now & ~now, now & ~one.now)
        )
        for source, target in zip(leaving, joining, strict=True):
            layout.relocate(one, source, target)
        for broker in members(now & group):
            layout.charge(one, broker)
    return bool(found)


def _placements(layout: Layout, partition: Partition, group: Mask) -> list[_Placement]:
    """The sets that steps within the group can reach."""
    found, known = [partition.now], {partition.now}
    for now in found:
        for source in members(now & group):
            for target in members(layout.targets(partition, now, source) & group):
                layout.work += 1
                if (other := now ^ (1 << source | 1 << target)) not in known:
                    known.add(other)
                    found.append(other)
        if len(found) >= PLACEMENTS_MAX:
            break
    return [_Placement(now, members(now & group), members(now & group & ~partition.was)) for now in found]


class _Search:
    """A depth-first search that places one partition on each level. The partitions are not charged to the group."""

    def __init__(
        self, layout: Layout, band: Band, partitions: list[Partition], group: Mask, work_limit: int, copied_max: float
    ) -> None:
        self._layout, self._band, self._partitions = layout, band, partitions
        self._work_limit, self._copied_max = work_limit, copied_max
        self._placements = [_placements(layout, one, group) for one in partitions]
        self._unplaced = [0, *accumulate(one.size * (one.now & group).bit_count() for one in partitions[::-1])][::-1]
        """For each level, the bytes of that partition and of all after it."""
        self._staying = [[0] * len(layout.loads)]
        """For each level, how many of the unplaced bytes each broker could get without a copy."""
        for one in reversed(partitions):
            self._staying.insert(0, [size + one.size * (one.was >> n & 1) for n, size in enumerate(self._staying[0])])
        self._least = [band.low * load.capacity for load in layout.loads]
        self._most = [band.high * load.capacity for load in layout.loads]
        self._best: list[Mask] = []

    def run(self) -> list[Mask]:
        """The brokers of each partition, or an empty list."""
        self._descend([])
        return self._best

    def _descend(self, chosen: list[Mask]) -> None:
        layout, depth = self._layout, len(chosen)
        if not self._is_promising(depth):
            return
        if depth == len(self._partitions):
            self._best, self._copied_max = chosen, layout.copied
            return
        partition, staying = self._partitions[depth], self._staying[depth + 1]
        outlook = {
            one: (load.bytes + staying[one] + partition.size) / load.capacity
            for one in self._band.brokers
            if (load := layout.loads[one]).bytes + partition.size <= self._most[one] and layout.has_room(partition, one)
        }
        possible = [one for one in self._placements[depth] if all(map(outlook.__contains__, one.brokers))]
        layout.work += len(self._placements[depth])
        for placement in sorted(possible, key=lambda one: (len(one.new), sum(map(outlook.__getitem__, one.brokers)))):
            if layout.work >= self._work_limit or (self._best and not layout.may_add_moves):
                return
            for broker in placement.brokers:
                layout.charge(partition, broker)
            self._descend([*chosen, placement.now])
            for broker in placement.brokers:
                layout.discharge(partition, broker)

    def _is_promising(self, depth: int) -> bool:
        """Whether the band could still be reached cheaply enough if the remaining partitions could be cut to pieces."""
        layout, staying, smallest = self._layout, self._staying[depth], self._partitions[-1].size
        layout.work += len(self._band.brokers)
        missing = space = to_fill = kept = 0.0
        for broker in self._band.brokers:
            held = layout.loads[broker].bytes
            if (lack := self._least[broker] - held) > 0:
                missing += max(lack, smallest)
                to_fill += max(lack - staying[broker], 0)
            if (free := self._most[broker] - held) >= smallest:
                space += free
                kept += min(free, staying[broker])
        unplaced = self._unplaced[depth]
        return missing <= unplaced <= space and layout.copied + max(to_fill, unplaced - kept) < self._copied_max
