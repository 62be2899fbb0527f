"""Secrets that the log holds for brokers, and that YAKt never shows: passwords, and keys derived from them."""

import re
from collections.abc import Mapping

from yakt.metadata.broker_keys import HARMLESS_KEYS
from yakt.metadata.demotion import DEMOTED
from yakt.metadata.rows import BROKER_CONFIG
from yakt.metadata.secret_text import REDACTED as REDACTED
from yakt.metadata.secret_text import without_secrets

SECRET_FIELDS: Mapping[str, tuple[str, ...]] = {"UserScramCredentialRecord": ("salt", "storedKey", "serverKey")}
"""Secret fields by record type. With these, somebody could test guesses of a password, or impersonate a server."""
_FOR_LISTENER = re.compile(r"listener\.name\.[^.]*\.(?:[^.]+\.(?=sasl\.(?:login|server)\.|connections\.max\.reauth))?")
"""What stands before a config for one listener, or for one of its SASL mechanisms."""


def is_secret(resource_type: int, key: str) -> bool:
    """Whether the value of a config is secret, which only configs of brokers are.

    As in Kafka's `KafkaConfig.maybeSensitive`, an unknown key is secret: a plug-in may keep its password there.
    """
    if resource_type != BROKER_CONFIG or key in HARMLESS_KEYS or key == DEMOTED:
        return False
    prefix = _FOR_LISTENER.match(key)
    return prefix is None or key[prefix.end() :] not in HARMLESS_KEYS


def shown_value(resource_type: int, key: str, value: str) -> str:
    """The value of a config as people see it. The value of a harmless config may have swallowed a secret one."""
    return REDACTED if is_secret(resource_type, key) else without_secrets(value)
