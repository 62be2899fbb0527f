"""TIMELINE: how many changes the kept log has in each time interval. Records are counted, and not replayed.

The log is read once, without its runs of NoOps, when it is first asked about, and from then on only its new end. A mark
is kept for each batch with changes; if there are too many marks, neighbours are joined, and spans are less exact.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from operator import attrgetter

import msgspec
import trio

from yakt import budget
from yakt.batch import RecordBatch
from yakt.controller.replay_bugs import REASON
from yakt.errors import CodecError
from yakt.ids import Offset
from yakt.metadata import errors
from yakt.metadata import records as r
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.codec import decode_pieces
from yakt.metadata.moments import Moment, Time
from yakt.metadata.queries import ShowTimeline
from yakt.metadata.tags import origin_tag_of
from yakt.past.history import History
from yakt.past.pieces import PIECE_RECORDS
from yakt.past.service_store import ServiceStore
from yakt.queries.selection import BROKER_RECORDS
from yakt.wire.batch import timestamp_ms

MARKS_MAX = 20_000
READ_BYTES = 16 * 1024
STRIDE_RECORDS = 20_000
"""For how many records the index is asked at a time. Other readers of the past wait meanwhile."""

_NO_CHANGES = (r.NoOpRecord, r.BeginTransactionRecord, r.EndTransactionRecord, r.AbortTransactionRecord)
_END = attrgetter("end")


class _Mark(msgspec.Struct, frozen=True, gc=False):
    """The records `[start, end)`, of which the last was written at `time_ms`. `brokers` counts the changes to
    brokers.
    """

    start: int
    end: int
    time_ms: int
    changes: int
    brokers: int


class Timeline:
    """The marks of one node's log."""

    def __init__(self, store: ServiceStore, history: History) -> None:
        self._store = store
        self._history = history
        self._turn = trio.Lock()
        self._marks: list[_Mark] = []
        self._end_offset = 0
        """The log is read up to here. What was read stays if a request runs out of time."""

    async def answer(self, query: ShowTimeline, at: Moment | None) -> Answer:
        """The spans from `query.since`, or the start of the kept log, up to `at`. Raises RefusedError."""
        history = self._history
        async with self._turn:
            await self._read_on(history.end_offset)
        end = history.offset_of(at, "at")
        since = 0 if query.since is None else history.locate(query.since)
        if since > end:
            raise errors.bad_argument("since", f"since= is after the end of the timeline, which is at offset {end}")
        start = max(since, history.start_offset)  # beyond `end` if that is a snapshot before the log's start
        marks = self._marks[bisect_right(self._marks, start, key=_END) : bisect_right(self._marks, end, key=_END)]
        pairs: Pairs = {"count": 0, "offset": end, "since": start, "time": None}
        pairs["after_first"] = marks[0].end if marks else None
        pairs["before_last"] = max(marks[-1].start, start) if marks else None
        first_ms = query.since.ms if isinstance(query.since, Time) and start > history.start_offset else None
        if first_ms is None and start < end:
            first_ms = self._time_of(start)
        if first_ms is None:
            return Answer(pairs)
        last_ms = at.ms if isinstance(at, Time) else self._time_of(end - 1) + 1
        rows = _spans(marks, start, end, first_ms, max(last_ms, first_ms + 1), query.parts)
        return Answer({**pairs, "count": len(rows), "time": first_ms}, rows)

    def _time_of(self, offset: int) -> int:
        return timestamp_ms(self._store.read(Offset(offset), Offset(offset + 1), 1)[0].body)

    async def _read_on(self, end_offset: int) -> None:
        del self._marks[: bisect_right(self._marks, self._store.start_offset, key=_END)]
        while (start := max(self._end_offset, self._store.start_offset)) < end_offset:
            end = min(start + STRIDE_RECORDS, end_offset)
            for first, last in await self._history.ranges_with_changes(start, end):
                while (first := max(first, self._end_offset, self._store.start_offset)) < last:
                    for batch in self._store.read_runs(Offset(first), Offset(last), READ_BYTES):
                        if isinstance(batch, RecordBatch) and not batch.control:
                            await self._mark(batch)
                        self._end_offset = batch.end_offset
            self._end_offset = max(self._end_offset, end)
            await budget.wait(budget.BULK)

    async def _mark(self, batch: RecordBatch) -> None:
        changes = brokers = 0
        for records, _ in decode_pieces(batch.body, PIECE_RECORDS, lenient=True):
            for record in records:
                changes += not isinstance(record, _NO_CHANGES)
                if record.tags:
                    changes -= _workaround_count(record)
                brokers += isinstance(record, BROKER_RECORDS)
            await budget.wait(budget.BULK)
        if not changes:
            return
        marks = self._marks
        # A new leader's clock may be behind. The marks stay in the order of their times.
        time_ms = max(timestamp_ms(batch.body), marks[-1].time_ms if marks else 0)
        marks.append(_Mark(batch.base_offset, batch.end_offset, time_ms, changes, brokers))
        if len(marks) > MARKS_MAX:
            self._marks = _joined(marks)


def _workaround_count(record: r.Record) -> int:
    """How many records, from this one on, only work around a bug of Kafka's, and change nothing."""
    if not isinstance(record, r.ConfigRecord) or record.value is not None:
        return 0
    try:
        origin = origin_tag_of(record)
    except CodecError:
        return 0
    if origin is None or origin.reason != REASON or origin.address:  # A client could give the same reason.
        return 0
    return origin.count


def _joined(marks: Sequence[_Mark]) -> list[_Mark]:
    """Reduce the marks to at most half as many, by merging those that are close in time."""
    width_ms = 2 * (marks[-1].time_ms - marks[0].time_ms) // (MARKS_MAX - 4) + 1
    joined = [marks[0]]
    for mark in marks[1:]:
        last = joined[-1]
        if last.time_ms // width_ms == mark.time_ms // width_ms:
            changes, brokers = last.changes + mark.changes, last.brokers + mark.brokers
            joined[-1] = _Mark(last.start, mark.end, mark.time_ms, changes, brokers)
        else:
            joined.append(mark)
    return joined


def _spans(marks: Sequence[_Mark], start: int, end: int, first_ms: int, last_ms: int, parts: int) -> list[Row]:
    """Each span has the time at which it ends, and an offset with the state of that time."""
    rows, place = [], 0
    for part in range(1, parts + 1):
        time_ms = first_ms + (last_ms - first_ms) * part // parts
        following = len(marks) if part == parts else bisect_left(marks, time_ms, place, key=attrgetter("time_ms"))
        within, place = marks[place:following], following
        pairs: Pairs = {
            "time": time_ms,
            "offset": end if part == parts else marks[place - 1].end if place else start,
            "changes": sum(mark.changes for mark in within),
            "brokers": sum(mark.brokers for mark in within),
        }
        rows.append(Row("span", pairs))
    return rows
