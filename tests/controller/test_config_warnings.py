"""Valid config changes that can lose records or break clients get a warning, and ordinary ones get none."""

import pytest

from tests.controller.cluster import Cluster
from tests.node.cluster import parse
from yakt.metadata.records import ConfigRecord
from yakt.metadata.rows import BROKER_CONFIG

DAY = 86_400_000


@pytest.fixture
def cluster():
    made = Cluster()
    for broker_id in (7, 8):
        made.broker(broker_id)
    for topic in ("t", "__consumer_offsets", "__transaction_state"):
        made.topic(topic, (7, 8))
        if topic != "t":
            warning_of(made, f"SET topic/{topic} cleanup.policy=compact")
    return made


def warning_of(cluster, lines):
    """The warning of the last of these CONFIG commands, which are separated by semicolons."""
    return [cluster.do(parse(f"CONFIG {line}").command).get("warning") for line in lines.split("; ")][-1]


@pytest.mark.parametrize(
    ("lines", "words"),
    [
        ("SET topic/t retention.ms=604800", "the retention of t falls from 7 days to 10 minutes"),
        (f"SET topic/t retention.ms=-1; SET topic/t retention.ms={90 * DAY}", "from no limit to 90 days"),
        (f"SET topic/t retention.ms={30 * DAY}; SET topic/t retention.ms={3 * DAY}", "from 30 days to 3 days"),
        (f"SET topic/t retention.ms={30 * DAY}; DELETE topic/t retention.ms", "from 30 days to 7 days"),
        (f"SET broker/ log.retention.ms={30 * DAY}; SET topic/t retention.ms={7 * DAY}", "from 30 days to 7 days"),
        (f"SET broker/ log.retention.ms={30 * DAY}; SET broker/7 log.retention.ms={7 * DAY}", "from 30 days"),
        ("SET broker/ log.retention.ms=-1; DELETE broker/ log.retention.ms", "from no limit to 7 days"),
        ("SET topic/t retention.bytes=1000", "from no limit to 1000 bytes"),
        ("SET topic/t max.message.bytes=1000", "refuse batches of more than 1000 bytes"),
        ("SET topic/t cleanup.policy=compact", "refuse records without a key"),
        ("SET topic/t cleanup.policy=compact; DELETE topic/t cleanup.policy", "even the last one of a key"),
        ("SET broker/ log.cleanup.policy=compact", "topics without a value of their own"),
        ("SET topic/__consumer_offsets cleanup.policy=compact,delete", "delete the committed offsets"),
        ("DELETE topic/__transaction_state cleanup.policy", "delete the state of transactions"),
        ("SET topic/t unclean.leader.election.enable=TRUE", "loses acknowledged records"),
        ("SET broker/ unclean.leader.election.enable=true", "loses acknowledged records"),
        ("SET topic/t min.insync.replicas=3", "the replication factor of t, which is 2"),
        ("SET broker/ min.insync.replicas=3", "the replication factor of a topic, which is 2"),
        ("SET topic/t min.insync.replicas=2; SET topic/t min.insync.replicas=1", "a single replica"),
    ],
)
def test_a_dangerous_change_gets_a_warning(cluster, lines, words):
    assert words in warning_of(cluster, lines)


@pytest.mark.parametrize(
    "lines",
    [
        f"SET topic/t retention.ms={5 * DAY} max.message.bytes=2000000 segment.ms=1000",
        "SET topic/t retention.ms=-1 retention.bytes=-1",
        "SET topic/t retention.ms=1000; SET topic/t retention.ms=1000",
        "SET topic/t retention.ms=1000; DELETE topic/t retention.ms",
        "SET topic/t cleanup.policy=compact; SET topic/t retention.ms=1000",
        "SET topic/t cleanup.policy=compact,delete; SET topic/t cleanup.policy=compact",
        "SET topic/__consumer_offsets cleanup.policy=delete; SET topic/__consumer_offsets cleanup.policy=compact",
        "SET topic/t cleanup.policy=delete unclean.leader.election.enable=false min.insync.replicas=1",
        "SET broker/ min.insync.replicas=2",
        "DELETE topic/t retention.ms cleanup.policy min.insync.replicas",
    ],
)
def test_an_ordinary_change_gets_none(cluster, lines):
    assert warning_of(cluster, lines) is None


def test_the_warning_is_shown_before_anything_is_written(cluster):
    end = cluster.image.end_offset
    for line in ("CONFIG SET topic/t retention.ms=1000", "CONFIG SET broker/ log.retention.hours=1"):
        assert "retention" in cluster.do(parse(line).command, check=True)["warning"]
    assert cluster.image.end_offset == end


def test_an_unusable_stored_value_is_not_taken_for_the_one_in_force(cluster):
    cluster.write(ConfigRecord(BROKER_CONFIG, "", "log.retention.ms", "60d"))
    assert "from 7 days" in warning_of(cluster, "SET topic/t retention.ms=1000")
    assert warning_of(cluster, "DELETE broker/ log.retention.ms").startswith("running brokers may still use an earlier")
