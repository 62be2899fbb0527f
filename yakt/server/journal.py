"""Priorities for systemd's journal, by which `journalctl -p warning` filters.

The journal takes a line's priority from a prefix such as `<4>`, and removes the prefix (sd-daemon(3)). Each line is an
entry of its own, so every line of a traceback needs the prefix.
"""

import io
import os
from collections.abc import Mapping
from typing import TextIO

from yakt.logger import Level

_PREFIXES: Mapping[Level, str] = {"debug": "<7>", "info": "<6>", "warning": "<4>", "error": "<3>"}


def is_journal(descriptor: int) -> bool:
    """Whether the descriptor leads to the journal. A process whose output is redirected still inherits the variable."""
    try:
        status = os.fstat(descriptor)
    except OSError:
        return False
    return os.environ.get("JOURNAL_STREAM") == f"{status.st_dev}:{status.st_ino}"


def with_priority(level: Level, text: str) -> str:
    """The text, with the level's prefix before each of its lines."""
    return "\n".join(_PREFIXES[level] + line for line in text.split("\n"))


class ErrorLines(io.TextIOBase):
    """A replacement for `sys.stderr` that gives every complete line the priority of an error."""

    def __init__(self, journal: TextIO) -> None:
        self._journal = journal
        self._unfinished_line = ""

    def write(self, text: str) -> int:
        lines, newline, self._unfinished_line = (self._unfinished_line + text).rpartition("\n")
        if newline:
            print(with_priority("error", lines), file=self._journal, flush=True)
        return len(text)
