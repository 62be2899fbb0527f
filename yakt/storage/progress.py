"""Logs how far a long step of a node's start has come. A step that is quick logs nothing."""

import time
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar

from yakt.batch import RecordBatch
from yakt.logger import logger

FIRST_S = 2.0
EVERY_S = 5.0

on_progress: ContextVar[Callable[[str, int], None]] = ContextVar("on_progress", default=lambda _step, _percent: None)
"""Is called with the step and its percentage whenever those are logged."""


class StartProgress:
    """The progress of one step, such as "checking the log", which reads `total` bytes."""

    def __init__(self, step: str, total: int) -> None:
        self._step = step
        self._total = total
        self._done = 0
        self._log_at = time.monotonic() + FIRST_S

    def count_bytes(self, batches: Iterable[RecordBatch]) -> Iterator[RecordBatch]:
        """Pass these batches on, and count each once it has been used."""
        for batch in batches:
            yield batch
            self.advance(batch.size)

    def advance(self, size: int) -> None:
        """Count more bytes as read."""
        self._done += size
        now = time.monotonic()
        if now >= self._log_at:
            self._log_at = now + EVERY_S
            percent = 100 * self._done // max(1, self._total, self._done)
            logger.info(f"starting: {self._step}", percent=percent)
            on_progress.get()(self._step, percent)
