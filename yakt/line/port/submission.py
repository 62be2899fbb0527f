"""Which requests of a client are answered together, and their replies as pieces of text."""

from collections import deque
from collections.abc import Callable, Iterator, Sequence
from typing import Generic, TypeAlias, TypeVar

from yakt.errors import RefusedError
from yakt.line.connection_commands import ConnectionCommand, Help, Ping
from yakt.line.grammar import ParsedLine
from yakt.line.help import answer_help
from yakt.line.nouns.topics import refuse_empty_topic
from yakt.line.replies import ReplyFormat, format_end, format_reply, format_row
from yakt.metadata.answers import Answer, Result
from yakt.metadata.commands import CreateTopic
from yakt.metadata.queries import AdminCommand, Explain, FetchChanges, ListSnapshots, Query, ShowStatus
from yakt.metadata.request import DEFAULT_OPTIONS, Request
from yakt.node.interface import SUBMISSION_SIZE_MAX

ROWS_MAX = 10_000
"""The rows that the requests of one submission may ask for together; also the largest `limit=`."""
FEW = 16
"""This many replies, or rows of a reply, are formatted together, whatever their size."""
PIECE_SIZE = 64 * 1024
"""If there are more, they are formatted in pieces of about this many characters."""

Owner = TypeVar("Owner")
"""What the requests belong to: a connection, which this module does not know."""

_ANSWERED_AT_ONCE: frozenset[type] = frozenset({Explain, ListSnapshots, ShowStatus})
_WAITING: frozenset[type] = frozenset(AdminCommand.__args__) - _ANSWERED_AT_ONCE
_MAY_WAIT = _WAITING | {FetchChanges}
_PAGED: frozenset[type] = frozenset(
    kind for kind in (*Query.__args__, *AdminCommand.__args__) if "limit" in kind.__struct_fields__
)
"""Commands that say how many rows they want."""
_PARTICULAR = _MAY_WAIT | _PAGED | {CreateTopic}
"""Commands of which more has to be looked at than their class."""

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

    def answer_here(self, place: int, result: Result) -> None:
        """Add the result of a request that the service need not see."""
        if self.answered_here is None:
            self.answered_here = {}
        self.answered_here[place] = result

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
    Also returns how many bytes the lines had.
    """
    requests, tags = submission.requests, submission.tags
    size = 0
    is_full = False
    while lines and not is_full:
        line = lines[0]
        request = line.request
        if type(request) is Request and request.options is DEFAULT_OPTIONS and type(request.command) not in _PARTICULAR:
            if size + line.size > SUBMISSION_SIZE_MAX and tags:
                break
            requests.append(request)
        elif isinstance(request, Request):
            kind = type(request.command)
            if (kind in _MAY_WAIT or request.options is not DEFAULT_OPTIONS) and _waits(request):
                if tags:
                    break
                is_full = True
            rows = request.command.limit if kind in _PAGED else 0  # type: ignore[union-attr]
            if tags and (submission.rows + rows > ROWS_MAX or size + line.size > SUBMISSION_SIZE_MAX):
                break
            submission.rows += rows
            if kind is CreateTopic and (refusal := refuse_empty_topic(request.command)) is not None:  # type: ignore[arg-type]
                submission.answer_here(len(tags), refusal)
            else:
                requests.append(request)
        elif isinstance(request, RefusedError):
            submission.answer_here(len(tags), request)
        elif isinstance(request, Ping):
            submission.answer_here(len(tags), Answer({}))
        elif isinstance(request, Help):
            answer = answer_help(request.topic)
            submission.answer_here(len(tags), answer)
            submission.rows += len(answer.rows) if isinstance(answer, Answer) else 0
            is_full = submission.rows > ROWS_MAX
        elif tags:
            break
        else:
            tags.append(line.tag)
            lines.popleft()
            return request, line.size
        tags.append(line.tag)
        lines.popleft()
        size += line.size
    return None, size


def _waits(request: Request) -> bool:
    """Whether the answer may wait for something other than the log, so that replies before it must not wait with it."""
    command, options = request.command, request.options
    return (
        type(command) in _WAITING
        or options.at_offset is not None
        or options.min_offset is not None
        or (isinstance(command, FetchChanges) and (command.wait_ms > 0 or command.broker is not None))
    )


def format_few(tags: Sequence[str], replies: Sequence[Reply], reply_format: ReplyFormat) -> bytes | None:
    """The whole text of a few short replies, as most are; None if there are more, or longer ones."""
    if len(replies) > FEW:
        return None
    text = ""
    for place, reply in enumerate(replies):
        if type(reply) is Answer and len(reply.rows) > FEW:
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
        elif isinstance(reply, Answer) and len(reply.rows) > FEW:
            for row in reply.rows:
                yield format_row(row, tag, reply_format)
            yield format_end(reply, tag, reply_format)
        else:
            yield format_reply(reply, tag, reply_format)
