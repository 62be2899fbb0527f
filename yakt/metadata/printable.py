"""Escapes characters in text from users that must not reach a protocol line, a log or a terminal."""

import json
import re

from yakt.quoting import UNPRINTABLE

_UNFIT = re.compile(f"[{UNPRINTABLE}]")


def printable(text: str) -> str:
    """Escape control characters and invisible characters as JSON does: a newline becomes `\\n`.

    The result is a single line in which nothing controls a terminal or reverses the words around it. Letters, spaces
    and emoji of all languages stay as they are. JSON text keeps its meaning.
    """
    if text.isprintable():
        return text
    return _UNFIT.sub(lambda found: json.dumps(found.group())[1:-1], text)


_PLAIN_WORD = re.compile(r"[A-Za-z0-9_@%+=:,./*-]+")


def as_word(text: str) -> str:
    """A user's text as one value in a command that a hint offers: in quotes, unless it is plain."""
    return text if _PLAIN_WORD.fullmatch(text) else printable(json.dumps(text, ensure_ascii=False))
