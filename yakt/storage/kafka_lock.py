"""Kafka's lock on a directory, which keeps Kafka and YAKt from writing to one log.

A Kafka server takes an exclusive POSIX lock on `.lock` before it opens a log, and deletes the file when it stops. YAKt
takes a shared lock. That keeps Kafka out just as well, and needs no permission to write a file that Kafka's user has
left. YAKt's own processes exclude one another with `yakt.storage.lock`.

If the file exists, YAKt always locks it. `yakt.storage.provenance` decides where a node creates it.
"""

import errno
import fcntl
import os
import stat
import struct
import sys
import threading
from contextlib import ExitStack, closing, suppress
from pathlib import Path

from yakt.errors import StorageError
from yakt.storage import format as fmt
from yakt.storage.damage import name_error
from yakt.storage.lock import DirectoryInUseError, is_at

_READ = os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK
_F_OFD_SETLK = 37
"""Python has this constant of Linux only if it was built with recent headers."""
_SHARED_ON_WHOLE_FILE = struct.pack("hhqqi0q", fcntl.F_RDLCK, os.SEEK_SET, 0, 0, 0)
"""Linux's struct flock."""


class KafkaLock:
    """The lock on `.lock` in `directory`. Its methods may be called from several threads.

    With `dir_fd`, the lock stays in that open directory, wherever the path leads later.
    """

    def __init__(self, directory: Path, dir_fd: int | None = None) -> None:
        self._path = directory / fmt.KAFKA_LOCK
        self._dir_fd = dir_fd
        self._name = self._path if dir_fd is None else Path(fmt.KAFKA_LOCK)
        self._file: int | None = None
        self._has_created_file = False
        self._mutex = threading.Lock()

    def hold(self, *, create: bool) -> None:
        """Take the lock, or take it again if its file was deleted. Raises DirectoryInUseError and OSError.

        Without `create`, nothing happens if there is no file and the lock is not held.
        """
        with self._mutex:
            if is_at(self._file, self._name, self._dir_fd):
                return
            has_created_file = (create or self._file is not None) and _create(self._name, self._dir_fd)
            try:
                handle = os.open(self._name, _READ, dir_fd=self._dir_fd)
            except FileNotFoundError:
                if create:
                    raise
                return

            with ExitStack() as on_failure:
                on_failure.callback(os.close, handle)
                if not _try_lock(handle):
                    raise DirectoryInUseError(
                        f"{self._path}: a Kafka server or kafka-metadata-shell.sh is using this directory",
                        ". Nothing was changed. Stop that process, and if YAKt replaces it, disable its service",
                    )
                on_failure.pop_all()

            if self._file is not None:
                os.close(self._file)
            self._file = handle
            self._has_created_file = has_created_file

    def close(self, *, delete: bool = False) -> None:
        """Release the lock, if it is held. The file is deleted if this object has created it, or with `delete`."""
        with self._mutex:
            if self._file is None:
                return
            if (delete or self._has_created_file) and is_at(self._file, self._name, self._dir_fd):
                with suppress(OSError):  # A file without a lock stops nobody.
                    os.unlink(self._name, dir_fd=self._dir_fd)
            os.close(self._file)
            self._file = None


def refuse_if_kafka_runs(directory: Path) -> None:
    """Raise DirectoryInUseError if Kafka is seen to hold its lock. This check does not keep Kafka out afterwards."""
    with suppress(OSError), closing(KafkaLock(directory)) as lock:
        lock.hold(create=False)


def unusable_lock(directory: Path, error: OSError) -> StorageError:
    """The refusal of a directory whose `.lock` exists, but cannot be locked."""
    return StorageError(
        f"{directory / fmt.KAFKA_LOCK}: cannot check whether Kafka is using this directory: {name_error(error)}",
        "; let this user read the file, or delete it while Kafka is stopped",
    )


def _create(path: Path, dir_fd: int | None) -> bool:
    """Create the file, unless it exists. Returns whether it was created.

    The file outlasts a crash of the node, and Kafka must open it for writing after a rollback. So it gets the owner of
    the directory, and is open to whoever may write to the directory.
    """
    directory = os.stat(path.parent, dir_fd=dir_fd)
    writable = directory.st_mode & (stat.S_IWGRP | stat.S_IWOTH)
    readable = writable << 1
    try:
        handle = os.open(path, _READ | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=dir_fd)
    except FileExistsError:
        return False
    with suppress(OSError):  # Not every file system has permissions, and only root may give a file away.
        os.fchmod(handle, 0o600 | readable | writable)
        os.fchown(handle, -1, directory.st_gid)
        os.fchown(handle, directory.st_uid, -1)
    os.close(handle)
    return True


def _try_lock(handle: int) -> bool:
    try:
        _lock(handle)
    except (BlockingIOError, PermissionError):  # POSIX allows both errors for a lock that another process holds.
        return False
    return True


def _lock(handle: int) -> None:
    # A process loses a POSIX lock when it closes any descriptor of the file. Linux's lock on an open file description
    # conflicts with Kafka's in the same way, but lasts until this descriptor is closed.
    if sys.platform == "linux":
        try:
            fcntl.fcntl(handle, _F_OFD_SETLK, _SHARED_ON_WHOLE_FILE)
        except OSError as exc:
            if exc.errno != errno.EINVAL:  # Some sandboxes lack these locks.
                raise
        else:
            return
    fcntl.lockf(handle, fcntl.LOCK_SH | fcntl.LOCK_NB)
