"""The index of the past: which pieces of the kept log and snapshots have records with which keys.

A piece has at most PIECE_RECORDS records. For each piece the index has where it is, and four bytes for each key in it;
runs of NoOps have no piece. It only says where to look: answers are made from the records themselves.

It is in memory alone. So it cannot be damaged, or be of another history than the log, and it needs no room on the disk
and no permission to write. What is missing is indexed by whoever reads there first. One task at a time may use it.
"""

from array import array
from bisect import bisect_right
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable
from copy import copy

import attrs

from yakt.batch import RecordBatch
from yakt.errors import CodecError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.metadata import errors
from yakt.metadata.codec import decode_piece
from yakt.metadata.records import Record
from yakt.metadata.tags import OriginReader
from yakt.past.service_store import ServiceStore
from yakt.queries.selection import Key, digest, keys_of
from yakt.wire.batch import LENGTH_END, RECORDS_START, batch_size, read_batch

PIECE_RECORDS = 250
READ_BYTES = 64 * 1024


@attrs.define(eq=False)
class Piece:
    """The records `[start, end)`: some whole batches of the log, or a part of one batch.

    In a snapshot they are counted from the beginning of the batch that is at `file_position`.
    """

    start: int
    end: int
    digests: "array[int]"
    count: int
    """How many of the records are in batches that have a key."""
    position: int = RECORDS_START
    """Where the first record is in the body of its batch."""
    origins: OriginReader | None = None
    """As it is before the first record, if that is within a batch."""
    file_position: int = 0


@attrs.define(eq=False)
class _Stretch:
    """What is indexed without a gap: offsets of the log, or the bytes of a snapshot."""

    start: int
    end: int
    pieces: list[Piece] = attrs.Factory(list)


class PastIndex:
    """`pause` lets other tasks run, if it is time for that. For `lenient`, see `MetadataImage`."""

    def __init__(self, store: ServiceStore, pause: Callable[[], Awaitable[None]], *, lenient: bool) -> None:
        self._store = store
        self._pause = pause
        self._is_lenient = lenient
        self._stretches: list[_Stretch] = []
        self._snapshots: dict[OffsetAndEpoch, _Stretch] = {}

    async def log_pieces(self, start: int, end: int) -> AsyncGenerator[Piece, None]:
        """The pieces with records in `[start, end)`, in order. A batch begins at `start`, and `end` is committed."""
        while start < end:
            stretch = self._stretch_at(start)
            if stretch.end == start:
                await self._index_log(stretch, end)
            pieces = stretch.pieces
            for place in range(bisect_right(pieces, start, key=lambda piece: piece.end), len(pieces)):
                if pieces[place].start >= end:
                    return
                yield pieces[place]
            start = stretch.end

    async def snapshot_pieces(self, snapshot_id: OffsetAndEpoch) -> list[Piece]:
        """All pieces of a snapshot. Raises LookupError if it was deleted, and CodecError if it is damaged."""
        while await self._index_snapshot(snapshot_id):
            await self._pause()
        return self._snapshots[snapshot_id].pieces

    def snapshot_batch(self, snapshot_id: OffsetAndEpoch, position: int) -> RecordBatch:
        """The batch at a position in the file of a snapshot. Raises as `snapshot_pieces`."""
        size = batch_size(self._store.read_snapshot(snapshot_id, position, LENGTH_END)) or 0
        batch = read_batch(self._store.read_snapshot(snapshot_id, position, size), data_position=position)
        if batch is None:
            raise CodecError("the snapshot ends within a batch", position)
        return batch

    async def grow(self, end: int) -> bool:
        """Index a little of what is missing below `end`. Returns False if nothing is, or only the last few records."""
        at = int(self._store.start_offset)
        while (stretch := self._stretch_at(at)).end > at:
            at = stretch.end
        if at + PIECE_RECORDS < end:
            await self._index_log(stretch, end)
            return True
        for snapshot_id, _ in reversed(self._store.snapshots):
            if await self._index_snapshot(snapshot_id):
                return True
        return False

    def trim(self) -> None:
        """Forget what is no longer kept."""
        start, kept = int(self._store.start_offset), dict(self._store.snapshots)
        self._snapshots = {known: stretch for known, stretch in self._snapshots.items() if known in kept}
        self._stretches = [stretch for stretch in self._stretches if stretch.end >= start]
        for stretch in self._stretches[:1]:
            del stretch.pieces[: bisect_right(stretch.pieces, start, key=lambda piece: piece.end)]

    def _stretch_at(self, offset: int) -> _Stretch:
        """The stretch that has this offset or ends at it; a new one if there is none."""
        place = bisect_right(self._stretches, offset, key=lambda stretch: stretch.start)
        if not place or self._stretches[place - 1].end < offset:
            self._stretches.insert(place, _Stretch(offset, offset))
            return self._stretches[place]
        return self._stretches[place - 1]

    async def _index_log(self, stretch: _Stretch, end: int) -> None:
        """Add the next batches to a stretch. If this is cancelled, it adds none."""
        if stretch.end < self._store.start_offset:
            raise errors.offset_compacted(self._store.start_offset)
        end = min([end, *(other.start for other in self._stretches if other.start > stretch.start)])
        batches = self._store.read(Offset(stretch.end), Offset(end), READ_BYTES)
        found: list[Piece] = []
        may_join = False
        for batch in batches:
            for piece in await self._pieces_of(batch, batch.base_offset):
                is_whole = piece.end - piece.start == batch.count
                if may_join and is_whole and piece.end - found[-1].start <= PIECE_RECORDS:
                    found[-1].end = piece.end
                    found[-1].count += piece.count
                    found[-1].digests.extend(one for one in piece.digests if one not in found[-1].digests)
                else:
                    found.append(piece)
                may_join = is_whole
        stretch.pieces += found
        stretch.end = batches[-1].end_offset
        await self._pause()

    async def _index_snapshot(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Index the next batch of a snapshot. Returns False if there is none."""
        stretch = self._snapshots.get(snapshot_id)
        if stretch is None:
            stretch = self._snapshots[snapshot_id] = _Stretch(0, 0)
        if stretch.end >= self._store.snapshot_size(snapshot_id):
            return False
        batch = self.snapshot_batch(snapshot_id, stretch.end)
        for piece in await self._pieces_of(batch, 0):
            piece.file_position = stretch.end
            stretch.pieces.append(piece)
        stretch.end += batch.size
        return True

    async def _pieces_of(self, batch: RecordBatch, base_offset: int) -> list[Piece]:
        pieces: list[Piece] = []
        origins, position, count = OriginReader(), RECORDS_START, batch.count
        for start in range(0, 0 if batch.control else count, PIECE_RECORDS):
            end = min(start + PIECE_RECORDS, count)
            records, _, after = decode_piece(batch.body, start, end, position, lenient=self._is_lenient)
            if keys := keys_in(records):
                before = copy(origins) if start else None
                digests = array("I", map(digest, keys))
                pieces.append(Piece(base_offset + start, base_offset + end, digests, end - start, position, before))
            if end < count:
                for record in records:
                    origins.next(record)
                await self._pause()
            position = after
        return pieces


def keys_in(records: Iterable[Record]) -> set[Key]:
    """The keys of all these records."""
    return {key for record in records for key in keys_of(record)}
