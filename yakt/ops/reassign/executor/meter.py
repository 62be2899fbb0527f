"""Estimates the bytes and the time that are left, from the sizes that DescribeLogDirs reports.

Sizes are only estimates: a partition grows while it is copied, and retention and compaction shrink it.
"""

from collections import defaultdict, deque
from collections.abc import Collection, Iterable, Mapping

from yakt.ops.brokers.admin import Failure, LogDir, PartitionName
from yakt.ops.reassign.executor.states import Observation, name_of, new_brokers
from yakt.ops.reassign.model import Entry

STALL_S = 60.0
SPEED_S = 120.0
"""The speed is averaged over this many seconds."""

LogDirs = Mapping[int, list[LogDir] | Failure]


def partitions_to_measure(
    entries: Iterable[Entry], seen: Observation, others: Iterable[int] = ()
) -> dict[int, list[PartitionName]]:
    """What to ask each live broker, to learn the sizes of these entries and the free space of `others`."""
    wanted: dict[int, list[PartitionName]] = defaultdict(list, {broker: [] for broker in others})
    for entry in entries:
        if new := new_brokers(entry):
            for broker in (seen.partition(entry).leader, *new):
                wanted[broker].append(name_of(entry))
    return {broker: names for broker, names in wanted.items() if broker in seen.metadata.brokers}


class Meter:
    """The sizes of unfinished entries, and the free space of brokers."""

    def __init__(self) -> None:
        self._sizes: dict[PartitionName, int] = {}
        self._lags: dict[PartitionName, int] = {}
        self._least_lags: dict[PartitionName, tuple[int, float]] = {}
        self._free: dict[int, int] = {}
        self._samples: deque[tuple[float, int, int]] = deque()
        self.bytes_left = 0

    def size_of(self, name: PartitionName) -> int:
        """The bytes of the leader's replica, or 0 if they are not known."""
        return self._sizes.get(name, 0)

    def has_space(self, broker: int, size: int) -> bool:
        """False only if the broker has reported that none of its usable directories has this much space."""
        return size <= self._free.get(broker, size)

    def measure(self, entries: Collection[Entry], seen: Observation, log_dirs: LogDirs) -> None:
        """Take in the answers to `partitions_to_measure`."""
        sizes: dict[int, dict[PartitionName, int]] = {}
        for broker, directories in log_dirs.items():
            if not isinstance(directories, Failure):
                sizes[broker] = {name: size for one in directories for name, size in one.sizes.items()}
                free = [one.usable_bytes for one in directories if one.usable_bytes is not None and not one.is_cordoned]
                if free:
                    self._free[broker] = max(free)
        for entry in entries:
            name, partition = name_of(entry), seen.partition(entry)
            size = sizes.get(partition.leader, {}).get(name)
            if size is not None:
                behind = (broker for broker in new_brokers(entry) if broker not in partition.isr)
                lag = sum(max(size - sizes.get(broker, {}).get(name, 0), 0) for broker in behind)
                self.bytes_left += lag - self._lags.get(name, 0)
                self._sizes[name], self._lags[name] = size, lag

    def forget(self, name: PartitionName) -> None:
        """Drop an entry that is done or skipped."""
        self.bytes_left -= self._lags.pop(name, 0)
        self._sizes.pop(name, None)
        self._least_lags.pop(name, None)

    def stall_of(self, name: PartitionName, now: float) -> str | None:
        """A warning if the lag of a running move has not reached a new low for a minute. Call it in every round."""
        lag = self._lags.get(name, 0)
        least, since = self._least_lags.setdefault(name, (lag, now))
        if lag < least or least == 0 < lag:
            self._least_lags[name] = lag, now
        elif now - since >= STALL_S and not lag:
            return "no lag can be seen, but the move has not finished for a minute: see the logs of its new brokers"
        elif now - since >= STALL_S:
            return (
                "its lag has not shrunk for a minute: the throttle may be below the topic's produce rate; if so, run "
                "apply again with a higher one"
            )
        return None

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
