"""Which operation wrote a committed record, from the origin tags in its batch. For streams of events, because the
changes that a node keeps in memory do not have their origins."""

from bisect import bisect_right
from collections.abc import Sequence
from itertools import groupby
from operator import attrgetter
from typing import NamedTuple

import trio

from yakt import budget
from yakt.ids import Offset
from yakt.metadata.codec import decode_pieces
from yakt.metadata.tags import Operation, OriginReader
from yakt.past.log_rows import PIECE_RECORDS
from yakt.past.record_times import LogPart

KNOWN_MAX = 20_000
"""The cache is emptied before it grows beyond this many operations, unless a single batch has more.

Records are not counted. Streams that are in different large batches would otherwise decode them for each few events.
"""


class _Span(NamedTuple):
    """Consecutive records of one operation, or without an origin."""

    base_offset: int
    end_offset: int
    operation: Operation | None


_BASE_OFFSET = attrgetter("base_offset")


class RecordOperations:
    """The operations of committed records. All streams ask about the same new batches, which are decoded once."""

    def __init__(self, store: LogPart) -> None:
        self._store = store
        self._turn = trio.Lock()
        self._known: list[_Span] = []
        """The spans of whole batches, by offset."""

    async def of(self, offsets: Sequence[int]) -> list[Operation | None]:
        """The operation of each of these applied records; None if a record has no origin, or is no longer kept."""
        found: list[Operation | None] = []
        async with self._turn:
            for offset in offsets:
                span = self._span_at(offset)
                if span is None and offset >= self._store.start_offset:
                    await self._read_batch_at(offset)
                    span = self._span_at(offset)
                found.append(None if span is None else span.operation)
        return found

    def _span_at(self, offset: int) -> _Span | None:
        place = bisect_right(self._known, offset, key=_BASE_OFFSET) - 1
        return self._known[place] if place >= 0 and offset < self._known[place].end_offset else None

    async def _read_batch_at(self, offset: int) -> None:
        batch = self._store.read(Offset(offset), Offset(offset + 1), 1)[0]
        if batch.control:
            return

        origins = OriginReader()
        spans: list[_Span] = []
        end_offset: int = batch.base_offset
        for records, _ in decode_pieces(batch.body, PIECE_RECORDS, lenient=True):
            for operation, of_records in groupby(origins.operations(records, end_offset)):
                continues = bool(spans) and spans[-1].operation == operation
                base_offset = spans.pop().base_offset if continues else end_offset
                end_offset += len(list(of_records))
                spans.append(_Span(base_offset, end_offset, operation))
            await budget.wait(budget.BULK, is_begun=True)

        if len(self._known) + len(spans) > KNOWN_MAX:
            self._known.clear()
        place = bisect_right(self._known, offset, key=_BASE_OFFSET)
        self._known[place:place] = spans
