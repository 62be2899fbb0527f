"""WATCH and UNWATCH: each watch is a task, whose events go between the replies of its connection."""

from collections.abc import Awaitable, Callable
from contextlib import aclosing
from functools import partial

from yakt.errors import RefusedError
from yakt.image.access import unauthenticated
from yakt.line.connection_commands import Unwatch, Watch
from yakt.line.port.connection import LineConnection, RunningWatch, StartTask
from yakt.line.replies import format_event
from yakt.metadata.answers import Answer, Pairs, Result
from yakt.metadata.request import Origin
from yakt.node.interface import MetadataService, Watcher, WatchEvent

WATCHES_MAX = 8
"""The maximum number of watches per connection."""


class Watches:
    """All watches of one listener.

    `send_event` sends a line to a connection between two of its replies. It waits while the client has not read enough
    of what was sent before, and meanwhile no further event is taken from the service.
    """

    def __init__(
        self,
        service: MetadataService,
        start_task: StartTask,
        send_event: Callable[[LineConnection, str], Awaitable[None]],
    ) -> None:
        self._service = service
        self._start_task = start_task
        self._send_event = send_event
        self._last_number = 0

    def start(self, connection: LineConnection, tag: str, command: Watch, reply: Callable[[Result], None]) -> None:
        """Start a watch. `reply` is called once, now or soon, before the first event."""
        if len(connection.watches) >= WATCHES_MAX:
            message = f"a connection can have at most {WATCHES_MAX} watches"
            reply(RefusedError("OVERLOADED", message, hint="UNWATCH", details={"watches": WATCHES_MAX}))
            return
        if tag and any(tag == other.tag for other in connection.watches.values()):
            reply(RefusedError("CONFLICT", f"a watch with the tag @{tag} is already running", hint=f"UNWATCH {tag}"))
            return
        self._last_number += 1
        watch = connection.watches[self._last_number] = RunningWatch(tag)
        self._start_task(connection, partial(self._run, connection, self._last_number, watch, command, reply))

    def stop(self, connection: LineConnection, command: Unwatch) -> Result:
        """End one watch of the connection, or all. None of their events is sent afterwards."""
        tag = None if command.tag is None else command.tag.removeprefix("@")
        found = [number for number, other in connection.watches.items() if tag is None or other.tag == tag]
        if tag is not None and not found:
            running = [other.tag for other in connection.watches.values() if other.tag]
            return RefusedError(
                "BAD_ARGUMENT",
                f"this connection has no watch with the tag @{tag}",
                details={"key": "tag", "near": running},
            )
        for number in found:
            connection.watches.pop(number).scope.cancel()
        return Answer({"count": len(found)})

    def end_all(self, connection: LineConnection, reason: str) -> None:
        """End all watches of the connection, each with an event that says why."""
        for watch in connection.watches.values():
            watch.end_reason = reason
            watch.scope.cancel()

    async def _run(
        self,
        connection: LineConnection,
        number: int,
        watch: RunningWatch,
        command: Watch,
        reply: Callable[[Result], None],
    ) -> None:
        try:
            with watch.scope:
                try:
                    since, watcher = await self._begin(command, connection.reader.origin)
                except RefusedError as refusal:
                    reply(refusal)
                    return
                async with aclosing(watcher):
                    watch.watcher = watcher
                    reply(Answer({"watching": True, "since": since}))
                    await self._send_events(connection, watch.tag, watcher, say=command.say)
            if watch.end_reason:
                if watch.watcher is None:
                    reply(unauthenticated(watch.end_reason))
                else:
                    await self._send_lost(connection, watch.tag, watch.watcher.next_offset, watch.end_reason)
        finally:
            connection.watches.pop(number, None)

    async def _begin(self, command: Watch, origin: Origin) -> tuple[int, Watcher]:
        """The offset that the watch starts at, and its events. Raises RefusedError."""
        since = self._service.applied_end_offset if command.since is None else command.since
        if isinstance(since, int) and since > self._service.applied_end_offset:
            # A client that resumes a watch from another node may have seen more than this node has applied so far.
            await self._service.read_barrier()
        watcher = self._service.watch(since, command.kind, command.match, origin)
        return since if isinstance(since, int) else watcher.next_offset, watcher

    async def _send_events(self, connection: LineConnection, tag: str, watcher: Watcher, *, say: bool) -> None:
        try:
            async for event in watcher:
                await self._send_event(
                    connection, format_event(event.kind, _pairs(event, say=say), tag, connection.reply_format)
                )
        except RefusedError as refusal:
            since = refusal.details.get("since")
            since = since if isinstance(since, int) else watcher.next_offset
            await self._send_lost(connection, tag, since, refusal.message)

    async def _send_lost(self, connection: LineConnection, tag: str, since: int, reason: str) -> None:
        lost: Pairs = {"since": since, "reason": reason}
        await self._send_event(connection, format_event("lost", lost, tag, connection.reply_format))


def _pairs(event: WatchEvent, *, say: bool) -> Pairs:
    pairs: Pairs = {"offset": event.offset, **event.pairs}
    if say:
        pairs["say"] = event.say
    return pairs
