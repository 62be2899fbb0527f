"""Escapes characters in text from users that must not reach a protocol line, a log or a terminal."""

import json
import re

_UNFIT = re.compile(
    "["
    "\x00-\x1f\x7f-\x9f"  # control characters: they end lines, move cursors and start escape sequences
    "\u00ad\u061c\u180e\u200b\u200e\u200f"  # invisible characters, and marks that turn the writing direction
    "\u2028-\u202e\u2060-\u206f"  # line and paragraph separators, embeddings, overrides and isolates
    "\ufeff\ufff0-\uffff\ud800-\udfff\U000e0000-\U000e0fff"  # byte order marks, halves of pairs, invisible tags
    "]"
)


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
