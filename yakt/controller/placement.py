"""Chooses the replicas of new partitions as Kafka's StripedReplicaPlacer: spread over racks, brokers and leaders."""

from collections.abc import Callable, Iterable, MutableSequence, Sequence
from typing import Protocol, TypeVar

from yakt.metadata import errors
from yakt.metadata.rows import BrokerRow

T = TypeVar("T")
Random = Callable[[], float]
"""Returns a number in [0, 1)."""


class UsableBroker(Protocol):
    """A broker that may be given replicas. Brokers whose `rack` is None count as one rack."""

    @property
    def id(self) -> int: ...
    @property
    def rack(self) -> str | None: ...
    @property
    def fenced(self) -> bool: ...


class Racks:
    """The ids of brokers, by their racks. `brokers` are in the order of their ids."""

    def __init__(self, brokers: Sequence[UsableBroker]) -> None:
        self.ids = [broker.id for broker in brokers]
        by_rack: dict[str | None, tuple[list[int], list[int]]] = {}
        for broker in brokers:
            unfenced, fenced = by_rack.setdefault(broker.rack, ([], []))
            (fenced if broker.fenced else unfenced).append(broker.id)
        self.members = [by_rack[name] for name in sorted(by_rack, key=lambda name: (name is not None, name or ""))]
        """For each rack, its unfenced and its fenced brokers."""
        self.unfenced_count = sum(len(unfenced) for unfenced, _ in self.members)


class UsableBrokers:
    """Finds the brokers that new replicas may be placed on: fenced ones too, but none that is shutting down, or whose
    log directories are all cordoned. They are sorted into racks again only after a broker has changed."""

    def __init__(self) -> None:
        self._registered: list[BrokerRow] = []
        self._racks = Racks(())
        self._cordoned: list[int] = []

    def find(self, registered: Iterable[BrokerRow], replication: int) -> Racks:
        """Those of all brokers, which are given by id. Raises RefusedError if cordons leave too few."""
        rows = list(registered)
        if rows != self._registered:
            running = [row for row in rows if not row.shutting_down]
            self._registered = rows
            self._racks = Racks([row for row in running if not row.is_cordoned])
            self._cordoned = [row.id for row in running if row.is_cordoned]
        usable = len(self._racks.ids)
        if usable < replication <= usable + len(self._cordoned):
            raise errors.brokers_cordoned(replication, usable, self._cordoned)
        return self._racks


class _Rack:
    """The brokers of one rack. Each partition takes them in turn, the unfenced ones first, and none of them twice.

    Which broker is the first moves on by one with each partition.
    """

    __slots__ = ("fenced", "fenced_start", "taken", "unfenced", "unfenced_start")

    def __init__(self, unfenced: list[int], fenced: list[int], random: Random) -> None:
        self.unfenced, self.fenced = unfenced.copy(), fenced.copy()  # they are shuffled
        self.unfenced_start = int(random() * len(self.unfenced)) if self.unfenced else 0
        self.fenced_start = int(random() * len(self.fenced)) if self.fenced else 0
        self.taken = 0

    def take(self) -> int | None:
        """The rack's next broker for the present partition; None if it has no other."""
        place, ids, start = self.taken, self.unfenced, self.unfenced_start
        if place >= len(ids):
            place, ids, start = place - len(ids), self.fenced, self.fenced_start
            if place >= len(ids):
                return None
        self.taken += 1
        return ids[(start + place) % len(ids)]

    def begin_partition(self) -> None:
        self.taken = 0
        self.unfenced_start += 1
        self.fenced_start += 1


def _shuffle(values: MutableSequence[T], random: Random) -> None:
    for last in range(len(values) - 1, 0, -1):
        other = int(random() * (last + 1))
        values[last], values[other] = values[other], values[last]


def place(brokers: Racks, partitions: int, replication: int, random: Random) -> list[tuple[int, ...]]:
    """The replicas of `partitions` new partitions, `replication` for each. The first of each is on an unfenced broker.

    Raises RefusedError (INVALID_REPLICATION_FACTOR) if there are too few brokers, or if all are fenced.
    """
    if replication < 1:
        raise errors.invalid_replication_factor(replication)
    if replication > len(brokers.ids):
        raise errors.too_few_brokers(replication, len(brokers.ids))
    unfenced_count = brokers.unfenced_count
    if not unfenced_count:
        raise errors.all_brokers_fenced(replication, brokers.ids)
    racks = [_Rack(unfenced, fenced, random) for unfenced, fenced in brokers.members]
    start = int(random() * len(racks))
    placed: list[tuple[int, ...]] = []
    for number in range(partitions):
        if number:
            if unfenced_count > 1 and number % unfenced_count == 0:
                _shuffle(racks, random)
                for rack in racks:
                    _shuffle(rack.unfenced, random)
                    _shuffle(rack.fenced, random)
            for rack in racks:
                rack.begin_partition()
        placed.append(_place_one(racks, start, replication))
        start = (start + 1) % len(racks)
    return placed


def _place_one(racks: list[_Rack], start: int, replication: int) -> tuple[int, ...]:
    """One partition: the first replica on an unfenced broker, the others on one rack after another.

    In the first round, the rack of the first replica is passed over.
    """
    count = len(racks)
    first = start
    while not racks[first].unfenced:
        first = (first + 1) % count
    replicas = [racks[first].take()]
    index, is_passed_over = start, count == 1
    while len(replicas) < replication:
        if index == first and not is_passed_over:
            is_passed_over = True
        elif (broker_id := racks[index].take()) is not None:
            replicas.append(broker_id)
        index = (index + 1) % count
    return tuple(replicas)  # type: ignore[arg-type]
