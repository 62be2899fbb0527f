"""Forecasts how full each disk is after a plan. `plan` and `apply` both use this check, so that they agree.

Kafka stores a replica in one log directory, so the space of a broker's directories cannot be added up. The order of
the moves matters too: an old replica is deleted only after the new ones are complete. The forecast therefore plays the
moves through, the largest first, and postpones a move until the moves before it have made room. This module is pure.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence

from yakt.metadata.printable import printable
from yakt.ops.brokers.model import format_size as format_size
from yakt.ops.reassign.model import Entry, LogDir, PartitionName, name_of, named_directory, new_brokers

MAX_DISK_USE = 95.0
"""The default of `--max-disk-use`, in percent."""
WARNING_PERCENT = 85
UNLIMITED = 1 << 62


def room_in(directory: LogDir, max_use: float) -> int:
    """The bytes that can be added before the volume is `max_use` percent full. Negative if it is fuller already."""
    if directory.usable_bytes is None or directory.total_bytes is None:
        return UNLIMITED
    return directory.usable_bytes - round(directory.total_bytes * (100 - max_use) / 100)


def directories_for(entry: Entry, broker: int, directories: Sequence[LogDir]) -> list[LogDir]:
    """The directories in which a new replica can be. If its copy has begun, there is no choice any more."""
    name, named = name_of(entry), named_directory(entry, broker)
    holding = [one for one in directories if name in one.sizes]
    return holding or [one for one in directories if one.takes_replicas and named in (None, one.path)]


class Forecast:
    """The outcome of these moves. A broker that is missing from `log_dirs` is not checked.

    `volumes` is the result of `volumes_of`, if several of the `log_dirs` can share their room.
    """

    def __init__(
        self,
        entries: Iterable[Entry],
        sizes: Mapping[PartitionName, int],
        log_dirs: Mapping[int, Sequence[LogDir]],
        max_use: float,
        volumes: Mapping[int, Sequence[Sequence[LogDir]]] | None = None,
    ) -> None:
        self._sharing = {
            (broker, one.path): [other.path for other in volume]
            for broker, own in (volumes or {}).items()
            for volume in own
            for one in volume
        }
        self._sizes, self._log_dirs, self._max_use = sizes, log_dirs, max_use
        self._room: dict[tuple[int, str], int] = {}
        self.paths: dict[tuple[PartitionName, int], str] = {}
        """The directory of each new replica, by partition and broker."""
        largest_first = sorted(entries, key=lambda entry: -sizes.get(name_of(entry), 0))
        # Taking the emptiest directory keeps the disks even, but it can scatter the last free space.
        self.stuck = self._play(largest_first, packs_tightly=False) and self._play(largest_first, packs_tightly=True)
        """The moves for which there is never enough room."""

    def shortage(self) -> str:
        """Which disk the largest of the `stuck` moves would fill, as the first part of a message."""
        entry = self.stuck[0]
        options = ((one, self._options(entry, one)) for one in new_brokers(entry))
        (room, path), broker = min((max(found), one) for one, found in options if found)
        return (
            f"broker {broker} lacks disk space: {entry.topic}:{entry.partition} "
            f"({format_size(self._sizes.get(name_of(entry), 0))}) would leave its log directory {printable(path)} "
            f"{self._percent(broker, path, room):.1f}% full, and --max-disk-use is {self._max_use:g}"
        )

    def warnings(self) -> Iterator[str]:
        """The disks that get replicas and end up nearly full."""
        for broker, path in sorted({(broker, path) for (_, broker), path in self.paths.items()}):
            if (percent := self._percent(broker, path, self._room[broker, path])) > WARNING_PERCENT:
                yield (
                    f"log directory {printable(path)} of broker {broker} will be {percent:.0f}% full; apply cancels "
                    f"its copies to a disk that would pass --max-disk-use {self._max_use:g}"
                )

    def _play(self, pending: list[Entry], *, packs_tightly: bool) -> list[Entry]:
        self.paths = {}
        self._room = {
            (broker, one.path): room_in(one, self._max_use) for broker, own in self._log_dirs.items() for one in own
        }
        while len(left := [one for one in pending if not self._move(one, packs_tightly)]) < len(pending):
            pending = left
        return left

    def _move(self, entry: Entry, packs_tightly: bool) -> bool:
        name, chosen = name_of(entry), {}
        for broker in new_brokers(entry):
            if options := self._options(entry, broker):
                if not (fitting := [(room, path) for room, path in options if room >= 0]):
                    return False
                chosen[broker] = min(fitting) if packs_tightly else max(fitting)
        for broker, (room, path) in chosen.items():
            self._set_room(broker, path, room)
            self.paths[name, broker] = path
        for broker in set(entry.was or ()).difference(entry.replicas):
            for one in self._log_dirs.get(broker, ()):
                if name in one.sizes:
                    self._set_room(broker, one.path, self._room[broker, one.path] + one.sizes[name])
        return True

    def _set_room(self, broker: int, path: str, room: int) -> None:
        for one in self._sharing.get((broker, path), (path,)):
            self._room[broker, one] = room

    def _options(self, entry: Entry, broker: int) -> list[tuple[int, str]]:
        """The room that would be left in each possible directory, with its path."""
        name = name_of(entry)
        return [
            (self._room[broker, one.path] - max(self._sizes.get(name, 0) - one.sizes.get(name, 0), 0), one.path)
            for one in directories_for(entry, broker, self._log_dirs.get(broker, ()))
        ]

    def _percent(self, broker: int, path: str, room: int) -> float:
        total = next(one.total_bytes for one in self._log_dirs[broker] if one.path == path)
        return self._max_use - 100 * room / total if total else 0
