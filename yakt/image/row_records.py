"""Rows as the records that a snapshot holds for them, and the hashes of those records from which nodes compare images.

The hash of an image is the sum, modulo 2^64, of the CRC-32C of each row's record value, without the tagged fields that
Kafka does not define. Rows that Kafka has no record for do not count. A sum can be updated with each change, and does
not depend on the order of the rows.

The value is that of metadata.version 21, unless the row has fields that came with a later one. So a new level changes
no hash.

The optional configs (`yakt.metadata.optional_configs`) also have a sum of their own. Tables and journals carry both
sums in one integer, the second one shifted by OPTIONAL_SHIFT, so that a change still needs a single addition.
"""

import struct
from collections.abc import Callable
from functools import lru_cache
from itertools import chain
from typing import Any

import google_crc32c
import msgspec

from yakt.metadata.codec import encode
from yakt.metadata.features import CORDONED_LEVEL, ELR_LEVEL, METADATA_LEVEL
from yakt.metadata.optional_configs import is_optional
from yakt.metadata.records import (
    ClientQuotaRecord,
    ConfigRecord,
    FeatureLevelRecord,
    PartitionRecord,
    ProducerIdsRecord,
    Record,
    RegisterBrokerRecord,
    RegisterControllerRecord,
    TopicRecord,
)
from yakt.metadata.rows import (
    BrokerRow,
    ConfigKey,
    ConfigsRow,
    FeatureRow,
    NextProducerIdRow,
    PartitionRow,
    RecordRow,
    TopicRow,
)
from yakt.wire.codegen import FEW
from yakt.wire.generated import run_source

PARTITION_PREFIX = b"\x01\x03\x01"
"""How the value of a PartitionRecord starts: frame version 1, record type 3, record version 1."""
ELR_PARTITION_PREFIX = b"\x01\x03\x02"
"""How the value of a PartitionRecord of version 2 starts. That version only adds tagged fields."""
OPTIONAL_SHIFT = 64
HASH_FORM = 2
"""The `form` that tag 10002 has with hashes computed as described above."""


def broker_record(row: BrokerRow) -> RegisterBrokerRecord:
    return RegisterBrokerRecord(
        row.id,
        row.incarnation,
        row.epoch,
        row.end_points,
        row.features,
        row.rack,
        fenced=row.fenced,
        in_controlled_shutdown=row.shutting_down,
        log_dirs=row.directories,
        cordoned_log_dirs=row.cordoned or None,
    )


def topic_record(row: TopicRow) -> TopicRecord:
    return TopicRecord(row.name, row.id)


def partition_record(row: PartitionRow) -> PartitionRecord:
    return PartitionRecord(
        row.partition,
        row.topic_id,
        row.replicas,
        row.isr,
        row.removing,
        row.adding,
        row.leader,
        row.leader_epoch,
        row.partition_epoch,
        row.directories,
        row.recovery,
        row.elr or None,
        row.last_known_elr or None,
    )


def config_records(key: ConfigKey, row: ConfigsRow) -> list[ConfigRecord]:
    resource_type, name = key
    return [ConfigRecord(resource_type, name, value.key, value.value) for value in row]


def feature_record(row: FeatureRow) -> FeatureLevelRecord:
    return FeatureLevelRecord(row.name, row.level)


def next_producer_id_record(row: NextProducerIdRow) -> ProducerIdsRecord:
    return ProducerIdsRecord(-1, -1, row.next)


hash_value: Callable[[bytes], int] = google_crc32c.value
"""The hash of a record's value, which must be without foreign tagged fields."""


def hash_record(record: Record, level: int = METADATA_LEVEL) -> int:
    return hash_value(encode(record, level))


def hash_broker(_key: int, row: BrokerRow, _part: str | None) -> int:
    record = with_sorted_end_points(broker_record(row))
    return hash_record(record, CORDONED_LEVEL if row.cordoned else METADATA_LEVEL)


def hash_controller(_key: int, row: RecordRow[RegisterControllerRecord], _part: str | None) -> int:
    return hash_record(with_sorted_end_points(row.record))


def with_sorted_end_points(record: Record) -> Record:
    """A registration with its listeners by name, since Kafka writes them into snapshots in no particular order.

    Any other record is returned as it is.
    """
    if not isinstance(record, RegisterBrokerRecord | RegisterControllerRecord) or len(record.end_points) < 2:
        return record
    return msgspec.structs.replace(record, end_points=tuple(sorted(record.end_points, key=lambda point: point.name)))


def hash_topic(_key: str, row: TopicRow, _part: str | None) -> int:
    return hash_record(topic_record(row))


@lru_cache(maxsize=256)
def _partition_hasher(
    replicas: int,
    isr: int,
    removing: int = 0,
    adding: int = 0,
    recovery: int = 0,
    elr: int = 0,
    last_known_elr: int = 0,
) -> Callable[[PartitionRow], int]:
    """Compile a function that hashes rows, which it encodes as PartitionRecords with a single `pack`.

    The rows must have lists of these lengths, and this recovery state. The function names each element of the lists,
    because a call with `*row.replicas` and the like is much slower.
    """
    has_elr = elr or last_known_elr
    if max(replicas, isr, removing, adding, elr, last_known_elr) >= FEW:
        return lambda row: hash_record(partition_record(row), ELR_LEVEL if has_elr else METADATA_LEVEL)

    lines = ["def hash_row(row):"]

    def array(name: str, count: int, code: str = "i") -> list[tuple[str, object]]:
        elements = [f"{name}{place}" for place in range(count)]
        if elements:
            lines.append(f"{', '.join(elements)}, = row.{name}")
        return [("B", count + 1), *((code, element) for element in elements)]

    # A tagged field is its tag, its size in bytes, and its value. One that has its default is left out.
    tagged: list[list[tuple[str, object]]] = []
    if recovery:
        tagged.append([("B", 0), ("B", 1), ("b", recovery)])
    if elr:
        tagged.append([("B", 1), ("B", 1 + 4 * elr), *array("elr", elr)])
    if last_known_elr:
        tagged.append([("B", 2), ("B", 1 + 4 * last_known_elr), *array("last_known_elr", last_known_elr)])

    # Each field is its code for `struct`, and the source of its value.
    fields = [
        ("3s", repr(ELR_PARTITION_PREFIX if has_elr else PARTITION_PREFIX)),
        ("i", "row.partition"),
        ("16s", "row.topic_id"),
        *array("replicas", replicas),
        *array("isr", isr),
        *array("removing", removing),
        *array("adding", adding),
        ("i", "row.leader"),
        ("i", "row.leader_epoch"),
        ("i", "row.partition_epoch"),
        *array("directories", replicas, "16s"),
        ("B", len(tagged)),
        *chain.from_iterable(tagged),
    ]
    layout = struct.Struct(">" + " ".join(code for code, _ in fields))
    lines.append(f"return hash_value(pack({', '.join(str(value) for _, value in fields)}))")
    names: dict[str, Callable[..., Any]] = {"pack": layout.pack, "hash_value": hash_value}
    run_source("\n    ".join(lines), "generated hash_row", names)
    return names["hash_row"]


def hash_partition(_key: object, row: PartitionRow, _part: str | None = None) -> int:
    """Each change of a partition takes its hash twice, before and after, so a row is packed in one call."""
    if row.elr or row.last_known_elr or row.recovery or row.adding or row.removing:
        return _partition_hasher(
            len(row.replicas), len(row.isr), len(row.removing), len(row.adding), row.recovery, len(row.elr),
            len(row.last_known_elr),
        )(row)  # fmt: skip
    return _partition_hasher(len(row.replicas), len(row.isr))(row)


def hashed_partition_value(record: PartitionRecord, value: bytes | None) -> bytes | None:
    """The value of a PartitionRecord as `hash_partition` would encode its row; None if that cannot be derived from the
    value.
    """
    if value is None or not record.directories:
        return None
    if value[:3] == PARTITION_PREFIX:
        return value
    if value[:3] == ELR_PARTITION_PREFIX and record.eligible_leader_replicas is record.last_known_elr is None:
        return PARTITION_PREFIX + value[3:]
    return None


def hash_config(key: ConfigKey, row: ConfigsRow, part: str | None) -> int:
    """The hash of the config named by `part`, 0 if it is not set; without `part`, the sum for all configs."""
    resource_type, name = key
    if part is not None:
        for value in row:
            if value.key == part:
                return _hash_config_record(ConfigRecord(resource_type, name, part, value.value))
        return 0
    return sum(map(_hash_config_record, config_records(key, row)))


def _hash_config_record(record: ConfigRecord) -> int:
    hashed = hash_record(record)
    return hashed + (hashed << OPTIONAL_SHIFT) if is_optional(record.resource_type, record.name) else hashed


def with_sorted_entity(record: Record) -> Record:
    """A quota with the client id before the user, as in Kafka's snapshots. Any other record is returned as it is."""
    if type(record) is not ClientQuotaRecord:
        return record
    return msgspec.structs.replace(record, entity=tuple(sorted(record.entity, key=lambda part: part.entity_type)))


def hash_quota(_key: object, row: RecordRow[ClientQuotaRecord], _part: str | None) -> int:
    """Earlier releases wrote the parts of an entity in any order. The effect of that order counts as optional."""
    hashed = hash_record(row.record)
    if len(row.record.entity) < 2:
        return hashed
    return hashed + (hashed - hash_record(with_sorted_entity(row.record)) << OPTIONAL_SHIFT)


def hash_feature(_key: str, row: FeatureRow, _part: str | None) -> int:
    return hash_record(feature_record(row))


def hash_next_producer_id(_key: int, row: NextProducerIdRow, _part: str | None) -> int:
    return hash_record(next_producer_id_record(row))


def hash_record_row(_key: object, row: RecordRow[Record], _part: str | None) -> int:
    return hash_record(row.record)
