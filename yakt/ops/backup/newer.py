"""`yakt snapshot restore BACKUP --newer PATH`: rolls back to a backup, but keeps the current state of brokers and
partitions. Pure.

A backup cannot know where the records of a partition are now. If a stale ISR makes an out-of-sync replica the leader,
the other replicas truncate the records that it lacks. And a broker that a stale assignment does not list as a replica
sets its copy aside. So these come from the newer metadata: brokers, the replicas, ISRs and leaders of partitions,
producer ids, and feature levels, which brokers cannot lower. Topics and brokers that the backup lacks keep their
configs, and so does every setting whose value in the backup could delete records (`kept_settings`). Everything else
comes from the backup: configs, quotas, and topics that were deleted since. The operator chooses the source of what
decides access: ACLs, users, tokens, and the brokers' configs of listeners and logins.
"""

from collections.abc import Iterator, Mapping
from itertools import chain, islice

import attrs
from msgspec.structs import replace

from yakt.controller import eligible_leaders
from yakt.image import row_records, snapshot
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.image import MetadataImage
from yakt.metadata import records as r
from yakt.metadata.broker_configs import decides_logins
from yakt.metadata.directories import UNASSIGNED
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey, PartitionRow, TopicRow
from yakt.ops.backup.kept_settings import BrokerFiles, Kept, is_new_broker, kept_settings
from yakt.ops.backup.regained_access import RegainedAccess, regained_access

_FROM_NEWER = (
    r.FeatureLevelRecord, r.RegisterBrokerRecord, r.RegisterControllerRecord, r.TopicRecord, r.PartitionRecord,
    r.ProducerIdsRecord, r.ZkMigrationStateRecord,
)  # fmt: skip
_OF_ACCESS = (r.AccessControlEntryRecord, r.UserScramCredentialRecord, r.DelegationTokenRecord)


@attrs.frozen
class Merged:
    """The metadata to restore, and how it differs from the backup. The lists have names in alphabetical order."""

    image: MetadataImage
    kept_topics: list[str]
    """Topics that exist only in the newer metadata. One may reuse the name of a deleted topic in the backup."""
    kept_partitions: list[str]
    """Partitions that exist only in the newer metadata, of topics that exist in both."""
    revived_topics: list[str]
    """Topics that exist only in the backup. They are restored empty, because the brokers have deleted their records."""
    kept_settings: Mapping[ConfigKey, list[Kept]]
    """The configs that do not go back to the backup, because brokers could then delete records."""
    keeps_access: bool
    regained_access: RegainedAccess


def merge(
    backup: MetadataImage, newer: MetadataImage, files: BrokerFiles | None = None, *, keeps_access: bool = False
) -> Merged:
    """The backup with the brokers and partitions of `newer`, a later state of the same cluster.

    Without `files`, the defaults in the brokers' files are unknown. With `keeps_access`, everything that decides
    access comes from `newer` too.
    """
    settings = kept_settings(backup, newer, files or BrokerFiles())
    kept = sorted(name for name, topic in newer.topics.each() if backup.topic_by_id(topic.id) is None)
    revived = [topic for topic in backup.topics.rows() if newer.topics.get(topic.name) is None]
    records = chain(_records(backup, newer, revived, keeps_access=keeps_access), _records_of_kept(settings))
    batches = iter(lambda: list(islice(records, snapshot.BATCH_RECORDS_MAX)), [])
    image = snapshot.load(batches, newer.end_offset, newer.epoch, backup.timestamp_ms, newer.quorum_records)
    for broker_id in image.broker_ids():
        if image.closed.get(broker_id) is not None:  # it has registered again since the backup
            image.closed.put(broker_id, None, newer.end_offset - 1)
    added = [
        row.name
        for topic in newer.topics.rows()
        if (saved := backup.topic_by_id(topic.id)) is not None and saved.partitions < topic.partitions
        for row in newer.partitions_of(topic)
        if row.partition >= saved.partitions
    ]
    revived_names = [topic.name for topic in revived]
    return Merged(image, kept, added, revived_names, settings, keeps_access, regained_access(image, newer))


def _records_of_kept(settings: Mapping[ConfigKey, list[Kept]]) -> Iterator[r.ConfigRecord]:
    """The records that replace or delete the backup's values."""
    for resource, kept in settings.items():
        yield from (r.ConfigRecord(*resource, one.key, one.value) for one in kept)


def _records(
    backup: MetadataImage, newer: MetadataImage, revived: list[TopicRow], *, keeps_access: bool
) -> Iterator[r.Record]:
    """The records of a snapshot of the merged metadata, without the kept settings."""
    from_newer = (*_FROM_NEWER, *_OF_ACCESS) if keeps_access else _FROM_NEWER

    def is_from_newer(resource: ConfigKey, key: str) -> bool:
        is_of_access = resource[0] == BROKER_CONFIG and decides_logins(key)
        return (keeps_access and is_of_access) or _is_newer_config(backup, newer, resource, key)

    for record in snapshot.records(newer):
        if isinstance(record, from_newer):
            yield record
    for topic in revived:
        yield row_records.topic_record(topic)
        yield from (row_records.partition_record(_revived(row, newer)) for row in backup.partitions_of(topic))
    for record in snapshot.records(backup):
        if isinstance(record, r.ConfigRecord):
            if not is_from_newer((record.resource_type, record.resource_name), record.name):
                yield record
        elif not isinstance(record, from_newer):
            yield record
    for resource, values in newer.configs.each():
        for value in values:
            if is_from_newer(resource, value.key):
                yield r.ConfigRecord(*resource, value.key, value.value)


def _is_newer_config(backup: MetadataImage, newer: MetadataImage, resource: ConfigKey, key: str) -> bool:
    """Whether this config is taken from `newer`, whether or not it is set there.

    Which replicas are eligible to lead depends on min.insync.replicas, so that config must come from the same source as
    the ISRs.
    """
    resource_type, name = resource
    is_minimum = key == MIN_INSYNC_REPLICAS and eligible_leaders.is_enabled(newer)
    if resource_type == TOPIC_CONFIG:
        topic = newer.topics.get(name)
        return topic is not None and (is_minimum or backup.topic_by_id(topic.id) is None)
    if resource_type == BROKER_CONFIG:
        return is_minimum or is_new_broker(backup, newer, name)
    return False


def _revived(row: PartitionRow, newer: MetadataImage) -> PartitionRow:
    """A partition of a deleted topic, adjusted to the current brokers. All its replicas are empty, so any of them can
    be the leader.
    """
    if row.is_deleted:
        return row
    active = tuple(one for one in row.replicas if (broker := newer.brokers.get(one)) is not None and broker.active)
    leader = row.leader if row.leader in active else active[0] if active else r.NO_LEADER
    directories = (UNASSIGNED,) * len(row.replicas)
    return replace(row, isr=active or row.replicas, leader=leader, directories=directories, elr=(), last_known_elr=())
