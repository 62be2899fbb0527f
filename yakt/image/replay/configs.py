"""Replays configs, client quotas and feature levels."""

from yakt.errors import ReplayError
from yakt.image.replay.function import put_record
from yakt.image.row_records import hash_record, hash_value
from yakt.image.state import State
from yakt.metadata import records as r
from yakt.metadata.rows import TOPIC_CONFIG, ConfigKey, ConfigsRow, ConfigValue, FeatureRow, quota_entity


def config(state: State, record: r.ConfigRecord, offset: int, value: bytes | None) -> None:
    resource = resource_type, resource_name = record.resource_type, record.resource_name
    name, text = record.name, record.value
    row = state.configs.get(resource)
    if resource_type == TOPIC_CONFIG:
        if state.filling_topic == (resource_name, offset):
            state.filling_topic = (resource_name, offset + 1)
        if row is None and text is not None and state.topics.get(resource_name) is None:
            raise ReplayError(f"a config is set for topic {resource_name}, which does not exist")
    if text is None:
        _delete_config(state, resource, row or (), name, offset)
        return
    hashed = hash_record(r.ConfigRecord(*resource, name, text)) if value is None else hash_value(value)
    new = ConfigValue(name, text, offset)
    values: tuple[ConfigValue, ...] = (new,)
    if row is not None:
        others = []
        for other in row:
            if other.key == name:
                hashed -= hash_record(r.ConfigRecord(*resource, name, other.value))
            else:
                others.append(other)
        if others:
            values = tuple(sorted([*others, new], key=lambda one: one.key))
    state.configs.put(resource, values, offset, hashed, name, len(text))


def _delete_config(state: State, resource: ConfigKey, row: ConfigsRow, name: str, offset: int) -> None:
    left = tuple([other for other in row if other.key != name])
    if len(left) != len(row):  # Kafka's controllers also write deletions of configs that are not set
        state.configs.put(resource, left or None, offset, part=name, removed=True)


def client_quota(state: State, record: r.ClientQuotaRecord, offset: int, value: bytes | None) -> None:
    key = (quota_entity(tuple((part.entity_type, part.entity_name) for part in record.entity)), record.key)
    if not record.remove:
        put_record(state.quotas, key, record, offset, value)
    elif state.quotas.get(key) is not None:
        state.quotas.put(key, None, offset)


def feature_level(state: State, record: r.FeatureLevelRecord, offset: int, value: bytes | None) -> None:
    if record.feature_level < 0:
        raise ReplayError(f"feature {record.name} is set to level {record.feature_level}")
    if record.feature_level:
        state.features.put(record.name, FeatureRow(record.name, record.feature_level, offset), offset)
    elif state.features.get(record.name) is not None:
        state.features.put(record.name, None, offset)
