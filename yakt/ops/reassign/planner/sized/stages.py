"""The order in which the heuristics run for each kind of goal, and the bounds that they get."""

import math
from bisect import bisect_left, insort
from collections.abc import Sequence

from yakt.ops.reassign.planner.brokers import Mask, members
from yakt.ops.reassign.planner.sized import exhaustive
from yakt.ops.reassign.planner.sized.band import Band
from yakt.ops.reassign.planner.sized.capacity import TOLERANCE
from yakt.ops.reassign.planner.sized.counts import even_out_counts
from yakt.ops.reassign.planner.sized.layout import Layout

_WORK = 900_000
"""The budget of each open-ended search, shared among all brokers. It amounts to a second or two."""
_STEP = 0.01
"""The fraction by which the highest use is lowered at a time, and which even replica counts may cost."""
_MARGIN = 0.005
"""How far inside its tolerance `--balance-bytes` aims at most. That leaves some room for evening out the counts."""
_WASTEFUL = 1.1
"""If single steps have copied this many times the lower bound, the exhaustive search looks for a cheaper plan."""
_SPARE = 0.05
"""The fraction of its bytes that `--balance-bytes` copies in addition, to even out replica counts."""


def place_new_replicas(layout: Layout, brokers: Mask) -> None:
    """Put each replica that must be copied on the broker whose use is then lowest, the largest replica first."""
    new, uses = layout.new_replicas(), layout.uses
    for partition, broker in new:
        layout.discharge(partition, broker)
    by_use = sorted((uses[one], one) for one in members(brokers))
    largest = max((layout.loads[one].capacity for one in members(brokers)), default=1)
    for partition, broker in new:
        target = broker
        if partition.size or not layout.has_room(partition, broker):  # Empty replicas are placed best by count.
            options, lowest = layout.targets(partition, partition.now, broker) & ~partition.was | 1 << broker, math.inf
            for use, one in by_use:
                if use + partition.size / largest >= lowest:
                    break  # No fuller broker can end lower, even with the largest capacity.
                if options >> one & 1 and layout.has_room(partition, one):
                    lowest, target = min((lowest, target), (use + partition.size / layout.loads[one].capacity, one))
            layout.relocate(partition, broker, target)
        del by_use[bisect_left(by_use, (uses[target], target))]
        layout.charge(partition, target)
        insort(by_use, (uses[target], target))
    _repack_overfull(layout, brokers)


def lower_the_fullest(layout: Layout, brokers: Mask) -> None:
    """Lower the highest use without adding a move, and then even out the replica counts."""
    for group in layout.groups(brokers):
        mean, limit = layout.mean(group), _limit(layout, group)
        while (high := _highest(layout, group) * (1 - _STEP)) > mean and Band(layout, group, 0, high).approach(limit):
            pass
        limit = _limit(layout, group)
        while (high := _highest(layout, group) * (1 - _STEP)) > mean:
            if not exhaustive.search(layout, Band(layout, group, 0, high), limit, math.inf):
                break
        margin = _STEP * mean
        bounds = {one: (layout.uses[one] - margin, layout.uses[one] + margin) for one in group}
        even_out_counts(
            layout, {one: (min(low, mean), max(high, mean)) for one, (low, high) in bounds.items()}, math.inf
        )


def avoid_full_disks(layout: Layout, brokers: Mask) -> None:
    """Redirect or take back the moves of `--balance` that have no room, and make up for them with small replicas."""
    for partition, broker in layout.new_replicas():
        if layout.is_overfull(partition, broker):
            options = members(layout.targets(partition, partition.now, broker))
            if with_room := [one for one in options if layout.has_room(partition, one)]:
                layout.step(partition, broker, min(with_room, key=lambda one: layout.loads[one].count))
    _repack_overfull(layout, brokers)
    for group in layout.groups(brokers):
        even_out_counts(layout, dict.fromkeys(group, (0, math.inf)), math.inf)


def balance_bytes(layout: Layout, brokers: Mask) -> None:
    """Bring these brokers within the tolerance of their mean use, or else as near to one another as they can get."""
    if not brokers or not (mean := layout.mean(members(brokers))):
        return
    for group in layout.groups(brokers):
        centres = _balance_group(layout, group, mean)
        bounds = {}
        for broker in group:
            use, centre = layout.uses[broker], centres[broker]
            low, high = centre * (1 - TOLERANCE * 0.99), centre * (1 + TOLERANCE * 0.99)
            is_far = abs(use - centre) > TOLERANCE * centre
            bounds[broker] = (use - _STEP * mean, use + _STEP * mean) if is_far else (low, high)
        if copied := sum(one.size for one, broker in layout.new_replicas() if broker in bounds):
            even_out_counts(layout, bounds, _SPARE * copied)


def _balance_group(layout: Layout, group: Sequence[int], mean: float) -> dict[int, float]:
    """Balance brokers among which replicas can move. Returns the use at which each of them has aimed in the end.

    A partition that is larger than a broker's share leaves less for the other brokers, and the rack rule can hold a
    whole rack above or below the mean. The brokers concerned are then balanced around a mean of their own.
    """
    centre = _centre(layout, group, mean)
    centres = dict.fromkeys(group, centre)
    if _reach(layout, group, centre):
        return centres
    share = centre * (1 + TOLERANCE)
    rest = tuple(one for one in group if layout.largest(one) <= share * layout.loads[one].capacity)
    for part in filter(None, dict.fromkeys([rest, *layout.racks(sum(1 << one for one in rest))])):
        if (own := _centre(layout, part, centres[part[0]])) != centres[part[0]]:
            centres.update(dict.fromkeys(part, own))
            _reach(layout, part, own)
    return centres


def _centre(layout: Layout, group: Sequence[int], wanted: float) -> float:
    """The wanted use if the group's bytes allow all its brokers to be near that, and otherwise the group's mean."""
    own = layout.mean(group)
    return wanted if abs(own - wanted) <= TOLERANCE * wanted else own


def _reach(layout: Layout, group: Sequence[int], centre: float) -> bool:
    """Bring a group within the tolerance of a use. Returns whether that has succeeded."""
    tolerated = Band(layout, group, centre * (1 - TOLERANCE), centre * (1 + TOLERANCE))
    if not tolerated.outside():
        return True
    before = layout.copied
    least = max(
        sum(tolerated.distance(one) for one in group if (layout.uses[one] > centre) is side) for side in (True, False)
    )
    # The margin inside the tolerance must stay small compared with what has to be copied anyway.
    margin = min(_MARGIN * centre, _SPARE * least / sum(layout.loads[one].capacity for one in tolerated.outside()))
    aimed = Band(layout, group, tolerated.low + margin, tolerated.high - margin, margin / 2)
    if aimed.approach(0):
        aimed.take_back_needless_moves()
    else:
        tolerated.approach(_limit(layout, group))
        tolerated.take_back_needless_moves()
    if tolerated.outside():
        exhaustive.search(layout, tolerated, _limit(layout, group), math.inf)
    elif layout.copied - before > _WASTEFUL * least:
        exhaustive.search(layout, tolerated, _limit(layout, group), layout.copied)
    return not tolerated.outside()


def _repack_overfull(layout: Layout, brokers: Mask) -> None:
    """If a replica has found no room, look for another combination in which all do."""
    overfull = {broker for one, broker in layout.new_replicas() if layout.is_overfull(one, broker)}
    for group in layout.groups(brokers):
        if overfull.intersection(group):
            exhaustive.search(layout, Band(layout, group, 0, math.inf), _limit(layout, group), math.inf)


def _highest(layout: Layout, group: Sequence[int]) -> float:
    return max(layout.uses[one] for one in group)


def _limit(layout: Layout, group: Sequence[int]) -> int:
    return layout.work + _WORK * len(group) // len(layout.loads)
