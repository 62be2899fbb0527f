"""Stores a backup in a file, which appears under its name only when it is complete, checked and durable.

Output to a stream also starts only then, because a download may have to start over.
"""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import BinaryIO, NamedTuple

from yakt.client.login import Login
from yakt.console.output import Progress
from yakt.errors import RefusedError, YaktError
from yakt.ids import OffsetAndEpoch
from yakt.logfiles.files import OpenFile
from yakt.logfiles.streams import STDOUT, is_stream
from yakt.net.address import Address
from yakt.ops.backup.download import Downloaded, download
from yakt.storage.files import sync_file, sync_path
from yakt.storage.format import snapshot_name
from yakt.storage.snapshots import check_whole


class Saved(NamedTuple):
    """A backup that was stored: its file, which snapshot it is, its size in bytes, and the node that has sent it."""

    path: Path
    snapshot_id: OffsetAndEpoch
    size: int
    node: int
    missing: str
    """For a partial backup, what the source lacked."""


def save(
    path: Path,
    servers: Sequence[Address],
    *,
    overwrite: bool = False,
    is_local: bool = False,
    takes_part: bool = False,
    login: Login | None = None,
) -> Saved:
    """Store a new backup as `path`, or under its name in a data directory if `path` is a directory, or send it to
    `path` if that is a stream.

    Raises YaktError: RefusedError if the file exists already and `overwrite` is false, and as `download` does.
    """
    progress = Progress()

    def fill(file: BinaryIO) -> Downloaded:
        done = download(servers, file, progress.show, is_local=is_local, takes_part=takes_part, login=login)
        progress.show("checking the backup")
        file.flush()
        check_whole(OpenFile(str(path), file.tell(), file.fileno()), done.snapshot_id)
        return done

    try:
        return _send(path, fill) if is_stream(path) else _store(path, fill, overwrite=overwrite)
    except BrokenPipeError:
        raise YaktError(f"{path}: the pipe was closed before the end of the backup") from None
    except OSError as exc:
        raise YaktError(f"{path}: {exc.strerror}") from exc
    finally:
        progress.clear()


def _store(path: Path, fill: Callable[[BinaryIO], Downloaded], *, overwrite: bool) -> Saved:
    is_directory = path.is_dir()
    _check_free(path, overwrite=overwrite or is_directory)
    with _temporary_file(path if is_directory else path.parent, path.name) as (descriptor, temporary):
        with os.fdopen(descriptor, "r+b") as file:
            done = fill(file)
            sync_file(file.fileno())
            size = file.tell()
        if is_directory:
            path /= Path(snapshot_name(done.snapshot_id)).name
        _check_free(path, overwrite=overwrite or is_directory)
        temporary.rename(path)
        sync_path(path.parent)
    return Saved(path, done.snapshot_id, size, done.node, done.missing)


def _send(path: Path, fill: Callable[[BinaryIO], Downloaded]) -> Saved:
    if path.is_block_device():
        raise RefusedError(
            "BAD_ARGUMENT", f"{path} is a disk, which a backup would overwrite: specify a file or a pipe"
        )
    # Standard output is not opened by its name: that fails if it is a socket, or a pipe of another user's.
    with open(os.dup(1) if path == STDOUT else path, "wb") as stream, tempfile.TemporaryFile() as file:
        if stream.isatty():
            raise RefusedError(
                "BAD_ARGUMENT", f"{path} is a terminal, and a backup is binary: specify a file or a pipe"
            )
        done = fill(file)
        size = file.tell()
        file.seek(0)
        shutil.copyfileobj(file, stream)
        stream.flush()
        if path.is_file():  # the shell has opened it
            sync_file(stream.fileno())
    return Saved(path, done.snapshot_id, size, done.node, done.missing)


def _check_free(path: Path, *, overwrite: bool) -> None:
    if not overwrite and os.path.lexists(path):
        raise RefusedError("FILE_EXISTS", f"{path} already exists: choose another name, or add --overwrite")


@contextlib.contextmanager
def _temporary_file(directory: Path, name: str) -> Iterator[tuple[int, Path]]:
    """A new file that only its owner can read, and that is deleted unless it was renamed."""
    descriptor, text = tempfile.mkstemp(prefix=f".{name}.", suffix=".part", dir=directory)
    temporary = Path(text)
    try:
        yield descriptor, temporary
    finally:
        temporary.unlink(missing_ok=True)
