"""Groups the requests of a client into submissions, and formats their replies piece by piece."""

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Generic, TypeAlias, TypeVar

import msgspec

from yakt.errors import RefusedError
from yakt.line.at_once import CHECKS, answer_at_once
from yakt.line.connection_commands import ConnectionCommand
from yakt.line.grammar import ParsedLine
from yakt.line.replies import ReplyFormat, format_end, format_reply, format_row
from yakt.metadata.answers import Answer, Result
from yakt.metadata.properties import PROPERTIES, ROWS_MAX, commands_that
from yakt.metadata.request import DEFAULT_OPTIONS, Request

FEW = 16
"""This many replies, or rows of a reply, are formatted together."""
PIECE_SIZE = 64 * 1024
"""If there are more, they are formatted in pieces of about this many characters."""
NOTICEABLE_MS = 100
"""A shorter wait does not count towards `timeout=`. A request that has waited keeps at least this much of its
timeout.
"""

Owner = TypeVar("Owner")
"""What the requests belong to: a connection, which this module does not know."""

_PARTICULAR = commands_that(lambda properties: properties.is_slow or properties.waits)
"""Commands that need more inspection than their class and their row count."""
_ROWS = {command: properties.rows for command, properties in PROPERTIES.items() if properties.rows is not None}

Reply: TypeAlias = "Result | str"
"""A result, or text that is sent unchanged."""


class LineSubmission(Generic[Owner]):
    """Requests of one client, in order, that are answered together. See `yakt.node.interface.Submission`.

    `tags` has one for each request. `answered_here` holds the results that did not need the service, by place.
    `combine` makes one reply of the results of several requests. `closes`: the connection is closed afterwards.
    `reply_format` is the format of replies from this one on.
    """

    __slots__ = (
        "_done",
        "answered_here",
        "asked_here",
        "closes",
        "combine",
        "owner",
        "reply_format",
        "requests",
        "rows",
        "started_at",
        "tags",
    )

    def __init__(self, owner: Owner, done: "Callable[[LineSubmission[Owner], Sequence[Reply]], None]") -> None:
        self._done = done
        self.owner = owner
        self.requests: list[Request] = []
        self.tags: list[str] = []
        self.rows = 0
        """The rows that lists among the requests ask for together."""
        self.answered_here: dict[int, Result] | None = None
        self.combine: Callable[[Sequence[Result]], Reply] | None = None
        self.closes = False
        self.reply_format: ReplyFormat | None = None
        self.started_at = 0.0

    @property
    def timeout_s(self) -> float:
        """The longest `timeout=` of the requests."""
        return max(request.options.timeout_ms for request in self.requests) / 1000

    def count_wait(self, seconds: float) -> None:
        """Deduct the time that the requests have waited to be submitted from their `timeout=`."""
        replace, waited_ms = msgspec.structs.replace, int(seconds * 1000)
        if waited_ms >= NOTICEABLE_MS:
            for place, request in enumerate(self.requests):
                left_ms = max(request.options.timeout_ms - waited_ms, NOTICEABLE_MS)
                self.requests[place] = replace(request, options=replace(request.options, timeout_ms=left_ms))

    def answer_here(self, place: int, result: Result, request: object = None) -> None:
        """Add the result of a request that the service need not see."""
        if self.answered_here is None:
            self.answered_here = {}
            self.asked_here: dict[int, object] = {}
        self.answered_here[place] = result
        self.asked_here[place] = request

    def asked(self) -> Iterator[object]:
        """The request of each reply, in order."""
        here = {} if self.answered_here is None else self.asked_here
        others = iter(self.requests)
        for place in range(len(self.tags)):
            yield here[place] if place in here else next(others, None)

    def answer(self, results: Sequence[Result]) -> None:
        """See `Submission.answer`."""
        assert len(results) == len(self.requests)
        replies: Sequence[Reply] = results
        if self.combine is not None:
            replies = [self.combine(results)]
        elif self.answered_here is not None:
            others, here = iter(results), self.answered_here
            replies = [here[place] if place in here else next(others) for place in range(len(self.tags))]
        self._done(self, replies)


def take_requests(submission: LineSubmission[Owner], lines: deque[ParsedLine]) -> tuple[ConnectionCommand | None, int]:
    """Move requests into an empty submission: all that can be answered together, or a single one that cannot.

    Returns the command that the connection must carry out if that comes first; then only its tag is in the submission.
    Also returns the size of the lines.
    """
    requests, tags = submission.requests, submission.tags
    size = text_rows = 0
    is_full = False
    while lines and not is_full:
        line = lines[0]
        request = line.request
        if (
            type(request) is Request
            and request.options is DEFAULT_OPTIONS
            and (kind := type(request.command)) not in _PARTICULAR
            and (kind not in CHECKS or CHECKS[kind](request.command) is None)
        ):
            if kind in _ROWS:  # without this case, pipelined reads take a fifth more time
                rows = submission.rows + _ROWS[kind](request.command)
                if tags and rows > ROWS_MAX:
                    break
                submission.rows = rows
            requests.append(request)
        elif (type(request) is not Request or type(request.command) in CHECKS) and (
            result := answer_at_once(request)
        ) is not None:
            submission.answer_here(len(tags), result, request)
            text_rows += len(result.rows) if isinstance(result, Answer) else 0
            is_full = text_rows > ROWS_MAX
        elif isinstance(request, Request):
            rows, is_full = request.expected_rows, request.is_slow
            if tags and (is_full or submission.rows + rows > ROWS_MAX):
                break
            submission.rows += rows
            requests.append(request)
        elif tags:
            break
        else:
            assert not isinstance(request, RefusedError)
            tags.append(line.tag)
            lines.popleft()
            return request, line.size
        tags.append(line.tag)
        lines.popleft()
        size += line.size
    return None, size


def format_few(tags: Sequence[str], replies: Sequence[Reply], reply_format: ReplyFormat) -> bytes | None:
    """The whole text of a few short replies, as most are; None if there are more, or longer ones."""
    if len(replies) > FEW:
        return None
    text = ""
    for place, reply in enumerate(replies):
        if len(text) > PIECE_SIZE or (type(reply) is Answer and len(reply.rows) > FEW):
            return None
        text += reply if type(reply) is str else format_reply(reply, tags[place], reply_format)  # type: ignore[arg-type]
    return text.encode()


def format_pieces(tags: Sequence[str], replies: Sequence[Reply], reply_format: ReplyFormat) -> Iterator[bytes]:
    """The text of all replies in pieces of about `PIECE_SIZE`. Each is made when it is asked for."""
    parts: list[str] = []
    size = 0
    for part in _parts(tags, replies, reply_format):
        parts.append(part)
        size += len(part)
        if size >= PIECE_SIZE:
            yield "".join(parts).encode()
            parts, size = [], 0
    if parts:
        yield "".join(parts).encode()


def _parts(tags: Sequence[str], replies: Sequence[Reply], reply_format: ReplyFormat) -> Iterator[str]:
    for tag, reply in zip(tags, replies, strict=True):
        if isinstance(reply, str):
            yield reply
        elif isinstance(reply, Answer):
            for row in reply.rows:
                yield format_row(row, tag, reply_format)
            yield format_end(reply, tag, reply_format)
        else:
            yield format_reply(reply, tag, reply_format)
