"""Java reads back what `format_properties` writes."""

import pytest

from yakt.storage.properties import format_properties, parse


@pytest.mark.parametrize(
    "value", ["/home/Łukasz/data", "/home/müller/😀", "C:\\new\\u0041", " leading", "two\nlines", "a=b:c#d", "end\\"]
)
def test_a_value_is_written_in_ascii_and_read_back(value):
    text = format_properties({"first": value, "second": "x"})
    assert text.isascii()
    assert parse(text) == {"first": value, "second": "x"}
