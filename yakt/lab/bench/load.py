"""The load generator: each connection always has the same number of lines in flight.

The generator must leave as much of the machine as possible to the nodes. So it uses plain sockets and a selector, looks
only at the first word of each reply, and measures its own CPU time.
"""

import selectors
import socket
import ssl
import time
from collections import deque
from collections.abc import Callable, Sequence

import attrs

from yakt.lab.bench.connections import connect
from yakt.net.address import Address

RECEIVE_BYTES = 64 * 1024
"""For 128 KiB or more, the C library may map and unmap memory at each read, which doubles the cost of the load."""
STALL_S = 10.0
DRAIN_S = 5.0
"""How long to wait, after a run, for replies to the lines that are still under way."""
ERRORS_KEPT = 5
LINE_BYTES = 1024 * 1024
"""The longest reply line of the protocol."""

MakeRequests = Callable[[int], bytes]
"""Returns as many request lines as asked for, each with its LF."""


@attrs.frozen
class Shape:
    """A number of connections, and of lines in flight on each."""

    connections: int
    depth: int

    def __str__(self) -> str:
        return str(self.connections) if self.depth == 1 else f"{self.connections}x{self.depth}"

    @classmethod
    def parse(cls, text: str) -> "Shape":
        """`16` or `8x16`. Raises ValueError."""
        connections, _, depth = text.partition("x")
        shape = cls(int(connections), int(depth or 1))
        if not (1 <= shape.connections <= 10_000 and 1 <= shape.depth <= 1024):
            raise ValueError(f"{text} is not 1 to 10000 connections with 1 to 1024 lines in flight on each")
        return shape


@attrs.frozen(kw_only=True)
class Measured:
    """The result of a run. Only replies that were OK count. `cpu` is the generator's own share of one core."""

    shape: str
    replies: int
    seconds: float
    per_second: float
    p50_ms: float
    p99_ms: float
    p999_ms: float
    errors: int
    first_errors: tuple[str, ...]
    cpu: float


@attrs.define(eq=False)
class _LoadClient:
    sock: socket.socket
    sent: deque[tuple[float, int]] = attrs.Factory(deque)
    """When lines were sent, and how many at once; the oldest first."""
    rest: bytes = b""
    """The start of a line whose end has not been received."""
    waits: bool = False
    """Whether the connection is waiting for its socket to accept more data."""
    unsent: memoryview = attrs.Factory(lambda: memoryview(b""))


class Load:
    """Connections to one server, or spread over several, that send the lines of `make`.

    Raises OSError if a server cannot be reached, and BenchError if it refuses the login.
    """

    def __init__(self, addresses: Sequence[Address], shape: Shape, make: MakeRequests) -> None:
        self._shape = shape
        self._make = make
        self._selector = selectors.DefaultSelector()
        self._clients: dict[int, _LoadClient] = {}
        self._latencies: list[tuple[float, int]] = []
        self._errors: list[str] = []
        self._error_count = 0
        self._replies = 0
        self._is_draining = False
        try:
            for number in range(shape.connections):
                address = addresses[number % len(addresses)]
                sock = connect(address).socket
                self._clients[sock.fileno()] = _LoadClient(sock)
                sock.setblocking(False)
                self._selector.register(sock, selectors.EVENT_READ)
        except BaseException:
            self.close()
            raise

    def run(self, seconds: float, warm_up: float = 0.0) -> Measured:
        """Send for `warm_up` and then `seconds` seconds, of which only the latter count. Raises OSError.

        If no reply has come by then, the run continues until one does, for at most STALL_S, because it would otherwise
        measure nothing.
        """
        for client in self._clients.values():
            self._send(client, self._shape.depth)
        if warm_up:
            self._loop(time.perf_counter() + warm_up)
        self._latencies.clear()
        self._replies = 0
        started, cpu = time.perf_counter(), time.process_time()
        self._loop(started + seconds)
        while not (self._replies or self._error_count) and time.perf_counter() < started + seconds + STALL_S:
            self._loop(time.perf_counter() + 0.05)
        took = time.perf_counter() - started
        own = (time.process_time() - cpu) / took
        replies, latencies = self._replies, list(self._latencies)
        self._drain(time.perf_counter() + DRAIN_S)
        p50, p99, p999 = percentiles(latencies, (0.5, 0.99, 0.999))
        return Measured(
            shape=str(self._shape),
            replies=replies,
            seconds=took,
            per_second=replies / took,
            p50_ms=p50 * 1000,
            p99_ms=p99 * 1000,
            p999_ms=p999 * 1000,
            errors=self._error_count,
            first_errors=tuple(self._errors),
            cpu=own,
        )

    def close(self) -> None:
        """Close all connections."""
        for client in self._clients.values():
            client.sock.close()
        self._selector.close()

    def _drain(self, end: float) -> None:
        """Wait for the outstanding replies, so that no command is applied after the run."""
        self._is_draining = True
        while any(client.sent for client in self._clients.values()) and time.perf_counter() < end:
            self._loop(min(end, time.perf_counter() + 0.05))

    def _loop(self, end: float) -> None:
        last = time.perf_counter()
        while True:
            ready = self._selector.select(0.2)
            now = time.perf_counter()
            if now >= end:
                return
            if not ready:
                if now - last > STALL_S:
                    raise TimeoutError(f"no reply for {STALL_S:g} s")
                continue
            last = now
            for key, event in ready:
                client = self._clients[key.fd]
                if event & selectors.EVENT_WRITE:
                    self._flush(client)
                if event & selectors.EVENT_READ:
                    self._receive(client)

    def _receive(self, client: _LoadClient) -> None:
        try:
            data = client.sock.recv(RECEIVE_BYTES)
        except ssl.SSLWantReadError:  # the record is not complete
            return
        if not data:
            raise ConnectionResetError("the server closed the connection")
        end = data.rfind(b"\n") + 1
        if not end:
            client.rest += data
            if len(client.rest) > LINE_BYTES:
                raise ConnectionError("the server sends something that is not a line")
            return
        lines = b"\n" + client.rest + data[:end]
        client.rest = data[end:]
        done = lines.count(b"\nOK")
        failed = lines.count(b"\nERR")
        if failed:
            self._note_errors(lines, failed)
        self._replies += done
        done += failed
        if not done:
            return
        now = time.perf_counter()
        left = done
        while left:
            if not client.sent:
                raise ConnectionError("the server has sent more replies than requests")
            at, count = client.sent.popleft()
            if count > left:
                client.sent.appendleft((at, count - left))
                count = left
            if not failed:  # the latency of an error says nothing
                self._latencies.append((now - at, count))
            left -= count
        if not self._is_draining:
            self._send(client, done)

    def _note_errors(self, lines: bytes, failed: int) -> None:
        self._error_count += failed
        if len(self._errors) < ERRORS_KEPT:
            found = [line for line in lines.split(b"\n") if line.startswith(b"ERR")]
            self._errors += [line.decode("utf-8", "replace") for line in found[: ERRORS_KEPT - len(self._errors)]]

    def _send(self, client: _LoadClient, count: int) -> None:
        data = self._make(count)
        client.sent.append((time.perf_counter(), count))
        if client.unsent:
            client.unsent = memoryview(bytes(client.unsent) + data)
            return
        client.unsent = memoryview(data)
        self._flush(client)

    def _flush(self, client: _LoadClient) -> None:
        try:
            sent = client.sock.send(client.unsent)
        except (BlockingIOError, ssl.SSLWantWriteError):
            sent = 0
        client.unsent = client.unsent[sent:]
        if bool(client.unsent) != client.waits:
            client.waits = not client.waits
            wanted = selectors.EVENT_READ | (selectors.EVENT_WRITE if client.waits else 0)
            self._selector.modify(client.sock, wanted)


def percentiles(latencies: Sequence[tuple[float, int]], wanted: Sequence[float]) -> list[float]:
    """Percentiles of (value, count) pairs, for shares between 0 and 1; NaN if there are no values."""
    ordered = sorted(latencies)
    total = sum(count for _, count in ordered)
    found: list[float] = []
    for share in wanted:
        need, seen, reached = share * total, 0, float("nan")
        for value, count in ordered:
            reached = value
            seen += count
            if seen >= need:
                break
        found.append(reached)
    return found
