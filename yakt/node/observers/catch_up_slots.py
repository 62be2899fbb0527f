"""Slots for observers that are far behind, so that only a limited number of them catch up at the same time.

If a thousand brokers shared the leader's time, all would finish late, and their requests would time out meanwhile. So
the first brokers get slots, and keep them until they have caught up. The others wait in a queue, and keep their
position in it from one request to the next.

Not every broker can wait. One that has only `controller.quorum.bootstrap.servers` learns the controller's address from
the voters in the log, so it cannot register before it has fetched them, and it exits if it has not registered after
60 s (`initial.broker.registration.timeout.ms`). Therefore an observer that is not known to have reached the controller
is *overdue* after WAIT_MAX_S: it fetches without a slot, and stays in the queue for one. A broker that sends heartbeats
has no such deadline, and waits for as long as it takes.
"""

from collections.abc import Hashable

import trio

SLOTS = 100
UNUSED_S = 2.0
"""An observer that has not fetched for this long loses its slot if another one waits. One fetch may take as long."""
WAIT_MAX_S = 10.0
"""The longest wait of a broker that may be unable to register. The rest of its 60 s is left for the download."""
OVERDUE_FEW, OVERDUE_SIZE_MAX = 20, 128 * 1024
"""If more observers than this are overdue, each gets only so many bytes in a response. A thousand of them then take
about as much time and memory as the observers that have slots."""


class CatchUpSlots:
    """The slots and their queue. Any hashable value can stand for an observer, which has one request at a time."""

    def __init__(self) -> None:
        self._used_at: dict[Hashable, float] = {}
        """When each observer with a slot last used it. The least recently used slot comes first."""
        self._queue: dict[Hashable, tuple[float, trio.Event]] = {}
        """The waiting observers in order of arrival, with the time of that and the event that grants their slot."""
        self._overdue: set[Hashable] = set()
        """The waiting brokers that have waited too long, and fetch without a slot meanwhile."""

    @property
    def waiting(self) -> tuple[int, float]:
        """How many observers wait for a slot, and for how many seconds the first of them has waited."""
        now = trio.current_time()
        return len(self._queue), now - next((since for since, _ in self._queue.values()), now)

    async def wait(self, observer: Hashable, *, has_deadline: bool = False) -> None:
        """Return when the observer has a slot, or at once if it `has_deadline` and has been queued for WAIT_MAX_S.
        If the call is cancelled, the observer stays in the queue."""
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
        """Let an observer continue a download that it started in a slot, even if all slots are taken. An overdue
        observer continues without a slot."""
        if observer in self._overdue:
            return
        self._queue.pop(observer, None)
        self._used_at.pop(observer, None)
        self._used_at[observer] = trio.current_time()

    def leave(self, observer: Hashable) -> None:
        """Forget an observer that has caught up or has disconnected, and give its slot to the next one."""
        self._overdue.discard(observer)
        self._queue.pop(observer, None)
        if self._used_at.pop(observer, None) is not None:
            self._fill()

    def clear(self) -> None:
        """Free all slots, and end all waits."""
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
