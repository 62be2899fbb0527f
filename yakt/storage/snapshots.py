"""Snapshot files (KIP-630): writing, downloading, checking, reading and deleting them.

A snapshot is written to a `.part` file, synced, made read-only, renamed, and the directory is synced. So a file with
the name of a snapshot was complete once: if it is corrupt, it was changed later. A deleted snapshot is renamed to
`.deleted`, so that followers can finish their downloads, and removed when nobody has read it for a minute.
"""

import contextlib
import math
from collections import Counter
from collections.abc import Callable, Iterator, Sequence

import msgspec

from yakt.batch import ControlRecord, KRaftVersion, RecordBatch, SnapshotHeader, Voters
from yakt.errors import CodecError, ReadError, StorageError
from yakt.ids import Epoch, OffsetAndEpoch
from yakt.storage import format as fmt
from yakt.storage.damage import FileDamage
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.scan import Damage, Readable, walk
from yakt.storage.snapshot_ranges import SnapshotRanges
from yakt.wire.snapshot import check_snapshot

DELETE_DELAY_MS = 60_000
SERVED_MAX = 4
"""How many snapshots are kept open for followers that download them."""
_READ_ONLY = 0o400


class SnapshotFile(msgspec.Struct, frozen=True):
    """A complete snapshot file. `timestamp_ms` is the time of the last record that it covers."""

    id: OffsetAndEpoch
    size: int
    timestamp_ms: int
    control: tuple[ControlRecord, ...] = ()
    """The snapshot's KRaftVersion and Voters records, if any."""
    mark: int = 0
    """The mark of the snapshot's epoch; 0 if the snapshot names none."""


class _Deleted(msgspec.Struct):
    size: int
    due_ms: int
    was_read: bool = False


class SnapshotWriter:
    """A snapshot that is being written. `write` and `sync` may run in a worker thread, but not at the same time."""

    def __init__(self, snapshots: "SnapshotFiles", snapshot_id: OffsetAndEpoch, file: File) -> None:
        self.id = snapshot_id
        self._snapshots = snapshots
        self._file = file
        self._synced = -1

    def write(self, data: bytes) -> None:
        """Append bytes to the file."""
        self._file.append((data,))

    def sync(self) -> None:
        """Make the file durable and check it. Raises StorageError if it is not a complete snapshot."""
        self._file.sync()
        check_whole(self._file, self.id)
        self._synced = self._file.size

    def finish(self) -> SnapshotFile:
        """Give the file its final name, durably. After a StorageError, call `abort`."""
        if self._synced != self._file.size:
            self.sync()
        return self._snapshots.adopt(self.id, self._file)

    def abort(self) -> None:
        """Delete the file."""
        self._file.close()
        self._snapshots.disk.unlink(self._file.name)


class SnapshotFiles:
    """The snapshots in one data directory."""

    def __init__(self, disk: FailStopDisk) -> None:
        """List the snapshots. Unfinished and deleted ones of the last run are removed."""
        self.disk = disk
        self.before_adopted: Callable[[OffsetAndEpoch], None] = lambda _snapshot_id: None
        self.on_adopted: Callable[[SnapshotFile], None] = lambda snapshot: None
        self._sizes: dict[OffsetAndEpoch, int] = {}
        self._listed: tuple[tuple[OffsetAndEpoch, int], ...] | None = None
        """The result of `sizes`, until a snapshot is added or deleted."""
        self._known: dict[OffsetAndEpoch, SnapshotFile] = {}
        self._deleted: dict[OffsetAndEpoch, _Deleted] = {}
        self._served: dict[OffsetAndEpoch, File] = {}
        self._ranges: dict[OffsetAndEpoch, SnapshotRanges] = {}
        self._unfinished_downloads: Counter[OffsetAndEpoch] = Counter()
        """For each snapshot, how many more readers have read its start than its end. Readers have no names here."""
        self._is_download_checked = False
        self._download: tuple[OffsetAndEpoch, File] | None = None
        for name in disk.list(fmt.LOG_DIRECTORY):
            path = f"{fmt.LOG_DIRECTORY}/{name}"
            if name.endswith((fmt.PART, fmt.DELETED, fmt.TEMPORARY)):
                disk.unlink(path)
            elif (snapshot_id := fmt.parse_snapshot_name(name)) and snapshot_id != fmt.BOOTSTRAP_SNAPSHOT_ID:
                file = disk.open(path)
                self._sizes[snapshot_id] = file.size
                file.close()

    def __contains__(self, snapshot_id: OffsetAndEpoch) -> bool:
        return snapshot_id in self._sizes

    def is_damaged(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether damage was found in this snapshot."""
        return fmt.snapshot_name(snapshot_id) in self.disk.damage.unrepaired

    @property
    def ids(self) -> tuple[OffsetAndEpoch, ...]:
        """The ids of all snapshots, oldest first."""
        return tuple(snapshot_id for snapshot_id, _ in self.sizes)

    @property
    def sizes(self) -> tuple[tuple[OffsetAndEpoch, int], ...]:
        """Ids and sizes in bytes, oldest first."""
        if self._listed is None:
            self._listed = tuple(sorted(self._sizes.items()))
        return self._listed

    @property
    def deleted_bytes(self) -> int:
        """The size of the deleted snapshots whose files `sweep` has yet to remove."""
        return sum(deleted.size for deleted in self._deleted.values())

    def newest_valid(self, notes: list[str]) -> SnapshotFile | None:
        """Find the newest snapshot that is intact, and drop the corrupt ones from the list.

        The corrupt files keep their names until `set_aside`, because the node may have to refuse to start without them.
        """
        for snapshot_id in reversed(self.ids):
            try:
                return self.check(snapshot_id)
            except StorageError as exc:
                notes.append(f"{exc}: ignored it")
                self._forget(snapshot_id)
        return None

    def set_aside(self, notes: list[str]) -> None:
        """Rename the corrupt snapshots, so that no tool takes them for valid ones.

        Call this once the node is known to start without them.
        """
        for name in self.disk.list(fmt.LOG_DIRECTORY):
            snapshot_id = fmt.parse_snapshot_name(name)
            if snapshot_id and snapshot_id != fmt.BOOTSTRAP_SNAPSHOT_ID and snapshot_id not in self._sizes:
                path = f"{fmt.LOG_DIRECTORY}/{name}"
                self.disk.rename(path, f"{path}.damaged")
                self.disk.sync_directory(fmt.LOG_DIRECTORY)
                self.disk.damage.repairs += 1
                notes.append(f"{self.disk.path(path)}: renamed it to {name}.damaged; its records are still in the log")

    def check(self, snapshot_id: OffsetAndEpoch) -> SnapshotFile:
        """Read a snapshot to its end. Raises StorageError with file, byte and reason if it is damaged."""
        first: RecordBatch | None = None
        for batch in self.batches(snapshot_id):
            first = first or batch
        assert first is not None
        return self._describe(snapshot_id, first)

    def find(self, snapshot_id: OffsetAndEpoch) -> SnapshotFile:
        """Describe a snapshot of the list by its first batch."""
        if snapshot_id not in self._known:
            self._describe(snapshot_id, next(self.batches(snapshot_id)))
        return self._known[snapshot_id]

    def marks(self) -> dict[Epoch, int]:
        """The mark of the epoch of each snapshot whose first batch can be read."""
        found = {}
        for snapshot_id in self.ids:
            with contextlib.suppress(StorageError):
                found[snapshot_id.epoch] = self.find(snapshot_id).mark
        return found

    def _describe(self, snapshot_id: OffsetAndEpoch, first: RecordBatch) -> SnapshotFile:
        header = first.control[0]
        assert isinstance(header, SnapshotHeader)
        snapshot = SnapshotFile(
            snapshot_id, self._sizes[snapshot_id], header.last_contained_log_timestamp, first.control[1:], header.mark
        )
        self._known[snapshot_id] = snapshot
        return snapshot

    def batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        """All batches of a snapshot, with its header and footer, each of them checked. Raises ReadError."""
        return self._batches(snapshot_id, self._sizes.get(snapshot_id, 0))

    def _batches(self, snapshot_id: OffsetAndEpoch, size: int) -> Iterator[RecordBatch]:
        file, position = self.disk.open_to_read(fmt.snapshot_name(snapshot_id), size), 0
        try:
            for batch in checked_batches(file, snapshot_id):
                yield batch
                position += batch.size
        except ReadError:
            raise
        except StorageError as exc:
            self.disk.check()
            self.disk.damage.report(FileDamage(file.name, "the snapshot is corrupt", position))
            raise ReadError(exc.fault) from None
        finally:
            file.close()

    def bootstrap_control(self) -> tuple[ControlRecord, ...]:
        """The KRaftVersion and Voters records of the 0-0 checkpoint that `kafka-storage format` writes, if there is
        one and it names voters.
        """
        name = fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID)
        if (data := self.disk.load(name)) is None:
            return ()
        records = [record for batch in self._batches(fmt.BOOTSTRAP_SNAPSHOT_ID, len(data)) for record in batch.control]
        self.disk.small_files[name] = data  # The next start may need this file too.

        # With --no-initial-controllers, Kafka 4.4 writes kraft.version 1 without voters. A leader that took this level
        # would never write it into the log, from which brokers and the other nodes learn it.
        if not any(isinstance(record, Voters) for record in records):
            return ()
        return tuple(record for record in records if isinstance(record, KRaftVersion | Voters))

    # --- serving ---

    def read(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes:
        """Return bytes of a snapshot file, after checking them.

        Raises LookupError if there is none, or if it was deleted over a minute ago, and ReadError if it is damaged.
        """
        file = self._served.pop(snapshot_id, None)
        if file is None:
            name = fmt.snapshot_name(snapshot_id)
            if snapshot_id in self._deleted:
                name += fmt.DELETED
            elif snapshot_id not in self._sizes:
                raise LookupError(f"no snapshot {snapshot_id}")
            file = self.disk.open_to_read(name, self.size_of(snapshot_id))
        self._served[snapshot_id] = file
        while len(self._served) > SERVED_MAX:
            self._served.pop(next(iter(self._served))).close()
        if snapshot_id in self._deleted:
            self._deleted[snapshot_id].was_read = True
        ranges = self._ranges.setdefault(snapshot_id, SnapshotRanges(snapshot_id.epoch))
        try:
            data = ranges.read(file, position, max_bytes)
        except Damage as damage:
            raise self.disk.corrupt(FileDamage(file.name, damage.reason, damage.position)) from None

        # A reader in the middle counts even if its start was not seen, as after a restart of this node.
        downloads = self._unfinished_downloads[snapshot_id]
        downloads = downloads + 1 if position == 0 else max(downloads, 1)
        is_finished = position + len(data) >= file.size
        self._unfinished_downloads[snapshot_id] = downloads - 1 if is_finished else downloads
        return data

    def _stop_serving(self, snapshot_id: OffsetAndEpoch) -> None:
        self._ranges.pop(snapshot_id, None)
        self._unfinished_downloads.pop(snapshot_id, None)
        if (file := self._served.pop(snapshot_id, None)) is not None:
            file.close()

    def size_of(self, snapshot_id: OffsetAndEpoch) -> int:
        """The size in bytes of a snapshot that `read` can read. Raises LookupError."""
        deleted = self._deleted.get(snapshot_id)
        return self._sizes[snapshot_id] if deleted is None else deleted.size

    # --- making ---

    def begin(self, snapshot_id: OffsetAndEpoch) -> SnapshotWriter:
        """Start to write a snapshot of this node's own state. It may replace a damaged one."""
        assert snapshot_id not in self or self.is_damaged(snapshot_id), f"snapshot {snapshot_id} exists already"
        return SnapshotWriter(self, snapshot_id, self.disk.open(fmt.part_name(snapshot_id, "own"), create=True))

    def write_part(self, snapshot_id: OffsetAndEpoch, position: int, data: bytes) -> None:
        """Write the next part of a download. Position 0 starts a new download, and drops any other."""
        if position == 0:
            self.drop_download()
            self._download = (snapshot_id, self.disk.open(fmt.part_name(snapshot_id, "download"), create=True))
        assert self._download is not None, f"the download of {snapshot_id} was not started"
        assert self._download[0] == snapshot_id, f"{self._download[0]} is being downloaded, not {snapshot_id}"
        file = self._download[1]
        assert position == file.size, f"the next byte of {snapshot_id} is {file.size}, not {position}"
        file.append((data,))
        self._is_download_checked = False

    def check_download(self, snapshot_id: OffsetAndEpoch) -> File:
        """Check a finished download, and return its description.

        The file is read only once. Raises StorageError if it is not a snapshot.
        """
        assert self._download is not None, f"{snapshot_id} was not downloaded"
        assert self._download[0] == snapshot_id, f"{self._download[0]} was downloaded, not {snapshot_id}"
        file = self._download[1]
        if not self._is_download_checked:
            check_whole(file, snapshot_id)
            self._is_download_checked = True
        return file

    def install(self, snapshot_id: OffsetAndEpoch) -> SnapshotFile:
        """Complete a download. Raises StorageError if the file is not a complete snapshot."""
        file = self.check_download(snapshot_id)
        file.sync()
        self._download = None
        return self.adopt(snapshot_id, file)

    def adopt(self, snapshot_id: OffsetAndEpoch, file: File) -> SnapshotFile:
        """Give a complete and durable `.part` file its final name, durably."""
        size, first = file.size, next(checked_batches(file, snapshot_id))
        file.close()
        name = fmt.snapshot_name(snapshot_id)
        self.disk.restrict(file.name, _READ_ONLY)
        self.before_adopted(snapshot_id)
        self.disk.rename(file.name, name)
        self.disk.sync_directory(fmt.LOG_DIRECTORY)
        self._sizes[snapshot_id] = size
        self._listed = None
        self._stop_serving(snapshot_id)
        snapshot = self._describe(snapshot_id, first)
        self.on_adopted(snapshot)
        return snapshot

    def drop_download(self) -> None:
        """Remove what has been downloaded so far."""
        if self._download is not None:
            _, file = self._download
            self._download = None
            file.close()
            self.disk.unlink(file.name)

    # --- removing ---

    def retire(self, ids: Sequence[OffsetAndEpoch], now_ms: int) -> None:
        """Delete snapshots, durably. Each can still be read until `sweep` removes its file."""
        for snapshot_id in ids:
            name = fmt.snapshot_name(snapshot_id)
            self.disk.rename(name, name + fmt.DELETED, missing_ok=True)
            was_read = snapshot_id in self._served
            self._deleted[snapshot_id] = _Deleted(self._sizes[snapshot_id], now_ms + DELETE_DELAY_MS, was_read)
            self._forget(snapshot_id)
        if ids:
            self.disk.sync_directory(fmt.LOG_DIRECTORY)

    def discard(self, snapshot_id: OffsetAndEpoch) -> None:
        """Delete a damaged snapshot, durably and at once, so that whoever is downloading it asks for another."""
        self._stop_serving(snapshot_id)
        self.disk.unlink(fmt.snapshot_name(snapshot_id))
        self.disk.sync_directory(fmt.LOG_DIRECTORY)
        self._forget(snapshot_id)

    def _forget(self, snapshot_id: OffsetAndEpoch) -> None:
        del self._sizes[snapshot_id]
        self._known.pop(snapshot_id, None)
        self._listed = None

    def sweep(self, now_ms: int, files_left: int, bytes_left: int, kept_bytes: float = math.inf) -> bool:
        """Remove the files of deleted snapshots that nobody has read for a minute, until either limit is used up.

        A busy node can delete many snapshots in a minute. So while the deleted ones have more than `kept_bytes`, those
        that nobody is downloading are removed at once. Returns whether all that are due are removed.
        """
        due = []
        excess_bytes = self.deleted_bytes - kept_bytes
        for snapshot_id, deleted in self._deleted.items():
            if deleted.was_read:
                deleted.was_read = False
                deleted.due_ms = now_ms + DELETE_DELAY_MS
            elif now_ms >= deleted.due_ms or (excess_bytes > 0 and not self._unfinished_downloads[snapshot_id]):
                due.append(snapshot_id)
                excess_bytes -= deleted.size

        for snapshot_id in due:
            if files_left <= 0 or bytes_left <= 0:
                return False
            files_left -= 1
            bytes_left -= self._deleted.pop(snapshot_id).size
            self._stop_serving(snapshot_id)
            self.disk.unlink(fmt.snapshot_name(snapshot_id) + fmt.DELETED)
        return True

    def close(self) -> None:
        """Close all files."""
        for file in self._served.values():
            file.close()
        self._served.clear()
        if self._download is not None:
            self._download[1].close()
            self._download = None


def check_whole(file: Readable, snapshot_id: OffsetAndEpoch) -> None:
    """Check a snapshot file to its end. Raises StorageError if it is damaged."""
    for _ in checked_batches(file, snapshot_id):
        pass


def checked_batches(file: Readable, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
    """All batches of a snapshot file, each of them checked.

    Raises StorageError with file and byte where it is damaged.
    """
    try:
        yield from check_snapshot(walk(file), snapshot_id.epoch)
    except Damage as damage:
        raise StorageError(f"{file.path}: {damage}; the snapshot is corrupt") from None
    except CodecError as exc:
        position = file.size if exc.position is None else exc.position
        raise StorageError(f"{file.path}: byte {position}: {exc.reason}; the snapshot is corrupt") from None
