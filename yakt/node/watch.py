"""Watches: every change of the metadata, in the order of commits, each exactly once, for any number of watchers.

A watcher is only an offset. Whenever new records are applied, the watcher continues from that offset in the image's
list of recent changes. If the list does not reach back far enough, the watcher reads the retained log, which is
replayed in pieces on a scratch image. Nothing is queued for a watcher, so a slow one needs no memory. A watcher that
falls behind the retained log gets an error, and its watch ends.

A node that is cut off from the quorum applies nothing, which a watcher cannot tell from a quiet cluster. So while any
watcher waits, the node passes the read barrier every CONFIRM_S, once for all of them. If it cannot, their watches end.
"""

import fnmatch
from collections.abc import AsyncGenerator, Callable, Sequence
from contextlib import aclosing
from itertools import groupby
from operator import attrgetter
from typing import TypeAlias

import attrs
import trio

from yakt import budget
from yakt.errors import RefusedError
from yakt.image.describe import describe_event
from yakt.image.reported import reported
from yakt.image.tables import Change
from yakt.metadata.answers import Pairs
from yakt.metadata.moments import Moment
from yakt.metadata.request import Options
from yakt.node.errors import failed_to_answer
from yakt.node.interface import WatchEvent
from yakt.node.log_view import LogView
from yakt.past.history import History
from yakt.queries.in_words import in_words
from yakt.tasks import ContainFailure

PIECE_CHANGES = 500
"""How many recent changes are read at a time."""
CONFIRM_S = 5.0
"""How often the node passes the read barrier while watchers wait."""
PATIENCE_S = 5.0
"""How long the node tries to pass the read barrier. An election takes far less."""
RETRY_S = 0.25
"""The pause after the read barrier was refused before its timeout."""
MaySee: TypeAlias = Callable[[str, Pairs], bool]
"""Whether a watcher may see an event of this kind with these pairs."""


@attrs.define(eq=False)
class _Wait:
    """What all watchers share that have had the events below `end_offset`, and wait for more."""

    end_offset: int
    ended: trio.Event = attrs.Factory(trio.Event)
    is_cut_off: bool = False


class WatchHub:
    """Creates the watchers of one node, and wakes them when the metadata changes."""

    def __init__(self, view: LogView, nursery: trio.Nursery) -> None:
        self._view = view
        self._history = view.history
        self._nursery = nursery
        self._applied: trio.Event | None = None
        """The event that long polls wait for; None while none waits."""
        self._wait: _Wait | None = None
        """None while no watcher waits."""
        self._is_confirming = False

    def wake(self) -> None:
        """New records were applied."""
        if self._applied is not None:
            self._applied.set()
            self._applied = None
        # Most records of a quiet cluster change nothing, and need not wake hundreds of watchers.
        if self._wait is not None and self._history.present.recent_changes.may_have_any(self._wait.end_offset):
            self._end_wait(is_cut_off=False)

    async def wait_applied(self) -> None:
        """Wait until new records are applied."""
        if self._applied is None:
            self._applied = trio.Event()
        await self._applied.wait()

    async def wait_for_changes(self) -> None:
        """Wait until the metadata changes, or the leader has confirmed that this node is current.

        Raises RefusedError (NO_LEADER) if the node may be missing changes.
        """
        if self._wait is None:
            self._wait = _Wait(self._history.end_offset)
        if not self._is_confirming:
            self._is_confirming = True
            self._nursery.start_soon(self._keep_confirming)
        wait = self._wait
        await wait.ended.wait()
        if wait.is_cut_off:
            message = "no leader confirms that this node has the latest changes: watch at another node, or later"
            raise RefusedError("NO_LEADER", message, retry=True, hint="EXPLAIN write")

    def watch(
        self, since: Moment | None, kind: str | None, match: str | None, may_see: MaySee | None = None
    ) -> "LogWatcher":
        """See `MetadataService.watch`. Without `may_see`, everything may be seen."""
        start = self._history.offset_of(since, "since")
        return LogWatcher(self, self._history, start, kind, match, may_see)

    def _end_wait(self, *, is_cut_off: bool) -> None:
        if self._wait is not None:
            self._wait.is_cut_off = is_cut_off
            self._wait.ended.set()
            self._wait = None

    async def _keep_confirming(self) -> None:
        """Pass the read barrier regularly, until no watcher waits any more."""
        await trio.sleep(CONFIRM_S)
        while self._wait is not None:
            end_offset = self._history.end_offset
            is_confirmed = False
            with ContainFailure("watch"):
                is_confirmed = await self._confirm()
            # A node that is still catching up misses the barrier too, but its watchers are on their way.
            has_progressed = self._history.end_offset > end_offset
            self._end_wait(is_cut_off=not is_confirmed and not has_progressed)
            await trio.sleep(CONFIRM_S)
        self._is_confirming = False

    async def _confirm(self) -> bool:
        """Whether the node passes the read barrier in time."""
        patience_s = PATIENCE_S + self._view.link_delay_s
        if not self._view.lacks_leader:
            patience_s += PATIENCE_S  # If that leader hangs, the election starts only after `fetch_timeout_ms`.
        with trio.move_on_after(patience_s):
            while True:
                try:
                    await self._view.confirm(Options())
                except RefusedError:
                    await trio.sleep(RETRY_S)
                else:
                    return True
        return False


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
        self._position = since
        self._is_waiting = False
        self._hub = hub
        self._history = history
        self._kind = kind
        self._match = match
        self._may_see = may_see
        self._events = self._read()

    @property
    def next_offset(self) -> int:
        """See `Watcher.next_offset`. A waiting watcher has also passed the records that did not wake it."""
        if self._is_waiting and not self._history.present.recent_changes.may_have_any(self._position):
            return self._history.end_offset
        return self._position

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
        """All events from `next_offset` on, without end."""
        async with aclosing(self._pieces()) as pieces:
            async for changes, end_offset in pieces:
                for offset, of_record in groupby(reported(changes), attrgetter("offset")):
                    self._position = offset
                    # An event is held until it is known whether the filters let another one of its record through.
                    held: WatchEvent | None = None
                    for change in of_record:
                        await budget.wait(budget.WATCHES)
                        event = self._select(change)
                        if event is None:
                            continue
                        if held is not None:
                            held.pairs["more"] = True
                            yield held
                        held = event
                    if held is not None:
                        yield held
                self._position = end_offset

    async def _pieces(self) -> AsyncGenerator[tuple[Sequence[Change], int], None]:
        """The changes of whole records from `next_offset` on, each piece with its end offset. They come from the recent
        changes, or from the log while these do not reach back."""
        history = self._history
        while True:
            recent = history.present.recent_changes
            if self._position < recent.start_offset:
                try:
                    async with aclosing(history.chunks(self._position, history.end_offset)) as chunks:
                        async for chunk in chunks:
                            yield chunk
                except RefusedError as refusal:
                    raise _why_ended(refusal, self._position) from refusal
            elif changes := recent.since(self._position, PIECE_CHANGES):
                yield changes, changes[-1].offset + 1
            else:
                self._position = history.end_offset
                self._is_waiting = True
                await self._hub.wait_for_changes()
                self._is_waiting = False
                await budget.wait(budget.WATCHES)

    def _select(self, change: Change) -> WatchEvent | None:
        """The event of a change: the entity afterwards, or its key with `deleted=true`. None if it is filtered out."""
        kind = change.kind
        if self._kind not in (None, kind) or not _is_news(change):
            return None
        pairs = describe_event(change)
        if self._match is not None and not fnmatch.fnmatchcase(_name(pairs), self._match):
            return None
        if self._may_see is not None and not self._may_see(kind, pairs):
            return None
        return WatchEvent(kind=kind, offset=change.offset, pairs=pairs, say=in_words(change))


def _why_ended(refusal: RefusedError, next_offset: int) -> RefusedError:
    """The error for a watch whose next changes could not be read from the log."""
    details = {"since": next_offset}
    if refusal.code == "OVERLOADED":  # The log still has them, and another node may have the memory to replay it.
        return RefusedError("OVERLOADED", refusal.message, retry=True, details=details)
    return RefusedError("LOST", "this watch fell too far behind", details=details)


def _is_news(change: Change) -> bool:
    """Whether a watcher who has had all earlier events learns something from this change."""
    if not change.implied:
        return True
    if change.kind == "partition":
        return not change.old.is_deleted
    return change.removed  # Otherwise a topic's row has counted its partitions, which events leave out.


def _name(pairs: Pairs) -> str:
    """The value that `match=` is compared with: the name of a topic or entity, a partition's topic, an ACL's resource,
    a user, client id or address, otherwise the id."""
    keys = ("name", "topic", "entity", "resource", "user", "client_id", "ip", "id", "producer")
    return str(next((found for key in keys if (found := pairs.get(key)) is not None), ""))
