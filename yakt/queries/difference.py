"""The net effect of a range of the log: how each thing was before and is after, from the changes alone."""

from collections.abc import Iterator
from typing import Any, NamedTuple, TypeAlias

import msgspec

from yakt.image.tables import Change
from yakt.metadata.rows import ConfigValue, PartitionRow, TopicRow
from yakt.queries.changes import VIEW_KINDS

Name: TypeAlias = tuple[str, Any, str | None]
"""Kind, key, and part of a thing."""

_OFFSETS = ("offset", "registered_offset", "created_offset")


class LastChange(NamedTuple):
    """The last change of a thing, with its offset and its place among the changes of that offset, to sort by."""

    offset: int
    place: int
    change: Change


class NetChanges:
    """Collects the changes of a range in order, and keeps the first and the last state of each entity.

    With `by_topic_id`, a topic that was deleted and created again is two entities, and so are its partitions. Otherwise
    the name of a topic identifies it.
    """

    def __init__(self, *, by_topic_id: bool) -> None:
        self._by_topic_id = by_topic_id
        self._before: dict[Name, Any] = {}
        self._last: dict[Name, Change] = {}
        self._place: dict[Name, int] = {}
        """The number of the change that gave a thing its offset, to keep the order of changes with the same offset."""
        self._count = 0

    def __len__(self) -> int:
        return len(self._last)

    def add(self, change: Change) -> None:
        """Add the next change, as `yakt.image.reported` yields it."""
        name = self._name(change)
        if name not in self._before:
            self._before[name] = _value(change.old, change.part)
        self._last[name] = change
        self._count += 1
        if _offset_of(change) == change.offset:
            self._place[name] = self._count

    def changed(self, *, view: bool) -> Iterator[LastChange]:
        """Everything that changed, as FETCH or VIEW shows it to a client that knows the state before; in no order."""
        for name, change in self._last.items():
            if not view or change.kind in VIEW_KINDS:
                yield self._placed(name, change)

    def differing(self) -> Iterator[LastChange]:
        """Everything that differs between the two states, as it is in the later one; in no order."""
        for name, change in self._last.items():
            before = _existing(self._before[name])
            after = None if change.removed else _existing(_value(change.row, change.part))
            if _without_offsets(before) == _without_offsets(after):
                continue
            if after is None and change.kind in ("topic", "partition"):
                # Several topics of this name may have been deleted. The client knows the id of the first.
                yield self._placed(name, msgspec.structs.replace(change, row=None, old=before))
            else:
                yield self._placed(name, change)

    def _placed(self, name: Name, change: Change) -> LastChange:
        return LastChange(_offset_of(change), self._place.get(name, 0), change)

    def _name(self, change: Change) -> Name:
        row = change.old if change.row is None else change.row
        if self._by_topic_id and isinstance(row, TopicRow):
            return change.kind, row.id, None
        if not self._by_topic_id and isinstance(row, PartitionRow):
            return change.kind, (row.topic, row.partition), None
        return change.kind, change.key, change.part


def _offset_of(change: Change) -> int:
    """The offset to show. A topic's own does not move with the partitions that are created with it."""
    return change.row.offset if isinstance(change.row, TopicRow) else change.offset


def _value(row: Any, part: str | None) -> Any:
    if part is None:
        return row
    return next((value for value in row or () if value.key == part), None)


def _existing(row: Any) -> Any:
    return None if isinstance(row, PartitionRow) and row.is_deleted else row


def _without_offsets(row: Any) -> Any:
    """The row without its change offsets, so that rows that differ only in those compare equal."""
    if row is None:
        return None
    if isinstance(row, ConfigValue):
        return row.value
    return msgspec.structs.replace(row, **{name: 0 for name in _OFFSETS if hasattr(row, name)})
