"""Reads segments once from start to end, and finds the stretches of the log in which no batch is damaged or missing."""

from bisect import bisect_right
from collections.abc import Callable, Sequence

import attrs
import msgspec

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import CodecError, StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logfiles.files import OpenFile
from yakt.storage.scan import Damage, next_valid_batch, walk
from yakt.wire.batch import read_batch

BLOCK_BYTES = 16 * 1024
"""About so much is read to find one batch."""
END_BYTES = 8 << 20
"""So much of the end of the log is kept in memory, because a running server may truncate what is not committed."""


class _Block(msgspec.Struct, gc=False):
    """Consecutive batches in one file. `data` has their bytes if they are kept in memory."""

    base_offset: Offset
    file: OpenFile
    position: int
    size: int = 0
    data: bytes | None = None


@attrs.define(eq=False)
class Stretch:
    """The intact batches with the offsets `[start_offset, end_offset)`."""

    start_offset: Offset
    end_offset: Offset
    epoch: int = 0
    """That of the last batch."""
    leader_change: LeaderChange | None = None
    """The last one."""
    _blocks: list[_Block] = attrs.Factory(list)

    def add(self, file: OpenFile, position: int, batch: RecordBatch) -> None:
        """Take note of the next batch, which is at this position."""
        block = self._blocks[-1] if self._blocks else None
        if block is None or block.size >= BLOCK_BYTES or block.file is not file:
            block = _Block(batch.base_offset, file, position)
            self._blocks.append(block)
        block.size += batch.size
        self.end_offset, self.epoch = batch.end_offset, batch.leader_epoch
        if batch.control and isinstance(batch.control[0], LeaderChange):
            self.leader_change = batch.control[0]

    def keep_end(self) -> None:
        """Read the last END_BYTES into memory."""
        kept = 0
        for block in reversed(self._blocks):
            block.data = block.file.read(block.position, block.size)
            kept += block.size
            if kept >= END_BYTES:
                break

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """As `Store.read`. Raises StorageError if the file no longer has what it had."""
        assert self.start_offset <= start_offset < self.end_offset, f"offset {start_offset} is not in the log"
        block = self._blocks[bisect_right(self._blocks, start_offset, key=lambda one: one.base_offset) - 1]
        data = block.data or block.file.read(block.position, block.size)
        found: list[RecordBatch] = []
        position, offset = 0, block.base_offset
        while position < block.size and (not found or offset < end_offset):
            try:
                batch = read_batch(data, position)
            except CodecError:
                batch = None
            if batch is None or batch.base_offset != offset:
                raise StorageError(f"{block.file.path}: the file has changed since it was opened: open it again")
            position, offset = position + batch.size, batch.end_offset
            if offset > start_offset:
                max_bytes -= batch.size
                if found and max_bytes < 0:
                    break
                found.append(batch)
        return found

    def follows(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether this stretch has the records after a snapshot, or ends with it."""
        if not self.start_offset <= snapshot_id.offset <= self.end_offset:
            return False
        if snapshot_id.offset == self.start_offset:
            return True
        last = self.read(Offset(snapshot_id.offset - 1), snapshot_id.offset, 1)[0]
        return (last.leader_epoch, last.end_offset) == (snapshot_id.epoch, snapshot_id.offset)


@attrs.frozen
class Break:
    """Why a stretch ends at `offset`. `is_torn_end`: the last batch was being written, so nothing is lost."""

    offset: int
    reason: str
    is_torn_end: bool = False


def find_stretches(
    segments: Sequence[OpenFile], count_bytes: Callable[[int], None]
) -> tuple[list[Stretch], list[Break]]:
    """The stretches of a log in the order of their offsets, and the breaks. `count_bytes` is told what is read."""
    stretches: list[Stretch] = []
    breaks: list[Break] = []
    for file in segments:
        position: int | None = 0
        while position is not None:
            try:
                _read_on(file, position, stretches, breaks, count_bytes)
                break
            except Damage as damage:
                end_offset = stretches[-1].end_offset if stretches else Offset(0)
                position = next_valid_batch(file, damage.position, end_offset)
                is_torn_end = damage.incomplete and position is None and file is segments[-1]
                breaks.append(Break(end_offset, f"{file.path}: {damage}", is_torn_end))
    if stretches:
        stretches[-1].keep_end()
    return stretches, breaks


def _read_on(
    file: OpenFile, start: int, stretches: list[Stretch], breaks: list[Break], count_bytes: Callable[[int], None]
) -> None:
    """Read a file from `start` to its end. Raises Damage."""
    stretch = stretches[-1] if stretches else None
    counted = start
    for position, batch in walk(file, start):
        if stretch is None or batch.base_offset != stretch.end_offset or batch.leader_epoch != stretch.epoch:
            stretch = _stretch_for(batch, file, position, stretches, breaks, may_leap=position == start)
        stretch.add(file, position, batch)
        if position - counted >= 1 << 20:
            count_bytes(position - counted)
            counted = position
    count_bytes(file.size - counted)


def _stretch_for(
    batch: RecordBatch, file: OpenFile, position: int, stretches: list[Stretch], breaks: list[Break], *, may_leap: bool
) -> Stretch:
    """The stretch of a batch that begins another epoch, or has another offset than the next one. Raises Damage.

    The CRC covers neither of the two, so both must make sense. Offsets may leap where a file begins, and after damage.
    """
    last = stretches[-1] if stretches else None
    is_next = batch.base_offset == (0 if last is None else last.end_offset)
    if is_next and not (batch.control and isinstance(batch.control[0], LeaderChange)):
        raise Damage(position, f"leader epoch {batch.leader_epoch} does not begin with a LeaderChange")
    if last is not None:
        if batch.leader_epoch < last.epoch:
            raise Damage(position, f"leader epoch {batch.leader_epoch} follows {last.epoch}")
        if is_next:
            return last
        if batch.base_offset < last.end_offset or not may_leap:
            raise Damage(position, f"offset {batch.base_offset} stands where {last.end_offset} should")
        if not breaks or breaks[-1].offset != last.end_offset:
            breaks.append(Break(last.end_offset, f"{file.path}: the segment before this one is missing"))
    stretches.append(Stretch(batch.base_offset, batch.base_offset))
    return stretches[-1]
