"""Turns the bytes of one client into requests, within bounds. Does not know sockets, or what the requests ask for."""

import codecs
import re
from collections import deque
from collections.abc import Iterable, Iterator
from typing import Any

import msgspec

from yakt.errors import RefusedError
from yakt.line.connection_commands import Auth, Hello, Quit, ZooKeeperWord
from yakt.line.grammar import ParsedLine, are_plain, line_too_long, parse, parse_plain
from yakt.line.words import LINE_SIZE_MAX
from yakt.metadata.request import Origin

REQUESTS_WAITING_MAX = 1024
CROWDED_WAITING_MAX = 16
"""The lower limit on waiting requests that applies while all clients together use much memory."""
WAITING_SIZE_MAX = 1024 * 1024
"""Bytes of memory for requests that wait for their replies. No more input is read until there are fewer."""
LINES_AT_ONCE = 4096
"""After processing this many lines, the listener moves on to other clients."""
REFUSAL_COST = 64
"""A refused line counts as this many lines, because it takes much longer to process than others."""
RUNAWAY_SIZE_MAX = 1024 * 1024
"""The connection is closed after this many bytes without an LF."""

_HTTP = re.compile(rb"[A-Za-z]{2,16} (?:/|\*|[A-Za-z]+://)")
_HTTP_VERSION = re.compile(rb" HTTP/[0-9.]+\r?$")
_TELNET_COMMAND = 0xFF
_TELNET_INTERRUPT = re.compile(rb"\xff\xf4|\xff\xfd\x06")
"""Interrupt Process (RFC 854), or the request for a timing mark (RFC 860) that also follows Ctrl-Z and Ctrl-\\. Telnet
hides all replies until that request is answered. Neither sequence can occur in UTF-8."""
_ZOOKEEPER_WORDS = frozenset({b"ruok", b"srvr", b"stat", b"mntr", b"isro"})


class RequestReader:
    """Buffers and parses the input of one client until it is answered.

    The listener passes bytes to `feed` while `wants_input`, and takes the parsed lines from `lines`. If the first bytes
    are of another protocol, there is a single refusal that says so, and `is_over` is set.
    """

    __slots__ = (
        "_first", "_partial", "_skipped", "_unparsed", "has_ended", "is_crowded", "is_kafka", "is_logging_in",
        "is_over", "lines", "origin", "size", "taken", "taken_size",
    )  # fmt: skip

    def __init__(self, address: str) -> None:
        self.origin = Origin(address=address)
        self.lines: deque[ParsedLine] = deque()
        self.size = 0
        """The memory that `lines` take."""
        self.taken = 0
        """The number of requests that were taken from `lines` and are not answered yet."""
        self.taken_size = 0
        """The memory that the taken requests use, in bytes."""
        self.is_crowded = False
        """Whether the lower limit CROWDED_WAITING_MAX applies."""
        self.is_logging_in = False
        """Whether an AUTH is still unanswered. Later lines wait, because they belong to another user if the AUTH
        succeeds.
        """
        self.has_ended = False
        """The client will send nothing more."""
        self.is_over = False
        """No further input is read: the client quit or ended, or speaks another protocol."""
        self.is_kafka = False
        """The client speaks Kafka's protocol. It gets no reply: Kafka's clients would take the first four letters for a
        length, allocate a gigabyte, and run out of memory."""
        self._partial = bytearray()
        """The start of a line whose LF has not arrived."""
        self._skipped = 0
        """How much of a line that is too long was skipped so far; 0 if there is none."""
        self._first = True
        """Whether the first line is still incomplete, which may show that the client speaks another protocol."""
        self._unparsed = b""
        """Complete lines, each with its LF, that were not parsed yet because too many requests wait."""

    @property
    def wants_input(self) -> bool:
        """Whether more bytes may be read."""
        return (
            not (self.is_over or self._unparsed or self.is_logging_in)
            and len(self.lines) + self.taken < (CROWDED_WAITING_MAX if self.is_crowded else REQUESTS_WAITING_MAX)
            and self.size + self.taken_size < WAITING_SIZE_MAX
        )

    @property
    def needs_attention(self) -> bool:
        """Whether there is work to do without further input."""
        return bool(self.lines or self.is_over or self._unparsed)

    @property
    def has_unparsed(self) -> bool:
        """Whether `go_on` has more lines to parse."""
        return bool(self._unparsed) and not self.is_logging_in

    @property
    def held_size(self) -> int:
        """How many bytes of memory the input of this client takes."""
        return self.size + self.taken_size + len(self._partial) + len(self._unparsed)

    def feed(self, data: bytes) -> bool:
        """Take in bytes that were read, at most `LINE_SIZE_MAX`. Returns whether they end with a whole line."""
        assert len(data) <= LINE_SIZE_MAX
        if self.is_over:
            return True
        if (self._partial or _TELNET_COMMAND in data) and self._ends_at_interrupt(data):
            return True
        if not (self._first or self._partial or self._skipped) and data.find(b"\n") == len(data) - 1:
            # One whole line, as from a client that waits for each reply.
            if not are_plain(data) or self._parse_plain((data[:-1].decode(),)) is not None:
                self._parse(data[:-1])
            return True
        if self._first and self._is_foreign(data):
            return True
        end = data.rfind(b"\n")
        if end < 0:
            self._keep(data)
            return False
        start = data.index(b"\n") + 1 if self._skipped else 0
        self._unparsed += bytes(self._partial) + data[start : end + 1]
        self._partial.clear()
        self._first, self._skipped = False, 0
        self.go_on()
        if end + 1 < len(data):
            self._keep(data[end + 1 :])
            return False
        return True

    def _ends_at_interrupt(self, data: bytes) -> bool:
        """If the data has telnet's interrupt, take only the whole lines before it, and end the input."""
        earlier = bytes(self._partial[-2:])
        found = _TELNET_INTERRUPT.search(earlier + data)
        if found is None:
            return False

        # What came before may also show another protocol, such as TLS, whose bytes have that sequence by chance.
        if before := data[: max(0, found.start() - len(earlier))]:
            self.feed(before)
        self._partial.clear()
        self.end()
        return True

    def go_on(self) -> None:
        """Parse more of the lines that have arrived, if there is room for their requests."""
        room = (CROWDED_WAITING_MAX if self.is_crowded else REQUESTS_WAITING_MAX) - len(self.lines) - self.taken
        if not self._unparsed or self.is_logging_in or room <= 0:
            return
        piece = self._unparsed.removesuffix(self._unparsed.split(b"\n", room)[-1])
        is_plain = are_plain(piece)
        raw_lines: Iterator[Any] = iter(piece[:-1].decode().split("\n") if is_plain else piece[:-1].split(b"\n"))
        cost = 0
        while cost < LINES_AT_ONCE and not (self.is_over or self.is_logging_in):
            line = self._parse_plain(raw_lines) if is_plain else next(raw_lines, None)
            if line is None:
                break
            cost += 1
            if self._parse(line) and isinstance(self.lines[-1].request, RefusedError):
                cost += REFUSAL_COST
        self._unparsed = self._unparsed[len(piece) - sum(len(line) + 1 for line in raw_lines) :]
        if self.has_ended:
            self.end()

    def log_in(self, principal: str | None, login: bytes = b"") -> None:
        """Set the principal of all later lines, after an AUTH or from the client's certificate.

        With None, the login has failed and the client keeps its previous identity. See `Origin` for `login`.
        """
        self.is_logging_in = False
        if principal is not None:
            self.origin = msgspec.structs.replace(self.origin, principal=principal, login=login)
        if self.has_ended:
            self.end()

    def log_out(self) -> None:
        """Make the client anonymous again. The service refuses already parsed lines, because their login has ended."""
        self.origin = msgspec.structs.replace(self.origin, principal="", login=b"")

    def take(self, count: int, size: int) -> None:
        """Note that `count` requests with `size` bytes were taken from `lines`, and are in progress."""
        self.taken, self.taken_size = count, size
        self.size -= size

    def _parse_plain(self, lines: Iterable[str]) -> bytes | None:
        """Parse plain lines, stopping at the first line that needs `_parse`."""
        size, line = parse_plain(lines, self.origin, self.lines)
        self.size += size
        return None if line is None else line.encode()

    def _parse(self, line: bytes) -> bool:
        """Parse a line, and return whether it is a request."""
        parsed = parse(line, self.origin)
        if parsed is None:
            return False
        self.lines.append(parsed)
        self.size += parsed.size
        request = parsed.request
        if type(request) is Hello:
            if request.client is not None:
                self.origin = msgspec.structs.replace(self.origin, client=request.client)
        elif type(request) is Auth:
            self.is_logging_in = True
        elif type(request) is Quit or type(request) is ZooKeeperWord:
            self._finish()
        return True

    def end(self) -> None:
        """Handle the end of the client's input. A last line without its LF may have been cut short, so it is
        refused.
        """
        self.has_ended = True
        if self.is_over or self._unparsed or self.is_logging_in:
            return
        if self._partial.strip(b" \t\r"):
            self._refuse_partial()
        self._finish()

    def time_out(self) -> None:
        """Refuse a line whose end has not arrived in time."""
        self._refuse(
            RefusedError("BAD_SYNTAX", "the end of this line did not arrive in time", hint="end each line with LF")
        )
        self._finish()

    def discard(self) -> None:
        """Drop all buffered input, because the client has disconnected."""
        self.lines.clear()
        self._finish()

    def _finish(self) -> None:
        self.is_over = True
        self._unparsed = b""
        self._partial = bytearray()

    def _refuse(self, refusal: RefusedError) -> None:
        self.lines.append(ParsedLine("", refusal))

    def _refuse_partial(self) -> None:
        message = "the last line does not end with LF, so it may be incomplete, and was not executed"
        if b"\r" in self._partial[:-1]:
            message = "these lines end with CR alone, and were not executed"
        refusal = RefusedError(
            "BAD_SYNTAX",
            message,
            hint=r"end each line with LF: printf 'PING\n'",
            details={"col": len(bytes(self._partial).decode(errors="replace")) + 1},
        )
        self._refuse(refusal)

    def _keep(self, data: bytes) -> None:
        """Buffer part of a line whose LF has not arrived yet."""
        if self.is_over:
            return
        if self._skipped:
            self._skipped += len(data)
        else:
            self._partial += data
            if len(self._partial) > LINE_SIZE_MAX + 1:  # the last byte may still turn out to be a CR
                self._skipped = len(self._partial)
                self._partial = bytearray()
                self._first = False
                self._refuse(line_too_long())
        if self._skipped > RUNAWAY_SIZE_MAX:
            self._finish()

    def _is_foreign(self, data: bytes) -> bool:
        """Whether the first bytes are of another protocol, or of text in UTF-16. If so, a refusal says which, and
        nothing more is read.

        ZooKeeper's clients send their words without an LF. `stat` must arrive at once, as it may also be the start
        of STATUS.
        """
        head = (bytes(self._partial[:256]) + data[:256]).removeprefix(codecs.BOM_UTF8)
        first_line = head.partition(b"\n")[0]
        if head.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) or (head[1:2] == b"\0" and head[:1] >= b" "):
            self._refuse(
                RefusedError("BAD_SYNTAX", "this text is in UTF-16", hint="save it as UTF-8", details={"col": 1})
            )
        elif head[:1] == b"\x16":
            self._refuse(_foreign("TLS", "this port expects lines of text, not TLS"))
        elif head[:1] == b"\x00":
            self.is_kafka = True
        elif _HTTP.match(first_line) or (b"\n" in head and _HTTP_VERSION.search(first_line)):
            self._refuse(_foreign("HTTP", "this port expects lines of text, not HTTP"))
        elif head in _ZOOKEEPER_WORDS and (head != b"stat" or data == head):
            self.lines.append(ParsedLine("", ZooKeeperWord(head.decode())))
        else:
            return False
        self._finish()
        return True


def _foreign(protocol: str, message: str) -> RefusedError:
    return RefusedError(
        "BAD_SYNTAX", message, hint="nc HOST PORT, then type HELP", details={"col": 1, "protocol": protocol}
    )
