"""Chooses the log directory of each new replica, and finds the copies that must stop before they fill a disk.

Left to itself, a broker takes the directory with the fewest logs, however full it is (`LogManager.nextLogDirs`).

The *room* of a volume is what can be added until `--max-disk-use`, less what our running copies to it still need.
A move starts only if it fits into that room. Partitions grow, and others write to the disk too, so the room can become
negative later. The copy is then given up at once: a fast copy could get from the limit to a full disk between two
measurements.
"""

from collections import Counter, defaultdict
from collections.abc import Collection, Iterable
from typing import NamedTuple

from yakt.ops.brokers.admin import Failure
from yakt.ops.reassign.executor.meter import LogDirs, Meter
from yakt.ops.reassign.executor.states import Observation, copying_brokers
from yakt.ops.reassign.model import Entry, LogDir, PartitionName, name_of, named_directory, new_brokers
from yakt.ops.reassign.space import Forecast, directories_for, room_in
from yakt.ops.reassign.volumes import SharedVolumes, volumes_of

MORE_SPACE = (
    "free some space or raise --max-disk-use, and run apply again; or create a new plan with --bootstrap-server, "
    "which chooses brokers that have room"
)


class NoDisk(NamedTuple):
    """Why a move has no disk to go to, and what helps if that does not pass."""

    reason: str
    advice: str = "run apply again when that is resolved, or create a new plan"


class Disks:
    """The log directories as last measured, and our copies to them. A broker that has never answered is not guarded."""

    def __init__(self, meter: Meter, max_use: float) -> None:
        self._meter = meter
        self._max_use = max_use
        self.directories: dict[int, list[LogDir]] = {}
        self._sharing: defaultdict[int, SharedVolumes] = defaultdict(SharedVolumes)
        self._volumes: dict[int, list[list[LogDir]]] = {}
        self._silent: set[int] = set()
        """The brokers that have answered before, but not the last time."""
        self._copies: defaultdict[int, dict[PartitionName, str]] = defaultdict(dict)
        """The directory of each running copy, by broker."""
        self._bookings: dict[tuple[PartitionName, int], tuple[str, int]] = {}
        """The directory and the bytes that the forecast has set aside for each copy that has not started."""
        self._booked: Counter[tuple[int, str]] = Counter()

    def needing_all_sizes(self, entries: Iterable[Entry], asked: Iterable[int]) -> set[int]:
        """The `asked` brokers that must list all their replicas, to show which directories share a volume."""
        targets = {broker for entry in entries for broker in new_brokers(entry)}
        unsettled = {broker for broker in targets if not self._sharing[broker].is_settled}
        return {broker for broker in asked if broker not in self.directories or broker in unsettled}

    def measure(self, log_dirs: LogDirs, with_all_sizes: Collection[int]) -> list[str]:
        """Take in answers that include all running copies. Returns warnings about what has changed."""
        warnings = []
        for broker, found in log_dirs.items():
            if isinstance(found, Failure):
                if broker in self.directories and broker not in self._silent:
                    warnings.append(f"the disks of broker {broker} cannot be watched until it answers again: {found}")
                    self._silent.add(broker)
                continue
            known_failures = self.failed_paths(broker)
            self._silent.discard(broker)
            self.directories[broker] = found
            self._sharing[broker].measure(found, has_all_sizes=broker in with_all_sizes)
            self._volumes[broker] = self._sharing[broker].group(found)
            for one in found:
                if one.is_failed and one.path not in known_failures:
                    warnings.append(f"log directory {one.path} of broker {broker} has failed, and gets no replicas")
                # A broker forgets our choice when it restarts, so what counts is where the replica has landed.
                self._copies[broker].update({name: one.path for name in self._copies[broker] if name in one.sizes})
        return warnings

    def failed_paths(self, broker: int) -> list[str]:
        """The directories that a broker has taken offline."""
        return [one.path for one in self.directories.get(broker, ()) if one.is_failed]

    def book(self, entries: Iterable[Entry]) -> Forecast:
        """Set space aside for all moves, so that a small one does not take the only disk that fits a later one."""
        forecast = Forecast(entries, self._meter.sizes, self.directories, self._max_use, volumes_of(self.directories))
        for (name, broker), path in forecast.paths.items():
            self._bookings[name, broker] = path, self._meter.size_of(name)
            self._booked[broker, path] += self._meter.size_of(name)
        return forecast

    def keep_only(self, moves: Collection[Entry]) -> None:
        """Count exactly these moves as running. An earlier run may have started them."""
        before, self._copies = self._copies, defaultdict(dict)
        for entry in moves:
            name = name_of(entry)
            for broker in new_brokers(entry):
                if name in before[broker]:
                    self._copies[broker][name] = before[broker][name]
                elif options := directories_for(entry, broker, self.directories.get(broker, ())):
                    self._copies[broker][name] = self._roomiest(name, broker, options)
            self.release_booking(entry)

    def release_booking(self, entry: Entry) -> None:
        """Stop setting space aside for a move, because it has started or ended."""
        for broker in new_brokers(entry):
            path, size = self._bookings.pop((name_of(entry), broker), ("", 0))
            self._booked[broker, path] -= size

    def reserve(self, entry: Entry, leader: int) -> NoDisk | None:
        """Choose the directories of a move, and count it as running. If it must not start, return why."""
        name, new, chosen = name_of(entry), new_brokers(entry), {}
        if new and (silent := self._silent.intersection((leader, *new))):
            return NoDisk(f"broker {min(silent)} does not report its log directories")
        for broker in new:
            if not (directories := self.directories.get(broker)):
                continue
            if not (options := directories_for(entry, broker, directories)):
                which = named_directory(entry, broker)
                subject = f"log directory {which}" if which else "each log directory"
                return NoDisk(f"{subject} of broker {broker} has failed or is cordoned")
            if not (fitting := [one for one in options if self._fits(name, broker, one)]):
                return NoDisk(f"broker {broker} lacks the disk space for it", MORE_SPACE)
            chosen[broker] = self._roomiest(name, broker, fitting)
        for broker, path in chosen.items():
            self._copies[broker][name] = path
        return None

    def choices(self, entries: Iterable[Entry]) -> dict[int, dict[PartitionName, str]]:
        """The reserved directories of these moves, for the brokers that have several."""
        found: defaultdict[int, dict[PartitionName, str]] = defaultdict(dict)
        for entry in entries:
            for broker in new_brokers(entry):
                if len(self.directories.get(broker, ())) > 1:
                    found[broker][name_of(entry)] = self._copies[broker][name_of(entry)]
        return found

    def endangered(self, moves: Iterable[Entry], seen: Observation) -> dict[Entry, str]:
        """The running moves that have to be cancelled, each with the reason."""
        by_disk = defaultdict(list)
        for entry in moves:
            for broker in copying_brokers(entry, seen):
                by_disk[broker, self._copies[broker].get(name_of(entry))].append(entry)
        found = {}
        for broker, directories in self.directories.items():
            for volume in self._sharing[broker].group(directories, joins_doubtful=False):
                copies = [(entry, one) for one in volume for entry in by_disk[broker, one.path]]
                # The copies that are nearest to their end keep the room.
                copies.sort(key=lambda copy: self._need(name_of(copy[0]), copy[1]))
                needed = 0
                for entry, one in copies:
                    subject = f"log directory {one.path} of broker {broker}"
                    needed += self._need(name_of(entry), one)
                    if one.is_failed:
                        # The broker keeps these partitions offline, and refuses them in its other directories too.
                        found[entry] = f"{subject} has failed: create a new plan with --avoid {broker}"
                    elif needed > room_in(one, self._max_use):
                        found[entry] = f"{subject} would pass --max-disk-use {self._max_use:g}: {MORE_SPACE}"
        return found

    def _need(self, name: PartitionName, directory: LogDir) -> int:
        return max(self._meter.size_of(name) - directory.sizes.get(name, 0), 0)

    def _running_need(self, broker: int, directory: LogDir) -> int:
        return sum(self._need(name, directory) for name, path in self._copies[broker].items() if path == directory.path)

    def _fits(self, name: PartitionName, broker: int, directory: LogDir) -> bool:
        [volume] = (own for own in self._volumes[broker] if any(one.path == directory.path for one in own))
        running = sum(self._running_need(broker, one) for one in volume)
        return running + self._need(name, directory) <= room_in(directory, self._max_use)

    def _roomiest(self, name: PartitionName, broker: int, options: Iterable[LogDir]) -> str:
        own_path, own_size = self._bookings.get((name, broker), ("", 0))

        def room(one: LogDir) -> int:
            for_others = self._booked[broker, one.path] - (own_size if one.path == own_path else 0)
            return room_in(one, self._max_use) - self._running_need(broker, one) - for_others

        return max(options, key=room).path
