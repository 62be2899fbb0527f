"""What a broker does with a dynamic config: it applies it, ignores its key, or cannot use its value.

A broker checks a config before it forwards the client's request. If a config reaches the log in another way, the broker
only logs an error, and then does one of two things:

- It drops a value of the wrong type or range, and uses the default. With `log.retention.ms=60d`, that is seven days.
- If a value passes that check but cannot be applied, the broker applies none of its dynamic configs.

Either can delete records, so both kinds of value count as unusable here.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from yakt.metadata.broker_keys import DYNAMIC_KEYS, STATIC_KEYS, BrokerKey, Scope
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, invalid_value
from yakt.metadata.demotion import DEMOTED

_FOR_LISTENER = re.compile(r"listener\.name\.[^.]*\.(.*)")
_PLACEHOLDER = re.compile(r"\$\{([^}:$]*):[^}$]*\}")


def find_key(name: str) -> tuple[BrokerKey | None, bool]:
    """The rule of a config if it can change at run time, and whether its name has the prefix of a listener."""
    found = _FOR_LISTENER.fullmatch(name)
    return DYNAMIC_KEYS.get(name if found is None else found[1]), found is not None


class Ignored(NamedTuple):
    """Why brokers ignore a key: as the error message of a broker, and as advice for the user."""

    refusal: str
    advice: str


STATIC = Ignored(
    "Cannot update these configs dynamically", "it cannot change at run time: set it in their files, and restart them"
)
NEEDS_LISTENER = Ignored(
    "These security configs can be dynamically updated only per-listener using the listener prefix",
    "it needs the prefix listener.name.NAME. and the id of a broker",
)
NEEDS_BROKER = Ignored(
    "Cannot update these configs at default cluster level, broker id must be specified",
    "it cannot be set for all brokers at once: set it for each broker/ID",
)


def why_ignored(name: str, *, is_for_all: bool) -> Ignored | None:
    """Why brokers ignore a config of all brokers, or of one. None if they do not, or if a plug-in may use the key."""
    key, is_for_listener = find_key(name)
    if is_for_listener:
        return NEEDS_BROKER if is_for_all and (key is None or key.scope is not Scope.CLUSTER_OR_LISTENER) else None
    if key is None:
        return STATIC if name in STATIC_KEYS or name.startswith("zookeeper.") else None
    if key.scope is Scope.LISTENER:
        return NEEDS_LISTENER
    return NEEDS_BROKER if is_for_all and key.scope is Scope.BROKER else None


def why_unusable(name: str, value: str, *, in_3_9: bool = False) -> str | None:
    """What is wrong with a value for the newest brokers, or for those of 3.9. None if nothing is."""
    key, _ = find_key(name)
    if key is None:
        return None
    check = key.check_in_3_9 if in_3_9 and key.check_in_3_9 is not None else key.check
    return check(value.strip(JAVA_BLANKS))


def has_placeholder(value: str, configs: Mapping[str, str]) -> bool:
    """Whether brokers replace a part of the value, such as `${env:NAME}`, by a config provider among these configs."""
    found = _PLACEHOLDER.search(value)
    return found is not None and f"config.providers.{found[1]}.class" in configs and "config.providers" in configs


def refusal_of_broker(name: str, value: str, *, is_for_all: bool) -> str | None:
    """The error with which a broker of the newest release refuses to set a config; None if it forwards the request."""
    if ignored := why_ignored(name, is_for_all=is_for_all):
        return f"{ignored.refusal}: [{name}]"
    wrong = why_unusable(name, value)
    return wrong and invalid_value(name, value, wrong)


def number(configs: Mapping[str, str], name: str) -> int | None:
    """The value of a config that is an integer; None if it is not set, or if brokers drop it."""
    value = configs.get(name)
    return None if value is None or why_unusable(name, value) else int(value.strip(JAVA_BLANKS))


def decides_logins(name: str) -> bool:
    """Whether a config decides where and how clients connect, or who they are: listeners, TLS and SASL.

    A key with a listener's prefix counts, unless it is a limit or a pool. `listener.name.X.plain.sasl.jaas.config`
    has passwords, and other keys there are read by the listener's callback handlers.
    """
    key, is_for_listener = find_key(name)
    if is_for_listener:
        return key is None or key.scope is not Scope.CLUSTER_OR_LISTENER
    return name.startswith(("listener", "advertised.listeners", "principal.", "sasl.", "ssl."))


def is_of_plug_in(name: str) -> bool:
    """Whether a config names code that brokers run, or is unknown to Kafka, so that only such code can read it."""
    if name in ("config.providers", "metric.reporters"):
        return True
    is_known = find_key(name)[0] is not None or name in STATIC_KEYS or name in TOPIC_KEYS or name == DEMOTED
    return not is_known


# --- Thread pools


def pool_size_keys(name: str) -> tuple[str, ...]:
    """The configs that can give this thread pool its size. A listener's own config overrides the general one."""
    found = _FOR_LISTENER.fullmatch(name)
    return (name,) if found is None else (name, found[1])


def pool_size(configs: Mapping[str, str], name: str) -> int | None:
    """The size that these configs give a thread pool. None if they give none, or if `name` is not that of a pool."""
    key, is_for_listener = find_key(name)
    if key is None or key.threads is None or (is_for_listener and key.scope is Scope.CLUSTER):
        return None
    sizes = (number(configs, one) for one in pool_size_keys(name))
    return next(filter(None, sizes), None)


def can_resize(was: int, size: int) -> bool:
    """Whether a broker accepts this change of a thread pool's size in one step."""
    return was // 2 <= size <= was * 2


# --- Rules between the configs of a broker


class Conflict(NamedTuple):
    """Two values that a broker cannot use together."""

    key: str
    other_key: str
    why: str


_LOCAL_RETENTION = [(f"log.local.retention.{unit}", f"log.retention.{unit}") for unit in ("ms", "bytes")]
_COPY_LAGS = [
    (f"log.remote.copy.lag.{unit}", f"log.{retention}.{unit}")
    for unit in ("ms", "bytes")
    for retention in ("local.retention", "retention")
]
_CLEANER = ("log.cleaner.threads", "log.cleaner.dedupe.buffer.size")
RELATED_KEYS = frozenset().union(*_LOCAL_RETENTION, *_COPY_LAGS, _CLEANER)
"""The keys that `conflicts` looks at."""


def conflicts(configs: Mapping[str, str]) -> Iterator[Conflict]:
    """The conflicts among these configs of a broker. A config that is missing is unknown, and is not checked."""

    def both(keys: tuple[str, str]) -> tuple[int, int] | None:
        first, second = number(configs, keys[0]), number(configs, keys[1])
        return None if first is None or second is None else (first, second)

    for keys in _LOCAL_RETENTION:
        if (values := both(keys)) and values[1] >= 0 and (values[0] == -1 or values[0] > values[1]):
            yield Conflict(*keys, "{} must not be unlimited or more than {}".format(*keys))
    for keys in _COPY_LAGS:
        if (values := both(keys)) and 0 <= values[1] < values[0]:
            yield Conflict(*keys, "{} must not be more than {}".format(*keys))
    if (values := both(_CLEANER)) and values[1] // values[0] <= 2**20:
        yield Conflict(*_CLEANER, "each of the {} needs more than 1 MiB of {}".format(*_CLEANER))
