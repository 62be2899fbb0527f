"""The settings that decide which records brokers keep, and what a change of them loses. Pure.

`losses` is the only judge of such a change. Topic policies, warnings, `reassign`, `check`, `init`, `apply` and
`restore` differ only in what they do about a loss. Policies need no words, so they ask the three questions from which
`losses` is built: `limit_can_fall`, `policy_can_remove_more` and `tiering_can_end`.

Only the records that a log has at the time of the change are judged. A change that makes later records take more space,
such as less compaction or compression, also makes the log reach its `retention.bytes` sooner.

A leader deletes records by its own retention, and its followers then delete them too. So the broker that keeps the
least decides for every partition that it ever leads.
"""

import math
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple, TypeAlias

from yakt.metadata.config_keys import JAVA_BLANKS, LONG_MAX

CLEANUP_POLICY = "log.cleanup.policy"
TOPIC_POLICY = "cleanup.policy"
TIERED = "remote.storage.enable"
_INTEGER = re.compile(r"[+-]?[0-9]{1,20}")

Values: TypeAlias = Mapping[str, str]
"""Effective values by the names in `KEYS`. A value is unknown if it is missing, or is a text that brokers cannot read,
such as a config provider's placeholder. Nobody may put Kafka's default in the place of an unknown value.
"""


class Limit(NamedTuple):
    """A number with which a broker keeps more records the higher it is. A negative retention sets no limit."""

    key: str
    default: int
    """Kafka's default, which is the same from 3.9 to 4.4."""
    coarser_keys: tuple[tuple[str, int], ...] = ()
    """The properties that count if `key` is not set, in their order, each with its unit."""

    @property
    def keys(self) -> tuple[str, ...]:
        """All properties that set this limit."""
        return (self.key, *(key for key, _ in self.coarser_keys))

    def value_in(self, properties: Mapping[str, str]) -> int | None:
        """The effective value, with -1 for no limit. None if it is not a number, such as a provider's placeholder."""
        for key, unit in ((self.key, 1), *self.coarser_keys):
            if key in properties:
                number = parse_limit(properties[key])
                return None if number is None else max(-1, number * unit)
        return self.default


RETENTION_MS = Limit(
    "log.retention.ms", 604_800_000, (("log.retention.minutes", 60_000), ("log.retention.hours", 3_600_000))
)
RETENTION_BYTES = Limit("log.retention.bytes", -1)
TOMBSTONE_RETENTION = Limit("log.cleaner.delete.retention.ms", 86_400_000)
COMPACTION_LAG = Limit("log.cleaner.min.compaction.lag.ms", 0)
OFFSETS_RETENTION = Limit("offsets.retention.minutes", 10_080)


class Rule(NamedTuple):
    """A limit whose fall loses records."""

    default: Limit
    """The brokers' properties that apply to a topic without a value of its own."""
    policy: str | None
    """The cleanup policy under which the limit has an effect. None if it always has."""
    unit_ms: int | None
    """None for bytes."""
    effect: str
    """What brokers do, with a place for the amount."""


RULES: Mapping[str, Rule] = {
    "retention.ms": Rule(RETENTION_MS, "delete", 1, "delete the records that are older than {}"),
    "retention.bytes": Rule(RETENTION_BYTES, "delete", None, "delete each partition's oldest records beyond {}"),
    "min.compaction.lag.ms": Rule(COMPACTION_LAG, "compact", 1, "delete a key's earlier records after {}"),
    "delete.retention.ms": Rule(TOMBSTONE_RETENTION, "compact", 1, "delete tombstones after {}"),
    OFFSETS_RETENTION.key: Rule(OFFSETS_RETENTION, None, 60_000, "delete the offsets of idle consumer groups after {}"),
}
"""By the name of the topic config. Only `offsets.retention.minutes` has none, and goes by its property's name."""
LIMITS = tuple(rule.default for rule in RULES.values())

KEYS = (TOPIC_POLICY, *RULES, TIERED)
"""All settings whose change can lose records. tests/metadata/test_retention.py says of each other one why it cannot."""
TOPIC_KEYS = tuple(key for key in KEYS if key != OFFSETS_RETENTION.key)
PROPERTIES_OF: Mapping[str, tuple[str, ...]] = {
    TOPIC_POLICY: (CLEANUP_POLICY,),
    **{key: rule.default.keys for key, rule in RULES.items()},
}
"""The brokers' properties behind each of `KEYS`. The first overrides the others. No property enables tiering."""
KEY_OF: Mapping[str, str] = {name: key for key, names in PROPERTIES_OF.items() for name in names}

_EFFECT_OF_POLICY = {
    "delete": "delete the records beyond the retention, even the last one of a key",
    "compact": "keep only each key's last record, and refuse records without a key",
}


class Loss(NamedTuple):
    """One way in which brokers keep less after a change. Its texts never repeat a value that is unknown."""

    key: str
    """One of `KEYS`."""
    is_certain: bool
    """False if the loss depends on a value that is unknown. Whether a topic has such records today is never known."""
    change: str
    """Both values in words, such as "30 days instead of 365 days"."""
    effect: str
    """A clause such as "brokers delete the records that are older than 30 days"."""


def losses(before: Values, after: Values) -> list[Loss]:
    """What brokers can delete with the values `after`, and would have kept with the values `before`.

    A setting with the same text in both, or that is missing in both, has not changed. To judge defaults, which topics
    with any cleanup policy inherit, use `losses_of_defaults`.
    """
    return list(_losses(before, after, _policy_in(after)))


def losses_of_defaults(before: Values, after: Values) -> list[Loss]:
    """`losses` for the brokers' defaults. Every limit counts, because a topic can have a cleanup policy of its own."""
    return list(_losses(before, after, frozenset(_EFFECT_OF_POLICY)))


def _losses(before: Values, after: Values, policy: frozenset[str] | None) -> Iterator[Loss]:
    changed = dict(before.items() ^ after.items())
    for key in filter(changed.__contains__, KEYS):
        old_text = before.get(key)
        new_text = after.get(key)
        if key == TOPIC_POLICY:
            loss = _loss_by_policy(_policy_in(before), _policy_in(after))
        elif key == TIERED:
            loss = _loss_by_tiering(_is_on(old_text), _is_on(new_text))
        else:
            loss = _loss_by_limit(key, _limit_in(key, old_text), _limit_in(key, new_text), policy)
        if loss is not None:
            yield loss


def _loss_by_limit(key: str, old: int | None, new: int | None, policy: frozenset[str] | None) -> Loss | None:
    if not limit_can_fall(key, math.inf if old == -1 else old, math.inf if new == -1 else new, policy):
        return None

    rule = RULES[key]
    is_certain = old is not None and new is not None and (rule.policy is None or policy is not None)
    new_words = describe_limit(key, new)
    effect = rule.effect.format("an unknown limit" if new is None else new_words)
    return Loss(key, is_certain, f"{new_words} instead of {describe_limit(key, old)}", f"brokers {effect}")


def _loss_by_policy(old: frozenset[str] | None, new: frozenset[str] | None) -> Loss | None:
    if not policy_can_remove_more(old, new):
        return None

    change = f"{_describe_policy(new)} instead of {_describe_policy(old)}"
    if new is None:
        return Loss(TOPIC_POLICY, False, change, "brokers delete records by an unknown cleanup policy")

    gained = new if old is None else new - old
    effects = "; ".join(f"brokers {effect}" for word, effect in _EFFECT_OF_POLICY.items() if word in gained)
    return Loss(TOPIC_POLICY, old is not None, change, effects)


def _loss_by_tiering(was_on: bool | None, is_on: bool | None) -> Loss | None:
    if not tiering_can_end(was_on, is_on):
        return None
    words = {True: "on", False: "off", None: "an unknown value"}
    is_certain = was_on is not None and is_on is not None
    effect = "brokers give up all records that are only in remote storage"
    return Loss(TIERED, is_certain, f"{words[is_on]} instead of {words[was_on]}", effect)


# --- the rules. None stands for an unknown value.


def limit_can_fall(key: str, old: float | None, new: float | None, policy: Collection[str] | None) -> bool:
    """Whether a change of one of `RULES` can lose records under this cleanup policy. Infinity stands for no limit."""
    needed_policy = RULES[key].policy
    has_no_effect = needed_policy is not None and policy is not None and needed_policy not in policy
    if has_no_effect or new == math.inf:
        return False
    return old is None or new is None or new < old


def policy_can_remove_more(old: frozenset[str] | None, new: frozenset[str] | None) -> bool:
    """Whether a change of the cleanup policy can add a way to remove records."""
    return new is None or not new <= (old or frozenset())


def tiering_can_end(was_on: bool | None, is_on: bool | None) -> bool:
    """Whether a change of `TIERED` can give up the records in remote storage."""
    return was_on is not False and is_on is not True


# --- reading values


def values_in_file(properties: Mapping[str, str]) -> dict[str, str]:
    """The defaults that a broker's *whole* file sets. What such a file lacks really is Kafka's default."""
    values = {TOPIC_POLICY: properties.get(CLEANUP_POLICY, "delete")}
    for key, rule in RULES.items():
        number = rule.default.value_in(properties)
        if number is None:
            # The placeholder stays, so that a change from one to another still counts as a change.
            values[key] = next(f"{name}={properties[name]}" for name in rule.default.keys if name in properties)
        else:
            values[key] = str(number)
    return values


def is_known(key: str, text: str) -> bool:
    """Whether this text says what brokers keep by one of `PROPERTIES_OF`. A provider's placeholder does not."""
    value = _policy_in({key: text}) if key == TOPIC_POLICY else _limit_in(key, text)
    return value is not None


def parse_limit(text: str | None) -> int | None:
    """The number of a limit, with -1 for no limit. None if it is unknown."""
    if text is None or not _INTEGER.fullmatch(digits := text.strip(JAVA_BLANKS)):
        return None
    number = int(digits)
    return max(-1, number) if -LONG_MAX - 1 <= number <= LONG_MAX else None


def _limit_in(key: str, text: str | None) -> int | None:
    """Only the two retentions can be unlimited. Brokers cannot use a negative value of another limit."""
    number = parse_limit(text)
    return None if number == -1 and RULES[key].policy != "delete" else number


def parse_policy(text: str) -> frozenset[str]:
    """The ways in which a cleanup policy removes records: `delete`, `compact`, both or none."""
    return frozenset(word.strip(JAVA_BLANKS) for word in text.split(",")) - {""}


def _policy_in(values: Values) -> frozenset[str] | None:
    if TOPIC_POLICY not in values:
        return None
    policy = parse_policy(values[TOPIC_POLICY])
    return policy if policy <= _EFFECT_OF_POLICY.keys() else None


def _is_on(text: str | None) -> bool | None:
    return None if text is None else {"true": True, "false": False}.get(text.strip(JAVA_BLANKS).lower())


# --- choosing the value that keeps the most


def highest(values: Iterable[int]) -> int:
    """The value of a limit that keeps the most records."""
    return max(values, key=lambda value: math.inf if value < 0 else value)


def mildest_policy(policies: Iterable[frozenset[str]]) -> frozenset[str] | None:
    """The policy that keeps all that the others keep. None for `delete` and `compact`, which remove other records."""
    distinct = set(policies)
    common = frozenset.intersection(*distinct)
    return common if common in distinct else None


# --- values in words

_TIME_UNITS = (("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1000), ("ms", 1))
_SIZE_UNITS = (("TiB", 2**40), ("GiB", 2**30), ("MiB", 2**20), ("KiB", 2**10), ("byte", 1))


def describe_limit(key: str, number: int | None) -> str:
    """The value of one of `RULES` in words, such as "30 days", "36 hours" or "about 9.3 GiB"."""
    if number is None:
        return "an unknown value"
    if number < 0:
        return "no limit"
    unit_ms = RULES[key].unit_ms
    return _in_units(number, _SIZE_UNITS) if unit_ms is None else _in_units(number * unit_ms, _TIME_UNITS)


def _in_units(number: int, units: tuple[tuple[str, int], ...]) -> str:
    fitting = units
    while fitting[0][1] > number and len(fitting) > 1:
        fitting = fitting[1:]
    for name, size in fitting[:2]:
        if number % size == 0:
            return f"{number // size} {name if number == size else _plural(name)}"
    name, size = fitting[0]
    return f"about {number / size:.1f} {_plural(name)}"


def _plural(unit: str) -> str:
    return unit if unit == "ms" or unit.endswith("B") else f"{unit}s"


def _describe_policy(policy: frozenset[str] | None) -> str:
    return "an unknown value" if policy is None else ",".join(sorted(policy)) or "no cleanup"
