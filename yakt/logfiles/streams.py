"""Paths that are not regular files: `-`, /dev/stdin, pipes. They can be read once, from their start to their end."""

import os
import shutil
import stat
import tempfile
from contextlib import ExitStack
from pathlib import Path

from yakt.logfiles.files import OpenFile, UnreadableError
from yakt.quoting import shell_path

STDIN, STDOUT = Path("/dev/stdin"), Path("/dev/stdout")
_MAGIC_AT, _MAGIC = 16, b"\x02"
"""Every record batch has this byte, and so has every file of a log."""
HEAD_BYTES = 262
"""The number of leading bytes that are needed to identify a file's type."""
_COMPRESSORS = {
    b"\x1f\x8b": ("gzip", "gunzip"),
    b"\xfd7zXZ\0": ("xz", "unxz"),
    b"BZh": ("bzip2", "bunzip2"),
    b"\x28\xb5\x2f\xfd": ("zstd", "unzstd"),
}


def input_path(text: str) -> Path:
    """The path that an argument names; `-` is standard input, and `./-` a file."""
    return STDIN if text == "-" else Path(text)


def output_path(text: str) -> Path:
    """The path that an output argument names; `-` is standard output, and `./-` a file."""
    return STDOUT if text == "-" else Path(text)


def is_stream(path: Path) -> bool:
    """Whether the path stands for an open descriptor, a pipe or a device, and not for a name in a directory."""
    if path in (STDIN, STDOUT) or path.parent in (Path("/dev/fd"), Path("/proc/self/fd")):
        return True
    try:
        mode = path.stat().st_mode
    except OSError:
        return False  # the error is reported when the path is opened
    return not (stat.S_ISREG(mode) or stat.S_ISDIR(mode))


def copy_stream(path: Path, closing: ExitStack) -> OpenFile:
    """Copy a stream to an unnamed temporary file. Raises UnreadableError, also if it does not start like a log file."""
    try:
        copy = closing.enter_context(tempfile.TemporaryFile())  # noqa: SIM115
        # Standard input is not opened by its name: that fails if it is a socket, or a pipe of another user's.
        with open(os.dup(0) if path == STDIN else path, "rb") as stream:
            if stream.isatty():
                raise UnreadableError(f"{path}: this is a terminal: specify a file, or send one through a pipe")
            head = stream.read(HEAD_BYTES)
            if head[_MAGIC_AT : _MAGIC_AT + 1] != _MAGIC and head:
                other = "this is neither a snapshot nor a log, or it is damaged"
                raise UnreadableError(f"{path}: {packed(head, path) or other}")
            copy.write(head)
            shutil.copyfileobj(stream, copy)
            copy.flush()
        return OpenFile(str(path), copy.tell(), copy.fileno())
    except OSError as exc:
        raise UnreadableError(f"{path}: it could not be copied to a temporary file: {exc.strerror}") from exc


def packed(head: bytes, path: Path) -> str | None:
    """Advice for a file that starts with these bytes, if it is an archive or compressed; None if it is neither."""
    name = "FILE" if is_stream(path) else shell_path(path)
    then = "and specify the extracted directory"
    if head.startswith(b"PK\x03\x04"):
        return f"this is a zip archive: unpack it with unzip {name}, {then}"
    if head[257:] == b"ustar":
        return f"this is a tar archive: unpack it with tar -xf {name}, {then}"
    for start, (program, unpacker) in _COMPRESSORS.items():
        if head.startswith(start):
            return (
                f"this is compressed with {program}: if it is a tar archive, unpack it with tar -xf {name}, {then}; "
                f"if it is one file, send it through {unpacker}, and specify - as the file"
            )
    return None
