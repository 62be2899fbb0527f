"""A file whose contents can be rebuilt from the log. It is never synced, and an error with it never stops the node."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress

import attrs

from yakt.storage.disk import FailStopDisk
from yakt.storage.room import can_spare


@attrs.frozen
class DerivedFile:
    """One derived file. After a crash, it may contain any part of what was written. The methods raise OSError."""

    _disk: FailStopDisk
    _name: str

    @property
    def path(self) -> str:
        """The full path, for messages."""
        return self._disk.path(self._name)

    def read(self) -> bytes:
        """Return the whole file, or no bytes if it does not exist."""
        with suppress(FileNotFoundError), self._opened(create=False) as handle:
            return self._disk.files.read(handle, 0, self._disk.files.size(handle))
        return b""

    def size(self) -> int:
        """Return the file's size in bytes; 0 if it does not exist."""
        with suppress(FileNotFoundError), self._opened(create=False) as handle:
            return self._disk.files.size(handle)
        return 0

    def write(self, position: int, data: bytes, *, keep_free: int = 0) -> None:
        """Append `data` to the file, whose end must be at `position`. Position 0 starts a new file.

        Nothing is written if that would leave less than the log's reserve and `keep_free` more bytes.
        """
        if not can_spare(self._disk.files.space(), len(data) + keep_free):
            raise OSError("the disk is nearly full, and the remaining space is reserved for the log")
        with self._opened(create=position == 0) as handle:
            if self._disk.files.write(handle, position, (data,)) != len(data):
                raise OSError("there is not enough disk space for the whole file")

    def remove(self) -> None:
        """Delete the file, and ignore any error."""
        with suppress(OSError):
            self._disk.files.unlink(self._name)

    @contextmanager
    def _opened(self, *, create: bool) -> Iterator[int]:
        handle = self._disk.files.open(self._name, create)
        try:
            yield handle
        finally:
            self._disk.files.close(handle)
