"""Finds what a command or query names, in any version of the metadata, or refuses with a suggestion of what was
probably meant.
"""

from contextlib import suppress

from yakt.errors import RefusedError
from yakt.ids import parse_uuid
from yakt.image.state import State
from yakt.metadata import errors
from yakt.metadata.entities import Entity
from yakt.metadata.records import UserScramCredentialRecord
from yakt.metadata.rows import ENTITY_KINDS, BrokerRow, ConfigKey, PartitionRow, TopicRow
from yakt.metadata.scram_mechanisms import SCRAM_MECHANISMS

RESOURCE_TYPES = {kind: number for number, kind in ENTITY_KINDS.items()}
SUGGESTION_TOPICS_MAX = 2000
"""With more topics than this, none is suggested for an unknown name: each comparison takes some 10 µs."""


def find_broker(state: State, broker_id: int, epoch: int | None = None) -> BrokerRow:
    """The registration. Raises RefusedError: UNKNOWN_BROKER, or STALE_BROKER_EPOCH if it has another epoch."""
    row = state.brokers.get(broker_id)
    if row is None:
        raise errors.unknown_broker(broker_id, state.end_offset, state.broker_ids())
    if epoch is not None and epoch != row.epoch:
        raise errors.stale_broker_epoch(epoch, row.epoch)
    return row


def find_topic(state: State, name: str) -> TopicRow:
    """The topic. Raises RefusedError (UNKNOWN_TOPIC), which suggests topics with similar names."""
    row = state.topics.get(name)
    if row is None:
        with suppress(ValueError):
            if (named := state.topic_names.get(parse_uuid(name))) is not None:
                raise errors.topic_id_for_name(name, named)
        raise errors.unknown_topic(name, state.end_offset, _similar_topics(state, name))
    return row


def _similar_topics(state: State, name: str) -> list[str]:
    if state.suggestions_left <= 0 or len(state.topics) > SUGGESTION_TOPICS_MAX:
        return []
    state.suggestions_left -= 1
    return errors.nearest(name, state.topics.all_keys())


def find_partition(state: State, topic: str, number: int) -> PartitionRow:
    """The partition. Raises RefusedError (UNKNOWN_TOPIC, UNKNOWN_TOPIC_OR_PARTITION), also for a deleted partition."""
    row = state.partitions.get((find_topic(state, topic).id, number))
    if row is None or not row.replicas:
        raise RefusedError(
            "UNKNOWN_TOPIC_OR_PARTITION",
            f"topic {topic} has no partition {number}",
            kafka=3,
            hint=f"TOPIC SHOW {topic}",
            details={"topic": topic, "partition": number},
        )
    return row


def scram_credentials(state: State, user: str) -> list[UserScramCredentialRecord]:
    """What the passwords of a user are checked against, at most one for each mechanism."""
    rows = [state.scram.get((user, mechanism)) for mechanism in SCRAM_MECHANISMS]
    return [row.record for row in rows if row is not None]


def config_resource(entity: Entity) -> ConfigKey:
    """The Kafka resource that an entity names. Raises RefusedError (INVALID_REQUEST) for a kind without configs."""
    resource_type = RESOURCE_TYPES.get(entity.kind)
    if resource_type is None:
        raise errors.invalid_request(
            f"{entity.kind}/{entity.name} has no configs; only topic, broker, group and client-metrics have configs",
            key="entity",
        )
    return resource_type, entity.name
