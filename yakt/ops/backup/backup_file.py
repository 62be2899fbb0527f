"""Reads and checks what a cluster can be restored from, and says what it holds.

That is a backup, any other snapshot file of YAKt or Kafka, or the directory of a broker, a node or a controller.
"""

from collections.abc import Mapping
from datetime import UTC, datetime
from pathlib import Path

import attrs

from yakt.errors import CodecError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.image.unsupported_features import feature_levels, obstacles_in, unsupported_features
from yakt.logfiles.files import LogFiles, UnreadableError, find_logs
from yakt.logfiles.log_reader import LogFileError
from yakt.logfiles.replay import load_image
from yakt.logfiles.snapshot_file import identify, read_snapshot
from yakt.logfiles.streams import open_input
from yakt.metadata.answers import Answer
from yakt.metadata.queries import ShowSummary
from yakt.metadata.tags import BackupTag
from yakt.queries.answer import answer
from yakt.storage.format import META_PROPERTIES, parse_meta_properties, snapshot_name


@attrs.frozen
class Backup:
    """A snapshot file, or a directory with a log, that was read to its end."""

    path: Path
    snapshot_id: OffsetAndEpoch
    """Of a directory: the epoch of its last record, and the offset after it."""
    image: MetadataImage
    cluster: str
    """The id of the cluster; "" if it is not known, as for a snapshot from a data directory."""
    voters: tuple[int, ...]
    size: int | None = None
    """None for a directory."""
    record_count: int | None = None
    """With control records; None for a directory."""
    notes: tuple[str, ...] = ()
    """What was left out of a log, in words."""
    is_saved: bool = False
    """Whether `yakt snapshot save` has made it, so that the cluster has moved to YAKt already."""

    @property
    def is_directory(self) -> bool:
        """Whether it is the log of a broker or node, and not a snapshot."""
        return self.size is None

    @property
    def problems(self) -> list[str]:
        """Why a node of this release could not use the metadata."""
        obstacles = [] if self.is_saved else obstacles_in(self.image)
        return [*unsupported_features(feature_levels(self.image)), *obstacles]


def read_backup(path: Path) -> Backup:
    """Read a file, a stream or a directory completely, check it, and load its image.

    Raises UnreadableError, and LogFileError, which says where and how it is damaged.
    """
    if path.is_dir():
        return _read_directory(path)
    try:
        with open_input(path) as file:
            snapshot_id, found = identify(file)
            loaded = read_snapshot(file, snapshot_id)
    except FileNotFoundError:
        raise UnreadableError(f"{path}: no such file") from None
    image, tag = loaded.image, found or BackupTag(snapshot_id.offset)
    voters = _voters_of(image) or tuple(sorted(tag.voters))
    return Backup(path, snapshot_id, image, tag.cluster, voters, file.size, loaded.count, is_saved=found is not None)


def _read_directory(path: Path) -> Backup:
    [files] = find_logs([path])
    notes: list[str] = []
    image = load_image(files, notes.append)
    if not image.end_offset or not len(image.features):
        raise LogFileError(f"{path}: its log has no metadata yet: take the directory of another broker or node")
    end = OffsetAndEpoch(Epoch(image.epoch), Offset(image.end_offset))
    return Backup(path, end, image, _cluster_of(files), _voters_of(image), notes=tuple(notes))


def _voters_of(image: MetadataImage) -> tuple[int, ...]:
    return () if image.voters is None else tuple(sorted(voter.id for voter in image.voters.voters))


def _cluster_of(files: LogFiles) -> str:
    """The cluster that meta.properties names; "" if the log was copied without it, or if it cannot be read."""
    assert files.directory is not None
    try:
        return parse_meta_properties((files.directory.resolve().parent / META_PROPERTIES).read_bytes()).cluster_id
    except (OSError, CodecError):
        return ""


def describe(backup: Backup) -> Mapping[str, object]:
    """What the backup holds, by name, in the order to show it. `kafka_name` is the name that `kafka-dump-log` needs."""
    image = backup.image
    summary = answer(image, ShowSummary())
    assert isinstance(summary, Answer)
    counts = summary.pairs
    time = None if image.timestamp_ms <= 0 else datetime.fromtimestamp(image.timestamp_ms / 1000, UTC)
    held: dict[str, object] = {
        "cluster": backup.cluster or None,
        "offset": backup.snapshot_id.offset,
        "epoch": backup.snapshot_id.epoch,
        "time": None if time is None else time.isoformat(timespec="milliseconds").replace("+00:00", "Z"),
        "voters": list(backup.voters) or None,
        "kraft_version": image.kraft_version,
        "brokers": counts["brokers"],
        "topics": counts["topics"],
        "partitions": counts["partitions"],
        "configs": sum(len(image.configs.get(key) or ()) for key in image.configs.all_keys()),
        "quotas": len(image.quotas),
        "credentials": len(image.scram),
        "acls": len(image.acls),
        "tokens": len(image.tokens),
    }
    if backup.is_directory:
        return held
    name = Path(snapshot_name(backup.snapshot_id)).name
    return held | {"kafka_name": name, "records": backup.record_count, "bytes": backup.size}
