"""A service of the tests: answers what it is told to, at once or when it is let go; and a client that types at it."""

import fnmatch
import socket
import ssl
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import attrs
import trio

from yakt.errors import RefusedError
from yakt.ids import Offset
from yakt.line.port.accept import ClientLimits
from yakt.line.port.listener import ServerInfo, serve
from yakt.metadata import queries as q
from yakt.metadata.answers import Answer, Pairs, Result, Row
from yakt.metadata.request import Origin, Request
from yakt.net.credentials import Credentials
from yakt.net.tls_socket import TlsStream, shake_hands
from yakt.node.interface import Submission, Traffic, WatchEvent

PATIENCE_S = 60.0
"""Nothing here takes so long: whoever waits for it hangs."""


@attrs.define(eq=False)
class FakeService:
    """Answers in `end_turn`, or with `held` only when `release` is called; each write gets the next offset."""

    held: bool = False
    reply: Callable[[Request], Result] | None = None
    offset: int = 0
    waiting: list[Submission] = attrs.Factory(list)
    seen: list[list[Request]] = attrs.Factory(list)
    turns: int = 0
    events: list[WatchEvent] = attrs.Factory(list)
    oldest: int = 0
    lost_at: int | None = None
    behind: bool = False
    catches_up_to: int | None = 0
    """What is committed elsewhere; None: nobody leads."""
    watching: int = 0
    watchers: "list[FakeWatcher]" = attrs.Factory(list)
    news: trio.Event = attrs.Factory(trio.Event)
    asked_for: trio.Event = attrs.Factory(trio.Event)
    requires_login: bool = False
    may_check: trio.Event = attrs.Factory(trio.Event)
    """Set once passwords may be checked."""

    def submit_nowait(self, submission: Submission) -> None:
        assert submission.requests
        self.seen.append(list(submission.requests))
        self.waiting.append(submission)
        self.asked_for.set()
        self.asked_for = trio.Event()

    def end_turn(self) -> None:
        self.turns += 1
        self.release(is_held=self.held)

    def release(self, *, is_held: bool = False) -> None:
        """Answer what waits; if it is held, only HELLO and STATUS, which wait for nobody."""
        waiting, self.waiting = self.waiting, []
        for submission in waiting:
            if is_held and not all(isinstance(one.command, q.ShowStatus) for one in submission.requests):
                self.waiting.append(submission)
                continue
            submission.answer([self.answer(asked) for asked in submission.requests])

    def answer(self, asked: Request) -> Result:
        if self.reply is not None:
            return self.reply(asked)
        match asked.command:
            case q.ShowStatus():
                pairs: Pairs = {"node": 1, "role": "leader", "leader": 1, "epoch": 3, "high_watermark": 7}
                return Answer(pairs)
            case q.ShowHealth():
                return Answer({"ready": True, "reasons": []})
            case q.ListFeatures():
                return Answer({"count": 0, "offset": self.offset})
            case q.GetConfigs(entity=entity):
                return Answer(
                    {"count": 1, "offset": self.offset},
                    [Row("config", {"entity": f"{entity.kind}/{entity.name}", "key": "a", "value": "1"})],
                )
            case q.ListTopics(limit=limit):
                rows = [Row("topic", {"name": f"t-{number}", "id": "x" * 22}) for number in range(limit)]
                return Answer({"count": limit, "offset": self.offset}, rows)
            case q.ShowTopic(name=name):
                return RefusedError("UNKNOWN_TOPIC", f"no topic {name}", kafka=3, details={"topic": name})
        self.offset += 1
        return Answer({"offset": self.offset})

    async def authenticate(self, user: str, password: str, address: str) -> str:
        await self.may_check.wait()
        if password != "right":
            raise RefusedError("UNAUTHENTICATED", "wrong")
        return f"User:{user}"

    def login_of(self, user: str) -> bytes:
        return b""

    def open_login(self, user: str, end: Callable[[], None]) -> Callable[[], None]:
        return lambda: None

    async def read_barrier(self) -> None:
        if self.catches_up_to is None:
            raise RefusedError("NO_LEADER", "no leader is known", retry=True)
        self.offset = max(self.offset, self.catches_up_to)

    def tell(self, kind: str, name: str) -> None:
        self.offset += 1
        self.events.append(WatchEvent(kind, self.offset, {"name": name}, f"{kind} {name} changed"))
        self.news.set()
        self.news = trio.Event()

    def lose(self, offset: int) -> None:
        self.lost_at = offset
        self.news.set()
        self.news = trio.Event()

    def watch(self, since: int | None, kind: str | None, match: str | None, origin: Origin) -> "FakeWatcher":
        if since is not None and since < self.oldest:
            raise RefusedError("OFFSET_COMPACTED", f"offset {since} is gone", details={"oldest": self.oldest})
        if self.behind or (since or 0) > self.applied_end_offset:
            raise RefusedError("BAD_ARGUMENT", f"offset {since} is past the end", details={"key": "since"})
        self.watching += 1
        self.watchers.append(FakeWatcher(self, self.applied_end_offset if since is None else since, kind, match or "*"))
        return self.watchers[-1]

    @property
    def applied_end_offset(self) -> Offset:
        return Offset(self.offset + 1)


@attrs.define
class FakeWatcher:
    """The events of a FakeService from an offset on."""

    service: FakeService
    next_offset: int
    kind: str | None
    match: str
    place: int = 0
    """In the service's events."""

    def __aiter__(self) -> AsyncIterator[WatchEvent]:
        return self

    async def __anext__(self) -> WatchEvent:
        service = self.service
        while True:
            if service.lost_at is not None:
                raise RefusedError("LOST", "too far behind", details={"since": service.lost_at})
            while self.place < len(service.events):
                event = service.events[self.place]
                self.place += 1
                if event.offset < self.next_offset:
                    continue
                self.next_offset = event.offset + 1
                if self.kind in (None, event.kind) and fnmatch.fnmatchcase(str(event.pairs["name"]), self.match):
                    return event
            await service.news.wait()

    async def aclose(self) -> None:
        self.service.watching -= 1


class Server:
    """A listener on loopback, and the clients of one test."""

    def __init__(self, service: FakeService, address: tuple[str, int], certs: Path | None = None) -> None:
        self.service = service
        self._credentials = (
            None if certs is None else Credentials(certs / "node1.pem", certs / "node1.key", certs / "ca.pem")
        )
        self._certs = certs
        self._client_tls: dict[str, ssl.SSLContext] = {}
        """By the names of the clients' certificates; "" for those without one."""
        self.address = address
        self.typists: list[Typist] = []
        self.traffic = Traffic()
        self._scope = trio.CancelScope()

    async def run(self, listening: socket.socket, limits: ClientLimits | None) -> None:
        with self._scope:
            info = ServerInfo(node=1, cluster="test", server="yakt/0")
            await serve(self.service, [listening], info, limits, self.traffic, self._credentials)

    def stop(self) -> None:
        """End the listener and all its connections, as a node that dies does."""
        self._scope.cancel()

    async def connect(self, receive_buffer: int | None = None, certificate: str = "") -> "Typist":
        """A new client; with TLS, it may have a certificate of this name."""
        sock = trio.socket.socket()
        if receive_buffer is not None:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, receive_buffer)
        await sock.connect(self.address)
        stream: Any = trio.SocketStream(sock)
        if self._certs is not None:
            context = self._tls_of(self._certs, certificate)
            stream = await shake_hands(TlsStream(stream, context, server_side=False, server_name="127.0.0.1"))
        self.typists.append(Typist(stream))
        return self.typists[-1]

    def _tls_of(self, certs: Path, certificate: str) -> ssl.SSLContext:
        if certificate not in self._client_tls:
            context = self._client_tls[certificate] = ssl.create_default_context(cafile=certs / "ca.pem")
            if certificate:
                context.load_cert_chain(certs / f"{certificate}.pem", certs / f"{certificate}.key")
        return self._client_tls[certificate]

    async def say(self, text: str | bytes, certificate: str = "") -> str:
        """All that comes back when this is sent and the sending side is closed, as `nc -N` does."""
        typist = await self.connect(certificate=certificate)
        await typist.type(text)
        await typist.stream.send_eof()
        text = await typist.rest()
        await typist.stream.aclose()
        return text


@asynccontextmanager
async def serving(
    service: FakeService | None = None, limits: ClientLimits | None = None, certs: Path | None = None
) -> AsyncIterator[Server]:
    """A listener in front of the service; its clients are closed after all. With `certs`, all use TLS."""
    listening = socket.create_server(("127.0.0.1", 0), backlog=512)
    server = Server(service or FakeService(), listening.getsockname(), certs)
    with trio.fail_after(PATIENCE_S):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(server.run, listening, limits)
            try:
                yield server
            finally:
                for typist in server.typists:
                    typist.stream.socket.close()
                nursery.cancel_scope.cancel()


class Typist:
    """A client, as a person at netcat is one."""

    def __init__(self, stream: trio.SocketStream | TlsStream) -> None:
        self.stream = stream
        self._buffer = bytearray()

    async def type(self, text: str | bytes) -> None:
        await self.stream.send_all(text.encode() if isinstance(text, str) else text)

    async def type_until_refused(self, text: bytes) -> None:
        """Type on and on. Raises BrokenResourceError once the other side has gone."""
        while True:
            await self.type(text)
            await trio.sleep(0.001)

    async def line(self) -> str:
        with trio.fail_after(PATIENCE_S):
            while (end := self._buffer.find(b"\n")) < 0:
                data = await self.stream.receive_some()
                assert data, f"closed after {self._buffer!r}"
                self._buffer += data
        line = self._buffer[:end].decode()
        del self._buffer[: end + 1]
        return line

    async def lines(self, count: int) -> list[str]:
        return [await self.line() for _ in range(count)]

    async def rest(self) -> str:
        with trio.fail_after(PATIENCE_S):
            while data := await self.stream.receive_some():
                self._buffer += data
        text = self._buffer.decode()
        self._buffer.clear()
        return text

    async def ask(self, text: str) -> list[str]:
        """Type a line and read its reply."""
        await self.type(text + "\n")
        lines = []
        while True:
            lines.append(await self.line())
            word = lines[-1].split(" ")
            if (word[1] if word[0].startswith("@") else word[0]) in ("OK", "ERR"):
                return lines


def commands_of(asked: Sequence[Sequence[Request]]) -> list[list[object]]:
    return [[one.command for one in turn] for turn in asked]
