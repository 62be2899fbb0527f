"""Locks and reads a cluster's directory, and replaces single files in it durably."""

import fcntl
import json
import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import TypeVar

import msgspec

from yakt.console.output import complain
from yakt.ops.directory.layout import refusal
from yakt.ops.directory.paths import (
    ADMIN_DIRECTORY,
    AUTHORITIES,
    CLIENTS_DIRECTORY,
    LEDGER,
    RECORD,
    RESERVE_SCRIPT,
    STEPS,
    Files,
)
from yakt.storage.files import sync_path

_UNFINISHED = ".init-unfinished"
_PLACES = ("*", "*/*", f"{CLIENTS_DIRECTORY}/*/*", f"{ADMIN_DIRECTORY}/rotation/*")
_NAMES = (
    "*.pem", "*.key", "*.password", "*.toml", "*.properties", "*.yml", "*.service", "*.new", "env", ".gitignore",
    "removed-node*", "moved-broker*", RECORD.name, LEDGER.name, AUTHORITIES.name, STEPS.name, RESERVE_SCRIPT,
)  # fmt: skip
_FILE_BYTES_MAX = 64 << 20
_Stored = TypeVar("_Stored")


@contextmanager
def locked(directory: Path) -> Iterator[None]:
    """Wait until no other run uses the directory. The lock ends with its process."""
    handle = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            complain("Waiting for another command that is changing this directory.")
            fcntl.flock(handle, fcntl.LOCK_EX)
        except OSError as exc:  # NFS locks only files that are open for writing.
            complain(f"warning: the directory cannot be locked ({exc.strerror}), so run one command at a time.")
        yield
    finally:
        os.close(handle)


def is_unused(directory: Path) -> bool:
    """Whether the directory has nothing but what a first run leaves before its commit."""
    admin = directory / ADMIN_DIRECTORY
    return all(path in (admin, admin / _UNFINISHED) for path in directory.rglob("*"))


def read_files(directory: Path) -> tuple[Files, dict[Path, OSError]]:
    """All files that a task may need or change, and the error for each of them that cannot be read."""
    files = {}
    errors = {}
    for path in sorted(path for place in _PLACES for path in directory.glob(place) if any(map(path.match, _NAMES))):
        try:
            if (text := read(path)) is not None:
                files[path.relative_to(directory)] = text
        except OSError as exc:
            errors[path.relative_to(directory)] = exc
    return files, errors


def load(path: Path, kind: type[_Stored]) -> _Stored | None:
    """The record, the journal or the ledger, if it exists. Raises ConfigError."""
    if (text := read(path)) is None:
        return None
    try:
        return msgspec.convert(json.loads(text), kind)
    except (ValueError, msgspec.ValidationError, RecursionError) as exc:
        raise refusal(f"{path} is damaged: {exc}; move it away, and repeat the command") from None


def encode(stored: msgspec.Struct) -> str:
    """Unlike msgspec, `json` keeps the bytes of a file that is not in UTF-8."""
    return json.dumps(msgspec.to_builtins(stored), indent=1, sort_keys=True)


def remove(path: Path) -> None:
    """Delete a file durably."""
    path.unlink(missing_ok=True)
    sync_path(path.parent)


def read(path: Path) -> str | None:
    """The text of a file, if it exists. Raises ConfigError."""
    if not path.is_file():
        return None
    if path.stat().st_size > _FILE_BYTES_MAX:
        raise refusal(f"{path} is longer than {_FILE_BYTES_MAX} bytes: move it out of the directory")
    return path.read_bytes().decode(errors="surrogateescape")


def replace(path: Path, text: str) -> None:
    """Replace a file durably. It keeps its owner and its mode, and a symbolic link stays a link."""
    path = Path(os.path.realpath(path))
    _create_directory(path.parent)
    unfinished = path.with_name(_UNFINISHED)
    unfinished.unlink(missing_ok=True)
    try:
        with open(unfinished, "xb", opener=partial(os.open, mode=0o600)) as out:
            out.write(text.encode(errors="surrogateescape"))
            out.flush()
            gains_key = "PRIVATE KEY" in text and "PRIVATE KEY" not in (read(path) or "")
            with suppress(FileNotFoundError, PermissionError):
                old = path.stat()
                os.fchown(out.fileno(), old.st_uid, old.st_gid)
                os.fchmod(out.fileno(), 0o600 if gains_key else old.st_mode & 0o777)
            os.fsync(out.fileno())
        os.replace(unfinished, path)
    finally:
        unfinished.unlink(missing_ok=True)
    sync_path(path.parent)


def _create_directory(directory: Path) -> None:
    if not directory.is_dir():
        _create_directory(directory.parent)
        directory.mkdir(mode=0o700)
        sync_path(directory.parent)
