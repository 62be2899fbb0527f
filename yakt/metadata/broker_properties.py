"""The properties from the brokers' files that give the configs of topics and groups their defaults and limits.

Kafka's controller takes these properties from its own file. A node has them in `broker_properties`.
"""

from collections.abc import Iterable, Mapping

from yakt.metadata import config_keys, retention
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import GROUP_KEYS, JAVA_BLANKS, LONG_MAX, RELATED_KEYS, TOPIC_KEYS, Check, Limits
from yakt.metadata.errors import nearest
from yakt.metadata.secret_text import without_secrets

_WITH_OWN_SETTING = ("min.insync.replicas", "unclean.leader.election.enable")
_DEFAULT_OF = {
    **{name: key for key, name in BROKER_SYNONYMS.items() if key not in _WITH_OWN_SETTING},
    **{f"group.{key}": key for key in RELATED_KEYS if key in GROUP_KEYS},
}
"""By property, the config of topics or groups whose default it is."""
_DURATIONS = {
    "log.retention.hours": ("retention.ms", 3_600_000),
    "log.retention.minutes": ("retention.ms", 60_000),
    "log.retention.ms": ("retention.ms", 1),
    "log.roll.hours": ("segment.ms", 3_600_000),
    "log.roll.ms": ("segment.ms", 1),
    "log.roll.jitter.hours": ("segment.jitter.ms", 3_600_000),
    "log.roll.jitter.ms": ("segment.jitter.ms", 1),
    "log.flush.scheduler.interval.ms": ("flush.ms", 1),
    "log.flush.interval.ms": ("flush.ms", 1),
}
"""The defaults that have several properties: the config, and the unit in ms. A later property takes precedence."""
_LIMITS = [key.check for key in GROUP_KEYS.values() if isinstance(key.check, Limits)]
PROPERTIES: Mapping[str, Check] = {
    **{
        name: TOPIC_KEYS[key].check if key in TOPIC_KEYS else config_keys.int_from(1)
        for name, key in _DEFAULT_OF.items()
    },
    **{
        # Any negative retention means that there is no limit.
        name: config_keys.long_from(-LONG_MAX) if key == "retention.ms" else TOPIC_KEYS[key].check
        for name, (key, _) in _DURATIONS.items()
    },
    **{name: config_keys.int_from(0) for limits in _LIMITS for name in limits.properties},
    config_keys.STREAMS_ASSIGNORS: config_keys.no_empty_part,
}
"""The properties that matter, each with the rule for its value."""
ONLY_REPORTED = frozenset(
    {name for name, key in _DEFAULT_OF.items() if key not in RELATED_KEYS}
    | {name for name, (key, _) in _DURATIONS.items() if key not in RELATED_KEYS}
)
"""The properties on which the validity of no config depends. CreateTopics reports them as the topic's defaults."""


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


def outdated_copies(copy: Mapping[str, str], of_broker: retention.Values) -> list[retention.Loss]:
    """Where a node's `broker_properties` keep less than a broker does, so that the node can take a loss for a gain."""
    listed = {retention.KEY_OF.get(name) for name in copy}
    losses = retention.losses_of_defaults(of_broker, retention.values_in_file(copy))
    return [loss for loss in losses if loss.is_certain and loss.key in listed]


def defaults_of(properties: Mapping[str, str], dynamic: Mapping[str, str]) -> dict[str, str]:
    """The defaults of topics and groups, by the brokers' properties and the cluster's dynamic broker configs.

    Brokers ignore a dynamic config whose value is invalid, or that cannot change while they run.
    """
    merged = dict(properties)
    for name, value in dynamic.items():
        if _DEFAULT_OF.get(name) in TOPIC_KEYS and PROPERTIES[name](value) is None:
            merged[name] = value.strip(JAVA_BLANKS)
    defaults = {_DEFAULT_OF[name]: value for name, value in merged.items() if name in _DEFAULT_OF}
    for name, (key, unit_ms) in _DURATIONS.items():
        if name in merged:
            defaults[key] = str(max(-1, int(merged[name]) * unit_ms))
    return defaults
