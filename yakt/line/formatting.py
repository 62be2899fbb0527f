"""Formats commands as lines: the reverse of `grammar.parse`, from the same declarations.

A follower formats each write that it forwards. So a function is generated for each command, as in `compiled`, unless
its fields are made of several arguments. The generated function leaves unusual cases to `binding.arguments_of`.
"""

import json
from collections.abc import Callable
from functools import cache
from typing import Any

import msgspec

from yakt.line.binding import arguments_of
from yakt.line.common_options import ORIGIN_KEYS, SHARED, TIMEOUT_MS_MAX
from yakt.line.declarations import COMMANDS
from yakt.line.registry import Argument, CommandSpec, Kind, Option
from yakt.line.words import BARE, KEYED
from yakt.metadata.answers import Value
from yakt.metadata.request import DEFAULT_OPTIONS, NO_ORIGIN, Request
from yakt.wire.generated import run_source

_BARE_ASCII = bytes(byte if byte < 0x80 and BARE.fullmatch(chr(byte)) else ord("x") for byte in range(256))
"""Translates a text to itself if it is ASCII and needs no quotes."""


def format_request(request: Request) -> bytes:
    """The line that `grammar.parse` reads as an equal request, without tag and LF.

    Client name and address of the origin are not part of a line. Raises ValueError if no line stands for the command.
    """
    write, origin = _writer(type(request.command)), request.origin
    has_origin_options = origin.request or origin.by or origin.reason or origin.override_policy
    has_common_options = request.options != DEFAULT_OPTIONS or has_origin_options
    if write is not None and (line := write(request.command)) is not None:
        if has_common_options:
            line = " ".join([line, *_common_options(COMMANDS.of(type(request.command))[0], request)])
        return line.encode()
    return format_by_declaration(request)


def format_by_declaration(request: Request) -> bytes:
    """As `format_request`, without generated code."""
    spec, given = arguments_of(request.command)
    words = [spec.name]
    for declared, key, value in given:
        words.append(_format_word(value) if isinstance(declared, Argument) else f"{key}={_format_value(value)}")
    words += _common_options(spec, request)
    return " ".join(words).encode()


@cache
def _writer(command: type[msgspec.Struct]) -> Callable[[Any], str | None] | None:
    """The function that writes a command as its first declaration says, without the common options.

    The function returns None for a command with a field that this declaration cannot express. There is no such
    function if the declaration has joint fields or repeated words, or changes the default of `timeout=`.
    """
    spec = next(iter(COMMANDS.of(command)), None)
    if spec is None or spec.joint or spec.works_ms or any(option.waits for option in spec.options):
        return None
    declared: list[Argument | Option] = [*spec.arguments, *spec.options]
    if any(len(one.fields) != 1 for one in declared) or any(one.repeated for one in spec.arguments):
        return None
    fields = {field.name: spec.defaults.get(field.name, field.default) for field in msgspec.structs.fields(command)}
    by_field = {one.fields[0]: one for one in declared}
    names: dict[str, Any] = {"format_word": _format_word, "format_value": _format_value}
    source = ["def write(command):", f"    line = {spec.name!r}"]
    last = [] if spec.free is None else [spec.free.field]
    first = [one.fields[0] for one in spec.arguments]
    for field in (*first, *(field for field in fields if field not in first + last), *last):
        names[f"default_{field}"] = fields[field]
        source.append(f"    if (value := command.{field}) != default_{field}:")
        if (one := by_field.get(field)) is not None:
            names[f"write_{field}"] = one.type.write
            key, function = (" ", "format_word") if isinstance(one, Argument) else (f" {one.key}=", "format_value")
            source.append(f"        line += {key!r} + {function}(write_{field}(value))")
        elif spec.free is not None and field == spec.free.field:
            names["write_free"] = spec.free.type.write
            pair = f"{' ' + spec.free.prefix!r} + key + '=' + format_value(write_free(one))"
            source.append(f"        for key, one in value: line += {pair}")
        else:
            source.append("        return None")
    run_source("\n".join([*source, "    return line"]), f"writer of {spec.name}", names)
    write: Callable[[Any], str | None] = names["write"]
    return write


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
    """Format the value after `key=`. The result is never longer than the client's form, so the line stays within its
    limit.
    """
    if isinstance(value, str):
        is_bare_ascii = value.isascii() and (encoded := value.encode()).translate(_BARE_ASCII) == encoded
        if is_bare_ascii or BARE.fullmatch(value):
            return value
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


def _format_word(value: Value) -> str:
    if value == "" or (isinstance(value, str) and "=" in value and KEYED.match(value)):
        return json.dumps(value, ensure_ascii=False)
    return _format_value(value)
