"""Formats request lines for clients. Imports only the standard library, so that a one-shot client starts quickly."""

import json
import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import UTC, datetime
from typing import TypeAlias

from yakt.metadata.printable import printable

Argument: TypeAlias = "str | int | float | bool | datetime | Sequence[Argument] | Mapping[str, Argument] | None"

_KEYED = re.compile(r"[A-Za-z][A-Za-z0-9._-]*=")
_BARE = re.compile(r'[^\s\x00-\x20"{}\[\]\x7f-\x9f@#][^\s\x00-\x20"{}\[\]\x7f-\x9f]*')
_FLAG = re.compile(r"[-\u2010-\u2015\u2212][^0-9]")
DRY_RUN_NAMES = ("dry-run", "dry", "validate-only", "validate", "check-only", "noop", "preview", "simulate", "what-if")
"""What other programs call `check`."""


def looks_like_flag(word: str) -> bool:
    """Whether a word starts with a dash, and is not a negative number. Word processors turn `--` into other dashes."""
    return _FLAG.match(word) is not None


def looks_like_option(word: str) -> bool:
    """Whether a word would be read as `key=value`, or refused as a flag, unless it is quoted."""
    return _KEYED.match(word) is not None or looks_like_flag(word)


def format_line(command: str, words: Iterable[Argument] = (), pairs: Iterable[tuple[str, Argument]] = ()) -> str:
    """The line for a command, in which no word, key or value can end the line or add to it.

    Values are quoted where they must be. Keys cannot be, so a wrong one raises RefusedError BAD_ARGUMENT.
    """
    items = [command, *map(_format_word, words)]
    for key, value in pairs:
        if not _KEYED.fullmatch(f"{key}="):
            from yakt.errors import RefusedError

            raise RefusedError(
                "BAD_ARGUMENT",
                f"{json.dumps(key[:64])} cannot be a key; nothing was sent",
                hint="a key starts with a letter, and has only letters, digits and . _ -",
                details={"key": key[:64]},
            )
        items.append(f"{key}={format_argument(value)}")
    return " ".join(items)


def _format_word(word: Argument) -> str:
    """An argument by position. One that looks like an option, such as `CN=app`, is quoted."""
    if isinstance(word, str) and looks_like_option(word):
        return _quote(word)
    return format_argument(word)


def _quote(text: str) -> str:
    return printable(json.dumps(text, ensure_ascii=False))


def format_argument(value: Argument) -> str:
    """A value as a request takes it: text bare where it can be, `none` nothing, lists and objects as JSON."""
    match value:
        case bool():
            return "true" if value else "false"
        case int():
            return str(value)
        case float():
            from decimal import Decimal

            return f"{Decimal(repr(value)):f}"  # A request has no exponents.
        case str():
            return value if _BARE.fullmatch(value) else _quote(value)
        case datetime():  # one without a zone is local time, as everywhere in Python
            return value.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        case None:
            return ""
        case _:
            return json.dumps(value, separators=(",", ":"))


def line_of_arguments(arguments: Sequence[str]) -> str:
    """The line that a shell's arguments stand for: each is one word or `key=value`, quoted where it must be.

    What is JSON already (`assignment=[[1,2]]`) stays as it is, so a line may be given as its own words.
    """
    return " ".join(_item(argument) for argument in arguments)


def _item(argument: str) -> str:
    keyed = _KEYED.match(argument)
    key = keyed.group() if keyed else ""
    value = argument[len(key) :]
    if keyed and not value:
        return key
    if value[:1] in ('"', "[", "{") and _is_json(value):
        return argument
    if not keyed and _KEYED.match(value):
        return json.dumps(value)
    return key + format_argument(value)


def _is_json(text: str) -> bool:
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return "\n" not in text
