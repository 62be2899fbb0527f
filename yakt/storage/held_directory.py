"""Keeps a process in the data directory that it has locked, wherever the path of that directory leads later.

A disk that is mounted late puts another data directory at the same path, with another vote and another log. A check
before each write could come just before the mount. So the data directory and its log directory stay open, and all
names are resolved relative to those descriptors. `check_not_replaced` only tells the process that it should exit.

A directory without a node's files replaces nothing. At the path of the data directory, it is ignored. At the path of
the log directory, it is taken over, because that is how a running node repairs a log directory that was deleted.
"""

import errno
import os
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from yakt.errors import StorageError
from yakt.storage import format as fmt

_REPLACED = "another data directory was mounted or moved to this path, and nothing in it was changed"
_START_AGAIN = ": start the node again to use it"
_CLOSED = -1


class DirectoryReplacedError(StorageError):
    """The path leads to another data directory than the one that was locked, so not even a clean-up may use it."""


class Location(NamedTuple):
    """A path and the descriptor to which it is relative, as the functions of `os` take them."""

    path: str
    dir_fd: int | None = None


@contextmanager
def opened_directory(location: Location) -> Iterator[int]:
    """Open a directory for the duration of the block. Raises OSError."""
    handle = os.open(location.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=location.dir_fd)
    try:
        yield handle
    finally:
        os.close(handle)


class _Descriptor:
    """An open directory, which is still recognized after it was closed."""

    def __init__(self) -> None:
        self.handle = _CLOSED
        self._last_status: os.stat_result | None = None

    def point_at(self, handle: int) -> None:
        if self.handle == _CLOSED:
            self.handle = os.dup(handle)
        else:
            os.dup2(handle, self.handle, inheritable=False)  # Other threads may be using the number.

    def matches(self, status: os.stat_result) -> bool:
        own = self._last_status if self.handle == _CLOSED else os.fstat(self.handle)
        return own is not None and os.path.samestat(own, status)

    def close(self) -> None:
        handle = self.handle
        if handle == _CLOSED:
            return
        with suppress(OSError):
            self._last_status = os.fstat(handle)
        self.handle = _CLOSED
        os.close(handle)


class HeldDirectory:
    """The data directory to which `path` leads now. Raises OSError. The methods may be called from several threads."""

    def __init__(self, path: Path) -> None:
        # A mount over the working directory does not move the process, so a relative path would never show it.
        self._path = path.absolute()
        self._root = _Descriptor()
        self._log = _Descriptor()
        self._mutex = threading.Lock()
        """Held while an unknown directory is examined, so that no other thread takes it over and fills it meanwhile."""
        with opened_directory(Location(str(path))) as root:
            self._root.point_at(root)
        # A new directory has no log directory yet. The first use of the log reports any other error.
        with suppress(OSError), opened_directory(Location(fmt.LOG_DIRECTORY, self.handle)) as log:
            self._log.point_at(log)

    @property
    def handle(self) -> int:
        """The descriptor of the data directory."""
        return self._root.handle

    def close(self) -> None:
        """Close the descriptors. From then on, every use of a name fails."""
        self._root.close()
        self._log.close()

    def locate(self, name: str) -> Location:
        """Where a file or directory is. Raises OSError if it belongs to a log directory that is missing or replaced."""
        first, _, rest = name.partition("/")
        if first != fmt.LOG_DIRECTORY:
            return Location(name or ".", self.handle)
        if not self._log.matches(os.stat(fmt.LOG_DIRECTORY, dir_fd=self.handle)):
            self._take_over_log_directory()
        return Location(rest or ".", self._log.handle)

    def _take_over_log_directory(self) -> None:
        with self._mutex, opened_directory(Location(fmt.LOG_DIRECTORY, self.handle)) as found:
            if _is_foreign(found, self._log):
                raise OSError(errno.EBUSY, _REPLACED + _START_AGAIN)
            self._log.point_at(found)

    def check_not_replaced(self) -> None:
        """Raise DirectoryReplacedError if the path leads to other data. A path that cannot be read shows nothing."""
        for path, own in ((self._path, self._root), (self._path / fmt.LOG_DIRECTORY, self._log)):
            with suppress(OSError):
                if own.matches(os.stat(path)):
                    continue
                with self._mutex, opened_directory(Location(str(path))) as found:
                    if _is_foreign(found, own):
                        raise DirectoryReplacedError(f"{path}: {_REPLACED}", _START_AGAIN)


def _is_foreign(directory: int, own: _Descriptor) -> bool:
    """Whether this is another directory than `own`, and has an identity, a vote, a segment or a snapshot."""
    if own.matches(os.fstat(directory)):
        return False
    return any(
        name in (fmt.META_PROPERTIES, fmt.QUORUM_STATE.rpartition("/")[2])
        or fmt.parse_segment_name(name) is not None
        or fmt.parse_snapshot_name(name) is not None
        for name in os.listdir(directory)
    )
