"""Replaces the typographic quotes and spaces that word processors, web pages and chat programs insert. Pure."""

import json
import re

_BLANKS = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u3000"
_INVISIBLE = "\u200b\u2060\ufeff"
_ANY = re.compile(f"[“”„‟{_BLANKS}{_INVISIBLE}]")
_TYPOGRAPHIC = re.compile(
    r'"(?:[^"\\]|\\.)*"?'  # a value in straight quotes stays as it is
    r"|(?<![^\s=])[“”„‟](?P<quoted>[^“”„‟]*)[“”‟](?!\S)"
    rf"|(?P<blank>[{_BLANKS}])|(?P<invisible>[{_INVISIBLE}])"
)


def with_plain_characters(line: str) -> str:
    """The line with straight quotes around its values, and plain spaces between its words."""
    return _TYPOGRAPHIC.sub(_plain, line) if _ANY.search(line) else line


def _plain(found: re.Match[str]) -> str:
    match found.lastgroup:
        case "quoted":
            return json.dumps(found["quoted"], ensure_ascii=False)
        case "blank":
            return " "
        case "invisible":
            return ""
        case _:
            return found.group()
