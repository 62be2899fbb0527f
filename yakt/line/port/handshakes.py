"""The TLS handshakes of the line port. A client is welcomed when its own is complete.

They are apart from the listener's connections, so that a port without TLS does nothing for them.
"""

import contextlib
import socket
import ssl
from collections.abc import Callable
from functools import partial
from typing import Protocol

import msgspec
import trio

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.line.port.poller import DUE, READ, WRITE, Poller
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
    secured: TlsSocket | None = None
    """Made when it has sent something: until then it costs no more than its socket."""


class Handshakes:
    """Clients whose handshake is not complete, by file descriptor. `left` is told the host of each that fails."""

    def __init__(
        self, poller: Poller, credentials: Credentials, welcome: OnSecured, left: Callable[[str], None]
    ) -> None:
        self._poller = poller
        self._credentials = credentials
        self._welcome = welcome
        self._left = left
        self._clients: dict[int, _Client] = {}
        self._log_limiter = LogLimiter()

    def begin(self, sock: socket.socket, host: str, address: str) -> None:
        """Take a client that was accepted."""
        fd = sock.fileno()
        self._clients[fd] = _Client(sock, host, address)
        self._poller.add(fd, READ, partial(self._go_on, fd))
        self._poller.call_at(fd, trio.current_time() + HANDSHAKE_S)

    def _go_on(self, fd: int, reason: int) -> None:
        client = self._clients[fd]
        if reason == DUE:
            self._fail(fd, f"no TLS handshake within {HANDSHAKE_S:g} s")
            return
        try:
            if client.secured is None:
                if not begins_tls(client.plain):
                    self._answer_in_the_clear(client)
                    return
                client.secured = TlsSocket(client.plain, self._credentials.for_clients, server_side=True)
            client.secured.shake_hands()
            principal = self._credentials.principal_of(client.secured)
        except (BlockingIOError, ssl.SSLWantReadError):
            self._poller.modify(fd, READ)
        except ssl.SSLWantWriteError:
            self._poller.modify(fd, WRITE)
        except OSError as exc:
            self._fail(fd, explain_tls_error(exc))
        except Exception as exc:
            self._fail(fd, f"its certificate cannot be read: {exc!r}")
        else:
            del self._clients[fd]
            self._poller.remove(fd)
            self._welcome(client.secured, client.host, client.address, principal)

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
        self._poller.remove(fd)
        (client.secured or client.plain).close()
        self._left(client.host)
        now = Instant(trio.current_time())
        self._log_limiter.log(logger.warning, client.host, now, "client refused", client=client.address, reason=why)
