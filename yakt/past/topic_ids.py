"""Lets questions about the past name a topic by its id, which is how the logs of brokers name deleted topics.

The id is turned into the name that the topic had, and the question is then answered as if it had that name. A name can
belong to several topics one after another, so the answer is limited to the offsets at which it belonged to this one.
"""

from contextlib import aclosing
from typing import Any, NamedTuple, TypeVar

from msgspec.structs import replace

from yakt.ids import parse_uuid
from yakt.image.access import Viewer
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.permissions import needs_of
from yakt.metadata.queries import Blame, Explain, GetConfigs, ListPartitions, ReadHistory, ShowTopic
from yakt.past.history import History
from yakt.queries.selection import Selection

ALL_OFFSETS = range(2**63 - 1)
Q = TypeVar("Q")


class Lifetime(NamedTuple):
    """A topic's name, and the offsets from its creation to its deletion, both included."""

    name: str
    offsets: range


async def by_name(history: History, query: Q, viewer: Viewer, at: int | None = None) -> tuple[Q, range]:
    """The query with the name of a topic in the place of its id, and the offsets of the records about that topic.

    The query stays as it is if it has no such id, if the topic did not exist in the state below `at`, or if the viewer
    may not ask it with the name: the permission was checked for the id only. Raises RefusedError (OFFSET_COMPACTED).
    """
    given = _topic_of(query)
    found = None if given is None else await _find(history, given)
    if found is None or (at is not None and not found.offsets.start < at < found.offsets.stop):
        return query, ALL_OFFSETS
    named = _with_topic(query, found.name)
    return (named, found.offsets) if all(map(viewer.may, needs_of(named))) else (query, ALL_OFFSETS)


async def _find(history: History, given: str) -> Lifetime | None:
    """The topic with this id, if it exists or the kept log has its deletion. A topic with this name comes first."""
    try:
        topic_id = parse_uuid(given)
    except ValueError:
        return None
    if history.present.topics.get(given) is not None:
        return None
    name, start, stop = history.present.topic_names.get(topic_id), -1, ALL_OFFSETS.stop
    async with aclosing(history.steps(history.start_offset, history.end_offset, Selection([topic_id]))) as steps:
        async for step in steps:
            for change in step.changes:
                if change.kind == "topic" and (change.row or change.old).id == topic_id:
                    name = change.key
                    if change.old is None:
                        start = change.offset
                    elif change.row is None:
                        stop = change.offset + 1
    return None if name is None else Lifetime(name, range(start, stop))


def _topic_of(query: object) -> str | None:
    match query:
        case ShowTopic(name=name) | ListPartitions(topic=str(name)) | GetConfigs(entity=Entity("topic", name)):
            return name
        case ReadHistory() | Blame() | Explain():
            match query.subject:
                case TopicPartition(topic=name) | Entity("topic", name):
                    return name
    return None


def _with_topic(query: Any, name: str) -> Any:
    match query:
        case ShowTopic():
            return replace(query, name=name)
        case ListPartitions():
            return replace(query, topic=name)
        case GetConfigs():
            return replace(query, entity=Entity("topic", name))
    is_partition = isinstance(query.subject, TopicPartition)
    return replace(query, subject=replace(query.subject, topic=name) if is_partition else Entity("topic", name))
