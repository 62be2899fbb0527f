"""Runs the log's flushes: on the event loop while the disk is fast, otherwise in a worker thread.

A fast disk syncs in about 150 µs. A worker thread would double that, as two threads have to be woken, and take much
longer while the event loop is busy. But a slow disk would block the event loop. So the choice depends on the recent
syncs: an occasional slow sync is ignored, but after several the next sync runs in a thread.

While there is nothing to flush, a probe is synced once a second, always in the thread. So a disk that hangs is noticed
before a write depends on it.
"""

import time
from collections import deque
from collections.abc import Callable
from functools import partial

import trio

from yakt.node.histogram import Histogram
from yakt.node.replica.environment import Flush

SLOW_S = 0.004
"""A sync that takes at least this many seconds counts as slow."""
REMEMBERED = 16
"""The number of recent syncs that determine where the next sync runs."""
SLOW_MAX = 3
"""If more of the recent syncs than this were slow, the next sync runs in a thread."""
STALL_S = 0.05
"""After a sync that takes at least this many seconds, all recent syncs count as slow."""
PROBE_S = 1.0


class Flusher:
    """Runs one flush at a time. `on_done` is called after each flush that ran in a thread."""

    def __init__(
        self,
        on_done: Callable[[Flush], None],
        begin_probe: Callable[[], Flush | None] = lambda: None,
        *,
        inline: bool = True,
    ) -> None:
        self._on_done = on_done
        self._begin_probe = begin_probe
        self._has_synced = False
        """Whether a flush has run since `run` last looked."""
        self._inline = inline
        self._recent: deque[bool] = deque([True] * REMEMBERED, maxlen=REMEMBERED)
        """Whether each of the recent syncs was slow. At startup all count as slow, until fast syncs replace them."""
        self._slow = REMEMBERED
        self._next: Flush | None = None
        """The flush that waits for the worker thread, or is running there."""
        self._stopping = False
        self._wanted = trio.Event()
        self.seconds = Histogram()
        """How long each sync took."""

    def start(self, flush: Flush) -> bool:
        """Run a flush now, or hand it to `run`. Returns True if the flush is done, and False if `on_done` will be
        called later. Raises StorageError."""
        if self._stopping or (self._inline and self._slow <= SLOW_MAX):
            self._timed(flush)
            return True
        assert self._next is None
        self._next = flush
        self._wanted.set()
        return False

    async def run(self) -> None:
        """Run the flushes that `start` hands over in a worker thread, until cancelled. On cancellation, a waiting flush
        is run before this method exits, and `start` runs all later flushes itself."""
        try:
            while True:
                self._has_synced = False
                with trio.move_on_after(PROBE_S):
                    await self._wanted.wait()
                self._wanted = trio.Event()
                if self._next is not None:
                    await _run_in_thread(partial(self._timed, self._next))
                    self._finish()
                elif not self._has_synced and (probe := self._begin_probe()) is not None:
                    self._next = probe
                    await _run_in_thread(probe.run)
                    self._finish()
        except trio.Cancelled:
            self._stopping = True
            if self._next is not None:  # no thread has started it
                self._timed(self._next)
                self._finish()
            raise

    def _finish(self) -> None:
        flush, self._next = self._next, None
        assert flush is not None
        self._on_done(flush)

    def _timed(self, flush: Flush) -> None:
        start = time.perf_counter()
        flush.run()
        took = time.perf_counter() - start
        self._has_synced = True
        self.seconds.observe(took)
        if took >= STALL_S:
            self._recent.extend([True] * REMEMBERED)
            self._slow = REMEMBERED
            return
        slow = took >= SLOW_S
        self._slow += slow - self._recent[0]
        self._recent.append(slow)


async def _run_in_thread(sync: Callable[[], None]) -> None:
    """Run a sync in a worker thread, or on the event loop if the process may not start another thread.

    A sync that has started is never repeated: a second one may report success although the data was lost.
    """
    has_begun = False

    def begin() -> None:
        nonlocal has_begun
        has_begun = True
        sync()

    try:
        await trio.to_thread.run_sync(begin)
    except (RuntimeError, OSError):
        if has_begun:
            raise
        sync()
