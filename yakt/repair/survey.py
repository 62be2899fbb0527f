"""Reads a damaged data directory, and notes what is intact. Changes nothing, and keeps no records in memory."""

from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from typing import TypeVar

from yakt.batch import HEAD_SIZE, LeaderChange, SnapshotHeader, Voters
from yakt.errors import CodecError, StorageError
from yakt.ids import ZERO_UUID, Epoch, Offset, OffsetAndEpoch
from yakt.repair.damaged_file import DamagedFile
from yakt.repair.outline import CHUNK_BYTES, opens_epoch
from yakt.repair.remains import Extent, Remains, SegmentRemains
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.storage.scan import HEADER_SIZE, Damage, next_valid_batch, read_headers, walk_runs
from yakt.storage.snapshots import checked_batches
from yakt.wire import batch as wire
from yakt.wire.no_ops import BatchOrRun, NoOpRun, single_batches

_T = TypeVar("_T")


def survey(files: FileSystem, epoch: Epoch, on_read: Callable[[], None] = lambda: None) -> Remains:
    """Read all files of a node whose `quorum-state` has `epoch`. For `on_read` and the errors, see `DamagedFile`."""
    return _Survey(files, epoch, on_read).run()


class _Survey:
    def __init__(self, files: FileSystem, epoch: Epoch, on_read: Callable[[], None]) -> None:
        self._disk, self._on_read = FailStopDisk(files), on_read
        self._remains = Remains(epoch=epoch)
        self._leader_changes: list[tuple[Extent, LeaderChange]] = []

    def run(self) -> Remains:
        remains, names = self._remains, self._disk.list(fmt.LOG_DIRECTORY)
        remains.checkpoint = self._small_file(fmt.EPOCH_CHECKPOINT, fmt.parse_epoch_checkpoint)
        remains.recovery_point = self._small_file(fmt.RECOVERY_POINT, fmt.parse_recovery_point)
        remains.high_watermark = self._small_file(fmt.HIGH_WATERMARK, fmt.parse_high_watermark)
        self._small_file(fmt.PARTITION_METADATA, bytes)
        bases = [base for name in names if (base := fmt.parse_segment_name(name)) is not None]
        for base, next_base in zip(bases, [*bases[1:], None], strict=False):
            with self._opened(fmt.segment_name(base)) as file:
                remains.segments.append(self._segment(file, base, next_base))
        for extent, record in self._leader_changes:
            # A batch with a damaged epoch must not give its mark to another epoch.
            if extent.is_epoch_confirmed or OffsetAndEpoch(extent.epoch, extent.start) in (remains.checkpoint or ()):
                remains.marks[extent.epoch] = record.mark
            if record.lineage_id != ZERO_UUID:
                remains.lineage_id = record.lineage_id
        for name in names:
            if (snapshot_id := fmt.parse_snapshot_name(name)) and snapshot_id != fmt.BOOTSTRAP_SNAPSHOT_ID:
                with self._opened(fmt.snapshot_name(snapshot_id)) as file:
                    self._snapshot(file, snapshot_id)
        return remains

    @contextmanager
    def _opened(self, name: str) -> Iterator[DamagedFile]:
        with closing(DamagedFile(self._disk.files, name, self._on_read)) as file:
            yield file
        if file.has_read_error:
            self._remains.unreadable.append(name)

    def _small_file(self, name: str, parse: Callable[[bytes], _T]) -> _T | None:
        directory, _, last = name.rpartition("/")
        if last in self._disk.list(directory):
            with self._opened(name) as file, suppress(CodecError):
                data = file.read(0, file.size)
                return None if file.has_read_error else parse(data)
        return None

    def _snapshot(self, file: DamagedFile, snapshot_id: OffsetAndEpoch) -> None:
        is_valid = True
        try:
            for record in (record for batch in checked_batches(file, snapshot_id) for record in batch.control):
                if isinstance(record, SnapshotHeader) and record.mark:
                    self._remains.marks[snapshot_id.epoch] = record.mark
                elif isinstance(record, Voters):
                    self._note_voters(Offset(snapshot_id.offset - 1), record)
        except StorageError:
            is_valid = False
        if is_valid and not file.has_read_error:
            self._remains.snapshots[snapshot_id] = file.size
        else:
            self._remains.damaged_snapshots.append(snapshot_id)

    def _segment(self, file: DamagedFile, base: Offset, next_base: Offset | None) -> SegmentRemains:
        """Find the batches whose base offset a neighbour confirms.

        A *boundary* is a position in the file with the offset that belongs there. The names of this segment and of the
        next one each give a boundary, and so does the end of each valid batch. Two independent sources for the same
        boundary confirm each other.
        """
        segment = SegmentRemains(base, file.size if file.is_size_known else None)
        boundary: tuple[int, int] = (0, base)
        unconfirmed: tuple[int, BatchOrRun] | None = None
        for position, batch in _split_doubtful_runs(_valid_batches(file), segment, next_base):
            start, end = (position, batch.base_offset), (position + batch.size, batch.end_offset)
            if start == boundary and unconfirmed is not None:
                self._take(segment, *unconfirmed, next_base)
            segment.has_batch_in_tail, unconfirmed = True, (position, batch)
            if start == boundary or end == (file.size, next_base) or start == _after_damaged_batch(file, segment):
                self._take(segment, position, batch, next_base)
                unconfirmed = None
            boundary = end
        if unconfirmed is not None and boundary[0] == file.size and self._is_only_batch_after_snapshot(unconfirmed[1]):
            self._take(segment, *unconfirmed, next_base)
        after = _after_damaged_batch(file, segment)
        if after is not None and after[0] == file.size and not segment.has_batch_in_tail:
            segment.end_by_header = Offset(after[1])
        segment.has_read_error = file.has_read_error
        return segment

    def _is_only_batch_after_snapshot(self, batch: BatchOrRun) -> bool:
        """Whether a snapshot confirms where this batch starts, and the stored high watermark where it ends."""
        names = self._disk.list(fmt.LOG_DIRECTORY)
        starts = {found.offset for name in names if (found := fmt.parse_snapshot_name(name)) is not None}
        end = OffsetAndEpoch(batch.leader_epoch, batch.end_offset)
        return batch.base_offset in starts and end == self._remains.high_watermark

    def _take(self, segment: SegmentRemains, position: int, batch: BatchOrRun, next_base: Offset | None) -> None:
        self._remains.highest_offset = max(self._remains.highest_offset, batch.end_offset)
        if batch.base_offset < segment.end or (next_base is not None and batch.end_offset > next_base):
            return  # The disk has written a block to the wrong place.
        segment.has_batch_in_tail = False
        extent = _add_batch(segment, position, batch)
        for index, record in enumerate(batch.control):
            if isinstance(record, LeaderChange):
                self._leader_changes.append((extent, record))
            elif isinstance(record, Voters):
                self._note_voters(Offset(batch.base_offset + index), record)

    def _note_voters(self, offset: Offset, record: Voters) -> None:
        if offset > self._remains.voters_offset:
            self._remains.voters, self._remains.voters_offset = record, offset


def _valid_batches(file: DamagedFile) -> Iterator[tuple[int, BatchOrRun]]:
    """All batches with a valid CRC and their positions, including those after a damaged place."""
    position: int | None = 0
    while position is not None:
        try:
            yield from walk_runs(file, position)
            return
        except Damage as damage:
            position = next_valid_batch(file, damage.position, Offset(-1))


def _split_doubtful_runs(
    batches: Iterator[tuple[int, BatchOrRun]], segment: SegmentRemains, next_base: Offset | None
) -> Iterator[tuple[int, BatchOrRun]]:
    """Pass on a run of NoOps as a whole only if it continues the last extent, which the caller extends meanwhile.

    Next to damage, each batch has to be confirmed by its neighbours.
    """
    for position, found in batches:
        is_inside = next_base is None or found.end_offset <= next_base
        if not isinstance(found, NoOpRun) or (is_inside and _continues_last_extent(segment, position, found)):
            yield position, found
        else:
            yield from ((position + index * batch.size, batch) for index, batch in enumerate(single_batches(found)))


def _continues_last_extent(segment: SegmentRemains, position: int, batch: BatchOrRun) -> bool:
    if not segment.extents or opens_epoch(batch):
        return False
    last = segment.extents[-1]
    is_adjacent = last.position + last.size == position and last.end == batch.base_offset
    return is_adjacent and last.epoch == batch.leader_epoch


def _after_damaged_batch(file: DamagedFile, segment: SegmentRemains) -> tuple[int, int] | None:
    """The boundary after the batch that follows the last extent, by its header; None if that is damaged too."""
    position = file.size - segment.tail_bytes
    with suppress(Damage, CodecError):
        for header in read_headers(file.read(position, HEADER_SIZE), 0, position):
            if header.base_offset == segment.end and header.size <= wire.READ_SIZE_MAX:
                count = wire.count_of(file.read(position + HEAD_SIZE, header.size - HEAD_SIZE))
                return position + header.size, segment.end + count
    return None


def _add_batch(segment: SegmentRemains, position: int, batch: BatchOrRun) -> Extent:
    """Add a batch to the last extent or to a new one, and return that extent."""
    continues = _continues_last_extent(segment, position, batch)
    if continues:
        last = segment.extents[-1]
        last.is_epoch_confirmed = True
        if last.size + batch.size <= CHUNK_BYTES:
            last.size, last.end = last.size + batch.size, batch.end_offset
            return last
    extent = Extent(
        segment=segment.base,
        position=position,
        size=batch.size,
        start=batch.base_offset,
        end=batch.end_offset,
        epoch=batch.leader_epoch,
        first_crc=next(single_batches(batch)).crc,
        opens_epoch=opens_epoch(batch),
        is_epoch_confirmed=continues,
    )
    segment.extents.append(extent)
    return extent
