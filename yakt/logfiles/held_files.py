"""Finds the segments and snapshots that a path stands for, and opens all of them at once.

A server may be appending to them, and deleting old ones. What is open stays readable, and each file is read only up to
the size that it had then. Nothing is written or locked.
"""

import os
import re
import stat
from contextlib import ExitStack, suppress
from pathlib import Path

import attrs

from yakt.batch import SnapshotHeader
from yakt.errors import CodecError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logfiles.files import OpenFile, UnreadableError
from yakt.logfiles.streams import is_stream, open_input
from yakt.metadata.tags import BackupTag, backup_tag_of
from yakt.storage import format as fmt
from yakt.storage.scan import Damage, walk

LISTINGS_MAX = 5
"""How often a directory is listed while a running server deletes one of its files each time."""
WHAT_TO_NAME = f"name a directory that has {fmt.LOG_DIRECTORY}, that directory itself, a snapshot or a backup"
_OFFSET_IN_NAME = re.compile(r"(\d{20})-\d{10}")


@attrs.define
class HeldFiles:
    """The open files of one log, in the order of their offsets."""

    segments: list[OpenFile] = attrs.Factory(list)
    snapshots: list[tuple[OffsetAndEpoch, OpenFile]] = attrs.Factory(list)
    cluster_id: str = ""
    """Empty if no file has it."""
    voter_ids: tuple[int, ...] = ()
    """Those that a backup names."""
    ends_with_segment: bool = False
    """The path is a segment: the past is wanted, even if a snapshot has a later state."""
    warnings: list[str] = attrs.Factory(list)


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
        held, directory = _hold_directory(path.parent, closing, base_offset), path.parent
    else:
        file = closing.enter_context(open_input(path)) if is_stream(path) else _open(path, closing)
        held, directory = _hold_snapshot(file, path.name), path.parent
    directory = directory.resolve()
    if not held.cluster_id and directory.name == fmt.LOG_DIRECTORY:
        held.cluster_id = _cluster_id(directory.parent / fmt.META_PROPERTIES)
    return held


def _hold_directory(directory: Path, closing: ExitStack, last_base_offset: Offset | None = None) -> HeldFiles:
    for _ in range(LISTINGS_MAX - 1):
        with ExitStack() as attempt, suppress(_MissingError):
            held = _hold_listed(directory, attempt, last_base_offset)
            closing.push(attempt.pop_all())
            return held
    return _hold_listed(directory, closing, last_base_offset)


def _hold_listed(directory: Path, closing: ExitStack, last_base_offset: Offset | None) -> HeldFiles:
    try:
        names = sorted(os.listdir(directory))
    except OSError as exc:
        raise _unreadable(directory, exc) from None
    held = HeldFiles(ends_with_segment=last_base_offset is not None)
    for name in names:
        if (base_offset := fmt.parse_segment_name(name)) is not None:
            if last_base_offset is None or base_offset <= last_base_offset:
                held.segments.append(_open(directory / name, closing))
        elif (snapshot_id := fmt.parse_snapshot_name(name)) is not None:
            held.snapshots.append((snapshot_id, _open(directory / name, closing)))
    # The partitions of topics have such segments too, and nothing tells an empty one from that of a new controller.
    is_named = directory.resolve().name == fmt.LOG_DIRECTORY
    if not held.snapshots and not any(is_named or file.size for file in held.segments):
        inner = [name for name in names if os.path.isdir(directory / name / fmt.LOG_DIRECTORY)]
        advice = f"name a directory that has one, such as {directory / inner[0]}" if inner else WHAT_TO_NAME
        raise UnreadableError(f"{directory}: there is no metadata log here: {advice}")
    for _, file in held.snapshots:  # a directory may be one of backups
        if (tag := _backup_tag(file)) is not None:
            held.cluster_id, held.voter_ids = tag.cluster, tag.voters
    return held


def _hold_snapshot(file: OpenFile, name: str) -> HeldFiles:
    """One snapshot or backup, whatever its name is."""
    try:
        _, first = next(walk(file))
    except (StopIteration, Damage):
        first = None
    if first is None or not first.control or not isinstance(first.control[0], SnapshotHeader):
        if file.read(0, 2) == b"\x1f\x8b":
            raise UnreadableError(f"{file.path}: this is compressed with gzip: unpack it, and open what it holds")
        raise UnreadableError(f"{file.path}: this is no snapshot, or its start is damaged: {WHAT_TO_NAME}")
    held = HeldFiles()
    if (tag := _backup_tag(file)) is not None:
        end_offset, held.cluster_id, held.voter_ids = tag.end_offset, tag.cluster, tag.voters
    elif named := _OFFSET_IN_NAME.search(name):
        end_offset = int(named[1])
    else:
        end_offset = 1
        held.warnings.append(
            f"{file.path}: only the name of a snapshot says at which offset it ends, so all offsets are shown as 0 or "
            "1: give it its name again, such as 00000000000000001230-0000000004.checkpoint"
        )
    held.snapshots.append((OffsetAndEpoch(first.leader_epoch, Offset(end_offset)), file))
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
