"""The lock of a real data directory, which also tells a running node whether the directory is still its own.

The lock is an flock on a file with the process id. The kernel releases it when the process ends, however it ends. The
file is written only once, so a job that deletes old files deletes it too, and the node must then take the lock again.
It may do so only in the directory that it has locked: after a move or an unmount, the same path may lead to another
disk or to another node's files.
"""

import fcntl
import os
import threading
from contextlib import ExitStack, suppress
from pathlib import Path

from yakt.errors import StorageError

MOVED = "the data directory was moved, deleted, unmounted or hidden by a mount: put it back, or undo that mount"


class DirectoryInUseError(StorageError):
    """Another process has locked the directory, so not even a clean-up may change it."""


class DirectoryLock:
    """The lock in the file `path`. `keep` may be called from several threads."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file: int | None = None
        self._directory: int | None = None
        """The directory stays open, so that a new directory cannot get its inode number."""
        self._mutex = threading.Lock()

    def acquire(self, dir_fd: int | None = None) -> str | None:
        """Take the lock, in the directory `dir_fd` if that is given. Returns None, or who holds it. Raises OSError."""
        parent = self._path.parent if dir_fd is None else "."
        with ExitStack() as on_failure:
            on_failure.callback(self.release)
            self._directory = os.open(parent, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC, dir_fd=dir_fd)
            self._file = self._open_file()
            if not _try_flock(self._file):
                return _holder(self._file)
            _write_process_id(self._file)
            on_failure.pop_all()
        return None

    def release(self) -> None:
        """Release the lock, if it is held."""
        with self._mutex:
            for handle in (self._file, self._directory):
                if handle is not None:
                    os.close(handle)
            self._file = self._directory = None

    def keep(self) -> str | None:
        """Take the lock again if its file is gone. Returns None, or why the directory must not be changed."""
        if is_at(self._file, self._path):
            return None
        with self._mutex:
            if is_at(self._file, self._path):  # Another thread has just taken the lock again.
                return None
            if not is_at(self._directory, self._path.parent):
                return MOVED
            try:
                return self._acquire_again()
            except OSError as exc:
                return f"{self._path.name} cannot be created again ({exc.strerror}): make the data directory writable"

    def _acquire_again(self) -> str | None:
        assert self._file is not None
        handle = self._open_file()
        try:
            if not _try_flock(handle):
                return f"{_holder(handle)} has locked the data directory too: stop that process"
            if _read_process_id(handle) not in ("", str(os.getpid())):
                return (
                    f"{_holder(handle)} has used the data directory, for example for a restore: if this node may "
                    f"overwrite what that process wrote, delete {self._path.name}"
                )
            _write_process_id(handle)
            os.dup2(handle, self._file, inheritable=False)  # Other threads may be using the old descriptor's number.
        finally:
            os.close(handle)
        return None

    def _open_file(self) -> int:
        return os.open(self._path.name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600, dir_fd=self._directory)


def is_at(handle: int | None, path: Path, dir_fd: int | None = None) -> bool:
    """Whether `path` leads to this open file. An error such as EIO is no sign that the file was moved."""
    try:
        return handle is not None and os.path.samestat(os.stat(path, dir_fd=dir_fd), os.fstat(handle))
    except OSError as exc:
        return not isinstance(exc, FileNotFoundError | NotADirectoryError)


def _try_flock(handle: int) -> bool:
    with suppress(BlockingIOError):
        fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False


def _write_process_id(handle: int) -> None:
    os.ftruncate(handle, 0)
    os.pwrite(handle, f"{os.getpid()}\n".encode(), 0)


def _read_process_id(handle: int) -> str:
    return os.pread(handle, 64, 0).decode("ascii", "replace").strip()


def _holder(handle: int) -> str:
    process_id = _read_process_id(handle)
    return f"process {process_id}" if process_id else "another process"
