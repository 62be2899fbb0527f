"""Replaces the placeholders of Kafka's config providers, as far as the run has the files that they read. Pure.

Those files hold passwords too. So only the settings that decide about retention are resolved, and only to a number or
a cleanup policy.
"""

import re
from pathlib import Path

from yakt.metadata import broker_configs, retention
from yakt.metadata.config_keys import JAVA_BLANKS
from yakt.ops.apply.goal import Setup
from yakt.ops.directory import broker_files

_PLACEHOLDER = re.compile(r"\$\{(?P<provider>[^:}$]*):(?P<path>[^:}$]*):(?P<key>[^}$]*)\}")
_PACKAGE = "org.apache.kafka.common.config.provider"
_LIMITS = broker_configs.RELATED_KEYS.union(*(limit.keys for limit in retention.LIMITS))


def resolved(setup: Setup) -> dict[str, str]:
    """A broker's properties. A placeholder that cannot be resolved stays, so that its value counts as unknown."""
    properties = dict(setup.properties)
    for name, written in setup.properties.items():
        value = _PLACEHOLDER.sub(lambda found: _provided(setup, found), written)
        if value != written and _may_be_shown(name, value):
            properties[name] = value.strip(JAVA_BLANKS)
    return properties


def _provided(setup: Setup, placeholder: re.Match[str]) -> str:
    enabled = [name.strip() for name in setup.properties.get("config.providers", "").split(",")]
    if placeholder["provider"] not in enabled:
        return placeholder[0]

    java_class = setup.properties.get(f"config.providers.{placeholder['provider']}.class")
    path = Path(placeholder["path"])
    if java_class == f"{_PACKAGE}.FileConfigProvider":
        return broker_files.as_kafka_reads(setup.files.get(path, "")).get(placeholder["key"], placeholder[0])
    if java_class == f"{_PACKAGE}.DirectoryConfigProvider":
        return setup.files.get(path / placeholder["key"], placeholder[0])
    return placeholder[0]


def _may_be_shown(name: str, value: str) -> bool:
    if name == retention.CLEANUP_POLICY:
        return retention.is_known(retention.TOPIC_POLICY, value)
    key, _ = broker_configs.find_key(name)
    is_pool_size = key is not None and key.threads is not None
    return (is_pool_size or name in _LIMITS) and retention.parse_limit(value) is not None
