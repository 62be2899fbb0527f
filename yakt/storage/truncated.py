"""Keeps the records that are removed from the log in files of their own, which `yakt log` reads.

Such records were never committed, unless the disks of other voters were lost or rolled back, or this disk damaged them
right after a power failure. Then these files may be the only copy.
"""

from contextlib import suppress

from yakt.errors import ReadError
from yakt.ids import Offset
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.segments import SegmentedLog
from yakt.wire import batch as wire

FILES_MAX = 16
BYTES_MAX = 64 << 20
_READ_BYTES = 1 << 20


def keep_aside(disk: FailStopDisk, log: SegmentedLog, start_offset: Offset, bytes_max: int) -> str:
    """Copy the log from `start_offset` on into a new file, durably, and return its path.

    The oldest of these files are deleted, so that all together have at most `bytes_max` bytes, or a single batch. One
    file takes at most half of that: it has the first records. The copy also ends where the log is damaged.
    """
    pieces: list[bytes] = []
    size, at = 0, start_offset
    with suppress(ReadError):
        while at < log.end_offset and size < bytes_max // 2:
            for batch in log.read(at, log.end_offset, min(_READ_BYTES, bytes_max // 2 - size)):
                if batch.base_offset < log.end_offset:
                    pieces += (wire.head(batch), batch.body)
                    size, at = size + batch.size, batch.end_offset
    return _keep(disk, b"".join(pieces), start_offset, bytes_max)


def keep_damaged_end(disk: FailStopDisk, file: File, position: int, start_offset: Offset, bytes_max: int) -> str | None:
    """Copy a corrupt end of a segment, from `position` on, as `keep_aside` does.

    Returns None if the bytes are all zeros.
    """
    data = file.read(position, min(file.size - position, bytes_max // 2))
    return _keep(disk, data, start_offset, bytes_max) if data.strip(b"\0") else None


def _keep(disk: FailStopDisk, data: bytes, start_offset: Offset, bytes_max: int) -> str:
    size = len(data)
    older = sorted((parsed[0], name) for name in disk.list("") if (parsed := fmt.parse_truncated_name(name)))
    for count, (_, name) in enumerate(reversed(older), start=2):
        file = disk.open(name)
        file.close()
        size += file.size
        if count > FILES_MAX or size > bytes_max:
            disk.unlink(name)
    name = fmt.truncated_name(older[-1][0] + 1 if older else 1, start_offset)
    disk.replace(name, data)
    return disk.path(name)
