"""GET /v1/watch: each change as a server-sent event. Its id is the offset, so that a browser can resume the stream.

A browser's EventSource reconnects by itself when a stream ends, but never after a response that is not a stream. So it
gets even a refusal as an event of a stream that then ends, unless the request itself is wrong:

- `lost`: changes were missed. The stream after the next connection starts with what comes from now on.
- `unavailable`: the node cannot serve the stream at the moment. Nothing is missed if the next connection succeeds.
"""

from collections.abc import Callable, Sequence
from contextlib import aclosing
from typing import TypeAlias

import trio
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from yakt.errors import RefusedError
from yakt.http.api_request import ApiRequest
from yakt.http.problems import bad_field, bad_value, problem_of, unknown_name
from yakt.line.arguments import OffsetOrTime, parse_integer
from yakt.line.declarations import COMMANDS
from yakt.line.replies import format_json
from yakt.metadata.answers import Pairs, with_origin
from yakt.metadata.entities import CLUSTER, Entity
from yakt.metadata.moments import Moment
from yakt.metadata.queries import FindTimes, ReadHistory
from yakt.node.interface import MetadataService, Watcher, WatchEvent

STREAMS_MAX = 200
KEEP_ALIVE_S = 15.0
"""A quiet stream sends its position this often, which also keeps proxies from closing the connection."""
RETRY_MS = 1000
"""The time after which a browser reconnects."""
RETRY_UNAVAILABLE_MS = 5000
EVENTS_PER_SEND = 64
MEDIA_TYPE = "text/event-stream"
HEADERS = {
    "cache-control": "no-store, no-transform",  # a proxy that compresses would also collect events first
    "x-accel-buffering": "no",  # nginx passes on each event at once
}

PARAMETERS = ("since", "kind", "match", "origin", "timeout", "client")

StreamItem: TypeAlias = WatchEvent | RefusedError
"""A change, or why there will be no more."""


class EventStreams:
    """Opens the event streams of one node, and limits their number."""

    def __init__(self, service: MetadataService, stopping: trio.Event) -> None:
        self.service = service
        self.stopping = stopping
        self.count = 0
        """The streams that are open."""

    async def open(self, request: ApiRequest, last_event_id: str | None, user: str = "") -> "EventStream":
        """A stream from where the parameters or the `Last-Event-ID` header say. The stream ends when the password of
        `user` is not valid any more; "" if the request came without one.

        Raises RefusedError: BAD_ARGUMENT, OFFSET_COMPACTED, OVERLOADED, STOPPING.
        """
        if not user:
            return EventStream(self, request, await self._watch(request, last_event_id))
        login_end = trio.Event()
        close_login = self.service.open_login(user, login_end.set)
        try:
            watcher = await self._watch(request, last_event_id)
        except BaseException:
            close_login()
            raise
        return EventStream(self, request, watcher, login_end, close_login)

    async def _watch(self, request: ApiRequest, last_event_id: str | None) -> Watcher:
        if self.stopping.is_set():
            raise RefusedError("STOPPING", "this node is shutting down", retry=True)
        since = _read_since(request, last_event_id)
        kind, match = request.take_parameter("kind"), request.take_parameter("match")
        kinds = COMMANDS.get("WATCH").option("kind")
        assert kinds is not None
        if kind is not None and kind not in kinds.type.choices:
            raise bad_field("kind", f"must be one of {', '.join(kinds.type.choices)}")
        origin = request.take_parameter("origin")
        if origin not in (None, "true", "false"):
            raise bad_value("origin", "must be true or false", origin)
        unknown = next((key for key in request.parameters if key != "timeout"), None)
        if unknown is not None:
            raise unknown_name(unknown, PARAMETERS, "parameter")
        if isinstance(since, int) and since > self.service.applied_end_offset:
            await request.wait_until_current()  # the client may come from a node that has applied more
        if self.count >= STREAMS_MAX:  # checked last: others may have come while this one waited
            raise RefusedError("OVERLOADED", f"{STREAMS_MAX} clients are already watching this node", retry=True)
        end_offset = self.service.applied_end_offset
        if isinstance(since, int) and since > end_offset:
            raise RefusedError(
                "BAD_ARGUMENT", f"since is past the end, {end_offset}", details={"key": "since", "end": end_offset}
            )
        return self.service.watch(since, kind, match, request.origin)

    def refuse(self, refusal: RefusedError) -> Response | None:
        """The refusal as a stream that ends at once, or None if another connection would be refused as well."""
        if refusal.code == "OFFSET_COMPACTED" or "end" in refusal.details:
            text = _format_lost(refusal, self.service.applied_end_offset)
        elif refusal.retry:
            text = f"retry: {RETRY_UNAVAILABLE_MS}\n{_format_problem('unavailable', refusal)}"
        else:
            return None
        return Response(text, headers=HEADERS, media_type=MEDIA_TYPE)


def _read_since(request: ApiRequest, last_event_id: str | None) -> Moment | None:
    """The offset or time of the first change to send; None: only changes from now on."""
    since = request.take_parameter("since")
    if last_event_id:
        return _read_offset(last_event_id, "Last-Event-ID") + 1
    if since is None:
        return None
    if parse_integer(since) is not None:
        return _read_offset(since, "since")
    try:
        return OffsetOrTime().read(since)
    except ValueError:
        raise bad_value("since", "must be an offset, or a time such as 2026-03-01T14:05:00Z", since) from None


def _read_offset(text: str, name: str) -> int:
    offset = parse_integer(text)
    if offset is None or offset >= 2**63:
        raise bad_value(name, "must be an offset", text)
    return max(offset, -1)


class EventStream(Response):
    """The response to one client. The stream ends when the client disconnects or falls too far behind, when the node
    stops, or at `login_end`.
    """

    def __init__(
        self,
        streams: EventStreams,
        request: ApiRequest,
        watcher: Watcher,
        login_end: trio.Event | None = None,
        close_login: Callable[[], None] = lambda: None,
    ) -> None:
        super().__init__(headers=HEADERS, media_type=MEDIA_TYPE)
        del self.headers["content-length"]
        self._streams = streams
        self._request = request
        self._watcher = watcher
        self._login_end = login_end
        self._close_login = close_login

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """The ASGI entry point."""
        self._streams.count += 1
        try:
            async with aclosing(self._watcher):
                await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
                if scope["method"] != "HEAD":
                    await self._run(receive, send)
                await send({"type": "http.response.body", "body": b"", "more_body": False})
        finally:
            self._streams.count -= 1
            self._close_login()

    async def _run(self, receive: Receive, send: Send) -> None:
        await _send_text(send, f"retry: {RETRY_MS}\n{self._format_position()}")
        item_sender, items = trio.open_memory_channel[StreamItem](EVENTS_PER_SEND)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._read_events, item_sender)
            nursery.start_soon(self._send_events, items, send, nursery.cancel_scope)
            nursery.start_soon(_wait_for_disconnect, receive, nursery.cancel_scope)
            if self._login_end is not None:
                nursery.start_soon(_cancel_after, self._login_end, nursery.cancel_scope)
            await self._streams.stopping.wait()
            nursery.cancel_scope.cancel()

    async def _read_events(self, item_sender: trio.MemorySendChannel[StreamItem]) -> None:
        try:
            async for event in self._watcher:
                try:
                    item_sender.send_nowait(
                        event
                    )  # without a pause, so that the events of one moment are sent together
                except trio.WouldBlock:
                    await item_sender.send(event)
        except RefusedError as refusal:
            await item_sender.send(refusal)

    async def _send_events(
        self, items: trio.MemoryReceiveChannel[StreamItem], send: Send, scope: trio.CancelScope
    ) -> None:
        while True:
            batch: list[StreamItem] = []
            with trio.move_on_after(KEEP_ALIVE_S):
                batch.append(await items.receive())
            while len(batch) < EVENTS_PER_SEND:
                try:
                    batch.append(items.receive_nowait())
                except trio.WouldBlock:
                    break
            events = [one for one in batch if isinstance(one, WatchEvent)]
            if events:
                try:
                    text = await self._format(events)
                except RefusedError as refusal:
                    await _send_text(send, _format_problem("unavailable", refusal))
                    scope.cancel()
                    return
                await _send_text(send, text)
            elif not batch:
                await _send_text(send, self._format_position())
            if batch and isinstance(batch[-1], RefusedError):
                await _send_text(send, self._format_end(batch[-1]))
                scope.cancel()
                return

    def _format_end(self, refusal: RefusedError) -> str:
        """The last event. Only `lost` moves the id, so a client that reconnects after `unavailable` misses nothing."""
        if refusal.retry:
            return _format_problem("unavailable", refusal)
        return _format_lost(refusal, self._streams.service.applied_end_offset)

    def _format_position(self) -> str:
        """An id without data. A client that reconnects resumes there, however long ago the last event was."""
        return f"id: {self._watcher.next_offset - 1}\n\n"

    async def _format(self, events: Sequence[WatchEvent]) -> str:
        offsets = tuple(dict.fromkeys(event.offset for event in events))
        with_origins = self._request.route_parameters.get("origin") == "true"
        answer = await self._request.run_for_node(FindTimes(offsets, with_origins))
        found = answer.pairs["times"]
        assert isinstance(found, list)
        times = dict(zip(offsets, found, strict=True))
        origins = {offset: row.pairs for offset, row in zip(offsets, answer.rows, strict=with_origins)}
        hidden = await self._hidden_histories(events) if with_origins else ()

        texts = []
        for event in events:
            is_hidden = hidden and _history_subject(event) in hidden
            texts.append(format_event(event, times[event.offset], None if is_hidden else origins.get(event.offset)))
        return "".join(texts)

    async def _hidden_histories(self, events: Sequence[WatchEvent]) -> list[Entity]:
        """The subjects of these events whose HISTORY the client may not read, and whose authors it must not learn."""
        hidden = []
        for subject in set(map(_history_subject, events)):
            if subject is not None and not await self._request.may(ReadHistory(subject), is_local=True):
                hidden.append(subject)
        return hidden


def _history_subject(event: WatchEvent) -> Entity | None:
    """The entity whose HISTORY has this change. None if everybody who sees the event may read that history."""
    if event.kind in ("topic", "partition"):
        return None
    if event.kind == "config":
        kind, _, name = str(event.pairs["entity"]).partition("/")
        if kind in ("topic", "group"):
            return Entity(kind, name)
    return CLUSTER


async def _send_text(send: Send, text: str) -> None:
    await send({"type": "http.response.body", "body": text.encode(), "more_body": True})


async def _wait_for_disconnect(receive: Receive, scope: trio.CancelScope) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
    scope.cancel()


async def _cancel_after(event: trio.Event, scope: trio.CancelScope) -> None:
    await event.wait()
    scope.cancel()


def format_event(event: WatchEvent, time_ms: int, origin: Pairs | None = None) -> str:
    """One event. Its data is a JSON object with the change as the line protocol shows it, also in words (`say`).

    `time_ms` is when the change was made, in ms since 1970, and `origin` says by whom. The id is the last offset whose
    events are complete, so a client that resumes among the events of one record gets all of them again.
    """
    change = with_origin(event.pairs, origin) if origin else event.pairs
    pairs = {"_": event.kind, "offset": event.offset, "time": time_ms, **change, "say": event.say}
    event_id = event.offset - 1 if "more" in event.pairs else event.offset
    return f"id: {event_id}\nevent: {event.kind}\ndata: {format_json(pairs)}\n\n"


def _format_lost(refusal: RefusedError, end_offset: int) -> str:
    return f"id: {end_offset - 1}\n{_format_problem('lost', refusal)}"


def _format_problem(event: str, refusal: RefusedError) -> str:
    return f"event: {event}\ndata: {format_json(problem_of(refusal))}\n\n"
