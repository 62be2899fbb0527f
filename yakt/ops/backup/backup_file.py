"""Reads and checks what a cluster can be restored from, and describes its contents.

That is a backup, any other snapshot file of YAKt or Kafka, or the directory of a broker, a node or a controller.
"""

from collections.abc import Mapping
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path

import attrs

from yakt.ids import Epoch, OffsetAndEpoch, Uuid
from yakt.image.image import MetadataImage
from yakt.image.partition_table import HAS_LOST_DIRECTORY
from yakt.image.unsupported_features import feature_levels, obstacles_in, unsupported_features
from yakt.logfiles.files import LogFileError
from yakt.logfiles.held_files import hold_alone, hold_files
from yakt.logfiles.leftovers import drop_inherited, dropped_warnings, restore_warnings
from yakt.logfiles.state import StateOfFiles, load_snapshot, whole_state
from yakt.logfiles.stretches import NORMAL
from yakt.metadata.answers import Answer
from yakt.metadata.queries import ShowSummary
from yakt.metadata.reasons import ReasonCode
from yakt.metadata.tags import BackupTag
from yakt.queries.answer import answer
from yakt.storage.format import parse_snapshot_name, snapshot_name


@attrs.frozen
class Backup:
    """A snapshot file, or a directory with a log, that was read to its end."""

    path: Path
    snapshot_id: OffsetAndEpoch
    """For a directory: the epoch of its last record, and the offset after that record."""
    image: MetadataImage
    cluster: str
    """The id of the cluster; "" if it is not known, as for a snapshot from a data directory."""
    voters: tuple[int, ...]
    size: int | None = None
    """None for a directory."""
    record_count: int | None = None
    """The number of records, including control records; None for a directory."""
    notes: tuple[str, ...] = ()
    """Descriptions of the parts of a log that were skipped."""
    is_part: bool = False
    """Whether the backup lacks, or may lack, records that its cluster has written. `notes` say which."""
    is_saved: bool = False
    """Whether `yakt snapshot save` created it, so that the cluster may have migrated to YAKt already."""
    is_cut_short: bool = False
    """Whether its log continues with records of a feature level that this release does not know."""
    reached_offset: int = 0
    """For a directory: the highest end offset that its files show the log to have had."""
    leftovers: tuple[str, ...] = ()
    """Warnings about the configs of deleted topics, which intact files can have too."""
    has_log: bool = False
    """False for a snapshot, and for a directory without log segments, such as one in which backups are kept."""
    lineage_id: Uuid | None = None
    """The lineage that the last leader's first record names; None if the log has no such record after its snapshot."""

    @property
    def is_directory(self) -> bool:
        """Whether the source is the log directory of a broker or node, and not a snapshot."""
        return self.size is None

    @property
    def unknown_levels(self) -> list[str]:
        """Reasons why this release may have misread the backup."""
        return list(unsupported_features(feature_levels(self.image)))

    @property
    def obstacles(self) -> list[str]:
        """Why its cluster cannot migrate from Kafka's controllers to YAKt. These are not errors in the files."""
        return obstacles_in(self.image)

    @property
    def problems(self) -> list[str]:
        """Why a node of this release could not use the metadata."""
        return [*self.unknown_levels, *([] if self.is_saved else self.obstacles)]


def read_backup(path: Path, *, up_to_damage: bool = False) -> Backup:
    """Read a file, a stream or a directory completely, check it, and load its image.

    Raises UnreadableError, and LogFileError, which says where and how it is damaged. With `up_to_damage`, a
    damaged log in a directory is read as far as it is intact, and records that cannot be replayed are skipped.
    """
    with ExitStack() as closing:
        if path.is_dir():
            return _of_directory(path, whole_state(hold_files(path, closing), closing, up_to_damage=up_to_damage))
        files = hold_alone(path, closing)
        if doubts := [finding.text for finding in files.findings if not finding.is_at_end]:
            raise LogFileError(doubts[0])
        if not files.snapshots:
            raise LogFileError(f"{path}: byte 0: this is a log segment, not a snapshot: specify its directory")
        if files.formatted and parse_snapshot_name(path.name) is None:
            raise LogFileError(
                f"{path}: kafka-storage format has written this bootstrap snapshot, so it has no cluster metadata yet"
            )
        [(snapshot_id, file)] = files.snapshots
        loaded = load_snapshot([file], snapshot_id, lenient=up_to_damage)
        snapshot_check = drop_inherited(files, snapshot_id, loaded.image)
    image, tag = loaded.image, files.backup or BackupTag(snapshot_id.offset)
    voters, count = _voters_of(image) or tuple(sorted(tag.voters)), loaded.record_count
    notes = tuple(finding.text for finding in files.findings)
    return Backup(
        path,
        snapshot_id,
        image,
        tag.cluster,
        voters,
        file.size,
        count,
        notes,
        bool(tag.missing),
        is_saved=files.backup is not None,
        leftovers=(*dropped_warnings(image), *restore_warnings(image, snapshot_check)),
    )


def _of_directory(path: Path, state: StateOfFiles) -> Backup:
    image = state.image
    notes = [finding.text for finding in state.findings if finding.code != ReasonCode.LEFTOVER_CONFIGS]
    if not image.end_offset or not len(image.features):
        raise LogFileError(f"{path}: its log has no metadata yet: use the directory of another broker or node")
    if state.store.unfinished is not None:
        notes.append(f"{state.store.unfinished.reason}, {NORMAL}: it was left out")
    if is_cut_short := state.end_offset < state.store.end_offset:
        notes.append(f"{path}: the records from offset {state.end_offset} on cannot be read by this release of YAKt")
    is_part = is_cut_short or any(finding.harm == "incomplete" for finding in state.findings)
    end = OffsetAndEpoch(Epoch(image.epoch), state.end_offset)
    leader_change = state.store.leader_change
    return Backup(
        path,
        end,
        image,
        state.files.cluster_id,
        _voters_of(image),
        notes=tuple(notes),
        is_part=is_part,
        is_cut_short=is_cut_short,
        reached_offset=state.store.reached_offset,
        leftovers=(*dropped_warnings(image), *restore_warnings(image, state.snapshot_check)),
        has_log=bool(state.files.segments),
        lineage_id=None if leader_change is None else leader_change.lineage_id,
    )


def _voters_of(image: MetadataImage) -> tuple[int, ...]:
    return () if image.voters is None else tuple(sorted(voter.id for voter in image.voters.voters))


def describe(backup: Backup) -> Mapping[str, object]:
    """The backup's properties by name, in display order. `kafka_name` is the name that `kafka-dump-log` needs."""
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
        "lost_marks": len(image.partitions.having(HAS_LOST_DIRECTORY)),
    }
    if backup.is_directory:
        return held
    name = Path(snapshot_name(backup.snapshot_id)).name
    return held | {"kafka_name": name, "records": backup.record_count, "bytes": backup.size}
