"""Replays configs, client quotas and feature levels."""

from collections.abc import Iterator

from yakt.errors import ReplayError
from yakt.image.replay.function import Run, put_record
from yakt.image.row_records import hash_config, hash_record, hash_value
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.metadata import records as r
from yakt.metadata.rows import TOPIC_CONFIG, ConfigKey, ConfigsRow, ConfigValue, FeatureRow, quota_entity


def configs(state: State, run: Run) -> None:
    state.configs.apply(_config_changes(state, run))


def _config_changes(state: State, run: Run) -> Iterator[Change]:
    table, get = state.configs.base, state.configs.get
    record: r.ConfigRecord
    name = ""
    for record, offset, value in run:
        resource, text = (record.resource_type, record.resource_name), record.value
        if record.name != name:  # so that rows share the string
            name = record.name
        old = get(resource)
        if record.resource_type == TOPIC_CONFIG:
            topic = record.resource_name
            if state.filling_topic == (topic, offset):
                state.filling_topic = (topic, offset + 1)
            if old is None and text is not None and state.topics.get(topic) is None:
                raise ReplayError(f"a config is set for topic {topic}, which does not exist")
        if text is None:
            _delete_config(state, resource, old or (), name, offset)
            continue
        hashed = hash_record(r.ConfigRecord(*resource, name, text)) if value is None else hash_value(value)
        row: ConfigsRow = (ConfigValue(name, text, offset),)
        if old is not None:
            hashed -= hash_config(resource, old, name)
            row = _with_value(old, row[0])
        yield Change(offset, table, resource, row, old, name, hashed, False, False, len(text))


def _with_value(row: ConfigsRow, new: ConfigValue) -> ConfigsRow:
    others = [other for other in row if other.key != new.key]
    return tuple(sorted([*others, new], key=lambda one: one.key)) if others else (new,)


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
