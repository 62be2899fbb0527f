"""Prints text in a few styles, as Rich's console does. Importing that console would add a third to a command's time."""

import os
from contextlib import suppress
from typing import TextIO

from yakt import system
from yakt.console.output import Output

_WEIGHTS = {"bold": "1", "dim": "2"}
_COLORS = {"red": "31", "green": "32", "yellow": "33", "cyan": "36"}


class StyledOutput:
    """A stream that gets styles if it is a terminal. `$NO_COLOR` turns off the colours, but not bold and dim."""

    def __init__(self, file: TextIO | Output | None, *, is_terminal: bool = False, width: int = 0) -> None:
        self._file = file
        self._width = width
        self._codes: dict[str, str] = {}
        is_plain = os.environ.get("TERM", "").lower() in ("dumb", "unknown") or system.is_classic_console()
        if is_terminal and not is_plain:
            self._codes = _WEIGHTS if os.environ.get("NO_COLOR") else _WEIGHTS | _COLORS

    @property
    def width(self) -> int:
        """The number of columns. Unless it was given, it follows the size of the window."""
        return self._width or _terminal_width() or 80

    def print(self, text: str, style: str = "", end: str = "\n") -> None:
        """`style` has words such as `bold yellow`."""
        text = text.expandtabs()
        if codes := ";".join(self._codes[word] for word in style.split() if word in self._codes):
            text = "\n".join(line and f"\x1b[{codes}m{line}\x1b[0m" for line in text.split("\n"))
        if self._file is not None:
            self._file.write(text + end)


def counts_as_terminal(file: TextIO | None) -> bool:
    """Whether a stream is a terminal, unless `$TTY_COMPATIBLE` or `$FORCE_COLOR` decides that."""
    if (compatible := os.environ.get("TTY_COMPATIBLE")) in ("0", "1"):
        return compatible == "1"
    return bool(os.environ.get("FORCE_COLOR", file is not None and file.isatty()))


def _terminal_width() -> int:
    if (columns := os.environ.get("COLUMNS", "")).isdecimal():
        return int(columns)
    for descriptor in range(3):
        with suppress(OSError):
            return os.get_terminal_size(descriptor).columns
    return 0
