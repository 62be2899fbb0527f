"""Finds the segments and snapshots that a path stands for, and opens all of them at once.

A server may be appending to them, and deleting old ones. What is open stays readable, and each file is read only up to
the size that it had then. Nothing is written or locked.
"""

import os
import re
import stat
from bisect import bisect_right, insort
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path

import attrs

from yakt.batch import SnapshotHeader
from yakt.errors import CodecError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logfiles.files import LogFileError, OpenFile, UnreadableError
from yakt.logfiles.findings import Finding
from yakt.logfiles.streams import copy_stream, is_stream, not_a_log
from yakt.metadata.tags import BackupTag, backup_tag_of
from yakt.net import open_files
from yakt.storage import format as fmt
from yakt.storage.scan import Damage, walk

LISTINGS_MAX = 5
"""How often a directory is listed while a running server deletes one of its files each time."""
WHAT_TO_NAME = f"name a directory that has {fmt.LOG_DIRECTORY}, that directory itself, a snapshot or a backup"
_ID_IN_NAME = re.compile(r"(\d{20})-\d{10}")


@attrs.define
class HeldFiles:
    """The open files of one log, in the order of their offsets. Each segment comes with its first offset."""

    name: str
    directory: Path | None = None
    """None if files were named, and not their directory."""
    segments: list[tuple[Offset, OpenFile]] = attrs.Factory(list)
    snapshots: list[tuple[OffsetAndEpoch, OpenFile]] = attrs.Factory(list)
    cluster_id: str = ""
    """Empty if no file has it."""
    backup: BackupTag | None = None
    """What the header of the newest backup says, if there is one."""
    ends_with_segment: bool = False
    """The path is a segment: the past is wanted, even if a snapshot has a later state."""
    findings: list[Finding] = attrs.Factory(list)

    def add(self, path: Path, closing: ExitStack) -> bool:
        """Open a file if it has the name of a segment or a snapshot; False if not. Raises UnreadableError."""
        truncated = fmt.parse_truncated_name(path.name)
        if (base_offset := truncated[1] if truncated else fmt.parse_segment_name(path.name)) is not None:
            insort(self.segments, (base_offset, _open(path, closing)), key=lambda one: one[0])
        elif (snapshot_id := fmt.parse_snapshot_name(path.name)) is not None:
            insort(self.snapshots, (snapshot_id, _open(path, closing)), key=lambda one: (one[0].offset, one[0].epoch))
        else:
            return False
        return True

    def segments_from(self, offset: int) -> list[tuple[Offset, OpenFile]]:
        """The segments without those that end before an offset."""
        return self.segments[max(0, bisect_right(self.segments, offset, key=lambda one: one[0]) - 1) :]


def hold_files(path: Path, closing: ExitStack) -> HeldFiles:
    """Open the files until `closing` ends. Raises UnreadableError, whose message says what to do."""
    try:
        mode = path.stat().st_mode
    except OSError as exc:
        raise _unreadable(path, exc) from None
    if stat.S_ISDIR(mode):
        inner = path / fmt.LOG_DIRECTORY
        directory = inner if os.path.lexists(inner) else path
        held = _hold_directory(directory, closing)
    elif (base_offset := fmt.parse_segment_name(path.name)) is not None:
        held, directory = _hold_directory(path.parent, closing), path.parent
        held.segments, held.ends_with_segment = [one for one in held.segments if one[0] <= base_offset], True
    else:
        held, directory = hold_alone(path, closing), path.parent
    held.name, directory = str(path), directory.resolve()
    if held.backup is not None:
        held.cluster_id = held.backup.cluster
    if not held.cluster_id and (directory.name == fmt.LOG_DIRECTORY or held.directory is not None):
        held.cluster_id = _cluster_id(directory.parent / fmt.META_PROPERTIES)
    return held


def hold_logs(paths: Sequence[Path], closing: ExitStack) -> list[HeldFiles]:
    """One log for each directory or stream, and one for all named files of the same directory, without the files
    beside them. Raises UnreadableError."""
    logs: list[HeldFiles] = []
    named: dict[Path, HeldFiles] = {}
    for path in paths:
        if not path.is_file() or is_stream(path):
            logs.append(hold_files(path, closing))
            continue
        if path.parent in named:
            named[path.parent].name = str(path.parent)
        else:
            logs.append(named.setdefault(path.parent, HeldFiles(str(path))))
        if not named[path.parent].add(path, closing):
            raise UnreadableError(f"{path}: not a file of a log: their names are offsets, such as {0:020}.log")
    return logs


def _hold_directory(directory: Path, closing: ExitStack) -> HeldFiles:
    for _ in range(LISTINGS_MAX - 1):
        with ExitStack() as attempt, suppress(_MissingError):
            held = _hold_listed(directory, attempt)
            closing.push(attempt.pop_all())
            return held
    return _hold_listed(directory, closing)


def _hold_listed(directory: Path, closing: ExitStack) -> HeldFiles:
    try:
        names = sorted(os.listdir(directory))
    except OSError as exc:
        raise _unreadable(directory, exc) from None
    open_files.raise_limit()
    held = HeldFiles(str(directory), directory)
    for name in names:
        held.add(directory / name, closing)
    # The partitions of topics have such segments too, and nothing tells an empty one from that of a new controller.
    is_named = directory.resolve().name == fmt.LOG_DIRECTORY
    if not held.snapshots and not any(is_named or file.size for _, file in held.segments):
        inner = [name for name in names if os.path.isdir(directory / name / fmt.LOG_DIRECTORY)]
        advice = f"name a directory that has one, such as {directory / inner[0]}" if inner else WHAT_TO_NAME
        raise UnreadableError(f"{directory}: there is no metadata log here: {advice}")
    for _, file in held.snapshots:  # a directory may be one of backups
        held.backup = _backup_tag(file) or held.backup
    return held


def hold_alone(path: Path, closing: ExitStack) -> HeldFiles:
    """One snapshot or backup, whatever its name is; of a stream, also a segment. Raises UnreadableError."""
    file = copy_stream(path, closing) if is_stream(path) else _open(path, closing)
    try:
        _, first = next(walk(file))
    except StopIteration:
        raise LogFileError(f"{path}: the file is empty") from None
    except Damage as damage:
        raise LogFileError(f"{path}: {damage}; {not_a_log(file.read(0, 2))}: {WHAT_TO_NAME}") from None
    held = HeldFiles(str(path), backup=_backup_tag(file))
    if not first.control or not isinstance(first.control[0], SnapshotHeader):
        if not is_stream(path):
            raise LogFileError(f"{path}: byte 0: this is no snapshot: it does not begin with a header")
        held.segments.append((first.base_offset, file))
        return held
    named = _ID_IN_NAME.search(path.name)
    end_offset = held.backup.end_offset if held.backup else int(named[1]) if named else 1
    held.snapshots.append((OffsetAndEpoch(first.leader_epoch, Offset(end_offset)), file))
    if named is None and held.backup is None:
        text = (
            f"{path}: only the name of a snapshot says at which offset it ends, so all offsets count as 0 or 1: give "
            "it the name again that it had, such as 00000000000000001230-0000000004.checkpoint"
        )
        held.findings.append(Finding(text, "unsure"))
    elif (by_name := fmt.parse_snapshot_name(path.name)) is not None and by_name != held.snapshots[0][0]:
        text = (
            f"{path}: by its name, the snapshot ends at offset {by_name.offset} in epoch {by_name.epoch}, but by its "
            f"contents at {end_offset} in epoch {first.leader_epoch}"
        )
        held.findings.append(Finding(text, "unsure"))
    return held


def _backup_tag(file: OpenFile) -> BackupTag | None:
    """What the header of a backup says; None for any other file."""
    try:
        header = next(walk(file))[1].control[0]
        return backup_tag_of(header) if isinstance(header, SnapshotHeader) else None
    except (StopIteration, IndexError, Damage, CodecError):
        return None


def _cluster_id(meta_properties: Path) -> str:
    try:
        return fmt.parse_properties(meta_properties.read_bytes()).get("cluster.id", "")
    except (OSError, CodecError):
        return ""


class _MissingError(UnreadableError):
    """A file or directory does not exist."""


def _open(path: Path, closing: ExitStack) -> OpenFile:
    try:
        handle = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)  # a pipe of this name must not block
    except OSError as exc:
        raise _unreadable(path, exc) from None
    closing.callback(os.close, handle)
    status = os.fstat(handle)
    if not stat.S_ISREG(status.st_mode):
        raise UnreadableError(f"{path}: this has the name of a log's file, but is no file: open a copy without it")
    return OpenFile(str(path), status.st_size, handle)


def _unreadable(path: Path, exc: OSError) -> UnreadableError:
    if isinstance(exc, PermissionError):
        return UnreadableError(f"{path}: you may not read this: run the command as the user who owns it, or on a copy")
    if isinstance(exc, FileNotFoundError | NotADirectoryError):
        return _MissingError(f"{path}: there is no such file or directory: {WHAT_TO_NAME}")
    return UnreadableError(f"{path}: {exc.strerror}")
