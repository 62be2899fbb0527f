"""Places for observers that are far behind, so that only so many catch up at a time.

If a thousand brokers shared the leader's time, all would finish last, and their requests would time out meanwhile. So
the first ones get places, and keep them until they have caught up. The others keep their place in line from one request
to the next.
"""

from collections.abc import Hashable

import trio

PLACES = 100
UNUSED_S = 2.0
"""An observer that has not fetched for this long loses its place, if another one waits. One fetch may take as long."""


class Places:
    """An observer is known by any key. It asks with one request at a time."""

    def __init__(self) -> None:
        self._used_at: dict[Hashable, float] = {}
        """Those that have a place. The one that has not used it for the longest time comes first."""
        self._line: dict[Hashable, tuple[float, trio.Event]] = {}
        """Those that wait, in their order: since when, and what tells them that they have a place."""

    @property
    def waiting(self) -> tuple[int, float]:
        """How many wait for a place, and for how many seconds the first of them has waited."""
        now = trio.current_time()
        return len(self._line), now - next((since for since, _ in self._line.values()), now)

    async def wait(self, observer: Hashable) -> None:
        """Return when it has a place. If this is cancelled, it stays in line."""
        if observer not in self._used_at:
            _, placed = self._line.setdefault(observer, (trio.current_time(), trio.Event()))
            self._fill()
            if not placed.is_set():
                await placed.wait()
        self.use(observer)

    def use(self, observer: Hashable) -> None:
        """It goes on with something that it has begun with a place, and has one whether or not one is free."""
        self._line.pop(observer, None)
        self._used_at.pop(observer, None)
        self._used_at[observer] = trio.current_time()

    def leave(self, observer: Hashable) -> None:
        """It has caught up, or is gone."""
        self._line.pop(observer, None)
        if self._used_at.pop(observer, None) is not None:
            self._fill()

    def clear(self) -> None:
        """Nobody has a place or waits for one any more."""
        for _, placed in self._line.values():
            placed.set()
        self._line.clear()
        self._used_at.clear()

    def _fill(self) -> None:
        now, used_at = trio.current_time(), self._used_at
        while self._line:
            if len(used_at) < PLACES:
                observer = next(iter(self._line))
                used_at[observer] = now
                self._line.pop(observer)[1].set()
            elif now - used_at[idlest := next(iter(used_at))] > UNUSED_S:
                del used_at[idlest]
            else:
                return
