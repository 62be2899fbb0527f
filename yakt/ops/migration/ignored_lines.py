"""Finds the lines of a server's properties that Kafka ignores, because a name has an invisible character. Pure.

Editors and web pages put such characters before a name, or between the name and its value. Java skips only spaces, tabs
and form feeds, so any other character becomes part of the name.
"""

import re
import unicodedata
from contextlib import suppress

from yakt.ops.garbled_properties import is_unnamed, logical_lines, parse_without_stray_secrets
from yakt.storage.properties import parse

_BLANKS_OF_JAVA = " \t\f\n"
_SPACES = ("Zs", "Zl", "Zp")
_WITHOUT_WIDTH = ("Cf", "Cc")
"""Like `_SPACES`, these are categories of Unicode."""


def split_off_ignored_lines(text: str) -> tuple[str, list[str]]:
    """The text with empty lines in place of the ignored ones, and a warning for each setting among those.

    `text` is the file as Java has decoded it. Raises ValueError if Java cannot parse it.
    """
    kept = []
    warnings = []
    for number, line in logical_lines(text):
        name = next(iter(parse(line)), "")
        characters = dict.fromkeys(filter(_is_invisible, _as_in_editor(name)))
        if not characters:
            kept.append(line)
            continue

        kept.append("\n" * line.count("\n"))  # Other messages name lines by their numbers.
        for meant in parse_without_stray_secrets(_as_it_looks(line)):
            which = f"line {number}" if is_unnamed(meant) else f"line {number} ({meant})"
            warnings.append(
                f"Kafka ignores {which} of the properties because of {' and '.join(map(_name_of, characters))}, so the "
                "migration ignores it too: delete that line. If you delete only the character, the line takes effect"
            )
    return "".join(kept), warnings


def _as_in_editor(text: str) -> str:
    """Java has decoded the bytes as ISO-8859-1, but most editors save UTF-8."""
    with suppress(UnicodeError):
        return text.encode("latin-1").decode()
    return text


def _as_it_looks(line: str) -> str:
    """The line with ordinary spaces, and without the characters that have no width."""
    # A name and its value may have been saved in different encodings, so each word is decoded by itself.
    line = re.sub(r"[^ =:]+", lambda word: _as_in_editor(word[0]), line)
    visible = {
        character: " " if unicodedata.category(character) in _SPACES else ""
        for character in filter(_is_invisible, line)
    }
    return line.translate(str.maketrans(visible))


def _is_invisible(character: str) -> bool:
    return character not in _BLANKS_OF_JAVA and unicodedata.category(character) in (*_SPACES, *_WITHOUT_WIDTH)


def _name_of(character: str) -> str:
    name = "byte order mark" if character == "\ufeff" else unicodedata.name(character, "control character").lower()
    return f"the character U+{ord(character):04X} ({name})"
