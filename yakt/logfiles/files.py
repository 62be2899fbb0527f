"""Finds the log files that the arguments of `yakt log` name, and opens them for reading."""

import contextlib
import os
from collections.abc import Iterator, Sequence
from pathlib import Path

import attrs

from yakt.errors import YaktError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage import format as fmt


class UnreadableError(YaktError):
    """A path does not exist, cannot be read, or does not belong to a log."""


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


@contextlib.contextmanager
def open_file(path: Path) -> Iterator[OpenFile]:
    """Open a file for reading. Raises FileNotFoundError if it does not exist, and UnreadableError for other errors."""
    try:
        handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    except FileNotFoundError:
        raise
    except OSError as exc:
        raise UnreadableError(f"{path}: {exc.strerror}") from exc
    try:
        yield OpenFile(str(path), os.fstat(handle).st_size, handle)
    finally:
        os.close(handle)


@attrs.frozen
class LogFiles:
    """The segments and snapshots of one log, in the order of their offsets.

    `directory` is None if the arguments name files and not their directory.
    """

    name: str
    directory: Path | None
    segments: tuple[tuple[Offset, Path], ...]
    snapshots: tuple[tuple[OffsetAndEpoch, Path], ...]

    def load(self, name: str) -> bytes | None:
        """The contents of another file, such as quorum-state; None if it is missing. Raises UnreadableError."""
        if self.directory is None:
            return None
        path = self.directory / Path(name).name
        try:
            return path.read_bytes()
        except FileNotFoundError:
            return None
        except OSError as exc:
            raise UnreadableError(f"{path}: {exc.strerror}") from exc


def find_logs(paths: Sequence[Path]) -> list[LogFiles]:
    """One log for each directory, and one for all named files of the same directory. Raises UnreadableError."""
    found: list[LogFiles] = []
    alone: dict[Path, list[Path]] = {}
    for path in paths:
        if path.is_dir():
            found.append(_of_directory(path))
            continue
        if not path.exists():
            raise UnreadableError(f"{path}: no such file or directory")
        if path.parent not in alone:
            found.append(LogFiles(str(path), None, (), ()))  # replaced below
        alone.setdefault(path.parent, []).append(path)
    named = iter(alone.values())
    return [log if log.directory else _of_files(next(named)) for log in found]


def _of_directory(path: Path) -> LogFiles:
    inner = path / fmt.LOG_DIRECTORY
    directory = inner if inner.is_dir() else path
    try:
        files = sorted(directory.iterdir())
    except OSError as exc:
        raise UnreadableError(f"{directory}: {exc.strerror}") from exc
    segments, snapshots = _sort(files)
    if not segments and not snapshots:
        raise UnreadableError(
            f"{path}: no log here: a data directory contains {fmt.LOG_DIRECTORY}, and that contains .log and "
            ".checkpoint files"
        )
    return LogFiles(str(path), directory, segments, snapshots)


def _of_files(files: Sequence[Path]) -> LogFiles:
    segments, snapshots = _sort(files)
    if len(segments) + len(snapshots) < len(files):
        known = {path for _, path in (*segments, *snapshots)}
        other = next(path for path in files if path not in known)
        segment, checkpoint = fmt.segment_name(Offset(0)), fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID)
        examples = f"{segment.rpartition('/')[2]} or {checkpoint.rpartition('/')[2]}"
        raise UnreadableError(f"{other}: not a file of a log: their names are offsets, such as {examples}")
    name = str(files[0]) if len(files) == 1 else str(files[0].parent)
    return LogFiles(name, None, segments, snapshots)


def _sort(
    files: Sequence[Path],
) -> tuple[tuple[tuple[Offset, Path], ...], tuple[tuple[OffsetAndEpoch, Path], ...]]:
    segments, snapshots = [], []
    for path in files:
        base_offset = fmt.parse_segment_name(path.name)
        if base_offset is not None:
            segments.append((base_offset, path))
        elif truncated := fmt.parse_truncated_name(path.name):
            segments.append((truncated[1], path))
        elif snapshot_id := fmt.parse_snapshot_name(path.name):
            snapshots.append((snapshot_id, path))
    return tuple(sorted(segments)), tuple(sorted(snapshots, key=lambda one: (one[0].offset, one[0].epoch)))
