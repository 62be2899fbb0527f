"""Limits how many rows are asked for and kept at one time, so that no client waits for more than one large list."""

from typing import Generic, TypeVar

LARGE = 100
"""A request for at most this many rows may always start."""

Waiting = TypeVar("Waiting")


class RowBudget(Generic[Waiting]):
    """Counts rows: those that the service is asked for now, and those of replies that were not sent yet.

    Requests for many rows start in their order, when both numbers leave room for them. If both are 0, there is room for
    any request.
    """

    def __init__(self, at_once_max: int, held_max: int) -> None:
        self._at_once_max = at_once_max
        self._held_max = held_max
        self._asked = 0
        self._held = 0
        self._waiting: dict[Waiting, int] = {}

    def start(self, waiting: Waiting, rows: int) -> bool:
        """Whether a request may start now. Otherwise `next` will return `waiting` when it may."""
        if rows <= LARGE:
            return True
        if not self._waiting and self._has_room(rows):
            self._asked += rows
            return True
        self._waiting[waiting] = rows
        return False

    def next(self) -> Waiting | None:
        """The next request that may start now, if there is one."""
        if not self.has_next:
            return None
        waiting = next(iter(self._waiting))
        self._asked += self._waiting.pop(waiting)
        return waiting

    def withdraw(self, waiting: Waiting) -> bool:
        """Take a request out of the queue; whether it was there."""
        return self._waiting.pop(waiting, None) is not None

    def answered(self, rows: int) -> None:
        """A request for `rows` rows was answered."""
        if rows > LARGE:
            self._asked -= rows

    def hold(self, held: int) -> None:
        """A reply keeps this many rows until `sent` is called."""
        self._held += held

    def sent(self, held: int) -> None:
        """A reply does not keep its rows any longer."""
        self._held -= held

    @property
    def has_waiting(self) -> bool:
        """Whether any request waits."""
        return bool(self._waiting)

    @property
    def has_next(self) -> bool:
        """Whether a request waits that may start now."""
        return bool(self._waiting) and self._has_room(next(iter(self._waiting.values())))

    @property
    def is_blocked_by_replies(self) -> bool:
        """Whether a request waits only because clients have not read their replies."""
        return bool(self._waiting) and self._asked == 0

    def _has_room(self, rows: int) -> bool:
        if self._asked and self._asked + rows > self._at_once_max:
            return False
        return not self._held or self._held + self._asked + rows <= self._held_max
