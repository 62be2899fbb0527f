"""The settings that turn jobs on, and the variables of containers."""

import pytest

from yakt.lab.broker.config import BrokerConfig

WIRING = {
    "CLUSTER_ID": "MkU3OEVBNTcwNTJENDM2Qk",
    "ALLOW_PLAINTEXT_LISTENER": "yes",
    "KAFKA_CFG_NODE_ID": "1",
    "KAFKA_PROCESS_ROLES": "broker,controller",
    "KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://kafka:9092",
    "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP": "PLAINTEXT:PLAINTEXT",
    "KAFKA_CONTROLLER_QUORUM_VOTERS": "1@kafka:9093",
    "KAFKA_ZOOKEEPER_CONNECT": "zookeeper:2181",
    "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES": "10000000",
    "KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR": "1",
    "KAFKA_HEAP_OPTS": "-Xmx1G",
}


def test_variables_that_only_set_up_a_container_are_ignored():
    config = BrokerConfig({**WIRING, "KAFKA_NUM_PARTITIONS": 3}, 1)
    assert (config.given, config.ignored) == ({"num.partitions": "3"}, WIRING)


def test_one_short_error_names_all_other_variables():
    others = {"KAFKA_CREATE_TOPICS": "t:1:1", "KAFKA_OFFSETS_RETENTION_MINUTES": 1, "KAFKA_NUM_PARTITIONS": "x"}
    with pytest.raises(ValueError, match=r"(?s)CREATE_TOPICS.*OFFSETS_RETENTION.*num.partitions=x") as caught:
        BrokerConfig(WIRING | others, 1)
    assert len(str(caught.value)) < 350


@pytest.mark.parametrize(
    ("given", "is_strict", "jobs"),
    [
        ({}, False, (False, False)),
        ({}, True, (True, True)),
        ({"log.retention.check.interval.ms": 100, "log.retention.ms": 1}, False, (True, False)),
        ({"KAFKA_LOG_CLEANER_BACKOFF_MS": 100}, False, (False, True)),
        ({"log.cleaner.enable": False}, True, (True, False)),
    ],
)
def test_what_turns_retention_and_compaction_on(given, is_strict, jobs):
    config = BrokerConfig(given, 1, is_strict=is_strict)
    assert (config.has_retention, config.has_compaction) == jobs


@pytest.mark.parametrize(
    ("given", "expected"),
    [({"hours": -1}, "-1"), ({"hours": 1, "minutes": 2}, "120000"), ({"minutes": 2, "ms": 3}, "3")],
)
def test_the_finest_unit_of_retention_counts(given, expected):
    config = BrokerConfig({f"log.retention.{unit}": value for unit, value in given.items()}, 1, is_strict=True)
    assert config.topic_defaults["log.retention.ms"] == expected
