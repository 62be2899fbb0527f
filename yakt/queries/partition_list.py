"""PARTITION LIST. A page is built without yielding, so indexes are used to skip rows that cannot match the filters.
Scanning a million partitions would take longer than the voters wait for their leader.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import TypeAlias

from yakt.ids import Uuid
from yakt.image import describe
from yakt.image.access import Viewer
from yakt.image.image import MetadataImage
from yakt.image.lookups import find_topic
from yakt.image.min_isr import Minimums
from yakt.metadata.answers import Answer
from yakt.metadata.queries import ListPartitions
from yakt.metadata.rows import PartitionRow
from yakt.queries.pages import names_starting_with, page, partition_key

Index: TypeAlias = Mapping[Uuid, Iterable[int]]
"""By topic, the numbers of the partitions that may pass one filter."""


def list_partitions(image: MetadataImage, query: ListPartitions, viewer: Viewer, min_isr: int) -> Answer:
    """Answer PARTITION LIST. Raises RefusedError for an unknown topic, or a wrong `after=`."""
    if query.topic is not None:
        find_topic(image, query.topic)
    after = partition_key(query.after) or ("", -1)
    minimums = Minimums(image, query.min_isr or min_isr) if query.below_min_isr else None

    def is_wanted(row: PartitionRow) -> bool:
        return (
            not row.is_deleted
            and (query.broker is None or query.broker in row.replicas)
            and (query.leader is None or query.leader == row.leader)
            and (minimums is None or len(row.isr) < minimums.of(row))
        )

    indexes = _indexes(image, query, minimums)
    names = _topics_in(image, indexes) if query.topic is None else [query.topic]
    if query.topic is None:
        names = names_starting_with(names, viewer.topic_prefixes())
    seen = filter(viewer.sees_topic, names[bisect_left(names, after[0]) :])
    rows = (row for name in seen for row in _rows_of(image, name, indexes, after[1] + 1 if name == after[0] else 0))
    wanted = filter(is_wanted, rows)
    return page(image, "partition", wanted, query.limit, describe.partition, lambda row: row.name, full=query.full)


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


def _rows_of(image: MetadataImage, name: str, indexes: list[Index], first: int) -> Iterator[PartitionRow]:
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
