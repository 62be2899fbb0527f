"""Replays configs, client quotas and feature levels."""

from collections.abc import Iterator
from itertools import chain

from yakt.errors import ReplayError
from yakt.image.replay.function import Run, untagged
from yakt.image.row_records import OPTIONAL_SHIFT, hash_value
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.metadata import records as r
from yakt.metadata.optional_configs import KEPT_BY_ALL, is_optional
from yakt.metadata.rows import TOPIC_CONFIG, ConfigKey, ConfigsRow, ConfigValue, FeatureRow, RecordRow, quota_entity


def configs(state: State, run: Run) -> None:
    """The configs of a topic that does not exist are set aside: see `yakt.image.leftovers`."""
    items = state.configs.unreported_items()
    if items is not None:
        run = _add_new_configs(state, items, iter(run))
    state.configs.apply(_config_changes(state, run))


def _add_new_configs(
    state: State, items: dict[ConfigKey, ConfigsRow], run: Iterator[tuple[r.ConfigRecord, int, bytes | None]]
) -> Run:
    """Put configs straight into the table. Returns the rest of the run, from the first record on that does more."""
    hashed, name = 0, ""
    rest: Run = ()
    for record, offset, value in run:
        resource, text = (record.resource_type, record.resource_name), record.value
        if record.name != name:  # so that rows share the string
            name = record.name
        if text is None or value is None or (resource[0] == TOPIC_CONFIG and state.topics.get(resource[1]) is None):
            rest = ((record, offset, value),)
            break
        row = (ConfigValue(name, text, offset),)
        old = items.setdefault(resource, row)
        if old is not row:
            if old[-1].key >= name:
                rest = ((record, offset, value),)
                break
            items[resource] = old + row
        hashed += hash_value(value)
        if name not in KEPT_BY_ALL and is_optional(resource[0], name):
            hashed += hash_value(value) << OPTIONAL_SHIFT
    state.configs.base.journal.add_to_hash(hashed)
    return chain(rest, run)


def _config_changes(state: State, run: Run) -> Iterator[Change]:
    table, get, name = state.configs.base, state.configs.get, ""
    for record, offset, value in run:
        resource, text = (record.resource_type, record.resource_name), record.value
        if record.name != name:  # so that rows share the string
            name = record.name
        old = get(resource)
        if text is None:
            _note_leftover(state, record, offset)
            left = _without(old or (), name)
            if left != (old or ()):  # Kafka's controllers also write deletions of configs that are not set
                yield table.change(resource, old, left or None, offset, part=name, removed=True)
            continue
        if old is None and record.resource_type == TOPIC_CONFIG and state.topics.get(record.resource_name) is None:
            _note_leftover(state, record, offset)
            continue
        row: ConfigsRow = (ConfigValue(name, text, offset),)
        if old is not None:
            row = tuple(sorted(_without(old, name) + row, key=lambda one: one.key))
        # Without the encoded value, the table calls `hash_config`, which counts an optional config in both sums.
        encoded = value if name in KEPT_BY_ALL or not is_optional(resource[0], name) else None
        yield table.change(resource, old, row, offset, encoded, name, len(text))


def _note_leftover(state: State, record: r.ConfigRecord, offset: int) -> None:
    if state.leftovers is not None and record.resource_type == TOPIC_CONFIG:
        state.leftovers.note(record, offset)


def _without(row: ConfigsRow, name: str) -> ConfigsRow:
    return tuple([value for value in row if value.key != name])


def client_quotas(state: State, run: Run) -> None:
    state.quotas.apply(_quota_changes(state, run))


def _quota_changes(state: State, run: Run) -> Iterator[Change]:
    table, get = state.quotas.base, state.quotas.get
    for record, offset, value in run:
        key = (quota_entity([(part.entity_type, part.entity_name) for part in record.entity]), record.key)
        old = get(key)
        if not record.remove:
            # The hash of an entity with two parts also depends on their order, so `hash_quota` must see the row.
            encoded = value if len(record.entity) < 2 else None
            yield table.change(key, old, RecordRow(untagged(record), offset), offset, encoded)
        elif old is not None:
            yield table.change(key, old, None, offset)


def feature_level(state: State, record: r.FeatureLevelRecord, offset: int) -> None:
    if record.feature_level < 0:
        raise ReplayError(f"feature {record.name} is set to level {record.feature_level}")
    if record.feature_level:
        state.features.put(record.name, FeatureRow(record.name, record.feature_level, offset), offset)
    elif state.features.get(record.name) is not None:
        state.features.put(record.name, None, offset)
