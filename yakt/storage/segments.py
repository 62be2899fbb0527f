"""The log as a sequence of segment files, in Kafka's format: append, flush, truncate, read.

Only the last segment is written. Before the first batch of an epoch is written, all records before it are synced and
the epoch is added to `leader-epoch-checkpoint`. So after a crash, the checkpoint has at most one epoch that the log
does not have, and it starts exactly at the end of the log. A truncation or restart is announced in the recovery point
file first: if the node crashes in the middle, the next start completes it. `yakt.storage.recovery` opens the log.
"""

from array import array
from bisect import bisect_right
from collections.abc import Callable, Sequence
from math import ceil, inf
from typing import cast

import attrs
import google_crc32c

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import CodecError, ReadError, StorageError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.storage import format as fmt
from yakt.storage.damage import FileDamage
from yakt.storage.disk import FailStopDisk, File
from yakt.storage.recovery_point import RecoveryPointFile
from yakt.storage.scan import BatchHeader, Damage, check_place, count_no_ops, epoch_at, read_headers
from yakt.storage.tail import Tail
from yakt.wire import batch as wire
from yakt.wire import no_ops
from yakt.wire.no_ops import BatchOrRun, NoOpRun

INDEX_STEP = 64 * 1024
"""The positions of some batches are kept in memory, one in this many bytes."""
READ_BATCHES_MAX = 4096
"""A read of a file ends after this many batches. Megabytes of NoOps would keep the node from its other work."""
READERS_MAX = 4
"""How many old segments are kept open for reading."""
NO_CRC = 0
"""In place of the CRC of a block that the next start must check batch by batch. A CRC that is 0 by chance only costs
that time."""


@attrs.define(eq=False)
class Segment:
    """One `.log` file, with the positions of some of its batches. The file is opened when it is needed.

    Each of these positions starts a block, which has a CRC; see `yakt.storage.checked`.
    """

    base_offset: Offset
    size: int = 0
    file: File | None = None
    _offsets: "array[int]" = attrs.field(factory=lambda: array("q"))
    _positions: "array[int]" = attrs.field(factory=lambda: array("q"))
    _crcs: "array[int]" = attrs.field(factory=lambda: array("I"))
    _open_epoch: Epoch | None = None
    """The epoch of the last block; None if no batch may be added to that block."""

    @property
    def name(self) -> str:
        """The path relative to the data directory."""
        return fmt.segment_name(self.base_offset)

    def begin_block(self, base_offset: Offset, position: int, epoch: Epoch | None = None, crc: int = NO_CRC) -> None:
        """A block starts here. Without an epoch and a CRC, each start checks it batch by batch."""
        self._offsets.append(base_offset)
        self._positions.append(position)
        self._crcs.append(crc)
        self._open_epoch = epoch

    def note_data(self, base_offset: Offset, epoch: Epoch, position: int, data: bytes) -> None:
        """Add the bytes of valid data batches to the last block, or start a block with them."""
        if epoch != self._open_epoch or position - self._positions[-1] >= INDEX_STEP:
            self.begin_block(base_offset, position, epoch, google_crc32c.value(data))
        else:
            self._crcs[-1] = google_crc32c.extend(self._crcs[-1], data)

    def room_in_block(self, epoch: Epoch, position: int) -> int:
        """Data batches that start within so many bytes of the one at `position` belong to the same block."""
        room = self._positions[-1] + INDEX_STEP - position if epoch == self._open_epoch else 0
        return room if room > 0 else INDEX_STEP

    def note_run(self, run: NoOpRun, position: int) -> None:
        """A run of NoOps starts here. The blocks are the same as if each of its batches were noted."""
        index = 0
        while index < run.count:
            at = index * no_ops.SIZE
            count = ceil(self.room_in_block(run.leader_epoch, position + at) / no_ops.SIZE)
            data = run.data[at : at + count * no_ops.SIZE]
            self.note_data(Offset(run.base_offset + index), run.leader_epoch, position + at, data)
            index += count

    def copy_index(self) -> tuple[bytes, bytes, bytes]:
        """The base offsets, positions and CRCs of the blocks, as the bytes of their arrays."""
        return self._offsets.tobytes(), self._positions.tobytes(), self._crcs.tobytes()

    def batch_before(self, offset: Offset) -> tuple[int, int]:
        """The position and base offset of a batch at or before the one with `offset`.

        That batch is at most INDEX_STEP bytes and a batch away.
        """
        index = bisect_right(self._offsets, offset) - 1
        return (self._positions[index], self._offsets[index]) if index >= 0 else (0, self.base_offset)

    def cut_index(self, position: int) -> None:
        """Forget the positions from `position` on."""
        while self._positions and self._positions[-1] >= position:
            self._positions.pop()
            self._offsets.pop()
            self._crcs.pop()

        # The CRC of the last block may include bytes that are gone.
        self._open_epoch = None
        if self._crcs:
            self._crcs[-1] = NO_CRC


@attrs.define(eq=False)
class PendingFlush:
    """A sync that makes all records below `end_offset` durable. Call `run` in any thread, then `finish_flush`."""

    end_offset: Offset
    run: Callable[[], None]
    """Performs the sync. Raises StorageError."""


@attrs.define(eq=False)
class SegmentedLog:
    """The log with offsets `[start_offset, end_offset)`. `epochs` has each epoch with its first offset, ascending.

    The first epoch starts at `start_offset`, as in Kafka's checkpoint file, even if the log is empty.
    """

    disk: FailStopDisk
    segment_bytes: int
    point: RecoveryPointFile
    tail: Tail
    segments: list[Segment]
    start_offset: Offset
    end_offset: Offset
    epochs: list[OffsetAndEpoch]
    flushed_offset: Offset = Offset(0)
    appended_bytes: int = 0
    """Bytes written since the log was opened."""
    trimmed_bytes: int = 0
    """Bytes that `trim` has deleted since the log was opened."""
    _flush: PendingFlush | None = None
    _to_close: list[File] = attrs.field(factory=list)
    _readers: list[Segment] = attrs.field(factory=list)
    _trimmed_epochs: list[OffsetAndEpoch] = attrs.field(factory=list)
    """The epochs of the batches before `start_offset` that the first segment still has. A start reads those too."""

    @property
    def stored_epochs(self) -> list[OffsetAndEpoch]:
        """The epochs of all batches in the segment files, each with its first offset, ascending."""
        return self._trimmed_epochs + self.epochs

    @property
    def size(self) -> int:
        """The size of all segments in bytes."""
        return sum(segment.size for segment in self.segments)

    # --- writing ---

    def append(self, batches: Sequence[RecordBatch]) -> None:
        """Write consecutive batches at the end of the log. `begin_flush` makes them durable."""
        active = self.segments[-1]
        pieces: list[bytes] = []
        pending = 0
        for batch in batches:
            assert batch.base_offset == self.end_offset, (
                f"{batch} does not start at the end of the log, {self.end_offset}"
            )

            # Batches are collected for a single write. A new epoch or segment syncs the file, so they go out before it.
            if not self.epochs or batch.leader_epoch != self.epochs[-1].epoch:
                self._write(active, pieces)
                pending = 0
                self._begin_epoch(batch)
            used = active.size + pending
            if used + batch.size > self.segment_bytes and used > 0:  # An empty segment takes a batch of any size.
                self._write(active, pieces)
                pending = 0
                active = self._roll()

            # A body may have been damaged in memory since it got its CRC. The block's CRC must not hide that.
            data = wire.encode(batch)
            if batch.control or google_crc32c.value(batch.body) != batch.crc:
                active.begin_block(batch.base_offset, active.size + pending)
            else:
                active.note_data(batch.base_offset, batch.leader_epoch, active.size + pending, data)
            pieces.append(data)
            pending += batch.size
            self.end_offset = batch.end_offset
            self.tail.add(batch)
        self._write(active, pieces)

    def _write(self, segment: Segment, pieces: list[bytes]) -> None:
        if pieces:
            file = self._opened(segment)
            file.append(pieces)
            self.appended_bytes += file.size - segment.size
            segment.size = file.size
            pieces.clear()

    def _begin_epoch(self, batch: RecordBatch) -> None:
        while self.epochs and self.epochs[-1].offset >= batch.base_offset:
            self.epochs.pop()  # The epoch has no batch.
        assert not self.epochs or batch.leader_epoch > self.epochs[-1].epoch, f"{batch} is of an earlier epoch"
        # The first batch after a snapshot may continue an epoch that began before the log start.
        opens = bool(batch.control) and isinstance(batch.control[0], LeaderChange)
        assert opens or (batch.base_offset == self.start_offset > 0), (
            f"{batch} does not start its epoch with a LeaderChange record"
        )
        self._opened(self.segments[-1]).sync()
        self.epochs.append(OffsetAndEpoch(batch.leader_epoch, batch.base_offset))
        self.save_epochs()

    def save_epochs(self) -> None:
        """Replace `leader-epoch-checkpoint` durably."""
        self.disk.replace(fmt.EPOCH_CHECKPOINT, fmt.format_epoch_checkpoint(self.epochs))

    def _roll(self) -> Segment:
        """Start a new segment at the end of the log, after the old one is durable."""
        old = self.segments[-1]
        self._opened(old).sync()
        self.flushed_offset = self.end_offset
        segment = self._create(self.end_offset)
        self.point.save(self.flushed_offset, durable=True)
        self._close(old)
        return segment

    def open_active_segment(self) -> None:
        """Open the last segment before the first write, which would otherwise fail if the file is deleted by then."""
        self._opened(self.segments[-1])

    def leave_active_segment(self) -> None:
        """Continue in a new file, because the active segment is damaged.

        Unlike an ordinary roll, this keeps the old file open, because it may have lost its name. It also leaves
        `flushed_offset` to the next flush, from which the core learns of it.
        """
        old = self.segments[-1]
        if old.base_offset == self.end_offset:
            self.disk.replace(old.name, b"")
            self._close(old)
            self._opened(old)
        else:
            self._opened(old).sync()
            self._create(self.end_offset)

    def _create(self, base_offset: Offset) -> Segment:
        segment = Segment(base_offset)
        segment.file = self.disk.open(segment.name, create=True)
        self.disk.sync_directory(fmt.LOG_DIRECTORY)
        self.segments.append(segment)
        return segment

    # --- flushing ---

    def begin_flush(self) -> PendingFlush | None:
        """Start to make all written batches durable.

        Returns None if they already are. Only one flush can be in progress.
        """
        assert self._flush is None, "a flush is in progress already"
        if self.flushed_offset == self.end_offset:
            return None
        self._flush = PendingFlush(self.end_offset, self._opened(self.segments[-1]).sync)
        return self._flush

    def begin_other_sync(self, run: Callable[[], None]) -> PendingFlush:
        """Let the sync of another file take the place of a flush."""
        assert self._flush is None, "a flush is in progress already"
        self._flush = PendingFlush(self.flushed_offset, run)
        return self._flush

    def finish_flush(self, flush: PendingFlush) -> Offset:
        """`flush.run` has returned. Returns the offset below which all records are durable."""
        assert flush is self._flush, "not the flush that is in progress"
        self._flush = None
        while self._to_close:
            self._to_close.pop().close()
        self.flushed_offset = max(self.flushed_offset, flush.end_offset)
        return self.flushed_offset

    def save_recovery_point(self) -> None:
        """Write down how far the log is durable, without a sync."""
        self.point.save(self.flushed_offset, durable=False)

    def sync_recovery_point_past(self, snapshot_id: OffsetAndEpoch) -> None:
        """If durable records follow this snapshot, make sure that the recovery point shows that after a power failure.

        A start that finds the last segment destroyed can then tell whether the snapshot has everything that the node
        has acknowledged. This costs one sync for each snapshot.
        """
        if self.point.synced <= snapshot_id.offset < self.flushed_offset:
            self.point.save(self.flushed_offset, durable=True)

    # --- truncating ---

    def truncate(self, end_offset: Offset) -> None:
        """Remove all records from `end_offset` on, at which a batch must start. The result is durable."""
        assert end_offset >= self.start_offset, f"truncation to {end_offset}, the log starts at {self.start_offset}"
        if end_offset >= self.end_offset:
            return
        # This raises if no batch starts there, before anything has changed.
        position = self._position_of(self._segment_of(end_offset), end_offset)
        self.tail.drop_from(end_offset)

        # A running flush does not cover the new records that will get the same offsets.
        if self._flush is not None:
            self._flush.end_offset = min(self._flush.end_offset, end_offset)

        # The records that stay must be durable first. Otherwise a crash could leave damaged records before valid ones.
        self._opened(self.segments[-1]).sync()
        self.flushed_offset = end_offset

        # Several files change. If the node crashes before the final `save`, the next start completes the truncation.
        self.point.intend_truncate(end_offset)
        self.cut_files(end_offset, position)
        self.end_offset = end_offset
        self.epochs = [entry for entry in self.epochs if entry.offset < end_offset]
        if not self.epochs and self._trimmed_epochs:
            # The log is empty, but its segment may have earlier batches. Only an entry can say where the log starts.
            self.epochs = [OffsetAndEpoch(self._trimmed_epochs[-1].epoch, self.start_offset)]
        self.save_epochs()
        self.point.save(self.flushed_offset, durable=True)

    def cut_files(self, end_offset: Offset, position: int | None = None) -> None:
        """Truncate the segment files. `position` is that of the batch at `end_offset` in its segment, if it is known.

        Recovery calls this, too. Raises StorageError if no batch starts at `end_offset`.
        """
        while len(self.segments) > 1 and self.segments[-1].base_offset >= end_offset:
            self._drop(self.segments.pop())
        last = self.segments[-1]
        if end_offset <= last.base_offset:
            position = 0
        elif position is None:
            position = self._position_of(last, end_offset)
        elif position == 0:  # The batch was the first of a segment that is now deleted.
            position = last.size
        if position < last.size:
            self._opened(last).truncate(position)
            last.size = position
            last.cut_index(position)
        self.disk.sync_directory(fmt.LOG_DIRECTORY)

    def names_from(self, offset: Offset) -> list[str]:
        """The file of the segment that contains `offset`, and those of all later segments."""
        first = self._segment_of(offset)
        return [segment.name for segment in self.segments if segment.base_offset >= first.base_offset]

    def restart(self, snapshot_id: OffsetAndEpoch) -> None:
        """Remove all records.

        The log restarts empty at the end of a snapshot, which must be durable. The result is durable too.
        """
        self.tail.clear()
        if self._flush is not None:
            self._flush.end_offset = Offset(0)
        self.point.intend_restart(snapshot_id)
        self.restart_files(snapshot_id.offset)
        self.start_offset = self.end_offset = self.flushed_offset = snapshot_id.offset
        self.epochs, self._trimmed_epochs = [snapshot_id], []
        self.save_epochs()
        self.point.save(self.flushed_offset, durable=True)

    def restart_files(self, offset: Offset) -> None:
        """Replace the segment files by an empty one. Recovery calls this, too."""
        while self.segments:
            self._drop(self.segments.pop())
        self._create(offset)

    def trim(self, start_offset: Offset, bytes_left: float = inf) -> None:
        """Let the log start at `start_offset`, the end of a durable snapshot, and delete the segments before it.

        Once `bytes_left` are deleted, the other segments are left to the next call.
        """
        assert self.start_offset <= start_offset <= self.end_offset, f"trim to {start_offset}"
        if start_offset == self.start_offset and self._segment_of(start_offset) is self.segments[0]:
            return
        self.start_offset = start_offset
        self.raise_first_epoch()
        self.save_epochs()
        while len(self.segments) > 1 and self.segments[1].base_offset <= start_offset and bytes_left > 0:
            bytes_left -= self.segments[0].size
            self.trimmed_bytes += self.segments[0].size
            self._drop(self.segments.pop(0))
        self.tail.drop_below(self.segments[0].base_offset)
        self.disk.sync_directory(fmt.LOG_DIRECTORY)

    def raise_first_epoch(self) -> None:
        """Remove the epochs that ended before the log start, and let the first one that is left start there."""
        # The first segment may still hold batches from before the log start, and reads check their epochs too.
        trimmed = [entry for entry in self.stored_epochs if entry.offset < self.start_offset]
        index_of_first_batch = bisect_right(trimmed, self.segments[0].base_offset, key=lambda entry: entry.offset) - 1
        self._trimmed_epochs = trimmed[max(0, index_of_first_batch) :]

        while len(self.epochs) > 1 and self.epochs[1].offset <= self.start_offset:
            self.epochs.pop(0)
        if self.epochs and self.epochs[0].offset < self.start_offset:
            self.epochs[0] = OffsetAndEpoch(self.epochs[0].epoch, self.start_offset)

    def _drop(self, segment: Segment) -> None:
        self._close(segment)
        self.disk.unlink(segment.name)

    # --- reading ---

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """Return whole batches, of which the first contains `start_offset` and none starts at or after `end_offset`.

        There is at least one batch, and together they have at most `max_bytes` bytes if there are several. A read never
        crosses the end of a segment. Raises StorageError if the files do not reach back to `start_offset`, and
        ReadError if they are damaged.
        """
        kept = self.tail.start_offset
        if kept is not None and start_offset >= kept:
            return self.tail.read(start_offset, end_offset, max_bytes)
        return cast("list[RecordBatch]", self._read_file(start_offset, end_offset, max_bytes, with_runs=False))

    def read_runs(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[BatchOrRun]:
        """See `Store.read_runs`."""
        kept = self.tail.start_offset
        if kept is not None and start_offset >= kept:
            return no_ops.gather(self.tail.read(start_offset, end_offset, max_bytes))
        return self._read_file(start_offset, end_offset, max_bytes, with_runs=True)

    def _read_file(
        self, start_offset: Offset, end_offset: Offset, max_bytes: int, *, with_runs: bool
    ) -> list[BatchOrRun]:
        end_offset = min(end_offset, self.end_offset)
        if start_offset >= end_offset:
            return []
        segment = self._segment_of(start_offset)
        head = self._head_of(segment, start_offset)
        run_bytes = min(no_ops.READ_BYTES, (end_offset - start_offset) * no_ops.SIZE) if with_runs else 0
        size = min(max(head.size, max_bytes, run_bytes), segment.size - head.position)
        data = self._opened(segment).read(head.position, size)

        batches: list[BatchOrRun] = []
        epochs, at, offset = self.stored_epochs, 0, head.base_offset
        bytes_left = max(head.size, max_bytes)
        try:
            while offset < end_offset and (batch := wire.read_batch(data, at)) is not None:
                bytes_left -= batch.size
                if bytes_left < 0 or len(batches) == READ_BATCHES_MAX:
                    break
                check_place(batch, head.position + at, offset, epoch_at(epochs, offset))
                found = no_ops.run_from(batch, data, at, end_offset) if with_runs else batch
                batches.append(found)
                at, offset = at + found.size, found.end_offset
            if not batches:
                raise Damage(head.position, "the file ends within a batch")
        except (Damage, CodecError) as exc:
            raise self.disk.corrupt(FileDamage(segment.name, exc.reason, head.position + at, offset)) from exc
        return batches

    def bytes_from(self, offset: Offset) -> int:
        """The size of the log starting at the batch that contains `offset`; a little more if that is damaged."""
        if offset >= self.end_offset:
            return 0
        segment = self._segment_of(offset)
        later = sum(other.size for other in self.segments if other.base_offset > segment.base_offset)
        try:
            return later + segment.size - self._head_of(segment, offset).position
        except ReadError:
            return later + segment.size - segment.batch_before(offset)[0]

    def bytes_below(self, offset: Offset) -> int:
        """The size of the segments that a trim to `offset` deletes."""
        count = bisect_right(self.segments, offset, key=lambda segment: segment.base_offset) - 1
        return sum(segment.size for segment in self.segments[: max(0, count)])

    def segment_at(self, base_offset: Offset) -> Segment | None:
        """The segment that starts at this offset, if there is one."""
        segment = self._segment_of(max(base_offset, self.segments[0].base_offset))
        return segment if segment.base_offset == base_offset else None

    def _segment_of(self, offset: Offset) -> Segment:
        index = bisect_right(self.segments, offset, key=lambda segment: segment.base_offset) - 1
        if index < 0:
            first = self.segments[0]
            raise StorageError(f"{self.disk.path(first.name)}: offset {offset} is before the first segment")
        return self.segments[index]

    def _position_of(self, segment: Segment, offset: Offset) -> int:
        """The position of the batch that starts at `offset`, or the size of the segment if that is its end.

        The batches in memory are used if they reach back far enough, so that a damaged segment can be truncated too.
        """
        kept = self.tail.start_offset
        if kept is not None and kept <= offset:
            end = next((one.base_offset for one in self.segments if one.base_offset > offset), self.end_offset)
            batches = self.tail.read(offset, end, segment.size)
            if batches and (batches[0].base_offset, batches[-1].end_offset) == (offset, end):
                return segment.size - sum(batch.size for batch in batches)
        head = self._head_of(segment, offset, missing_ok=True)
        if head.base_offset != offset:
            path = self.disk.path(segment.name)
            raise StorageError(
                f"{path}: no batch starts at offset {offset}, it is inside of the one at byte {head.position}"
            )
        return head.position

    def _head_of(self, segment: Segment, offset: Offset, *, missing_ok: bool = False) -> BatchHeader:
        """The position of the batch that contains `offset`.

        With `missing_ok`, an empty header is returned if `offset` is past the end. Raises ReadError.
        """
        file = self._opened(segment)
        position, end = segment.batch_before(offset)
        try:
            while position < segment.size:
                before = position
                data = file.read(position, INDEX_STEP)
                skipped = count_no_ops(data, 0, end, offset - 1)
                position += skipped * no_ops.SIZE
                end += skipped
                for head in read_headers(data, position - before, position):
                    if head.base_offset != end:
                        raise Damage(position, f"the base offset is {head.base_offset}, not {end}")
                    if head.end_offset > offset:
                        return head
                    position, end = head.position + head.size, head.end_offset
                    if missing_ok and end == offset:  # what follows may be incomplete after a crash
                        return BatchHeader(position, end, end, 0)
                if position == before:
                    raise Damage(position, "less than a batch's header")
            if not missing_ok:
                raise Damage(segment.size, f"the segment ends before offset {offset}")
        except Damage as exc:
            raise self.disk.corrupt(FileDamage(segment.name, exc.reason, exc.position, end)) from exc
        return BatchHeader(position, max(end, offset), max(end, offset), 0)

    # --- handles ---

    def _opened(self, segment: Segment) -> File:
        file = segment.file
        if file is None:
            file = segment.file = self.disk.open_to_read(segment.name, segment.size)
            if segment is not self.segments[-1]:
                self._readers.append(segment)
                if len(self._readers) > READERS_MAX:
                    self._close(self._readers[0])
        return file

    def _close(self, segment: Segment) -> None:
        if segment in self._readers:
            self._readers.remove(segment)
        if segment.file is not None:
            self.close_after_flush(segment.file)
            segment.file = None

    def close_after_flush(self, file: File) -> None:
        """Close a file that the flush in progress may be using. Its handle must not go to another file until then."""
        (self._to_close.append if self._flush is not None else File.close)(file)

    def finish(self) -> None:
        """Make the log durable and record that. No flush may be in progress."""
        self.disk.check()
        assert self._flush is None, "a flush is in progress"
        self._opened(self.segments[-1]).sync()
        self.flushed_offset = self.end_offset
        self.point.save(self.flushed_offset, durable=True)

    def abandon(self) -> None:
        """Close all files without writing anything."""
        for segment in self.segments:
            if segment.file is not None:
                segment.file.close()
                segment.file = None
        self._readers.clear()
        self.point.close()
