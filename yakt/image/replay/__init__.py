"""What each record does to the state. A record that does not fit the state raises ReplayError.

The leader replays its decisions on the delta, and every node replays committed records on its image, with the same
functions. Each is a function of the state, the record and its offset alone: no ids are generated here and no clock
is read. A function says how rows change; the tables take care of hashes, indexes and the journal.

Most take one record. Those for configs, quotas, topics, partitions and ACLs take a run of records with their values,
from which the tables compute hashes without encoding the rows again.
"""

from yakt.image.replay import brokers, configs, producers, security, topics
from yakt.image.replay.function import Replay, each
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.rows import RecordRow
from yakt.metadata.tags import StateTag, state_tag_of


def no_op(state: State, record: r.NoOpRecord, offset: int) -> None:
    """The rows that Kafka has no record for are in a tagged field."""
    tag = state_tag_of(record) if record.tags else None
    if tag is not None:
        own_rows(state, tag, offset)


def own_rows(state: State, tag: StateTag, offset: int) -> None:
    """Apply those rows of the tag that both the log and snapshots have."""
    producers.registrations(state, tag.producers, offset)
    for row in tag.handovers:
        state.handovers.put(0, row if row.silent or row.unreachable else None, offset)
    for signs in tag.signs:
        if signs.names or state.signs.get(signs.id) is not None:
            state.signs.put(signs.id, signs if signs.names else None, offset)
    for evidence in tag.evidence:
        state.evidence.put(evidence.id, evidence, offset)
    for certificate in tag.certificates:
        state.certificates.put(certificate.id, certificate, offset)


def zk_migration(state: State, record: r.ZkMigrationStateRecord, offset: int) -> None:
    """State 0, of a cluster that never had ZooKeeper, is the same as none."""
    if record.zk_migration_state or state.zk_migration.get(0) is not None:
        state.zk_migration.put(0, RecordRow(record, offset) if record.zk_migration_state else None, offset)


REPLAY: dict[type, Replay] = {
    r.ConfigRecord: configs.configs,
    r.PartitionChangeRecord: topics.change_partitions,
    r.PartitionRecord: topics.partitions,
    r.TopicRecord: topics.topics,
    r.RemoveTopicRecord: each(topics.remove_topic),
    r.RegisterBrokerRecord: each(brokers.register),
    r.UnregisterBrokerRecord: each(brokers.unregister),
    r.BrokerRegistrationChangeRecord: each(brokers.change),
    r.FenceBrokerRecord: each(brokers.fence),
    r.UnfenceBrokerRecord: each(brokers.unfence),
    r.ProducerIdsRecord: each(producers.producer_ids),
    r.FeatureLevelRecord: each(configs.feature_level),
    r.RegisterControllerRecord: each(brokers.register_controller),
    r.UnregisterControllerRecord: each(brokers.unregister_controller),
    r.ClientQuotaRecord: configs.client_quotas,
    r.AccessControlEntryRecord: security.acls,
    r.RemoveAccessControlEntryRecord: security.remove_acls,
    r.UserScramCredentialRecord: each(security.scram),
    r.RemoveUserScramCredentialRecord: each(security.remove_scram),
    r.DelegationTokenRecord: each(security.token),
    r.RemoveDelegationTokenRecord: each(security.remove_token),
    r.NoOpRecord: each(no_op),
    r.ZkMigrationStateRecord: each(zk_migration),
    r.ClearElrRecord: each(topics.clear_elr),
}
"""By record class. Transaction records are missing: they only decide when the records between them take effect."""
