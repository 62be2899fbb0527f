"""PARTITION LIST. A page is built without yielding, so indexes are used to skip rows that cannot match the filters.
Scanning a million partitions would take longer than the voters wait for their leader. No index knows which topics
are hidden from a user, so `scan` answers in pieces if there may be many.
"""

from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from typing import TypeAlias

from yakt.ids import Uuid
from yakt.image import describe
from yakt.image.access import UNRESTRICTED, Viewer
from yakt.image.image import MetadataImage, PinnedImage
from yakt.image.lookups import find_topic
from yakt.image.min_isr import Minimums
from yakt.image.partition_counts import PartitionCounts
from yakt.image.partition_table import PinnedPartitions
from yakt.image.state import State
from yakt.metadata.answers import Answer
from yakt.metadata.queries import ListPartitions
from yakt.metadata.rows import PartitionRow
from yakt.queries.pages import Scan, names_starting_with, needs_pieces, page, partition_key, scan_page

Index: TypeAlias = Mapping[Uuid, Iterable[int]]
"""By topic, the numbers of the partitions that may pass one filter."""


def list_partitions(image: MetadataImage, query: ListPartitions, viewer: Viewer, min_isr: int) -> Answer:
    """Answer PARTITION LIST. Raises RefusedError for an unknown topic, or a wrong `after=`."""
    if query.topic is not None:
        find_topic(image, query.topic)
    after = partition_key(query.after) or ("", -1)
    minimums = Minimums(image, query.min_isr or min_isr) if query.below_min_isr else None

    indexes = _indexes(image, query, minimums)
    names = _topics_in(image, indexes) if query.topic is None else [query.topic]
    if query.topic is None:
        names = names_starting_with(names, viewer.topic_prefixes())
    seen = filter(viewer.sees_topic, names[bisect_left(names, after[0]) :])
    rows = (row for name in seen for row in _rows_of(image, name, indexes, after[1] + 1 if name == after[0] else 0))
    wanted = filter(_row_filter(query, minimums), rows)
    return page(image, "partition", wanted, query.limit, describe.partition, lambda row: row.name, full=query.full)


def is_scan(image: MetadataImage, query: ListPartitions, viewer: Viewer) -> bool:
    """Whether there are too many topics to authorize for `list_partitions`."""
    if viewer is UNRESTRICTED or query.topic is not None or not needs_pieces(len(image.topics)):
        return False
    brokers = [broker_id for broker_id in (query.broker, query.leader) if broker_id is not None]
    if not all(needs_pieces(image.partition_table.count_of(broker_id)) for broker_id in brokers):
        return False
    if not all(needs_pieces(len(index)) for index in _kept_indexes(image.partition_table.counts, query)):
        return False
    return needs_pieces(len(names_starting_with(image.topics.sorted_keys(), viewer.topic_prefixes())))


def scan(pinned: PinnedImage, query: ListPartitions, viewer: Viewer, min_isr: int) -> Scan:
    """The answer of `list_partitions` for all topics, in pieces."""
    first_name, after_number = partition_key(query.after) or ("", -1)
    is_wanted = _row_filter(query, Minimums(pinned, query.min_isr or min_isr) if query.below_min_isr else None)
    assert isinstance(pinned.partitions, PinnedPartitions)
    counts_for = pinned.partitions.counts_for

    def look() -> Iterator[PartitionRow | None]:
        names = names_starting_with(pinned.image.topics.sorted_keys(), viewer.topic_prefixes())
        for topic in pinned.topics.rows_among([names[bisect_left(names, first_name) :]]):
            yield None
            if topic.name < first_name or not viewer.sees_topic(topic.name):
                continue
            counts = counts_for(topic)
            left_out = set(counts.catching_up.get(topic.id, ()) if query.under_replicated else ())
            first = after_number + 1 if topic.name == first_name else 0
            for row in _rows_of(pinned, topic.name, _kept_indexes(counts, query), first):
                yield row if row.partition not in left_out and is_wanted(row) else None

    yield from scan_page(
        pinned, "partition", look(), query.limit, describe.partition, lambda row: row.name, full=query.full
    )


def _row_filter(query: ListPartitions, minimums: Minimums | None) -> Callable[[PartitionRow], bool]:
    def is_wanted(row: PartitionRow) -> bool:
        return (
            not row.is_deleted
            and (query.broker is None or query.broker in row.replicas)
            and (query.leader is None or query.leader == row.leader)
            and (minimums is None or len(row.isr) < minimums.of(row))
        )

    return is_wanted


def _kept_indexes(counts: PartitionCounts, query: ListPartitions) -> list[Index]:
    """The indexes for a query that need not be computed."""
    indexes: list[Index] = []
    if query.leaderless:
        indexes.append(counts.leaderless)
    if query.reassigning:
        indexes.append(counts.moving)
    if query.under_replicated or query.below_min_isr:
        indexes.append(counts.under_replicated)
    return indexes


def names_of(image: MetadataImage, ids: Collection[Uuid]) -> list[str] | None:
    """The names of these topics, sorted; None if there are so many that going through all topics is less work."""
    if len(ids) > len(image.topics) // 4:
        return None
    return sorted(name for name in map(image.topic_names.get, ids) if name is not None)


def _indexes(image: MetadataImage, query: ListPartitions, minimums: Minimums | None) -> list[Index]:
    table, counts = image.partition_table, image.partition_table.counts
    indexes: list[Index] = []
    if query.leaderless:
        indexes.append(counts.leaderless)
    if query.reassigning:
        indexes.append(counts.moving)
    if minimums is not None:
        indexes.append(minimums.topics_below(counts.under_replicated))
    if query.under_replicated:
        indexes.append(counts.numbers_under_replicated())
    if query.topic is None and all(indexes):
        if query.leader is not None:
            indexes.append(table.numbers_on(query.leader, as_leader=True))
        if query.broker is not None:
            indexes.append(table.numbers_on(query.broker))
    return indexes


def _topics_in(image: MetadataImage, indexes: list[Index]) -> list[str]:
    names = names_of(image, min(indexes, key=len)) if indexes else None
    return image.topics.sorted_keys() if names is None else names


def _rows_of(image: State, name: str, indexes: list[Index], first: int) -> Iterator[PartitionRow]:
    """The partitions of a topic from this number on that are in all indexes."""
    topic = image.topics.get(name)
    assert topic is not None
    numbers: Iterable[int] = range(first, topic.partitions)
    if indexes:
        common = set.intersection(*[set(index.get(topic.id, ())) for index in indexes])
        numbers = sorted(number for number in common if number >= first)
    for number in numbers:
        if (row := image.partitions.get((topic.id, number))) is not None:
            yield row
