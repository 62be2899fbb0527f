"""Real files, as the storage layer uses them."""

import contextlib
import errno
import fcntl
import mmap
import os
import shutil
import stat
import sys
from collections.abc import Sequence
from pathlib import Path

from yakt.storage.disk import FileStatus, Space
from yakt.storage.format import KAFKA_LOCK, LOG_DIRECTORY, TEMPORARY
from yakt.storage.held_directory import HeldDirectory, Location, opened_directory
from yakt.storage.kafka_lock import KafkaLock, unusable_lock
from yakt.storage.lock import MOVED, DirectoryInUseError, DirectoryLock, is_at
from yakt.storage.provenance import Provenance, find_provenance, remember_bootstrap

_NOT_CHANGEABLE = (errno.EPERM, errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOSYS)
"""The errors of a chmod on a file that belongs to another user, or on a file system without permissions."""
_TAKEN_BY_KAFKA = "Kafka has locked the data directory: stop Kafka, and disable its service"
_PIECES_MAX = 1024
"""The number of pieces that one pwritev accepts on Linux (IOV_MAX)."""
_DIRECT_ALIGNMENT = 64 << 10
"""O_DIRECT reads whole blocks of the device. This size is a multiple of every block size."""


class OsFiles:
    """The files below `root`. From `lock` on, they are those of the locked directory, even if the path changes."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._held: HeldDirectory | None = None
        self._lock: DirectoryLock | None = None
        self._kafka_lock = KafkaLock(root)
        self._was_taken_by_kafka = False

    def path(self, name: str) -> str:
        return str(self.root / name)

    def _locate(self, name: str) -> Location:
        return Location(self.path(name)) if self._held is None else self._held.locate(name)

    def _open(self, name: str, flags: int) -> int:
        path, dir_fd = self._locate(name)
        return os.open(path, flags | os.O_CLOEXEC, 0o600, dir_fd=dir_fd)

    def lock(self, name: str) -> str | None:
        with contextlib.ExitStack() as on_failure:
            held = on_failure.enter_context(contextlib.closing(HeldDirectory(self.root)))
            self.check_not_replaced()  # A repair locks again, and must get the directory that was refused.

            # Kafka's lock comes first, so that not even YAKt's lock file appears in the directory of a running server.
            provenance = self._provenance(held)
            kafka_lock = on_failure.enter_context(contextlib.closing(KafkaLock(self.root, held.handle)))
            try:
                kafka_lock.hold(create=provenance is Provenance.KAFKA_OR_UNKNOWN)
            except OSError as exc:
                if os.path.lexists(self.root / KAFKA_LOCK):
                    raise unusable_lock(self.root, exc) from None
                raise

            lock = DirectoryLock(self.root / name)
            if (holder := lock.acquire(held.handle)) is not None:
                return holder
            on_failure.pop_all()
        self._held = held
        self._lock = lock
        self._kafka_lock = kafka_lock

        if provenance is Provenance.YAKT_BY_FIRST_RECORD:
            remember_bootstrap(held.handle)
        return None

    def _provenance(self, held: HeldDirectory) -> Provenance:
        found = find_provenance(self.root)
        return found if is_at(held.handle, self.root) else Provenance.KAFKA_OR_UNKNOWN

    def on_log_started(self) -> None:
        assert self._held is not None, "the directory was never locked"
        provenance = self._provenance(self._held)
        if provenance is Provenance.KAFKA_OR_UNKNOWN:
            self._kafka_lock.hold(create=True)
            return
        # An earlier start may have left the file, if the node was killed while its log was empty.
        self._kafka_lock.close(delete=True)
        if provenance is Provenance.YAKT_BY_FIRST_RECORD:
            remember_bootstrap(self._held.handle)

    def unlock(self) -> None:
        self._kafka_lock.close()
        if self._lock is not None:
            self._lock.release()
        if self._held is not None:
            self._held.close()

    def check_not_replaced(self) -> None:
        if self._held is not None:
            self._held.check_not_replaced()

    def _is_moved(self) -> bool:
        return self._held is not None and not is_at(self._held.handle, self.root)

    def keep_lock(self) -> str | None:
        assert self._lock is not None, "the directory was never locked"
        self.check_not_replaced()
        if self._is_moved():
            return MOVED
        if (displacement := self._lock.keep()) is not None:
            return displacement
        try:
            self._kafka_lock.hold(create=False)
        except DirectoryInUseError:
            self._was_taken_by_kafka = True
        except OSError as exc:
            return f"{KAFKA_LOCK} cannot be locked ({exc.strerror}): check its permissions and those of the directory"
        return _TAKEN_BY_KAFKA if self._was_taken_by_kafka else None

    def _check_not_taken(self) -> None:
        """Fail every change once Kafka has had the log. That ends the node, whose next start checks the files."""
        if self._was_taken_by_kafka:
            raise OSError(errno.EBUSY, _TAKEN_BY_KAFKA)

    def status(self, name: str) -> FileStatus:
        path, dir_fd = self._locate(name)
        status = os.stat(path, dir_fd=dir_fd)
        if stat.S_ISDIR(status.st_mode):
            raise IsADirectoryError(errno.EISDIR, os.strerror(errno.EISDIR))
        return FileStatus(status.st_size, (status.st_dev, status.st_ino))

    def identity(self, handle: int) -> object:
        status = os.fstat(handle)
        return status.st_dev, status.st_ino

    def read_uncached(self, name: str, position: int, count: int) -> bytes:
        handle = self._open(name, os.O_RDONLY | os.O_NONBLOCK)
        try:
            if sys.platform == "darwin":
                fcntl.fcntl(handle, fcntl.F_NOCACHE, 1)
            else:
                try:
                    return _read_directly(handle, position, count)
                except OSError as exc:
                    if exc.errno not in (errno.EINVAL, errno.EOPNOTSUPP):
                        raise
                # The file system has no O_DIRECT. Asking it to drop the cached pages is the next best thing.
                fcntl.fcntl(handle, fcntl.F_SETFL, 0)
                os.posix_fadvise(handle, position, _whole_blocks(count), os.POSIX_FADV_DONTNEED)
            return self.read(handle, position, count)
        finally:
            os.close(handle)

    def list(self, directory: str) -> Sequence[str]:
        try:
            with opened_directory(self._locate(directory)) as handle:
                return os.listdir(handle)
        except FileNotFoundError:
            return ()

    def make_directory(self, name: str) -> None:
        if self._held is None or not name:
            _make_directories(self.root / name)
            return
        with contextlib.suppress(FileExistsError):
            os.mkdir(name, 0o700, dir_fd=self._held.handle)
            self.sync_directory(name.rpartition("/")[0])

    def sync_directory(self, name: str) -> None:
        with opened_directory(self._locate(name)) as handle:
            sync_file(handle)

    def try_new_file(self, data: bytes) -> None:
        self.check_not_replaced()  # Otherwise a disk that has just been mounted would be reported as full.
        if self._is_moved():
            raise FileNotFoundError(errno.ENOENT, MOVED)
        with open(self._open_nameless(), "wb") as file:
            file.write(data)

    def _open_nameless(self) -> int:
        if sys.platform == "linux":
            with contextlib.suppress(OSError):  # Not every file system has O_TMPFILE.
                return self._open(LOG_DIRECTORY, os.O_RDWR | os.O_TMPFILE)
        name = f"{LOG_DIRECTORY}/room{TEMPORARY}"
        handle = self.open(name, True)
        with contextlib.suppress(OSError):  # The next start deletes temporary files.
            self.unlink(name)
        return handle

    def open(self, name: str, create: bool) -> int:
        if create:
            self._check_not_taken()
        flags = os.O_RDWR | (os.O_CREAT | os.O_TRUNC if create else 0)
        try:
            return self._open(name, flags)
        except PermissionError:
            if create or ".checkpoint" not in name:
                raise
            return self._open(name, os.O_RDONLY)  # Complete snapshots are read-only.

    def close(self, handle: int) -> None:
        os.close(handle)

    def size(self, handle: int) -> int:
        return os.fstat(handle).st_size

    def read(self, handle: int, position: int, count: int) -> bytes:
        data = os.pread(handle, count, position)
        if len(data) == count or not data:
            return data
        pieces = [data]
        left, position = count - len(data), position + len(data)
        while left > 0 and (data := os.pread(handle, left, position)):  # One pread returns at most 2 GiB.
            pieces.append(data)
            left, position = left - len(data), position + len(data)
        return b"".join(pieces)

    def write(self, handle: int, position: int, pieces: Sequence[bytes]) -> int:
        self._check_not_taken()
        return os.pwritev(handle, pieces[:_PIECES_MAX], position)

    def sync(self, handle: int) -> None:
        self._check_not_taken()
        sync_file(handle, data_only=True)

    def truncate(self, handle: int, size: int) -> None:
        self._check_not_taken()
        os.ftruncate(handle, size)
        sync_file(handle)  # Not every file system makes the new size durable with fdatasync.

    def rename(self, old: str, new: str) -> None:
        self._check_not_taken()
        source = self._locate(old)
        target = self._locate(new)
        os.rename(source.path, target.path, src_dir_fd=source.dir_fd, dst_dir_fd=target.dir_fd)

    def link(self, old: str, new: str) -> None:
        self._check_not_taken()
        source = self._locate(old)
        target = self._locate(new)
        os.link(source.path, target.path, src_dir_fd=source.dir_fd, dst_dir_fd=target.dir_fd)

    def unlink(self, name: str) -> None:
        self._check_not_taken()
        path, dir_fd = self._locate(name)
        os.unlink(path, dir_fd=dir_fd)

    def restrict(self, name: str, mode: int) -> str | None:
        path, dir_fd = self._locate(name)
        before = stat.S_IMODE(os.stat(path, dir_fd=dir_fd).st_mode)
        if before == mode:
            return None
        try:
            os.chmod(path, mode, dir_fd=dir_fd)
        except OSError as exc:
            if exc.errno not in _NOT_CHANGEABLE:
                raise
            if before & ~mode:
                return f"{self.path(name)}: its mode is {before:04o} and cannot be changed to {mode:04o}"
        return None

    def space(self) -> Space:
        usage, inodes = shutil.disk_usage(self.root), os.statvfs(self.root)
        return Space(usage.total, usage.free, inodes.f_files, inodes.f_favail)


def _make_directories(path: Path) -> None:
    missing: list[Path] = []
    while not path.exists():
        missing.append(path)
        path = path.parent
    for directory in reversed(missing):
        with contextlib.suppress(FileExistsError):
            directory.mkdir(mode=0o700)
        sync_path(directory.parent)


def _read_directly(handle: int, position: int, count: int) -> bytes:
    if sys.platform != "darwin":
        fcntl.fcntl(handle, fcntl.F_SETFL, os.O_DIRECT)
    with mmap.mmap(-1, _whole_blocks(count), mmap.MAP_PRIVATE) as buffer:  # O_DIRECT needs aligned memory.
        return buffer[: min(count, os.preadv(handle, [buffer], position))]


def _whole_blocks(count: int) -> int:
    return count + -count % _DIRECT_ALIGNMENT


def sync_file(handle: int, *, data_only: bool = False) -> None:
    """Make an open file or directory durable. With `data_only`, its timestamps are not synced. Raises OSError."""
    if sys.platform == "darwin":
        fcntl.fcntl(handle, fcntl.F_FULLFSYNC)  # On macOS, fsync leaves the data in the drive's cache.
    elif data_only:
        os.fdatasync(handle)
    else:
        os.fsync(handle)


def sync_path(path: Path) -> None:
    """Make the names in a directory durable. Raises OSError."""
    with opened_directory(Location(str(path))) as handle:
        sync_file(handle)
