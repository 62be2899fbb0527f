"""Reads the arguments of `yakt` that stand for a line of the protocol.

The grammar takes a tenth of a second to import, so it is used only if the words may need translation.
"""

import json
import re
import sys
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from yakt.client.connection_options import CONNECTION_OPTIONS, FORMAT_OPTIONS
from yakt.line.requests import DRY_RUN_NAMES, line_of_arguments, looks_like_flag

PASSWORD = "password="
"""Without a value, the password is asked for."""
_MAY_HAVE_UNIT = ("timeout", "wait", "session", "at", "since")
_MAY_BE_PLAIN_LIST = ("brokers", "replicas", "isr", "assignment")
"""The options whose values `typed_values` converts. A test compares both lists with the declarations."""


class TypedCommand(NamedTuple):
    """The line to send, and the options of the program itself. `options` has the values by flag, as in `--server`."""

    line: str
    options: Mapping[str, str]
    as_json: bool = False
    is_raw: bool = False


def read_command(words: Sequence[str], more: Mapping[str, str] | None = None) -> TypedCommand:
    """Translate flags, units and lists, and ask for a password if the line needs one. Raises ValueError.

    `more` has additional flags of the program, each with a description of the value that it needs.
    """
    items, options = split_options(words, more)
    if needs_translation(items):
        from yakt.client.translation import translate_words

        items = translate_words(items)
    if not items:
        raise ValueError("a command is missing; yakt help lists them")
    items = [f"{PASSWORD}{json.dumps(_read_password())}" if item == PASSWORD else item for item in items]
    valued = {flag: value for flag, value in options.items() if flag not in FORMAT_OPTIONS}
    return TypedCommand(line_of_arguments(items), valued, "--json" in options, "--raw" in options)


def split_options(words: Sequence[str], more: Mapping[str, str] | None = None) -> tuple[list[str], dict[str, str]]:
    """Separate the words of the command from the options of the program. Raises ValueError."""
    needs = {flag: option.needs for flag, option in CONNECTION_OPTIONS.items()} | dict(more or {})
    items: list[str] = []
    options: dict[str, str] = {}
    rest = iter(words)
    for word in rest:
        flag, equals, value = word.partition("=")
        if flag in FORMAT_OPTIONS:
            if equals:
                raise ValueError(f"{flag} takes no value")
            options[flag] = ""
        elif flag in needs:
            options[flag] = value = value if equals else next(rest, "")
            if not value or (not equals and value.startswith(("--", "check="))):
                raise ValueError(f"{flag} needs {needs[flag]}")
        elif word == "--":
            items += [word, *rest]
        else:
            items.append(word)
    try:
        "".join(items).encode()
    except UnicodeEncodeError:
        raise ValueError("the command is not valid UTF-8: check the encoding of your terminal or script") from None
    return items, options


def needs_translation(items: Sequence[str]) -> bool:
    """Whether the words may have a flag, a unit, a relative time or a plain list. This errs only towards True."""
    if len(items) > 1 and items[1].lower() == "describe":
        return True
    is_config = bool(items) and items[0].lower() == "config"
    for place, item in enumerate(items):
        key, equals, value = item.partition("=")
        if item.startswith("-") or looks_like_flag(item) or (key in _MAY_BE_PLAIN_LIST and not value.startswith("[")):
            return True
        if is_config and place > 2 and (key.lower().replace(".", "-") in DRY_RUN_NAMES or not (equals or "." in key)):
            return True  # perhaps a mistyped dry run
        may_have_unit = key in _MAY_HAVE_UNIT or key.endswith((".ms", ".bytes")) or items[0].lower() == "diff"
        if may_have_unit and re.match(r'"?(now|-?[0-9][0-9.,]* ?[A-Za-z])', value if equals else item):
            return True
    return False


def _read_password() -> str:
    """Prompt for the password, or read it from standard input, to keep it out of shell history and process lists."""
    if sys.stdin.isatty():
        import getpass

        return getpass.getpass("password: ")
    return sys.stdin.readline().removeprefix("\ufeff").rstrip("\r\n")
