"""A data directory for a dry run of a start: real files are read, and all changes are kept in memory.

`open_store` repairs, creates and deletes files while it checks them. With this file system it does all of that as it
would in a node, and raises the same errors, but the directory is neither changed nor locked.
"""

import errno
import os
from collections.abc import Sequence
from pathlib import Path

import attrs

from yakt.storage.disk import FileStatus, Space
from yakt.storage.files import OsFiles
from yakt.storage.format import KAFKA_LOCK
from yakt.storage.kafka_lock import unusable_lock


@attrs.define(eq=False)
class _Contents:
    """The first `real_size` bytes of the file `real`, overlaid by `writes` (position and bytes), oldest first."""

    real: Path | None = None
    real_size: int = 0
    writes: list[tuple[int, bytes]] = attrs.Factory(list)

    @property
    def size(self) -> int:
        return max([self.real_size, *(position + len(data) for position, data in self.writes)])


class DryRunFiles:
    """Implements `yakt.storage.disk.FileSystem`.

    A write that this user is not allowed to make raises the real OSError.
    """

    def __init__(self, root: Path) -> None:
        self._real = OsFiles(root)
        self._files: dict[str, _Contents | None] = {}
        """The files that were opened or renamed, by name; None for those that were removed."""
        self._open: dict[int, _Contents] = {}

    def release(self) -> None:
        """Close the files that are still open, as they are after an error."""
        for handle in tuple(self._open):
            self.close(handle)

    def path(self, name: str) -> str:
        return self._real.path(name)

    def lock(self, name: str) -> str | None:
        kafka_lock = self.path(KAFKA_LOCK)
        if os.path.lexists(kafka_lock) and not os.access(kafka_lock, os.R_OK):
            raise unusable_lock(self._real.root, _error(errno.EACCES))
        self._require_writable(name)
        return None

    def on_log_started(self) -> None:
        """Do nothing, because a dry run takes no lock."""

    def unlock(self) -> None:
        """Do nothing, because a dry run takes no lock."""

    def keep_lock(self) -> str | None:
        return None

    def check_not_replaced(self) -> None:
        """Do nothing, because a dry run takes no lock."""

    def try_new_file(self, data: bytes) -> None:
        """Do nothing, because a dry run writes nothing."""

    def status(self, name: str) -> FileStatus:
        contents = self._contents(name)
        return FileStatus(contents.size, contents)

    def identity(self, handle: int) -> object:
        return self._open[handle]

    def read_uncached(self, name: str, position: int, count: int) -> bytes:
        handle = self.open(name, False)
        try:
            return self.read(handle, position, count)
        finally:
            self.close(handle)

    def list(self, directory: str) -> Sequence[str]:
        names = set(self._real.list(directory))
        for name, contents in self._files.items():
            parent, _, last = name.rpartition("/")
            if parent == directory:
                (names.discard if contents is None else names.add)(last)
        return sorted(names)

    def make_directory(self, name: str) -> None:
        self._require_writable(name)

    def sync_directory(self, name: str) -> None:
        """Do nothing, because a dry run writes nothing."""

    def open(self, name: str, create: bool) -> int:
        if create or ".checkpoint" not in name:  # Complete snapshots are read-only.
            self._require_writable(name)
        contents = self._files[name] = _Contents() if create else self._contents(name)
        handle = os.open(contents.real or os.devnull, os.O_RDONLY | os.O_CLOEXEC)
        self._open[handle] = contents
        return handle

    def close(self, handle: int) -> None:
        del self._open[handle]
        os.close(handle)

    def size(self, handle: int) -> int:
        return self._open[handle].size

    def read(self, handle: int, position: int, count: int) -> bytes:
        contents = self._open[handle]
        end = min(position + count, contents.size)
        real = self._real.read(handle, position, max(0, min(end, contents.real_size) - position))
        if not contents.writes:
            return real
        data = bytearray(real.ljust(end - position, b"\0"))
        for start, written in contents.writes:
            first, last = max(start, position), min(start + len(written), end)
            if first < last:
                data[first - position : last - position] = written[first - start : last - start]
        return bytes(data)

    def write(self, handle: int, position: int, pieces: Sequence[bytes]) -> int:
        data = b"".join(pieces)
        self._open[handle].writes.append((position, data))
        return len(data)

    def sync(self, handle: int) -> None:
        """Do nothing, because a dry run writes nothing."""

    def truncate(self, handle: int, size: int) -> None:
        contents = self._open[handle]
        contents.real_size = min(contents.real_size, size)
        contents.writes = [(start, data[: size - start]) for start, data in contents.writes if start < size]

    def rename(self, old: str, new: str) -> None:
        self._files[new], self._files[old] = self._contents(old), None

    def link(self, old: str, new: str) -> None:
        self._files[new] = self._contents(old)

    def unlink(self, name: str) -> None:
        self._files[name] = None

    def restrict(self, name: str, mode: int) -> str | None:
        return None

    def space(self) -> Space:
        return self._real.space()

    def _contents(self, name: str) -> _Contents:
        if name not in self._files:
            path = self._real.root / name
            return _Contents(path, path.stat().st_size)
        if (contents := self._files[name]) is None:
            raise _error(errno.ENOENT)
        return contents

    def _require_writable(self, name: str) -> None:
        """Raise OSError unless this user may write the file, or create it in the nearest directory that exists."""
        wanted = path = (self._real.root / name).absolute()
        while not os.path.lexists(path):
            path = path.parent
        path.stat()  # This raises for a dangling symbolic link.
        if path != wanted and not path.is_dir():
            raise _error(errno.ENOTDIR)
        if os.statvfs(path).f_flag & os.ST_RDONLY:
            raise _error(errno.EROFS)
        if not os.access(path, os.W_OK | os.X_OK if path.is_dir() else os.W_OK):
            raise _error(errno.EACCES)


def _error(number: int) -> OSError:
    return OSError(number, os.strerror(number))
