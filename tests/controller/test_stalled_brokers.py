"""A stalled broker cannot learn that it was deposed, so it keeps its leaderships for as long as it may serve."""

import pytest

from tests.controller.degraded import Fleet
from tests.controller.kafka_commands import isr_change
from yakt.controller.auto_demotion import QUIET_S, REPEAT_S
from yakt.controller.catch_up import CATCH_UP_S
from yakt.metadata.commands import AlterPartitions
from yakt.metadata.rows import RECOVERED


def recommended(count=3, **options):
    return Fleet(count, on=("stalled", "unreachable"), has_elr=True, **options)


def stall(fleet, seconds=11):
    fleet.fail(0, "no fetches")
    fleet.run(seconds, replicates=False)


def drop(fleet, number, topic="t"):
    """The leader of this partition drops broker 0."""
    image = fleet.cluster.image
    row = list(image.partitions_of(image.topics.get(topic)))[number]
    assert 0 in row.isr
    change = isr_change(row, *(member for member in row.isr if member != 0), recovery=RECOVERED)
    answer = fleet.cluster.do(AlterPartitions(row.leader, fleet.brokers[row.leader].epoch, (change,)))
    assert answer["partitions"][0]["error"] == 0


HARMLESS = {
    "nothing": lambda fleet: None,
    "a new topic": lambda fleet: (fleet.cluster.topic("new", (1, 2, 0)), drop(fleet, 0, "new")),
    "a new replica": lambda fleet: fleet.do("PARTITION REASSIGN t:1 replicas=[1,2,0]"),
    "a new leader": lambda fleet: (fleet.do("PARTITION LEADER t:2 to=3"), drop(fleet, 2)),
    "a new leader and a failover": lambda fleet: (
        fleet.do("PARTITION LEADER t:2 to=3"),
        fleet.fail_over(),
        drop(fleet, 2),
    ),
    "a throttle": lambda fleet: (
        fleet.do("CONFIG SET topic/t follower.replication.throttled.replicas=*"),
        drop(fleet, 2),
    ),
    "a leader loses all followers": lambda fleet: fleet.change_isr(2, 2),
}


@pytest.mark.parametrize("event", HARMLESS)
def test_a_stalled_broker_is_not_demoted_for_what_would_put_a_serving_one_outside_an_isr(event):
    fleet = recommended(4)
    stall(fleet)
    HARMLESS[event](fleet)
    fleet.run(2 * QUIET_S, replicates=False)
    assert (fleet.signs, fleet.ever_demoted, fleet.leaders[0]) == ({0: ["stalled"]}, set(), 0)


@pytest.mark.parametrize("has_failover", [False, True])
def test_a_broker_that_was_out_of_sync_before_it_stalled_is_demoted_only_after_another_drop(has_failover):
    fleet = recommended()
    drop(fleet, 1)
    fleet.run(1, replicates=False)
    stall(fleet)
    if has_failover:
        fleet.fail_over()
    fleet.run(2 * QUIET_S, replicates=False)
    assert not fleet.ever_demoted
    drop(fleet, 2)
    fleet.run(0.5, replicates=False)
    assert (fleet.demoted, fleet.leaders[0]) == ({0}, 1)


def test_the_first_drop_removes_a_stalled_broker_from_the_other_isrs_with_a_new_leader_epoch():
    fleet = recommended()
    stall(fleet)
    drop(fleet, 1)
    fleet.run(0.5, replicates=False)
    assert fleet.takes_writes
    assert [(0 in row.isr, row.leader_epoch) for row in fleet.rows] == [(False, 1), (False, 0), (False, 1)]


@pytest.mark.parametrize("after_s", [2, 11])
def test_a_drop_counts_although_another_follower_has_restarted_since_the_stall(after_s):
    fleet = recommended()
    stall(fleet, after_s)
    fleet.restart(2)
    fleet.run(11, replicates=False)
    assert fleet.change_isr(1, 1, 2, 0) == 0
    drop(fleet, 1)
    fleet.run(0.5, replicates=False)
    assert fleet.demoted == {0}


def test_a_leader_that_loses_its_only_follower_may_be_cut_off_so_its_drop_does_not_count():
    fleet = recommended()
    fleet.cluster.topic("pair", (1, 0))
    stall(fleet)
    drop(fleet, 0, "pair")
    fleet.run(QUIET_S, replicates=False)
    assert not fleet.ever_demoted


@pytest.mark.parametrize("failover", ["none", "before the drop", "after the drop"])
def test_a_drop_counts_even_if_it_comes_before_the_sign(failover):
    fleet = recommended()
    stall(fleet, 3)
    if failover == "before the drop":
        fleet.fail_over()
    drop(fleet, 1)
    fleet.wait(0.01)
    if failover == "after the drop":
        fleet.fail_over()
    fleet.run(QUIET_S, replicates=False)
    assert fleet.demoted == {0}


def test_a_drop_no_longer_counts_once_the_broker_has_rejoined():
    fleet = recommended()
    stall(fleet, 3)
    drop(fleet, 1)
    fleet.run(1, replicates=False)
    fleet.run(QUIET_S)
    assert (fleet.ever_shown, fleet.ever_demoted) == ({0}, set())


@pytest.mark.parametrize("mover", ["periodic election", "earlier demotion"])
@pytest.mark.parametrize("stalls_after_s", [0, CATCH_UP_S - 6])
def test_the_controller_moves_a_stalled_brokers_leadership_only_when_it_fetches_again(mover, stalls_after_s):
    fleet = recommended(preferred_election_interval_s=1 if mover == "periodic election" else 1000)
    if mover == "earlier demotion":
        fleet.do("BROKER DEMOTE 0")
    fleet.pause(13, 1, 2)
    fleet.run(3, replicates=False)
    assert fleet.change_isr(1, 0, 1, 2) == 0
    fleet.run(stalls_after_s, replicates=False)
    stall(fleet, CATCH_UP_S + 2 * REPEAT_S)
    assert fleet.leaders[1] == 0
    fleet.fail(0, None)
    fleet.run(REPEAT_S + 1)
    assert fleet.leaders[1] == 1


def test_a_stalled_broker_gets_no_leadership_that_another_replica_can_take():
    fleet = recommended(preferred_election_interval_s=20)
    fleet.do("PARTITION LEADER t:0 to=1")
    stall(fleet)
    topic_id = fleet.cluster.topic("new", (0, 1, 2))
    fleet.do("BROKER FENCE 2")
    fleet.run(CATCH_UP_S, replicates=False)
    assert fleet.leaders == [1, 1, 1]
    assert fleet.cluster.image.partitions.get((topic_id, 0)).leader == 1


@pytest.mark.parametrize(
    "line",
    [
        "BROKER DEMOTE 0",
        "CONFIG SET broker/0 yakt.demoted=true",
        "PARTITION LEADER t:1",
        "PARTITION ELECT",
        "PARTITION REASSIGN t:1 replicas=[1,2]",
        "BROKER FENCE 0",
    ],
)
def test_the_operator_can_depose_a_stalled_broker_and_is_warned(line):
    fleet = recommended()
    fleet.do("PARTITION LEADER t:1 to=0")
    stall(fleet)
    assert "does not learn of a new leader" in fleet.do(line)["warning"]
    fleet.wait(0.1)
    assert fleet.leaders[1] == 1


def test_no_demotion_is_advised_for_a_broker_that_was_dropped_before_it_stalled():
    fleet = recommended()
    drop(fleet, 1)
    drop(fleet, 2)
    fleet.run(1, replicates=False)
    stall(fleet)
    assert (fleet.signs, fleet.ever_demoted) == ({0: ["stalled", "dropped"]}, set())
    assert "BROKER DEMOTE" not in fleet.explain("broker/0")
