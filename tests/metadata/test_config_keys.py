"""The rules for configs. What real Kafka answered is in the comments."""

import random

import pytest

from yakt.errors import RefusedError
from yakt.metadata.broker_properties import PROPERTIES, defaults_of
from yakt.metadata.config_keys import (
    CLIENT_METRICS_KEYS,
    GROUP_KEYS,
    RELATED_KEYS,
    TOPIC_KEYS,
    ConfigKey,
    check_configs,
    check_rules,
    may_conflict,
)


def refused(kind: str, before: dict[str, str], after: dict[str, str], **options: bool) -> int | None:
    """Kafka's error code of a change, None if it is accepted."""
    try:
        check_configs(kind, before, after, **options)
    except RefusedError as exc:
        return exc.kafka
    return None


@pytest.mark.parametrize(
    "key", [*TOPIC_KEYS.values(), *GROUP_KEYS.values(), *CLIENT_METRICS_KEYS.values()], ids=lambda key: key.name
)
def test_every_default_is_valid(key: ConfigKey) -> None:
    assert key.check(key.default) is None


@pytest.mark.parametrize(
    ("name", "value", "code"),
    [
        ("share.auto.offset.reset", "rubbish", 40),
        ("share.auto.offset.reset", "by_duration:PT1H30M", None),
        ("share.auto.offset.reset", "by_duration:P2DT0.5S", None),
        ("share.auto.offset.reset", "by_duration:P", 40),
        ("share.auto.offset.reset", "by_duration:-PT1H", 40),
        ("consumer.session.timeout.ms", "1", 40),
        ("consumer.session.timeout.ms", "45000", None),
        ("consumer.session.timeout.ms", "60001", 40),
        ("consumer.heartbeat.interval.ms", "4999", 40),
        ("streams.num.standby.replicas", "3", 40),
        ("share.delivery.count.limit", "1", 40),
    ],
)
def test_group_configs_out_of_range_are_refused(name: str, value: str, code: int | None) -> None:
    assert refused("group", {}, {name: value}) == code


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("streams.initial.rebalance.delay.ms", "0"),
        ("consumer.assignment.interval.ms", "500"),
        ("share.assignment.interval.ms", "500"),
        ("share.delivery.count.limit", "7"),
        ("share.partition.max.record.locks", "100"),
        ("share.renew.acknowledge.enable", "false"),
        ("streams.assignment.interval.ms", "0"),
    ],
)
def test_group_configs_of_new_releases_are_accepted(name: str, value: str) -> None:
    assert refused("group", {}, {name: value}) is None


@pytest.mark.parametrize(
    ("name", "value", "code"),
    [
        ("match", "client_id=a=b", 40),
        ("match", "client_id=a.*,client_software_name=x", None),
        ("match", "nope=a", 40),
        ("match", "client_id=[", 40),
        ("metrics", "a,,b", 40),
        ("metrics", "a,a", None),
        ("match", "client_id=", 40),
        ("match", "client_id=a,client_id=a", None),
        ("metrics", "a,b", None),
        ("metrics", "", None),
        ("interval.ms", "50", 42),
        ("interval.ms", "3600001", 42),
        ("interval.ms", "x", 40),
        ("nope", "1", 42),
    ],
)
def test_client_metrics(name: str, value: str, code: int | None) -> None:
    assert refused("client-metrics", {}, {name: value}) == code


@pytest.mark.parametrize(
    ("pattern", "is_java"),
    [
        ("(?<x>a)", True),
        ("(?P<x>a)", False),
        (r"\p{Alpha}+", True),
        (r"\Qa.b\E", True),
        ("[a[b]]", True),
        ("a{3}", True),
        ("a{1", False),
        ("(?#c)a", False),
        ("[", False),
    ],
)
def test_client_metrics_are_matched_by_patterns_of_java(pattern: str, is_java: bool) -> None:
    assert refused("client-metrics", {}, {"match": f"client_id={pattern}"}) == (None if is_java else 40)


@pytest.mark.parametrize(
    ("kind", "name", "value"),
    [
        ("topic", "retention.ms", "\u00a05"),
        ("topic", "preallocate", "true\u2003"),
        ("group", "share.auto.offset.reset", "BY_DURATION:PT1H"),
        ("group", "share.auto.offset.reset", "by_duration:PT9999999999999999999S"),
    ],
)
def test_values_that_only_python_can_read_are_refused(kind: str, name: str, value: str) -> None:
    assert refused(kind, {}, {name: value}) == 40


@pytest.mark.parametrize(
    "stored",
    [
        {"message.downconversion.enable": "false"},
        {"message.timestamp.difference.max.ms": "5000"},
        {"message.format.version": "2.8"},
        {"segment.bytes": "14"},
        {"some.config.of.a.later.release": "x"},
    ],
    ids=str,
)
def test_a_topic_with_configs_of_another_release_can_be_changed(stored: dict[str, str]) -> None:
    assert refused("topic", stored, {**stored, "retention.ms": "3600000"}) is None
    assert refused("topic", stored, {}) is None


@pytest.mark.parametrize("name", ["message.downconversion.enable", "message.timestamp.difference.max.ms"])
def test_configs_of_3_9_are_known(name: str) -> None:
    assert refused("topic", {}, {name: TOPIC_KEYS[name].default}) is None
    assert refused("topic", {}, {name: "x"}) == 40


TIERED = {"remote.storage.enable": "true"}


def test_the_configs_of_a_topic_with_tiered_storage_can_be_changed() -> None:
    assert refused("topic", TIERED, {**TIERED, "retention.ms": "3600000"}) is None


def test_tiered_storage_can_be_turned_off_only_if_the_remote_data_is_deleted() -> None:
    assert refused("topic", TIERED, {"remote.storage.enable": "false"}) == 40
    assert refused("topic", TIERED, {}) == 40
    deleting = {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"}
    assert refused("topic", TIERED, deleting) is None


def test_tiered_storage_is_turned_on_only_where_the_brokers_have_it() -> None:
    assert refused("topic", {}, TIERED) == 40
    assert refused("topic", {}, TIERED, has_tiered_storage=True) is None


@pytest.mark.parametrize(
    ("configs", "code"),
    [
        ({"cleanup.policy": "compact"}, 40),
        ({"cleanup.policy": "delete"}, None),
        ({"cleanup.policy": "delete,delete"}, None),
        ({"retention.ms": "1000", "local.retention.ms": "1001"}, 40),
        ({"retention.ms": "1000", "local.retention.ms": "-1"}, 40),
        ({"retention.ms": "1000", "local.retention.ms": "1000"}, None),
        ({"retention.bytes": "1000", "local.retention.bytes": "1001"}, 40),
        ({"retention.bytes": "-1", "local.retention.bytes": "1001"}, None),
        ({"remote.log.copy.disable": "true", "retention.ms": "1000", "local.retention.ms": "500"}, 40),
        ({"remote.log.copy.disable": "true", "retention.ms": "1000", "local.retention.ms": "1000"}, None),
    ],
    ids=str,
)
def test_rules_of_tiered_storage(configs: dict[str, str], code: int | None) -> None:
    assert refused("topic", {}, {**TIERED, **configs}, has_tiered_storage=True) == code


def test_rules_between_configs_apply_only_to_changes() -> None:
    """Values that an earlier release accepted must not prevent other changes."""
    wrong = {"consumer.session.timeout.ms": "1"}
    assert refused("group", wrong, {**wrong, "share.session.timeout.ms": "50000"}) is None
    assert refused("group", wrong, {**wrong, "consumer.heartbeat.interval.ms": "6000"}) == 40


@pytest.mark.parametrize("kind", ["topic", "group", "client-metrics", "broker"])
def test_a_value_that_is_too_long_is_an_invalid_config(kind: str) -> None:
    name = {"topic": "message.format.version", "group": "share.isolation.level", "client-metrics": "metrics"}.get(kind)
    assert refused(kind, {}, {name or "x": "v" * 32_768}) == 40


@pytest.mark.parametrize(("kind", "keys"), [("topic", TOPIC_KEYS), ("group", GROUP_KEYS)])
def test_may_conflict_is_true_for_every_change_that_the_rules_refuse(kind, keys):
    chance, names, refusals = random.Random(1), sorted(RELATED_KEYS & keys.keys()), 0
    values = {"false": ("true", "false"), "delete": ("delete", "compact")}

    def some_configs(count):
        return {name: chance.choice(values.get(keys[name].default, "159")) for name in chance.sample(names, count)}

    for _ in range(1000):
        before, given = some_configs(5), some_configs(1)
        try:
            check_rules(kind, before, before | given, has_tiered_storage=True)
        except RefusedError:
            refusals += 1
            assert may_conflict(before, given), (before, given)
    assert refusals > 50


def test_no_default_enables_tiered_storage():
    """`may_conflict` relies on this."""
    assert "remote.storage.enable" not in defaults_of(dict.fromkeys(PROPERTIES, "1"), {})
