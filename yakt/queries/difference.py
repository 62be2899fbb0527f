"""The net effect of a range of the log: how each thing was before and is after, from the changes alone."""

from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple, TypeAlias

import msgspec

from yakt.image.describe import describe
from yakt.image.tables import Change
from yakt.metadata.answers import Row
from yakt.metadata.rows import TOPIC_CONFIG, ConfigValue, PartitionRow, TopicRow
from yakt.queries.changes import VIEW_KINDS

Name: TypeAlias = tuple[str, Any, str | None]
"""Kind, key, and part of a thing. A partition is named by its topic's name, which an earlier topic may have had."""

_OFFSETS = ("offset", "registered_offset", "created_offset")


class LastChange(NamedTuple):
    """The last change of a thing, with its offset and its place among the changes of that offset, to sort by."""

    offset: int
    place: int
    change: Change

    def as_row(self) -> Row:
        """The thing as FETCH shows it, or its key with `deleted=true`."""
        return Row(self.change.kind, {"offset": self.offset, **describe(self.change)})


class NetChanges:
    """Collects the changes of a range in order, and keeps the first and the last state of each entity."""

    def __init__(self, since: int) -> None:
        self._since = since
        self._before: dict[Name, Any] = {}
        self._last: dict[Name, Change] = {}
        self._place: dict[Name, int] = {}
        """The number of the change that gave a thing its offset, to keep the order of changes with the same offset."""
        self._count = 0
        self._deleted_topics: dict[str, Change] = {}
        """By name, the last deletion of a topic that existed before the range."""

    def __len__(self) -> int:
        return len(self._last)

    def add(self, changes: Iterable[Change]) -> None:
        """Add further changes, in commit order."""
        for whole in changes:
            for change in _split(whole):
                name = _name(change)
                if name not in self._before:
                    self._before[name] = _value(change.old, change.part)
                self._last[name] = change
                self._count += 1
                if _offset_of(change) == change.offset:
                    self._place[name] = self._count
                if change.kind == "topic" and change.row is None and change.old.created_offset < self._since:
                    self._deleted_topics[change.key] = change

    def changed(self, *, view: bool) -> Iterator[LastChange]:
        """Everything that changed, as FETCH or VIEW shows it to a client that knows the state before; in no order."""
        for name, change in self._last.items():
            if change.removed and (change.implied or self._went_with_topic(change)):
                continue
            if not view or change.kind in VIEW_KINDS:
                yield self._last_change(name)
        # A topic that was deleted and created again is another one: a client that knew the old topic must learn that it
        # was deleted, and when.
        for topic, deletion in self._deleted_topics.items():
            if not self._last["topic", topic, None].removed:
                yield LastChange(deletion.offset, 0, deletion)

    def differing(self) -> Iterator[LastChange]:
        """Everything that differs between the two states, as it is in the later one; in no order."""
        for name, change in self._last.items():
            if self._differs(name, change):
                yield self._last_change(name)

    def _last_change(self, name: Name) -> LastChange:
        change = self._last[name]
        return LastChange(_offset_of(change), self._place.get(name, 0), change)

    def _differs(self, name: Name, change: Change) -> bool:
        before, after = self._before[name], None if change.removed else _value(change.row, change.part)
        before, after = _existing(before), _existing(after)
        if after is None and self._went_with_topic(change):
            return False
        return bool(_without_offsets(before) != _without_offsets(after))

    def _went_with_topic(self, change: Change) -> bool:
        """Whether this is a partition or config of a topic that no longer exists."""
        match change.kind:
            case "partition":
                topic = _name(change)[1][0]
            case "config" if change.key[0] == TOPIC_CONFIG:
                topic = change.key[1]
            case _:
                return False
        last = self._last.get(("topic", topic, None))
        return last is not None and last.removed


def _offset_of(change: Change) -> int:
    """The offset to show. A topic's own does not move with the partitions that are created with it."""
    return change.row.offset if isinstance(change.row, TopicRow) else change.offset


def _name(change: Change) -> Name:
    row = change.old if change.row is None else change.row
    return change.kind, (row.topic, row.partition) if isinstance(row, PartitionRow) else change.key, change.part


def _split(change: Change) -> Iterator[Change]:
    """Changes of one thing each: the removal of a topic removes all its configs with one change."""
    if change.kind == "config" and change.part is None:
        for value in change.old or ():
            yield msgspec.structs.replace(change, part=value.key)
    else:
        yield change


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
