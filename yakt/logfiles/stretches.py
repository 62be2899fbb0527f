"""Defines what is intact in a log (`scan`), and finds its *stretches*: batches with none corrupt or missing between."""

from bisect import bisect_right
from collections.abc import Callable, Iterator, Sequence

import attrs
import google_crc32c
import msgspec

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import CodecError, StorageError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.logfiles.files import OpenFile
from yakt.storage.scan import Damage, next_valid_batch, walk_runs
from yakt.wire import no_ops
from yakt.wire.batch import read_batch
from yakt.wire.no_ops import BatchOrRun, NoOpRun

BLOCK_BYTES = 16 * 1024
"""Approximately how many bytes are read to find one batch."""
NORMAL = "which is normal after a crash and during a write"
"""The remark that is added to messages about an unfinished batch."""
END_BYTES = 8 << 20
"""This many bytes at the end of the log are kept in memory, because a running server may truncate uncommitted records.
"""


class _Block(msgspec.Struct, gc=False):
    """Consecutive batches in one file. `data` has their bytes if they are kept in memory."""

    base_offset: Offset
    file: OpenFile
    position: int
    size: int = 0
    data: bytes | None = None
    run: tuple[Epoch, int] | None = None
    """If the block is one run of NoOps, its epoch and the CRC of all its bytes. Such a block may be larger."""

    def read_run(self, epoch: Epoch, crc: int) -> NoOpRun:
        """The whole run. Comparing one CRC takes a tenth of the time of checking the run again."""
        data = self.data or self.file.read(self.position, self.size)
        if google_crc32c.value(data) != crc:
            raise self.changed()
        return NoOpRun(self.base_offset, epoch, data)

    def changed(self) -> StorageError:
        return StorageError(f"{self.file.path}: the file has changed since it was opened: open it again")


@attrs.define(eq=False)
class Stretch:
    """The intact batches with the offsets `[start_offset, end_offset)`."""

    start_offset: Offset
    end_offset: Offset
    epoch: int = 0
    """The epoch of the last batch."""
    leader_change: LeaderChange | None = None
    """The last LeaderChange record."""
    _blocks: list[_Block] = attrs.Factory(list)

    def add(self, file: OpenFile, position: int, batch: BatchOrRun) -> None:
        """Record the next batch, which is at this position."""
        block = self._blocks[-1] if self._blocks else None
        run = (batch.leader_epoch, google_crc32c.value(batch.data)) if isinstance(batch, NoOpRun) else None
        if block is None or run or block.run or block.size >= BLOCK_BYTES or block.file is not file:
            block = _Block(batch.base_offset, file, position, run=run)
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
        """As `Store.read`. Raises StorageError if the file has changed since it was opened."""
        block = self._block_at(start_offset)
        if block.run:
            count_max = min(end_offset - start_offset, min(max_bytes, BLOCK_BYTES) // no_ops.SIZE)
            run = block.read_run(*block.run).between(start_offset, start_offset + max(1, count_max))
            return list(no_ops.single_batches(run))

        data = block.data or block.file.read(block.position, block.size)
        found: list[RecordBatch] = []
        position, offset = 0, block.base_offset
        while position < block.size and (not found or offset < end_offset):
            try:
                batch = read_batch(data, position)
            except CodecError:
                batch = None
            if batch is None or batch.base_offset != offset:
                raise block.changed()
            position, offset = position + batch.size, batch.end_offset
            if offset > start_offset:
                max_bytes -= batch.size
                if found and max_bytes < 0:
                    break
                found.append(batch)
        return found

    def read_runs(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[BatchOrRun]:
        """As `Store.read_runs`. Raises like `read`."""
        block = self._block_at(start_offset)
        if block.run:
            return [block.read_run(*block.run).between(start_offset, end_offset)]
        return self.read(start_offset, end_offset, max_bytes)

    def _block_at(self, offset: Offset) -> _Block:
        assert self.start_offset <= offset < self.end_offset, f"offset {offset} is not in the log"
        return self._blocks[bisect_right(self._blocks, offset, key=lambda block: block.base_offset) - 1]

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
    """Why the log does not continue at `offset`. `is_last_batch`: nothing intact follows. `is_unfinished`: that batch
    was being written, so nothing is lost.
    """

    offset: int
    reason: str
    is_last_batch: bool = False
    is_unfinished: bool = False


def scan(segments: Sequence[tuple[Offset, OpenFile]]) -> Iterator[tuple[OpenFile, int, BatchOrRun] | Break]:
    """Each intact batch or run of NoOps with its file and position, and each place where one is damaged or missing."""
    end_offset, last, is_broken = segments[0][0] if segments else Offset(0), None, False
    for base_offset, file in segments:
        if base_offset != end_offset and not is_broken:
            missing = ": the segment before this one is missing" if base_offset > end_offset else ""
            where = f"{file.path}: starts at offset {base_offset}"
            yield Break(end_offset, f"{where}, but the next offset is {end_offset}{missing}")
        end_offset, is_broken = max(base_offset, end_offset), False
        start: int | None = 0
        while start is not None:
            try:
                for position, batch in walk_runs(file, start):
                    if last is None or batch.base_offset != end_offset or batch.leader_epoch != last.leader_epoch:
                        _check(batch, position, last, batch.base_offset if is_broken else end_offset)
                    end_offset, last, is_broken = batch.end_offset, batch, False
                    yield file, position, batch
                break
            except Damage as damage:
                start, is_broken = next_valid_batch(file, damage.position, end_offset), True
                is_last = start is None and file is segments[-1][1] and not isinstance(damage, _Misplaced)
                reason = f"{file.path}: byte {damage.position}, offset {end_offset}: {damage.reason}"
                yield Break(end_offset, reason, is_last, is_last and damage.incomplete)


def _check(batch: BatchOrRun, position: int, last: BatchOrRun | None, next_offset: int) -> None:
    """Raise Damage unless the offset and the epoch of a batch make sense. The CRC covers neither of them."""
    if batch.base_offset != next_offset:
        raise _Misplaced(position, f"a batch has offset {batch.base_offset}, but the next offset is {next_offset}")
    if last is not None and batch.leader_epoch < last.leader_epoch:
        raise _Misplaced(position, f"leader epoch {batch.leader_epoch} after {last.leader_epoch}")
    is_next = batch.base_offset == (0 if last is None else last.end_offset)
    if is_next and not (batch.control and isinstance(batch.control[0], LeaderChange)):
        raise _Misplaced(position, f"leader epoch {batch.leader_epoch} does not start with a LeaderChange")


class _Misplaced(Damage):
    """A batch with a wrong offset or epoch. The batch itself is complete, so this is not a torn write."""


def find_stretches(
    segments: Sequence[tuple[Offset, OpenFile]], count_bytes: Callable[[int], None]
) -> tuple[list[Stretch], list[Break]]:
    """The stretches of a log in the order of their offsets, and the breaks. `count_bytes` is called with the number of
    bytes read.
    """
    stretches: list[Stretch] = []
    breaks: list[Break] = []
    uncounted = 0
    for found in scan(segments):
        if isinstance(found, Break):
            breaks.append(found)
            continue
        file, position, batch = found
        if not stretches or batch.base_offset != stretches[-1].end_offset:
            stretches.append(Stretch(batch.base_offset, batch.base_offset))
        stretches[-1].add(file, position, batch)
        if (uncounted := uncounted + batch.size) >= 1 << 20:
            count_bytes(uncounted)
            uncounted = 0
    count_bytes(uncounted)
    if stretches:
        stretches[-1].keep_end()
    return stretches, breaks
