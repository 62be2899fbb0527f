"""Partitions below their minimum of replicas in sync: the figure, the filter and the counts by topic agree."""

import random
from collections import Counter

import pytest

from tests.queries.clusters import random_cluster
from yakt.metadata import queries as q
from yakt.queries.answer import answer


@pytest.mark.slow
def test_partitions_below_their_minimum_are_counted_and_listed():
    total = 0
    for seed in range(40):
        chance, least = random.Random(seed), {}
        image, in_files = random_cluster(chance, least).image, chance.randint(1, 3)
        below = []
        for row in sorted(image.partitions.rows(), key=lambda row: (row.topic, row.partition)):
            values = [least.get(entity) for entity in (f"topic/{row.topic}", f"broker/{row.leader}", "broker/")]
            if len(row.isr) < min(next(filter(None, values), in_files), len(row.replicas)):
                below.append((row.topic, row.partition))
        total += len(below)
        for given, setting in ((None, in_files), (in_files, 9)):
            assert answer(image, q.ShowSummary(given), min_isr=setting).pairs["below_min_isr"] == len(below)
            rows = answer(image, q.ListPartitions(below_min_isr=True, min_isr=given), min_isr=setting).rows
            assert [(row.pairs["topic"], row.pairs["partition"]) for row in rows] == below
        topics = answer(image, q.ListTopics(counts=True), min_isr=in_files).rows
        counted = Counter({row.pairs["name"]: row.pairs["below_min_isr"] for row in topics})
        assert counted == Counter(topic for topic, _ in below)
    assert total > 50
