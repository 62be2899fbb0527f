"""Names of topics: which are valid, and which have the same name in metrics (Kafka's Topic class)."""

import re

from yakt.metadata import errors

TOPIC_NAME_SIZE_MAX = 249
METADATA_TOPIC = "__cluster_metadata"
_VALID = re.compile(r"[a-zA-Z0-9._-]+")


def check_name(name: str) -> None:
    """Raise RefusedError (INVALID_TOPIC), in Kafka's words, for a name that a topic cannot have."""
    why = None
    if not name:
        why = "the empty string is not allowed"
    elif name in (".", ".."):
        why = f"'{name}' is not allowed"
    elif len(name) > TOPIC_NAME_SIZE_MAX:
        name = name[:TOPIC_NAME_SIZE_MAX]
        why = f"the length of '{name}…' is longer than the max allowed length {TOPIC_NAME_SIZE_MAX}"
    elif not _VALID.fullmatch(name):
        why = f"'{name}' contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'"
    if why is not None:
        raise errors.invalid_topic(name, f"Topic name is invalid: {why}")


def metric_name(name: str) -> str:
    """The topic's name as metrics show it. Kafka refuses to create a topic if another one has the same name there."""
    return name.replace(".", "_")


def collision(name: str, other: str | None) -> str:
    """Explain why a topic name collides with `other`, which is None if the user may not know that topic."""
    existing = "an existing topic" if other is None else f"existing topic: {other}"
    return f"Topic '{name}' collides with {existing}. Metrics show both as {metric_name(name)}."
