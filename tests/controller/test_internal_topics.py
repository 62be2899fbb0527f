"""Kafka's internal topics are deleted or resized only on purpose, and can still be repaired."""

import attrs
import pytest

from tests.controller.cluster import DEFAULTS, Cluster
from tests.controller.typed_lines import run
from tests.node.cluster import parse
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata.recommended import INTERNAL_TOPICS

HARMFUL = ("TOPIC DELETE {}", "PARTITION ADD {} count=3", "PARTITION CREATE {}", "PARTITION DELETE {}:1")
OFFSETS = "__consumer_offsets"


def with_topic(name, **settings):
    cluster = Cluster(attrs.evolve(DEFAULTS, **settings))
    for broker_id in (11, 12, 13):
        cluster.broker(broker_id)
    run(cluster, f"TOPIC CREATE {name} assignment=[[11,12],[12,11]] config.cleanup.policy=compact")
    return cluster


def submit(cluster, line):
    """The result of a line with its options, and whether it has written records."""
    outcome = cluster.active.submit(parse(line), cluster.now, cluster.now_ms)
    cluster.commit()
    return outcome.result, outcome.wrote


@pytest.mark.parametrize("line", HARMFUL)
@pytest.mark.parametrize("name", INTERNAL_TOPICS)
def test_an_internal_topic_is_deleted_or_resized_only_with_an_override(name, line):
    cluster = with_topic(name)
    for option in ("", " check=true"):
        refusal, wrote = submit(cluster, line.format(name) + option)
        assert (refusal.code, wrote) == ("POLICY_VIOLATION", False)
    assert "override-policy" in refusal.message
    assert submit(cluster, f"{line.format(name)} override-policy=true")[1]


def test_a_deletion_by_id_is_refused_too():
    cluster = with_topic(OFFSETS)
    with pytest.raises(RefusedError, match="protect_internal_topics = false"):
        cluster.do(c.DeleteTopicById(OFFSETS, cluster.image.topics.get(OFFSETS).id))


@pytest.mark.parametrize("line", HARMFUL)
@pytest.mark.parametrize(("name", "is_on"), [(OFFSETS, False), ("__my_offsets", True), ("connect-offsets", True)])
def test_the_protection_can_be_turned_off_and_covers_no_other_topic(name, is_on, line):
    assert submit(with_topic(name, protects_internal_topics=is_on), line.format(name))[1]


def test_an_internal_topic_can_be_repaired_and_the_clusters_retention_changed():
    cluster = with_topic(OFFSETS)
    lines = (
        f"PARTITION DELETE {OFFSETS}:1 override-policy=true",
        f"PARTITION CREATE {OFFSETS} partition=1",
        f"PARTITION REASSIGN {OFFSETS}:0 replicas=[11,12,13]",
        f"CONFIG SET topic/{OFFSETS} cleanup.policy=delete",
        f"CONFIG SET topic/{OFFSETS} cleanup.policy=compact min.compaction.lag.ms=1",
        "CONFIG SET broker/ log.retention.bytes=1000000000",
    )
    assert [line for line in lines if not submit(cluster, line)[1]] == []
