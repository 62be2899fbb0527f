"""Generates the source text of functions that decode (see `yakt.wire.codegen`)."""

import struct
from collections.abc import Callable, Sequence
from enum import EnumMeta
from typing import Any, TypeVar

from yakt.batch import Tags
from yakt.wire import interpreter
from yakt.wire.codegen import FEW, FunctionSource, begin_again
from yakt.wire.schema import STRING_SIZE_MAX, UUID, Array, Bytes, Field, Fixed, Mapped, Nullable, String, Struct, Type
from yakt.wire.varint import read_uvarint

T = TypeVar("T")


def reader(
    declared: Struct[T], version: int, flexible: bool, elements_max: int | None = None
) -> Callable[[bytes, int, int], tuple[T, int]]:
    """Compile `(data, position, end) -> (value, position after it)`. The function raises CodecError."""
    text = _ReaderSource(version, flexible, None if elements_max is None else interpreter.ElementLimit(elements_max))
    text.begin()
    text.line(f"value = {text.struct(declared, ends=True)}")
    text.line("if p > end: raise ValueError")
    function: Callable[[bytes, int, int], tuple[T, int]] = text.compile(
        f"read_{declared.cls.__name__}",
        "data, p, end",
        "return value, p",
        fallback="return interpret(data, start, end)",
        interpret=lambda data, position, end: interpreter.read(
            declared, data, position, end, version, flexible, elements_max
        ),
    )
    return function


class _ReaderSource(FunctionSource):
    """The source text of a function that decodes. `data`, `end` and the position `p` are its local variables."""

    def __init__(self, version: int, flexible: bool, element_limit: interpreter.ElementLimit | None) -> None:
        super().__init__(
            version,
            flexible,
            {
                "unpack_from": struct.unpack_from,
                "read_uvarint": read_uvarint,
                "read_tags": _read_tags,
                "read_uuids": _read_uuids,
                "cut_tags": _cut_tags,
                "known_tags": _SECTIONS.get,
                "read_last_tags": _read_last_tags,
            },
        )
        self.element_limit = element_limit
        if element_limit is not None:
            self.names["allowance"], self.names["spend"] = element_limit, element_limit.spend
        self.packed: list[tuple[Fixed, str]] = []
        self.mapped: list[str] = []
        """Lines that convert fields of fixed size after these are unpacked."""

    def begin(self) -> None:
        """Start to count elements for a new value."""
        if self.element_limit is not None:
            self.line("allowance.begin()")

    def spend(self, count: str) -> None:
        """Count elements or tagged fields, whose number is the value of this expression."""
        if self.element_limit is not None:
            self.line(f"spend({count})")

    def struct(self, declared: Struct[Any], *, ends: bool = False) -> str:
        """Generate code that reads all fields. Returns the expression that creates the value.

        `ends`: the value ends at `end`, so its tagged fields may be found in `_SECTIONS`.
        """
        values: dict[str, str] = {}
        tagged: list[tuple[int, Field, str]] = []
        for one in declared.fields:
            if not one.is_in(self.version):
                values[one.name] = self.name("default", one.default)
            elif one.tag is None:
                values[one.name] = self.value(one.type)
            else:
                values[one.name] = self.name("tagged")
                tagged.append((one.tag, one, values[one.name]))
        self.flush()
        if declared.keeps_tags:
            values["tags"] = self.name("tags")
            self.line(f"{values['tags']} = ()")
        for _, one, local in tagged:
            self.line(f"{local} = {self.name('default', one.default)}")
        if self.flexible:
            self._tagged(tagged, values.get("tags"), ends=ends)
        make = self.name("cls", declared.cls)
        order = getattr(declared.cls, "__match_args__", ())
        if set(order) == values.keys():
            return f"{make}({', '.join(values[name] for name in order)})"
        return f"{make}({', '.join(f'{name}={local}' for name, local in values.items())})"

    def _tagged(self, tagged: list[tuple[int, Field, str]], tags: str | None, *, ends: bool) -> None:
        self.line("if not data[p]: p += 1")
        self.line("else:")
        self.indent += 1
        self.spend("read_uvarint(data, p)[0]")
        if ends and tags and not tagged:
            self.line(f"{tags} = known_tags(data[p:end])")
            self.line(f"if {tags} is None: {tags}, p = read_last_tags(data, p, end)")
            self.line("else: p = end")
            self.indent -= 1
            return
        found = self.name("found")
        self.line(f"{found}, p = read_tags(data, p, end)")
        if tags and not tagged:
            self.line(f"{tags} = cut_tags(data, {found})")
            self.indent -= 1
            return
        if not tagged:
            self.indent -= 1
            return
        if tags:
            self.line(f"{tags} = []")
        self.line(f"for tag, at, stop in {found}:")
        self.indent += 1
        word = "if"
        for tag, one, local in tagged:
            read = self.name("read", _reader_of(one.type, self.version, self.flexible, self.element_limit))
            self.line(f"{word} tag == {tag}:")
            self.line(f"    {local}, at = {read}(data, at, stop)")
            self.line("    if at != stop: raise ValueError")
            word = "elif"
        if tags:
            self.line("else:")
            self.line(f"    {tags}.append((tag, data[at:stop]))")
        self.indent -= 1
        if tags:
            self.line(f"{tags} = tuple({tags})")
        self.indent -= 1

    def value(self, kind: Type) -> str:
        """Generate code that reads one value. Returns the local variable that has it after the next `flush`."""
        local = self.name("field")
        if isinstance(kind, Fixed):
            self.packed.append((kind, local))
            return local
        if isinstance(kind, Mapped):
            on_wire = self.value(kind.of)
            self.mapped.append(self._mapping(kind, on_wire, local))
            if not isinstance(kind.of, Fixed):
                self.flush()
            return local
        self.flush()
        match kind:
            case String() | Bytes():
                self._sized(kind, local)
            case Array():
                self._array(kind, local)
            case Nullable():
                self.line("p += 1")
                self.line(f"if data[p - 1] > 127: {local} = None")
                self.line("else:")
                self.indent += 1
                self.line(f"{local} = {self.struct(kind.of)}")
                self.indent -= 1
            case Struct():
                self.line(f"{local} = {self.struct(kind)}")
        return local

    def _mapping(self, kind: Mapped, on_wire: str, local: str) -> str:
        if kind.none is not None:
            return f"{local} = None if {on_wire} == {kind.none} else {on_wire}"
        if isinstance(kind.from_wire, EnumMeta):  # An unknown number raises KeyError, and the interpreter explains it.
            members: dict[Any, Any] = {member.value: member for member in list[Any](kind.from_wire)}
            return f"{local} = {self.name('members', members)}[{on_wire}]"
        return f"{local} = {self.name('from_wire', kind.from_wire)}({on_wire})"

    def _size(self, local: str, code: str) -> None:
        """Generate code that reads a length or a count, plus one, into `local`; 0 is null.

        The code leaves `p` at the last byte that it read. It need not check how much is left: slices never exceed
        the data, and the final position shows an excess.
        """
        if self.flexible:
            self.line(f"{local} = data[p]")
            self.line(f"if {local} > 127:")
            self.line("    p += 1; high = data[p]")
            self.line(f"    if high < 128: {local} = high << 7 | {local} & 127")
            self.line(f"    else: {local}, p = read_uvarint(data, p - 1); p -= 1")
            if code == "h":
                self.line(f"    if {local} > {STRING_SIZE_MAX + 1}: raise ValueError")
        else:
            self.line(f"{local} = unpack_from('>{code}', data, p)[0] + 1; p += {struct.calcsize('>' + code) - 1}")
            self.line(f"if {local} < 0: raise ValueError")

    def _null(self, kind: String | Bytes | Array, size: str, local: str) -> None:
        """Generate a test for null. The code that follows handles all other values."""
        if kind.nullable:
            self.line(f"if not {size}: {local} = None; p += 1")
            self.line("else:")
            self.indent += 1
        else:
            self.line(f"if not {size}: raise ValueError")

    def _sized(self, kind: String | Bytes, local: str) -> None:
        size = self.name("size")
        text = isinstance(kind, String)
        self._size(size, "h" if text else "i")
        self._null(kind, size, local)
        self.line(f"{local} = data[p + 1:(p := p + {size})]" + ".decode()" * text)
        self.indent -= kind.nullable

    def _array(self, kind: Array, local: str) -> None:
        size = self.name("size")
        if self.flexible:
            self.line(f"{size} = data[p]")
            self.line(f"if {size} == 1: {local} = (); p += 1")
            if isinstance(kind.of, Fixed) and (self.element_limit is None or not interpreter.is_counted(kind)):
                layouts = {count + 1: struct.Struct(">x" + kind.of.code * count) for count in range(1, FEW)}
                few = self.name("few", {byte: (one.unpack_from, one.size) for byte, one in layouts.items()})
                self.line(
                    f"elif {size} in {few}: unpack, {size} = {few}[{size}]; {local} = unpack(data, p); p += {size}"
                )
            self.line("else:")
            self.indent += 1
        self._size(size, "i")
        self._null(kind, size, local)
        self.line(f"{size} -= 1; p += 1")
        if interpreter.is_counted(kind):
            self.spend(size)
        if kind.of is UUID:
            stop = self.name("stop")
            self.line(f"{stop} = p + {size} * 16")
            self.line(f"if {stop} > end: raise ValueError")
            self.line(f"{local} = read_uuids(data, p, {stop})")
            self.line(f"p = {stop}")
        elif isinstance(kind.of, Fixed):
            self.line(f"{local} = unpack_from('>%d{kind.of.code}' % {size}, data, p)")
            self.line(f"p += {size} * {kind.of.size}")
        else:
            self.line(f"{local} = []")
            self.line(f"for _ in range({size}):")
            self.indent += 1
            element = self.value(kind.of)
            self.flush()
            self.line(f"{local}.append({element})")
            self.indent -= 1
            self.line(f"{local} = tuple({local})")
        self.indent -= kind.nullable + self.flexible

    def flush(self) -> None:
        """Generate code that unpacks the pending fields of fixed size with one call."""
        if [kind.code for kind, _ in self.packed] == ["b"]:
            local = self.packed.pop()[1]
            self.line(f"{local} = data[p]; p += 1")
            self.line(f"if {local} > 127: {local} -= 256")
        elif self.packed:
            layout = struct.Struct(">" + "".join(kind.code for kind, _ in self.packed))
            locals_ = ", ".join(local for _, local in self.packed)
            self.line(f"{locals_}, = {self.name('unpack', layout.unpack_from)}(data, p)")
            self.line(f"p += {layout.size}")
            self.packed = []
        for line in self.mapped:
            self.line(line)
        self.mapped = []


def _reader_of(
    kind: Type, version: int, flexible: bool, element_limit: interpreter.ElementLimit | None
) -> Callable[[bytes, int, int], tuple[Any, int]]:
    """Compile a function that reads a tagged field."""
    text = _ReaderSource(version, flexible, element_limit)
    local = text.value(kind)
    text.flush()
    function: Callable[[bytes, int, int], tuple[Any, int]] = text.compile(
        "read_element",
        "data, p, end",
        f"return {local}, p",
        fallback="return interpret(data, start, end)",
        interpret=begin_again,
    )
    return function


def _read_uuids(data: bytes, position: int, end: int) -> tuple[bytes, ...]:
    return tuple([data[at : at + 16] for at in range(position, end, 16)])


def _cut_tags(data: bytes, found: Sequence[tuple[int, int, int]]) -> Tags:
    """The tagged fields that `_read_tags` has found."""
    return tuple([(tag, data[at:stop]) for tag, at, stop in found])


def _read_tags(data: bytes, position: int, end: int) -> tuple[Sequence[tuple[int, int, int]], int]:
    """Like `interpreter.read_tags`, but faster for numbers and sizes below 16,384. The caller checks where it ends."""
    begin, count, last = position, data[position], -1
    position += 1
    found = []
    for _ in range(count):
        tag, size = data[position], data[position + 1]
        position += 2
        if tag > 127:
            if size > 127:
                return interpreter.read_tags(data, begin, end)
            tag, size = size << 7 | tag & 127, data[position]
            position += 1
        if size > 127:
            high = data[position]
            position += 1
            if high > 127:
                return interpreter.read_tags(data, begin, end)
            size = high << 7 | size & 127
        if tag <= last or count > 127:
            return interpreter.read_tags(data, begin, end)
        last = tag
        found.append((tag, position, position + size))
        position += size
    return found, position


_SECTIONS: dict[bytes, Tags] = {}
"""Tagged sections at the end of values, already decoded. Records from one connection all end with the same section."""
_SECTIONS_MAX = 1024
_SECTION_SIZE_MAX = 512


def _read_last_tags(data: bytes, position: int, end: int) -> tuple[Tags, int]:
    """Decode the tagged section at the end of a value, and remember it."""
    found, after = _read_tags(data, position, end)
    tags = _cut_tags(data, found)
    if after == end and end - position <= _SECTION_SIZE_MAX:
        if len(_SECTIONS) >= _SECTIONS_MAX:
            _SECTIONS.clear()
        _SECTIONS[data[position:end]] = tags
    return tags, after
