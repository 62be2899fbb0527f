"""Refuses a directory of Kafka's whose cluster YAKt would damage, before any file in it is changed.

It only reads, and leaves whatever it cannot read to the storage, which says what is wrong.
"""

import contextlib
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import BinaryIO

import attrs

from yakt.batch import RecordBatch
from yakt.errors import CodecError, StorageError
from yakt.image.unsupported_features import obstacles_to_moving
from yakt.metadata.codec import decode_values
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import FeatureLevelRecord, Record, RegisterBrokerRecord, ZkMigrationStateRecord
from yakt.metadata.tags import ORIGIN
from yakt.storage import format as fmt
from yakt.storage.scan import Damage, walk


def check_movable(directory: Path) -> None:
    """Raise StorageError if the log ends at too low a metadata.version, or during a migration from ZooKeeper.

    A log that a node of YAKt has written to is not refused, since that would only leave its cluster without a quorum.
    """
    level, migration_state, has_brokers = None, 0, False
    with contextlib.suppress(OSError, Damage, CodecError):
        for record in _records(directory / fmt.LOG_DIRECTORY):
            if any(tag >= ORIGIN for tag, _ in record.tags):
                return
            if isinstance(record, FeatureLevelRecord) and record.name == METADATA_VERSION:
                level = record.feature_level
            elif isinstance(record, ZkMigrationStateRecord):
                migration_state = record.zk_migration_state
            elif isinstance(record, RegisterBrokerRecord):
                has_brokers = True
    if obstacles := list(obstacles_to_moving(level, migration_state, has_brokers=has_brokers)):
        raise StorageError("\n".join(f"{directory}: {obstacle}. Nothing was changed" for obstacle in obstacles))


def _records(log: Path) -> Iterator[Record]:
    """The first records of the newest snapshot, among which are the levels and the migration, and then the log."""
    names = sorted(path.name for path in log.iterdir())
    snapshots = [(one, name) for name in names if (one := fmt.parse_snapshot_name(name)) is not None]
    segments = [(base, name) for name in names if (base := fmt.parse_segment_name(name)) is not None]
    start_offset = 0
    if snapshots:
        snapshot_id, name = snapshots[-1]
        start_offset = snapshot_id.offset
        for batch in islice(_data_batches(log / name), 1):
            yield from decode_values(batch.body)[0]
    first = max((base for base, _ in segments if base <= start_offset), default=0)
    for name in (name for base, name in segments if base >= first):
        for batch in _data_batches(log / name):
            if batch.end_offset > start_offset:
                yield from decode_values(batch.body)[0]


@attrs.frozen
class _File:
    path: str
    size: int
    file: BinaryIO

    def read(self, position: int, count: int) -> bytes:
        self.file.seek(position)
        return self.file.read(count)


def _data_batches(path: Path) -> Iterator[RecordBatch]:
    with path.open("rb") as file:
        yield from (batch for _, batch in walk(_File(str(path), path.stat().st_size, file)) if not batch.control)
