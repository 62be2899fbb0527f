"""Which records must be replayed to know the past of some entities, so that all others can be skipped.

Each record has keys, which name what it is about. Records without a common key have no effect on one another.
"""

import zlib
from collections.abc import Hashable, Iterable
from typing import TypeAlias

from yakt.metadata import records as r
from yakt.metadata.records import Record
from yakt.metadata.rows import DEFAULT_ENTITY, TOPIC_CONFIG
from yakt.metadata.tags import STATE

Key: TypeAlias = Hashable
"""The id of a topic or an ACL; the key of a resource's configs, which for a topic stands for its name; or a kind with a
name."""

BROKERS = "brokers"
"""All brokers share one key, because there are few of them and their changes explain those of partitions."""
EVERYTHING = "everything"
"""The key of records that can change anything: the marks of transactions, and a ClearElrRecord for all topics."""
BROKER_RECORDS = (
    r.RegisterBrokerRecord,
    r.UnregisterBrokerRecord,
    r.BrokerRegistrationChangeRecord,
    r.FenceBrokerRecord,
    r.UnfenceBrokerRecord,
)


def keys_of(record: Record) -> tuple[Key, ...]:
    """The keys of a record; none if it changes nothing that a history shows."""
    match record:
        case r.PartitionChangeRecord() | r.PartitionRecord() | r.RemoveTopicRecord():
            return (record.topic_id,)
        case r.ConfigRecord():
            return ((record.resource_type, record.resource_name),)
        case r.NoOpRecord():
            return ("producers",) if record.tags and any(tag == STATE for tag, _ in record.tags) else ()
        case r.TopicRecord():
            return (TOPIC_CONFIG, record.name), record.topic_id
        case r.ClearElrRecord():
            return ((TOPIC_CONFIG, record.topic_name),) if record.topic_name else (EVERYTHING,)
        case r.BeginTransactionRecord() | r.EndTransactionRecord() | r.AbortTransactionRecord():
            return (EVERYTHING,)
        case r.FeatureLevelRecord():
            return ("features",)
    return (BROKERS,) if isinstance(record, BROKER_RECORDS) else _keys_of_client(record)


def _keys_of_client(record: Record) -> tuple[Key, ...]:
    match record:
        case r.ClientQuotaRecord():
            return tuple((one.entity_type, one.entity_name or DEFAULT_ENTITY) for one in record.entity)
        case r.UserScramCredentialRecord() | r.RemoveUserScramCredentialRecord():
            return (("scram", record.name),)
        case r.AccessControlEntryRecord():
            return ("principal", record.principal), record.id
        case r.RemoveAccessControlEntryRecord():
            return (record.id,)
        case r.DelegationTokenRecord():
            return ("principal", record.owner), ("token", record.token_id)
        case r.RemoveDelegationTokenRecord():
            return (("token", record.token_id),)
    return ()


def digest(key: Key) -> int:
    """32 bits that stand for a key. Two keys may have the same. They are stored: see `yakt.past.index_format`."""
    return zlib.crc32(key if isinstance(key, bytes) else ascii(key).encode())


class Selection:
    """Selects the records that have certain keys. `needs` must see them in log order, because the selection learns the
    ids that a name has had.

    With `partition`, the records of a topic's other partitions are left out.
    """

    def __init__(self, keys: Iterable[Key], partition: int | None = None) -> None:
        self._keys = {*keys, BROKERS, EVERYTHING}
        self._partition = partition
        self.digests = set(map(digest, self._keys))

    def needs(self, record: Record) -> bool:
        """Whether the record must be replayed."""
        keys = keys_of(record)
        if self._keys.isdisjoint(keys):
            return False
        # Each record of a quota names its whole entity. To learn a client id would select all users who share it.
        if len(keys) > 1 and not isinstance(record, r.ClientQuotaRecord):
            self._keys.update(keys)
            self.digests.update(map(digest, keys))
        if self._partition is not None and isinstance(record, r.PartitionChangeRecord | r.PartitionRecord):
            return record.partition_id == self._partition
        return True
