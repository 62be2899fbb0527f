"""Which requests are answered together, and replies in pieces."""

from collections import deque

import pytest

from yakt.errors import RefusedError
from yakt.line import connection_commands
from yakt.line.grammar import ParsedLine, parse, parse_forwarded
from yakt.line.port.submission import (
    PIECE_SIZE,
    LineSubmission,
    Reply,
    format_few,
    format_pieces,
    take_requests,
)
from yakt.line.replies import format_reply
from yakt.metadata.answers import Answer, Result, Row
from yakt.metadata.properties import ROWS_MAX
from yakt.metadata.request import Request


def requests(*lines: str) -> deque[ParsedLine]:
    found = [parse(line.encode()) for line in lines]
    assert None not in found
    return deque(found)  # type: ignore[arg-type]


def take(waiting: deque[ParsedLine]) -> tuple[LineSubmission, object]:
    submission = LineSubmission(None, lambda submission, replies: None)  # type: ignore[arg-type]
    command, _ = take_requests(submission, waiting)
    return submission, command


@pytest.mark.parametrize(
    ("lines", "sizes"),
    [
        (["CONFIG SET topic/x a=1", "PING", "NOPE", "@t TOPIC LIST", "HELP"], [5]),
        (["PING", "FETCH since=1 wait=5", "PING"], [1, 1, 1]),
        (["TOPIC CREATE a check=true"] * 2 + ["FETCH", "FETCH"], [1, 1, 1, 1]),
        (["PING", "HEALTH", "STATUS", "LOG from=0"], [1, 1, 1, 1]),
        (["TOPIC LIST at=1", "TOPIC LIST min=1", "TOPIC LIST", "TOPIC LIST"], [1, 1, 2]),
        (["FETCH since=1", "FETCH since=1 broker=1"], [1, 1]),
        (["PING", "HELLO", "PING", "@w WATCH", "UNWATCH", "QUIT"], [1, 1, 1, 1, 1, 1]),
        (["TOPIC LIST limit=10000"] * 3, [1, 1, 1]),
        (["TOPIC LIST"] * 15, [ROWS_MAX // 1000, 5]),
        (["CONFIG GET topic/x"] * 1000, [1000]),
    ],
)
def test_requests_that_are_answered_together(lines: list[str], sizes: list[int]) -> None:
    waiting = requests(*lines)
    found = []
    while waiting:
        submission, command = take(waiting)
        found.append(len(submission.tags))
        assert command is None or (len(submission.tags) == 1 and not submission.requests)
    assert found == sizes


def test_replies_that_need_no_service_keep_their_places() -> None:
    replies: list[Reply] = []
    submission = LineSubmission(None, lambda submission, found: replies.extend(found))  # type: ignore[arg-type]
    take_requests(submission, requests("PING", "TOPIC DELETE a", "NOPE", "TOPIC DELETE b", "PING"))
    submission.answer([Answer({"offset": 1}), Answer({"offset": 2})])
    assert [reply.code if isinstance(reply, RefusedError) else reply for reply in replies] == [
        Answer({}), Answer({"offset": 1}), "UNKNOWN_COMMAND", Answer({"offset": 2}), Answer({}),
    ]  # fmt: skip


def test_a_command_about_the_connection_comes_alone() -> None:
    waiting = requests("PING", "@t QUIT")
    take(waiting)
    submission, command = take(waiting)
    assert (command, submission.tags) == (connection_commands.Quit(), ["t"])


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("TOPIC CREATE x partitions=0", "INVALID_PARTITIONS"),
        ("TOPIC CREATE x partitions=-1", "INVALID_PARTITIONS"),
        ("TOPIC CREATE x replication=0", "INVALID_REPLICATION_FACTOR"),
        ("TOPIC CREATE x replication=-1", "INVALID_REPLICATION_FACTOR"),
    ],
)
def test_a_typed_topic_without_partitions_is_refused(line: str, code: str) -> None:
    submission, _ = take(requests(line, "TOPIC CREATE x"))
    assert submission.answered_here is not None
    assert isinstance(refusal := submission.answered_here[0], RefusedError)
    assert (refusal.code, len(submission.requests)) == (code, 1)
    assert isinstance(parse_forwarded(line.encode(), client="", address=""), Request)  # the HTTP API may ask for it


LONG: Result = Answer({"count": 5000}, [Row("topic", {"name": "x" * 50, "n": n}) for n in range(5000)])
SHORT: Result = Answer({"count": 1}, [Row("text", {"text": "hello"})])
REFUSED: Result = RefusedError("CONFLICT", "no")


@pytest.mark.parametrize("form", ["kv", "json"])
@pytest.mark.parametrize("replies", [[SHORT] * 3, [LONG], [SHORT, LONG, REFUSED, LONG], [SHORT] * 9000, []])
def test_pieces_add_up(replies: list[Result], form: str) -> None:
    tags = ["t" if number % 2 else "" for number in range(len(replies))]
    whole = "".join(format_reply(reply, tag, form) for reply, tag in zip(replies, tags, strict=True)).encode()  # type: ignore[arg-type]
    parts = list(format_pieces(tags, replies, form))  # type: ignore[arg-type]
    assert b"".join(parts) == whole
    assert all(len(part) < PIECE_SIZE + 1024 for part in parts)
    assert format_few(tags, replies, form) in (whole, None)  # type: ignore[arg-type]
