"""Where the replicas are during planning, indexed by size, with the bytes and the free space of each broker."""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice

import attrs

from yakt.ops.reassign.planner.brokers import Brokers, Mask, members

SAMPLE = 8
"""How many equally suitable replicas are compared by their topics."""
_STRIDE = 1_000_000_007
"""A prime above the length of any list, so that jumps of this size visit a whole list in a scattered order."""


@attrs.define(eq=False)
class Partition:
    """A partition that may change. `topic_load` counts its topic's replicas by broker, and is shared."""

    size: int
    was: Mask
    now: Mask
    allowed: Mask
    topic_load: dict[int, int]
    rank: int = 0
    """The position among all partitions, by size."""
    may_change_racks: bool = False


@attrs.define
class Load:
    """One broker. `rooms` has the bytes that each of its usable log directories can still take.

    Replicas that leave the broker add nothing to `rooms`. A plan that stays within them can thus run in any order.
    """

    capacity: int
    bytes: int
    count: int
    rooms: list[int]


class Layout:
    """The partitions and the loads. The `loads` that are passed in describe the cluster before the plan."""

    def __init__(
        self,
        brokers: Brokers,
        partitions: Iterable[Partition],
        loads: Sequence[Load],
        on_progress: Callable[[int], None],
        *,
        may_add_moves: bool,
    ) -> None:
        self.loads = loads
        self.uses = [load.bytes / load.capacity for load in loads]
        self.partitions = sorted(partitions, key=lambda one: one.size)
        self.copied = 0
        """The bytes of all new replicas."""
        self.work = 0
        """How many candidates have been looked at. Searches measure their budgets with this."""
        self.history: list[tuple[Partition, int, int]] = []
        self.pinned: Partition | None = None
        """A partition that `movable` leaves out for the moment."""
        self._on_progress = on_progress
        self.may_add_moves = may_add_moves
        self._racks = brokers.in_rack
        self._rack_mates = [brokers.in_rack[rack] for rack in brokers.rack_of]
        self._sizes = [one.size for one in self.partitions]
        self._ranks: list[list[int]] = [[] for _ in loads]
        """For each broker, the sorted ranks of the partitions that may leave it."""
        self._ranks_across: list[list[int]] = [[] for _ in loads]
        """The entries of `_ranks` that may change racks. Usually there are none, and a search would be slow."""
        self._directories: dict[tuple[int, int], int] = {}
        """The index in `rooms` of each new replica, by rank and broker."""
        for rank, one in enumerate(self.partitions):
            one.rank = rank
            holders = members(one.now)
            one.may_change_racks = any(self.targets(one, one.now, at) & ~self._rack_mates[at] for at in holders)
            for broker in holders:
                for ranks in self._indexes(one, broker):
                    ranks.append(rank)
        for one in reversed(self.partitions):
            for broker in members(one.was ^ one.now):
                (self.charge if one.now >> broker & 1 else self.discharge)(one, broker)

    def groups(self, brokers: Mask) -> list[Sequence[int]]:
        """Split the brokers into sets between which no replica can move."""
        if any(one.may_change_racks for one in self.partitions):
            return [members(brokers)] if brokers else []
        return self.racks(brokers)

    def racks(self, brokers: Mask) -> list[Sequence[int]]:
        """Group the brokers by rack."""
        return [members(brokers & rack) for rack in self._racks if brokers & rack]

    def mean(self, brokers: Sequence[int]) -> float:
        """The use that these brokers would have if they were even."""
        return sum(self.loads[one].bytes for one in brokers) / sum(self.loads[one].capacity for one in brokers)

    def largest(self, broker: int) -> int:
        """The size of the largest replica that may leave a broker."""
        return self._sizes[self._ranks[broker][-1]] if self._ranks[broker] else 0

    def targets(self, partition: Partition, now: Mask, source: int) -> Mask:
        """Where the replica on `source` may go if the partition is on `now`, apart from disk space.

        It may stay in its rack, or go to one with fewer replicas of the partition. That keeps a valid set valid, and
        makes no other set worse.
        """
        found = self._rack_mates[source]
        here = (now & found).bit_count()
        for rack in self._racks:
            if (now & rack).bit_count() < here:
                found |= rack
        if not self.may_add_moves:
            found &= partition.was if partition.was >> source & 1 else ~partition.was
        return found & partition.allowed & ~now

    def has_room(self, partition: Partition, broker: int) -> bool:
        """Whether a broker has the partition already, or has a disk that can take it."""
        return bool(partition.was >> broker & 1) or partition.size <= max(self.loads[broker].rooms)

    def is_overfull(self, partition: Partition, broker: int) -> bool:
        """Whether a new replica is on a disk that gets more than it has room for."""
        return self.loads[broker].rooms[self._directories[partition.rank, broker]] < 0

    def movable(self, source: int, target: int, least: float, most: float, stride: int = 1) -> Iterator[Partition]:
        """The partitions within these sizes that can step from `source` to `target`. A step invalidates the iterator.

        The smallest comes first if `stride` is 1, and the largest if it is -1.
        """
        ranks = (self._ranks if self._rack_mates[source] >> target & 1 else self._ranks_across)[source]
        first = bisect_left(ranks, bisect_left(self._sizes, least))
        count = bisect_left(ranks, bisect_right(self._sizes, most)) - first
        start = 0 if stride == 1 else -1 if stride == -1 else self.work * stride
        room, bit = max(self.loads[target].rooms), 1 << target
        self.work += 1
        for step in range(count):
            one = self.partitions[ranks[first + (start + step * stride) % count]]
            self.work += 1
            is_possible = (one.size <= room or one.was & bit) and one is not self.pinned
            if is_possible and self.targets(one, one.now, source) & bit:
                yield one

    def scattered(self, source: int, target: int, least: float, most: float) -> Iterator[Partition]:
        """Like `movable`, but in an order that has nothing to do with size."""
        return self.movable(source, target, least, most, _STRIDE)

    def step(self, partition: Partition, source: int, target: int) -> None:
        """Move one replica."""
        self.discharge(partition, source)
        self.relocate(partition, source, target)
        self.charge(partition, target)
        self.history.append((partition, source, target))
        self._on_progress(len(self.history))

    def undo(self, length: int) -> None:
        """Take steps back until `history` has this length."""
        for partition, source, target in reversed(self.history[length:]):
            self.step(partition, target, source)
        del self.history[length:]

    def relocate(self, partition: Partition, source: int, target: int) -> None:
        """Move a replica that is not charged to any broker."""
        for ranks in self._indexes(partition, source):
            del ranks[bisect_left(ranks, partition.rank)]
        for ranks in self._indexes(partition, target):
            insort(ranks, partition.rank)
        partition.now = partition.now & ~(1 << source) | 1 << target
        partition.topic_load[source] -= 1
        partition.topic_load[target] = partition.topic_load.get(target, 0) + 1

    def charge(self, partition: Partition, broker: int) -> None:
        """Add a replica to a broker's load. A new one goes to the directory with the most room, as in `apply`."""
        load = self.loads[broker]
        load.bytes += partition.size
        load.count += 1
        self.uses[broker] = load.bytes / load.capacity
        if not partition.was >> broker & 1:
            directory = self._directories[partition.rank, broker] = load.rooms.index(max(load.rooms))
            load.rooms[directory] -= partition.size
            self.copied += partition.size

    def discharge(self, partition: Partition, broker: int) -> None:
        """Subtract a replica from a broker's load."""
        load = self.loads[broker]
        load.bytes -= partition.size
        load.count -= 1
        self.uses[broker] = load.bytes / load.capacity
        if not partition.was >> broker & 1:
            load.rooms[self._directories.pop((partition.rank, broker))] += partition.size
            self.copied -= partition.size

    def new_replicas(self) -> list[tuple[Partition, int]]:
        """The replicas that are copied, with their brokers, the largest first."""
        return [(self.partitions[rank], broker) for rank, broker in sorted(self._directories, reverse=True)]

    def _indexes(self, partition: Partition, broker: int) -> Sequence[list[int]]:
        # Without adding a move, an old replica can only change places with another old one that the plan drops.
        was = partition.was
        if not self.may_add_moves and was >> broker & 1 and not was & partition.allowed & ~partition.now:
            return ()
        own = self._ranks[broker]
        return (own, self._ranks_across[broker]) if partition.may_change_racks else (own,)


def extra_bytes(partition: Partition, source: int, target: int) -> int:
    """How many more bytes the plan copies after a step. Negative if the step takes a move back."""
    return partition.size * ((partition.was >> source & 1) - (partition.was >> target & 1))


def best_for_topics(candidates: Iterable[Partition], source: int, target: int) -> Partition | None:
    """Among the first candidates, one that moves anyway, and then one whose topic is most crowded on `source`."""

    def merit(one: Partition) -> tuple[int, int]:
        saved_moves = (one.was >> target & 1) - (one.was >> source & 1)
        return saved_moves, one.topic_load[source] - one.topic_load.get(target, 0)

    return max(islice(candidates, SAMPLE), key=merit, default=None)


def level(brokers: Sequence[int], height: Callable[[int], float], try_step: Callable[[int, int], bool]) -> bool:
    """Try steps from the highest broker to the lowest ones, until each pair has failed once. True if any was made."""
    untried, has_stepped = {one: list(brokers) for one in brokers}, False
    while untried:
        source = max(untried, key=height)
        targets = untried[source]
        targets.sort(key=height, reverse=True)
        while targets and height(targets[-1]) < height(source):
            if try_step(source, targets[-1]):
                has_stepped = True
                break
            targets.pop()
        else:
            del untried[source]
    return has_stepped
