"""Reads from the kept log when the replicas of a partition were last in sync, for EXPLAIN."""

from collections.abc import Collection
from contextlib import aclosing

from yakt.metadata.entities import TopicPartition
from yakt.metadata.rows import PartitionRow
from yakt.past.history import History
from yakt.queries.history_filter import HistoryFilter
from yakt.queries.isr_history import IsrHistory


async def read_isr_history(history: History, row: PartitionRow, wanted: Collection[int], end_offset: int) -> IsrHistory:
    """The history below `end_offset`, far enough back to tell which of the replicas `wanted` left the ISR last.

    That is usually after the last snapshot, so the rest of the log is read only if none of them has left since.
    Raises RefusedError (OFFSET_COMPACTED) if the log is trimmed meanwhile.
    """
    about = HistoryFilter(TopicPartition(row.topic, row.partition))
    found = IsrHistory(row.key)
    for since in dict.fromkeys((history.start_of_span(end_offset), history.start_offset)):
        found = IsrHistory(row.key)
        async with aclosing(history.steps(since, end_offset, about.selection())) as steps:
            async for step in steps:
                for change in step.changes:
                    found.take(change, step.time_ms)
        if not found.departures.keys().isdisjoint(wanted):
            break
    return found
