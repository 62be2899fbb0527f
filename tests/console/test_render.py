"""How replies are shown in narrow terminals."""

import io
import time

import pytest

from yakt.client.replies import parse_line
from yakt.console.render import Renderer
from yakt.console.styled_output import StyledOutput


def shown(*lines: str, width: int = 80) -> list[str]:
    output = io.StringIO()
    renderer = Renderer(StyledOutput(output, width=width))
    for line in lines:
        renderer.show(parse_line(line.encode()))
    return [line.rstrip() for line in output.getvalue().splitlines()]


BROKER = (
    "- broker id={} epoch=5 host=b{}.example port=9092 rack=null fenced=false uuid=MfwgYNRoQe2ADs0h2nskvw status=ALIVE"
)


def test_a_table_without_empty_columns_and_what_does_not_fit() -> None:
    assert shown(BROKER.format(1, 1), BROKER.format(12, 12), "OK count=2", width=60) == [
        "id  epoch  host         port  fenced  status",
        " 1      5  b1.example   9092  false   ALIVE",
        "12      5  b12.example  9092  false   ALIVE",
        "The terminal is too narrow for uuid.",
        "OK count=2",
    ]


def test_a_record_that_is_too_wide_is_a_block() -> None:
    assert shown(BROKER.format(1, 1), "OK count=1", width=40) == [
        "broker",
        "  id      1",
        "  epoch   5",
        "  host    b1.example",
        "  port    9092",
        "  fenced  false",
        "  uuid    MfwgYNRoQe2ADs0h2nskvw",
        "  status  ALIVE",
        "OK count=1",
    ]


def test_times_are_local(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "CET-1")
    time.tzset()
    try:
        lines = shown("- record offset=4 time=1797554647482", "OK time=1797554647482")
    finally:
        monkeypatch.undo()
        time.tzset()
    assert lines == ["offset  time", "     4  2026-12-18 01:44:07.482+0100", "OK time=2026-12-18 01:44:07.482+0100"]


def test_an_error_with_what_may_have_been_meant() -> None:
    error = 'ERR UNKNOWN_TOPIC topic=ordrs msg="no topic ordrs" hint="TOPIC LIST" near=["orders"] applied=maybe'
    assert shown(error) == [
        "UNKNOWN_TOPIC no topic ordrs",
        "  did you mean orders?",
        "  try: topic list",
        "  The command may have been carried out.",
    ]


def test_control_characters_in_tables_errors_and_events_are_escaped() -> None:
    """A table cut them in the middle, and a mark for right-to-left text turned the rest of the line around."""
    row = r'- broker id=1 rack="\u001b]0;title\u0007" host="a\u202eb"'
    error = r'ERR UNKNOWN_TOPIC topic=x msg="no topic \u001b[31mx" near=["\u001b[2J"] hint="TOPIC SHOW \u0007"'
    event = r'* broker offset=1 say="broker 1 \u001b[31mregistered\nOK offset=666"'
    lines = shown(row, "OK", error, event)
    assert all(line.isprintable() for line in lines)
    assert lines[1] == r" 1  \u001b]0;title\u0007  a\u202eb"
    assert len(lines) == 7


def test_a_warning_has_a_line_of_its_own_after_the_table() -> None:
    lines = shown("- record kind=x", 'OK check=true warning="Records are [red]lost."')
    assert lines[-2:] == ["OK check=true", "Warning: Records are [red]lost."]
