"""Finds out which snapshot a file is, and reads it into a metadata image."""

from pathlib import Path

import attrs

from yakt.batch import SnapshotHeader
from yakt.errors import CodecError, ReplayError, StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.image import snapshot
from yakt.image.image import MetadataImage
from yakt.logfiles.files import OpenFile, open_file
from yakt.logfiles.log_reader import LogFileError
from yakt.logfiles.streams import not_a_log
from yakt.metadata.codec import decode_values
from yakt.metadata.tags import BackupTag, backup_tag_of
from yakt.storage.format import parse_snapshot_name
from yakt.storage.scan import Damage, walk
from yakt.storage.snapshots import checked_batches

YAKT_TAGS = 10_000
"""YAKt's own tagged fields have numbers from here on (see yakt/metadata/TAGS.md). Kafka's start at 0."""


@attrs.frozen
class LoadedSnapshot:
    """A snapshot: its number of records, its image, and whether its records have YAKt's tagged fields."""

    count: int
    image: MetadataImage
    has_tags: bool


def identify(file: OpenFile) -> tuple[OffsetAndEpoch, BackupTag | None]:
    """The id of a snapshot, and what its header says if it is a backup. Raises LogFileError."""
    path = file.path
    try:
        _, first = next(walk(file))
    except StopIteration:
        raise LogFileError(f"{path}: the file is empty") from None
    except Damage as damage:
        raise LogFileError(f"{path}: {damage}; {not_a_log(file.read(0, 2))}") from None
    header = first.control[0] if first.control else None
    if not isinstance(header, SnapshotHeader):
        raise LogFileError(f"{path}: byte 0: this is no snapshot: it does not begin with a header")
    try:
        tag = backup_tag_of(header)
    except CodecError as exc:
        raise LogFileError(f"{path}: byte 0: {exc}") from None
    named = parse_snapshot_name(Path(path).name)
    if tag is None and named is None:
        raise LogFileError(
            f"{path}: only the name of such a file says at which offset the snapshot ends: "
            "give it the name again that it had in the data directory, such as "
            "00000000000000001230-0000000004.checkpoint"
        )
    end_offset = tag.end_offset if tag is not None else named.offset if named is not None else 0
    snapshot_id = OffsetAndEpoch(first.leader_epoch, Offset(end_offset))
    if named is not None and named != snapshot_id:
        raise LogFileError(
            f"{path}: by its name, the snapshot ends at offset {named.offset} in epoch {named.epoch}, but by its "
            f"contents at {snapshot_id.offset} in epoch {snapshot_id.epoch}"
        )
    return snapshot_id, tag


def load_snapshot(path: Path, snapshot_id: OffsetAndEpoch) -> LoadedSnapshot:
    """Read a snapshot file. Raises LogFileError, UnreadableError and FileNotFoundError."""
    with open_file(path) as file:
        return read_snapshot(file, snapshot_id)


def read_snapshot(file: OpenFile, snapshot_id: OffsetAndEpoch) -> LoadedSnapshot:
    """The same for a file that is open."""
    loader: snapshot.SnapshotLoader | None = None
    has_tags = False
    count = 0
    try:
        for batch in checked_batches(file, snapshot_id):
            if loader is None:
                header = batch.control[0]
                assert isinstance(header, SnapshotHeader)  # checked_batches has checked that
                time_ms = header.last_contained_log_timestamp
                loader = snapshot.SnapshotLoader(snapshot_id.offset, snapshot_id.epoch, time_ms, batch.control)
            elif batch.control:
                loader.image.take_control(batch.control)
            else:
                records, _ = decode_values(batch.body)
                has_tags = has_tags or any(tag >= YAKT_TAGS for record in records for tag, _ in record.tags)
                loader.add(records)
            count += batch.count
    except StorageError as exc:
        raise LogFileError(str(exc)) from None
    except (CodecError, ReplayError) as exc:
        raise LogFileError(f"{file.path}: the batch at offset {count}: {exc}") from None
    assert loader is not None  # checked_batches refuses an empty file
    return LoadedSnapshot(count, loader.finish(), has_tags)
