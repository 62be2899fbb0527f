"""Access to the files of a data directory, which fails permanently after the first error that may have lost data.

A second fsync after a failed one may report success although the data was lost. So after such an error, every further
operation raises StorageError, and the node must stop. Each OSError becomes a StorageError that names the file, the
operation and the reason. A failed read loses nothing: it raises ReadError, and puts the file on the list of damage.

`FileSystem` is the interface to the operating system. `yakt.storage.files` implements it for real files, and
`tests.storage.fake_files` for simulated ones that lose what was not synced. Names are relative to the data directory.
"""

import contextlib
import errno as errno_codes
from collections.abc import Callable, Sequence
from typing import NamedTuple, Protocol, TypeVar, TypeVarTuple

import attrs

from yakt.errors import ReadError, StorageError
from yakt.storage import format as fmt
from yakt.storage.damage import DISK_ERRNOS, DamageList, FileDamage, describe_error, name_error

T = TypeVar("T")
Ts = TypeVarTuple("Ts")


class Space(NamedTuple):
    """The size of a file system, and what is free for this user."""

    total_bytes: int
    free_bytes: int
    total_inodes: int = 0
    free_inodes: int = 0


class FileStatus(NamedTuple):
    """The size of a file, and a value that tells it apart from another file that was given the same name."""

    size: int
    identity: object


class FileSystem(Protocol):
    """File operations, which may raise OSError. Flushes and the scrubber call them from other threads."""

    def path(self, name: str) -> str:
        """The full path, for messages."""

    def lock(self, name: str) -> str | None:
        """Lock the directory for this process until `unlock`. Returns None, or who holds the lock.

        Raises DirectoryInUseError if Kafka holds its own lock on the directory.
        """

    def on_log_started(self) -> None:
        """An empty log has got its first records or snapshot, which show whether Kafka must be kept out."""

    def unlock(self) -> None: ...

    def keep_lock(self) -> str | None:
        """Take the lock again if its file is gone. Returns None, or why the directory must not be changed.

        Raises DirectoryReplacedError, like `check_not_replaced`.
        """

    def check_not_replaced(self) -> None:
        """Raise DirectoryReplacedError if the path leads to another data directory than the one last locked."""

    def try_new_file(self, data: bytes) -> None:
        """Write a file beside the log, which is neither synced nor kept."""

    def status(self, name: str) -> FileStatus: ...

    def identity(self, handle: int) -> object:
        """The identity of an open file, as in `FileStatus`."""

    def read_uncached(self, name: str, position: int, count: int) -> bytes:
        """Open a file, and read from the device instead of the page cache. `position` is a multiple of 64 KiB."""

    def list(self, directory: str) -> Sequence[str]:
        """The names in a directory; none if it does not exist."""

    def make_directory(self, name: str) -> None:
        """Create a directory, with mode 0700, if it does not exist."""

    def sync_directory(self, name: str) -> None: ...

    def open(self, name: str, create: bool) -> int:
        """Open a file for reading and writing. `create` makes an empty one with mode 0600."""

    def close(self, handle: int) -> None: ...

    def size(self, handle: int) -> int: ...

    def read(self, handle: int, position: int, count: int) -> bytes:
        """Returns fewer than `count` bytes only at the end of the file."""

    def write(self, handle: int, position: int, pieces: Sequence[bytes]) -> int:
        """Returns the number of bytes written, which may be fewer than there are."""

    def sync(self, handle: int) -> None: ...

    def truncate(self, handle: int, size: int) -> None: ...

    def rename(self, old: str, new: str) -> None: ...

    def link(self, old: str, new: str) -> None:
        """Give a file a second name."""

    def unlink(self, name: str) -> None: ...

    def restrict(self, name: str, mode: int) -> str | None:
        """Set the permissions of a file or directory. Returns a message if that is impossible but harmless."""

    def space(self) -> Space: ...


_NO_SPACE = "free some space on its file system, then start the node again"
_NO_DIRECTORY = "the data directory ({setting}) must be a directory, or a path where one can be created"
_NO_PERMISSION = "the user who runs the node must own its data directory ({setting}), or be allowed to write all of it"
_ADVICE = {
    errno_codes.ENOSPC: _NO_SPACE,
    errno_codes.EDQUOT: _NO_SPACE,
    errno_codes.EFBIG: "raise the limit for the size of files (ulimit -f), then start the node again",
    errno_codes.EROFS: "mount its file system read-write; the kernel log shows whether an error made it read-only",
    **dict.fromkeys(DISK_ERRNOS, "the disk may be failing: check the kernel log (dmesg)"),
    errno_codes.EACCES: _NO_PERMISSION,
    errno_codes.EPERM: _NO_PERMISSION,
    errno_codes.ENOTDIR: _NO_DIRECTORY,
    errno_codes.ENOENT: _NO_DIRECTORY,
    errno_codes.ELOOP: _NO_DIRECTORY,
}
"""Advice for each error number that an operator can fix."""
_CLOSED = -1
"""The handle of a closed file. A file may be closed twice, and its old handle may belong to another file by then."""


@attrs.define(eq=False)
class File:
    """An open file. `size` is its size in bytes, where `append` writes."""

    disk: "FailStopDisk"
    name: str
    handle: int
    size: int

    @property
    def path(self) -> str:
        """The full path, for messages."""
        return self.disk.path(self.name)

    def append(self, pieces: Sequence[bytes]) -> None:
        """Write all pieces at the end of the file. After an error, recovery removes what was written in part."""
        self.size += self.write(self.size, pieces)

    def write(self, position: int, pieces: Sequence[bytes]) -> int:
        """Write all pieces at `position`. Returns the number of bytes."""
        disk = self.disk
        disk.check()
        total = sum(map(len, pieces))
        try:
            written = disk.files.write(self.handle, position, pieces)
            while written < total:
                rest = b"".join(pieces)[written:]
                more = disk.files.write(self.handle, position + written, (rest,))
                if more <= 0:
                    raise OSError(errno_codes.EIO, "no more bytes were written")
                written += more
        except OSError as exc:
            raise disk.failed("write", self.name, exc) from exc
        return total

    def read(self, position: int, count: int) -> bytes:
        """Return the bytes `[position, position + count)`, or fewer at the end of the file."""
        self.disk.check()
        try:
            return self.disk.files.read(self.handle, position, count)
        except OSError as exc:
            raise self.disk.unreadable("read", self.name, position, exc) from exc

    def sync(self) -> None:
        """Make all that was written durable. May be called from any thread. The file's name is not covered."""
        self.disk.attempt("fdatasync", self.name, self.disk.files.sync, self.handle)

    def truncate(self, size: int) -> None:
        """Shorten the file to `size` bytes, durably."""
        self.disk.attempt("truncate", self.name, self.disk.files.truncate, self.handle, size)
        self.disk.damage.note_truncated(self.name)
        self.size = size
        self.sync()

    def close(self) -> None:
        """Close the file. Errors are ignored, because everything that matters was synced before."""
        handle, self.handle = self.handle, _CLOSED
        if handle != _CLOSED:
            with contextlib.suppress(OSError):
                self.disk.files.close(handle)


class FailStopDisk:
    """One data directory. After the first failure other than a ReadError, all methods raise StorageError."""

    def __init__(self, files: FileSystem) -> None:
        self.files = files
        self.failure: StorageError | None = None
        self.damage = DamageList()
        self.small_files: dict[str, bytes] = {}
        """The contents of each small file, as it was last loaded or stored. A repair writes them again."""

    def check(self) -> None:
        """Raise StorageError if an earlier operation has failed."""
        if self.failure is not None:
            raise StorageError(f"not attempted after an earlier failure: {self.failure}")

    def attempt(self, operation: str, name: str, action: Callable[[*Ts], T], *arguments: *Ts) -> T:
        """Call the file system, unless an earlier operation has failed. Raises StorageError for an OSError."""
        self.check()
        try:
            return action(*arguments)
        except OSError as exc:
            raise self.failed(operation, name, exc) from exc

    def failed(self, operation: str, name: str, error: OSError) -> StorageError:
        """Record a failure, and return the exception to raise."""
        failure = StorageError(*self._describe(operation, name, error))
        self.failure = self.failure or failure
        return failure

    def unreadable(self, operation: str, name: str, position: int, error: OSError) -> ReadError:
        """Report a failed read, and return the exception to raise."""
        self.damage.report_error(error, FileDamage(name, describe_error(error), position))
        fault, advice = self._describe(operation, name, error)
        return ReadError(fault, "" if error.errno == errno_codes.ENOENT else advice)

    def corrupt(self, damage: FileDamage) -> ReadError:
        """Report that a read has returned wrong bytes, and return the exception to raise."""
        self.damage.report(damage)
        path = self.path(damage.name)
        return ReadError(f"{path}: corrupted after the node started, at byte {damage.position}: {damage.reason}")

    def _describe(self, operation: str, name: str, error: OSError) -> tuple[str, str]:
        advice = f"; {_ADVICE[error.errno]}" if error.errno in _ADVICE else ""
        return f"{self.path(name)}: {operation} failed: {name_error(error)}", advice

    def path(self, name: str) -> str:
        """The full path, for messages."""
        return self.files.path(name)

    def lock(self, name: str) -> str | None:
        """Lock the directory for this process. Returns None, or who holds the lock."""
        try:
            return self.files.lock(name)
        except OSError as exc:
            raise self.failed("lock", name, exc) from exc

    def unlock(self) -> None:
        """Release the lock."""
        self.files.unlock()

    def on_log_started(self) -> None:
        """See `FileSystem.on_log_started`."""
        try:
            self.files.on_log_started()
        except OSError as exc:
            raise self.failed("lock", fmt.KAFKA_LOCK, exc) from exc

    def list(self, directory: str) -> Sequence[str]:
        """The names in `directory` ("" for the data directory itself), sorted; none if it does not exist."""
        try:
            return sorted(self.files.list(directory))
        except OSError as exc:
            raise self.failed("list", directory, exc) from exc

    def make_directory(self, name: str) -> None:
        """Create a directory if it does not exist."""
        self.attempt("mkdir", name, self.files.make_directory, name)

    def open(self, name: str, create: bool = False) -> File:
        """Open a file for reading and writing.

        `create` makes an empty one, whose name `sync_directory` makes durable.
        """
        self.check()
        try:
            handle = self.files.open(name, create)
            return File(self, name, handle, self.files.size(handle))
        except OSError as exc:
            raise self.failed("open", name, exc) from exc

    def open_to_read(self, name: str, size: int) -> File:
        """Open a file that should have `size` bytes. Raises ReadError."""
        self.check()
        try:
            return File(self, name, self.files.open(name, False), size)
        except OSError as exc:
            raise self.unreadable("open", name, 0, exc) from exc

    def load(self, name: str) -> bytes | None:
        """Return the contents of a small file; None if it does not exist."""
        directory, _, last = name.rpartition("/")
        if last not in self.list(directory):
            return None
        file = self.open(name)
        try:
            data = file.read(0, file.size)
        finally:
            file.close()
        if name in fmt.REPLACED_FILES:
            self.small_files[name] = data
        return data

    def replace(self, name: str, data: bytes) -> None:
        """Replace the contents of a file, durably. After a crash, it has either the old or the new contents."""
        temporary = name + fmt.TEMPORARY
        file = self.open(temporary, create=True)
        try:
            file.append((data,))
            file.sync()
        finally:
            file.close()
        self.rename(temporary, name)
        self.sync_directory(name.rpartition("/")[0])
        if name in fmt.REPLACED_FILES:
            self.small_files[name] = data

    def rename(self, old: str, new: str, *, missing_ok: bool = False) -> None:
        """Rename a file, replacing any other. `sync_directory` makes it durable."""
        rename = _unless_missing(self.files.rename) if missing_ok else self.files.rename
        self.attempt(f"rename to {new}", old, rename, old, new)
        self.damage.note_removed(old)
        self.damage.note_removed(new)

    def unlink(self, name: str) -> None:
        """Delete a file, unless somebody else already has. `sync_directory` makes it durable."""
        self.attempt("unlink", name, _unless_missing(self.files.unlink), name)
        self.damage.note_removed(name)

    def restrict(self, name: str, mode: int) -> str | None:
        """Set the permissions of a file or directory.

        Returns a message if others keep more permissions, because the file belongs to another user or the file system
        has no permissions. The node can work nevertheless.
        """
        return self.attempt("chmod", name, self.files.restrict, name, mode)

    def sync_directory(self, name: str) -> None:
        """Make new, renamed and deleted names in a directory durable."""
        self.attempt("fsync of the directory", name, self.files.sync_directory, name)


def _unless_missing(action: Callable[[*Ts], None]) -> Callable[[*Ts], None]:
    def run(*arguments: *Ts) -> None:
        with contextlib.suppress(FileNotFoundError):
            action(*arguments)

    return run
