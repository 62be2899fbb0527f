"""Warnings for valid config changes that can lose records or break clients.

A change is judged by the value that is in force before and after it, so a deletion can get a warning too. Where the log
has no value, Kafka's default stands for the one in the brokers' files.
"""

from collections.abc import Callable, Mapping
from itertools import islice
from typing import NamedTuple

from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION
from yakt.image.state import State
from yakt.metadata.broker_configs import why_unusable
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, split_list
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey

CLEANUP_POLICY = "cleanup.policy"
_COORDINATOR_STATE = {
    "__consumer_offsets": "the committed offsets of consumer groups",
    "__transaction_state": "the state of transactions",
}
_TOPICS_MAX = 10_000
"""How many topics are compared with a new default of min.insync.replicas, so that the decision stays short."""
_UNITS = (("days", 86_400_000), ("hours", 3_600_000), ("minutes", 60_000), ("seconds", 1000))


class _Change(NamedTuple):
    """The configs of a topic, or the defaults that brokers give topics, before and after a command.

    The methods take the name of the topic config, even for broker configs.
    """

    state: State
    resource: ConfigKey
    given: Mapping[str, str | None]
    before: Mapping[str, str]

    @property
    def topic(self) -> str | None:
        return self.resource[1] if self.resource[0] == TOPIC_CONFIG else None

    @property
    def subject(self) -> str:
        return self.topic or "topics without a value of their own"

    def name_of(self, key: str) -> str:
        return key if self.topic else BROKER_SYNONYMS[key]

    def old(self, key: str) -> str:
        return self._in_force(key, self.before.get(self.name_of(key)))

    def new(self, key: str) -> str:
        name = self.name_of(key)
        return self._in_force(key, self.given.get(name, self.before.get(name)))

    def _in_force(self, key: str, own: str | None) -> str:
        """The resource's own value, else the default of all brokers, else Kafka's. Brokers skip unusable values."""
        name = BROKER_SYNONYMS[key]
        if own is not None and not (TOPIC_KEYS[key].check(own) if self.topic else why_unusable(name, own)):
            return own.strip(JAVA_BLANKS)
        default = self.state.config(BROKER_CONFIG, "", name) if self.resource[1] else None
        if default is not None and not why_unusable(name, default):
            return default.strip(JAVA_BLANKS)
        return TOPIC_KEYS[key].default


def risks(state: State, resource: ConfigKey, given: Mapping[str, str | None], before: Mapping[str, str]) -> list[str]:
    """The warnings for setting or deleting (None) the given configs of a resource that has the configs `before`."""
    warnings = []
    keys = _KEYS_BY_RESOURCE.get(resource[0], {})
    for name, value in given.items():
        key = keys.get(name)
        if key is None or (key in _LIMITS and _is_similar_limit(before.get(name), value)):
            continue
        if warning := _RULES[key](_Change(state, resource, given, before), key):
            warnings.append(warning)
    return warnings


def _is_similar_limit(old: str | None, new: str | None) -> bool:
    """A quick test for the most common change: one plain number replaces another, and is not much smaller."""
    if old is None or new is None or not (old.isdecimal() and new.isdecimal()) or len(old) + len(new) > 36:
        return False
    return 0 < int(old) <= 2 * int(new)


def _is_much_smaller(old: int, new: int) -> bool:
    """Whether a limit falls to less than half. A negative number stands for no limit."""
    return new >= 0 and (old < 0 or 2 * new < old)


def _amount(key: str, number: int) -> str:
    if number < 0:
        return "no limit"
    if key.endswith("bytes"):
        return f"{number} bytes"
    return next((f"{number / size:.0f} {unit}" for unit, size in _UNITS if number >= 2 * size), f"{number} ms")


def _retention(change: _Change, key: str) -> str | None:
    old, new = int(change.old(key)), int(change.new(key))
    if not _is_much_smaller(old, new) or (change.topic and "delete" not in split_list(change.new(CLEANUP_POLICY))):
        return None
    return (
        f"the retention of {change.subject} falls from {_amount(key, old)} to {_amount(key, new)}: "
        "brokers delete the records beyond that"
    )


def _message_size(change: _Change, key: str) -> str | None:
    old, new = int(change.old(key)), int(change.new(key))
    if not _is_much_smaller(old, new):
        return None
    return f"brokers refuse batches of more than {new} bytes for {change.subject}, where {old} were allowed"


def _cleanup_policy(change: _Change, key: str) -> str | None:
    old, new = set(split_list(change.old(key))), set(split_list(change.new(key)))
    if change.topic in _COORDINATOR_STATE:
        if new in (old, {"compact"}):
            return None
        harm = f"brokers delete {_COORDINATOR_STATE[change.topic]}" if "delete" in new else "it grows without limit"
        return f"{change.topic} needs cleanup.policy=compact, or {harm}"
    harms = {
        "delete": f"brokers delete the records of {change.subject} beyond the retention, even the last one of a key",
        "compact": f"brokers keep only each key's last record in {change.subject}, and refuse records without a key",
    }
    return "; ".join(harm for policy, harm in harms.items() if policy in new - old) or None


def _unclean_election(change: _Change, key: str) -> str | None:
    if change.new(key).lower() != "true" or change.old(key).lower() == "true":
        return None
    return f"an out-of-sync replica may now become a leader in {change.subject}, which loses acknowledged records"


def _min_insync_replicas(change: _Change, key: str) -> str | None:
    old, new = int(change.old(key)), int(change.new(key))
    if new == 1:
        lone = f"a single replica may now acknowledge writes to {change.subject}: they are lost if its disk fails"
        return lone if old > 1 else None
    state = change.state
    for name in [change.topic] if change.topic else islice(state.topics.all_keys(), _TOPICS_MAX):
        topic = state.topics.get(name)
        row = None if topic is None else next(state.partitions_of(topic), None)
        if row is None or new <= (factor := len(row.replicas) - len(row.adding)):
            continue
        if change.topic or state.config(TOPIC_CONFIG, name, key) is None:
            # Whoever may change the brokers' configs may not be allowed to know the topics.
            return (
                f"{key}={new} is more than the replication factor of {change.topic or 'a topic'}, which is {factor}: "
                "writes with acks=all are refused as soon as one replica is out of sync"
            )
    return None


_RULES: Mapping[str, Callable[[_Change, str], str | None]] = {
    "retention.ms": _retention,
    "retention.bytes": _retention,
    "max.message.bytes": _message_size,
    CLEANUP_POLICY: _cleanup_policy,
    UNCLEAN_ELECTION: _unclean_election,
    MIN_INSYNC_REPLICAS: _min_insync_replicas,
}
_LIMITS = frozenset({"retention.ms", "retention.bytes", "max.message.bytes"})
_KEYS_BY_RESOURCE: Mapping[int, Mapping[str, str]] = {
    TOPIC_CONFIG: {key: key for key in _RULES},
    BROKER_CONFIG: {BROKER_SYNONYMS[key]: key for key in _RULES},
}
"""For each type of resource, the key in `_RULES` by the name of the config."""
RISKY_KEYS = frozenset().union(*_KEYS_BY_RESOURCE.values())
"""`risks` finds nothing unless one of these configs changes."""
