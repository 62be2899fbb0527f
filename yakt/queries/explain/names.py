"""Names a few of many partitions, without those that the viewer may not see."""

import heapq
from collections.abc import Sequence

from yakt.metadata.rows import PartitionRow
from yakt.queries.explain.context import ExplainContext

NAMES_MAX = 5
"""The maximum number of partitions that are named. The others are only counted."""


def first_names(context: ExplainContext, rows: Sequence[PartitionRow]) -> list[str]:
    """The first visible partitions, by topic and number."""
    seen = ((row.topic, row.partition) for row in rows if context.viewer.sees_topic(row.topic))
    return [f"{topic}:{number}" for topic, number in heapq.nsmallest(NAMES_MAX, seen)]


def partition_names(context: ExplainContext, rows: Sequence[PartitionRow]) -> str:
    """The first names, and how many partitions follow."""
    names = first_names(context, rows)
    left = len(rows) - len(names)
    if not names:
        return f"{left} partition{'s'[: left != 1]} of topics that you may not see"
    return f"{', '.join(names)}{f' and {left} more' if left else ''}"
