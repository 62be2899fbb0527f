"""Whether a Kafka server may be configured with a data directory, so that a node must create Kafka's lock file there.

A node cannot simply always create the file: `kafka-metadata-shell.sh` locks it too if it exists, and could then read no
running node. Nor can a node wait for a sign of Kafka: a replaced disk of a migrated cluster has none, and neither has a
directory that was restored from its backup. So the file is left out only if YAKt is known to have bootstrapped the
cluster. The files of `kafka-storage.sh format` say nothing about that.

The directory is read before it is locked or checked. What cannot be read counts as unknown.

If Kafka starts in a directory without the file, the node stops. Restored and recovered nodes always hold the lock.
"""

import enum
import os
from contextlib import suppress
from pathlib import Path

from yakt.batch import LeaderChange
from yakt.errors import CodecError
from yakt.ids import FOUNDED, ZERO_UUID, Offset, Uuid
from yakt.storage import format as fmt
from yakt.storage.scan import WINDOW
from yakt.wire.batch import read_batch

_WRITTEN_BY_KAFKA = (*fmt.INDEXES, ".snapshot")
"""A node deletes Kafka's indexes at its start, but leaves the producer states."""


class Provenance(enum.Enum):
    """Where a directory comes from, and how that is known."""

    KAFKA_OR_UNKNOWN = enum.auto()
    YAKT = enum.auto()
    YAKT_BY_FIRST_RECORD = enum.auto()
    """The evidence goes when the log is trimmed, unless `remember_bootstrap` is called."""


def find_provenance(directory: Path) -> Provenance:
    """Read the provenance of a directory, which need not exist."""
    try:
        return _find(directory)
    except (OSError, CodecError):
        return Provenance.KAFKA_OR_UNKNOWN


def remember_bootstrap(dir_fd: int) -> None:
    """Record that YAKt has bootstrapped the cluster. If the record is lost, the node merely holds a needless lock."""
    with suppress(OSError):
        os.close(os.open(fmt.BOOTSTRAPPED, os.O_WRONLY | os.O_CREAT, 0o600, dir_fd=dir_fd))


def _find(directory: Path) -> Provenance:
    if fmt.parse_meta_properties((directory / fmt.META_PROPERTIES).read_bytes()).node_id < 0:
        return Provenance.YAKT  # Kafka refuses the directory of `yakt follow`.
    if any(path.suffix in _WRITTEN_BY_KAFKA for path in (directory / fmt.LOG_DIRECTORY).iterdir()):
        return Provenance.KAFKA_OR_UNKNOWN

    lineage_id = _lineage_id(directory)
    if lineage_id.startswith(FOUNDED):
        return Provenance.YAKT

    # A cluster that YAKt bootstraps from the voters of a formatted directory may have no lineage id, like Kafka's.
    if lineage_id == ZERO_UUID and (directory / fmt.BOOTSTRAPPED).exists():
        return Provenance.YAKT
    if _starts_with_record_of_yakt(directory, lineage_id):
        return Provenance.YAKT_BY_FIRST_RECORD
    return Provenance.KAFKA_OR_UNKNOWN


def _lineage_id(directory: Path) -> Uuid:
    try:
        return fmt.parse_lineage((directory / fmt.LINEAGE).read_bytes())
    except FileNotFoundError:
        return ZERO_UUID


def _starts_with_record_of_yakt(directory: Path, lineage_id: Uuid) -> bool:
    with (directory / fmt.segment_name(Offset(0))).open("rb") as segment:
        batch = read_batch(segment.read(WINDOW), 0)
    first = batch.control[0] if batch is not None and batch.control else None
    if not isinstance(first, LeaderChange):
        return False
    if first.lineage_id != lineage_id:
        return False  # The nodes have dropped the id, because Kafka has led since (`yakt.storage.membership`).
    return first.mark != 0 or first.lineage_id != ZERO_UUID
