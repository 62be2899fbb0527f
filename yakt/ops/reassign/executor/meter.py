"""Estimates the bytes and the time that are left, from the sizes that DescribeLogDirs reports.

Sizes are only estimates: a partition grows while it is copied, and retention and compaction shrink it.
"""

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from yakt.ops.brokers.admin import Failure, LogDir, PartitionName
from yakt.ops.reassign.executor.states import Observation, copying_brokers
from yakt.ops.reassign.model import Entry, name_of, new_brokers

STALL_S = 60.0
SPEED_S = 120.0
"""The speed is averaged over this many seconds."""

LogDirs = Mapping[int, list[LogDir] | Failure]


def partitions_to_measure(
    entries: Iterable[Entry], seen: Observation, *, with_old: bool = False
) -> dict[int, list[PartitionName]]:
    """What to ask each live broker about these entries: their leaders and new brokers, or `with_old` all brokers."""
    wanted: dict[int, list[PartitionName]] = defaultdict(list)
    for entry in entries:
        new, was = new_brokers(entry), entry.was or ()
        if new or (with_old and len(entry.replicas) < len(was)):
            for broker in {seen.partition(entry).leader, *new, *(was if with_old else ())}:
                wanted[broker].append(name_of(entry))
    return {broker: names for broker, names in wanted.items() if broker in seen.metadata.brokers}


@dataclass
class _Watch:
    """The history of a running move: its lowest lag, and the bytes by which its partition has grown."""

    began_at: float
    measured_at: float
    least_lag: int
    least_at: float
    growth: int = 0


class Meter:
    """The sizes and the lags of unfinished entries."""

    def __init__(self) -> None:
        self.sizes: dict[PartitionName, int] = {}
        self._lags: dict[PartitionName, int] = {}
        self._watches: dict[PartitionName, _Watch] = {}
        self._samples: deque[tuple[float, int, int]] = deque()
        self.bytes_left = 0

    def size_of(self, name: PartitionName) -> int:
        """The bytes of the leader's replica, or 0 if they are not known."""
        return self.sizes.get(name, 0)

    def lag_of(self, name: PartitionName) -> int:
        """The bytes that the new replicas still have to copy."""
        return self._lags.get(name, 0)

    def produce_rate(self, name: PartitionName) -> int:
        """The bytes per second by which a moving partition has grown, not counting what retention has deleted."""
        watch = self._watches.get(name)
        return round(watch.growth / (watch.measured_at - watch.began_at)) if watch and watch.growth else 0

    def measure(self, entries: Collection[Entry], seen: Observation, log_dirs: LogDirs, now: float) -> None:
        """Take in the answers to `partitions_to_measure`."""
        sizes: dict[int, dict[PartitionName, int]] = {}
        for broker, directories in log_dirs.items():
            if not isinstance(directories, Failure):
                sizes[broker] = {name: size for one in directories for name, size in one.sizes.items()}
        for entry in entries:
            name = name_of(entry)
            size = sizes.get(seen.partition(entry).leader, {}).get(name)
            if size is None:
                continue
            if (watch := self._watches.get(name)) and now > watch.began_at:
                watch.growth += max(size - self.sizes.get(name, size), 0)
                watch.measured_at = now
            lag = sum(max(size - sizes.get(broker, {}).get(name, 0), 0) for broker in copying_brokers(entry, seen))
            self.bytes_left += lag - self.lag_of(name)
            self.sizes[name], self._lags[name] = size, lag

    def forget(self, name: PartitionName) -> None:
        """Drop an entry that has nothing more to copy."""
        self.bytes_left -= self._lags.pop(name, 0)
        self.sizes.pop(name, None)
        self._watches.pop(name, None)

    def is_stalled(self, name: PartitionName, now: float) -> bool:
        """Whether the lag of a running move has not reached a new low for a minute. Call it after each measurement."""
        lag = self.lag_of(name)
        watch = self._watches.setdefault(name, _Watch(now, now, lag, now))
        if lag < watch.least_lag or watch.least_lag == 0 < lag:
            watch.least_lag, watch.least_at = lag, now
        return now - watch.least_at >= STALL_S

    def seconds_left(self, entries_left: int, now: float) -> int | None:
        """The time that the remaining bytes or the remaining entries need at their recent speed, whichever is longer.

        The number of entries decides when partitions are small. Returns None until there has been progress.
        """
        self._samples.append((now, self.bytes_left, entries_left))
        while now - self._samples[0][0] > SPEED_S:
            self._samples.popleft()
        then, bytes_then, entries_then = self._samples[0]
        pairs = (self.bytes_left, bytes_then), (entries_left, entries_then)
        estimates = [left * (now - then) / (before - left) for left, before in pairs if before > left]
        return round(max(estimates)) if estimates else None
