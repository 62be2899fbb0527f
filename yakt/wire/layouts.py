"""Decodes a value with a single `unpack`, if it is laid out like one that was decoded before.

Two values of a declared type have the same layout if their strings and arrays have the same lengths, and they have the
same tagged fields. Then every field is at the same position, and the bytes between the fields are equal. The records of
a log have few layouts: all partitions with three replicas in sync have the same. Without this, a snapshot takes
12 to 15 % longer to load.
"""

import struct
from collections.abc import Callable
from functools import lru_cache
from typing import Any, TypeAlias

from yakt.wire import interpreter
from yakt.wire.codegen import FEW
from yakt.wire.generated import run_source
from yakt.wire.schema import Array, Bytes, Fixed, String, Struct, Type
from yakt.wire.varint import read_uvarint

Decode: TypeAlias = Callable[[bytes], Any]

LEARN_EVERY = 101
"""A layout is learned from one in this many values of unknown layout, because learning costs as much as decoding a few
dozen. The number is prime, so that each of several alternating layouts is learned eventually.
"""
OF_SIZE_MAX = 3
"""The maximum number of layouts of the same size that are tried, newest first."""
SIZES_MAX = 1024


class LayoutDecoders:
    """`by_size` has functions that decode values of that size; those of unknown layouts with `otherwise`."""

    def __init__(self, otherwise: Decode) -> None:
        self.by_size: dict[int, Decode] = {}
        self._otherwise = otherwise
        self._counts: dict[int, int] = {}
        self._unknown = 0

    def is_due(self) -> bool:
        """Count a value of an unknown layout, and tell whether it should be learned."""
        self._unknown += 1
        return not self._unknown % LEARN_EVERY

    def learn(self, example: bytes, start: int, declared: Struct[Any], version: int) -> None:
        """Add the layout of a valid value; see `decoder_like`. When a limit is reached, earlier layouts are dropped."""
        if len(self.by_size) >= SIZES_MAX:
            self.by_size.clear()
            self._counts.clear()
        size = len(example)
        kept = self._counts.get(size, 0) % OF_SIZE_MAX
        decode = decoder_like(example, start, declared, version, self.by_size[size] if kept else self._otherwise)
        if decode is not None:
            self.by_size[size], self._counts[size] = decode, kept + 1


class _NoLayoutError(Exception):
    """The value has nested structs or long lists, whose layouts are seldom the same."""


def decoder_like(example: bytes, start: int, declared: Struct[Any], version: int, otherwise: Decode) -> Decode | None:
    """A function that decodes values of the example's size: itself if they have its layout, else with `otherwise`.

    The example must be valid in the flexible encoding. Its bytes before `start` count as a part of the layout. None if
    it has no simple layout. The function raises UnicodeDecodeError for a string that is not UTF-8.
    """
    layout = _Layout(example, start)
    try:
        arguments = layout.arguments(declared, version)
    except _NoLayoutError:
        return None
    source = f"""def make(unpack, cls, otherwise, {", ".join(layout.constants)}):
    def decode(data):
        {", ".join(layout.locals)}, = unpack(data)
        return cls({arguments}) if {" and ".join(layout.conditions)} else otherwise(data)
    return decode"""
    return _compile(source)(struct.Struct(layout.codes).unpack, declared.cls, otherwise, **layout.constants)


@lru_cache(maxsize=256)
def _compile(source: str) -> Callable[..., Decode]:
    """Layouts that differ only in the lengths of their strings have the same source text."""
    names: dict[str, Callable[..., Decode]] = {}
    run_source(source, "generated decode", names)
    return names["make"]


class _Layout:
    """Walks through an example, and notes the format that unpacks it and what the bytes between its fields must be."""

    def __init__(self, example: bytes, start: int) -> None:
        self.codes = ">"
        self.locals: list[str] = []
        self.conditions: list[str] = []
        self.constants: dict[str, object] = {}
        self._data = example
        self._position = start
        self._unpacked = 0
        """How many bytes `codes` stand for."""

    def arguments(self, declared: Struct[Any], version: int) -> str:
        """The source text of the arguments that the class is called with."""
        present = [one for one in declared.fields if one.is_in(version)]
        values = {one.name: self._value(one.type) for one in present if one.tag is None}
        tagged = {one.tag: one for one in present}
        found, end = interpreter.read_tags(self._data, self._position, len(self._data))
        if len(found) >= FEW:
            raise _NoLayoutError
        foreign = ""
        for tag, at, stop in found:
            self._position = at
            if tag in tagged:
                values[tagged[tag].name] = self._value(tagged[tag].type)
            else:
                foreign += f"({tag}, {self._field(f'{stop - at}s')}), "
        self._position = end
        self._expect_skipped()
        if declared.keeps_tags:
            values["tags"] = f"({foreign})"
        values |= {one.name: self._constant(one.default) for one in declared.fields if one.name not in values}
        return ", ".join(values[name] for name in declared.cls.__match_args__)

    def _value(self, kind: Type) -> str:
        if isinstance(kind, Fixed):
            return self._field(kind.code)
        if not isinstance(kind, String | Bytes | Array):
            raise _NoLayoutError
        size, self._position = read_uvarint(self._data, self._position)
        if not size:
            return "None"
        if not isinstance(kind, Array):
            return self._field(f"{size - 1}s") + ".decode()" * isinstance(kind, String)
        if size > FEW:
            raise _NoLayoutError
        return "(" + "".join(f"{self._value(kind.of)}, " for _ in range(size - 1)) + ")"

    def _field(self, code: str) -> str:
        self._expect_skipped()
        self._position += struct.calcsize(f">{code}")
        return self._unpack(code)

    def _expect_skipped(self) -> None:
        """The bytes since the last field must be those of the example."""
        skipped = self._data[self._unpacked : self._position]
        if len(skipped) == 1:
            self.conditions.append(f"{self._unpack('B')} == {self._constant(skipped[0])}")
        elif skipped:
            self.conditions.append(f"{self._unpack(f'{len(skipped)}s')} == {self._constant(skipped)}")

    def _unpack(self, code: str) -> str:
        self.codes += code
        self._unpacked = self._position
        self.locals.append(f"part{len(self.locals)}")
        return self.locals[-1]

    def _constant(self, value: object) -> str:
        name = f"constant{len(self.constants)}"
        self.constants[name] = value
        return name
