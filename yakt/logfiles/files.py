"""A file that is open for reading, and the errors that reading a log can raise."""

import os

import attrs

from yakt.errors import YaktError


class UnreadableError(YaktError):
    """A path does not exist, cannot be read, or does not belong to a log."""


class LogFileError(UnreadableError):
    """A file is damaged or contradicts another one. The message has the file, the position and the reason."""


@attrs.frozen
class OpenFile:
    """A file that is being read. `size` is its size when it was opened: a running node may append to it."""

    path: str
    size: int
    handle: int

    def read(self, position: int, count: int) -> bytes:
        """Bytes `[position, position + count)`, fewer at the end of the file. Raises UnreadableError."""
        pieces: list[bytes] = []
        while count > 0:
            try:
                piece = os.pread(self.handle, count, position)
            except OSError as exc:
                raise UnreadableError(f"{self.path}: read failed: {exc.strerror}") from exc
            if not piece:
                break
            pieces.append(piece)
            position, count = position + len(piece), count - len(piece)
        return b"".join(pieces)


def as_text(text: str) -> str:
    """Escape the bytes of a path in `text` that are not valid UTF-8, so that the text can be printed."""
    return os.fsencode(text).decode(errors="backslashreplace")
