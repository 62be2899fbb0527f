"""EXPLAIN names the degraded broker, and its advice lets the partitions take writes again."""

import re

import pytest

from tests.controller.degraded import FAULTS, Fleet
from yakt.queries.degraded import degraded_reasons


def suggested(fleet, subject):
    return re.findall(r"Type: ((?:BROKER|PARTITION LEADER) .*)", fleet.explain(subject))


@pytest.mark.parametrize("fault", FAULTS)
def test_the_advice_ends_the_outage_and_then_the_demotion(fault):
    fleet = Fleet(on=(), has_elr=True)
    fleet.fail(0, fault)
    fleet.run(20)
    assert not fleet.takes_writes
    for subject in ("t:0", "t:1"):
        assert re.search(f"Broker 0 (is|was) {FAULTS[fault]}", fleet.explain(subject))
        assert re.findall(r"EXPLAIN broker/(\d)", fleet.explain(subject)) == ["0"]
    assert "demote_brokers_on does not list" in fleet.explain("broker/0")
    assert suggested(fleet, "t:0") == suggested(fleet, "broker/0") == ["BROKER DEMOTE 0"]
    fleet.do("BROKER DEMOTE 0")
    fleet.run(16)
    assert fleet.takes_writes
    assert suggested(fleet, "broker/0") == []
    fleet.fail(0, None)
    fleet.run(7)
    assert suggested(fleet, "t:0") == []
    for subject in ("broker/0", "t:0"):
        fleet.do(*suggested(fleet, subject))
    assert fleet.leaders == [0, 1, 2]


@pytest.mark.parametrize("fault", FAULTS)
def test_a_degraded_leader_is_named_before_the_replicas_that_seem_healthy(fault):
    fleet = Fleet(on=())
    fleet.fail(0, fault)
    fleet.run(20)
    assert FAULTS[fault] in fleet.explain("t:0").splitlines()[1]


def test_without_an_eligible_replica_no_command_is_offered_as_free_of_loss():
    fleet = Fleet(on=())
    fleet.fail(0, "cut off")
    fleet.run(20)
    assert suggested(fleet, "t:0") == suggested(fleet, "broker/0") == []
    assert "no remedy is free of loss" in fleet.explain("t:0")
    fleet.do(re.search(r"PARTITION LEADER \S+ to=ID unclean=true", fleet.explain("t:0"))[0].replace("ID", "1"))
    fleet.run(1)
    assert fleet.takes_writes


def test_the_metadata_alone_points_to_a_leader_whose_followers_are_in_sync_elsewhere():
    fleet = Fleet(on=())
    fleet.change_isr(0, 0)
    assert "broker 0 may be cut off" in fleet.explain("t:0")
    assert "broker 0 may be cut off" in fleet.explain("broker/0")
    assert "EXPLAIN broker/1" not in fleet.explain("t:0")
    fleet.change_isr(2, 2, 0)
    assert "cut off" not in fleet.explain("t:0")


def test_a_leader_is_not_blamed_when_both_followers_hang():
    fleet = Fleet()
    fleet.fail(1, "disk")
    fleet.fail(2, "disk")
    fleet.run(45)
    assert fleet.rows[0].isr == (0,)
    assert re.findall(r"EXPLAIN broker/(\d)", fleet.explain("t:0")) == ["1", "2"]
    assert "cut off" not in fleet.explain("broker/0")
    assert "other brokers show signs too" in fleet.explain("broker/1")


def test_no_advice_moves_the_leaderships_of_a_stalled_broker_that_may_still_serve():
    fleet = Fleet()
    fleet.do("PARTITION LEADER t:1 to=0")
    fleet.fail(0, "no fetches")
    fleet.run(20)
    for subject in ("broker/0", "t:0", "t:1"):
        assert "kill its process" in fleet.explain(subject)
    for subject in ("broker/0", "broker/1", "t:0", "t:1"):
        assert not re.search("BROKER DEMOTE|PARTITION (LEADER|ELECT)", fleet.explain(subject))
    assert "nothing shows that it has stopped copying" in fleet.explain("broker/0")
    assert "a demotion would lose records" in next(degraded_reasons(fleet.cluster.follower)).text
