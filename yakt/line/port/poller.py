"""Schedules the sockets of the line port. The poller knows nothing of clients or lines.

Each descriptor has a handler, which is called with a reason: what the operating system reports, that it has asked
for another turn (`AGAIN`), or that its time has come (`DUE`). A pass keeps to the budget, and the descriptors that
it did not reach come first in the next one. A handler may remove any descriptor; nothing more is reported about
that one.
"""

import heapq
from collections.abc import Callable, Sequence

import trio

from yakt import budget
from yakt.ids import NEVER
from yakt.net import readiness
from yakt.net.readiness import READ as READ
from yakt.net.readiness import WRITE as WRITE

AGAIN, DUE = 1 << 16, 1 << 17


class Poller:
    """An event loop for many sockets. One task calls `wait` and `run_pass` in turn, forever. The other methods may be
    called at any time.
    """

    def __init__(self) -> None:
        self.now = trio.current_time()
        """When the last pass started."""
        self._readiness = readiness.best_readiness()
        self._handlers: dict[int, Callable[[int], None]] = {}
        self._reported: Sequence[tuple[int, int]] = ()
        """Reported events that no pass has had time for yet."""
        self._removed: set[int] = set()
        """Descriptors that were removed since `_reported` was made. Another socket may have the same number by now."""
        self._ready: dict[int, None] = {}
        """The descriptors that have asked for another turn, in the order in which they asked."""
        self._due_at: dict[int, float] = {}
        self._times: list[tuple[float, int]] = []
        """A heap of the entries of `_due_at`. It may also hold outdated entries, which are ignored."""
        self._sleeps_until: float | None = None

    def add(self, fd: int, mask: int, handler: Callable[[int], None]) -> None:
        """Call `handler` whenever the descriptor is ready for something in `mask`."""
        self._readiness.register(fd, mask)
        self._handlers[fd] = handler

    def modify(self, fd: int, mask: int) -> None:
        """Change the events that are reported for a descriptor. A mask of 0 reports nothing."""
        self._readiness.modify(fd, mask)

    def remove(self, fd: int) -> None:
        """Forget a descriptor, before it is closed."""
        del self._handlers[fd]
        self._removed.add(fd)
        self._ready.pop(fd, None)
        self._due_at.pop(fd, None)
        self._readiness.unregister(fd)

    def call_again(self, fd: int) -> None:
        """Call the handler with AGAIN in the next pass."""
        self._ready[fd] = None
        self.wake()

    def call_at(self, fd: int, at: float) -> None:
        """Call the handler with DUE at this time. Of several times, only the earliest counts."""
        if at < self._due_at.get(fd, NEVER):
            self._due_at[fd] = at
            heapq.heappush(self._times, (at, fd))
            if self._sleeps_until is not None and at < self._sleeps_until:
                self.wake()

    def wake(self) -> None:
        """Interrupt `wait`, if it is in progress."""
        if self._sleeps_until is not None:
            self._sleeps_until = None
            self._readiness.wake()

    async def wait(self, until: float = NEVER) -> None:
        """Wait until a pass has something to do, but no longer than `until`."""
        if self._times and self._times[0][0] < until:
            until = self._times[0][0]
        if self._ready or self._reported or until <= self.now:
            await trio.lowlevel.checkpoint()
            return
        self._sleeps_until = until
        if until < NEVER:
            with trio.move_on_at(until):
                await trio.lowlevel.wait_readable(self._readiness.fileno())
        else:
            await trio.lowlevel.wait_readable(self._readiness.fileno())
        self._sleeps_until = None

    def run_pass(self) -> None:
        """Call handlers until the time slice ends. Turns requested with `call_again` count as bulk work, because they
        send long replies and events.
        """
        self.now = now = trio.current_time()
        handlers, ready, removed = self._handlers, self._ready, self._removed
        while self._times and self._times[0][0] <= now:
            at, fd = heapq.heappop(self._times)
            if self._due_at.get(fd) == at:
                del self._due_at[fd]
                handlers[fd](DUE)
        for _ in range(len(ready)):
            fd = next(iter(ready))
            del ready[fd]
            handlers[fd](AGAIN)
            if not ready or not budget.has_time(budget.BULK):
                break
        reported, self._reported = self._reported, ()
        if not reported:
            reported = self._readiness.poll()
            removed.clear()
        for place, (fd, mask) in enumerate(reported, 1):
            if fd not in removed:
                handlers[fd](mask)
                if place < len(reported) and not budget.has_time(budget.REQUESTS):
                    self._reported = reported[place:]
                    break

    def close(self) -> None:
        """Close the poller. The descriptors themselves stay open."""
        self._readiness.close()
