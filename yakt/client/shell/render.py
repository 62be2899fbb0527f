"""Shows replies to people: rows as tables, or as blocks where a table is too wide; errors with their hints."""

import json
import time
from collections.abc import Iterator, Mapping, Sequence

from rich.cells import cell_len
from rich.console import Console
from rich.markup import escape
from rich.table import Table

from yakt.line.replies import ReplyLine, format_value
from yakt.metadata.answers import Value
from yakt.metadata.printable import printable

ROWS_MAX = 200
"""The maximum number of rows in one table. Additional rows go into another table."""
_DETAILS = ("uuid", "directory", "changes", "request", "address")
"""Columns that are dropped from a table that is too wide. The block view of a single record shows them all."""
_GAP = 2
"""Spaces between the columns of a table."""


class Renderer:
    """Takes a reply line by line. Rows of one kind are shown together as soon as another line comes."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._rows: list[ReplyLine] = []

    def show(self, line: ReplyLine) -> None:
        """Show one line of a reply, or an event."""
        if line.kind == "data":
            if self._rows and (self._rows[0].name != line.name or len(self._rows) >= ROWS_MAX):
                self._show_rows()
            self._rows.append(line)
            return
        self._show_rows()
        match line.kind:
            case "text":
                self._print(_escape(str(line.pairs["text"])))
            case "event":
                self._show_event(line)
            case "ok":
                self._print(f"[green]OK[/green]{_pairs(line, without='warning')}")
                if "warning" in line.pairs:
                    self._print(f"[bold yellow]Warning:[/bold yellow] {_escape(str(line.pairs['warning']))}")
            case "err":
                self._show_error(line)

    def _print(self, markup: str) -> None:
        self._console.print(markup, highlight=False, soft_wrap=True)

    def _show_event(self, event: ReplyLine) -> None:
        tag = f"@{event.tag} " if event.tag else ""
        say = event.pairs.get("say")
        if say is None:
            self._print(f"[cyan]{tag}* [/cyan]{escape(event.name)}{_pairs(event)}")
        else:
            self._print(f"[cyan]{tag}* {event.pairs.get('offset', '')}: [/cyan]{_escape(str(say))}")

    def _show_error(self, error: ReplyLine) -> None:
        pairs = error.pairs
        self._print(f"[red]{escape(error.name)}[/red] {_escape(str(pairs.get('msg', error.name)))}")
        near = pairs.get("near") or pairs.get("did-you-mean")
        if near:
            names = near if isinstance(near, list) else [near]
            self._print(f"  did you mean {_escape(', '.join(map(str, names)))}?")
        if pairs.get("hint") is not None:
            self._print(f"  try: {_escape(str(pairs['hint']))}")
        if pairs.get("applied") == "maybe":
            self._print("  [yellow]The command may have been carried out.[/yellow]")

    # --- rows ---------------------------------------------------------------------------------------------------------

    def _show_rows(self) -> None:
        if not self._rows:
            return
        rows, self._rows = self._rows, []
        keys = [
            key
            for key in dict.fromkeys(key for row in rows for key in row.pairs)
            if any(_is_shown(row.pairs.get(key)) for row in rows)
        ]
        columns = {key: [_cell(key, row.pairs[key]) if key in row.pairs else "" for row in rows] for key in keys}
        hidden = []
        for key in _DETAILS if len(rows) > 1 else ():
            if key in columns and _width(columns) > self._console.width:
                hidden.append(key)
                del columns[key]
        if _width(columns) <= self._console.width:
            self._console.print(_table(rows, columns), highlight=False)
            if hidden:
                self._print(f"[dim]The terminal is too narrow for {', '.join(hidden)}.[/dim]")
            return
        for row in rows:
            for text in _block(row):
                self._print(text)


def _width(columns: Mapping[str, Sequence[str]]) -> int:
    """The width of a table with these columns."""
    widths = [max(map(cell_len, (key, *cells))) for key, cells in columns.items()]
    return sum(widths) + _GAP * (len(widths) - 1)


def _table(rows: Sequence[ReplyLine], columns: Mapping[str, Sequence[str]]) -> Table:
    table = Table(box=None, pad_edge=False, padding=(0, _GAP, 0, 0), header_style="bold")
    for key in columns:
        values = [row.pairs.get(key) for row in rows]
        is_numeric = all(value is None or type(value) in (int, float) for value in values) and key != "time"
        table.add_column(key, no_wrap=True, justify="right" if is_numeric else "left")
    for cells in zip(*columns.values(), strict=True):
        table.add_row(*map(escape, cells))
    return table


def _block(row: ReplyLine) -> Iterator[str]:
    """One record: its kind, then a line for each value that it has."""
    yield f"[bold]{escape(row.name)}[/bold]"
    shown = {key: value for key, value in row.pairs.items() if _is_shown(value)}
    width = max(map(len, shown), default=0)
    for key, value in shown.items():
        yield f"  {key:{width}}  {escape(_cell(key, value))}"


def _is_shown(value: Value) -> bool:
    """Whether a value says something: null, "" and empty lists do not."""
    return value is not None and value not in ("", [], {})


def _escape(text: str) -> str:
    """Text for rich in which neither markup nor control characters have an effect."""
    return escape(printable(text))


def _cell(key: str, value: Value) -> str:
    """A value as it is shown. It is escaped here, before anything measures or cuts it."""
    match value:
        case str():
            return printable(value)
        case None:
            return "-"
        case bool():
            return "true" if value else "false"
        case int() if key == "time":
            return _local_time(value)
        case list():
            return ",".join(
                _cell("", item) if not isinstance(item, list | dict) else json.dumps(item) for item in value
            )
        case dict():
            return printable(json.dumps(value, ensure_ascii=False))
        case _:
            return str(value)


def _local_time(time_ms: int) -> str:
    """A point in time, which the protocol has in milliseconds since 1970, by the clock of this machine."""
    try:
        local = time.localtime(time_ms // 1000)
        zone = time.strftime("%z", local) if local.tm_gmtoff else ""  # A time that is typed without one is in UTC.
        return f"{time.strftime('%Y-%m-%d %H:%M:%S', local)}.{time_ms % 1000:03}{zone}"
    except (OverflowError, ValueError, OSError):
        return str(time_ms)


def _pairs(line: ReplyLine, without: str = "") -> str:
    words = []
    for key, value in line.pairs.items():
        if key == without:
            continue
        text = _local_time(value) if key == "time" and type(value) is int else format_value(value)
        words.append(f" {key}={text}")
    return escape("".join(words))
