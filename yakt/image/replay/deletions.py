"""Divides the replay of records that delete topics: one short record may stand for a hundred thousand partitions."""

from collections.abc import Iterable, Iterator, Sequence

from yakt.image.replay.topics import remove_partitions
from yakt.image.state import State
from yakt.metadata.records import Record, RemoveTopicRecord

PIECE_PARTITIONS = 2500
"""Partitions that are deleted in one piece, which takes some 10 ms."""


def count_deleted(state: State, records: Iterable[Record]) -> int:
    """How many of the partitions in `state` the records delete."""
    topics = (state.topic_by_id(record.topic_id) for record in records if type(record) is RemoveTopicRecord)
    return sum(topic.partitions for topic in topics if topic is not None)


def divide_deletions(state: State, base_offset: int, records: Sequence[Record]) -> Iterator[slice]:
    """The records in pieces that delete few partitions. The caller replays each piece before it asks for the next.

    The partitions of a larger topic are deleted here, ahead of their record, with an empty piece after each step. So
    `state` must be a delta, which readers do not see.
    """
    start = deleted = 0
    has_deletion = RemoveTopicRecord in map(type, records)
    for place, record in enumerate(records if has_deletion else ()):
        if type(record) is not RemoveTopicRecord:
            continue
        deleted += count_deleted(state, (record,))
        if deleted > PIECE_PARTITIONS:
            yield slice(start, place)
            start, deleted = place, count_deleted(state, (record,))
            if deleted > PIECE_PARTITIONS and state.transaction is None:
                for first in range(0, deleted, PIECE_PARTITIONS):
                    remove_partitions(
                        state, record.topic_id, range(first, first + PIECE_PARTITIONS), base_offset + place
                    )
                    yield slice(place, place)
    yield slice(start, len(records))
