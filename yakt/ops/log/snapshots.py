"""Loads the snapshots that `yakt log --verify` checks, and compares them with the image of the log."""

import hashlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

import attrs
from msgspec.structs import replace

from yakt.batch import Voters
from yakt.errors import CodecError, StorageError
from yakt.ids import OffsetAndEpoch
from yakt.image import snapshot
from yakt.image.image import MetadataImage
from yakt.image.row_records import config_records, with_sorted_end_points, with_sorted_entity
from yakt.line.replies import format_value
from yakt.logfiles.files import OpenFile
from yakt.logfiles.leftovers import topic_configs
from yakt.logfiles.state import load_snapshot
from yakt.metadata.codec import decode, decode_values, encode, kind_of, shown_record
from yakt.metadata.optional_configs import is_optional
from yakt.metadata.records import ConfigRecord, NoOpRecord, Record, ZkMigrationStateRecord
from yakt.metadata.tags import ORIGIN, StateTag, state_tag_of
from yakt.storage.snapshots import checked_batches
from yakt.wire import batch as wire
from yakt.wire import no_ops

SHOWN_MAX = 240
_NO_OP = no_ops.VALUE[:3]
"""How a NoOpRecord starts, with or without tags."""


class SnapshotImages:
    """Loads the snapshots of one log in order.

    A quiet cluster writes the same records every hour. Such a snapshot is checked to its end, but shares the image of
    the one before it, so the caller must not change an image.
    """

    def __init__(self) -> None:
        self._digest: bytes | None = None
        self._last = MetadataImage(), 0

    def load(self, file: OpenFile, snapshot_id: OffsetAndEpoch) -> tuple[MetadataImage, int]:
        """The image of a snapshot, and the number of its records. Raises LogFileError."""
        digest = _digest(file, snapshot_id)
        if digest is None or digest != self._digest:
            loading = load_snapshot([file], snapshot_id)
            self._last = loading.image, loading.record_count
            self._digest = digest
        return self._last


def _digest(file: OpenFile, snapshot_id: OffsetAndEpoch) -> bytes | None:
    """A hash of all that a snapshot has, except for its header and its clock; None if the snapshot is damaged."""
    digest = hashlib.sha256()
    with suppress(StorageError, CodecError):
        for batch in checked_batches(file, snapshot_id):
            if batch.control:
                digest.update(repr(batch.control if batch.base_offset else batch.control[1:]).encode())
            elif _NO_OP not in batch.body:
                digest.update(b"%d:%s" % (batch.count, batch.body[wire.RECORDS_START :]))
            else:
                digest.update(repr([None if _is_clock(value) else value for value in wire.values(batch.body)]).encode())
        return digest.digest()
    return None


def _is_clock(value: bytes) -> bool:
    record = decode(value) if value.startswith(_NO_OP) else None
    tag = state_tag_of(record) if isinstance(record, NoOpRecord) and len(record.tags) == 1 else None
    return tag is not None and tag == StateTag(clock_ms=tag.clock_ms)


@attrs.frozen
class Comparison:
    """How a snapshot differs from the log. The `dropped` configs, which Kafka may omit, are not among `differences`."""

    dropped: Sequence[ConfigRecord]
    differences: Sequence[str]
    inherited: Sequence[ConfigRecord] = ()
    """The topic configs that only a snapshot of Kafka's has. They are not among `differences` either."""


def compare(stored: MetadataImage, rebuilt: MetadataImage, *, has_tags: bool) -> Comparison:
    """Compare a snapshot's image with the log's. YAKt's own tagged fields count only with `has_tags`."""
    dropped = [] if has_tags else _optional_only_in(rebuilt, stored)
    if rebuilt.hash_check.is_from_kafka:
        dropped += _optional_only_in(stored, rebuilt)
    excused = set(dropped)
    inherited = []
    for record in topic_configs(stored) if stored.hash_check.is_from_kafka else ():
        if record not in excused and rebuilt.config(record.resource_type, record.resource_name, record.name) is None:
            inherited.append(record)

    differences = list(_differences(stored, rebuilt, has_tags, excused.union(inherited)))
    if not inherited and stored.hash - stored.optional_hash != rebuilt.hash - rebuilt.optional_hash:
        differences.append(f"image hash {stored.hash:#018x}, and {rebuilt.hash:#018x} for the log")
    return Comparison(dropped, differences, inherited)


def has_own_tags(file: OpenFile, snapshot_id: OffsetAndEpoch) -> bool:
    """Whether the records of a snapshot have YAKt's own tagged fields."""
    batches = (batch for batch in checked_batches(file, snapshot_id) if not batch.control)
    return any(tag >= ORIGIN for batch in batches for one in decode_values(batch.body)[0] for tag, _ in one.tags)


def _optional_only_in(image: MetadataImage, other: MetadataImage) -> list[ConfigRecord]:
    """The optional configs of `image` for which the other image has no value at all."""
    records = (one for key, row in image.configs.each() for one in config_records(key, row))
    optional = (one for one in records if is_optional(one.resource_type, one.name))
    return [one for one in optional if other.config(one.resource_type, one.resource_name, one.name) is None]


def _differences(
    stored: MetadataImage, rebuilt: MetadataImage, has_tags: bool, dropped: set[ConfigRecord]
) -> Iterator[str]:
    """The records that only one of two images has, except for the `dropped` ones, and other differences."""
    # Nearly all records have the same bytes in both images, and need not be decoded.
    in_snapshot, in_log = _values(stored), _values(rebuilt)
    inside = _comparable((in_snapshot - in_log).elements(), stored, has_tags)
    outside = _comparable((in_log - in_snapshot).elements(), rebuilt, has_tags)
    for values, where in ((inside - outside, "snapshot"), (outside - inside, "log")):
        for value in sorted(values):
            record = decode(value)
            if type(record) is not ConfigRecord or record not in dropped:
                yield f"only the {where} has {kind_of(record)} {_identity(record)}"
    if stored.kraft_version != rebuilt.kraft_version:
        yield f"kraft.version {stored.kraft_version}, and {rebuilt.kraft_version} in the log"
    if _voters(stored, has_tags) != _voters(rebuilt, has_tags):
        yield "the voters"


def _values(state: MetadataImage) -> Counter[bytes]:
    """The records that a snapshot of this state has."""
    return Counter(value for group in snapshot.values_of(state) for value in group)


def _comparable(values: Iterable[bytes], state: MetadataImage, has_tags: bool) -> Counter[bytes]:
    """Put records into the form in which they are compared, without YAKt's own if `has_tags` is false."""
    if has_tags:
        return Counter(value for value in values if not _may_be_missing(decode(value)))
    records = (with_sorted_entity(with_sorted_end_points(decode(value))) for value in values)
    return Counter(
        encode(replace(record, tags=tuple(pair for pair in record.tags if pair[0] < ORIGIN)), state.metadata_version)
        for record in records
        if not isinstance(record, NoOpRecord | ZkMigrationStateRecord)
    )


def _voters(state: MetadataImage, has_tags: bool) -> Voters | None:
    """The voters in the log, without the addresses that only YAKt knows if `has_tags` is false."""
    if state.voters is None or has_tags:
        return state.voters
    return replace(state.voters, voters=tuple(replace(voter, peer_address="") for voter in state.voters.voters))


def _may_be_missing(record: Record) -> bool:
    """Whether a record may be missing because releases differ in keeping it: remembered requests, their clock,
    handovers, signs and their evidence, certificates, and the migration state.
    """
    tag = state_tag_of(record) if isinstance(record, NoOpRecord) else None
    return isinstance(record, ZkMigrationStateRecord) or (
        tag is not None
        and bool(tag.requests or tag.clock_ms or tag.handovers or tag.signs or tag.evidence or tag.certificates)
    )


def _identity(record: Record) -> str:
    shown = " ".join(f"{key}={format_value(value)}" for key, value in shown_record(record).items())  # type: ignore[arg-type]
    return shown if len(shown) <= SHOWN_MAX else f"{shown[:SHOWN_MAX]}…"
