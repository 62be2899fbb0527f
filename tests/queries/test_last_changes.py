"""The offsets from which the live page learns that an answer is outdated."""

import pytest

from tests.queries.clusters import new_cluster
from yakt.metadata.records import ConfigRecord, NoOpRecord
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.queries import last_changes as module
from yakt.queries.last_changes import last_changes


@pytest.mark.parametrize(
    ("record", "moved"),
    [
        (NoOpRecord(), [False, False]),
        (ConfigRecord(TOPIC_CONFIG, "a", "retention.ms", "5"), [True, False]),
        (ConfigRecord(TOPIC_CONFIG, "a", "min.insync.replicas", "2"), [True, True]),
        (ConfigRecord(TOPIC_CONFIG, "a", "unclean.leader.election.enable", "true"), [True, True]),
        (ConfigRecord(BROKER_CONFIG, "", "min.insync.replicas", "2"), [True, True]),
    ],
)
def test_an_offset_moves_only_with_the_changes_that_it_stands_for(record, moved):
    cluster = new_cluster()
    cluster.topic("a", (11, 12))
    before = last_changes(cluster.image)
    cluster.write(record)
    assert [old != new for old, new in zip(before, last_changes(cluster.image), strict=True)] == moved


def test_a_change_is_not_hidden_by_many_later_ones_without_an_effect(monkeypatch):
    monkeypatch.setattr(module, "SEARCHED_MAX", 3)
    cluster = new_cluster()
    cluster.topic("a", (11, 12))
    seen = set()
    for name in "bcd":
        cluster.topic(name, (11,))
        for value in range(4):
            cluster.write(ConfigRecord(TOPIC_CONFIG, "a", "retention.ms", str(value)))
        seen.add(last_changes(cluster.image)[1])
    assert len(seen) == 3
