"""Chooses the moves to start and the leaders to elect, round by round.

A round must not cost more for a large plan, because the number of rounds grows with the plan. So a round watches the
running moves and at most `WATCHED_MAX` other entries. The others are queued in lanes, one for each combination of a
leader and new brokers, and the watched ones are taken from all lanes in turn. Therefore the entries of a busy or dead
broker cannot crowd out those that could start. An entry that has to wait goes to the end of its lane.
"""

from collections import Counter, OrderedDict, deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.answers import Row
from yakt.ops.brokers.admin import Failure, PartitionName
from yakt.ops.reassign.executor.disks import Disks
from yakt.ops.reassign.executor.meter import Meter
from yakt.ops.reassign.executor.states import (
    Observation,
    Skipped,
    State,
    copying_brokers,
    lagging_brokers,
    obstacle_to_copying,
    obstacle_to_starting,
    row_about,
    state_of,
)
from yakt.ops.reassign.model import Entry, Replicas, name_of, new_brokers

WATCHED_MAX = 2000
SETTLE_S = 15.0
"""How long a broker's metadata may lag behind the controller before it is trusted."""
ELECTION_S = 60.0
"""How long to wait, after the last move, for preferred leaders that are alive but cannot be elected."""
SPACE_S = 150.0
"""How long to wait for disk space once nothing is being copied. A broker frees the space of a replica that has moved
away only after file.delete.delay.ms, which is a minute by default."""


@dataclass
class Step:
    """What to do in one round. The moves to start count as running until the next observation says otherwise."""

    start: list[Entry] = field(default_factory=list)
    elect: list[Entry] = field(default_factory=list)
    copying: list[Entry] = field(default_factory=list)
    """The moves that were running already."""
    without_disk: list[Entry] = field(default_factory=list)
    """The entries that wait only for a disk, and therefore have to be measured again."""


class _Window:
    """The copies that are running into each broker and out of each leader."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._into: Counter[int] = Counter()
        self._out_of: Counter[int] = Counter()

    def has_room(self, leader: int, new: Replicas) -> bool:
        """A partition with more new replicas than the window is wide may start when its leader has nothing else."""
        if new and self._out_of[leader] and self._out_of[leader] + len(new) > self._size:
            return False
        return all(self._into[broker] < self._size for broker in new)

    def add(self, leader: int, new: Replicas) -> None:
        self._out_of[leader] += len(new)
        self._into.update(new)


class Schedule:
    """The entries of a plan that are not finished. Call `step` with each observation of `topics()`."""

    def __init__(self, entries: Sequence[Entry], per_broker: int, meter: Meter, disks: Disks) -> None:
        self._per_broker = per_broker
        self._meter = meter
        self._disks = disks
        self._total = len(entries)
        self._watched = list(entries)  # The first round looks at all entries.
        self._lanes: OrderedDict[tuple[int, Replicas], deque[Entry]] = OrderedDict()
        self._settling_since: dict[PartitionName, float] = {}
        self._unelected: set[PartitionName] = set()
        self._accepted: set[PartitionName] = set()
        self._electing_since: float | None = None
        self._reasons: dict[PartitionName, str] = {}
        self._rows: list[Row] = []
        self.running: dict[PartitionName, Entry] = {}
        self._left_open: set[PartitionName] = set()
        """The moves whose copies are complete, but which the controller keeps open."""
        self._without_disk_since: dict[PartitionName, float] = {}
        self._last_step_at = 0.0
        """The disks were last measured just after this time, which is long ago if the process was suspended."""
        self.done = self.skipped = self.failed_elections = 0

    @property
    def remaining(self) -> int:
        """How many entries are moving or waiting."""
        return self._total - self.done - self.skipped

    @property
    def moving(self) -> int:
        """How many entries are moving, or were a moment ago."""
        return len(self.running) + len(self._settling_since) + len(self._left_open)

    @property
    def is_finished(self) -> bool:
        """Whether nothing is left to move or to elect."""
        return not self.remaining and not self._unelected

    def topics(self) -> set[str]:
        """The topics that the next observation must include."""
        return {entry.topic for entries in (self._watched, self.running.values()) for entry in entries}

    def take_rows(self) -> list[Row]:
        """The lines of output since the last call."""
        rows, self._rows = self._rows, []
        return rows

    def step(self, seen: Observation, now: float) -> Step:
        """Update the watched entries from an observation, and choose what to do."""
        entries = [*self.running.values(), *self._watched]
        self.running = {}
        step, window, waiting = Step(), _Window(self._per_broker), []
        for entry in entries:
            name = name_of(entry)
            since = self._settling_since.pop(name, now)
            state = state_of(entry, seen, is_settled=name in self._unelected or now - since >= SETTLE_S)
            was_left_open = name in self._left_open
            self._left_open.discard(name)
            if state is not State.DONE and name in self._unelected:
                self._unelected.remove(name)  # Our move was finished, so this change is somebody else's.
            elif isinstance(state, Skipped):
                self.skip(entry, state.reason)
            elif state is State.DONE:
                self._finish(entry, seen, now, step)
            elif state is State.SETTLING:
                self._settling_since[name] = since
                self._queue(entry, seen)
            elif state is State.WAITING:
                waiting.append(entry)
            elif lagging_brokers(entry, seen) and not copying_brokers(entry, seen):
                self._leave_open(entry, seen, is_certain=was_left_open)
            else:
                self._run(entry, seen, window)
                step.copying.append(entry)
                self.explain(entry, obstacle_to_copying(entry, seen))
        self._disks.keep_only(step.copying)
        if step.copying:
            self._without_disk_since.clear()
        for entry in waiting:
            self._try_to_start(entry, seen, window, now, step)
        if not self.remaining and self._electing_since is None:
            self._electing_since = now
        self._watched = self._take_from_lanes()
        self._last_step_at = now
        return step

    def refused(self, failures: Mapping[PartitionName, Failure]) -> None:
        """Record moves that Kafka has not started. After a transient failure, the next round tries again."""
        for name, failure in failures.items():
            entry = self.running[name]
            if failure.is_transient or failure.code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION:
                self.explain(entry, f"Kafka has answered {failure}")
            elif "cordoned" in failure.message:
                advice = (
                    "from Kafka 4.4 on, the new replicas must not include a cordoned broker, even if it has the "
                    "partition already: drain that broker too, or clear its cordoned.log.dirs, and run apply again"
                )
                self.skip(entry, f"Kafka has refused it with {failure}; {advice}")
            else:
                self.skip(entry, f"Kafka has refused it with {failure}")

    def prolong_elections(self, progress_at: float) -> None:
        """Count `ELECTION_S` from this time, at which an election has come closer, unless the last move is later."""
        if self._electing_since is not None:
            self._electing_since = max(self._electing_since, progress_at)

    def accept_leaders(self, names: Iterable[PartitionName]) -> None:
        """Stop waiting for the preferred leaders of partitions that the controller says need no election."""
        self._accepted.update(names)

    def put_off(self, entry: Entry, reason: str) -> None:
        """Do not start a move that `step` has just chosen. The next round offers its place to the others first."""
        del self.running[name_of(entry)]
        self._watched.append(entry)
        self.explain(entry, reason)

    def skip(self, entry: Entry, reason: str) -> None:
        """Give up an entry that is running or was just observed."""
        self.running.pop(name_of(entry), None)
        self.skipped += 1
        self._forget(entry)
        self._rows.append(row_about("skipped", entry, reason))

    def explain(self, entry: Entry, reason: str | None, needs: int | None = None) -> None:
        """Say why an entry makes no progress, unless that was the last thing said about it."""
        if reason is not None and self._reasons.get(name_of(entry)) != reason:
            self._reasons[name_of(entry)] = reason
            row = row_about("waiting", entry, reason)
            self._rows.append(row if needs is None else Row(row.kind, {**row.pairs, "needs": needs}))

    def _try_to_start(self, entry: Entry, seen: Observation, window: _Window, now: float, step: Step) -> None:
        leader, obstacle = seen.partition(entry).leader, obstacle_to_starting(entry, seen)
        since = self._without_disk_since.pop(name_of(entry), now)
        if obstacle is None and len(step.start) < WATCHED_MAX and window.has_room(leader, new_brokers(entry)):
            if (lack := self._disks.reserve(entry, leader)) is None:
                self._run(entry, seen, window)
                step.start.append(entry)
                return
            if self._last_step_at - since >= SPACE_S:
                self.skip(entry, f"{lack.reason}: {lack.advice}")
                return
            self._without_disk_since[name_of(entry)] = since
            step.without_disk.append(entry)
            obstacle = lack.reason
        self.explain(entry, obstacle)
        self._queue(entry, seen)

    def _run(self, entry: Entry, seen: Observation, window: _Window) -> None:
        self.running[name_of(entry)] = entry
        window.add(seen.partition(entry).leader, new_brokers(entry))

    def _leave_open(self, entry: Entry, seen: Observation, *, is_certain: bool) -> None:
        """Watch a move that only waits for a replica that stays, as controllers without KAFKA-19975 make it do.

        Such a move gives up its place in the window, and its throttle, which its replication would use up. One
        observation is not certain, because the move may have ended between its two requests.
        """
        self._left_open.add(name_of(entry))
        self._meter.forget(name_of(entry))
        self._queue(entry, seen)
        if is_certain:
            broker = lagging_brokers(entry, seen)[0]
            self.explain(
                entry,
                f"its copies are complete, but the controller keeps the move open until broker {broker} is in sync: "
                "start that broker; if it is lost, run cancel, and create a plan that drains it too",
            )

    def _finish(self, entry: Entry, seen: Observation, now: float, step: Step) -> None:
        """Count an entry as done, and keep watching it until its new preferred leader leads."""
        name, partition, preferred = name_of(entry), seen.partition(entry), entry.replicas[0]
        if name in self._unelected:
            self._unelected.remove(name)
        else:
            self.done += 1
            self._without_disk_since.clear()  # The old replicas are about to be deleted.
            self._forget(entry)
        if partition.leader == preferred or name in self._accepted or (entry.was and entry.was[0] == preferred):
            return
        is_alive = preferred in seen.metadata.brokers
        if self._electing_since is not None and (not is_alive or now - self._electing_since >= ELECTION_S):
            why = "could not be elected" if is_alive else "is not alive"
            reason = f"its preferred leader, broker {preferred}, {why}: run apply again when that broker is in sync"
            self._rows.append(row_about("unelected", entry, reason))
            self.failed_elections += 1
            return
        self._unelected.add(name)
        self._queue(entry, seen)
        if is_alive and preferred in partition.isr:
            step.elect.append(entry)
        else:
            self.explain(entry, f"its new preferred leader, broker {preferred}, is not in sync")

    def _forget(self, entry: Entry) -> None:
        self._reasons.pop(name_of(entry), None)
        self._meter.forget(name_of(entry))
        self._disks.release_booking(entry)

    def _queue(self, entry: Entry, seen: Observation) -> None:
        self._lanes.setdefault((seen.partition(entry).leader, new_brokers(entry)), deque()).append(entry)

    def _take_from_lanes(self) -> list[Entry]:
        taken: list[Entry] = []
        while self._lanes and len(taken) < WATCHED_MAX:
            key, lane = self._lanes.popitem(last=False)
            taken.append(lane.popleft())
            if lane:
                self._lanes[key] = lane
        return taken


def by_size_change(entries: Iterable[Entry]) -> dict[bool, dict[PartitionName, Replicas]]:
    """The targets of these moves, by whether they change the replication factor, which a request allows as a whole."""
    groups: dict[bool, dict[PartitionName, Replicas]] = {}
    for entry in entries:
        groups.setdefault(len(entry.replicas) != len(entry.was or ()), {})[name_of(entry)] = entry.replicas
    return groups
