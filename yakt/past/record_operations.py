"""Which operation wrote a committed record, from the origin tags in its batch. For streams of events, because the
changes that a node keeps in memory do not have their origins."""

from collections.abc import Sequence

import trio

from yakt import budget
from yakt.ids import Offset
from yakt.metadata.codec import decode_pieces
from yakt.metadata.tags import Operation, OriginReader
from yakt.past.log_rows import PIECE_RECORDS
from yakt.past.record_times import LogPart

KNOWN_MAX = 20_000
"""The cache is emptied before it grows beyond this many records, unless a single batch has more."""


class RecordOperations:
    """The operations of committed records. All streams ask about the same new batches, which are decoded once."""

    def __init__(self, store: LogPart) -> None:
        self._store = store
        self._turn = trio.Lock()
        self._known: dict[int, Operation | None] = {}

    async def of(self, offsets: Sequence[int]) -> list[Operation | None]:
        """The operation of each of these applied records; None if a record has no origin, or is no longer kept."""
        found: list[Operation | None] = []
        async with self._turn:
            for offset in offsets:
                if offset not in self._known and offset >= self._store.start_offset:
                    await self._read_batch_at(offset)
                found.append(self._known.get(offset))
        return found

    async def _read_batch_at(self, offset: int) -> None:
        batch = self._store.read(Offset(offset), Offset(offset + 1), 1)[0]
        if batch.control:
            return

        origins = OriginReader()
        operations: list[Operation | None] = []
        for records, _ in decode_pieces(batch.body, PIECE_RECORDS, lenient=True):
            operations += origins.operations(records, batch.base_offset + len(operations))
            await budget.wait(budget.BULK, is_begun=True)

        if len(self._known) + len(operations) > KNOWN_MAX:
            self._known.clear()
        self._known.update(enumerate(operations, batch.base_offset))
