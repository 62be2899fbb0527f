"""`yakt.checked` lets a start skip the decoding of batches that the node has written or checked before.

Checking a small batch takes 100 times as long as computing the CRC of its bytes. So the node keeps one CRC for each
*block* of its log: the batches from one position of a segment's index to the next. A block with a CRC has only valid
data batches of one epoch, with consecutive offsets. The CRC comes from the bytes in memory, as they were appended or
checked, and covers the heads of the batches too.

A start still reads every byte. It skips a block only if the bytes have the stored CRC, and continue the offsets and the
epoch of the batch before. Everything else is checked batch by batch, including all control batches.

An entry says "these bytes are valid", which is true of any log at any time. So nothing has to update the file when the
log is truncated, repaired or replaced. A file that is missing, corrupt, outdated or another node's only costs time.
"""

import struct
import sys
import zlib
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise

import google_crc32c
import msgspec

from yakt.batch import RecordBatch
from yakt.ids import Epoch, Offset
from yakt.storage import format as fmt
from yakt.storage.derived_file import DerivedFile
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.segments import NO_CRC, Segment, SegmentedLog
from yakt.wire.no_ops import BatchOrRun, NoOpRun

_FIRST_CRC = zlib.crc32(f"yakt.checked 1 {sys.byteorder}".encode())
"""A release that refuses batches which this one accepts must raise the version."""
_CRC_SIZE = 4
_SEGMENT = struct.Struct("=qq")
"""A segment's base offset and its number of blocks."""
_END = struct.Struct("=q")
_PLACE = struct.Struct(">q4xi")
"""The base offset and the leader epoch in the head of a batch."""


class StoredBlocks(msgspec.Struct, frozen=True):
    """The blocks of one segment. `offsets` and `positions` also have the end of the last block."""

    offsets: Sequence[int] = ()
    positions: Sequence[int] = ()
    crcs: Sequence[int] = ()


class Block(msgspec.Struct, frozen=True, gc=False):
    """Valid data batches with the offsets `[base_offset, end_offset)`, in `size` bytes from `position` on."""

    base_offset: Offset
    end_offset: Offset
    epoch: Epoch
    position: int
    size: int
    crc: int


def save(disk: FailStopDisk, log: SegmentedLog) -> None:
    """Replace the file, without a sync. After an error there is no file, so that it takes no room from the log.

    The arrays of the index are copied as they are, so a year of log takes a few milliseconds.
    """
    pieces: list[bytes] = []
    end_offsets = [*(segment.base_offset for segment in log.segments[1:]), log.end_offset]
    for segment, end_offset in zip(log.segments, end_offsets, strict=True):
        offsets, positions, crcs = segment.copy_index()
        pieces.append(_SEGMENT.pack(segment.base_offset, len(crcs) // _CRC_SIZE))
        pieces += (offsets, _END.pack(end_offset), positions, _END.pack(segment.size), crcs)
    crc = _FIRST_CRC
    for piece in pieces:
        crc = zlib.crc32(piece, crc)

    # If the old file were overwritten instead, ext4 would start to write the new contents to the disk at once.
    file = DerivedFile(disk, fmt.CHECKED)
    file.remove()
    try:
        file.write(0, b"".join([crc.to_bytes(_CRC_SIZE), *pieces]))
    except OSError:
        file.remove()


def load(disk: FailStopDisk) -> dict[Offset, StoredBlocks]:
    """The blocks of each segment, by its base offset; none if the file cannot be used."""
    with suppress(OSError, struct.error, ValueError):
        data = memoryview(DerivedFile(disk, fmt.CHECKED).read())
        if zlib.crc32(data[_CRC_SIZE:], _FIRST_CRC).to_bytes(_CRC_SIZE) == data[:_CRC_SIZE]:
            return dict(_parse_segments(data[_CRC_SIZE:]))
    return {}


def _parse_segments(data: memoryview) -> Iterator[tuple[Offset, StoredBlocks]]:
    while data:
        base_offset, count = _SEGMENT.unpack_from(data)
        positions_at = _SEGMENT.size + (count + 1) * _END.size
        crcs_at = positions_at + (count + 1) * _END.size
        end = crcs_at + count * _CRC_SIZE
        if count < 0 or end > len(data):
            raise ValueError(f"{count} blocks do not fit the file")

        offsets = data[_SEGMENT.size : positions_at].cast("q")
        positions = data[positions_at:crcs_at].cast("q")
        yield base_offset, StoredBlocks(offsets, positions, data[crcs_at:end].cast("I"))
        data = data[end:]


def unchanged_blocks(stored: StoredBlocks, file: File) -> Iterator[Block]:
    """Read a segment, and return the blocks whose bytes still have the stored CRC. Raises ReadError."""
    end_offsets = stored.offsets[1:]
    for (position, end), end_offset, crc in zip(pairwise(stored.positions), end_offsets, stored.crcs, strict=True):
        size = end - position
        if crc == NO_CRC or end > file.size:
            continue
        data = file.read(position, size)
        if google_crc32c.value(data) == crc:
            base_offset, epoch = _PLACE.unpack_from(data)
            yield Block(base_offset, Offset(end_offset), epoch, position, size, crc)


class BlockBuilder:
    """Adds the batches that a start has checked to the blocks of their segment.

    The batches must be read through this object, which keeps the bytes of the last read. So one call computes the CRC
    of many batches, from the very bytes that were checked. A call for each batch makes such a start a quarter slower.
    """

    def __init__(self, file: File, segment: Segment) -> None:
        self.path = file.path
        self.size = file.size
        self._file = file
        self._segment = segment
        self._data = b""
        self._data_position = 0
        self._first: RecordBatch | None = None
        """The first of the data batches in the bytes `[_start, _end)` of the file, which are in no block yet."""
        self._start = 0
        self._end = 0
        self._next_block_position = 0

    def read(self, position: int, count: int) -> bytes:
        """As `File.read`."""
        self.flush()
        self._data = self._file.read(position, count)
        self._data_position = position
        return self._data

    def note(self, batch: BatchOrRun, position: int) -> int:
        """Add the next batch, which is valid, and came from the last read. Returns the position of its end."""
        if isinstance(batch, NoOpRun):
            self.flush()
            self._segment.note_run(batch, position)
        elif batch.control:
            self.flush()
            self._segment.begin_block(batch.base_offset, position)
        elif self._first is None or position >= self._next_block_position:
            # A start accepts a new epoch only in a control batch, so all waiting batches have the epoch of the first.
            self.flush()
            self._first = batch
            self._start = position
            self._next_block_position = position + self._segment.room_in_block(batch.leader_epoch, position)
        self._end = position + batch.size
        return self._end

    def flush(self) -> None:
        """Hand the waiting data batches to the segment."""
        if self._first is not None:
            data = self._data[self._start - self._data_position : self._end - self._data_position]
            self._segment.note_data(self._first.base_offset, self._first.leader_epoch, self._start, data)
            self._first = None
