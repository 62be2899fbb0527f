"""Shows at a terminal how far a command has read its files."""

import time
from math import inf
from typing import Self

from yakt.console.output import Progress

PROGRESS_S = 0.3
"""Seconds before the progress is first shown, and between its updates."""


class FileProgress:
    """A context manager. The line is removed at the end of the block, and later reports are ignored."""

    def __init__(self) -> None:
        self._line = Progress()
        self._is_shown = False
        self._show_at = time.monotonic() + PROGRESS_S

    def report(self, what: str, share: float) -> None:
        """Show the current activity, and the fraction of it that is done."""
        now = time.monotonic()
        if now >= self._show_at:
            self._show_at = now + PROGRESS_S
            self._is_shown = True
            self._line.show(f"{what}: {share:.0%}")

    def clear(self) -> None:
        """Remove the line, so that something else can be printed."""
        if self._is_shown:
            self._is_shown = False
            self._line.clear()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        self._show_at = inf
        self.clear()
