"""Generates the source text of functions that encode (see `yakt.wire.codegen`)."""

import struct
from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any, TypeVar

from yakt.wire import interpreter
from yakt.wire.codegen import FEW, FunctionSource, begin_again
from yakt.wire.schema import STRING_SIZE_MAX, UUID, Array, Bytes, Field, Fixed, Mapped, Nullable, String, Struct, Type
from yakt.wire.varint import encode_uvarint, uvarint_table

T = TypeVar("T")


def encoder(declared: Struct[T], version: int, flexible: bool, prefix: bytes) -> Callable[[T], bytes]:
    """Compile `value -> bytes`. The function raises CodecError."""
    text = _EncoderSource(version, flexible, prefix)
    text.struct(declared, "value")
    function: Callable[[T], bytes] = text.compile(
        f"encode_{declared.cls.__name__}",
        "value",
        "return join([{parts}])",
        fallback="return interpret(value)",
        interpret=lambda value: prefix + interpreter.encode(declared, value, version, flexible),
    )
    return function


class _EncoderSource(FunctionSource):
    """The source text of a function that encodes: lines that compute what the expressions in `parts` refer to."""

    def __init__(self, version: int, flexible: bool, prefix: bytes = b"") -> None:
        super().__init__(
            version,
            flexible,
            {
                "empty": b"",
                "zero": b"\0",
                "pack": struct.pack,
                "lengths": uvarint_table(STRING_SIZE_MAX + 2) if flexible else (),
                "uvarint": encode_uvarint,
                "encode_tags": _encode_tags,
            },
        )
        self.parts: list[str] = []
        self.constant = prefix
        self.packed: list[tuple[str, str]] = []

    def compile(self, name: str, arguments: str, result: str, *, fallback: str, interpret: Callable[..., Any]) -> Any:
        self.flush()
        if len(self.parts) == 1:
            result = f"return {self.parts[0]}"
        return super().compile(
            name, arguments, result.format(parts=", ".join(self.parts)), fallback=fallback, interpret=interpret
        )

    def struct(self, declared: Struct[Any], value: str) -> None:
        tagged = []
        for one in declared.fields:
            access = f"{value}.{one.name}"
            if not one.is_in(self.version):
                self.line(f"if {access} != {self.name('default', one.default)}: raise ValueError")
            elif one.tag is not None:
                tagged.append((one.tag, one, access))
            else:
                self.value(one.type, access)
        tags = f"{value}.tags" if declared.keeps_tags else None
        if not self.flexible:
            for _, one, access in tagged:
                self.line(f"if {access} != {self.name('default', one.default)}: raise ValueError")
            if tags:
                self.line(f"if {tags}: raise ValueError")
        elif tagged:
            self._tagged(tagged, tags)
        elif tags:
            self.part(f"encode_tags({tags}) if {tags} else zero")
        else:
            self.part("zero")

    def _tagged(self, tagged: list[tuple[int, Field, str]], tags: str | None) -> None:
        found, count = self.name("tagged"), self.name("count")
        self.line(f"{found} = empty; {count} = 0")
        for tag, one, access in sorted(tagged, key=lambda entry: entry[0]):
            differs = "is not None" if one.default is None else f"!= {self.name('default', one.default)}"
            self.line(f"if {access} {differs}:")
            if isinstance(one.type, Fixed) and one.type is not UUID:
                pack = self.name("pack", struct.Struct(f">{one.type.code}").pack)
                encoded = f"{encode_uvarint(tag) + encode_uvarint(one.type.size)!r} + {pack}({access})"
            else:
                encode = self.name("encode", _encoder_of(one.type, self.version, self.flexible))
                length = f"(lengths[size] if (size := len(field := {encode}({access}))) < 128 else uvarint(size))"
                encoded = f"{encode_uvarint(tag)!r} + {length} + field"
                if isinstance(one.type, Array) and isinstance(one.type.of, Fixed):
                    encoded = f"{self._short_tagged_array(tag, one.type.of, access)} if size < {FEW} else {encoded}"
            self.line(f"    {found} += {encoded}; {count} += 1")
        if tags:  # Unless they all come last, the ValueError leaves it to the interpreter to sort them in.
            self.line(f"if {tags}:")
            self.line(
                f"    if {tags}[0][0] <= {max(tag for tag, _, _ in tagged)} or len({tags}) > 127: raise ValueError"
            )
            self.line(f"    {found} += encode_tags({tags})[1:]; {count} += len({tags})")
        self.part(f"lengths[{count}] + {found}")

    def _short_tagged_array(self, tag: int, element: Fixed, access: str) -> str:
        """The expression for a tagged list of numbers or ids, as in each change of a partition.

        The tag, the size and the count are prepared for each length below FEW. `size` has the list's length.
        """
        heads = [encode_uvarint(tag) + encode_uvarint(1 + few * element.size) + bytes([few + 1]) for few in range(FEW)]
        self.line(f"    field = {access}; size = len(field)")
        if element is UUID:
            self.line("    for one in field:")
            self.line("        if len(one) != 16: raise ValueError")
            return f"{self.name('heads', heads)}[size] + join(field)"
        packs = [struct.Struct(f">{few}{element.code}").pack for few in range(FEW)]
        return f"{self.name('heads', heads)}[size] + {self.name('packs', packs)}[size](*field)"

    def value(self, kind: Type, access: str) -> None:
        match kind:
            case Fixed():
                if kind is UUID:
                    self.line(f"if len({access}) != 16: raise ValueError")
                self.packed.append((kind.code, access))
            case String() | Bytes():
                self._sized(kind, access)
            case Array():
                self._array(kind, access)
            case Nullable():
                encode = self.name("encode", _encoder_of(kind.of, self.version, self.flexible))
                self.part(f"b'\\xff' if {access} is None else b'\\1' + {encode}({access})")
            case Mapped():
                local = self.name("mapped")
                if kind.none is not None:
                    self.line(f"{local} = {access}")
                    self.line(f"if {local} is None: {local} = {kind.none}")
                else:
                    self.line(f"{local} = {self.name('to_wire', kind.to_wire)}({access})")
                self.value(kind.of, local)
            case Struct():
                self.struct(kind, access)

    def _sized(self, kind: String | Bytes, access: str) -> None:
        data, size = self.name("data"), self.name("size")
        text = isinstance(kind, String)
        content = f"{access}.encode()" if text else access
        if self.flexible:
            null = "zero"
            # `lengths` ends at the longest string allowed, so a longer one raises IndexError.
            length = f"lengths[len({data}) + 1]" if text else f"uvarint(len({data}) + 1)"
        else:
            code = "h" if text else "i"
            null, length = repr(struct.pack(">" + code, -1)), f"pack('>{code}', len({data}))"
        if kind.nullable:
            self.line(f"if {access} is None:")
            self.line(f"    {data} = empty; {size} = {null}")
            self.line("else:")
            self.line(f"    {data} = {content}; {size} = {length}")
        else:
            self.line(f"{data} = {content}")
            self.line(f"{size} = {length}")
        if not text:
            self.line(f"if {data}.__class__ is not bytes: raise TypeError")
        self.part(size)
        self.part(data)

    def _array(self, kind: Array, access: str) -> None:
        found, count, data = self.name("array"), self.name("count"), self.name("data")
        self.line(f"{found} = {access}")
        no_elements, null = (b"\1", b"\0") if self.flexible else (struct.pack(">i", 0), struct.pack(">i", -1))
        self.line(f"if {found} == (): {data} = {no_elements!r}")
        if kind.nullable:
            self.line(f"elif {found} is None: {data} = {null!r}")
        self.line("else:")
        self.indent += 1
        self.line(f"{count} = len({found})")
        if self.flexible:
            size = f"(lengths[{count} + 1] if {count} <= {STRING_SIZE_MAX} else uvarint({count} + 1))"
        else:
            size = f"pack('>i', {count})"
        if kind.of is UUID:
            self.line(f"for one in {found}:")
            self.line("    if len(one) != 16: raise ValueError")
            self.line(f"{data} = {size} + join({found})")
        elif isinstance(kind.of, Fixed):
            code, plus = ("B", 1) if self.flexible else ("i", 0)
            few = self.name("pack", [struct.Struct(f">{code}{few}{kind.of.code}").pack for few in range(FEW)])
            many = f"{size} + pack('>%d{kind.of.code}' % {count}, *{found})"
            self.line(f"{data} = {few}[{count}]({count} + {plus}, *{found}) if {count} < {FEW} else {many}")
        else:
            element = _encoder_of(kind.of, self.version, self.flexible)
            encode = self.name("encode", lru_cache(64)(element) if kind.repeats else element)
            made = f"{size} + join([{encode}(one) for one in {found}])"
            if kind.repeats:
                last = self.name("last", [None, b""])
                self.line(f"if {found} is not {last}[0]: {last}[:] = {found}, {made}")
                made = f"{last}[1]"
            self.line(f"{data} = {made}")
        self.indent -= 1
        self.part(data)

    def part(self, text: str) -> None:
        self.flush()
        self.parts.append(text)

    def flush(self) -> None:
        """Combine the pending prefix and fields of fixed size into one part."""
        if self.packed:
            codes = ">" + f"{len(self.constant)}s" * bool(self.constant) + "".join(code for code, _ in self.packed)
            values = [self.name("constant", self.constant)] * bool(self.constant)
            values += [access for _, access in self.packed]
            self.parts.append(f"{self.name('pack', struct.Struct(codes).pack)}({', '.join(values)})")
        elif self.constant:
            self.parts.append(self.name("constant", self.constant))
        self.constant, self.packed = b"", []


def _encoder_of(kind: Type, version: int, flexible: bool) -> Callable[[Any], bytes]:
    """Compile a function that encodes an array's element or a tagged field."""
    text = _EncoderSource(version, flexible)
    text.value(kind, "value")
    function: Callable[[Any], bytes] = text.compile(
        "encode_element", "value", "return join(({parts},))", fallback="return interpret(value)", interpret=begin_again
    )
    return function


_uvarint_again = lru_cache(maxsize=256)(encode_uvarint)
"""Few different tag numbers and sizes are used."""


def _encode_tags(tags: Sequence[tuple[int, bytes]]) -> bytes:
    """Like `interpreter.encode_tags`, but with remembered varints; that one reports tags that do not ascend."""
    parts = [_uvarint_again(len(tags))]
    last = -1
    for tag, data in tags:
        if tag <= last:
            return interpreter.encode_tags(tags)
        last = tag
        parts += (_uvarint_again(tag), _uvarint_again(len(data)), data)
    return b"".join(parts)
