"""The compiled readers, held to the declarations that they are made from."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.line.drawn import arguments_of, line_of
from yakt.errors import RefusedError
from yakt.line.binding import read_by_declaration
from yakt.line.declarations import COMMANDS
from yakt.line.formatting import format_request
from yakt.line.grammar import find_command, parse
from yakt.line.registry import CommandSpec
from yakt.line.replies import format_reply
from yakt.line.secrets import decoy_of, shared_refusal
from yakt.line.typography import with_plain_characters
from yakt.line.words import SplitError, split
from yakt.metadata.request import Origin, Request

ORIGIN = Origin("me", "127.0.0.1:5")
ODD_WORDS = (
    "", "=", "a=b", "1=2", "x", "#", "@t", "\t", "é=1", "007", "-1", "+5", "1_0", "٣", "0" * 30, '"a=b"', "by=a=b",
    "[1]", "[1,2", "a=[1", "a=1]", "{}", "isr=[1,2]x", "timeout=5", "read=local", "request=", "config.=1", "config.a=1",
    "limit=3", "broker=1",
)  # fmt: skip


def shown(refusal: RefusedError) -> str:
    """Without the hint, which may be about a typographic quote in the line."""
    refusal.hint = None
    return format_reply(refusal)


def declared(line: str) -> object:
    """What the declaration makes of a line, without compiled code; a refusal as its text, without any secret."""
    result = by_declaration(line)
    if not isinstance(result, RefusedError):
        return result
    decoy = decoy_of(line)
    return shown(result if decoy == line else shared_refusal(result, by_declaration(decoy)))


def by_declaration(line: str) -> object:
    try:
        words = split(line)
    except SplitError as exc:
        return exc.refusal
    try:
        spec, count = find_command(words.words)
        return read_by_declaration(spec, words.words[count:], words.columns[count:], words.pairs, ORIGIN)
    except RefusedError as exc:
        return exc


def parsed(line: str) -> object:
    found = parse(line.encode(), ORIGIN)
    assert found is not None
    return shown(found.request) if isinstance(found.request, RefusedError) else found.request


@pytest.mark.slow
@pytest.mark.parametrize("spec", list(COMMANDS), ids=lambda spec: spec.name)
@settings(max_examples=40)
@given(st.data())
def test_a_line_is_read_as_declared(spec: CommandSpec, data: st.DataObject) -> None:
    quoted = line_of(spec, *data.draw(arguments_of(spec))).decode()
    asked = parsed(quoted)
    assert asked == declared(quoted)
    if not isinstance(asked, Request):
        return
    items = format_request(asked).decode().split(" ")
    assert parsed(" ".join(items)) == asked
    # The same line with something wrong, or only unusual.
    place = data.draw(st.integers(0, len(items) - 1))
    odd = data.draw(st.sampled_from(ODD_WORDS))
    changed = data.draw(
        st.sampled_from(
            (
                [*items[:place], odd, *items[place:]],
                [*items[:place], *items[place + 1 :]],
                [*items, items[place]],
                [*items[:place], items[place] + odd, *items[place + 1 :]],
                [*items[:place], items[place].partition("=")[0] + "=" + odd, *items[place + 1 :]],
            )
        )
    )
    line = " ".join(changed)
    if line.strip() and line.lstrip(" \t")[0] not in "#@":
        assert parsed(line) == declared(line)


@pytest.mark.parametrize(
    "line",
    [
        "TOPIC CREATE a=b partitions=3",
        'TOPIC CREATE "a=b" partitions=3',
        "TOPIC CREATE partitions=3 x",
        "TOPIC CREATE x partitions=3 partitions=3",
        "topic  create x",
        "Topic Create x ",
        "CONFIG SET topic/x 1=2",
        "CONFIG SET topic/x a=1 a=1",
        "PARTITION ISR t:0 broker=1 epoch=5 leader-epoch=0 isr=[1, 2]",
        "PARTITION ISR t[0]:0 broker=1 epoch=5 leader-epoch=0 isr=[1]",
        "STATUS x",
        "CONFIG GET",
    ],
)
def test_lines_that_look_plain(line: str) -> None:
    for _ in range(2):  # the first line of a command goes another way than those after it
        assert parsed(line) in (declared(line), declared(with_plain_characters(line)))
