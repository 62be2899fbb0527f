"""POST /v1/lines: runs lines of the line protocol, and answers with a JSON object for each line of the replies."""

import re
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from itertools import islice
from typing import cast

from yakt.errors import RefusedError
from yakt.line.at_once import answer_at_once
from yakt.line.connection_commands import Auth, Hello
from yakt.line.grammar import ParsedLine, ParsedRequest, parse
from yakt.line.refusal_log import log_if_refused
from yakt.line.replies import format_end, format_row
from yakt.logger import logger
from yakt.metadata.answers import Answer, Result
from yakt.metadata.properties import ROWS_MAX
from yakt.metadata.request import Confirmation, Origin, Request
from yakt.node.interface import MetadataService

MEDIA_TYPE = "application/x-ndjson"
LAST_CHANGES = "yakt-last-changes"
"""A header of the live page. If a request has it, so has the response, with `MetadataService.last_changes`."""
LINES_MAX = 1024
"""The maximum number of lines in one request."""
GROUP_MAX = 128
"""The maximum number of lines that are submitted together."""
GROUP_SIZE_MAX = 1024 * 1024
"""The maximum memory that the lines of one group may take."""
GROUP_ROWS_MAX = 2 * ROWS_MAX
"""The maximum number of rows that the lines of one group may request."""
PIECE_ROWS = 500
"""The rows that are sent at a time."""
_LINE = re.compile(rb"(?<![^\r\n])[ \t]*[^ \t\r\n#][^\r\n]*")


def read(body: bytes) -> list[bytes]:
    """The lines of a body without blank ones and comments. They end with LF, CRLF or CR.

    Raises RefusedError (TOO_LARGE) if there are too many.
    """
    found = _LINE.finditer(body)
    lines = [line.group() for line in islice(found, LINES_MAX)]
    if more := sum(1 for _ in found):
        raise RefusedError(
            "TOO_LARGE", f"a request may have at most {LINES_MAX} lines, but this one has {LINES_MAX + more}"
        )
    return lines


async def answer(service: MetadataService, lines: Sequence[bytes], origin: Origin) -> AsyncIterator[bytes]:
    """The replies in the order of the lines, in pieces. A line is parsed when its turn is near."""
    confirmation = Confirmation()
    for group in _groups(parsed for line in lines if (parsed := parse(line, origin)) is not None):
        here = [_answer_here(parsed.request) for parsed in group]
        asked = [parsed.request for parsed, result in zip(group, here, strict=True) if result is None]
        requests = [request.sharing(confirmation) for request in cast(list[Request], asked)]
        results = iter(await service.submit_all(requests) if requests else ())
        for parsed, result in zip(group, here, strict=True):
            reply = next(results) if result is None else result
            if logger.is_debugging:
                log_if_refused("http", origin, parsed.request, reply)
            for piece in _pieces(reply, parsed.tag):
                yield piece


def _groups(requests: Iterable[ParsedLine]) -> Iterator[list[ParsedLine]]:
    group: list[ParsedLine] = []
    rows = size = 0
    for parsed in requests:
        wanted = parsed.request.expected_rows if isinstance(parsed.request, Request) else 0
        if group and (len(group) == GROUP_MAX or rows + wanted > GROUP_ROWS_MAX or size + parsed.size > GROUP_SIZE_MAX):
            yield group
            group, rows, size = [], 0, 0
        group.append(parsed)
        rows += wanted
        size += parsed.size
    if group:
        yield group


def _answer_here(request: ParsedRequest) -> Result | None:
    """The answer to a line that the service need not see."""
    result = answer_at_once(request)
    if result is not None or isinstance(request, Request):
        return result
    if isinstance(request, Hello):
        return Answer({})
    if isinstance(request, Auth):
        return RefusedError("BAD_ARGUMENT", "AUTH is only for the line protocol: over HTTP, use Basic authentication")
    return RefusedError("BAD_ARGUMENT", "this command needs a connection of the line protocol", hint="GET /v1/watch")


def _pieces(result: Result, tag: str) -> Iterator[bytes]:
    rows = result.rows if isinstance(result, Answer) else ()
    for start in range(0, len(rows), PIECE_ROWS):
        yield "".join(format_row(row, tag, "json") for row in rows[start : start + PIECE_ROWS]).encode()
    yield format_end(result, tag, "json").encode()
