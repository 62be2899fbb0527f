"""One client of the line port: its socket, what it has asked, and what it has not read yet."""

import enum
import socket
from collections.abc import Awaitable, Callable, Iterator
from typing import TypeAlias

import msgspec
import trio

from yakt.ids import NEVER
from yakt.line.port.request_reader import RequestReader
from yakt.line.port.submission import LineSubmission
from yakt.line.replies import ReplyFormat
from yakt.line.words import LINE_SIZE_MAX
from yakt.net.tls_socket import RECORD_SIZE, TlsSocket
from yakt.node.interface import Watcher

ClientSocket: TypeAlias = socket.socket | TlsSocket
EVENTS_SIZE_MAX = 64 * 1024
"""Bytes of events that may wait to be sent to a client."""


class ConnectionPhase(enum.Enum):
    """The states of a connection, in their order."""

    OPEN = enum.auto()
    ENDING = enum.auto()
    """The last reply has filled the kernel's buffer, and TLS's close_notify waits for room."""
    DRAINING = enum.auto()
    """The last reply was sent, and the connection shut down for writing. Input is read and discarded for a moment."""
    CLOSED = enum.auto()


OPEN, ENDING, DRAINING, CLOSED = (
    ConnectionPhase  # An Enum's members are slow to look up, and these are compared for every request.
)


class RunningWatch(msgspec.Struct, eq=False):
    """A watch of one connection."""

    tag: str
    scope: trio.CancelScope = msgspec.field(default_factory=trio.CancelScope)
    watcher: Watcher | None = None
    """Set when the watch has started."""
    end_reason: str = ""
    """Why the node is ending the watch."""


def _nothing() -> None:
    """The default for `close_login` while no user is logged in."""


class LineConnection:
    """One client connection. No method blocks. After an OSError, the connection must be closed."""

    __slots__ = (
        "awaits_task",
        "close_login",
        "deadline",
        "discarded",
        "events",
        "events_size",
        "fd",
        "held_size",
        "host",
        "line_deadline",
        "mask",
        "outbox",
        "phase",
        "reader",
        "reply",
        "reply_format",
        "reply_rows",
        "reply_size",
        "room",
        "rows_deadline",
        "socket",
        "submission",
        "watches",
    )  # fmt: skip

    def __init__(self, sock: ClientSocket, host: str, address: str) -> None:
        self.socket = sock
        self.fd = sock.fileno()
        self.host = host
        self.phase = OPEN
        self.reader = RequestReader(address)
        self.held_size = 0
        """The memory that its requests and replies take, as the listener has counted it."""
        self.reply_format: ReplyFormat = "kv"
        self.submission: LineSubmission[LineConnection] | None = None
        """The requests that the service has, or will get once the row budget has room for them."""
        self.awaits_task = False
        """Whether a task is starting a watch or checking a password, whose reply must be sent next."""
        self.reply: Iterator[bytes] | None = None
        """The rest of a reply that was not formatted yet."""
        self.reply_rows = 0
        """The rows that this reply keeps in memory."""
        self.reply_size = 0
        """The approximate number of bytes that the reply keeps in memory apart from its rows."""
        self.outbox = bytearray()
        """Formatted output that the kernel has not accepted yet."""
        self.events: list[bytes] = []
        """Events that are sent together in the next pass, or before the next reply."""
        self.events_size = 0
        self.room: trio.Event | None = None
        """Set when there may be room for another event."""
        self.watches: dict[int, RunningWatch] = {}
        """The running watches, by number."""
        self.close_login: Callable[[], None] = _nothing
        """Tells the service that the client is no longer logged in with a password."""
        self.mask = 0
        """The events that the poller reports for this connection."""
        self.deadline: float = NEVER
        """When the client must have read more of its replies, or have closed the connection."""
        self.line_deadline: float = NEVER
        """When the end of a line must have arrived."""
        self.rows_deadline: float = NEVER
        """When the submission must leave the row budget, or the queue for that budget."""
        self.discarded = 0
        """Bytes that were discarded while draining."""

    @property
    def is_busy(self) -> bool:
        """Whether something has to be sent before the next request is looked at."""
        return self.submission is not None or self.awaits_task or self.reply is not None or bool(self.outbox)

    @property
    def has_room(self) -> bool:
        """Whether another event may be sent. Events go between replies, and no faster than the client reads them."""
        return self.reply is None and not self.outbox and self.events_size < EVENTS_SIZE_MAX

    def add_event(self, event: bytes) -> None:
        """Send an event soon. Only allowed while there is room."""
        self.events.append(event)
        self.events_size += len(event)

    def take_events(self) -> bytes:
        """All events that have to be sent."""
        text = b"".join(self.events)
        self.events.clear()
        self.events_size = 0
        return text

    def receive(self, is_crowded: bool) -> bytes | None:
        """Read available bytes, fewer if `is_crowded`. Returns None if nothing has arrived. Raises OSError."""
        try:
            return self.socket.recv(RECORD_SIZE if is_crowded else LINE_SIZE_MAX)
        except (BlockingIOError, InterruptedError):
            return None

    def send(self, data: bytes) -> None:
        """Send what the kernel accepts, and keep the rest. Raises OSError."""
        if self.outbox:
            self.outbox += data
            return
        try:
            sent = self.socket.send(data)
        except (BlockingIOError, InterruptedError):
            sent = 0
        if sent < len(data):
            self.outbox += memoryview(data)[sent:]

    def flush(self) -> bool:
        """Send more of what was kept, and return whether the kernel accepted any of it. Raises OSError."""
        try:
            sent = self.socket.send(self.outbox)
        except (BlockingIOError, InterruptedError):
            return False
        del self.outbox[:sent]
        return sent > 0

    def send_close_notify(self) -> bool:
        """End TLS, if the connection uses it. Returns False if the kernel has no room for the alert yet."""
        return not isinstance(self.socket, TlsSocket) or self.socket.send_close_notify()

    def close(self) -> None:
        """Close the socket, and end the watches. TLS ends with close_notify unless a reply is cut off."""
        if self.reply is None and not self.outbox:
            self.send_close_notify()
        self.phase = CLOSED
        self.reader.discard()  # a request of this client may wait for an hour, and keeps the connection in memory
        self.reply = None
        self.outbox = bytearray()
        self.close_login()
        for watch in self.watches.values():
            watch.scope.cancel()
        if self.room is not None:
            self.room.set()
        self.socket.close()


StartTask: TypeAlias = Callable[[LineConnection, Callable[[], Awaitable[None]]], None]
"""Starts a task that does work for one client."""
