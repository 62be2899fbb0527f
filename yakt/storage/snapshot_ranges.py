"""Reads any range of a snapshot file, and checks every batch that the range touches.

A Kafka broker replaces its log with a downloaded snapshot before it has read it, so damaged bytes must never be sent.
"""

from array import array
from bisect import bisect_right

from yakt.batch import SnapshotFooter
from yakt.ids import Epoch
from yakt.storage.scan import Damage, Readable, check_place, walk
from yakt.wire import batch as wire


class SnapshotRanges:
    """The positions and base offsets of one snapshot's batches, as far as the file has been read."""

    def __init__(self, epoch: Epoch) -> None:
        self._epoch = epoch
        self._positions = array("q", [0])
        self._offsets = array("q", [0])

    def read(self, file: Readable, position: int, max_bytes: int) -> bytes:
        """Return the bytes `[position, position + max_bytes)`, or fewer at the end of the file. Raises Damage."""
        index = bisect_right(self._positions, position) - 1
        offset, stop, pieces = self._offsets[index], position + max_bytes, []
        for start, batch in walk(file, self._positions[index]):
            check_place(batch, start, offset, self._epoch)
            offset, end = batch.end_offset, start + batch.size
            if end == file.size and not any(isinstance(record, SnapshotFooter) for record in batch.control):
                raise Damage(end, "the snapshot has no footer")
            if end > self._positions[-1]:
                self._positions.append(end)
                self._offsets.append(offset)
            if end > position:
                pieces.append(wire.encode(batch)[max(0, position - start) : stop - start])
            if end >= stop:
                break
        return b"".join(pieces)
