"""Answers with a page of a list: a limited number of rows, and the key after which the next page starts."""

import fnmatch
import re
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from operator import itemgetter
from typing import Any, TypeAlias, TypeVar

from yakt.ids import format_uuid
from yakt.image.image import MetadataImage
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.answers import Answer, Pairs, Row
from yakt.metadata.rows import PartitionRow

LIMIT_MAX = 10_000
PIECE_ROWS = 1000
"""How many rows a query looks at before other work gets its turn."""
T = TypeVar("T")
Scan: TypeAlias = Iterator[Answer | None]
"""Yields None after each piece of work, and at last the answer."""


def needs_pieces(row_count: int) -> bool:
    """Whether these are too many rows to look at without a pause."""
    return row_count > PIECE_ROWS


def at_once(scan: Scan) -> Answer:
    """Run a scan without a pause."""
    return next(found for found in scan if found is not None)


def scan_page(
    state: State,
    kind: str,
    looked_at: Iterable[T | None],
    limit: int,
    describe: Callable[[T], Pairs],
    key_of: Callable[[T], str],
    *,
    full: bool,
) -> Scan:
    """`page` in pieces. `looked_at` has None for each row that is left out, since such rows are work too."""
    found: list[T] = []
    for count, row in enumerate(looked_at, 1):
        if row is not None:
            found.append(row)
            if len(found) > max(1, min(limit, LIMIT_MAX)):
                break
        if count % PIECE_ROWS == 0:
            yield None
    yield page(state, kind, found, limit, describe, key_of, full=full)


def page(
    image: State,
    kind: str,
    found: Iterable[T],
    limit: int,
    describe: Callable[[T], Pairs],
    key_of: Callable[[T], str],
    *,
    full: bool = False,
) -> Answer:
    """The first `limit` of the rows found, and with `next=` the key of the last one if there are more.

    `full` adds to each row the offset of its last change.
    """
    limit = max(1, min(limit, LIMIT_MAX))
    rows: list[Row] = []
    last: T | None = None
    pairs: Pairs = {}
    for one in found:
        if len(rows) == limit:
            assert last is not None
            pairs = {"next": key_of(last)}
            break
        rows.append(Row(kind, with_offset(one, describe(one)) if full else describe(one)))
        last = one
    return Answer({"count": len(rows), "offset": image.end_offset, **pairs}, rows)


def with_offset(row: Any, pairs: Pairs) -> Pairs:
    """The pairs with the offset of the row's last change, and for a partition with the id of its topic."""
    more: Pairs = {"topic_id": format_uuid(row.topic_id)} if type(row) is PartitionRow else {}
    return {**pairs, **more, "offset": row.offset}


def one_row(image: MetadataImage, kind: str, pairs: Pairs) -> Answer:
    return Answer({"count": 1, "offset": image.end_offset}, [Row(kind, pairs)])


def keys_after(keys: list[T], after: T | None) -> Iterator[T]:
    """The sorted keys that come after `after`, or all of them."""
    start = 0 if after is None else bisect_right(keys, after)  # type: ignore[call-overload]
    return (keys[position] for position in range(start, len(keys)))


def names_starting_with(names: list[str], prefixes: list[str]) -> list[str]:
    """The sorted names that have one of the prefixes. The result may be the same list."""
    if "" in prefixes:
        return names
    found: list[str] = []
    end = 0
    for prefix in sorted(prefixes):
        start = bisect_left(names, prefix, end)
        end = bisect_right(names, prefix, start, key=itemgetter(slice(len(prefix))))
        found += names[start:end]
    return found


def matcher(match: str | None) -> Callable[[str], object]:
    """A function that tells whether a name matches the glob. Without a glob all names match."""
    return (lambda _name: True) if match is None else re.compile(fnmatch.translate(match)).match


def number_key(text: str | None) -> int | None:
    """The `after` of a list whose keys are numbers. Raises RefusedError (BAD_ARGUMENT)."""
    if text is None:
        return None
    if not re.fullmatch(r"-?[0-9]{1,19}", text):
        raise errors.bad_argument("after", f"after={text[:64]} is not a key of this list: its keys are numbers")
    return int(text)


def partition_key(text: str | None) -> tuple[str, int] | None:
    """The `after` of a list of partitions. Raises RefusedError (BAD_ARGUMENT)."""
    if text is None:
        return None
    topic, colon, number = text.rpartition(":")
    if not colon or not re.fullmatch(r"[0-9]{1,10}", number):
        raise errors.bad_argument(
            "after", f"after={text[:300]} is not a key of this list: its keys are TOPIC:PARTITION"
        )
    return topic, int(number)
