"""Lays out rows for a terminal: as a table, or as blocks where a table is too wide. All text is escaped here."""

import json
import textwrap
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

import msgspec
from rich.cells import cell_len

from yakt.line.replies import ReplyLine, format_value
from yakt.metadata.answers import Pairs, Value
from yakt.metadata.printable import printable

_DETAILS = ("uuid", "directory", "changes", "request", "address", "topic_id")
"""Columns that are dropped, in this order, from a table that is too wide. A block shows them all."""
_MORE_DETAILS: Mapping[str, Sequence[str]] = {
    "partition": ("partition_epoch", "leader_epoch", "last_known_elr", "elr"),
    "broker": ("protocol", "epoch"),  # `fenced` stays, because procedures of the manual wait for it
    "topic": ("id",),
    "acl": ("id",),
}
_ALWAYS_SHOWN = ("isr", "value")
"""For these keys, it matters that the value is empty."""
_WRAPPED: Mapping[str, int] = {"value": 24, "fields": 40}
"""These columns come last. They may be narrowed to this width, and then continue on further lines."""
_NAMES = ("name", "topic", "host", "resource", "principal", "entity", "key", "user")
"""If a table is still too wide, the widest of these columns is narrowed, to no less than _NAME_WIDTH_MIN. A name that
is longer than its column is never cut: the rest of its row continues on the next line, as in the output of df."""
_NAME_WIDTH_MIN = 8
_GAP = "  "
_UNITS: Mapping[str, Mapping[str, int]] = {
    "ms": {"days": 86_400_000, "hours": 3_600_000, "minutes": 60_000, "seconds": 1000},
    "bytes": {"TiB": 1 << 40, "GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10},
}
"""The units of a config, largest first, by the last part of its name."""


class Table(NamedTuple):
    """`hidden` names the columns for which there was no room."""

    heading: str
    lines: Sequence[str]
    hidden: Sequence[str]


def lay_out(rows: Sequence[ReplyLine], width: int, *, may_narrow: bool) -> Table | None:
    """The table for rows of one kind, without its empty columns. Returns None if it does not fit.

    `may_narrow` allows columns to be dropped or narrowed to make it fit.
    """
    shown = [shown_pairs(row) for row in rows]
    keys = [key for key in dict.fromkeys(key for row in rows for key in row.pairs) if any(key in one for one in shown)]
    keys.sort(key=lambda key: key in _WRAPPED)
    columns = {key: [key, *(cell(key, pairs.get(key)) for pairs in shown)] for key in keys}
    widths = {key: max(map(cell_len, cells)) for key, cells in columns.items()}
    if keys and may_narrow:
        _narrow(widths, rows[0].name, width)
    if not widths or _total(widths) > width:
        return None
    padded, start = [], 0
    for key, size in widths.items():
        is_numeric = key != "time" and all(type(one.get(key, 0)) in (int, float) for one in shown)
        padded.append([_pad(key, text, start, size, is_numeric=is_numeric) for text in columns[key]])
        start += size + len(_GAP)
    heading, *lines = (_GAP.join(cells).rstrip() for cells in zip(*padded, strict=True))
    return Table(heading, lines, [key for key in keys if key not in widths])


def _narrow(widths: dict[str, int], kind: str, width: int) -> None:
    """Reduce the widths of the columns, and remove columns, until the table fits or nothing more can be spared."""

    def shrink(key: str, least: int) -> None:
        widths[key] = min(widths[key], max(least, len(key), widths[key] + width - _total(widths)))

    for key in widths.keys() & _WRAPPED.keys():
        shrink(key, _WRAPPED[key])
    for key in (*_DETAILS, *_MORE_DETAILS.get(kind, ())):
        if _total(widths) > width:
            widths.pop(key, None)
    if names := [key for key in _NAMES if key in widths]:
        shrink(max(names, key=widths.__getitem__), _NAME_WIDTH_MIN)


def _pad(key: str, text: str, start: int, size: int, *, is_numeric: bool) -> str:
    """Fit a cell to its column, which has `size` characters from position `start` on."""
    missing = size - cell_len(text)
    if missing < 0:
        return _continue_below(text, start, size) if key in _WRAPPED else f"{text}\n{' ' * (start + size)}"
    return " " * missing + text if is_numeric else text + " " * missing


def _total(widths: Mapping[str, int]) -> int:
    return sum(widths.values()) + len(_GAP) * (len(widths) - 1)


def _continue_below(text: str, column: int, width: int) -> str:
    return f"\n{' ' * column}".join(textwrap.wrap(text, max(width, 1), break_on_hyphens=False))


def key_lines(pairs: Pairs, width: int, indent: str = "") -> Iterator[str]:
    """One line for each key, with the values in a column."""
    key_width = max(map(len, pairs), default=0)
    for key, value in pairs.items():
        start, text = f"{indent}{printable(key):{key_width}}{_GAP}", cell(key, value)
        yield start + (_continue_below(text, len(start), width - len(start)) if key == "fields" else text)


def shown_pairs(row: ReplyLine) -> Pairs:
    """The values of a row that say something: null, "" and empty lists usually do not."""
    if row.name == "config" and (amount := _with_unit(str(row.pairs.get("key")), str(row.pairs.get("value")))):
        row = msgspec.structs.replace(row, pairs={**row.pairs, "value": f"{row.pairs['value']} ({amount})"})
    if row.name == "quota":
        return {key: "<default>" if value == "" else value for key, value in row.pairs.items() if value is not None}
    return {key: value for key, value in row.pairs.items() if value not in (None, "", [], {}) or key in _ALWAYS_SHOWN}


def _with_unit(key: str, value: str) -> str | None:
    """The value of a config as in `7 days`. None if it is small, or so large that it stands for no limit."""
    if not value.isdecimal() or len(value) > 16:
        return None
    for unit, size in _UNITS.get(key.rpartition(".")[2], {}).items():
        if int(value) >= size:
            number = f"{int(value) / size:.1f}".removesuffix(".0")
            about = "about " if int(value) * 10 % size else ""
            return f"{about}{number} {unit.removesuffix('s') if number == '1' else unit}"
    return None


def cell(key: str, value: Value) -> str:
    """A value as it is shown. It is escaped here, before anything measures or cuts it."""
    match value:
        case str():
            return printable(value) or '""'
        case None | []:
            return "-"
        case int() if key == "time":
            return local_time(value)
        case list():
            return ",".join(json.dumps(item) if isinstance(item, list | dict) else cell("", item) for item in value)
        case dict():
            return " ".join(f"{printable(name)}={_field(item)}" for name, item in value.items())
        case _:
            return format_value(value)


def _field(value: Value) -> str:
    """A field of a record. A list of long items gets spaces, at which its line can be broken."""
    if isinstance(value, list) and not all(isinstance(item, int) for item in value):
        return f"[{', '.join(map(format_value, value))}]"
    return format_value(value)


def local_time(time_ms: int, *, with_ms: bool = True) -> str:
    """A point in time, which the protocol has in milliseconds since 1970, by the clock of this machine."""
    try:
        local = time.localtime(time_ms // 1000)
        zone = time.strftime("%z", local) if local.tm_gmtoff else ""  # A time that is typed without one is in UTC.
        fraction = f".{time_ms % 1000:03}" if with_ms else ""
        return f"{time.strftime('%Y-%m-%d %H:%M:%S', local)}{fraction}{zone}"
    except (OverflowError, ValueError, OSError):
        return str(time_ms)
