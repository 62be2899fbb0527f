"""Commands as lines: the reverse of `grammar.parse`, from the same declarations."""

import json
from functools import cache
from typing import Any

from yakt.line.binding import arguments_of
from yakt.line.common_options import ORIGIN_KEYS, SHARED, TIMEOUT_MS_MAX
from yakt.line.registry import Argument, CommandSpec, Kind, Option
from yakt.line.words import BARE, KEYED
from yakt.metadata.answers import Value
from yakt.metadata.request import DEFAULT_OPTIONS, NO_ORIGIN, Request


def format_request(request: Request) -> bytes:
    """The line that `grammar.parse` reads as an equal request, without tag and LF.

    Client name and address of the origin are not part of a line. Raises ValueError if no line stands for the command.
    """
    spec, given = arguments_of(request.command)
    words = [spec.name]
    for declared, key, value in given:
        words.append(_format_word(value) if isinstance(declared, Argument) else f"{key}={_format_value(value)}")
    words += _common_options(spec, request)
    return " ".join(words).encode()


@cache
def _shared_options(kind: Kind) -> tuple[tuple[Option, bool, Any], ...]:
    """Each option that commands of this kind share, whether it belongs to the origin, and its default."""
    return tuple(
        (option, key in ORIGIN_KEYS, getattr(NO_ORIGIN if key in ORIGIN_KEYS else DEFAULT_OPTIONS, option.fields[0]))
        for key, option in SHARED[kind].items()
    )


def _common_options(spec: CommandSpec, request: Request) -> list[str]:
    words = []
    for option, is_origin, default in _shared_options(spec.kind):
        value = getattr(request.origin if is_origin else request.options, option.fields[0])
        if option.key == "timeout":  # a time to wait for something is added where timeout= is left out
            waits_ms = sum(getattr(request.command, own.fields[0]) for own in spec.options if own.waits)
            if value != default + waits_ms + spec.works_ms:
                words.append(f"timeout={min(value, TIMEOUT_MS_MAX)}")
        elif value != default:
            words.append(f"{option.key}={_format_value(option.type.write(value))}")
    return words


def _format_value(value: Value) -> str:
    """What stands after `key=`. No longer than a client may have written it, so that a line never grows too long."""
    if isinstance(value, str) and (not value or BARE.fullmatch(value)):
        return value
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _format_word(value: Value) -> str:
    if value == "" or (isinstance(value, str) and KEYED.match(value)):
        return json.dumps(value, ensure_ascii=False)
    return _format_value(value)
