"""The form of a replay function, and what the functions for several record types share."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby, islice, repeat
from typing import Any, TypeVar

import msgspec

from yakt.errors import ReplayError
from yakt.image.state import State
from yakt.image.tables import Rows
from yakt.metadata.records import Record
from yakt.metadata.rows import RecordRow

Run = Iterable[tuple[Any, int, bytes | None]]
"""Consecutive records of one type, each with its offset and its value. It can be read only once."""
Replay = Callable[[State, Run], None]
K = TypeVar("K")
R = TypeVar("R", bound=Record)
T = TypeVar("T")


def runs(
    records: Sequence[Record], offsets: Iterator[int], values: Sequence[bytes | None]
) -> Iterable[tuple[type, Run]]:
    """The records in runs, with their type. Each must be read to its end before the next. `values` may be empty.

    An offset is taken when its record is read, so after an error `offsets` tells how far the replay has come.
    """
    if len(records) == 1:
        return ((type(records[0]), ((records[0], next(offsets), values[0] if values else None),)),)
    entries = zip(records, offsets, values or repeat(None))  # noqa: B905  # with a keyword the call is much slower
    return [(kind, islice(entries, len(list(same)))) for kind, same in groupby(records, type)]


def untagged_values(records: Sequence[Record], values: Sequence[bytes | None]) -> Sequence[bytes | None]:
    """The values, with None for those of records that have foreign tagged fields."""
    for first in records:
        if first.tags:
            return [None if record.tags else value for record, value in zip(records, values, strict=False)]
    return values


def each(replay: Callable[[State, Any, int], None]) -> Replay:
    """The replay function that calls this one for each record of a run."""

    def replay_run(state: State, run: Run) -> None:
        for record, offset, _ in run:
            replay(state, record, offset)

    return replay_run


def untagged(value: T) -> T:
    """The record, or part of one, without foreign tagged fields: they belong neither to a row nor to its hash."""
    return msgspec.structs.replace(value, tags=()) if value.tags else value  # type: ignore[attr-defined,type-var]


def put_record(rows: Rows[K, RecordRow[R]], key: K, record: R, offset: int) -> None:
    """Keep the record itself as the row."""
    rows.put(key, RecordRow(untagged(record), offset), offset)


def remove(rows: Rows[K, RecordRow[R]], key: K, what: str, offset: int) -> None:
    """Remove a row that must exist; `what` names it in the error."""
    if rows.get(key) is None:
        raise ReplayError(f"{what} is removed, but does not exist")
    rows.put(key, None, offset)
