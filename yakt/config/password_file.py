"""Reads a password from a file, as `yakt scram set USER password= < FILE` does."""

from codecs import BOM_UTF8
from pathlib import Path

PASSWORD_BYTES_MAX = 1024


def read_password(file: Path) -> str:
    """The first line, without a byte order mark and its line end.

    Raises ValueError, whose message has nothing of the file's content.
    """
    try:
        if file.exists() and not file.is_file():  # a pipe would block
            raise ValueError(f'"{file}" is not a regular file')
        with file.open("rb") as opened:
            line = opened.readline(PASSWORD_BYTES_MAX + 5).removeprefix(BOM_UTF8).rstrip(b"\r\n")
        if not 0 < len(line) <= PASSWORD_BYTES_MAX:
            raise ValueError(f'the first line of "{file}" must be the password, of 1 to {PASSWORD_BYTES_MAX} bytes')
        if b"\0" in line:
            raise ValueError(f'"{file}" is not text in UTF-8, but perhaps in UTF-16: save it as UTF-8')
        return line.decode()
    except OSError as exc:
        raise ValueError(f'"{file}" cannot be read: {exc.strerror}') from None
    except UnicodeDecodeError:
        raise ValueError(f'"{file}" is not text in UTF-8') from None
