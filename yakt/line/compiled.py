"""Generates a parser function for each command declaration, as source text that is compiled on first use.

A compiled function takes a line that has been split into words, and returns the request. Each command has two: one
for lines that can simply be split at spaces, which most can, and one for all others. They produce no error messages
and check as little as possible. For any invalid input they raise one of `UNUSUAL`; `grammar` then parses the same
line again directly from the declaration, which reports what is wrong.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Any, TypeAlias

import msgspec

from yakt.errors import RefusedError
from yakt.line.arguments import NAMED_KINDS, ArgumentType, Boolean, Choice, EntityName, Integer, Text
from yakt.line.common_options import PAGING, SHARED
from yakt.line.connection_commands import ConnectionCommand
from yakt.line.registry import Argument, CommandSpec, FreeOptions, Option
from yakt.line.words import KEY, LINE_SIZE_MAX
from yakt.metadata.answers import Value
from yakt.metadata.entities import Entity
from yakt.metadata.request import DEFAULT_OPTIONS, Options, Origin, Request
from yakt.wire.generated import run_source

LineReader: TypeAlias = Callable[[Sequence[Value], Iterable[tuple[str, Value]], Origin], "Request | ConnectionCommand"]
"""`read(words, pairs, origin)`: called with as many words as the command may have, those of its name first."""
PlainReader: TypeAlias = Callable[[Sequence[str], Origin], "Request | ConnectionCommand"]
"""`read(items, origin)`: called with the words and then the pairs, `key=value`, of a line with no list and no quote."""

UNUSUAL = (AttributeError, LookupError, TypeError, ValueError, RecursionError, msgspec.DecodeError, RefusedError)


@cache
def line_reader(spec: CommandSpec) -> LineReader:
    """The compiled function for any line of this command."""
    reader: LineReader = _LineReaderSource(spec, is_plain=False).compile()
    return reader


@cache
def plain_reader(spec: CommandSpec) -> PlainReader | None:
    """The compiled function for plain lines of this command; None if they may have different numbers of words."""
    if any(not one.required or one.repeated or accepts(one.type, "") for one in spec.arguments):
        return None
    reader: PlainReader = _LineReaderSource(spec, is_plain=True).compile()
    return reader


def accepts(kind: ArgumentType, value: str) -> bool:
    """Whether an argument of this type can have this value."""
    try:
        kind.read(value)
    except ValueError:
        return False
    return True


class _LineReaderSource:
    """The source lines of one generated function, and the objects that they refer to.

    Each field of the command has a local variable, `of_…`, which is None until an argument gives it a value. The parts
    of a joint field are in a dictionary instead, in the order of the line; `common_…` are the options that commands
    share.
    """

    def __init__(self, spec: CommandSpec, *, is_plain: bool) -> None:
        self.spec = spec
        self.is_plain = is_plain
        self.options = (*spec.options, *(PAGING.values() if spec.paged else ()))
        self.shared = {key: option for key, option in SHARED[spec.kind].items() if spec.option(key) is None}
        self.joint_of = {part: joint.field for joint in spec.joint for part in joint.parts}
        filled = [field for declared in (*spec.arguments, *self.options) for field in declared.fields]
        if spec.free is not None:
            filled.append(spec.free.field)
        self.fields = [field for field in filled if field not in self.joint_of]
        self.names: dict[str, Any] = {"is_key": KEY.fullmatch, "Entity": Entity}
        self.lines: list[str] = []

    def compile(self) -> Any:
        self._line(0, "def read(words, origin):" if self.is_plain else "def read(words, pairs, origin):")
        for joint in self.spec.joint:
            self._line(1, f"parts_of_{joint.field} = {{}}")
        self._set_to_none(1, [f"of_{field}" for field in self.fields])
        if self.spec.free is not None:
            self._line(1, "free = []")
        self._read_words()
        self._read_pairs()
        self._check_fields()
        self._return()
        run_source("\n".join(self.lines), f"reader of {self.spec.name}", self.names)
        return self.names["read"]

    # --- text -----------------------------------------------------------------------------------------------------

    def _line(self, indent: int, text: str) -> None:
        self.lines.append("    " * indent + text)

    def _set_to_none(self, indent: int, names: Sequence[str]) -> None:
        if names:
            self._line(indent, " = ".join((*names, "None")))

    def _name(self, stem: str, value: object) -> str:
        """Return a unique name by which the generated code can refer to an object."""
        name = f"{stem}{len(self.names)}"
        self.names[name] = value
        return name

    def _place(self, field: str) -> str:
        """Return the expression in which the generated code stores the value of a field."""
        return f"parts_of_{self.joint_of[field]}[{field!r}]" if field in self.joint_of else f"of_{field}"

    def _is_missing(self, option: Option) -> str:
        """Return an expression that is true if this option has not been given yet."""
        field = option.fields[0]
        return f"{field!r} not in parts_of_{self.joint_of[field]}" if field in self.joint_of else f"of_{field} is None"

    def _read(self, indent: int, declared: Argument | Option, value: str) -> None:
        """Read a value into the fields that it fills."""
        places = "".join(f"{self._place(field)}, " for field in declared.fields)
        target = f"{places} = " if len(declared.fields) > 1 else f"{places[:-2]} = " if places else ""
        self._line(indent, target + self._expression(declared.type, value))

    def _expression(self, kind: ArgumentType, value: str) -> str:
        """Return an expression equivalent to `kind.read(value)`, which avoids the call for typical values of common
        types.
        """
        read = f"{self._name('read', kind.read)}({value})"
        match kind:
            case Text(low=low, high=high):
                if not low and high >= LINE_SIZE_MAX:  # no text is longer than its line
                    return f"{value} if {value}.isascii() else {read}"
                size = f"{low} <= len({value}) <= {high}" if low else f"len({value}) <= {high}"
                return f"{value} if {value}.isascii() and {size} else {read}"
            case Boolean():
                return f"True if {value} == 'true' else False if {value} == 'false' else {read}"
            case Choice(choices=choices, numbers=None):
                return f"{value} if {value} in {self._name('choices', frozenset(choices))} else {read}"
            case Integer(low=low, high=high):
                is_usual = f"{value}.isdecimal() and {value}.isascii() and len({value}) < 19"
                return f"number if {is_usual} and {low} <= (number := int({value})) <= {high} else {read}"
            case EntityName():
                kinds = self._name("kinds", NAMED_KINDS)
                is_usual = f"(split := {value}.partition('/'))[0] in {kinds} and split[2]"
                return f"Entity(split[0], split[2]) if {is_usual} else {read}"
        return read

    # --- the parts of the function --------------------------------------------------------------------------------

    def _read_words(self) -> None:
        arguments = self.spec.arguments
        first = len(self.spec.words)
        for place, argument in enumerate(arguments, first):
            if self.is_plain and (accepts(argument.type, "a=b") or accepts(argument.type, "a=b:0")):
                self._line(1, f"if '=' in words[{place}]: raise ValueError")  # the word may be a pair
            indent = 1
            if not argument.required:
                self._line(1, f"if len(words) > {place}:")
                indent = 2
            if argument.repeated:
                one = self._expression(argument.type, "word")
                self._line(indent, f"{self._place(argument.fields[0])} = tuple([{one} for word in words[{place}:]])")
            else:
                self._read(indent, argument, f"words[{place}]")

    def _read_pairs(self) -> None:
        """A loop over the pairs, in which a test for each known key leads to its reader."""
        self._line(1, "is_common = False")
        if self.is_plain:
            self._line(1, f"for pair in words[{len(self.spec.words) + len(self.spec.arguments)}:]:")
            self._line(2, "key, equals, value = pair.partition('=')")
            self._line(2, "if not equals: raise ValueError")
        else:
            self._line(1, "for key, value in pairs:")
        free = self.spec.free
        if free is not None:
            self._line(2, f"if key in {self._name('known', free.known - self.shared.keys())}:")
            self._read_free(free)
        for option in self.options:
            self._line(2, f"if key == {option.key!r} and {self._is_missing(option)}:")
            self._read(3, option, "value")
            self._line(3, "continue")
        if self.shared:
            self._line(2, f"if key in {self._name('shared', frozenset(self.shared))}:")
            self._read_common()
        if free is not None:
            taken = self._name(
                "taken", frozenset((*self.shared, *(option.key for option in self.options), free.prefix))
            )
            self._line(2, f"if is_key(key) and key.startswith({free.prefix!r}) and key not in {taken}:")
            self._read_free(free)
        self._line(2, "raise ValueError")

    def _read_free(self, free: FreeOptions) -> None:
        key = f"key[{len(free.prefix)}:]" if free.prefix else "key"
        self._line(3, f"free.append(({key}, {self._expression(free.type, 'value')}))")
        self._line(3, "continue")

    def _read_common(self) -> None:
        self._line(3, "if not is_common:")
        self._line(4, "is_common = True")
        self._set_to_none(4, [f"common_{option.fields[0]}" for option in self.shared.values()])
        for key, option in self.shared.items():
            self._line(3, f"if key == {key!r} and common_{option.fields[0]} is None:")
            self._line(4, f"common_{option.fields[0]} = {self._expression(option.type, 'value')}")
            self._line(4, "continue")

    def _check_fields(self) -> None:
        """Generate the checks for missing or conflicting arguments."""
        for option in self.options:
            if option.required:
                self._line(1, f"if {self._is_missing(option)}: raise ValueError")
        free = self.spec.free
        if free is not None:
            self._line(1, "if len(free) > 1 and len(dict(free)) < len(free): raise ValueError")
            self._line(1, f"if free: {self._place(free.field)} = tuple(free)")
            if free.required:
                self._line(1, "else: raise ValueError")
        if self.spec.refuse is not None:
            fields = "".join(f"({field!r}, of_{field}), " for field in self.fields)
            self._line(1, f"given = {{name: value for name, value in ({fields}) if value is not None}}")
            for joint in self.spec.joint:
                self._line(1, f"given.update(parts_of_{joint.field})")
            self._line(1, f"{self._name('refuse', self.spec.refuse)}(given)")

    def _return(self) -> None:
        values = []
        for joint in self.spec.joint:
            join = self._name("join", joint.join)
            self._line(1, f"of_{joint.field} = {join}(**parts_of_{joint.field}) if parts_of_{joint.field} else None")
        filled = {*self.fields, *(joint.field for joint in self.spec.joint)}
        for field in msgspec.structs.fields(self.spec.command):
            default = self.spec.defaults.get(field.name, field.default)
            if field.name not in filled:
                values.append(self._name("default", default))
            elif default is None or default is msgspec.NODEFAULT:
                values.append(f"of_{field.name}")
            else:
                values.append(f"{self._name('default', default)} if of_{field.name} is None else of_{field.name}")
        command = f"{self._name('command', self.spec.command)}({', '.join(values)})"
        if self.spec.kind == "connection":
            self._line(1, f"return {command}")
            return
        self._common_options()
        self._line(1, f"return {self._name('request', Request)}({command}, origin, options)")

    def _common_options(self) -> None:
        for option in self.options:
            if option.waits:
                self._line(1, f"if of_{option.fields[0]} is not None:")
                self._add_to_default_timeout(2, f"of_{option.fields[0]}")
        if self.spec.works_ms:
            self._add_to_default_timeout(1, str(self.spec.works_ms))
        self._line(1, f"options = {self._name('options', DEFAULT_OPTIONS)}")
        self._line(1, "if is_common:")
        defaults = {field.name: repr(field.default) for field in msgspec.structs.fields(Options)}
        defaults["timeout_ms"] = self._name("timeout", DEFAULT_OPTIONS.timeout_ms)  # Its type marks it as the default.
        self._replace("options", Options, defaults)
        self._replace("origin", Origin, {field: f"origin.{field}" for field in Origin.__struct_fields__})

    def _add_to_default_timeout(self, indent: int, more_ms: str) -> None:
        self._line(indent, "if not is_common:")
        self._line(indent + 1, "is_common = True")
        self._set_to_none(indent + 1, [f"common_{option.fields[0]}" for option in self.shared.values()])
        timeout = f"{DEFAULT_OPTIONS.timeout_ms} + {more_ms}"
        self._line(indent, f"if common_timeout_ms is None: common_timeout_ms = {timeout}")

    def _replace(self, target: str, kind: type[msgspec.Struct], defaults: Mapping[str, str]) -> None:
        """Make a struct of the common options that were given, and of defaults for the others."""
        given = {option.fields[0] for option in self.shared.values()}
        if not given.isdisjoint(defaults):
            values = [
                f"{default} if common_{name} is None else common_{name}" if name in given else default
                for name, default in defaults.items()
            ]
            self._line(2, f"{target} = {self._name('kind', kind)}({', '.join(values)})")
