"""Configs are validated against the cluster's own limits and defaults."""

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.typed_lines import run
from yakt.errors import RefusedError
from yakt.metadata.broker_keys import HARMLESS_KEYS
from yakt.metadata.broker_properties import PROPERTIES, parse_properties
from yakt.metadata.records import ConfigRecord
from yakt.metadata.rows import BROKER_CONFIG

DAY_MS = 86_400_000
TIERED = "TOPIC CREATE t config.remote.storage.enable=true"
TWO_WEEKS_LOCAL = f"{TIERED} config.local.retention.ms={14 * DAY_MS}"


def having(*entries):
    cluster = Cluster(attrs.evolve(SETTINGS, tiered_storage=True, broker_properties=parse_properties(entries)))
    cluster.broker(1)
    return cluster


@pytest.mark.parametrize(
    ("entries", "line"),
    [
        ("group.consumer.max.session.timeout.ms=300000", "CONFIG SET group/g consumer.session.timeout.ms=120000"),
        ("group.share.min.record.lock.duration.ms=1000", "CONFIG SET group/g share.record.lock.duration.ms=1000"),
        ("group.streams.max.standby.replicas=5", "CONFIG SET group/g streams.num.standby.replicas=5"),
        ("group.streams.assignors=sticky,org.example.Own", "CONFIG SET group/g streams.assignor.name=own"),
        (
            "group.share.min.session.timeout.ms=1000 group.share.heartbeat.interval.ms=500",
            "CONFIG SET group/g share.session.timeout.ms=2000",
        ),
        ("log.retention.hours=2160", TWO_WEEKS_LOCAL),
        ("log.retention.minutes=-1 log.retention.hours=1", TWO_WEEKS_LOCAL),
        (f"log.retention.ms={90 * DAY_MS}", f"{TIERED} config.remote.copy.lag.ms={8 * DAY_MS}"),
    ],
)
def test_the_brokers_properties_permit_what_kafkas_defaults_do_not(entries, line):
    with pytest.raises(RefusedError, match="broker_properties" if "group/" in line else "604800000"):
        run(having(), line)
    assert run(having(*entries.split()), line) == ""


@pytest.mark.parametrize(
    ("key", "value", "allowed"),
    [
        ("streams.session.timeout.ms", 1, "in the range 45000 to 60000 inclusive"),
        ("streams.num.standby.replicas", 3, "less than or equal to 2"),
        ("streams.task.offset.interval.ms", 1, "greater than or equal to 15000"),
    ],
)
def test_a_value_beyond_the_limits_of_groups_is_refused_in_kafkas_words(key, value, allowed):
    with pytest.raises(RefusedError) as refused:
        run(having(), f"CONFIG SET group/g {key}={value}")
    assert refused.value.message.startswith(f"{key} must be {allowed}. The value given is {value}.")


def test_an_unknown_assignor_is_refused_in_kafkas_words():
    with pytest.raises(RefusedError, match="'own' is not a registered task assignor"):
        run(having(), "CONFIG SET group/g streams.assignor.name=own")


def test_a_lower_limit_applies_too():
    with pytest.raises(RefusedError, match="45000 to 50000"):
        run(
            having("group.consumer.max.session.timeout.ms=50000"),
            "CONFIG SET group/g consumer.session.timeout.ms=50001",
        )


def test_a_dynamic_default_takes_precedence():
    cluster = having("log.retention.hours=1")
    assert run(cluster, f"CONFIG SET broker/ log.retention.ms={90 * DAY_MS}", TWO_WEEKS_LOCAL) == ""
    assert run(cluster, f"CONFIG SET topic/t local.retention.ms={90 * DAY_MS}") == ""
    with pytest.raises(RefusedError, match=str(90 * DAY_MS)):
        run(cluster, f"CONFIG SET topic/t local.retention.ms={91 * DAY_MS}")


def test_a_conflict_with_a_dynamic_default_alone_is_a_warning():
    cluster = having()
    assert "conflicts with a default" in run(cluster, "CONFIG SET broker/ log.cleanup.policy=compact", TIERED)
    assert "conflicts with a default" in run(cluster, f"CONFIG SET topic/t retention.ms={8 * DAY_MS}")


def test_dynamic_configs_that_brokers_ignore_are_ignored():
    cluster, ignored = having("log.retention.hours=2160"), {"log.retention.ms": "1d", "log.retention.minutes": "1"}
    cluster.write(*(ConfigRecord(BROKER_CONFIG, "", key, value) for key, value in ignored.items()))
    assert run(cluster, TWO_WEEKS_LOCAL) == ""


def test_kafka_defines_each_property():
    assert PROPERTIES.keys() - HARMLESS_KEYS == set()


@pytest.mark.parametrize(
    ("entries", "words"),
    [
        (["log.retention.hour=1"], 'did you mean "log.retention.hours"'),
        (["log.retention.hours=1d"], "Not a number"),
        (["log.retention.hours=1", "log.retention.hours = 2"], "listed twice"),
    ],
)
def test_a_wrong_property_is_explained(entries, words):
    with pytest.raises(ValueError, match=words):
        parse_properties(entries)


def test_the_refusal_of_tiered_storage_names_the_setting():
    with pytest.raises(RefusedError, match=r"tiered_storage = true in \[controller]"):
        run(Cluster(), TIERED)
