"""Observes whether a server really stops.

A restart command that exits with status 0 may have done nothing, or may act later. The admin API has no broker epochs
that would show a new process. So the roll opens a TCP connection to the server before it runs the command, and requires
two observations:

1. The connection ends. Keepalive notices that even if the machine loses power. This alone is not enough, because a
   proxy or an idle timeout also ends connections.
2. After that, the port refuses connections, or the cluster reports the server as fenced or silent. That report alone is
   not enough either, because the process may only be paused.

Operators often cannot reach a dedicated controller. For such a server, the cluster's report must suffice.
"""

import socket
from collections.abc import AsyncIterator, Iterable
from contextlib import ExitStack, asynccontextmanager, suppress

import trio

from yakt.net.address import Address
from yakt.net.connect_errors import connect_error
from yakt.ops.brokers.liveness import ANSWER_S

RETRY_MIN_S, RETRY_MAX_S = 0.005, 0.2
_KEEPALIVE = {"TCP_KEEPIDLE": 2, "TCP_KEEPALIVE": 2, "TCP_KEEPINTVL": 2, "TCP_KEEPCNT": 3}
"""With these options, a dead machine is noticed within 8 s. TCP_KEEPALIVE is the name of TCP_KEEPIDLE on macOS."""


class StopWatcher:
    """Watches one listener. Call `connect` before the restart, `watch` during it, and `close` at the end."""

    def __init__(self, address: Address | None) -> None:
        self.stopped = trio.Event()
        self.is_reachable = False
        self._address = address
        self._stream: trio.SocketStream | None = None
        self._has_ended = False

    async def connect(self) -> None:
        """Open the connection, and set `is_reachable` if that succeeds."""
        if self._address is not None and not self._address.is_wildcard:
            with suppress(OSError, UnicodeError):
                self._stream = await _connect(self._address)
                # A name can have several addresses. Only a refusal at the one that has worked is evidence.
                self._address = Address(*self._stream.socket.getpeername()[:2])
                self.is_reachable = True

    def close(self) -> None:
        if self._stream is not None:
            self._stream.socket.close()
            self._stream = None

    @property
    def awaits_report(self) -> bool:
        """Whether a report of the cluster that is requested from now on can prove the stop."""
        return (self._has_ended or not self.is_reachable) and not self.stopped.is_set()

    async def watch(self) -> None:
        """Set `stopped` when the port refuses a connection after an earlier one has ended."""
        retry_s = RETRY_MIN_S
        while self.is_reachable and not self.stopped.is_set():
            assert self._address is not None
            if self._stream is not None:
                with suppress(trio.BrokenResourceError):
                    async for _ in self._stream:
                        pass
                self.close()
                self._has_ended = True
            try:
                self._stream = await _connect(self._address)
            except OSError as exc:
                if isinstance(connect_error(exc), ConnectionRefusedError):
                    self.stopped.set()
            await trio.sleep(retry_s)
            retry_s = min(2 * retry_s, RETRY_MAX_S)


@asynccontextmanager
async def watching(watchers: Iterable[StopWatcher]) -> AsyncIterator[None]:
    """Connect and run the watchers during a block. An error of the block is raised as it is, and not in a group."""
    try:
        with ExitStack() as closing:
            async with trio.open_nursery() as nursery:
                for watcher in watchers:
                    closing.callback(watcher.close)
                    await watcher.connect()
                    nursery.start_soon(watcher.watch)
                yield
                nursery.cancel_scope.cancel()
    except ExceptionGroup as group:
        raise group.exceptions[0] from None


async def _connect(address: Address) -> trio.SocketStream:
    with trio.move_on_after(ANSWER_S):
        stream = await trio.open_tcp_stream(address.host, address.port)
        stream.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
        for name, value in _KEEPALIVE.items():
            if hasattr(socket, name):
                stream.setsockopt(socket.IPPROTO_TCP, getattr(socket, name), value)
        return stream
    raise TimeoutError
