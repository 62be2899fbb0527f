"""Finds the line of a key in a TOML text, which TOML parsers do not report.

The text is parsed a second time with every value replaced by the number of its line. Below a header, and in an array,
the number of its own line is inserted as the first item.
"""

import re
from typing import Any, TypeAlias

import tomli

TomlPath: TypeAlias = tuple[str | int, ...]
"""From the top: names of tables and keys, and positions in arrays from 0."""

_TOKEN = re.compile(
    r"""
      \#[^\n]*
    | (?P<header> ^[ \t]*\[[^\]\n]+\]+ (?=[ \t]*(?:\#|\r?$)))
    | (?P<array> \[)
    | (?P<value>
          \"{3}(?:[^\\]|\\.)*?\"{3,5}(?!\") | '{3}.*?'{3,5}(?!') | "(?:[^"\\]|\\.)*" | '[^']*'
        | [^\s\[\]{}=,\#"']+ (?:\ \d\d:[^\s,\]}\#]+)? | \{\s*\}
      ) (?P<key> (?<=\.) | (?=[ \t]*[=.]))?
    """,
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)


class KeyLines:
    """The lines of a valid TOML text."""

    def __init__(self, text: str) -> None:
        line, counted_to = 1, 0

        def number(match: re.Match[str]) -> str:
            nonlocal line, counted_to
            line += text.count("\n", counted_to, match.start())
            counted_to = match.start()
            forms = {"header": f'{match[0]}\n"" = {line}\n', "array": f"[{line}, ", "value": str(line)}
            return forms.get(match.lastgroup or "", match[0])

        try:
            self._lines: Any = tomli.loads(_TOKEN.sub(number, text))
        except tomli.TOMLDecodeError:  # an array within an array looked like a header: then no line is known
            self._lines = {}

    def find(self, path: TomlPath) -> int:
        """The line, from 1, of what stands at `path`, or of the innermost table or array around it; 0 if none does."""
        found, line = self._lines, 0
        for step in path:
            if isinstance(found, list):
                step = int(step) + isinstance(found[0], int)
            elif not isinstance(found, dict) or step not in found:
                break
            found = found[step]
            line = _first_line(found)
        return line


def _first_line(found: Any) -> int:
    while not isinstance(found, int):
        found = next(iter(found.values() if isinstance(found, dict) else found))
    return found
