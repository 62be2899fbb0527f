"""PARTITION LIST finds what a look at every row finds, and looks at few others."""

import itertools
import random

import pytest

from yakt.image.access import NOBODY
from yakt.image.image import MetadataImage
from yakt.metadata import records as r
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.queries import ListPartitions
from yakt.queries.answer import answer

BROKERS = range(1, 6)
RARE = 5
"""This broker has few partitions, and only in the last topic."""


@pytest.fixture(scope="module")
def image():
    rng, made = random.Random(1), MetadataImage()
    records = [r.FeatureLevelRecord(METADATA_VERSION, 17)]
    records += [r.RegisterBrokerRecord(one, bytes([one] * 16), one, (), (), None) for one in BROKERS]
    for number in rng.sample(range(40), 40):
        topic_id = rng.randbytes(16)
        records.append(r.TopicRecord(f"t{number:02}", topic_id))
        for partition in range(20):
            replicas = tuple(rng.sample(BROKERS if number == 39 else BROKERS[:-1], 3))
            isr = replicas[: rng.choice((1, 2, 3, 3, 3, 3))]
            leader = -1 if rng.random() < 0.01 else isr[0]
            records.append(r.PartitionRecord(partition, topic_id, replicas, isr, (), (), leader, 0, 0))
    made.replay(0, 1, 1000, records)
    return made


def names_in_pages(image, **filters):
    names, after = [], None
    while True:
        found = answer(image, ListPartitions(limit=30, after=after, min_isr=2, **filters))
        names += [(row.pairs["topic"], row.pairs["partition"]) for row in found.rows]
        if (after := found.pairs.get("next")) is None:
            return names


@pytest.mark.parametrize("topic", [None, "t39"])
@pytest.mark.parametrize("broker", [None, 1, RARE, 9])
@pytest.mark.parametrize("leader", [None, 2, RARE])
def test_all_filters_together_find_what_a_look_at_every_row_finds(image, topic, broker, leader):
    for leaderless, short, below in itertools.product([False, True], repeat=3):
        expected = sorted(
            (row.topic, row.partition)
            for row in image.partitions.rows()
            if topic in (None, row.topic) and broker in (None, *row.replicas) and leader in (None, row.leader)
            if (row.leader == -1 or not leaderless) and len(row.isr) < (2 if below else 3 if short else 4)
        )
        problems = {"leaderless": leaderless, "under_replicated": short, "below_min_isr": below}
        assert names_in_pages(image, topic=topic, broker=broker, leader=leader, **problems) == expected


@pytest.fixture
def lookups(image, monkeypatch):
    keys, get = [], image.partitions.get
    monkeypatch.setattr(image.partitions, "get", lambda key: keys.append(key) or get(key))
    return keys


@pytest.mark.parametrize(
    "filters",
    [{"broker": 1}, {"leader": 1}, {"broker": 1, "after": "t30:0"}, {"broker": 1, "leaderless": True}],
    ids=str,
)
def test_a_short_page_of_a_large_broker_does_not_stop_the_node_for_all_its_partitions(image, lookups, filters):
    assert answer(image, ListPartitions(limit=3, **filters)).rows
    assert len(lookups) <= 4


def test_a_user_who_sees_no_topic_does_not_stop_the_node_for_all_partitions(image, lookups):
    assert not answer(image, ListPartitions(), NOBODY).rows
    assert not lookups
