"""Files of commands as editors, word processors and Windows save them."""

import pytest

from yakt.shell.script import ScriptError, ScriptReader, plain_line

TEXT = 'TOPIC LIST\nTOPIC CREATE größe reason="zwei Wörter"\n\nPING'
LINES = TEXT.split("\n")


def read(data: bytes, size: int) -> list[str]:
    reader = ScriptReader()
    pieces = [data[start : start + size] for start in range(0, len(data), size)]
    return [line for piece in [*pieces, b""] for line in reader.feed(piece)]


@pytest.mark.parametrize("size", [1, 2, 3, 7, 1000])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"])
def test_encodings_and_line_ends(encoding: str, line_end: str, size: int) -> None:
    assert read(TEXT.replace("\n", line_end).encode(encoding), size) == LINES


def test_an_empty_file_has_no_lines() -> None:
    assert read(b"", 1) == []


@pytest.mark.parametrize(
    ("line", "plain"),
    [
        ("TOPIC\u00a0LIST\u200b match=a*", "TOPIC LIST match=a*"),
        ("TOPIC CREATE x reason=“two words” by=„ann“", 'TOPIC CREATE x reason="two words" by="ann"'),
        ("TOPIC CREATE x reason=“a \\ b”", 'TOPIC CREATE x reason="a \\\\ b"'),
        ('TOPIC CREATE x reason="it is “new”\u00a0now"', 'TOPIC CREATE x reason="it is “new”\u00a0now"'),
        ("TOPIC CREATE größe", "TOPIC CREATE größe"),
        ("TOPIC CREATE x by=O’Neill", "TOPIC CREATE x by=O’Neill"),
    ],
)
def test_typographic_quotes_and_blanks(line: str, plain: str) -> None:
    assert plain_line(line) == plain


def test_a_legacy_code_page_is_named_and_not_guessed() -> None:
    good, bad = read("PING\nTOPIC CREATE größe".encode("cp1252"), 1000)
    assert plain_line(good) == "PING"
    with pytest.raises(ScriptError, match="byte 0xf6 is not UTF-8: save the file in UTF-8"):
        plain_line(bad)


def test_only_a_bounded_part_of_a_huge_line_is_kept() -> None:
    huge, following = read(b"x" * 9_000_000 + b"\nPING", 65_536)
    assert (65_536 < len(huge) < 200_000, following) == (True, "PING")
