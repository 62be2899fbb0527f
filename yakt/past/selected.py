"""Replays only the records that a selection needs, which the index finds. The image then lacks everything else."""

from collections.abc import AsyncGenerator, Iterator, Sequence
from contextlib import aclosing

import attrs

from yakt import budget
from yakt.batch import RecordBatch
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.image.snapshot import SnapshotLoader
from yakt.image.tables import Change
from yakt.metadata import errors
from yakt.metadata.codec import decode_piece
from yakt.metadata.records import (
    AccessControlEntryRecord,
    BeginTransactionRecord,
    ClientQuotaRecord,
    EndTransactionRecord,
    NoOpRecord,
    Record,
)
from yakt.metadata.tags import ORIGIN, Operation
from yakt.past.index import READ_BYTES, PastIndex
from yakt.past.memory_room import check_room
from yakt.past.pieces import Piece, keys_in
from yakt.past.service_store import ServiceStore
from yakt.queries.selection import EVERYTHING, Key, Selection
from yakt.wire.batch import timestamp_ms
from yakt.wire.no_ops import BatchOrRun, single_batches

KEYS_MAX = 5000
"""With more keys than this, it is less work to replay everything."""
ROOM_RECORDS = 10_000
"""After this many selected quotas and ACLs, a reader checks that memory is left."""
_NOTHING = NoOpRecord()


@attrs.frozen
class Step:
    """What some records of one batch changed, when the batch was appended, and who sent the commands."""

    base_offset: int
    time_ms: int
    changes: Sequence[Change]
    operations: Sequence[Operation | None]
    ends_batch: bool

    def operation(self, offset: int) -> Operation | None:
        """The operation that wrote the record at `offset`; None if it is not known."""
        place = offset - self.base_offset
        return self.operations[place] if 0 <= place < len(self.operations) else None


@attrs.define(eq=False)
class SelectedReader:
    """Reads for one question. Its methods raise RefusedError (OFFSET_COMPACTED) if the log is trimmed meanwhile."""

    store: ServiceStore
    index: PastIndex
    is_lenient: bool
    _batch: RecordBatch | None = None
    """The last batch that was read from the log: a large one has many pieces."""
    _unchecked_records: int = 0

    async def load(self, snapshot_id: OffsetAndEpoch | None, selection: Selection) -> MetadataImage:
        """The selected rows of a snapshot; an empty image without one."""
        image = MetadataImage(lenient=self.is_lenient)
        if snapshot_id is not None:
            loader = SnapshotLoader(snapshot_id.offset, snapshot_id.epoch, lenient=self.is_lenient)
            position, body = -1, b""
            async with aclosing(self.index.snapshot_pieces(snapshot_id, selection.digests)) as pieces:
                async for piece in pieces:
                    if piece.file_position != position:
                        position = piece.file_position
                        body = self.index.snapshot_batch(snapshot_id, position).body
                    records = decode_piece(body, piece.start, piece.end, piece.position, lenient=self.is_lenient)[0]
                    wanted = [record for record in records if selection.needs(record)]
                    self._check_room(wanted)
                    loader.add(wanted)
                    await budget.wait(budget.BULK)
            image = loader.finish()
        image.recent_changes.recording = False
        image.is_partial = True
        return image

    async def replay(self, image: MetadataImage, end_offset: int, selection: Selection) -> AsyncGenerator[Step, None]:
        """Replay the selected records below `end_offset` on an image from `load`.

        The steps of a batch come when all of it is replayed, because its later records may explain the earlier ones.
        """
        held: list[Step] = []
        batch_offset = -1
        async with aclosing(self.index.log_pieces_with(selection.digests, image.end_offset, end_offset)) as pieces:
            async for piece in pieces:
                for batch, at, records in self._records(piece, image.end_offset, end_offset):
                    if batch.base_offset != batch_offset:
                        for step in held:
                            yield step
                        held, batch_offset = [], batch.base_offset
                        image.operation_offset = image.batch_offset = batch_offset
                    origins = piece.origins(batch)
                    wanted = [one if selection.needs(one) else _stand_in(one) for one in records]
                    self._check_room(wanted)
                    time_ms = timestamp_ms(batch.body)
                    if changes := image.replay(at, batch.leader_epoch, time_ms, wanted, goes_on=True):
                        held.append(Step(at, time_ms, changes, origins.operations(records, at), False))
                    await budget.wait(budget.BULK)
        image.skip(end_offset, image.epoch)
        for step in held:
            yield step

    def _check_room(self, selected: list[Record]) -> None:
        """Raise RefusedError (OVERLOADED) if memory is short: a client id or `User:*` can select rows of all tenants.

        The records of topics do not count, because the refusal advises asking about one topic.
        """
        self._unchecked_records += sum(
            type(record) in (ClientQuotaRecord, AccessControlEntryRecord) for record in selected
        )
        if self._unchecked_records >= ROOM_RECORDS:
            self._unchecked_records = 0
            check_room()

    async def keys_between(self, since: int, end_offset: int) -> set[Key] | None:
        """The keys of the records in `[since, end_offset)`, and of those around them; None if they can concern
        anything."""
        keys: set[Key] = set()
        start = self.batch_at(since).base_offset if since < end_offset else since
        async with aclosing(self.index.log_pieces(start, end_offset)) as pieces:
            async for piece in pieces:
                for _, at, records in self._records(piece, start, end_offset) if piece.end > since else ():
                    keys |= keys_in(_without_empty_transactions(records[max(0, since - at) :]))
                if len(keys) > KEYS_MAX or EVERYTHING in keys:
                    return None
                await budget.wait(budget.BULK)
        return keys

    async def is_without_changes(self, since: int, end_offset: int) -> bool:
        """Whether `[since, end_offset)` is known to change nothing, so that no snapshot has to be loaded for it."""
        start = max(self.batch_at(since).base_offset, self.store.start_offset)  # A snapshot may end within a batch.
        return await self.index.is_without_changes(start, end_offset)

    def batch_at(self, offset: int) -> RecordBatch:
        """The batch of the log that has this offset."""
        return next(single_batches(self._read(offset, offset + 1)[0]))

    def _read(self, start: int, end: int) -> Sequence[BatchOrRun]:
        if start < self.store.start_offset:
            raise errors.offset_compacted(self.store.start_offset)
        if self._batch is not None and self._batch.base_offset <= start < self._batch.end_offset:
            return (self._batch,)
        batches = self.store.read_runs(Offset(start), Offset(end), READ_BYTES)
        if isinstance(batches[-1], RecordBatch):
            self._batch = batches[-1]
        return batches

    def _records(self, piece: Piece, start: int, end: int) -> Iterator[tuple[RecordBatch, int, list[Record]]]:
        """The records of a piece that are in `[start, end)`, by batch, with the first offset. A batch starts at
        `start`, unless that is before the piece.
        """
        at, end = max(piece.start, start), min(piece.end, end)
        while at < end:
            for batch in self._read(at, end):
                stop = min(end, batch.end_offset)
                if isinstance(batch, RecordBatch) and not batch.control:
                    first, last = at - batch.base_offset, stop - batch.base_offset
                    yield batch, at, decode_piece(batch.body, first, last, piece.position, lenient=self.is_lenient)[0]
                at = stop


def _without_empty_transactions(records: Sequence[Record]) -> list[Record]:
    """An empty transaction (`yakt.controller.replay_bugs`) changes nothing, so it is no reason to replay everything."""
    kept: list[Record] = []
    for record in records:
        if type(record) is EndTransactionRecord and kept and type(kept[-1]) is BeginTransactionRecord:
            kept.pop()
        else:
            kept.append(record)
    return kept


def _stand_in(record: Record) -> Record:
    """What is replayed for a record that is not needed. The stand-in still shows where an operation starts."""
    return NoOpRecord(tags=tuple(one for one in record.tags if one[0] == ORIGIN)) if record.tags else _NOTHING
