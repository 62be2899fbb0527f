"""The body of POST /v1/lines."""

from typing import Any, cast

import pytest

from tests.line.service import serving
from yakt.errors import RefusedError
from yakt.http import lines
from yakt.line.grammar import ParsedLine
from yakt.metadata.queries import ListTopics
from yakt.metadata.request import Origin, Request


def test_comments_blank_lines_and_carriage_returns_are_ignored() -> None:
    found = lines.read(b"PING\r\n\n# no\n \t# no\n \n TOPIC LIST limit=9 #\nnonsense")
    assert found == [b"PING", b" TOPIC LIST limit=9 #", b"nonsense"]


def test_lines_may_end_with_cr_alone() -> None:
    """A file whose first line was a comment got an empty answer, and nothing was done."""
    assert lines.read(b"# a comment\rPING\rPING") == [b"PING", b"PING"]


def test_lines_that_ask_for_many_rows_are_run_in_several_groups() -> None:
    many = [ParsedLine("", Request(ListTopics(limit=10_000)))] * 5
    assert [len(group) for group in lines._groups(many)] == [2, 2, 1]


def test_too_many_lines_are_refused_before_any_is_parsed(monkeypatch: pytest.MonkeyPatch) -> None:
    """A body of a million wrong lines stopped the node until it had made a refusal for each."""
    monkeypatch.delattr(lines, "parse")
    with pytest.raises(RefusedError, match="at most 1024 lines, but this one has 1025"):
        lines.read(b"x\n" * (lines.LINES_MAX + 1))


@pytest.mark.parametrize("counts", ["partitions=0", "partitions=-1", "replication=0", "replication=-1"])
async def test_a_topic_without_partitions_is_refused_as_at_the_line_port(counts: str) -> None:
    line = f"TOPIC CREATE t {counts}\n"
    async with serving() as server:
        _, typed = (await server.say(f"HELLO format=json\n{line}")).splitlines(keepends=True)
    posted = [piece async for piece in lines.answer(cast(Any, None), lines.read(line.encode()), Origin())]
    assert b"".join(posted).decode() == typed
    assert '"code":"INVALID_' in typed


def test_neither_null_nor_a_pool_that_a_broker_cannot_start_with_is_stored(nodes):
    node = nodes[0]
    refused = node.lines("CONFIG SET broker/ num.replica.fetchers=4", "CONFIG SET broker/ log.retention.ms=null")
    assert [one["code"] for one in refused] == ["POLICY_VIOLATION", "INVALID_CONFIG"]
