"""Refuses a change of broker configs after which a restarted broker may ignore all of its stored configs.

A starting broker applies the stored defaults and its own stored configs on top of its file, each set in one step. If
one value does not fit, the broker drops the whole step (KAFKA-20890). It then runs with the min ISR and the retention
of its file. Such a value is a *misfit*. The nodes cannot read the brokers' files, so they assume Kafka's defaults.

Only a misfit that the change itself creates is refused. Values that were stored earlier block no other change.

A broker checks a request before it forwards it, but only against the values with which it runs. So a forwarded request
is trusted, except in three cases:

- A thread pool grows, and the broker may have compared the size with a stored one instead of the one in its file.
- A pool shrinks from a stored size to less than half of Kafka's default or of the broker's other stored size, while
  stored configs protect records. Any other shrinking is accepted: Kafka's tools have no override, and can leave a
  large stored size only by halving it.
- New defaults conflict with the configs of a single broker, which the forwarding broker does not look at.
"""

import re
from collections.abc import Iterator, Mapping
from enum import Enum, auto
from typing import NamedTuple

from yakt.controller.broker_configs import KAFKA_4_LEVEL
from yakt.errors import RefusedError
from yakt.image.effective_configs import MIN_INSYNC_REPLICAS
from yakt.image.state import State
from yakt.metadata import errors, retention, start_risks
from yakt.metadata.broker_configs import (
    can_resize,
    conflicts,
    find_key,
    has_placeholder,
    number,
    pool_size,
    pool_size_keys,
    why_ignored,
    why_unusable,
)
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, split_list
from yakt.metadata.rows import BROKER_CONFIG

Configs = Mapping[str, str]

_RETENTION = "log.retention.ms"
_OF_RETENTION = frozenset(BROKER_SYNONYMS[key] for key in retention.TOPIC_KEYS if key in BROKER_SYNONYMS)
_PER_IP = "max.connections.per.ip"
_OVERRIDES = "max.connections.per.ip.overrides"
_OF_LISTENERS = ("listeners", "listener.security.protocol.map")
_PROVIDER_CLASS = re.compile(r"config\.providers\.(.+)\.class")
_KAFKA_PROVIDERS = frozenset(
    f"org.apache.kafka.common.config.provider.{kind}ConfigProvider" for kind in ("File", "Directory", "EnvVar")
)
_ASK_A_BROKER = "Make the change with kafka-configs.sh --bootstrap-server instead, so that a broker checks it"


class _Kind(Enum):
    POOL = auto()  # A thread pool would have to change its size by more than a factor of two.
    CONFLICT = auto()  # Two limits contradict each other.
    VALUE = auto()  # One value needs a certain file, class or environment.


class _Misfit(NamedTuple):
    """A reason for which a starting broker may drop its configs. Equal misfits have the same cause."""

    kind: _Kind
    key: str
    values: tuple[object, ...]
    """The values that cause the misfit. They may be secret."""
    why: str
    remedy: str
    too_large: int | None = None
    """For a thread pool, the stored size that is more than double the other one."""


class _Stored(NamedTuple):
    """The stored configs that one broker reads."""

    defaults: Configs
    own: Configs

    @property
    def merged(self) -> dict[str, str]:
        return {**self.defaults, **self.own}


def check_change(state: State, name: str, before: Configs, after: Configs, *, is_forwarded: bool) -> None:
    """Raise RefusedError (POLICY_VIOLATION) if the configs of the broker `name`, or of all (""), get a new misfit."""
    is_clean_up = bool(name) and name not in map(str, state.broker_ids()) and after.items() <= before.items()
    if is_clean_up or before == after:
        return

    may_have_3_9 = state.metadata_version < KAFKA_4_LEVEL
    for broker, old, new in _affected(state, name, before, after):
        known = set(_misfits(old, may_have_3_9=may_have_3_9))
        for misfit in _misfits(new, may_have_3_9=may_have_3_9):
            if misfit in known:
                continue
            if not is_forwarded or _escapes_the_broker(state, name, misfit, old, new):
                raise _refusal(misfit, broker)

        if not is_forwarded and (leap := next(_leaps(old, new, known), None)):
            raise _refusal(leap, broker)


def _affected(state: State, name: str, before: Configs, after: Configs) -> Iterator[tuple[str, _Stored, _Stored]]:
    """Each broker that the change concerns, with its old and new configs. "" stands for those without own configs."""
    old = _readable(before, is_for_all=not name)
    new = _readable(after, is_for_all=not name)
    if name:
        defaults = _readable(state.configs_set(BROKER_CONFIG, ""), is_for_all=True)
        yield name, _Stored(defaults, old), _Stored(defaults, new)
        return

    yield "", _Stored(old, {}), _Stored(new, {})

    # In a large cluster, most brokers have the same own configs, such as the throttles of a reassignment.
    seen: set[tuple[tuple[str, str], ...]] = {()}
    for broker in map(str, state.broker_ids()):
        stored = state.configs_set(BROKER_CONFIG, broker)
        if (items := tuple(stored.items())) not in seen:
            seen.add(items)
            own = _readable(stored, is_for_all=False)
            yield broker, _Stored(old, own), _Stored(new, own)


def _readable(configs: Configs, *, is_for_all: bool) -> dict[str, str]:
    return {key: value for key, value in configs.items() if not why_ignored(key, is_for_all=is_for_all)}


def _escapes_the_broker(state: State, name: str, misfit: _Misfit, old: _Stored, new: _Stored) -> bool:
    """Whether a forwarded request is refused for this misfit, because the broker's own check cannot have found it."""
    if misfit.kind is _Kind.CONFLICT:
        return not name and bool(new.own)
    if misfit.kind is not _Kind.POOL:
        return False

    was = pool_size(old.merged if name else old.defaults, misfit.key)
    size = pool_size(new.merged if name else new.defaults, misfit.key)
    if size is None or size not in misfit.values:
        return False
    if size != misfit.too_large:
        is_shrinking = was is not None and size < was
        return is_shrinking and _protects_records(new.merged)
    if was is not None:
        return size > was

    # Without a stored size, a broker compares with its file. But one with a size of its own ignores a new default.
    own_configs = (state.configs_set(BROKER_CONFIG, str(broker_id)) for broker_id in state.broker_ids())
    return not name and any(pool_size(own, misfit.key) for own in own_configs)


def _protects_records(configs: Configs) -> bool:
    """Whether a broker that ignored these stored configs could lose records that it now keeps."""
    min_isr = number(configs, MIN_INSYNC_REPLICAS) or 1
    return min_isr > 1 or not _OF_RETENTION.isdisjoint(configs)


def _refusal(misfit: _Misfit, broker: str) -> RefusedError:
    who = f"broker {broker}" if broker else "a broker"
    return errors.policy_violation(
        f"After a restart, {who} could ignore all stored configs, including min.insync.replicas and the retention: "
        f"{misfit.why}. {misfit.remedy}. If you know that the brokers can apply this change, give YAKt's command the "
        "option override-policy.",
        key=misfit.key[:200],
    )


# --- What a starting broker cannot apply


def _misfits(stored: _Stored, *, may_have_3_9: bool) -> Iterator[_Misfit]:
    configs = stored.merged
    for key in configs:
        yield from _of_pool(stored, configs, key, may_have_3_9=may_have_3_9)
        yield from _of_value(configs, key)
    yield from _of_limits(configs)


def _of_pool(stored: _Stored, configs: Configs, key: str, *, may_have_3_9: bool) -> Iterator[_Misfit]:
    known, _ = find_key(key)
    size = pool_size(configs, key)
    if known is None or known.threads is None or size is None:
        return

    in_files = {known.threads: "by default"}
    if may_have_3_9 and known.threads_in_3_9 is not None:
        in_files[known.threads_in_3_9] = "in Kafka 3.9 by default"
    for in_file, origin in in_files.items():
        if not can_resize(in_file, size):
            why = f"{key[:200]}={size} is not between half and double the size in the broker's file, {origin} {in_file}"
            too_large = size if size > in_file else None
            yield _Misfit(_Kind.POOL, key, (in_file, size), why, _resize_in_files(key, size), too_large)

    # A starting broker may apply the cluster's size first, and must then get from there to its own.
    of_cluster = pool_size(stored.defaults, key)
    if of_cluster is not None and not can_resize(of_cluster, size):
        why = f"its own {key[:200]}={size} is not between half and double the cluster's {of_cluster}"
        yield _Misfit(_Kind.POOL, key, (of_cluster, size), why, _resize_in_files(key, size), max(of_cluster, size))


def _leaps(old: _Stored, new: _Stored, known: set[_Misfit]) -> Iterator[_Misfit]:
    """The pools that go from a stored size to a distant one. A broker starts with the size in its last snapshot."""
    before = old.merged
    after = new.merged
    unfit_pools = {key for misfit in known if misfit.kind is _Kind.POOL for key in pool_size_keys(misfit.key)}
    for key in after:
        was = pool_size(before, key)
        size = pool_size(after, key)
        is_repair = not unfit_pools.isdisjoint(pool_size_keys(key))
        if was is not None and size is not None and not can_resize(was, size) and not is_repair:
            why = f"{key[:200]}={size} is not between half and double the stored {was}"
            yield _Misfit(_Kind.POOL, key, (was, size), why, _resize_in_files(key, size))


def _resize_in_files(key: str, size: int) -> str:
    return (
        f"Instead, delete any stored value of {key[:200]}, write {key[:200]}={size} into the brokers' files, and "
        "restart the brokers one at a time. Delete the default for all brokers before the value of a single one"
    )


def _of_value(configs: Configs, key: str) -> Iterator[_Misfit]:
    value = configs[key]
    shown = key[:200]
    known, _ = find_key(key)

    if provider := _PROVIDER_CLASS.fullmatch(key):
        is_enabled = provider[1] in split_list(configs.get("config.providers", ""))
        if value.strip(JAVA_BLANKS) not in _KAFKA_PROVIDERS:
            why = f"the class in {shown} is not part of Kafka"
            yield _Misfit(_Kind.VALUE, key, (value, is_enabled), why, _ASK_A_BROKER)
    elif known is None:
        return
    elif why_unusable(key, value):
        # Without a placeholder, a broker drops only this value, and `broker_configs` deals with that.
        if has_placeholder(value, configs):
            why = f"only a broker can resolve the placeholder in {shown}"
            yield _Misfit(_Kind.VALUE, key, (value,), why, _ASK_A_BROKER)
    elif start_risks.names_other_class(key, value):
        yield _Misfit(_Kind.VALUE, key, (value,), f"a class in {shown} is not Kafka's default", _ASK_A_BROKER)
    elif key in _OF_LISTENERS:
        values = tuple(map(configs.get, _OF_LISTENERS)) if key == "listeners" else (value,)
        yield _Misfit(_Kind.VALUE, key, values, f"{key} must fit the listeners in the broker's file", _ASK_A_BROKER)
    elif key == _OVERRIDES and "[" in value:
        remedy = "Write an IPv6 address without brackets, as in ::1:200"
        yield _Misfit(_Kind.VALUE, key, (value,), f"brokers reject brackets in {key}", remedy)
    elif key == _PER_IP and number(configs, key) == 0 and not configs.get(_OVERRIDES, "").strip(JAVA_BLANKS):
        remedy = f"Store the hosts that may connect in {_OVERRIDES}, or choose a limit above 0"
        yield _Misfit(_Kind.VALUE, key, (), f"{key}=0 needs {_OVERRIDES}", remedy)
    elif known.usual_max is not None and (number(configs, key) or 0) > known.usual_max:
        why = f"{shown} can be at most {known.usual_max} unless the broker's file allows more"
        yield _Misfit(_Kind.VALUE, key, (value,), why, _ASK_A_BROKER)


def _of_limits(configs: Configs) -> Iterator[_Misfit]:
    with_default = {_RETENTION: TOPIC_KEYS["retention.ms"].default, **configs}
    for conflict in conflicts(with_default):
        values = (with_default[conflict.key], with_default[conflict.other_key])
        why = conflict.why if conflict.other_key in configs else f"{conflict.why}, by default 7 days"
        remedy = f"First change {conflict.key}, or store a value of {conflict.other_key} that allows it"
        yield _Misfit(_Kind.CONFLICT, conflict.key, values, why, remedy)
