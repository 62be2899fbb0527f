"""Lines to bytes and back, and where a reply ends. Imports little, for a quick start of commands. Pure."""

import json
from collections.abc import Sequence
from typing import Literal

LINE_SIZE_MAX = 1 << 20
"""The maximum length of a reply line that the protocol allows, in bytes."""


class LineTooLongError(ValueError):
    """More than LINE_SIZE_MAX bytes came without a line feed: this is not the line protocol."""


def encode_lines(lines: Sequence[str]) -> bytes:
    """The bytes to send. Raises ValueError if a line has a line feed in it, which would start another command."""
    text = "".join([f"{line}\n" for line in lines])
    if text.count("\n") != len(lines):
        raise ValueError("a line to send has a line feed in it; nothing was sent")
    return text.encode()


class LineReader:
    """Keeps the start of a line until its end has come."""

    def __init__(self) -> None:
        self._rest = b""

    def feed(self, data: bytes) -> list[bytes]:
        """The lines that are complete with this data, without their line feeds. Raises LineTooLongError."""
        *lines, self._rest = (self._rest + data).split(b"\n") if self._rest else data.split(b"\n")
        if len(self._rest) > LINE_SIZE_MAX:
            raise LineTooLongError(f"a line of more than {LINE_SIZE_MAX} bytes")
        return lines


def end_word(line: bytes) -> Literal["ok", "err", ""]:
    """Return "ok" or "err" if this line ends a reply, in either format, and "" otherwise."""
    if line.startswith(b"{"):
        kind = json.loads(line).get("_")
        return kind if kind in ("ok", "err") else ""
    if line.startswith(b"@"):
        line = line.partition(b" ")[2]
    word = line.partition(b" ")[0]
    return "ok" if word == b"OK" else "err" if word == b"ERR" else ""
