"""Source text of functions that encode or decode one declared type, compiled on first use; shared by both directions.

The generated code handles the usual cases only, a few times as fast as `yakt.wire.interpreter`. When it raises one of
`FALLBACK_ERRORS`, the same input goes to the interpreter, which either succeeds or says what is wrong and where. So the
generated code needs no error messages and few checks. A reader's position never moves backwards: reading past `end`
is therefore noticed in the final position, once per value.
"""

import struct
from collections.abc import Callable
from typing import Any

from yakt.errors import CodecError
from yakt.wire.generated import run_source

FEW = 16
"""For arrays of fewer numbers, such as replicas, a `struct.Struct` is prepared for each length."""
FALLBACK_ERRORS = "(ArithmeticError, AttributeError, CodecError, LookupError, TypeError, ValueError, struct_error)"
"""What the generated code may raise for input that it does not handle.

This includes CodecError: after a length that is too large, the generated code reads on at a wrong position.
"""


class FunctionSource:
    """The source text of one function, and the objects that it refers to."""

    def __init__(self, version: int, flexible: bool, names: dict[str, Any]) -> None:
        """`names` are the objects that the generated lines refer to."""
        self.version, self.flexible = version, flexible
        self.lines: list[str] = []
        self.names = {"struct_error": struct.error, "CodecError": CodecError, "join": b"".join, **names}
        self.indent = 0

    def line(self, text: str) -> None:
        self.lines.append("    " * self.indent + text)

    def name(self, stem: str, value: Any = None) -> str:
        """A new name in the function. The name refers to `value`, unless the function assigns it."""
        name = f"{stem}{len(self.names)}"
        self.names[name] = value
        return name

    def compile(self, name: str, arguments: str, result: str, *, fallback: str, interpret: Callable[..., Any]) -> Any:
        body = "".join(f"        {line}\n" for line in [*self.lines, result])
        start = "    start = p\n" if "start" in fallback else ""
        source = f"def {name}({arguments}):\n{start}    try:\n{body}    except {FALLBACK_ERRORS}:\n        {fallback}\n"
        self.names["interpret"] = interpret
        run_source(source, f"generated {name} v{self.version}", self.names)
        return self.names[name]


def begin_again(*_: object) -> Any:
    """Used by functions for elements.

    The interpreter must start at the outermost value, to name the path to the error.
    """
    raise ValueError
