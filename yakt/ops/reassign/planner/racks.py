"""The rack rule: which sets of brokers a partition may have.

A set is valid if its replica counts per rack have the smallest possible sum of squares. That is easier to check in
another form. Imagine dealing the replicas to the racks in rounds, where a rack drops out when it has no allowed broker
left. If that takes L rounds, every rack ends with at most L replicas, and with at least L - 1 or all of its allowed
brokers. Only the last round leaves a choice. So the valid sets are exactly those within these two bounds.

For example, take four replicas, and racks with 1, 5 and 5 brokers. L is 2, so the valid counts are 1, 2, 1 and 1, 1, 2.

Sets with such bounds are the bases of a matroid, and the planner relies on two properties of matroids. First, a greedy
choice is optimal: if we go through a partition's old brokers and keep each one that still fits, no valid set keeps more
of them. Second, any valid set can be turned into any other by single exchanges that pass through valid sets only.
"""

from collections import Counter
from collections.abc import Iterable, Mapping

from yakt.ops.reassign.planner.brokers import Brokers, Mask

Exits = Mapping[int, Mask]
"""Maps a rack to the brokers to which a replica in that rack may move. The partition's own brokers are not yet
excluded.
"""


class RackRule:
    """The valid sets of `size` brokers among the `allowed` ones, of which there must be enough.

    Many partitions share one rule, and its answers depend only on the racks of a set, so they are cached.
    """

    def __init__(self, brokers: Brokers, allowed: Mask, size: int) -> None:
        assert size <= allowed.bit_count()
        self.allowed, self.size = allowed, size
        self._rack_of = brokers.rack_of
        self._in_rack = [allowed & mask for mask in brokers.in_rack]
        room = [mask.bit_count() for mask in self._in_rack]
        self._most = next(rounds for rounds in range(1, size + 1) if sum(min(one, rounds) for one in room) >= size)
        self._least = Counter({rack: least for rack, one in enumerate(room) if (least := min(one, self._most - 1))})
        self._exits: dict[tuple[int, ...], Exits | None] = {}
        self._additions: dict[tuple[int, ...], Mask] = {}

    @property
    def sum_of_squares(self) -> int:
        """The sum of the squared replica counts per rack, which is the same for all valid sets."""
        in_last_round = self.size - self._least.total()
        return sum(least**2 for least in self._least.values()) + in_last_round * (2 * self._most - 1)

    def exits(self, chosen: Iterable[int]) -> Exits | None:
        """The single steps from a full set of allowed brokers. None if that set breaks the rule."""
        racks = tuple(sorted(map(self._rack_of.__getitem__, chosen)))
        try:
            return self._exits[racks]
        except KeyError:
            exits = self._exits[racks] = self._find_exits(Counter(racks))
            return exits

    def additions(self, chosen: Iterable[int]) -> Mask:
        """The brokers that can join a part of a valid set, so that it is still a part of one. May include `chosen`."""
        racks = tuple(sorted(map(self._rack_of.__getitem__, chosen)))
        if racks not in self._additions:
            self._additions[racks] = self._find_additions(Counter(racks))
        return self._additions[racks]

    def _find_exits(self, counts: Counter[int]) -> Exits | None:
        if max(counts.values()) > self._most or self._least - counts:
            return None
        # A replica may always move within its rack. It may leave a rack that has more than its lower bound.
        elsewhere = self._not_full(counts)
        return {rack: self._in_rack[rack] | (elsewhere if counts[rack] > self._least[rack] else 0) for rack in counts}

    def _find_additions(self, counts: Counter[int]) -> Mask:
        missing = self._least - counts
        if counts.total() + missing.total() < self.size:
            return self._not_full(counts)
        return sum(self._in_rack[rack] for rack in missing)  # All remaining places are owed to these racks.

    def _not_full(self, counts: Counter[int]) -> Mask:
        return self.allowed - sum(self._in_rack[rack] for rack, count in counts.items() if count == self._most)
