"""The properties from the brokers' files on which it depends whether a config of a topic or a group is valid.

Kafka's controller takes these defaults and limits from its own file. A node has them in `broker_properties`.
"""

from collections.abc import Iterable, Mapping

from yakt.metadata import config_keys
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import GROUP_KEYS, JAVA_BLANKS, LONG_MAX, RELATED_KEYS, TOPIC_KEYS, Check, Limits
from yakt.metadata.errors import nearest
from yakt.metadata.secret_text import without_secrets

_DEFAULT_OF = {
    **{BROKER_SYNONYMS[key]: key for key in RELATED_KEYS if key in BROKER_SYNONYMS},
    **{f"group.{key}": key for key in RELATED_KEYS if key in GROUP_KEYS},
}
"""By property, the config of topics or groups whose default it is."""
_RETENTION_UNITS_MS = {"log.retention.hours": 3_600_000, "log.retention.minutes": 60_000, "log.retention.ms": 1}
"""A later one takes precedence, and any negative value means that there is no limit."""
_LIMITS = [key.check for key in GROUP_KEYS.values() if isinstance(key.check, Limits)]
PROPERTIES: Mapping[str, Check] = {
    **{
        name: TOPIC_KEYS[key].check if key in TOPIC_KEYS else config_keys.int_from(1)
        for name, key in _DEFAULT_OF.items()
    },
    **dict.fromkeys(_RETENTION_UNITS_MS, config_keys.long_from(-LONG_MAX)),
    **{name: config_keys.int_from(0) for limits in _LIMITS for name in limits.properties},
    config_keys.STREAMS_ASSIGNORS: config_keys.no_empty_part,
}
"""The properties that matter, each with the rule for its value."""


def parse_properties(entries: Iterable[str]) -> dict[str, str]:
    """Read texts of the form `NAME=VALUE`. Raises ValueError for the first one that is wrong."""
    properties: dict[str, str] = {}
    for entry in entries:
        name, _, value = (part.strip(JAVA_BLANKS) for part in entry.partition("="))
        if name not in PROPERTIES:
            advice = next((f'did you mean "{near}"?' for near in nearest(name, PROPERTIES)), "remove it")
            raise ValueError(f'nodes do not use the property "{without_secrets(name)[:80]}": {advice}')
        if name in properties:
            raise ValueError(f"{name} is listed twice: remove one")
        if (wrong := PROPERTIES[name](value)) is not None:
            raise ValueError(config_keys.invalid_value(name, value, wrong))
        properties[name] = value
    return properties


def defaults_of(properties: Mapping[str, str], dynamic: Mapping[str, str]) -> dict[str, str]:
    """The defaults of topics and groups, by the brokers' properties and the cluster's dynamic broker configs.

    Brokers ignore a dynamic config whose value is invalid, or that cannot change while they run.
    """
    merged = dict(properties)
    for name, value in dynamic.items():
        if _DEFAULT_OF.get(name) in TOPIC_KEYS and PROPERTIES[name](value) is None:
            merged[name] = value.strip(JAVA_BLANKS)
    defaults = {_DEFAULT_OF[name]: value for name, value in merged.items() if name in _DEFAULT_OF}
    for name, unit_ms in _RETENTION_UNITS_MS.items():
        if name in merged:
            defaults["retention.ms"] = str(max(-1, int(merged[name]) * unit_ms))
    return defaults
