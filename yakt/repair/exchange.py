"""Exchanges the damaged files of a log for the staged ones, so that the next start completes it after any crash.

The exchange is announced in `yakt.recovery-point`, whose two slots it replaces. No release opens a directory without a
valid slot, so no node ever runs on half of an exchange, and an announcement cannot outlive the log that it was made
for. The last step writes a valid recovery point again. `yakt/storage/FORMAT.md` specifies the files.
"""

import errno
from contextlib import closing, suppress

import google_crc32c
import msgspec

from yakt.errors import StorageError
from yakt.ids import Offset
from yakt.repair.damaged_file import DamagedFile
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.storage.recovery_point import RecoveryPointFile

DAMAGED_DIRECTORY = "yakt.damaged"
STAGED = ".repaired"
"""The suffix of a new file until the exchange."""
_PREFIX = b"yakt-repair 1 "


class Exchange(msgspec.Struct, frozen=True):
    """The end offset of the new log, the files to move to DAMAGED_DIRECTORY, and the staged files to put in place."""

    end: Offset
    remove: tuple[str, ...]
    install: tuple[str, ...]


def format_exchange(exchange: Exchange) -> bytes:
    """The announcement: one line with a checksum."""
    return _with_crc(_PREFIX + msgspec.json.encode(exchange))


def _with_crc(body: bytes) -> bytes:
    return b"%b crc=%08x\n" % (body, google_crc32c.value(body))


def announced_exchange(files: FileSystem) -> Exchange | None:
    """The exchange that a crash has interrupted, if there is one."""
    with closing(DamagedFile(files, fmt.RECOVERY_POINT)) as file:
        data = file.read(0, file.size)
    body = data.rpartition(b" crc=")[0]
    if body.startswith(_PREFIX) and data == _with_crc(body):
        return msgspec.json.decode(body.removeprefix(_PREFIX), type=Exchange)
    return None


def announce(files: FileSystem, exchange: Exchange) -> None:
    """Commit to an exchange whose staged files are durable. The old files of an earlier repair are deleted."""
    disk = FailStopDisk(files)
    disk.make_directory(DAMAGED_DIRECTORY)
    for name in disk.list(DAMAGED_DIRECTORY):
        with suppress(OSError):  # An operator may have put anything there.
            files.unlink(f"{DAMAGED_DIRECTORY}/{name}")
    disk.sync_directory(DAMAGED_DIRECTORY)
    disk.replace(fmt.RECOVERY_POINT, format_exchange(exchange))


def complete(files: FileSystem, exchange: Exchange) -> None:
    """Carry out whatever is left of an announced exchange. Raises StorageError."""
    disk = FailStopDisk(files)
    disk.sync_directory("")  # After a crash of the process alone, the announcement may not be durable yet.
    disk.make_directory(DAMAGED_DIRECTORY)
    present = {*disk.list(""), *(f"{fmt.LOG_DIRECTORY}/{name}" for name in disk.list(fmt.LOG_DIRECTORY))}
    installed = {name for name in exchange.install if name + STAGED not in present}
    for name in exchange.remove:
        if name in present and name not in installed:
            _move_aside(disk, name)
    for directory in (DAMAGED_DIRECTORY, fmt.LOG_DIRECTORY, ""):
        disk.sync_directory(directory)
    for name in exchange.install:
        if name not in installed:
            disk.rename(name + STAGED, name)
    disk.sync_directory(fmt.LOG_DIRECTORY)
    RecoveryPointFile.create(disk, exchange.end).close()


def _move_aside(disk: FailStopDisk, name: str) -> None:
    try:
        disk.files.rename(name, f"{DAMAGED_DIRECTORY}/{name.rpartition('/')[2]}")
    except OSError as exc:
        if exc.errno != errno.EXDEV:
            raise disk.failed("rename", name, exc) from exc
        disk.rename(name, f"{name}.damaged")  # The log is on a file system of its own.


def discard_staged(files: FileSystem) -> None:
    """Delete the staged files of a repair that was not announced. They only take space, so errors are ignored."""
    disk = FailStopDisk(files)
    with suppress(StorageError):
        for name in disk.list(fmt.LOG_DIRECTORY):
            if name.endswith(STAGED):
                disk.unlink(f"{fmt.LOG_DIRECTORY}/{name}")
