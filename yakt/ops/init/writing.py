"""Writes all files or none, and never replaces one. Only the owner can read the files, since many of them have keys."""

import os
import secrets
import signal
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

from yakt.ops.directory.layout import refusal
from yakt.storage.files import sync_path

_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def write_files(directory: Path, files: Mapping[Path, str]) -> None:
    """Create files at these relative paths, and the directory if it is missing. Raises ConfigError."""
    try:
        with _uninterrupted(), ExitStack() as undo:
            if directory.exists():
                _create_files(directory, files, undo)
            else:
                # The directory gets its name only when it is complete, so not even a crash leaves half of it.
                unfinished = directory.with_name(f".yakt-init-{secrets.token_hex(8)}")
                _create_files(unfinished, files, undo)
                unfinished.rename(directory)
                undo.callback(directory.rename, unfinished)
                sync_path(directory.parent)
            undo.pop_all()
    except FileExistsError as exc:
        raise refusal(f"{exc.filename} already exists, so nothing was written: choose another name") from None
    except OSError as exc:
        raise refusal(f"{directory} cannot be written: {exc.strerror}; nothing was changed") from None


def _create_files(directory: Path, files: Mapping[Path, str], undo: ExitStack) -> None:
    for relative, text in files.items():
        path = directory / relative
        content = text.encode()
        if path.is_file() and path.read_bytes() == content:
            continue  # A later broker finds the CA's certificate in the directory of a node.

        _create_directory(path.parent, undo)
        with open(path, "xb", opener=partial(os.open, mode=0o600)) as out:
            undo.callback(path.unlink)
            out.write(content)
            out.flush()
            os.fsync(out.fileno())  # There is no other copy of the CA's key.
        sync_path(path.parent)


def _create_directory(directory: Path, undo: ExitStack) -> None:
    if not directory.is_dir():
        _create_directory(directory.parent, undo)
        directory.mkdir(mode=0o700)
        undo.callback(directory.rmdir)
        sync_path(directory.parent)


@contextmanager
def _uninterrupted() -> Iterator[None]:
    """Delay the signals that would end the process between two files."""
    previous = signal.pthread_sigmask(signal.SIG_BLOCK, _STOP_SIGNALS)
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous)
