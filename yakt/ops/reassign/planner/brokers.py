"""Numbers the brokers from 0, so that a set of them is a bit mask, and checks that the goals fit them."""

from collections import Counter
from collections.abc import Iterable, Sequence
from functools import lru_cache

from yakt.errors import YaktError
from yakt.ops.reassign.model import Broker
from yakt.ops.reassign.planner.goals import Goals

Mask = int
"""A set of brokers: bit n is set if the broker with number n is a member."""


class PlanningError(YaktError):
    """No plan can reach these goals, or the goals do not fit the cluster."""


@lru_cache(maxsize=8192)
def members(mask: Mask) -> tuple[int, ...]:
    """The numbers of the brokers in a set, in ascending order."""
    numbers = []
    while mask:
        number = mask.bit_length() - 1
        numbers.append(number)
        mask -= 1 << number
    return tuple(reversed(numbers))


class Brokers:
    """The registered brokers and the drained ones. `held` counts the replicas of all topics by broker id.

    Emptier brokers get lower numbers. The planner breaks ties by number, so topics that are not selected have at
    least that much influence.
    """

    def __init__(self, registered: Sequence[Broker], held: Counter[int], goals: Goals) -> None:
        known = {one.id for one in registered}
        _check_ids(known, held, goals)
        staying = [one for one in registered if one.id not in goals.drain]
        rack_names = {} if goals.ignore_racks else _rack_names(staying)

        self.ids = sorted(known | goals.drain, key=lambda one: (held[one], one))
        """The id of each number."""
        self.number_of = {one: number for number, one in enumerate(self.ids)}
        self.bit_of = {one: 1 << number for one, number in self.number_of.items()}
        """The set that has only this broker, by id."""

        racks = {name: rack for rack, name in enumerate(sorted(set(rack_names.values())))}
        self.rack_of = [racks[rack_names[one]] if one in rack_names else 0 for one in self.ids]
        """The number of each broker's rack. Without racks, all brokers are in rack 0."""
        self.in_rack = [0] * max(len(racks), 1)
        """The brokers of each rack."""
        for number, rack in enumerate(self.rack_of):
            self.in_rack[rack] |= 1 << number

        self.fenced = self.mask({one.id for one in registered if one.is_fenced} | (goals.drain - known))
        """Brokers that are down, including drained ones that are no longer registered."""
        self.cordoned = self.mask(one.id for one in staying if one.is_cordoned)
        self.closed = self.cordoned | self.mask(one.id for one in staying if one.is_fenced or one.id in goals.avoid)
        """Brokers that may keep their replicas, but get no others."""
        self.open = self.mask(one.id for one in staying) & ~self.closed
        """Brokers that may get any replica."""

    def mask(self, ids: Iterable[int]) -> Mask:
        """The set of the brokers with these ids, which must be distinct."""
        return sum(map(self.bit_of.__getitem__, ids))

    def counts(self, ids: Iterable[int]) -> dict[int, int]:
        """How often each broker occurs among these ids, by number. Brokers that do not occur are left out."""
        return {self.number_of[one]: count for one, count in Counter(ids).items()}

    def loads(self, ids: Iterable[int]) -> list[int]:
        """How often each broker occurs among these ids, for all numbers."""
        counts = self.counts(ids)
        return [counts.get(number, 0) for number in range(len(self.ids))]


def listed(ids: Iterable[int]) -> str:
    """Broker ids as the flags take them, for a message. A long list is cut short."""
    ordered = sorted(ids)
    return ",".join(map(str, ordered[:20])) + ",…" * (len(ordered) > 20) or "none"


def _check_ids(known: set[int], held: Counter[int], goals: Goals) -> None:
    for flag, ids in ("--drain", goals.drain), ("--avoid", goals.avoid), ("--demote", goals.demote):
        if unknown := ids - known - held.keys():
            raise PlanningError(f"{flag} names broker {listed(unknown)}, but the brokers are {listed(known)}")
    if gone := held.keys() - known - goals.drain:
        raise PlanningError(
            f"broker {listed(gone)} has replicas, but is not among the brokers ({listed(known)}): start it, or name it "
            "in --brokers if you plan from a file; if it is gone for good, name it in --drain"
        )


def _rack_names(staying: Sequence[Broker]) -> dict[int, str]:
    names = {one.id: one.rack for one in staying if one.rack}
    if names and (without := [one.id for one in staying if not one.rack]):
        raise PlanningError(
            f"broker {listed(without)} has no rack, but others have one: give each broker one, or add --ignore-racks"
        )
    return names
