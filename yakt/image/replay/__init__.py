"""What each record does to the state. A record that does not fit the state raises ReplayError.

The leader replays its decisions on the delta, and every node replays committed records on its image, with the same
functions. Each is a function of the state, the record and its offset alone: no ids are made here and no clock is read.

`value` is the record's value without the tagged fields that Kafka does not define, or None if those bytes are not at
hand. A new row whose snapshot record is this very record takes its hash from them, which saves encoding it again.
"""

from yakt.image.replay import brokers, configs, producers, security, topics
from yakt.image.replay.function import Replay
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.tags import state_tag_of


def no_op(state: State, record: r.NoOpRecord, offset: int, value: bytes | None) -> None:
    """Kafka has no record for producers that are registered by hand: they are in a tagged field of NoOpRecord."""
    tag = state_tag_of(record) if record.tags else None
    if tag is not None:
        producers.registrations(state, tag.producers, offset)


def nothing(state: State, record: object, offset: int, value: bytes | None) -> None:
    """ZooKeeper migrations have no part in YAKt's state."""


REPLAY: dict[type, Replay] = {
    r.ConfigRecord: configs.config,
    r.PartitionChangeRecord: topics.change_partition,
    r.TopicRecord: topics.topic,
    r.RemoveTopicRecord: topics.remove_topic,
    r.RegisterBrokerRecord: brokers.register,
    r.UnregisterBrokerRecord: brokers.unregister,
    r.BrokerRegistrationChangeRecord: brokers.change,
    r.FenceBrokerRecord: brokers.fence,
    r.UnfenceBrokerRecord: brokers.unfence,
    r.ProducerIdsRecord: producers.producer_ids,
    r.FeatureLevelRecord: configs.feature_level,
    r.RegisterControllerRecord: brokers.register_controller,
    r.UnregisterControllerRecord: brokers.unregister_controller,
    r.ClientQuotaRecord: configs.client_quota,
    r.AccessControlEntryRecord: security.acl,
    r.RemoveAccessControlEntryRecord: security.remove_acl,
    r.UserScramCredentialRecord: security.scram,
    r.RemoveUserScramCredentialRecord: security.remove_scram,
    r.DelegationTokenRecord: security.token,
    r.RemoveDelegationTokenRecord: security.remove_token,
    r.NoOpRecord: no_op,
    r.ZkMigrationStateRecord: nothing,
    r.ClearElrRecord: topics.clear_elr,
}
"""By record class. Transaction records are missing: they only decide when the records between them take effect.
So is PartitionRecord: `topics.partitions` replays all new partitions of a topic together."""
