"""The TLS handshakes of the line port. A client is welcomed when its own is complete.

They are apart from the listener's connections, so that a port without TLS does nothing for them.
"""

import contextlib
import select
import socket
import ssl
from collections.abc import Callable
from typing import Protocol

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.line.replies import format_end
from yakt.logger import logger
from yakt.net.certificates import explain_tls_error
from yakt.net.credentials import Credentials
from yakt.net.log_limiter import LogLimiter
from yakt.net.tls_socket import HANDSHAKE_S, TlsSocket, begins_tls


class OnSecured(Protocol):
    """Takes in a client. `principal` is whom its certificate names; "" if it has shown none."""

    def __call__(self, sock: TlsSocket, host: str, address: str, principal: str, /) -> None: ...


class _Client(msgspec.Struct, eq=False):
    plain: socket.socket
    host: str
    address: str
    deadline: float
    secured: TlsSocket | None = None
    """Made when it has sent something: until then it costs no more than its socket."""


class Handshakes:
    """Clients whose handshake is not complete, by file descriptor.

    `epoll` reports when one has sent something; then `go_on` must be called. `left` is called with the host of each
    client that fails.
    """

    def __init__(
        self,
        epoll: select.epoll,
        credentials: Credentials,
        welcome: OnSecured,
        left: Callable[[str], None],
    ) -> None:
        self._epoll = epoll
        self._credentials = credentials
        self._welcome = welcome
        self._left = left
        self._clients: dict[int, _Client] = {}
        """The oldest first, which is also the first to be disconnected."""
        self._has_clients = trio.Event()
        self._log_limiter = LogLimiter()

    def begin(self, sock: socket.socket, host: str, address: str) -> None:
        """Take a client that was accepted."""
        self._clients[sock.fileno()] = _Client(sock, host, address, trio.current_time() + HANDSHAKE_S)
        self._epoll.register(sock.fileno(), select.EPOLLIN)
        self._has_clients.set()

    def go_on(self, fd: int) -> bool:
        """Go on with the handshake of this client; whether there is one."""
        client = self._clients.get(fd)
        if client is None:
            return False
        try:
            if client.secured is None:
                if not begins_tls(client.plain):
                    self._answer_in_the_clear(client)
                    return True
                client.secured = TlsSocket(client.plain, self._credentials.for_clients, server_side=True)
            client.secured.shake_hands()
        except (BlockingIOError, ssl.SSLWantReadError):
            self._epoll.modify(fd, select.EPOLLIN)
        except ssl.SSLWantWriteError:
            self._epoll.modify(fd, select.EPOLLOUT)
        except OSError as exc:
            self._fail(fd, explain_tls_error(exc))
        else:
            del self._clients[fd]
            self._epoll.unregister(fd)
            self._welcome(client.secured, client.host, client.address, self._credentials.principal_of(client.secured))
        return True

    async def disconnect_stalled(self) -> None:
        """Disconnect each client that takes longer than HANDSHAKE_S, until cancelled."""
        while True:
            while not self._clients:  # the one that came may have left already
                self._has_clients = trio.Event()
                await self._has_clients.wait()
            fd, client = next(iter(self._clients.items()))
            await trio.sleep_until(client.deadline)
            if self._clients.get(fd) is client:
                self._fail(fd, f"no TLS handshake within {HANDSHAKE_S:g} s")

    def close(self) -> None:
        """Disconnect all."""
        for client in self._clients.values():
            (client.secured or client.plain).close()
        self._clients.clear()

    def _answer_in_the_clear(self, client: _Client) -> None:
        """Somebody types at netcat, or a client was not told about TLS."""
        refusal = RefusedError(
            "TLS_REQUIRED", "this port speaks TLS only", hint="yakt --ca FILE, or yakt-shell --ca FILE"
        )
        fd = client.plain.fileno()
        with contextlib.suppress(OSError):
            client.plain.recv(1 << 16)  # what is not read would reset the connection before the answer is there
            client.plain.send(format_end(refusal).encode())
        self._fail(fd, "it speaks no TLS")

    def _fail(self, fd: int, why: str) -> None:
        client = self._clients.pop(fd)
        self._epoll.unregister(fd)
        (client.secured or client.plain).close()
        self._left(client.host)
        now = Instant(trio.current_time())
        self._log_limiter.log(logger.warning, client.host, now, "client refused", client=client.address, reason=why)
