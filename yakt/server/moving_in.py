"""Refuses a Kafka controller's directory that YAKt cannot migrate safely, before any file in it is changed.

This check only reads. Unreadable files are left to the storage layer, which reports what is wrong with them.
"""

from collections.abc import Iterator
from contextlib import ExitStack, suppress
from itertools import islice
from pathlib import Path

from yakt.batch import RecordBatch
from yakt.errors import CodecError, StorageError
from yakt.image.image import MetadataImage
from yakt.image.unsupported_features import obstacles_to_moving
from yakt.logfiles import leftovers
from yakt.logfiles.files import LogFileError, UnreadableError
from yakt.logfiles.held_files import HeldFiles, hold_files
from yakt.logfiles.state import whole_state
from yakt.logfiles.stretches import Break, scan
from yakt.metadata.codec import decode_values
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import FeatureLevelRecord, Record, RegisterBrokerRecord, ZkMigrationStateRecord
from yakt.metadata.retention import TOPIC_KEYS
from yakt.metadata.tags import ORIGIN
from yakt.storage import format as fmt
from yakt.storage.snapshots import checked_batches


def check_movable(directory: Path) -> None:
    """Raise StorageError if the log ends at too low a metadata.version, or during a migration from ZooKeeper, or if
    a topic in the snapshot has inherited a deleted topic's config that can delete records.

    A log that a node of YAKt has written to is not refused, since that would only leave its cluster without a quorum.
    """
    level, migration_state, has_brokers = None, 0, False
    with ExitStack() as closing, suppress(UnreadableError, StorageError, CodecError):
        for record in _records(hold_files(directory / fmt.LOG_DIRECTORY, closing)):
            if any(tag >= ORIGIN for tag, _ in record.tags):
                return
            if isinstance(record, FeatureLevelRecord) and record.name == METADATA_VERSION:
                level = record.feature_level
            elif isinstance(record, ZkMigrationStateRecord):
                migration_state = record.zk_migration_state
            elif isinstance(record, RegisterBrokerRecord):
                has_brokers = True
    obstacles = list(obstacles_to_moving(level, migration_state, has_brokers=has_brokers))
    obstacles += _inherited_configs(directory)
    if obstacles:
        raise StorageError("\n".join(f"{directory}: {obstacle}. Nothing was changed" for obstacle in obstacles))


def leftover_warnings(image: MetadataImage) -> list[str]:
    """What a node logs after it has loaded a snapshot with the configs of missing topics."""
    advice = "Run SNAPSHOT CREATE at this node, so that no broker gets these configs with Kafka's snapshot"
    return [f"{warning}. {advice}" for warning in leftovers.dropped_warnings(image)]


def _inherited_configs(directory: Path) -> list[str]:
    """A node cannot just leave such configs out, because it sends the snapshot's file to brokers and other nodes."""
    with ExitStack() as closing, suppress(UnreadableError, LogFileError, StorageError, CodecError):
        files = hold_files(directory / fmt.LOG_DIRECTORY, closing)
        if leftovers.may_have_inherited(files):
            state = whole_state(files, closing)
            deleting = [record for record in state.snapshot_check.inherited if record.name in TOPIC_KEYS]
            return leftovers.migration_obstacles(state.image, deleting)
    return []


def _records(files: HeldFiles) -> Iterator[Record]:
    """The first records of the newest snapshot, which include the feature levels and the ZooKeeper migration state, and
    then the log up to its first break.
    """
    start_offset = 0
    for snapshot_id, file in files.snapshots[-1:]:
        start_offset = snapshot_id.offset
        for batch in islice((one for one in checked_batches(file, snapshot_id) if not one.control), 1):
            yield from decode_values(batch.body)[0]
    for found in scan(files.segments_from(start_offset)):
        if isinstance(found, Break):
            return
        _, _, read = found
        if isinstance(read, RecordBatch) and not read.control and read.end_offset > start_offset:
            yield from decode_values(read.body)[0]
