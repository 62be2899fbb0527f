"""Watches: every change of the metadata, in the order of commits, each exactly once, for any number of watchers.

A watcher is only an offset. Whenever new records are applied, the watcher continues from that offset in the image's
list of recent changes. If the list does not reach back far enough, the watcher reads the retained log, which is
replayed in pieces on a scratch image. Nothing is queued for a watcher, so a slow one needs no memory. A watcher that
falls behind the retained log gets an error, and its watch ends.
"""

import fnmatch
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from typing import TypeAlias

import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.describe import describe_change
from yakt.image.tables import Change
from yakt.metadata.answers import Pairs, Row
from yakt.metadata.moments import Moment
from yakt.node.errors import failed_to_answer
from yakt.node.interface import WatchEvent
from yakt.past.history import History
from yakt.queries.in_words import in_words

PIECE_CHANGES = 500
"""How many recent changes are read at a time."""
MaySee: TypeAlias = Callable[[str, Pairs], bool]
"""Whether a watcher may see an event of this kind with these pairs."""


class WatchHub:
    """Creates the watchers of one node, and wakes them when records are applied."""

    def __init__(self, history: History) -> None:
        self._history = history
        self._applied: trio.Event | None = None
        """The event that the watchers wait for; None while no watcher waits."""

    def wake(self) -> None:
        """New records were applied."""
        if self._applied is not None:
            self._applied.set()
            self._applied = None

    async def wait_applied(self) -> None:
        """Wait until new records are applied."""
        if self._applied is None:
            self._applied = trio.Event()
        await self._applied.wait()

    def watch(
        self, since: Moment | None, kind: str | None, match: str | None, may_see: MaySee | None = None
    ) -> "LogWatcher":
        """See `MetadataService.watch`. Without `may_see`, everything may be seen."""
        start = self._history.offset_of(since, "since")
        return LogWatcher(self, self._history, start, kind, match, may_see)


class LogWatcher:
    """Implements `yakt.node.interface.Watcher`."""

    def __init__(
        self,
        hub: WatchHub,
        history: History,
        since: int,
        kind: str | None,
        match: str | None,
        may_see: MaySee | None,
    ) -> None:
        self.next_offset = since
        self._hub = hub
        self._history = history
        self._kind = kind
        self._match = match
        self._may_see = may_see
        self._events = self._read()

    def __aiter__(self) -> "LogWatcher":
        return self

    async def __anext__(self) -> WatchEvent:
        try:
            return await anext(self._events)
        except (RefusedError, StopAsyncIteration):
            raise
        except Exception as exc:
            raise failed_to_answer(exc, self) from exc

    async def aclose(self) -> None:
        """See `Watcher.aclose`."""
        await self._events.aclose()

    async def _read(self) -> AsyncGenerator[WatchEvent, None]:
        """All events from `next_offset` on, without end: from the recent changes, or from the log while these do not
        reach back."""
        history = self._history
        while True:
            recent = history.present.recent_changes
            if self.next_offset < recent.start_offset:
                try:
                    async with aclosing(history.chunks(self.next_offset, history.end_offset)) as chunks:
                        async for changes, end_offset in chunks:
                            for change in changes:
                                if (event := await self._select(change)) is not None:
                                    yield event
                            self.next_offset = end_offset
                except RefusedError as refusal:
                    details = {"since": self.next_offset}
                    why = refusal.message if refusal.code == "OVERLOADED" else "this watch fell too far behind"
                    raise RefusedError("LOST", why, details=details) from refusal
            elif changes := recent.since(self.next_offset, PIECE_CHANGES):
                for change in changes:
                    if (event := await self._select(change)) is not None:
                        yield event
                self.next_offset = changes[-1].offset + 1
            else:
                self.next_offset = history.end_offset
                await self._hub.wait_applied()
                await budget.wait(budget.WATCHES)

    async def _select(self, change: Change) -> WatchEvent | None:
        """The event of a change, if the filters let it through."""
        self.next_offset = change.offset
        await budget.wait(budget.WATCHES)
        event = _event(change, self._kind, self._match)
        return event if event is None or self._may_see is None or self._may_see(event.kind, event.pairs) else None


def _name(row: Row) -> str:
    """The value that `match=` is compared with: the name of a topic or entity, a partition's topic, an ACL's resource,
    a user, client id or address, otherwise the id."""
    pairs = row.pairs
    keys = ("name", "topic", "entity", "resource", "user", "client_id", "ip", "id", "producer")
    return str(next((found for key in keys if (found := pairs.get(key)) is not None), ""))


def _event(change: Change, kind: str | None, match: str | None) -> WatchEvent | None:
    """The entity after the change, or its key with `deleted=true`; None if the filters exclude it."""
    if change.implied:
        return None
    row = describe_change(change)
    if kind is not None and row.kind != kind:
        return None
    if match is not None and not fnmatch.fnmatchcase(_name(row), match):
        return None
    return WatchEvent(kind=row.kind, offset=change.offset, pairs=row.pairs, say=in_words(change))
