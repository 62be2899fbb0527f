"""A change of min.insync.replicas clears the ELR of partitions that can be written to, and of no others."""

import pytest

from tests.controller.kafka_commands import partition
from tests.node.cluster import parse
from tests.queries.clusters import MIN_ISR, configure, new_cluster
from yakt.controller import eligible_leaders
from yakt.metadata import commands as c
from yakt.metadata.rows import RECOVERED


def with_two_offline_partitions(led):
    cluster = new_cluster(has_elr=True)
    configure(cluster, "broker/", MIN_ISR, 2)
    cluster.topic("t", *[(11, 12)] * 2, *[(13, 12)] * led)
    cluster.do(c.FenceBroker(12))
    cluster.do(c.FenceBroker(11))
    return cluster


@pytest.mark.parametrize("led", [1, 3])
@pytest.mark.parametrize("entity", ["broker/", "topic/t"])
@pytest.mark.parametrize(("least", "still_eligible"), [(1, ()), (3, (11,))])
def test_an_offline_partition_gets_its_leader_back(led, entity, least, still_eligible):
    cluster = with_two_offline_partitions(led)
    configure(cluster, entity, MIN_ISR, least)
    assert [partition(cluster, "t", number).elr for number in range(3)] == [(11, 12), (11, 12), ()]
    cluster.do(c.HeartbeatBroker(12))
    row = partition(cluster)
    assert (row.leader, row.recovery, row.elr) == (12, RECOVERED, still_eligible)


def test_the_partitions_that_do_not_fit_into_the_operation_are_counted_in_a_warning(monkeypatch):
    monkeypatch.setattr(eligible_leaders, "KEPT_MAX", 1)
    cluster = with_two_offline_partitions(3)
    assert "of 1 of the offline" in cluster.do(parse(f"CONFIG SET broker/ {MIN_ISR}=1").command)["warning"]
    assert sum(bool(row.elr) for row in cluster.image.partitions.rows()) == 1


def test_the_last_leader_returns_even_if_elr_is_disabled_while_it_starts():
    cluster = new_cluster(has_elr=True)
    cluster.topic("t", (11,))
    cluster.do(c.FenceBroker(11))
    cluster.broker(11, alive=False, previous_epoch=-1)
    cluster.do(parse("FEATURE SET eligible.leader.replicas.version=0 downgrade=safe").command)
    cluster.do(c.HeartbeatBroker(11))
    assert partition(cluster).leader == 11
