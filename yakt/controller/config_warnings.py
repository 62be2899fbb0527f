"""Warnings for valid config changes that can lose records or break clients.

A change is judged by the value that is in force before and after it, so a deletion can get a warning too. Where neither
the log nor `broker_properties` has a value, it is unknown, and the warning says only what is known.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import NamedTuple

from yakt.controller.topic_defaults import ANY_BROKER, UNREADABLE, TopicDefaults
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS, UNCLEAN_ELECTION
from yakt.image.state import State
from yakt.metadata import retention, start_risks
from yakt.metadata.broker_configs import why_unusable
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS
from yakt.metadata.retention import TOPIC_POLICY, parse_limit, parse_policy
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG, ConfigKey, PartitionRow

_COORDINATOR_STATE = {
    "__consumer_offsets": "the committed offsets of consumer groups",
    "__transaction_state": "the state of transactions",
}
_TOPICS_MAX = 10_000
"""How many topics are compared with a new default of min.insync.replicas, so that the decision stays short."""
_NAMED_BROKERS_MAX = 3
"""A warning is stored with the command's request id, so its length must not grow with the number of replicas."""
_BATCH_SIZE = "max.message.bytes"
_USUAL_BATCH_SIZE = int(TOPIC_KEYS[_BATCH_SIZE].default)
_EVERY_POLICY = "compact,delete"
"""A default is judged under this policy, because the topics that inherit it can have any policy of their own."""


class _Change(NamedTuple):
    """The configs of a topic, or the defaults that brokers give topics, before and after a command.

    The methods take the name of the topic config, even for broker configs.
    """

    state: State
    defaults: TopicDefaults
    topic: str | None
    broker: str
    """The broker whose defaults change, or else `ANY_BROKER`."""
    given: Mapping[str, str | None]
    before: Mapping[str, str]

    @property
    def subject(self) -> str:
        place = f" on broker {self.broker}" if self.broker else ""
        return self.topic or f"topics without a value of their own{place}"

    def values(self, key: str, at_broker: str = ANY_BROKER) -> tuple[str | None, str | None]:
        """The values in force before and after the command. None is unknown. `at_broker` matters only for a topic."""
        if not self.topic:
            return self._defaults(key)

        old = self.before.get(key)
        new = self.given.get(key, old)
        if old is not None and TOPIC_KEYS[key].check(old):
            new = UNREADABLE if new == old else new  # The command has checked any other new value.
            old = UNREADABLE
        if old is None or new is None:
            inherited = self.defaults.inherited(self.state, at_broker, key)
            return inherited if old is None else old, inherited if new is None else new
        return old, new

    def _defaults(self, key: str) -> tuple[str | None, str | None]:
        name = BROKER_SYNONYMS[key]
        inherited = self.defaults.in_files.get(key)
        if self.broker:
            inherited = self.defaults.inherited(self.state, ANY_BROKER, key)

        def in_force(own: str | None) -> str | None:
            if own is None:
                return inherited
            return UNREADABLE if why_unusable(name, own) else own

        old = self.before.get(name)
        return in_force(old), in_force(self.given.get(name, old))


def risks(
    state: State,
    defaults: TopicDefaults,
    resource: ConfigKey,
    given: Mapping[str, str | None],
    before: Mapping[str, str],
) -> list[str]:
    """The warnings for setting or deleting (None) the given configs of a resource that has the configs `before`."""
    warnings = []
    keys = _KEYS_BY_RESOURCE.get(resource[0], {})
    for name, value in given.items():
        key = keys.get(name)
        if key is None or (key in _LIMITS and _is_similar_limit(before.get(name), value)):
            continue
        if resource[0] == TOPIC_CONFIG:
            change = _Change(state, defaults, resource[1], ANY_BROKER, given, before)
        else:
            change = _Change(state, defaults, None, resource[1], given, before)
        if warning := _RULES[key](change, key):
            warnings.append(warning)
    return warnings


def of_moved_partition(
    state: State, defaults: TopicDefaults, row: PartitionRow, receivers: Iterable[int], holders: Iterable[int]
) -> Iterator[str]:
    """The warning for giving a replica or the leadership to a broker whose stored default keeps less than a holder's.

    The nodes cannot see whether the brokers' files differ. `yakt reassign` and `yakt check` ask the brokers for that.
    """
    if not defaults.brokers_with_own_retention(state):
        return
    own = state.configs_set(TOPIC_CONFIG, row.topic)

    def values_at(broker: int) -> retention.Values:
        texts = {key: own.get(key, defaults.inherited(state, str(broker), key)) for key in retention.TOPIC_KEYS}
        return {key: text for key, text in texts.items() if text is not None}

    kept_now = list(map(values_at, holders))
    harmful = 0
    for receiver in receivers:
        kept_there = values_at(receiver)
        loss = next((loss for values in kept_now for loss in retention.losses(values, kept_there)), None)
        if loss is None:
            continue
        harmful += 1
        if harmful > _NAMED_BROKERS_MAX:
            yield "Further brokers of the new replicas keep less too."
            return
        yield f"On broker {receiver}, {loss.key} of {row.topic} is {loss.change}. Once it leads, {loss.effect}."


def _is_similar_limit(old: str | None, new: str | None) -> bool:
    """A quick test for the most common change: one plain number replaces another, and is not much smaller."""
    if old is None or new is None or not (old.isdecimal() and new.isdecimal()) or len(old) + len(new) > 36:
        return False
    return 0 < int(old) <= 2 * int(new)


def _is_much_smaller(old: int, new: int) -> bool:
    """Whether a limit falls to less than half. A negative number stands for no limit."""
    return new >= 0 and (old < 0 or 2 * new < old)


def _retention(change: _Change, key: str) -> str | None:
    """A partition can move to any broker, so a topic's change is also judged by each broker's own defaults."""
    if not change.topic:
        old, new = change.values(key)
        words = _describe_loss(key, old, new, _EVERY_POLICY)
        return words and f"{key} of {change.subject} {words}"

    own_policy = change.given.get(TOPIC_POLICY, change.before.get(TOPIC_POLICY))
    for broker in (*change.defaults.brokers_with_own_retention(change.state), ANY_BROKER):
        old, new = change.values(key, broker)
        policy = change.defaults.inherited(change.state, broker, TOPIC_POLICY) if own_policy is None else own_policy
        if words := _describe_loss(key, old, new, policy):
            place = f" on broker {broker}" if broker and (old, new) != change.values(key) else ""
            return f"{key} of {change.topic}{place} {words}"
    return None


@lru_cache(maxsize=256)  # A program often gives many topics the same value. This saves a fifth of such a write.
def _describe_loss(key: str, old: str | None, new: str | None, policy: str | None) -> str | None:
    """The end of the sentence about one setting. None if it loses nothing, or takes a small step from a known value."""
    if key in retention.RULES and _is_small_step(parse_limit(old), parse_limit(new)):
        return None

    unchanged = {} if policy is None or key == TOPIC_POLICY else {TOPIC_POLICY: policy}
    before = unchanged if old is None else {**unchanged, key: old}
    after = unchanged if new is None else {**unchanged, key: new}
    for loss in retention.losses(before, after):
        source = " (the nodes know the brokers' files only from broker_properties)" if None in (old, new) else ""
        needs_compaction = key in retention.RULES and retention.RULES[key].policy == "compact"
        condition = "with compaction, " if needs_compaction else ""
        return f"becomes {loss.change}{source}: {condition}{loss.effect}"
    return None


def _is_small_step(old: int | None, new: int | None) -> bool:
    return old is not None and new is not None and not _is_much_smaller(old, new)


def _message_size(change: _Change, key: str) -> str | None:
    old, new = map(parse_limit, change.values(key))
    # An unknown limit is usually Kafka's default. That decides whether to warn, but the warning does not claim it.
    if not _is_much_smaller(_USUAL_BATCH_SIZE if old is None else old, _USUAL_BATCH_SIZE if new is None else new):
        return None
    limit = "their default" if new is None else f"{new} bytes"
    so_far = "" if old is None else f", where {old} were allowed"
    return f"brokers refuse batches of more than {limit} for {change.subject}{so_far}"


def _index_size(change: _Change, key: str) -> str | None:
    old, new = map(parse_limit, change.values(key))
    return start_risks.of_index_size(old, new)


def _cleanup_policy(change: _Change, key: str) -> str | None:
    if change.topic not in _COORDINATOR_STATE:
        return _retention(change, key)

    old, new = (None if text in (None, UNREADABLE) else parse_policy(str(text)) for text in change.values(key))
    if new in (old, {"compact"}):
        return None
    harm = f"brokers can delete {_COORDINATOR_STATE[change.topic]}"
    if new is not None and "delete" not in new:
        harm = "it grows without limit"
    return f"{change.topic} needs cleanup.policy=compact, or {harm}"


def _unclean_election(change: _Change, key: str) -> str | None:
    was_allowed, is_allowed = (str(text).strip(JAVA_BLANKS).lower() == "true" for text in change.values(key))
    if was_allowed or not is_allowed:
        return None
    return f"an out-of-sync replica may now become a leader in {change.subject}, which loses acknowledged records"


def _min_insync_replicas(change: _Change, key: str) -> str | None:
    old, new = map(parse_limit, change.values(key))
    if new is None or new == 1:
        condition = f"unless the brokers' files set a higher {key}, " if new is None else ""
        lone = f"a single replica may now acknowledge writes to {change.subject}: they are lost if its disk fails"
        return condition + lone if old is not None and old > 1 else None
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
    **dict.fromkeys(retention.TOPIC_KEYS, _retention),
    TOPIC_POLICY: _cleanup_policy,
    _BATCH_SIZE: _message_size,
    start_risks.INDEX_SIZE: _index_size,
    UNCLEAN_ELECTION: _unclean_election,
    MIN_INSYNC_REPLICAS: _min_insync_replicas,
}
_LIMITS = frozenset({*retention.RULES, _BATCH_SIZE})
_KEYS_BY_RESOURCE: Mapping[int, Mapping[str, str]] = {
    TOPIC_CONFIG: {key: key for key in _RULES},
    BROKER_CONFIG: {BROKER_SYNONYMS[key]: key for key in _RULES if key in BROKER_SYNONYMS},
}
"""For each type of resource, the key in `_RULES` by the name of the config."""
RISKY_KEYS = frozenset().union(*_KEYS_BY_RESOURCE.values())
"""`risks` finds nothing unless one of these configs changes."""
