"""Faster reading and writing for sockets, plain or with TLS: writes that do not wait, and reads with one system call
less than Trio's.

Every other stream, such as a memory stream in tests, is used through Trio's own interface. A connection does not know
which kind it has.
"""

import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeAlias

import trio

from yakt.net.address import Address
from yakt.net.certificates import explain_tls_error
from yakt.net.tls_socket import RECORD_SIZE, TlsStream
from yakt.peer.outbox import Piece, Write

RECEIVE_SIZE = 64 * 1024

Receive: TypeAlias = Callable[[], Awaitable[bytes | bytearray]]
"""Returns the next bytes, up to RECEIVE_SIZE, or none at the end. Raises as `trio.abc.ReceiveStream.receive_some`
does."""


def keep_alive(stream: trio.abc.Stream) -> None:
    """Have the kernel probe the connection while it is silent, also before the hellos are exchanged."""
    if isinstance(stream, trio.SocketStream):
        with suppress(OSError):  # a connection that is lost already fails at the next read
            stream.setsockopt(trio.socket.SOL_SOCKET, trio.socket.SO_KEEPALIVE, 1)


def direct_write(stream: trio.abc.Stream) -> Write | None:
    """A function that writes without waiting; None if the stream has no such way."""
    if isinstance(stream, TlsStream):
        return partial(_write_encrypted, stream)
    if not isinstance(stream, trio.SocketStream):
        return None
    socket = stream.socket

    def write(pieces: Sequence[Piece]) -> int:
        try:
            return os.writev(socket.fileno(), pieces)
        except BlockingIOError:
            return 0

    return write


def receiver(stream: trio.abc.Stream) -> Receive:
    """A function that reads the stream.

    Trio's `receive_some` reads first and waits if there is nothing, which is the usual case here. So this function
    waits first, and saves the read that fails.
    """
    if isinstance(stream, TlsStream):
        return partial(_receive_encrypted, stream)
    if not isinstance(stream, trio.SocketStream):
        return partial(stream.receive_some, RECEIVE_SIZE)
    socket = stream.socket

    async def receive() -> bytes:
        while True:
            descriptor = socket.fileno()
            await trio.lowlevel.wait_readable(descriptor)
            try:
                return os.read(descriptor, RECEIVE_SIZE)
            except BlockingIOError:
                continue
            except OSError as exc:
                raise trio.BrokenResourceError(str(exc)) from exc

    return receive


def _write_encrypted(stream: TlsStream, pieces: Sequence[Piece]) -> int:
    try:
        return stream.socket.send(pieces[0] if len(pieces) == 1 else b"".join(pieces))
    except BlockingIOError:
        return 0


async def _receive_encrypted(stream: TlsStream) -> bytes:
    """Read a record, and those that follow as long as they are full: then more of the same frame is likely there."""
    socket = stream.socket
    while True:
        if not socket.has_pending:
            await trio.lowlevel.wait_readable(socket.fileno())
        records: list[bytes] = []
        try:
            for _ in range(RECEIVE_SIZE // RECORD_SIZE):
                records.append(socket.recv(RECORD_SIZE))
                if len(records[-1]) < RECORD_SIZE:
                    break
        except BlockingIOError:  # No more data, an incomplete record, or a TLS control message.
            if not records:
                continue
        except OSError as exc:
            raise trio.BrokenResourceError(explain_tls_error(exc)) from None
        return records[0] if len(records) == 1 else b"".join(records)


def remote_address(stream: trio.abc.Stream) -> tuple[str, str]:
    """The host, and host and port, of the other side, for log lines."""
    if not isinstance(stream, trio.SocketStream):
        return "memory", "memory"
    try:
        host, port = stream.socket.getpeername()[:2]
    except OSError:  # the connection is lost already
        return "unknown", "unknown"
    return host, str(Address(host, port))
