"""Keeps the snapshot and the segments that the last download has replaced, in a directory that a restore can read.

The download normally contains all their committed records. If the disks of the other voters were rolled back, it does
not, and no node may be able to tell. These files are then the only copy.

The files get a second name before the log changes, so that takes no space, and no crash leaves them in neither place.
Keeping them is a precaution, and the node must be able to catch up without it. So a lack of space or of permissions,
or a damaged original, only causes a warning. A write to a failing disk ends the node, as it does everywhere.
"""

import errno
from collections.abc import Sequence
from contextlib import closing, suppress

from yakt.errors import ReadError, StorageError
from yakt.logger import logger
from yakt.storage import format as fmt
from yakt.storage.damage import DISK_ERRNOS
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.storage.room import can_spare

KEPT = "the metadata that a download replaces is kept: yakt log and yakt snapshot restore read it"
NOT_KEPT = "the metadata that a download replaces cannot be kept"
_COPY_BYTES = 1 << 20
_UNFINISHED = f"{fmt.REPLACED_DIRECTORY}/copy{fmt.TEMPORARY}"


def keep_replaced(store_disk: FailStopDisk, names: Sequence[str]) -> None:
    """Put these files into REPLACED_DIRECTORY, durably, in place of the earlier ones.

    `names` are in the order of replay: the snapshot, if there is one, and then the segments. Raises StorageError.
    """
    store_disk.check()
    files = store_disk.files
    disk = FailStopDisk(files)  # Every failure of `store_disk` would end the node.
    try:
        _require_room(files, 0)  # On a nearly full disk, the log needs the space that these files occupy.
        disk.make_directory(fmt.REPLACED_DIRECTORY)
        _empty(disk)

        # The file with which a replay starts comes last, so that a part is never taken for the whole.
        for name in reversed(names):
            _link_or_copy(disk, name)
            disk.sync_directory(fmt.REPLACED_DIRECTORY)
    except (OSError, StorageError) as exc:
        if _is_failed_write(exc):
            store_disk.failure = disk.failure
            raise
        logger.warning(NOT_KEPT, reason=exc.fault if isinstance(exc, StorageError) else exc.strerror)
        with suppress(OSError):
            files.unlink(_UNFINISHED)
    else:
        logger.info(KEPT, kept_in=files.path(fmt.REPLACED_DIRECTORY))


def _is_failed_write(error: Exception) -> bool:
    cause = error.__cause__
    return not isinstance(error, ReadError) and isinstance(cause, OSError) and cause.errno in DISK_ERRNOS


def _require_room(files: FileSystem, size: int) -> None:
    if not can_spare(files.space(), size):
        raise OSError(errno.ENOSPC, "the disk is nearly full")


def _empty(disk: FailStopDisk) -> None:
    """Delete the earlier files, so that what a crash leaves of them is either complete or cannot be replayed."""
    names = disk.list(fmt.REPLACED_DIRECTORY)
    snapshots = [name for name in names if fmt.parse_snapshot_name(name) is not None]
    segments = [name for name in names if fmt.parse_segment_name(name) is not None]
    for name in (*snapshots, *segments):
        disk.unlink(f"{fmt.REPLACED_DIRECTORY}/{name}")
        disk.sync_directory(fmt.REPLACED_DIRECTORY)


def _link_or_copy(disk: FailStopDisk, name: str) -> None:
    kept_name = f"{fmt.REPLACED_DIRECTORY}/{name.rpartition('/')[2]}"
    try:
        disk.files.link(name, kept_name)
    except OSError as exc:
        if exc.errno in DISK_ERRNOS:
            raise disk.failed("link", name, exc) from exc
        # The log is on a file system of its own, or on one without hard links.
        with closing(disk.open(name)) as source:
            _require_room(disk.files, source.size)
            with closing(disk.open(_UNFINISHED, create=True)) as copy:
                for position in range(0, source.size, _COPY_BYTES):
                    copy.append((source.read(position, _COPY_BYTES),))
                copy.sync()
        disk.rename(_UNFINISHED, kept_name)
