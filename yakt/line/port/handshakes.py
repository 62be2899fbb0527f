"""The TLS handshakes of the line port. Each runs in its own task, which hands the client to the listener when it
completes.
"""

import socket
from collections.abc import Callable
from typing import Protocol

import trio

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.line.replies import format_end
from yakt.logger import logger
from yakt.net.credentials import Credentials
from yakt.net.debug_log import log_closed
from yakt.net.log_limiter import LogLimiter
from yakt.net.tls_socket import TlsSocket, TlsStream, accept_tls
from yakt.tasks import ContainFailure

_NEEDS_TLS = RefusedError("TLS_REQUIRED", "this port speaks TLS only", hint="yakt --ca FILE, or yakt-shell --ca FILE")


class OnSecured(Protocol):
    """Called after a successful handshake. `principal` comes from the client's certificate, and is "" without one."""

    def __call__(self, sock: TlsSocket, host: str, address: str, principal: str, /) -> None: ...


class Handshakes:
    """Runs the TLS handshakes of one listener. `left` is called with the host of each client whose handshake fails."""

    def __init__(
        self, nursery: trio.Nursery, credentials: Credentials, welcome: OnSecured, left: Callable[[str], None]
    ) -> None:
        self._nursery = nursery
        self._credentials = credentials
        self._welcome = welcome
        self._left = left
        self._log_limiter = LogLimiter()

    def begin(self, sock: socket.socket, host: str, address: str) -> None:
        """Start the handshake with a client that was just accepted."""
        self._nursery.start_soon(self._run_contained, sock, host, address)

    async def _run_contained(self, sock: socket.socket, host: str, address: str) -> None:
        with ContainFailure("TLS handshake"):
            await self._run(sock, host, address)
            return
        sock.close()
        log_closed("line", address)
        self._left(host)

    async def _run(self, sock: socket.socket, host: str, address: str) -> None:
        try:
            stream = trio.SocketStream(trio.socket.from_stdlib_socket(sock))
            secured = await accept_tls(
                stream, lambda: self._credentials.for_clients, TlsStream, lambda _: format_end(_NEEDS_TLS).encode()
            )
        except trio.BrokenResourceError as exc:
            self._refuse(host, address, str(exc))
            return
        try:
            principal = self._credentials.principal_of(secured.socket)
        except Exception as exc:
            secured.socket.close()
            self._refuse(host, address, f"its certificate cannot be read: {exc!r}")
        else:
            self._welcome(secured.socket, host, address, principal)

    def _refuse(self, host: str, address: str, why: str) -> None:
        self._left(host)
        now = Instant(trio.current_time())
        self._log_limiter.log(logger.warning, host, now, "client refused", client=address, reason=why)
        log_closed("line", address)
