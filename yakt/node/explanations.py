"""EXPLAIN of a partition or a broker at any node, now or in the past. For an offline partition it reads the log."""

from contextlib import suppress

import trio

from yakt.errors import RefusedError
from yakt.image.access import Viewer
from yakt.image.image import MetadataImage
from yakt.metadata.answers import Answer, Row
from yakt.metadata.entities import Entity, TopicPartition
from yakt.metadata.moments import Moment
from yakt.metadata.queries import Explain
from yakt.metadata.rows import PartitionRow
from yakt.node.log_view import LogView
from yakt.past.isr_history import read_isr_history
from yakt.past.topic_ids import by_name
from yakt.queries.explain.offline import unclean_candidates
from yakt.queries.isr_history import IsrHistory

Subject = Entity | TopicPartition
HISTORY_SHARE = 0.75
"""The share of the request's time that reading the log may take. The rest of the explanation is given in any case."""


def at_once(view: LogView, subject: Subject, viewer: Viewer) -> Answer | None:
    """The answer about the present; None if it needs the log or the leader. Raises RefusedError."""
    if view.asks_leader_about(subject) or _offline_row(view.present.image, subject) is not None:
        return None
    return _answer(view.explain(subject, viewer), view.present.end_offset)


async def explain(view: LogView, subject: Subject, at: Moment | None, viewer: Viewer, timeout_ms: int) -> Answer:
    """The answer from what this node knows, about the moment `at` or the present. Raises RefusedError."""
    deadline = trio.current_time() + HISTORY_SHARE * timeout_ms / 1000
    if at is None:
        isr_history = await _isr_history_of_present(view, subject, deadline)
        return _answer(view.explain(subject, viewer, None, isr_history), view.present.end_offset)
    offset, isr_history = view.history.offset_of(at, "at"), None
    subject = (await by_name(view.history, Explain(subject), viewer, offset))[0].subject or subject
    async with view.history.state_at(offset) as image:
        found = _offline_row(image, subject)
        if found is None:
            return _answer(view.explain(subject, viewer, image), offset)
    with trio.move_on_at(deadline), suppress(RefusedError):
        isr_history = await read_isr_history(view.history, *found, offset)
    async with view.history.state_at(offset) as image:
        return _answer(view.explain(subject, viewer, image, isr_history), offset)


async def _isr_history_of_present(view: LogView, subject: Subject, deadline: float) -> IsrHistory | None:
    """Read an ISR history that matches the image at the moment when this function returns. If the partition changes
    while the log is read, the history is read again."""
    with trio.move_on_at(deadline), suppress(RefusedError):
        while (found := _offline_row(view.present.image, subject)) is not None:
            isr_history = await read_isr_history(view.history, *found, view.present.end_offset)
            if _offline_row(view.present.image, subject) == found:
                return isr_history
    return None


def _offline_row(image: MetadataImage, subject: Subject) -> tuple[PartitionRow, list[int]] | None:
    """The partition with its candidates, if it is offline and an unclean election could give it a leader."""
    if not isinstance(subject, TopicPartition) or (topic := image.topics.get(subject.topic)) is None:
        return None
    row = image.partitions.get((topic.id, subject.partition))
    return (row, candidates) if row is not None and (candidates := unclean_candidates(image, row)) else None


def _answer(lines: list[str], offset: int) -> Answer:
    return Answer({"offset": offset}, [Row("text", {"text": line}) for line in lines])
