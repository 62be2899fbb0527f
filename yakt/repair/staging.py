"""Writes the new files of a repair beside the old ones, without using up the disk."""

from collections.abc import Callable, Collection, Iterable

from yakt.errors import StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.repair.exchange import STAGED
from yakt.repair.outline import CHUNK_BYTES
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, File, FileSystem
from yakt.storage.room import FREE_BYTES_MIN
from yakt.storage.snapshots import check_whole
from yakt.wire import batch as wire
from yakt.wire.no_ops import BatchOrRun, NoOpRun, single_batches

SPARE_BYTES = 2 * FREE_BYTES_MIN
SPARE_INODES = 4
"""What must stay free, so that the exchange can be completed and the node can then store a vote."""


class NoRoomError(Exception):
    """The new files do not fit on the disk. They have at least `size` bytes."""

    def __init__(self, size: int) -> None:
        super().__init__(size)
        self.size = size


class Staging:
    """The staged files, of which one is open at a time. The methods raise NoRoomError and StorageError.

    `on_write` is called before each write, and may raise to end the work.
    """

    def __init__(self, files: FileSystem, on_write: Callable[[], None]) -> None:
        self.names: list[str] = []
        """The final names of the files."""
        self.written_bytes = 0
        self._disk, self._on_write = FailStopDisk(files), on_write
        self._file: File | None = None
        self._buffer = bytearray()

    def require_room(self, size: int) -> None:
        """Raise NoRoomError unless `size` more bytes fit. A total of 0 means that the file system reports no limit."""
        space = self._disk.attempt("statvfs", "", self._disk.files.space)
        lacks_inodes = space.total_inodes and space.free_inodes < SPARE_INODES
        if lacks_inodes or (space.total_bytes and space.free_bytes < size + SPARE_BYTES):
            raise NoRoomError(self.written_bytes + size)

    def write_file(self, name: str, parts: Iterable[bytes]) -> File:
        """Stage a file with these contents."""
        file = self._begin(name)
        for part in parts:
            self._add(part)
        self._write_buffer()
        return file

    def write_snapshot(self, snapshot_id: OffsetAndEpoch, parts: Iterable[bytes]) -> bool:
        """Stage a snapshot. Returns whether it is complete and intact."""
        file = self.write_file(fmt.snapshot_name(snapshot_id), parts)
        try:
            check_whole(file, snapshot_id)
        except StorageError:
            return False
        self._disk.restrict(file.name, 0o400)
        return True

    def write_segments(self, batches: Iterable[BatchOrRun], segment_bytes: int, old_bases: Collection[Offset]) -> None:
        """Stage consecutive batches. A new segment starts where one is full, and where one started in the old log."""
        size = 0
        for found in batches:
            if isinstance(found, NoOpRun) and 0 < size <= segment_bytes - found.size:
                has_old_base = any(found.base_offset <= base < found.end_offset for base in old_bases)
                if not has_old_base:
                    self._add(found.data)
                    size += found.size
                    continue
            for batch in single_batches(found):
                if not size or size + batch.size > segment_bytes or batch.base_offset in old_bases:
                    self._begin(fmt.segment_name(batch.base_offset))
                    size = 0
                self._add(wire.encode(batch))
                size += batch.size

    def finish(self) -> None:
        """Make all files and their names durable."""
        self._end_file()
        self._disk.sync_directory(fmt.LOG_DIRECTORY)

    def close(self) -> None:
        """Close the open file without writing anything."""
        if self._file is not None:
            self._file.close()
            self._file = None

    def _begin(self, name: str) -> File:
        self._end_file()
        self._on_write()
        self._file = self._disk.open(name + STAGED, create=True)
        self.names.append(name)
        return self._file

    def _add(self, data: bytes) -> None:
        self._buffer += data
        if len(self._buffer) >= CHUNK_BYTES:
            self._write_buffer()

    def _write_buffer(self) -> None:
        if self._file is not None and self._buffer:
            self._on_write()
            self.require_room(len(self._buffer))
            self._file.append((bytes(self._buffer),))
            self.written_bytes += len(self._buffer)
            self._buffer.clear()

    def _end_file(self) -> None:
        if self._file is not None:
            self._write_buffer()
            self._file.sync()
            self.close()
