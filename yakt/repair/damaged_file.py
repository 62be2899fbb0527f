"""Reads a file of which some blocks may be unreadable."""

from collections.abc import Callable
from contextlib import suppress

from yakt.storage.damage import DAMAGE_ERRNOS
from yakt.storage.disk import FailStopDisk, FileSystem

BLOCK_BYTES = 4096


class DamagedFile:
    """Implements `yakt.storage.scan.Readable`. An unreadable block reads as zeros, and sets `has_read_error`.

    An error that is not damage, such as a missing permission, raises StorageError. `on_read` is called before each
    read, and may raise to end a long scan.
    """

    def __init__(self, files: FileSystem, name: str, on_read: Callable[[], None] = lambda: None) -> None:
        self.name, self.path, self.size = name, files.path(name), 0
        self.is_size_known = self.has_read_error = False
        self._files, self._on_read = files, on_read
        self._handle: int | None = None
        try:
            self._handle = files.open(name, False)
            self.size, self.is_size_known = files.size(self._handle), True
        except OSError as exc:
            self._note("open", exc)

    def read(self, position: int, count: int) -> bytes:
        """Return the bytes `[position, position + count)`, or fewer at the end of the file."""
        self._on_read()
        end = min(position + count, self.size)
        if self._handle is None or end <= position:
            return b""
        try:
            return self._files.read(self._handle, position, end - position)
        except OSError as exc:
            self._note("read", exc)
        starts = [position, *range(position - position % BLOCK_BYTES + BLOCK_BYTES, end, BLOCK_BYTES)]
        if len(starts) == 1:
            return bytes(end - position)
        return b"".join(self.read(at, until - at) for at, until in zip(starts, [*starts[1:], end], strict=True))

    def close(self) -> None:
        """Close the file."""
        if self._handle is not None:
            with suppress(OSError):
                self._files.close(self._handle)

    def _note(self, operation: str, error: OSError) -> None:
        if error.errno not in DAMAGE_ERRNOS:
            raise FailStopDisk(self._files).failed(operation, self.name, error) from error
        self.has_read_error = True
