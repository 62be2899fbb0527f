"""Checks whether a data directory has enough free space for a vote and the next records.

An idle node only overwrites bytes, which works on a full disk. Without this check, a full disk would go unnoticed until
the next election.
"""

from yakt.storage.disk import FileSystem, Space
from yakt.storage.lock import MOVED

FREE_BYTES_MIN = 128 << 10
RESERVE_BYTES = 64 << 20
RESERVE_INODES = 64
"""The bytes and inodes reserved for the log, or a fifth of the file system if that is less.

HEALTH warns below the same size.
"""
_HISTORY_BYTES_MIN = 512 << 10
"""The log is deleted in whole segments, so about this much of it can stay under any retention."""
_BLOCK = b"\xff" * 4096


def can_spare(space: Space, size: int) -> bool:
    """Whether an optional file may take `size` more bytes and an inode, without using the log's reserve.

    A total of 0 means that the file system has no such limit, or does not report it.
    """
    if space.total_inodes and space.free_inodes < min(space.total_inodes // 5, RESERVE_INODES):
        return False
    return not space.total_bytes or space.free_bytes - size >= min(space.total_bytes // 5, RESERVE_BYTES)


def would_lower_retention_help(history_bytes: int, *, missing_bytes: int) -> bool:
    """Whether a node can free the missing space by deleting its history."""
    return history_bytes - _HISTORY_BYTES_MIN >= missing_bytes


def why_no_room(files: FileSystem) -> str | None:
    """Return why the node could not store a vote and records now, or None. MOVED says nothing about space.

    This function blocks, and may run in any thread. Raises StorageError if another data directory has the path.
    """
    failure = None
    try:
        files.try_new_file(_BLOCK)  # Only a new file shows that inodes or a quota are used up.
    except OSError as exc:
        if exc.strerror == MOVED:
            return MOVED  # The free space at the path may be that of another disk.
        failure = f"a new file cannot be written: {exc.strerror}"

    try:
        space = files.space()
    except OSError as exc:
        return failure or f"the free space is unknown: {exc.strerror}"
    if space.total_bytes and space.free_bytes < FREE_BYTES_MIN:
        return f"{space.free_bytes} bytes are free"
    return failure
