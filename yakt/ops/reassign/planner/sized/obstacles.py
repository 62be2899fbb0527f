"""Says which partition, rack or option keeps a broker from the mean use after `--balance-bytes`."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence

from yakt.metadata.printable import printable
from yakt.ops.reassign.model import Assignment, Plan, name_of
from yakt.ops.reassign.planner.brokers import listed
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.planner.planning import select_topics
from yakt.ops.reassign.planner.sized.capacity import HEADROOM, TOLERANCE, balanced_brokers, capacities
from yakt.ops.reassign.space import format_size, room_in


class Obstacles:
    """The outcome of a plan. `before` and `after` are the bytes of each broker, and `copied` is what it receives."""

    def __init__(
        self, assignment: Assignment, goals: Goals, before: Counter[int], after: Counter[int], copied: Counter[int]
    ) -> None:
        assert assignment.storage is not None
        self._assignment, self._storage, self._goals = assignment, assignment.storage, goals
        self._after, self._copied = after, copied
        self._capacity = capacities(assignment, assignment.storage)
        self._brokers = balanced_brokers(assignment, goals, before, self._capacity)
        self._rack_of = {one.id: None if goals.ignore_racks else one.rack for one in assignment.brokers}
        self._mean = self._use(self._brokers) if self._brokers else 0
        self._largest: defaultdict[int, tuple[int, str]] = defaultdict(lambda: (0, ""))
        self._fixed = after.copy()
        """The bytes of each broker that the plan may not move."""
        self._movable = 0
        """The bytes of one replica of each partition that the plan may move."""

    def warnings(self, plan: Plan) -> Iterator[str]:
        """One warning for each cause."""
        if not self._mean or not (outside := [one for one in self._brokers if self._is_outside([one])]):
            return
        self._survey(plan)
        own = {one: self._own_cause(one) for one in outside}
        by_cause = defaultdict(list)
        for broker in outside:
            # What holds one broker above the mean leaves too little for the others, and the other way round.
            opposite = (own[one] for one in outside if self._offset([one]) * self._offset([broker]) < 0)
            by_cause[own[broker] or next(filter(None, opposite), None) or self._coarseness()].append(broker)
        for cause, brokers in by_cause.items():
            offsets = sorted(self._offset([one]) for one in brokers)
            extent = " to ".join(dict.fromkeys(f"{one:+.1%}" for one in (offsets[0], offsets[-1])))
            yield f"--balance-bytes leaves broker {listed(brokers)} at {extent} from the mean use, because {cause}"

    def _use(self, brokers: Sequence[int]) -> float:
        return sum(self._after[one] for one in brokers) / sum(self._capacity[one] for one in brokers)

    def _offset(self, brokers: Sequence[int]) -> float:
        return self._use(brokers) / self._mean - 1

    def _is_outside(self, brokers: Sequence[int]) -> bool:
        return round(abs(self._offset(brokers)), 9) > TOLERANCE

    def _survey(self, plan: Plan) -> None:
        changed = {name_of(entry): entry.replicas for entry in plan.entries}
        cordoned = {one.id for one in self._assignment.brokers if one.is_cordoned}
        for topic in select_topics(self._assignment.topics, self._goals.topics):
            for number, old in topic.partitions.items():
                name = topic.name, number
                size, replicas = self._storage.sizes.get(name, 0), changed.get(name, old)
                if cordoned.isdisjoint(replicas):
                    self._movable += size
                    for broker in replicas:
                        self._fixed[broker] -= size
                        self._largest[broker] = max(self._largest[broker], (size, f"{topic.name}:{number}"))

    def _own_cause(self, broker: int) -> str | None:
        share, (size, name) = self._mean * self._capacity[broker], self._largest[broker]
        rack = self._rack_of[broker]
        mates = [one for one in self._brokers if self._rack_of[one] == rack]
        if size > share * (1 + TOLERANCE):
            return (
                f"partition {name} ({format_size(size)}) alone is more than a broker's share: spread that topic's "
                "data over more partitions, or read the cautions in docs/full-disks.md about archives, mirrors and "
                "programs' state, and then lower its retention, which deletes its oldest records for good; "
                "for a tiered topic, lower only local.retention.ms"
            )
        if self._fixed[broker] > share * (1 + TOLERANCE):
            return "too many bytes are in partitions that --topics leaves out, or that have a cordoned broker"
        if self._offset([broker]) < 0 and (directories := self._storage.log_dirs.get(broker)):
            limit = self._goals.disk_limit - HEADROOM
            room = sum(max(room_in(one, limit), 0) for one in directories if one.takes_replicas) - self._copied[broker]
            if self._after[broker] + room < share * (1 - TOLERANCE):
                return f"broker {broker} has no more room below --max-disk-use {self._goals.disk_limit:g}"
        if self._fixed[broker] + self._movable < share * (1 - TOLERANCE):
            return f"broker {broker} would stay below its share even with a replica of every partition that may move"
        if rack is not None and self._is_outside(mates):
            return (
                f"partitions stay spread over the racks, and rack {printable(rack)} as a whole is at "
                f"{self._offset(mates):+.1%}: give the racks the same capacity"
            )
        return None

    def _coarseness(self) -> str:
        size, name = self._largest[max(self._brokers, key=lambda one: (bool(self._largest[one][0]), self._use([one])))]
        return f"no better combination was found for partitions as large as {name} ({format_size(size)})"
