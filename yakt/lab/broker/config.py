"""The settings of simulated brokers, under Kafka's names. Pure."""

import difflib
import re
from collections.abc import Mapping

from yakt.lab.broker import authorizer
from yakt.lab.broker.limits import MECHANISMS
from yakt.metadata.config_keys import INT_MAX, TOPIC_KEYS, Check, split_list

TOPIC_DEFAULTS = {
    "log.cleanup.policy": "cleanup.policy",
    "log.message.timestamp.after.max.ms": "message.timestamp.after.max.ms",
    "log.message.timestamp.before.max.ms": "message.timestamp.before.max.ms",
    "log.message.timestamp.type": "message.timestamp.type",
    "log.segment.bytes": "segment.bytes",
    "max.decompressed.message.bytes": "max.decompressed.message.bytes",
    "message.max.bytes": "max.message.bytes",
    "unclean.leader.election.enable": "unclean.leader.election.enable",
}
"""Broker settings that provide the default of a topic config, with the name of that config."""
_BOUNDED = ("group.consumer.{}session.timeout.ms", "group.consumer.{}heartbeat.interval.ms")
"""Settings that have a `min.` and a `max.` form."""


def _number(least: int, most: int = INT_MAX) -> Check:
    def check(value: str) -> str | None:
        is_valid = re.fullmatch(r"[+-]?[0-9]{1,19}", value.strip()) and least <= int(value) <= most
        return None if is_valid else f"Value must be a number from {least} to {most}"

    return check


def _some_of(*names: str, count_max: int = INT_MAX) -> Check:
    def check(value: str) -> str | None:
        is_valid = 0 < len(parts := split_list(value)) <= count_max and set(parts) <= set(names)
        return None if is_valid else f"Value must be {'one' if count_max == 1 else 'some'} of {', '.join(names)}"

    return check


_BOOLEAN = TOPIC_KEYS["preallocate"].check
_REPLICAS = _number(1, 2**15 - 1)
_PARTITIONS = _number(1, 10_000)
SETTINGS: Mapping[str, tuple[object, Check]] = {
    authorizer.ALLOW_WITHOUT_ACL: ("false", _BOOLEAN),
    authorizer.CLASS_NAME: ("", authorizer.check_class_name),
    authorizer.SUPER_USERS: ("", authorizer.check_super_users),
    "auto.create.topics.enable": ("true", _BOOLEAN),
    "auto.leader.rebalance.enable": ("true", _BOOLEAN),
    "broker.session.timeout.ms": (9000, _number(100, 86_400_000)),
    "default.replication.factor": (3, _REPLICAS),
    "delete.topic.enable": ("true", _BOOLEAN),
    "fetch.max.bytes": (55 * 2**20, _number(1024)),
    "group.consumer.assignors": ("uniform,range", _some_of("uniform", "range")),
    "group.consumer.heartbeat.interval.ms": (500, _number(1)),
    "group.consumer.max.heartbeat.interval.ms": (INT_MAX, _number(1)),
    "group.consumer.max.session.timeout.ms": (INT_MAX, _number(1)),
    "group.consumer.max.size": (2000, _number(1)),
    "group.consumer.min.heartbeat.interval.ms": (1, _number(1)),
    "group.consumer.min.session.timeout.ms": (1, _number(1)),
    "group.consumer.session.timeout.ms": (45_000, _number(1)),
    "group.initial.rebalance.delay.ms": (0, _number(0)),
    "group.max.session.timeout.ms": (1_800_000, _number(1)),
    "group.max.size": (2000, _number(1)),
    "group.min.session.timeout.ms": (6000, _number(0)),
    "min.insync.replicas": (1, _REPLICAS),
    "num.partitions": (1, _PARTITIONS),
    "offset.metadata.max.bytes": (4096, _number(0)),
    "offsets.topic.num.partitions": (4, _PARTITIONS),
    "offsets.topic.replication.factor": (3, _REPLICAS),
    "sasl.enabled.mechanisms": (",".join(MECHANISMS), _some_of(*MECHANISMS)),
    "ssl.client.auth": ("requested", _some_of("required", "requested", "none", count_max=1)),
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": (100, _number(1)),
    "transaction.max.timeout.ms": (900_000, _number(1)),
    "transaction.state.log.min.isr": (2, _REPLICAS),
    "transaction.state.log.num.partitions": (4, _PARTITIONS),
    "transaction.state.log.replication.factor": (3, _REPLICAS),
    **{name: (TOPIC_KEYS[key].default, TOPIC_KEYS[key].check) for name, key in TOPIC_DEFAULTS.items()},
}
"""The default and the rule of each setting that has an effect."""

_FOREVER = ("-1", str(2**63 - 1))
_NO_RETENTION = "have no retention"
FIXED_SETTINGS: Mapping[str, tuple[tuple[str, ...], str]] = {
    "compression.type": (("producer",), "store each batch as its producer compressed it"),
    "controlled.shutdown.enable": (("true",), "always stop with a controlled shutdown"),
    "group.share.enable": (("false",), "have no share groups"),
    "log.cleaner.enable": (("false",), "do not compact logs"),
    "log.flush.interval.messages": (_FOREVER[1:], "keep records in memory"),
    "log.flush.interval.ms": (_FOREVER[1:], "keep records in memory"),
    "log.retention.bytes": (_FOREVER, _NO_RETENTION),
    "log.retention.hours": (("-1", str(INT_MAX)), _NO_RETENTION),
    "log.retention.minutes": (("-1", str(INT_MAX)), _NO_RETENTION),
    "log.retention.ms": (_FOREVER, _NO_RETENTION),
    "remote.log.storage.system.enable": (("false",), "have no tiered storage"),
    "transaction.partition.verification.enable": (("true",), "always verify transactional writes"),
}
"""Settings that are accepted only with a value that describes what the brokers do anyway: those values, and why."""
_LISTENER_SETTINGS = (
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "inter.broker.listener.name",
)


def setting_name(key: str) -> str:
    """Kafka's name for a key, which may be the variable of a container image, such as KAFKA_NUM_PARTITIONS."""
    found = re.fullmatch(r"KAFKA_(?:CFG_)?([A-Z0-9_]+)", key)
    if found is None:
        return key
    return re.sub(r"_{1,3}", lambda match: "._-"[len(match[0]) - 1], found[1].lower())  # as in Apache's image


def _check_setting(name: str, value: str) -> None:
    """Raise ValueError unless simulated brokers have this setting, and can behave as this value says."""
    if name in FIXED_SETTINGS:
        values, why = FIXED_SETTINGS[name]
        if value.lower() not in values:
            raise ValueError(
                f"{name}={value} would have no effect, because simulated brokers {why}; "
                f"remove it or set it to {values[0]}"
            )
    elif name in _LISTENER_SETTINGS:
        raise ValueError(
            f"simulated brokers have no setting {name}; choose their listeners with security_protocol=, port= and "
            "advertise=, or in yakt dev with --security-protocol, --broker-port and --advertise"
        )
    elif name not in SETTINGS:
        near = difflib.get_close_matches(name, [*SETTINGS, *FIXED_SETTINGS], 1, 0.8)
        guess = f" (did you mean {near[0]}?)" if near else ""
        raise ValueError(f"simulated brokers have no setting {name}{guess}; they have {', '.join(sorted(SETTINGS))}")
    elif wrong := SETTINGS[name][1](value):
        raise ValueError(f"{name}={value} is not valid: {wrong}")


class BrokerConfig:
    """The settings of all brokers of a cluster. Raises ValueError for one that is invalid or would have no effect."""

    def __init__(self, given: Mapping[str, object], brokers: int, *protocols: str) -> None:
        """`protocols` are those of the brokers' listeners; the default is PLAINTEXT."""
        given = {setting_name(str(key)): value for key, value in given.items()}
        listed = ", ".join(protocols or ["PLAINTEXT"])
        self.given = {
            name: _text(value, ";" if name == authorizer.SUPER_USERS else ",") for name, value in given.items()
        }
        for name, value in self.given.items():
            _check_setting(name, value)
            if name.endswith("replication.factor") and int(value) > brokers:
                raise ValueError(f"{name}={value} needs that many brokers, but the cluster has {brokers}")
            if (name[:5] == "sasl." and "SASL" not in listed) or (name[:4] == "ssl." and "SSL" not in protocols):
                needed = "SSL" if name[:4] == "ssl." else "SASL_PLAINTEXT or SASL_SSL"
                raise ValueError(f"{name} would do nothing with the security protocol {listed}; add {needed}")
        self.values = {name: str(default) for name, (default, _) in SETTINGS.items()}
        for name in SETTINGS:
            if name.endswith(("replication.factor", "min.isr")):
                self.values[name] = str(min(self.number(name), brokers))
        self.values |= self.given
        self.access_rules = authorizer.rules_of(self.given)
        """Who may do what. None without an authorizer."""
        self._check_order("group.min.session.timeout.ms", "group.max.session.timeout.ms")
        self._check_order("group.consumer.heartbeat.interval.ms", "group.consumer.session.timeout.ms")
        for form in _BOUNDED:
            self._check_order(form.format("min."), form.format(""))
            self._check_order(form.format(""), form.format("max."))

    def number(self, name: str) -> int:
        return int(self.values[name])

    def is_on(self, name: str) -> bool:
        return self.values[name].lower() == "true"

    def names(self, name: str) -> tuple[str, ...]:
        return tuple(split_list(self.values[name]))

    def _check_order(self, low: str, high: str) -> None:
        if self.number(low) > self.number(high):
            raise ValueError(f"{low}={self.values[low]} is more than {high}={self.values[high]}; set both")


def _text(value: object, separator: str) -> str:
    if isinstance(value, list | tuple):
        return separator.join(map(str, value))
    return str(value).lower() if isinstance(value, bool) else str(value).strip()
