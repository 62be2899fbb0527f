"""The configs of topics, groups and client metrics that Kafka knows: their types, defaults and rules.

The rules and the texts of the errors are those of Kafka's `LogConfig`, `GroupConfig`, `ClientMetricsConfigs` and
`ConfigDef` in 4.4.0. Kafka trims values, and accepts booleans in any case. `stored_values` says what is stored.

The rules are the same whatever release the brokers have and whatever the metadata.version is, as in Kafka: a broker
ignores configs of topics that it does not know. Three that only brokers of 3.9 know are accepted too.

Only values that change are checked against the rule of their key. So a topic that was created by another release of
Kafka can still be changed, although some of its configs are unknown or out of range here.
"""

import math
import re
import warnings
from collections.abc import Callable, Iterable, Mapping, Sequence
from collections.abc import Set as AbstractSet

import msgspec

from yakt.errors import RefusedError
from yakt.metadata import errors
from yakt.metadata.features import CORDONED_LEVEL
from yakt.metadata.limits import SHORT_TEXT_MAX
from yakt.metadata.lowered_min_isr import is_lowered
from yakt.metadata.secret_text import start_without_secrets

VALUE_SIZE_MAX = 32_767
"""In bytes. No reader of Kafka's log accepts a longer string."""
CORDONED_LOG_DIRS = "cordoned.log.dirs"
STREAMS_ASSIGNORS = "group.streams.assignors"
_NONE: Mapping[str, str] = {}
LONG_MAX = 2**63 - 1
INT_MAX = 2**31 - 1
RECORD_SIZE_MAX = INT_MAX - 8
"""Bytes. The largest array that Java allocates, and the default of max.decompressed.message.bytes."""

JAVA_BLANKS = "".join(map(chr, range(33)))
"""What Java's `String.trim` removes. `str.strip` removes more, and a broker cannot read the number that is left."""

Check = Callable[[str], str | None]
"""Returns what is wrong with a value, or None."""


class ConfigKey(msgspec.Struct, frozen=True):
    """A config of Kafka's. `is_list`: values can be appended and subtracted.

    `is_shown` is False for configs that the current release of Kafka does not list: they are internal, or were removed.
    """

    name: str
    default: str
    check: Check
    is_list: bool = False
    is_shown: bool = True


# --- Rules for single values


_INTEGER = re.compile(r"[+-]?[0-9]{1,20}")


def number_in(kind: str, least: int, most: int) -> Check:
    def check(value: str) -> str | None:
        text = value.strip(JAVA_BLANKS)
        if not _INTEGER.fullmatch(text):
            return f"Not a number of type {kind}"
        number = int(text)
        if not (-INT_MAX - 1 if kind == "INT" else -LONG_MAX - 1) <= number <= (INT_MAX if kind == "INT" else LONG_MAX):
            return f"Not a number of type {kind}"
        if number < least:
            return f"Value must be at least {least}"
        return f"Value must be no more than {most}" if number > most else None

    return check


def long_from(least: int) -> Check:
    return number_in("LONG", least, LONG_MAX)


def int_from(least: int, most: int = INT_MAX) -> Check:
    return number_in("INT", least, most)


class Limits:
    """The rule of a group's config whose limits are properties of the brokers.

    For the `name` `share.session.timeout.ms`, those are `group.share.min.session.timeout.ms` and the same with `max`.
    `least` and `most` are their defaults, or None where Kafka has no such property.
    """

    def __init__(self, name: str, least: int | None, most: int | None) -> None:
        kind, _, rest = name.partition(".")
        self._min, self._max = f"group.{kind}.min.{rest}", f"group.{kind}.max.{rest}"
        self.properties = {key: limit for key, limit in ((self._min, least), (self._max, most)) if limit is not None}

    def __call__(self, value: str) -> str | None:
        """Check the part of the rule that no property changes."""
        return int_from(0)(value)

    def check_range(self, name: str, number: int, properties: Mapping[str, str]) -> None:
        """Raises RefusedError, with the key words of Kafka's message, if the brokers' `properties` forbid a value."""
        limits = {key: int(properties.get(key, default)) for key, default in self.properties.items()}
        least = limits.get(self._min, 0)
        most = limits.get(self._max, INT_MAX)
        if least <= number <= most:
            return

        if self._min not in limits:
            allowed = f"less than or equal to {most}"
        elif self._max not in limits:
            allowed = f"greater than or equal to {least}"
        else:
            allowed = f"in the range {least} to {most} inclusive"
        advice = _other_property(self._min if number < least else self._max)
        raise errors.invalid_config(name, f"{name} must be {allowed}. The value given is {number}{advice}")


def _streams_assignor(value: str, properties: Mapping[str, str] = _NONE) -> str | None:
    assignors = split_list(properties.get(STREAMS_ASSIGNORS, "sticky"))
    if any("." in one for one in assignors):
        return None  # Only Java can ask a class for its name.
    wrong = one_of(*assignors)(value)
    if wrong is None:
        return None
    shown = start_without_secrets(value, 100)
    return f"'{shown}' is not a registered task assignor. {wrong}{_other_property(STREAMS_ASSIGNORS)}"


def _other_property(name: str) -> str:
    return f". If the brokers have another {name}, add it to broker_properties in [controller] on every node."


_DOUBLE = re.compile(r"[+-]?(NaN|Infinity|([0-9]+(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?[dDfF]?)")


def parse_double(value: str) -> float | None:
    """A decimal number as Java reads it, or None. Python's `float` also accepts text such as `0.1_0` and `inf`."""
    text = value.strip(JAVA_BLANKS)
    return float(text.rstrip("dDfF")) if _DOUBLE.fullmatch(text) else None


def _ratio(value: str) -> str | None:
    number = parse_double(value)
    if number is None:
        return "Not a number of type DOUBLE"
    if number > 1 or math.isnan(number):
        return "Value must be no more than 1"
    return "Value must be at least 0" if number < 0 else None


def boolean(value: str) -> str | None:
    return (
        None if value.strip(JAVA_BLANKS).lower() in ("true", "false") else "Expected value to be either true or false"
    )


def one_of(*allowed: str) -> Check:
    def check(value: str) -> str | None:
        return None if value.strip(JAVA_BLANKS) in allowed else f"String must be one of: {', '.join(allowed)}"

    return check


def _list_of(*allowed: str) -> Check:
    def check(value: str) -> str | None:
        parts = split_list(value)
        return None if all(part in allowed for part in parts) else f"String must be one of: {', '.join(allowed)}"

    return check


def no_empty_part(value: str) -> str | None:
    return "values must not be empty" if "," in value and "" in split_list(value) else None


def _gzip_level(value: str) -> str | None:
    wrong = int_from(-INT_MAX - 1)(value)
    if wrong is None and int(value.strip(JAVA_BLANKS)) not in (-1, *range(1, 10)):
        return "Value must be between 1 and 9 or equal to -1"
    return wrong


def _throttled_replicas(value: str) -> str | None:
    parts = [part for part in split_list(value) if part]
    if parts == ["*"] or all(re.fullmatch(r"[0-9]+:[0-9]+", part) for part in parts):
        return None
    return "must be the literal '*' or a list of replicas in the following format: [partitionId]:[brokerId],…"


_INTERNAL_VERSION_COUNTS = {
    "0.8.0": 0, "0.8.1": 0, "0.8.2": 0, "0.9.0": 0, "0.10.0": 2, "0.10.1": 3, "0.10.2": 1, "0.11.0": 3,
    "1.0": 1, "1.1": 1,
    "2.0": 2, "2.1": 3, "2.2": 2, "2.3": 2, "2.4": 2, "2.5": 1, "2.6": 1, "2.7": 3, "2.8": 2,
    "3.0": 2, "3.1": 1, "3.2": 1, "3.3": 4, "3.4": 1, "3.5": 3, "3.6": 3, "3.7": 5, "3.8": 1, "3.9": 1,
}  # fmt: skip
"""The releases that Kafka 3.9 knows, each with the number of its versions `-IV0`, `-IV1` and so on."""
_MESSAGE_FORMATS = frozenset(_INTERNAL_VERSION_COUNTS).union(
    (f"{release}-IV{number}" for release, count in _INTERNAL_VERSION_COUNTS.items() for number in range(count)),
    ("4.0-IV0", "4.0-IV1"),  # Kafka 3.9 has these unstable versions, but no short name for them.
)


def _message_format(value: str) -> str | None:
    """`MetadataVersion.fromVersionString` of Kafka 3.9, which ignores a patch number, as in 2.8.1."""
    text = value.strip(JAVA_BLANKS)
    significant = 3 if text.startswith("0.") else 2
    parts = text.rstrip(".").split(".")
    version = ".".join(parts[:significant]) if len(parts) > significant else text
    return None if version in _MESSAGE_FORMATS else "Not a valid version: write a release of Kafka, such as 3.0"


def _share_offset_reset(value: str) -> str | None:
    # The format of java.time.Duration.parse, without negative durations, and those of more than 10^14 days.
    duration = r"by_duration:\+?(?i:P(?=.)(\d{1,14}D)?(T(?=.)(\d{1,14}H)?(\d{1,14}M)?(\d{1,14}([.,]\d{0,9})?S)?)?)"
    text = value.strip(JAVA_BLANKS)
    if text in ("earliest", "latest") or re.fullmatch(duration, text, re.ASCII):
        return None
    return "The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."


def _dead_letter_topic(value: str) -> str | None:
    return "DLQ topic name must not start with '__'" if value.strip(JAVA_BLANKS).startswith("__") else None


def _distinct_tags(value: str) -> str | None:
    tags = split_list(value)
    return "must not contain duplicate tag keys" if len(set(tags)) < len(tags) else no_empty_part(value)


def any_text(_value: str) -> str | None:
    return None


def split_list(value: str) -> list[str]:
    """The parts of a list, trimmed. An empty text is an empty list."""
    parts = [part.strip(JAVA_BLANKS) for part in value.split(",")]
    return [] if parts == [""] else parts


# --- The keys


def _keys(*keys: ConfigKey) -> Mapping[str, ConfigKey]:
    return {key.name: key for key in keys}


K = ConfigKey
TOPIC_KEYS = _keys(
    K("cleanup.policy", "delete", _list_of("compact", "delete"), is_list=True),
    K("compression.type", "producer", one_of("uncompressed", "zstd", "lz4", "snappy", "gzip", "producer")),
    K("compression.gzip.level", "-1", _gzip_level),
    K("compression.lz4.level", "9", int_from(1, 17)),
    K("compression.zstd.level", "3", int_from(-131072, 22)),
    K("delete.retention.ms", "86400000", long_from(0)),
    K("errors.deadletterqueue.group.enable", "false", boolean),
    K("file.delete.delay.ms", "60000", long_from(0)),
    K("flush.messages", str(LONG_MAX), long_from(1)),
    K("flush.ms", str(LONG_MAX), long_from(0)),
    K("follower.replication.throttled.replicas", "", _throttled_replicas, is_list=True),
    K("leader.replication.throttled.replicas", "", _throttled_replicas, is_list=True),
    K("index.interval.bytes", "4096", int_from(0)),
    K("local.retention.bytes", "-2", long_from(-2)),
    K("local.retention.ms", "-2", long_from(-2)),
    K("max.compaction.lag.ms", str(LONG_MAX), long_from(1)),
    K("max.decompressed.message.bytes", str(RECORD_SIZE_MAX), int_from(1, RECORD_SIZE_MAX)),
    K("max.message.bytes", "1048588", int_from(0)),
    K("message.timestamp.after.max.ms", "3600000", long_from(0)),
    K("message.timestamp.before.max.ms", str(LONG_MAX), long_from(0)),
    K("message.timestamp.type", "CreateTime", one_of("CreateTime", "LogAppendTime")),
    K("min.cleanable.dirty.ratio", "0.5", _ratio),
    K("min.compaction.lag.ms", "0", long_from(0)),
    K("min.insync.replicas", "1", int_from(1)),
    K("preallocate", "false", boolean),
    K("remote.copy.lag.bytes", "-1", long_from(-1)),
    K("remote.copy.lag.ms", "0", long_from(-1)),
    K("remote.log.copy.disable", "false", boolean),
    K("remote.log.delete.on.disable", "false", boolean),
    K("remote.storage.enable", "false", boolean),
    K("retention.bytes", "-1", long_from(-LONG_MAX - 1)),
    K("retention.ms", "604800000", long_from(-1)),
    K("segment.bytes", "1073741824", int_from(1048576)),
    K("segment.index.bytes", "10485760", int_from(4)),
    K("segment.jitter.ms", "0", long_from(0)),
    K("segment.ms", "604800000", long_from(1)),
    K("unclean.leader.election.enable", "false", boolean),
    K("internal.segment.bytes", "1073741824", int_from(-INT_MAX - 1), is_shown=False),
    # Brokers of 3.9 have these, and brokers of 4.x ignore them.
    K("message.downconversion.enable", "true", boolean, is_shown=False),
    K("message.format.version", "3.0-IV1", _message_format, is_shown=False),
    K("message.timestamp.difference.max.ms", str(LONG_MAX), long_from(0), is_shown=False),
)
ONLY_IN_3_9 = ("message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms")

CLIENT_MATCH = ("client_instance_id", "client_id", "client_software_name", "client_software_version",
                "client_source_address", "client_source_port")  # fmt: skip
PUSH_INTERVAL_MS_MIN, PUSH_INTERVAL_MS_MAX = 100, 3_600_000


def _client_match(value: str) -> str | None:
    for part in split_list(value):
        name, *patterns = part.rstrip("=").split("=")
        if name.strip() not in CLIENT_MATCH or len(patterns) != 1 or not _is_java_pattern(patterns[0].strip()):
            return f"Illegal client matching pattern: {part}"
    return no_empty_part(value)


_JAVA_ONLY = (
    (r"\\[pP]\{\w+\}|\\[hHvVRGXzZ]|\\Q.*?(\\E|$)", "x"),  # classes and anchors that Python does not have, and quotes
    (r"\(\?<(?=[A-Za-z])", "(?P<"),  # named groups
)
_PYTHON_ONLY = re.compile(r"\(\?[P#(]|(?<!\\)\{(?!\d+(,\d*)?\})")


def _is_java_pattern(pattern: str) -> bool:
    """Whether brokers can read a regular expression. A subscription with one that they cannot read has no effect."""
    quoted, named = _JAVA_ONLY
    pattern = re.sub(*quoted, pattern)
    if _PYTHON_ONLY.search(pattern):
        return False
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", FutureWarning)  # sets within sets, which Java has
        try:
            re.compile(re.sub(*named, pattern))
        except (re.error, OverflowError, RecursionError, ValueError):  # The last three are for huge patterns.
            return False
    return True


CLIENT_METRICS_KEYS = _keys(
    K("metrics", "", no_empty_part, is_list=True),
    K("interval.ms", "300000", int_from(-INT_MAX - 1)),  # `check_value` checks its range
    K("match", "", _client_match, is_list=True),
)

GROUP_KEYS = _keys(
    K("consumer.session.timeout.ms", "45000", Limits("consumer.session.timeout.ms", 45_000, 60_000)),
    K("consumer.heartbeat.interval.ms", "5000", Limits("consumer.heartbeat.interval.ms", 5000, 15_000)),
    K("consumer.assignment.interval.ms", "1000", Limits("consumer.assignment.interval.ms", 0, 15_000)),
    K("share.session.timeout.ms", "45000", Limits("share.session.timeout.ms", 45_000, 60_000)),
    K("share.heartbeat.interval.ms", "5000", Limits("share.heartbeat.interval.ms", 5000, 15_000)),
    K("share.assignment.interval.ms", "1000", Limits("share.assignment.interval.ms", 0, 15_000)),
    K("share.record.lock.duration.ms", "30000", Limits("share.record.lock.duration.ms", 15_000, 60_000)),
    K("share.delivery.count.limit", "5", Limits("share.delivery.count.limit", 2, 10)),
    K("share.partition.max.record.locks", "2000", Limits("share.partition.max.record.locks", 100, 4000)),
    K("share.auto.offset.reset", "latest", _share_offset_reset),
    K("share.isolation.level", "read_uncommitted", one_of("read_committed", "read_uncommitted")),
    K("share.renew.acknowledge.enable", "true", boolean),
    K("streams.session.timeout.ms", "45000", Limits("streams.session.timeout.ms", 45_000, 60_000)),
    K("streams.heartbeat.interval.ms", "5000", Limits("streams.heartbeat.interval.ms", 5000, 15_000)),
    K("streams.assignment.interval.ms", "1000", Limits("streams.assignment.interval.ms", 0, 15_000)),
    K("streams.initial.rebalance.delay.ms", "3000", int_from(0)),
    K("streams.num.standby.replicas", "0", Limits("streams.standby.replicas", None, 2)),
    K("streams.assignor.name", "sticky", _streams_assignor),
    K("streams.rack.aware.assignment.tags", "", _distinct_tags, is_list=True),
    K("errors.deadletterqueue.topic.name", "", _dead_letter_topic),
    K("errors.deadletterqueue.copy.record.enable", "false", boolean),
    K("consumer.assignor.offload.enable", "true", boolean, is_shown=False),
    K("share.assignor.offload.enable", "true", boolean, is_shown=False),
    K("streams.assignor.offload.enable", "true", boolean, is_shown=False),
    K("streams.acceptable.recovery.lag", "10000", long_from(0), is_shown=False),
    K("streams.num.warmup.replicas", "2", Limits("streams.warmup.replicas", None, 20), is_shown=False),
    K(
        "streams.task.offset.interval.ms",
        "60000",
        Limits("streams.task.offset.interval.ms", 15_000, None),
        is_shown=False,
    ),
)

KNOWN_KEYS: Mapping[str, Mapping[str, ConfigKey]] = {
    "topic": TOPIC_KEYS,
    "group": GROUP_KEYS,
    "client-metrics": CLIENT_METRICS_KEYS,
}
"""By kind of resource. Brokers also accept keys that Kafka does not know; `broker_configs` has their rules."""


# --- Checking a resource


def check_configs(
    kind: str, before: Mapping[str, str], after: Mapping[str, str], *, has_tiered_storage: bool = False
) -> None:
    """Check a change of the configs of a topic, a group, a client metrics subscription or a broker.

    `has_tiered_storage`: the brokers have `remote.log.storage.system.enable=true`. Raises RefusedError, mostly with
    INVALID_CONFIG, for the first error.
    """
    for name, value in after.items():
        if before.get(name) != value:
            check_value(kind, name, value)
    check_rules(kind, before, after, has_tiered_storage=has_tiered_storage)


def check_rules(
    kind: str,
    before: Mapping[str, str],
    after: Mapping[str, str],
    *,
    has_tiered_storage: bool = False,
    defaults: Mapping[str, str] = _NONE,
) -> None:
    """Check the rules between the configs of a resource. `defaults` replace Kafka's. Raises RefusedError."""
    changed, after = _changed(before, after), {**defaults, **after}
    if kind == "topic":
        _check_compaction_lag(after, changed)
        _check_tiered_storage(before, after, changed, has_tiered_storage)
    elif kind == "group":
        _check_session_timeouts(after, changed)


def check_value(kind: str, name: str, value: str, properties: Mapping[str, str] = _NONE) -> None:
    """Check one value against the rule of its key, given the brokers' `properties`. Raises RefusedError."""
    keys = KNOWN_KEYS.get(kind)
    if keys is None:
        _check_broker_config(name, value)
        return
    known = keys.get(name)
    if known is None:
        raise unknown_key(keys, kind, name)
    if len(value) > SHORT_TEXT_MAX:
        check_size(name, value)
    wrong = _streams_assignor(value, properties) if known.check is _streams_assignor else known.check(value)
    if wrong is not None:
        raise errors.invalid_config(name, invalid_value(name, value, wrong))
    if type(known.check) is Limits:
        known.check.check_range(name, int(value.strip(JAVA_BLANKS)), properties)
    if name == "min.insync.replicas" and is_lowered(value.strip(JAVA_BLANKS)):
        why = (
            "three leading zeros mark a value that the controller stores only while it moves a partition. Leave this "
            "config out, or write the number without the zeros to keep it for good"
        )
        raise errors.invalid_config(name, invalid_value(name, value, why))
    if name == "interval.ms" and not PUSH_INTERVAL_MS_MIN <= int(value.strip(JAVA_BLANKS)) <= PUSH_INTERVAL_MS_MAX:
        raise errors.invalid_request(  # not INVALID_CONFIG, as in Kafka
            f"Invalid value {value} for interval.ms, interval must be between {PUSH_INTERVAL_MS_MIN} and "
            f"{PUSH_INTERVAL_MS_MAX} (1 hour)",
            key=name,
        )


def invalid_value(name: str, value: str, wrong: str) -> str:
    """Kafka's message for a value that breaks the rule of its key."""
    shown = start_without_secrets(value, 100)
    return f"Invalid value {shown} for configuration {name}: {wrong}"


def check_size(name: str, value: str) -> None:
    """Raises RefusedError (INVALID_CONFIG) for a value that no reader of the log accepts."""
    if len(value.encode("utf-8", "surrogatepass")) > VALUE_SIZE_MAX:
        why = "The configuration value cannot be added because it exceeds the maximum value size of"
        raise errors.invalid_config(name, f"{why} {VALUE_SIZE_MAX} bytes.")


def unknown_key(keys: Mapping[str, ConfigKey], noun: str, name: str) -> RefusedError:
    """The error for a key that does not exist, with those that are spelled nearly like it."""
    name = start_without_secrets(name, 256)
    near: Sequence[str] = errors.nearest(name, keys)
    if noun == "client-metrics":  # INVALID_REQUEST, as in Kafka
        why = f"Unknown client metrics configuration: {name}"
        return errors.invalid_request(why, key=name, **({"near": near} if near else {}))
    return errors.invalid_config(name, f"Unknown {noun} config name: {name}", near)


def _check_broker_config(name: str, value: str) -> None:
    if not name:
        raise errors.invalid_config(name, "The name of a config must not be empty.")
    check_size(name, name)
    check_size(name, value)


def check_cordoned(before: str | None, after: str | None, level: int, *, is_forwarded: bool) -> None:
    """Check a change of `cordoned.log.dirs` of brokers at this metadata.version. Raises RefusedError.

    Only a broker knows its directories. Unless a broker has checked the paths, directories can only be removed from
    the list.
    """
    if level < CORDONED_LEVEL:
        why = (
            f"The {CORDONED_LOG_DIRS} configuration value cannot be set because it requires metadata.version >= 4.3-IV0"
        )
    elif is_forwarded or set(split_list(after or "")) <= set(split_list(before or "")):
        return
    else:
        why = (
            f"When updating {CORDONED_LOG_DIRS} via controllers, the new value must be a subset of the current "
            "configuration value."
        )
    raise errors.invalid_config(CORDONED_LOG_DIRS, why)


# --- Rules between the configs of a resource. Each is checked if one of its configs has changed.


def _changed(before: Mapping[str, str], after: Mapping[str, str]) -> set[str]:
    """The names of the configs that were set, changed or deleted."""
    return {name for name in before.keys() | after.keys() if before.get(name) != after.get(name)}


def _number(keys: Mapping[str, ConfigKey], configs: Mapping[str, str], name: str) -> int:
    return int(configs.get(name, keys[name].default).strip(JAVA_BLANKS))


_COMPACTION_LAGS = ("min.compaction.lag.ms", "max.compaction.lag.ms")


def _check_compaction_lag(after: Mapping[str, str], changed: AbstractSet[str]) -> None:
    if changed.isdisjoint(_COMPACTION_LAGS):
        return
    least, most = (_number(TOPIC_KEYS, after, name) for name in _COMPACTION_LAGS)
    if least > most:
        why = f"conflict topic config setting min.compaction.lag.ms ({least}) > max.compaction.lag.ms ({most})"
        raise errors.invalid_config("max.compaction.lag.ms", why)


_RETENTION = ("retention.bytes", "retention.ms")
_TIERED_STORAGE = {
    "cleanup.policy",
    "remote.storage.enable",
    "remote.log.copy.disable",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    *_RETENTION,
    *(f"local.{name}" for name in _RETENTION),
}


def _check_tiered_storage(
    before: Mapping[str, str], after: Mapping[str, str], changed: AbstractSet[str], has_tiered_storage: bool
) -> None:
    """Kafka's `LogConfig.validateTopicLogConfigValues`."""
    if changed.isdisjoint(_TIERED_STORAGE):
        return
    was_tiered = _is_on(before, "remote.storage.enable")
    if not _is_on(after, "remote.storage.enable"):
        if was_tiered and not _is_on(after, "remote.log.delete.on.disable"):
            raise errors.invalid_config(
                "remote.storage.enable",
                "It is invalid to disable remote storage without deleting remote data. If you want to keep the remote "
                "data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If "
                "you want to disable remote storage and delete all remote data, please set "
                "`remote.storage.enable=false,remote.log.delete.on.disable=true`.",
            )
        return
    if not has_tiered_storage and not was_tiered:
        raise errors.invalid_config(
            "remote.storage.enable",
            "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log "
            "storage. If the brokers have remote.log.storage.system.enable=true, set tiered_storage = true in "
            "[controller] on every node.",
        )
    if not set(split_list(after.get("cleanup.policy", "delete"))) <= {"delete"}:
        why = (
            "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."
        )
        raise errors.invalid_config("cleanup.policy", why)
    for name in _RETENTION:
        _check_local_retention(after, name, f"local.{name}")
        _check_copy_lag(after, name, f"local.{name}", name.replace("retention", "remote.copy.lag"))


def _is_on(configs: Mapping[str, str], name: str) -> bool:
    return configs.get(name, "false").strip().lower() == "true"


def _check_local_retention(after: Mapping[str, str], name: str, local_name: str) -> None:
    """Check that the local retention does not exceed the total retention."""
    total, local = _number(TOPIC_KEYS, after, name), _number(TOPIC_KEYS, after, local_name)
    if local == -2:  # -2 means that the local retention equals `total`
        return
    if total != -1 and (local == -1 or local > total):
        wrong = (
            f"Value must not be -1 as {name} value is set as {total}."
            if local == -1
            else f"Value must not be more than {name} property value: {total}"
        )
        raise errors.invalid_config(local_name, f"Invalid value {local} for configuration {local_name}: {wrong}")
    if _is_on(after, "remote.log.copy.disable") and local != total:
        raise errors.invalid_config(
            local_name,
            f"When `remote.log.copy.disable` is set to true, the `{local_name}` and `{name}` must be set to the "
            "identical value because there will be no more logs copied to the remote storage.",
        )


def _check_copy_lag(after: Mapping[str, str], name: str, local_name: str, lag_name: str) -> None:
    """A segment has to be copied to remote storage before the local retention would delete it."""
    total, local, lag = (_number(TOPIC_KEYS, after, key) for key in (name, local_name, lag_name))
    kept = total if local == -2 else local
    if 0 <= kept < lag:
        wrong = f"Value must not exceed {local_name} (effective value: {kept})"
        raise errors.invalid_config(lag_name, invalid_value(lag_name, str(lag), wrong))


_SESSIONS = [
    (f"{kind}.session.timeout.ms", f"{kind}.heartbeat.interval.ms") for kind in ("consumer", "share", "streams")
]


def _check_session_timeouts(after: Mapping[str, str], changed: AbstractSet[str]) -> None:
    for session, heartbeat in _SESSIONS:
        if changed.isdisjoint((session, heartbeat)):
            continue
        if _number(GROUP_KEYS, after, session) <= _number(GROUP_KEYS, after, heartbeat):
            raise errors.invalid_config(session, f"{session} must be greater than {heartbeat}")


RELATED_KEYS = frozenset(_TIERED_STORAGE.union(_COMPACTION_LAGS, *_SESSIONS))
"""`check_rules` has nothing to check unless one of these configs has changed."""
_RELATED_WITHOUT_TIERING = RELATED_KEYS - _TIERED_STORAGE | {"remote.storage.enable"}


def may_conflict(before: Mapping[str, str], names: Iterable[str]) -> bool:
    """Whether `check_rules` could refuse a change of these configs of a resource that has the configs `before`.

    The rules about retention and cleanup apply only to topics with tiered storage, which no default can enable.
    """
    related = RELATED_KEYS if "remote.storage.enable" in before else _RELATED_WITHOUT_TIERING
    return not related.isdisjoint(names)
