"""Partitions by broker: what is there no more is passed over, and cleared away when it is half of it."""

import random

import pytest

from tests.controller.cluster import Cluster
from yakt.image import partition_table
from yakt.image.partition_table import REASSIGNING
from yakt.image.tables import Change
from yakt.metadata import commands as c


def test_keys_of_deleted_topics_do_not_pile_up(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(partition_table, "STALE_KEYS_MIN", 4)
    cluster = Cluster()
    for broker_id in (1, 2):
        cluster.broker(broker_id)
    table = cluster.image.partition_table
    cluster.topic("kept", (1, 2), (1, 2))
    for number in range(20):
        cluster.topic(f"t{number}", (1, 2), (1, 2))
        assert table.count_of(1) == len(table.of_broker(1)) == 4
        assert table.count_of(2) == len(table.of_broker(2)) == 4
        cluster.do(c.DeleteTopic(f"t{number}"))
        assert len(table._by_broker[1]) <= 2 * (2 + 4)
    assert table.count_of(1) == len(table.of_broker(1)) == 2


def test_a_replica_that_goes_and_comes_back_is_there_once() -> None:
    cluster = Cluster()
    for broker_id in (1, 2):
        cluster.broker(broker_id)
    cluster.topic("t", (1, 2))
    for _ in range(3):
        cluster.do(c.ReassignPartition("t", 0, (1,)))
        assert cluster.image.partition_table.count_of(2) == 0
        cluster.do(c.ReassignPartition("t", 0, (1, 2)))
        assert [row.replicas for row in cluster.image.partitions.of_broker(2)] == [(1, 2)]
        assert cluster.image.partition_table.count_of(2) == 1
        assert [row.adding for row in cluster.image.partitions.having(REASSIGNING)] == [(2,)]


@pytest.mark.slow
def test_one_deletion_sweeps_only_a_bounded_number_of_keys(monkeypatch) -> None:
    cluster, brokers = Cluster(), range(1, 11)
    for broker_id in brokers:
        cluster.broker(broker_id)
    for number in range(200):
        cluster.topic(f"t{number}", *((one, one % 10 + 1) for one in brokers))
    table, lookups = cluster.image.partition_table, []

    class CountedRows(dict):
        def get(self, key, default=None):
            lookups[-1] += 1
            return super().get(key, default)

    table.items = CountedRows(table.items)
    monkeypatch.setattr(table, "get", table.items.get)
    for number in range(199):
        lookups.append(0)
        rows = [row for row in table.rows() if row.topic == f"t{number}"]
        table.apply([Change(0, table, row.key, None, row) for row in rows])
    assert 0 < max(lookups) < 100, "all lists together have 4,000 keys"
    while table.sweep():
        pass
    assert sum(map(len, table._by_broker.values())) < 1500


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", range(5))
def test_lists_are_right_while_they_are_swept(monkeypatch: pytest.MonkeyPatch, seed: int) -> None:
    monkeypatch.setattr(partition_table, "STALE_KEYS_MIN", 2)
    cluster, chance, topics = Cluster(), random.Random(seed), set()
    for broker_id in range(1, 5):
        cluster.broker(broker_id)
    table = cluster.image.partition_table
    for _ in range(300):
        name, replicas = f"t{chance.randrange(12)}", tuple(chance.sample(range(1, 5), 2))
        if name not in topics:
            cluster.topic(name, replicas, replicas[::-1])
            topics.add(name)
        elif chance.random() < 0.5:
            cluster.do(c.ReassignPartition(name, 0, replicas))
        else:
            cluster.do(c.DeleteTopic(name))
            topics.remove(name)
        for broker_id in range(1, 5):
            expected = sorted(row.key for row in table.rows() if broker_id in row.replicas)
            assert sorted(row.key for row in table.of_broker(broker_id)) == expected
            assert table.count_of(broker_id) == len(expected)
