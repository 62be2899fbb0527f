"""Converts the arguments of a line to the fields of its command and back, according to the command's declaration.

This also serves commands that did not come as lines. `read_options` reads `key=value` pairs from wherever they are, and
`check_command` refuses a command that no line could have.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from typing import TypeAlias, TypeVar

import msgspec

from yakt.errors import RefusedError
from yakt.line.arguments import KeysError
from yakt.line.common_options import ORIGIN_KEYS, PAGING, SHARED, keys_of, option_of
from yakt.line.connection_commands import ConnectionCommand
from yakt.line.declarations import COMMANDS
from yakt.line.mistaken_options import find_meant_option
from yakt.line.registry import WORD_SIZE_MAX, Argument, CommandSpec, FreeOptions, JointField, Option, find_similar
from yakt.line.words import KEY
from yakt.metadata.answers import Value
from yakt.metadata.printable import printable
from yakt.metadata.request import DEFAULT_OPTIONS, Options, Origin, Request

Declared: TypeAlias = Argument | Option | FreeOptions
GivenArgument: TypeAlias = tuple[Declared, str, Value]
"""An argument as a line has it: its declaration, its name or key, and its value."""

CommandT = TypeVar("CommandT", bound=msgspec.Struct)


class BadValueError(RefusedError):
    """The value of `key` cannot be read. `complaint` is the sentence without its subject, the key."""

    def __init__(self, key: str, complaint: str, hint: str) -> None:
        super().__init__("BAD_ARGUMENT", f"{key} {complaint}", hint=hint, details={"key": key})
        self.key, self.complaint = key, complaint


def _bad_argument(spec: CommandSpec, key: str, message: str) -> RefusedError:
    return RefusedError("BAD_ARGUMENT", message, hint=f"HELP {spec.name}", details={"key": key[:64]})


def _read_argument(spec: CommandSpec, declared: Declared, key: str, value: Value) -> object:
    """Convert a value from a line to the value of the command's field. Raises RefusedError (BAD_ARGUMENT)."""
    try:
        return declared.type.read(value)
    except ValueError as exc:
        raise BadValueError(key[:64], str(exc), f"HELP {spec.name}") from None


def _fields_of_value(declared: Argument | Option, read: object) -> Mapping[str, object]:
    """The fields of the command that a value fills."""
    if len(declared.fields) == 1:
        return {declared.fields[0]: read}
    return dict(zip(declared.fields, read, strict=True)) if declared.fields else {}  # type: ignore[call-overload]


# --- from a line to its command ---------------------------------------------------------------------------------------


def read_by_declaration(
    spec: CommandSpec, words: Sequence[Value], columns: Sequence[int], pairs: Mapping[str, Value], origin: Origin
) -> Request | ConnectionCommand:
    """The request of a line with these words after the command's name, and these `key=value` pairs.

    `columns` says where the words start. Raises RefusedError (BAD_ARGUMENT) for the first thing that is wrong.
    """
    fields = _read_words(spec, words, columns, has_pairs=bool(pairs))
    more, options, origin = read_options(spec, pairs, origin)
    fields.update(more)
    if spec.free is not None and spec.free.required and spec.free.field not in fields:
        raise _bad_argument(spec, "KEY", f"{spec.name} needs at least one KEY=VALUE")
    for option in spec.options:
        if option.required and option.key not in pairs:
            raise _bad_argument(spec, option.key, f"{spec.name} needs {option.key}=")
    command = _make_command(spec, fields)
    if spec.kind == "connection":
        return command  # type: ignore[return-value]  # what such a declaration makes
    return Request(command, origin, options)  # type: ignore[arg-type]  # what any other declaration makes


def _read_words(
    spec: CommandSpec, words: Sequence[Value], columns: Sequence[int], *, has_pairs: bool
) -> dict[str, object]:
    fields: dict[str, object] = {}
    for place, argument in enumerate(spec.arguments):
        if place >= len(words):
            if argument.required:
                raise _bad_argument(spec, argument.name, f"{spec.name} needs {argument.name}")
        elif argument.repeated:
            read = tuple(_read_argument(spec, argument, argument.name, word) for word in words[place:])
            return {**fields, argument.fields[0]: read}
        else:
            fields.update(_fields_of_value(argument, _read_argument(spec, argument, argument.name, words[place])))
    if len(words) > len(spec.arguments):
        raise _extra_word(spec, words[len(spec.arguments)], columns[len(spec.arguments)], has_pairs=has_pairs)
    return fields


def _extra_word(spec: CommandSpec, word: Value, column: int, *, has_pairs: bool) -> RefusedError:
    extra = (word if isinstance(word, str) else json.dumps(word))[:WORD_SIZE_MAX]
    option = find_similar(extra, keys_of(spec))
    if any(one.secret for one in spec.options):
        extra = ""  # the extra argument may be part of the secret
    return RefusedError(
        "BAD_ARGUMENT",
        f"{spec.name} has an extra argument{f', {printable(extra)}' if extra else ''}, in column {column}; "
        f"{'text with spaces needs quotes; ' if has_pairs else ''}usage: {spec.usage}",
        hint=f"{option}=" if option else f"HELP {spec.name}",
        details={"key": extra},
    )


def read_options(
    spec: CommandSpec, pairs: Mapping[str, Value], origin: Origin
) -> tuple[dict[str, object], Options, Origin]:
    """Convert `key=value` pairs to some of a command's fields, its options, and its origin.

    The keys are those that a line of the command takes: its own, and those that commands share. `origin` is what
    the connection already knows about the client. Raises RefusedError (BAD_ARGUMENT) for an unknown key and for a
    wrong value.
    """
    fields: dict[str, object] = {}
    options: dict[str, object] = {"timeout_ms": DEFAULT_OPTIONS.timeout_ms + spec.works_ms} if spec.works_ms else {}
    told: dict[str, object] = {}
    free: list[tuple[str, object]] = []
    for key, value in pairs.items():
        option = option_of(spec, key)
        if option is None:
            if spec.free is None or not key.startswith(spec.free.prefix) or len(key) == len(spec.free.prefix):
                raise _unknown_option(spec, key)
            free.append((key[len(spec.free.prefix) :], _read_argument(spec, spec.free, key, value)))
            continue
        read = _read_argument(spec, option, key, value)
        if option is not SHARED[spec.kind].get(key):
            fields.update(_fields_of_value(option, read))
            if option.waits and "timeout" not in pairs:
                assert isinstance(read, int)
                options["timeout_ms"] = DEFAULT_OPTIONS.timeout_ms + read
        elif key in ORIGIN_KEYS:
            told[option.fields[0]] = read
        else:
            options[option.fields[0]] = read
    if free:
        assert spec.free is not None
        fields[spec.free.field] = tuple(free)
    return (
        fields,
        msgspec.structs.replace(DEFAULT_OPTIONS, **options) if options else DEFAULT_OPTIONS,
        msgspec.structs.replace(origin, **told) if told else origin,
    )


def _unknown_option(spec: CommandSpec, key: str) -> RefusedError:
    details: dict[str, object] = {"key": key[:64]}
    meant = find_similar(key.lower(), keys_of(spec))
    if spec.kind == "write" and find_meant_option(key) == "check":
        meant = "check"
    if meant is None and spec.free is not None and spec.free.prefix and "." in key:
        meant = f"{spec.free.prefix}{key}"[: WORD_SIZE_MAX * 4]
    if meant is not None:
        details["did-you-mean"] = meant
    return RefusedError(
        "BAD_ARGUMENT", f"{spec.name} has no option {key[:64]}=", hint=f"HELP {spec.name}", details=details
    )


def _make_command(spec: CommandSpec, fields: Mapping[str, object]) -> msgspec.Struct:
    """The command with these fields, in the order of the line. Raises RefusedError (BAD_ARGUMENT)."""
    if spec.refuse is not None:
        try:
            spec.refuse(fields)
        except KeysError as exc:
            raise _bad_argument(spec, exc.key, str(exc)) from None
    given = {**spec.defaults, **fields}
    for joint in spec.joint:
        parts = {name: given.pop(name) for name in fields if name in joint.parts}
        if parts:
            given[joint.field] = joint.join(**parts)
    return spec.command(**given)


# --- from a command to its line ---------------------------------------------------------------------------------------


def arguments_of(command: msgspec.Struct) -> tuple[CommandSpec, list[GivenArgument]]:
    """The declaration whose line stands for a command, and the arguments of that line.

    Raises ValueError if no line stands for it.
    """
    for spec in COMMANDS.of(type(command)):
        fields = _fields_of(spec, command)
        given = list(_take_arguments(spec, fields))
        if not fields:
            return spec, given
    raise ValueError(f"no line stands for {command}")


@cache
def _declared_fields(spec: CommandSpec) -> tuple[tuple[str, object, JointField | None], ...]:
    """Return each field of a command with its default and, for a joint field, its parts."""
    joints = {joint.field: joint for joint in spec.joint}
    return tuple(
        (field.name, spec.defaults.get(field.name, field.default), joints.get(field.name))
        for field in msgspec.structs.fields(spec.command)
    )


@cache
def _options_by_field(spec: CommandSpec) -> Mapping[str, Option]:
    """The options of a command, each by the first field that it fills."""
    return {option.fields[0]: option for option in (*spec.options, *(PAGING.values() if spec.paged else ()))}


def _fields_of(spec: CommandSpec, command: msgspec.Struct) -> dict[str, object]:
    """The reverse of `_make_command`, without the fields that have their default."""
    fields: dict[str, object] = {}
    for name, default, joint in _declared_fields(spec):
        value = getattr(command, name)
        if value == default:
            continue
        if joint is None:
            fields[name] = value
            continue
        parts = joint.split(value)
        if joint.join(**parts) != value:
            raise ValueError(f"no line of {spec.name} stands for {command}")
        fields.update(parts)
    return fields


def _take_arguments(spec: CommandSpec, fields: dict[str, object]) -> Iterator[GivenArgument]:
    """Take the fields that arguments fill out of `fields`: the words first, then the pairs in the order of `fields`."""
    options = _options_by_field(spec)
    given: list[Argument | Option] = [*spec.arguments, *[options[field] for field in fields if field in options]]
    for declared in given:
        if not declared.fields or declared.fields[0] not in fields:
            continue
        name = declared.name if isinstance(declared, Argument) else declared.key
        values = tuple(fields.pop(field) for field in declared.fields)
        if isinstance(declared, Argument) and declared.repeated:
            assert isinstance(values[0], tuple)
            yield from ((declared, name, declared.type.write(value)) for value in values[0])
        else:
            yield declared, name, declared.type.write(values[0] if len(values) == 1 else values)
    if spec.free is not None:
        pairs = fields.pop(spec.free.field, ())
        assert isinstance(pairs, tuple)
        yield from ((spec.free, spec.free.prefix + key, spec.free.type.write(value)) for key, value in pairs)


def check_command(command: CommandT) -> CommandT:
    """The command with every argument as its type reads it, so that "9092" becomes 9092.

    Raises RefusedError (BAD_ARGUMENT, `key=` as in a line) for what a line of the command could not have.
    """
    spec, given = arguments_of(command)
    fields: dict[str, object] = {}
    free: list[tuple[str, object]] = []
    for declared, key, value in given:
        read = _read_argument(spec, declared, key, value)
        if isinstance(declared, FreeOptions):
            if not KEY.fullmatch(key) or option_of(spec, key) is not None:
                raise _bad_argument(spec, key, f"{printable(key[:64])} is not a key that can be set")
            free.append((key[len(declared.prefix) :], read))
        elif isinstance(declared, Argument) and declared.repeated:
            so_far = fields.get(declared.fields[0], ())
            assert isinstance(so_far, tuple)
            fields[declared.fields[0]] = (*so_far, read)
        else:
            fields.update(_fields_of_value(declared, read))
    if spec.free is not None:
        if len(dict(free)) < len(free):
            raise _bad_argument(spec, "KEY", "a key is given twice")
        if spec.free.required and not free:
            raise _bad_argument(spec, "KEY", f"{spec.name} needs at least one KEY=VALUE")
        fields[spec.free.field] = tuple(free)
    checked = _make_command(spec, fields)
    assert isinstance(checked, type(command))
    return checked
