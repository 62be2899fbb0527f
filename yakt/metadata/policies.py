"""Topic policies as values. `yakt.config.policies` reads them, and `yakt.controller.policies` applies them."""

import math
from typing import TypeAlias

import msgspec

from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, boolean, parse_double, split_list

UNLIMITED_KEYS = frozenset({"retention.ms", "retention.bytes", "local.retention.ms", "local.retention.bytes"})
"""The configs in which a negative number sets no limit."""

Meaning: TypeAlias = float | str
"""What the text of a config means. Two spellings of one value have the same meaning."""


class ConfigRule(msgspec.Struct, frozen=True):
    """The values that one config may have: those in `allowed`, or if that is empty, those between the bounds."""

    key: str
    least: float = -math.inf
    most: float = math.inf
    allowed: tuple[Meaning, ...] = ()

    def allows(self, value: Meaning | None) -> bool:
        """Whether the rule allows a value. None stands for a text that has no known meaning."""
        if self.allowed:
            return value in self.allowed
        return isinstance(value, int | float) and self.least <= value <= self.most

    def __str__(self) -> str:
        if self.allowed:
            return f"{self.key} must be {' or '.join(map(describe_meaning, self.allowed))}"
        bounds = [f"at least {describe_meaning(self.least)}"] if self.least > -math.inf else []
        if self.most < math.inf or not bounds:
            bounds.append(f"at most {describe_meaning(self.most)}")
        return f"{self.key} must be {' and '.join(bounds)}"


class TopicPolicy(msgspec.Struct, frozen=True, kw_only=True):
    """One `[[controller.topic_policies]]`. `excepted` is the key `except`."""

    topics: tuple[str, ...]
    excepted: tuple[str, ...] = ()
    protected: bool = False
    allow_creation: bool = True
    min_replication: int | None = None
    max_partitions: int | None = None
    configs: tuple[ConfigRule, ...] = ()
    message: str = ""


def is_numeric(key: str) -> bool:
    """Whether a topic config is a number."""
    return parse_double(TOPIC_KEYS[key].default) is not None


def meaning_of(key: str, text: str) -> Meaning | None:
    """What brokers make of the value of a topic config, or of its default; None if it should be a number and is not."""
    text = text.strip(JAVA_BLANKS)
    if TOPIC_KEYS[key].is_list:
        return ",".join(sorted(set(split_list(text))))
    if not is_numeric(key):
        return text.lower() if TOPIC_KEYS[key].check is boolean else text
    is_integer = text.isascii() and text.removeprefix("-").isdigit() and len(text) <= 20
    number = int(text) if is_integer else parse_double(text)
    if number is None or not math.isfinite(number):
        return None
    return math.inf if number < 0 and key in UNLIMITED_KEYS else number


def describe_meaning(value: Meaning | None) -> str:
    """A value for a message."""
    return "unknown" if value is None else "-1 (unlimited)" if value == math.inf else str(value)[:100] or "empty"
