"""CatchUpSlots for observers that are far behind, so that only so many catch up at a time.

If a thousand brokers shared the leader's time, all would finish last, and their requests would time out meanwhile. So
the first ones get places, and keep them until they have caught up. The others keep their place in line from one request
to the next.

Not every broker can wait. One that has only `controller.quorum.bootstrap.servers` learns the controller's address from
the voters in the log, so it cannot register before it has fetched them, and it exits if it has not registered after
60 s (`initial.broker.registration.timeout.ms`). Therefore an observer that is not known to have reached the controller
is *overdue* after WAIT_MAX_S: it fetches without a place, and stays in line for one. A broker that sends heartbeats has
no such deadline, and waits for as long as it takes.
"""

from collections.abc import Hashable

import trio

SLOTS = 100
UNUSED_S = 2.0
"""An observer that has not fetched for this long loses its place, if another one waits. One fetch may take as long."""
WAIT_MAX_S = 10.0
"""The longest wait of a broker that may be unable to register. The rest of its 60 s is left for the download."""
OVERDUE_FEW, OVERDUE_SIZE_MAX = 20, 128 * 1024
"""If more observers than this are overdue, each gets only so many bytes in a response. A thousand of them then take
about as much time and memory as those with places."""


class CatchUpSlots:
    """An observer is known by any key. It asks with one request at a time."""

    def __init__(self) -> None:
        self._used_at: dict[Hashable, float] = {}
        """Those that have a place. The one that has not used it for the longest time comes first."""
        self._queue: dict[Hashable, tuple[float, trio.Event]] = {}
        """Those that wait, in their order: since when, and what tells them that they have a place."""
        self._overdue: set[Hashable] = set()
        """The waiting brokers that have waited too long, and fetch without a slot meanwhile."""

    @property
    def waiting(self) -> tuple[int, float]:
        """How many wait for a place, and for how many seconds the first of them has waited."""
        now = trio.current_time()
        return len(self._queue), now - next((since for since, _ in self._queue.values()), now)

    async def wait(self, observer: Hashable, *, has_deadline: bool = False) -> None:
        """Return when the observer has a place, or at once if it `has_deadline` and has been in line for WAIT_MAX_S.
        If this is cancelled, the observer stays in line."""
        self._overdue.discard(observer)
        if observer not in self._used_at:
            since, granted = self._queue.setdefault(observer, (trio.current_time(), trio.Event()))
            self._fill()
            if not granted.is_set():
                if has_deadline and trio.current_time() - since >= WAIT_MAX_S:
                    self._overdue.add(observer)
                else:
                    await granted.wait()
        self.use(observer)

    def size_for(self, observer: Hashable, max_bytes: int) -> int:
        """How many of the bytes that the observer asks for it may get in one response."""
        is_in_crowd = observer in self._overdue and len(self._overdue) > OVERDUE_FEW
        return min(max_bytes, OVERDUE_SIZE_MAX) if is_in_crowd else max_bytes

    def use(self, observer: Hashable) -> None:
        """The observer goes on with a download. Unless it is overdue, it has a place whether or not one is free."""
        if observer in self._overdue:
            return
        self._queue.pop(observer, None)
        self._used_at.pop(observer, None)
        self._used_at[observer] = trio.current_time()

    def leave(self, observer: Hashable) -> None:
        """It has caught up, or is gone."""
        self._overdue.discard(observer)
        self._queue.pop(observer, None)
        if self._used_at.pop(observer, None) is not None:
            self._fill()

    def clear(self) -> None:
        """Nobody has a place or waits for one any more."""
        for _, granted in self._queue.values():
            granted.set()
        self._queue.clear()
        self._overdue.clear()
        self._used_at.clear()

    def _fill(self) -> None:
        now, used_at = trio.current_time(), self._used_at
        while self._queue:
            if len(used_at) < SLOTS:
                observer = next(iter(self._queue))
                used_at[observer] = now
                self._overdue.discard(observer)
                self._queue.pop(observer)[1].set()
            elif now - used_at[idlest := next(iter(used_at))] > UNUSED_S:
                del used_at[idlest]
            else:
                return
