"""Sockets for thousands of connections that exchange small messages, with fewer passes of the event loop than Trio's.

A response is sent without a checkpoint if the kernel accepts it at once, and a socket is only read once it is readable.
"""

import socket
from collections.abc import Sequence

import trio

from yakt import budget
from yakt.net.accepting import has_hung_up
from yakt.net.tls_socket import TlsSocket, TlsStream

RECEIVE_SIZE = 64 * 1024
COPIED_MAX = 16 * 1024
"""A larger buffer is sent without copying. Thousands of brokers get the same one, and copying doubles the cost."""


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

    def fileno(self) -> int:
        return self._socket.fileno()

    def has_hung_up(self) -> bool:
        """Whether either side has closed the connection."""
        return self.fileno() == -1 or has_hung_up(self.fileno())

    def send_nowait(self, pieces: Sequence[bytes | memoryview]) -> int:
        """Returns how many bytes the kernel has taken. Raises BrokenResourceError."""
        try:
            if len(pieces[-1]) > COPIED_MAX and isinstance(self._socket, socket.socket):
                return self._socket.sendmsg(pieces)
            return self._socket.send(pieces[0] if len(pieces) == 1 else b"".join(pieces))
        except BlockingIOError:
            return 0
        except OSError as exc:
            raise trio.BrokenResourceError(str(exc)) from None

    async def send_all(self, data: bytes | bytearray | memoryview) -> None:
        rest = memoryview(data)
        while rest:
            await self.wait_send_all_might_not_block()
            await budget.wait(budget.CATCHING_UP, is_begun=True)
            rest = rest[self.send_nowait((rest,)) :]

    async def wait_send_all_might_not_block(self) -> None:
        await trio.lowlevel.wait_writable(self._socket.fileno())

    def receive_nowait(self, max_bytes: int) -> bytes | None:
        """The bytes that have arrived, or None if there are none. Raises BrokenResourceError.

        With TLS, `max_bytes` must be at least the size of a TLS record, because the socket does not become readable
        for the rest of a record that is already decrypted.
        """
        try:
            return self._socket.recv(max_bytes)
        except BlockingIOError:
            return None
        except OSError as exc:
            raise trio.BrokenResourceError(str(exc)) from None

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        while True:
            await trio.lowlevel.wait_readable(self._socket.fileno())
            if (data := self.receive_nowait(max_bytes or 65536)) is not None:
                return data

    async def aclose(self) -> None:
        if isinstance(self._socket, socket.socket) and self._socket.fileno() != -1:
            trio.lowlevel.notify_closing(self._socket.fileno())
            self._socket.close()
        await self._stream.aclose()
