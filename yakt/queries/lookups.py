"""Answers what the HTTP API has to look up before it can give a command, or to show an answer."""

from collections.abc import Iterator
from contextlib import suppress

from yakt.ids import format_uuid, parse_uuid
from yakt.image.access import Viewer
from yakt.image.image import MetadataImage
from yakt.metadata import queries as q
from yakt.metadata.answers import Answer, Row
from yakt.metadata.rows import BrokerRow, ClosedBroker, TopicRow


def uuids(image: MetadataImage, query: q.FindUuids, viewer: Viewer) -> Answer:
    """A broker's uuid is only another name for it, which that API shows in partitions: it is hidden from no user."""
    rows = []
    for given in query.topics:
        topic = _topic(image, given, viewer)
        if topic is not None:
            rows.append(Row("topic", {"given": given, "name": topic.name, "uuid": format_uuid(topic.id)}))
    for one in query.brokers:
        broker = next(_brokers(image, one), None)
        if broker is not None:
            uuid, is_closed = format_uuid(broker.incarnation), isinstance(broker, ClosedBroker)
            rows.append(Row("broker", {"given": one, "id": broker.id, "uuid": uuid, "closed": is_closed}))
    return Answer({"offset": image.end_offset}, rows)


def _topic(image: MetadataImage, given: str, viewer: Viewer) -> TopicRow | None:
    by_id = None
    with suppress(ValueError):
        by_id = image.topic_by_id(parse_uuid(given))
    return next((row for row in (by_id, image.topics.get(given)) if row and viewer.sees_topic(row.name)), None)


def _brokers(image: MetadataImage, given: int | str) -> Iterator[BrokerRow | ClosedBroker]:
    """Registered brokers come first."""
    if isinstance(given, int):
        return (row for row in (image.brokers.get(given), image.closed.get(given)) if row is not None)
    rows: tuple[BrokerRow | ClosedBroker, ...] = (*image.brokers.rows(), *image.closed.rows())
    return (row for row in rows if format_uuid(row.incarnation) == given)


def topics_with(image: MetadataImage, query: q.FindTopicsWith, viewer: Viewer) -> Answer:
    """List the topics that have a partition with the given number, by name."""
    rows = (image.partitions.get((topic.id, query.partition)) for topic in image.topics.rows())
    return Answer({"topics": [row.topic for row in rows if row and row.replicas and viewer.sees_topic(row.topic)]})


def first_change(image: MetadataImage, query: q.FindChange) -> Answer:
    """Find the offset of the first change. The answer reveals how far the log had come, but not what changed."""
    recent = image.recent_changes
    if query.since < recent.start_offset:
        return Answer({})
    return Answer({"first": next((change.offset for change in recent.since(query.since, 1)), None)})
