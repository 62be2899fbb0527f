"""Finds the quotas, configs and feature levels that the controller stores, but that simulated brokers ignore. Pure.

A test that relies on one of them could pass here and fail on Kafka, so the brokers log each line of this module once.
The lines come from the metadata instead of from requests, because users also make these changes directly at a node.
A line names only keys that Kafka knows, and no value of a config: that bounds the number of lines, and hides passwords.
"""

from collections.abc import Iterator, Sequence

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.state import State
from yakt.image.tables import Change
from yakt.lab.broker.apis import LEVELS_MAX, TRANSACTION_VERSION
from yakt.lab.broker.config import TOPIC_DEFAULTS
from yakt.metadata.broker_keys import BROKER_SYNONYMS, DYNAMIC_KEYS, STATIC_KEYS
from yakt.metadata.config_keys import GROUP_KEYS, TOPIC_KEYS
from yakt.metadata.demotion import DEMOTED
from yakt.metadata.rows import BROKER_CONFIG, CLIENT_METRICS_CONFIG, GROUP_CONFIG, TOPIC_CONFIG

_BROKER_QUOTAS = ("producer_byte_rate", "consumer_byte_rate", "request_percentage", "connection_creation_rate")
"""All quotas but controller_mutation_rate, which the controller enforces."""
_FOLLOWED_CONFIGS = {
    TOPIC_CONFIG: {*TOPIC_DEFAULTS.values(), MIN_INSYNC_REPLICAS},
    BROKER_CONFIG: {*TOPIC_DEFAULTS, MIN_INSYNC_REPLICAS, DEMOTED},
    GROUP_CONFIG: {"consumer.session.timeout.ms", "consumer.heartbeat.interval.ms"},
}
_DEFAULTS = {
    **{(TOPIC_CONFIG, key): rule.default for key, rule in TOPIC_KEYS.items()},
    **{(BROKER_CONFIG, name): TOPIC_KEYS[key].default for key, name in BROKER_SYNONYMS.items()},
}
"""Many tools spell out defaults, such as compression.type=producer. Those ask for nothing that the brokers lack."""


def notes(image: State, changes: Sequence[Change] | None) -> Iterator[str]:
    """Lines for the log about these changes, or with None about the whole image. A line may be repeated."""
    if changes is None:
        quotas = list(image.quotas.all_keys())
        resources = set(image.configs.all_keys())
    else:
        quotas = [change.key for change in changes if change.kind == "quota" and change.row is not None]
        resources = {change.key for change in changes if change.kind == "config"}

    for _entity, key in quotas:
        if key in _BROKER_QUOTAS:
            yield _no_effect(f"the quota {key}")

    for kind, name in sorted(resources):
        for key, value in image.configs_set(kind, name).items():
            if key not in _FOLLOWED_CONFIGS.get(kind, ()) and value != _DEFAULTS.get((kind, key)):
                yield _no_effect(_describe_config(kind, key))

    yield from _feature_notes(image, changes or ())


def _feature_notes(image: State, changes: Sequence[Change]) -> Iterator[str]:
    # Only a change counts, because a new cluster also has level 0 until the brokers raise it.
    has_changed = any(change.kind == "feature" and change.key == "group.version" for change in changes)
    if has_changed and image.features.get("group.version") is None:
        yield _no_effect("group.version=0")

    for name, level_max in LEVELS_MAX.items():
        feature = image.features.get(name)
        if feature is None or feature.level <= level_max:
            continue
        if name == TRANSACTION_VERSION:
            yield f"simulated brokers do not support {name}={feature.level}; clients are told level {level_max}"
        else:
            yield _no_effect(f"the feature {name}")


def _describe_config(kind: int, key: str) -> str:
    if ".replication.throttled." in key:  # one reassignment sets four such configs
        return "a replication throttle"
    if kind == CLIENT_METRICS_CONFIG:
        return "a subscription to client metrics"
    if kind == TOPIC_CONFIG and key in TOPIC_KEYS:
        return f"the topic config {key}"
    if kind == GROUP_CONFIG and key in GROUP_KEYS:
        return f"the group config {key}"
    if kind == BROKER_CONFIG and (key in DYNAMIC_KEYS or key in STATIC_KEYS):
        return f"the dynamic broker config {key}"
    return "a config for a single listener or with an unknown name"


def _no_effect(subject: str) -> str:
    return f"{subject} is stored, but has no effect on simulated brokers; yakt dev --brokers runs real ones"
