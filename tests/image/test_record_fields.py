"""Every field of a record reaches the image's rows, its snapshots and its hash.

The fields are taken from the codec's schemas, so these tests fail for a new one until all three have it.
"""

import pytest
from msgspec.structs import replace

from yakt.image import snapshot
from yakt.image.image import MetadataImage
from yakt.metadata import codec
from yakt.metadata import records as r
from yakt.metadata.features import RECORD_CHANGES
from yakt.wire.schema import UUID, Array, Bytes, Fixed, String, Struct

LEVEL = max(RECORD_CHANGES)
ID = bytes([1]) * 16
NEXT_ID = bytes([2]) * 16

BROKER = r.RegisterBrokerRecord(
    1, ID, 1, (r.BrokerEndpoint("A", "host", 1, 0),), (r.BrokerFeature("f", 0, 1),), None, fenced=False
)
PARTITION = r.PartitionRecord(0, ID, (7,), (7,), (), (), 7, 0, 0, (ID,))
PREAMBLE = (r.FeatureLevelRecord("metadata.version", LEVEL), r.TopicRecord("a", ID), r.TopicRecord("b", NEXT_ID))

ROWS = (
    BROKER,
    PARTITION,
    r.TopicRecord("orders", bytes([9]) * 16),
    r.ConfigRecord(4, "1", "key", "value"),
    r.FeatureLevelRecord("feature", 1),
    r.ClientQuotaRecord((r.EntityData("user", "alice"),), "key", 1.0, False),
    r.ProducerIdsRecord(-1, -1, 1000),
    r.AccessControlEntryRecord(ID, 2, "orders", 3, "User:alice", "*", 3, 2),
    r.UserScramCredentialRecord("alice", 1, b"salt", b"stored", b"server", 4096),
    r.DelegationTokenRecord("User:alice", "User:bob", (), 1, 3, 2, "token"),
    r.RegisterControllerRecord(
        1, ID, False, (r.ControllerEndpoint("A", "host", 1, 0),), (r.ControllerFeature("f", 0, 1),)
    ),
    r.ZkMigrationStateRecord(1),
)
"""An example of each type that snapshots hold. Optional fields are unset, since such rows have faster encoders."""
CHANGES = {
    r.BrokerRegistrationChangeRecord(1, 1): BROKER,
    r.PartitionChangeRecord(0, ID): replace(PARTITION, leader_recovery_state=1),
}
"""A record of each type that changes some fields of a row, and the record of that row."""
NOT_STORED = {
    # These only say which row is changed, or that it is removed.
    r.BrokerRegistrationChangeRecord: {"broker_id", "broker_epoch"},
    r.PartitionChangeRecord: {"partition_id", "topic_id"},
    r.FenceBrokerRecord: {"id", "epoch"},
    r.UnfenceBrokerRecord: {"id", "epoch"},
    r.ClearElrRecord: {"topic_name"},
    r.ClientQuotaRecord: {"remove"},
    r.UnregisterBrokerRecord: {"broker_id", "broker_epoch"},
    r.UnregisterControllerRecord: {"controller_id"},
    r.RemoveTopicRecord: {"topic_id"},
    r.RemoveAccessControlEntryRecord: {"id"},
    r.RemoveUserScramCredentialRecord: {"name", "mechanism"},
    r.RemoveDelegationTokenRecord: {"token_id"},
    # A transaction is not part of the state.
    r.BeginTransactionRecord: {"name"},
    r.AbortTransactionRecord: {"reason"},
    # Kafka's snapshots do not say who got the last block either.
    r.ProducerIdsRecord: {"broker_id", "broker_epoch"},
    # YAKt serves no brokers that use ZooKeeper.
    r.RegisterBrokerRecord: {"is_migrating_zk_broker"},
}


def variants(kind, value):
    """Values of a declared type that differ from `value` in one field, each with the path to that field."""
    match kind:
        case Struct():
            for field in kind.fields:
                if field.name not in NOT_STORED.get(kind.cls, ()):
                    for path, other in variants(field.type, getattr(value, field.name)):
                        yield f".{field.name}{path}", replace(value, **{field.name: other})
        case Array():
            for path, other in variants(kind.of, value[0] if value else None):
                yield path, (other,)
        case String():
            yield "", (value or "") + "x"
        case Bytes():
            yield "", (value or b"") + b"x"
        case Fixed() if kind is UUID:
            yield "", bytes(byte + 1 for byte in value or ID)
        case Fixed(code="?"):
            yield "", not value
        case Fixed():
            yield "", (value or 0) + 1
        case _:
            raise AssertionError(f"no variants for {kind}")


def each_field_of(examples):
    return [
        pytest.param(example, variant, id=type(example).__name__ + path)
        for example in examples
        for path, variant in variants(codec.record_type(example).declared, example)
    ]


def stored(*records):
    """The snapshot and the hash after these records. They must not depend on the way in which an image is built."""
    records = (*PREAMBLE, *records)
    values = [codec.encode_version(record, codec.record_type(record).version_max) for record in records]
    from_records, from_bytes, packed = MetadataImage(), MetadataImage(), MetadataImage(packed=True)
    from_records.replay(0, 1, 0, records)
    from_bytes.replay(0, 1, 0, records, values)
    packed.replay(0, 1, 0, records)

    written = snapshot_of(from_records)
    loaded = snapshot.load([written], len(records), 1)
    for image in (from_bytes, packed, loaded):
        assert snapshot_of(image) == written
        assert image.hash == from_records.hash
    return [replace(record, tags=()) for record in written], from_records.hash


def snapshot_of(image):
    return [codec.decode(value) for batch in snapshot.values_of(image) for value in batch]


@pytest.mark.parametrize(("example", "variant"), each_field_of(ROWS))
def test_a_field_of_a_row_is_in_the_snapshot_and_in_the_hash(example, variant):
    written, image_hash = stored(variant)
    assert variant in written

    is_hashed = type(example) is not r.ZkMigrationStateRecord  # The snapshots of Kafka 4 lack this record.
    assert (image_hash != stored(example)[1]) == is_hashed


@pytest.mark.parametrize(("example", "variant"), each_field_of(CHANGES))
def test_a_field_of_a_change_changes_the_snapshot_and_the_hash(example, variant):
    written_without, hash_without = stored(CHANGES[example], example)
    written, image_hash = stored(CHANGES[example], variant)
    assert written != written_without
    assert image_hash != hash_without


@pytest.mark.parametrize(("example", "variant"), each_field_of([BROKER, PARTITION]))
def test_a_change_keeps_the_fields_that_it_does_not_name(example, variant):
    if example is BROKER:
        change = r.BrokerRegistrationChangeRecord(variant.broker_id, variant.broker_epoch)
        expected = variant
    else:
        change = r.PartitionChangeRecord(variant.partition_id, variant.topic_id)
        expected = replace(variant, partition_epoch=variant.partition_epoch + 1)
    assert expected in stored(variant, change)[0]


def test_every_type_of_record_has_an_example_unless_none_of_its_fields_is_stored():
    with_example = {type(record) for record in (*ROWS, *CHANGES)}
    for schema in (record_type.declared for record_type in codec.TYPES):
        if schema.cls not in with_example:
            assert {field.name for field in schema.fields} == NOT_STORED.get(schema.cls, set()), schema.cls
