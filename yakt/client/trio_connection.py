"""One connection to one node under Trio, for programs that talk to a certain node. `trio_client` finds the node."""

from typing import TYPE_CHECKING, Self

import trio

from yakt.client.lines import LineReader, LineTooLongError, encode_lines
from yakt.client.login import Login
from yakt.client.plain_port import PROBE, PROBE_S, PlainPort
from yakt.client.replies import Event, ReplyReader, Result
from yakt.client.requests import ANSWER_S, LOGIN_S, check_login
from yakt.client.tls import is_other_name, server_names
from yakt.errors import RefusedError, RemoteProtocolError
from yakt.net.address import Address
from yakt.net.connect_errors import connect_error

if TYPE_CHECKING:
    import ssl

CONNECT_S = 2.0
WATCH_PING_S = 2.0
"""A watch that is idle for this long pings the node, because a hung node is just as silent as an idle one."""
_RECEIVE_SIZE = 1 << 18


class TrioConnection:
    """Lines to one node, and what it answers; an async context manager.

    All methods raise OSError when the connection is lost, or where the other side does not speak the line protocol.
    """

    def __init__(self, stream: trio.abc.HalfCloseableStream, address: Address) -> None:
        self.address = address
        self.hello: Result | None = None
        """The reply to HELLO, if `open` was given one."""
        self._stream = stream
        self._has_tls = not isinstance(stream, trio.SocketStream)
        self._lines = LineReader()
        self._replies = ReplyReader()
        self._port = PlainPort(has_tls=self._has_tls)
        self._refusal: list[bytes] = []
        """The answer to a refused probe, until the caller has received it."""

    @classmethod
    async def open(
        cls, address: Address, *, hello: str = "", tls: "ssl.SSLContext | None" = None, login: Login | None = None
    ) -> "TrioConnection":
        """Connect within CONNECT_S, with TLS if there is a context for it. `hello` is sent first; its reply may take as
        long again.

        Then the connection logs in. Raises RefusedError if the user or the password is wrong.
        """
        connection = await cls._connect(address, hello, tls)
        if login is None:
            return connection
        try:
            with trio.move_on_after(LOGIN_S):
                check_login(await connection.ask(login.line))
                return connection
            raise TimeoutError(f"no answer to the login within {LOGIN_S:g} s")
        except BaseException:
            await connection.aclose()
            raise

    @classmethod
    async def _connect(cls, address: Address, hello: str, tls: "ssl.SSLContext | None") -> "TrioConnection":
        with trio.move_on_after(CONNECT_S) as limit:
            stream = await (_open_plain(address) if tls is None else _open_secure(address, tls))
            connection = cls(stream, address)
            limit.deadline = trio.current_time() + CONNECT_S  # On a long link, TCP and TLS have used most of the time.
            try:
                if hello:
                    connection.hello = await connection.ask(hello)
            except BaseException:
                await trio.aclose_forcefully(stream)
                raise
            if isinstance(connection.hello, RefusedError):
                await trio.aclose_forcefully(stream)
                raise ConnectionRefusedError(str(connection.hello))
            return connection
        raise TimeoutError(f"no answer within {CONNECT_S:g} s")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exc: object) -> None:
        await self.aclose()

    async def aclose(self) -> None:
        """Close the connection immediately. A task that is waiting on it sees a lost connection."""
        await trio.aclose_forcefully(self._stream)

    async def send(self, *lines: str) -> None:
        """Send these lines together. Without TLS, a secret first waits for the port's OK: see `plain_port`.

        So open the connection with a `hello` if a secret may be sent while other replies are due.
        """
        data = encode_lines(lines)
        if self._port.needs_probe(lines) and not await self._probe():
            return
        try:
            await self._stream.send_all(data)
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            raise _lost() from None

    async def _probe(self) -> bool:
        """Whether the port answers with OK. Any other answer is kept for `receive_lines`."""
        with trio.move_on_after(PROBE_S):
            await self.send(*PROBE)
            answer = await self.receive_lines()
            if not self._port.takes_secrets:
                self._refusal = answer
            return self._port.takes_secrets
        raise TimeoutError(f"no answer within {PROBE_S:g} s")

    async def send_eof(self) -> None:
        """Tell the node that no more lines follow: it answers those that it has, and closes the connection."""
        try:
            await self._stream.send_eof()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            raise _lost() from None

    async def receive_lines(self) -> list[bytes]:
        """At least one line, without its line feed; none at all once the node has closed the connection.

        A node that dies closes it too, so a reply is complete only if its `OK` or `ERR` line has come.
        """
        if self._refusal:
            refusal, self._refusal = self._refusal, []
            return refusal
        while True:
            try:
                data = await self._stream.receive_some(_RECEIVE_SIZE)
                lines = self._lines.feed(bytes(data))
            except trio.BrokenResourceError as exc:
                raise _lost(str(exc) if self._has_tls else "") from None
            except trio.ClosedResourceError:
                raise _lost() from None
            except LineTooLongError as exc:
                raise ConnectionError(str(exc)) from None
            if lines or not data:
                self._port.note(lines)
                return lines

    async def receive(self) -> list[Result | Event]:
        """At least one reply, refusal or event: as many as came together."""
        while lines := await self.receive_lines():
            try:
                received = self._replies.read(lines)
            except RemoteProtocolError as exc:
                raise ConnectionError(str(exc)) from None
            if received:
                return received
        raise _lost()

    async def ask(self, line: str) -> Result:
        """Send a line and wait for its reply. Nothing else may be in progress on this connection."""
        await self.send(line)
        while True:
            for received in await self.receive():
                if not isinstance(received, Event):
                    return received

    async def receive_watched(self) -> list[Result | Event]:
        """As `receive`, on a connection that watches: a node that hangs counts as a lost connection."""
        with trio.move_on_after(WATCH_PING_S):
            return await self.receive()
        await self.send("PING")
        with trio.move_on_after(ANSWER_S):
            return await self.receive()
        raise TimeoutError("the node has stopped responding")


async def _open_plain(address: Address) -> trio.SocketStream:
    try:
        return await trio.open_tcp_stream(address.host, address.port)
    except OSError as exc:
        raise connect_error(exc) from None


async def _open_secure(address: Address, tls: "ssl.SSLContext") -> trio.abc.HalfCloseableStream:
    """A stream with TLS. Raises OSError that says what is wrong."""
    from yakt.net.tls_socket import TlsStream, shake_hands

    why = ""
    for name in server_names(address.host):
        try:
            return await shake_hands(TlsStream(await _open_plain(address), tls, server_side=False, server_name=name))
        except trio.BrokenResourceError as exc:
            why = str(exc)
            if not is_other_name(exc.__context__):
                break
    raise ConnectionError(why)


def _lost(why: str = "") -> ConnectionError:
    return ConnectionResetError(why or "the node closed the connection")
