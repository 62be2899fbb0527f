"""Finds the configs that a topic in a snapshot of Kafka's has inherited from an earlier topic of the same name.

`yakt.image.leftovers` says how that happens. In the snapshot, such a config looks like any other. But if the log still
has the topic's creation, it also has every config that was ever set for that topic. Any other one is a leftover.
"""

import re
import zlib
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cache
from itertools import islice

import attrs
from msgspec.structs import replace

from yakt.batch import RecordBatch
from yakt.errors import CodecError, ReplayError, StorageError
from yakt.ids import ZERO_UUID, OffsetAndEpoch
from yakt.image import from_log
from yakt.image.image import MetadataImage
from yakt.image.replay.configs import configs as replay_configs
from yakt.image.row_records import config_records
from yakt.logfiles.held_files import HeldFiles
from yakt.logfiles.stretches import Break, scan
from yakt.metadata.codec import decode, encode
from yakt.metadata.optional_configs import KEPT_BY_ALL
from yakt.metadata.printable import printable
from yakt.metadata.records import ConfigRecord, Record, RemoveTopicRecord, TopicRecord
from yakt.metadata.retention import TOPIC_KEYS
from yakt.metadata.rows import TOPIC_CONFIG
from yakt.storage.snapshots import checked_batches
from yakt.wire import batch as wire

PAGE = "docs/leftovers.md"
NAMED_MAX = 20
IN_USE_NAMED_MAX = 1000
"""An existing topic may rely on a dropped config to keep its records, so far more of those are named."""
_SAMPLES = (TopicRecord("", ZERO_UUID), RemoveTopicRecord(ZERO_UUID), ConfigRecord(TOPIC_CONFIG, "", "", None))
"""The types that matter here. Most other records are of partitions, and need not be decoded."""
_HEAD_BYTES = 21
"""The size of the shortest TopicRecord, up to its tags. Topics with the same first bytes only cost time."""
_SEARCH_BYTES = 1 << 20


@attrs.frozen
class SnapshotCheck:
    """The result of comparing a snapshot with the log before it."""

    inherited: Sequence[ConfigRecord] = ()
    uncompared: Sequence[ConfigRecord] = ()
    """The configs of the topics that are older than the log."""


def drop_inherited(files: HeldFiles, snapshot_id: OffsetAndEpoch, image: MetadataImage) -> SnapshotCheck:
    """Turn the inherited configs of an image that was just loaded from this snapshot into its `leftovers`."""
    stored = list(topic_configs(image)) if image.hash_check.is_from_kafka else []
    if not stored:
        return SnapshotCheck()
    logged = _logged_keys(files, snapshot_id)
    inherited = [record for record in stored if _is_inherited(record, logged)]
    if inherited and _leader_has_same_state(files, snapshot_id):
        return SnapshotCheck()

    offset = snapshot_id.offset - 1
    replay_configs(image, [(replace(record, value=None), offset, None) for record in inherited])
    image.forget_changes()
    for record in inherited:
        image.leftovers.note(record, offset)
    return SnapshotCheck(inherited, [record for record in stored if record.resource_name not in logged])


def _leader_has_same_state(files: HeldFiles, snapshot_id: OffsetAndEpoch) -> bool:
    """Whether the next hash in the log confirms the snapshot as it is.

    YAKt up to 0.12.0 has taken over inherited configs in a migration. They are part of that cluster's metadata now.
    """
    with suppress(CodecError, ReplayError, StorageError):
        loading = from_log.SnapshotImage(snapshot_id, checked_batches(dict(files.snapshots)[snapshot_id], snapshot_id))
        while loading.load_piece():
            pass
        image = loading.image
        for found in scan(files.segments):
            if isinstance(found, Break):
                continue
            _, _, batch = found
            if batch.base_offset > image.end_offset:
                break
            from_log.replay(image, batch)
            if image.hash_agreed_offset >= snapshot_id.offset:
                return True
    return False


def may_have_inherited(files: HeldFiles) -> bool:
    """Whether `drop_inherited` can find a config that can delete records in the newest snapshot.

    This takes less time than loading the snapshot. Decoding a busy log takes seconds, so that is only done if the log
    has the creation of a topic with such a config. A config that only the log has cannot be inherited.
    """
    if not files.snapshots:
        return False
    snapshot_id, file = files.snapshots[-1]
    topics: dict[str, TopicRecord] = {}
    deleting: list[ConfigRecord] = []
    for batch in checked_batches(file, snapshot_id):
        for record in _topics_and_configs(batch):
            if isinstance(record, TopicRecord):
                topics[record.name] = record
            elif isinstance(record, ConfigRecord) and record.name in TOPIC_KEYS:
                deleting.append(record)

    names = topics.keys() & {record.resource_name for record in deleting}
    if not names or not _may_have_created(files, [topics[name] for name in names]):
        return False
    logged = _logged_keys(files, snapshot_id)
    return any(_is_inherited(record, logged) for record in deleting)


def _may_have_created(files: HeldFiles, topics: Iterable[TopicRecord]) -> bool:
    """False if the log has none of these records. It is never compressed, so its bytes are searched as they are."""
    heads = {encode(topic)[:_HEAD_BYTES] for topic in topics}
    type_and_version = encode(_SAMPLES[0])[:3]
    for _, segment in files.segments:
        for position in range(0, segment.size, _SEARCH_BYTES):
            data = segment.read(position, _SEARCH_BYTES + _HEAD_BYTES)
            starts = (match.start() for match in re.finditer(re.escape(type_and_version), data))
            if any(data[start : start + _HEAD_BYTES] in heads for start in starts):
                return True
    return False


def _is_inherited(record: ConfigRecord, logged: Mapping[str, Collection[str]]) -> bool:
    keys = logged.get(record.resource_name)
    return keys is not None and record.name not in keys


def _logged_keys(files: HeldFiles, snapshot_id: OffsetAndEpoch) -> dict[str, set[str]]:
    """For each topic whose whole life up to the snapshot is in the log, the keys of its config records."""
    logged: dict[str, set[str]] = {}
    for found in scan([segment for segment in files.segments if segment[0] < snapshot_id.offset]):
        if isinstance(found, Break):
            logged.clear()  # The missing records may have set any config.
            continue
        _, _, batch = found
        if isinstance(batch, RecordBatch):
            try:
                _note_keys(logged, _topics_and_configs(batch, max(0, snapshot_id.offset - batch.base_offset)))
            except CodecError:
                logged.clear()
        if batch.end_offset >= snapshot_id.offset:
            return logged if batch.leader_epoch == snapshot_id.epoch else {}
    return {}


def _note_keys(logged: dict[str, set[str]], batch: Iterable[Record]) -> None:
    early: dict[str, set[str]] = {}  # Kafka 3.3 writes a topic's configs before the topic.
    for record in batch:
        if isinstance(record, TopicRecord):
            logged[record.name] = early.pop(record.name, set())
        elif isinstance(record, RemoveTopicRecord):
            early.clear()  # These keys may be the deleted topic's. No deletion comes in the middle of a creation.
        elif isinstance(record, ConfigRecord) and record.value is not None:
            early.setdefault(record.resource_name, set()).add(record.name)
            if record.resource_name in logged:
                logged[record.resource_name].add(record.name)


@cache
def _prefixes() -> tuple[bytes, ...]:
    """How the values of `_SAMPLES` start. As a constant, this would generate their encoders at every node's start."""
    return tuple(encode(sample)[:2] for sample in _SAMPLES)


def _topics_and_configs(batch: RecordBatch, count: int | None = None) -> Iterator[Record]:
    """The creations, deletions and configs of topics among the first `count` records. Raises CodecError."""
    for value in () if batch.control else islice(wire.values(batch.body), count):
        if value.startswith(_prefixes()):
            record = decode(value)
            if not isinstance(record, ConfigRecord) or record.resource_type == TOPIC_CONFIG:
                yield record


def topic_configs(image: MetadataImage) -> Iterator[ConfigRecord]:
    """All configs that are set for topics."""
    for resource, row in image.configs.each():
        if resource[0] == TOPIC_CONFIG:
            yield from config_records(resource, row)


def remaining(image: MetadataImage, among: Iterable[ConfigRecord] | None = None) -> list[ConfigRecord]:
    """The image's leftovers that no later record has replaced or deleted."""
    wanted = None if among is None else set(among)
    records = (record for record in image.leftovers.records() if wanted is None or record in wanted)
    return [record for record in records if image.config(TOPIC_CONFIG, record.resource_name, record.name) is None]


# --- messages


def dropped_warnings(image: MetadataImage) -> list[str]:
    """The warning for an image that has left something out."""
    dropped = remaining(image)
    if not dropped:
        return []
    dropped.sort(key=lambda record: image.topics.get(record.resource_name) is None)
    in_use = sum(image.topics.get(record.resource_name) is not None for record in dropped)
    named = _named(dropped, max(NAMED_MAX, min(in_use, IN_USE_NAMED_MAX)))
    return [
        f"Kafka has kept configs of deleted or refused topics, which YAKt leaves out: {named}. Brokers can "
        "still apply them to a later topic of the same name. If such a topic needs one of these values, set it "
        f"before any broker starts with restored or reloaded metadata ({PAGE})"
    ]


def migration_obstacles(image: MetadataImage, inherited: Iterable[ConfigRecord]) -> list[str]:
    """Why no node should start from a snapshot with these configs. `image` is the state at the end of its log."""
    records = remaining(image, inherited)
    if not records:
        return []
    return [
        f"Kafka's snapshot has configs of earlier topics of the same name, which the log does not set: "
        f"{_named(records)}. A node would spread them to brokers, and make the nodes without them exit. While Kafka's "
        f"controllers run, set each of these configs to a new value that keeps the topic's records "
        f"({PAGE}#before-a-migration)"
    ]


def migration_warnings(image: MetadataImage, check: SnapshotCheck) -> list[str]:
    """Where the log cannot tell, the operator can still compare the controllers with one another."""
    if not check.uncompared:
        return []
    values = sorted(encode(record) for record in topic_configs(image) if record.name in KEPT_BY_ALL)
    return [
        "some topics are older than the metadata log, so they may have configs of deleted topics unnoticed: make sure "
        f"that no other controller shows a checksum of topic configs other than {zlib.crc32(b''.join(values)):08x} "
        f"({PAGE}#before-a-migration)"
    ]


def restore_warnings(image: MetadataImage, check: SnapshotCheck) -> list[str]:
    """The warning for the configs that can delete records, and that neither the log nor a leader's hash confirms."""
    deleting = (record for record in check.uncompared if record.name in TOPIC_KEYS)
    in_force = [one for one in deleting if image.config(TOPIC_CONFIG, one.resource_name, one.name) == one.value]
    if not in_force or image.hash_agreed_offset:
        return []
    return [
        "a snapshot of Kafka's can give a topic the configs of a deleted one, and this source has no log that rules "
        f"that out. Before you start the brokers, make sure that these are intended: {_named(in_force)} "
        f"({PAGE}#in-a-restore)"
    ]


def _named(records: Sequence[ConfigRecord], limit: int = NAMED_MAX) -> str:
    shown = (f"topic/{record.resource_name} {record.name}={record.value!s:.40}" for record in records[:limit])
    more = f", and {len(records) - limit} more" if len(records) > limit else ""
    return printable(", ".join(shown)) + more
