"""The stored lower bound of the high watermark: what a node knows to be committed when it starts.

The file is overwritten after each commit, without a sync. So it is exact after a crash of the process, and may be older
after a power failure. It names the epoch of the last committed record too, because Kafka or an earlier release may have
changed the log since, without knowing of this file.
"""

from bisect import bisect_left
from collections.abc import Sequence

from yakt.errors import CodecError, ReadError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk


def load_high_watermark(disk: FailStopDisk, notes: list[str]) -> OffsetAndEpoch | None:
    """Return the stored high watermark; None if the file is missing, unreadable or corrupt."""
    try:
        data = disk.load(fmt.HIGH_WATERMARK)
        return fmt.parse_high_watermark(data) if data else None
    except ReadError as exc:
        notes.append(f"{exc.fault}: the node will learn the high watermark from the leader again")
        return None
    except CodecError as exc:
        notes.append(
            f"{disk.path(fmt.HIGH_WATERMARK)}: {exc}: the node will learn the high watermark from the leader again"
        )
        return None


class HighWatermarkFile:
    """The open high watermark file. `offset` is the stored value, or 0, and `contents` are the file's bytes."""

    def __init__(
        self, disk: FailStopDisk, epochs: Sequence[OffsetAndEpoch], end_offset: Offset, found: OffsetAndEpoch | None
    ) -> None:
        """Open or create the file of a log that has these epochs and this end.

        The stored value `found` is ignored if it does not match that log.
        """
        point = OffsetAndEpoch(Epoch(0), Offset(0))
        if found is not None and found.offset <= end_offset and found == _point_at(epochs, found.offset):
            point = found
        self.offset, self.contents = point.offset, fmt.format_high_watermark(point)
        self.file = disk.open(fmt.HIGH_WATERMARK, create=not self.offset)
        if not self.offset:
            self.file.write(0, (self.contents,))
        if found is None:
            disk.sync_directory("")

    def save(self, epochs: Sequence[OffsetAndEpoch], offset: Offset) -> None:
        """All records below `offset` are committed, and durable in the log that has these epochs."""
        if offset > self.offset and (point := _point_at(epochs, offset)) is not None:
            self.contents = fmt.format_high_watermark(point)
            self.file.write(0, (self.contents,))
            self.offset = offset

    def sync(self) -> None:
        """Make what was saved durable. May be called from any thread.

        The first byte, which never changes, is written again, so that the sync has to reach the disk.
        """
        self.file.write(0, (b"0",))
        self.file.sync()

    def close(self) -> None:
        """Close the file."""
        self.file.close()


def _point_at(epochs: Sequence[OffsetAndEpoch], offset: Offset) -> OffsetAndEpoch | None:
    """`offset` with the epoch of the record before it; None if the log starts there or later."""
    index = bisect_left(epochs, offset, key=lambda start: start.offset)
    return OffsetAndEpoch(epochs[index - 1].epoch, offset) if index else None
