"""Sockets for thousands of connections that exchange small messages, with fewer passes of the event loop than Trio's.

A response is sent without waiting where the kernel takes it at once, a request is not read before it has come, and
many clients are accepted in one pass.
"""

import os
import socket
from contextlib import suppress

import trio

from yakt.net.tls_socket import TlsSocket, TlsStream

ACCEPTED_AT_ONCE = 64
HANDSHAKES_AT_ONCE = 24
"""In one pass of the event loop, without TLS and with it. A handshake takes a millisecond or more, and voters must
not wait for many."""


class EagerListener(trio.abc.Listener[trio.SocketStream]):
    """Takes over a listener. Trio's own accepts one client in each pass, which are only a few a second under load."""

    def __init__(self, listener: trio.SocketListener, *, has_tls: bool) -> None:
        self._at_once = HANDSHAKES_AT_ONCE if has_tls else ACCEPTED_AT_ONCE
        self._listener = listener
        self._socket = socket.socket(fileno=os.dup(listener.socket.fileno()))
        self._socket.setblocking(False)
        self._accepted = 0

    async def accept(self) -> trio.SocketStream:
        self._accepted = (self._accepted + 1) % self._at_once
        if self._accepted:
            with suppress(OSError):  # nobody waits, or an error that Trio's listener knows how to handle
                return trio.SocketStream(trio.socket.from_stdlib_socket(self._socket.accept()[0]))
        return await self._listener.accept()

    async def aclose(self) -> None:
        self._socket.close()
        await self._listener.aclose()


class DirectStream(trio.abc.Stream):
    """Takes over a connection, after its TLS handshake if it has one."""

    def __init__(self, stream: trio.SocketStream | TlsStream) -> None:
        self._stream = stream
        self._socket: socket.socket | TlsSocket
        if isinstance(stream, TlsStream):
            self._socket = stream.socket
        else:
            self._socket = socket.socket(fileno=stream.socket.detach())
            self._socket.setblocking(False)

    def send_nowait(self, data: bytes | bytearray | memoryview) -> int:
        """Returns how many bytes the kernel has taken. Raises BrokenResourceError."""
        try:
            return self._socket.send(data)
        except BlockingIOError:
            return 0
        except OSError as exc:
            raise trio.BrokenResourceError(str(exc)) from None

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        rest = memoryview(data)
        while rest:
            await self.wait_send_all_might_not_block()
            rest = rest[self.send_nowait(rest) :]

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.wait_writable(self._socket.fileno())

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        """With TLS, `max_bytes` must be at least the size of a record: nothing would report the rest of one."""
        while True:
            await trio.lowlevel.wait_readable(self._socket.fileno())
            try:
                return self._socket.recv(max_bytes or 65536)
            except BlockingIOError:
                continue
            except OSError as exc:
                raise trio.BrokenResourceError(str(exc)) from None

    async def aclose(self) -> None:
        if isinstance(self._socket, socket.socket) and self._socket.fileno() != -1:
            trio.lowlevel.notify_closing(self._socket.fileno())
            self._socket.close()
        await self._stream.aclose()
