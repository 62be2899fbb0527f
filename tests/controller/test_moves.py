"""Reassignments end, are replaced and are cancelled without losing records."""

import pytest

from tests.controller.kafka_commands import partition
from tests.controller.moving import MIN_ISR, move, moving_cluster, own_min_isr, set_isr
from tests.controller.typed_lines import run
from yakt.controller.catch_up import CATCH_UP_S
from yakt.controller.moves import PAUSE_S
from yakt.errors import RefusedError
from yakt.metadata import commands as c


def with_topic(*replicas, **settings):
    cluster = moving_cluster(**settings)
    cluster.topic("t", replicas)
    return cluster


def joined_under_min_isr():
    """The follower of a move from broker 11 to broker 12 is in the ISR, but may lack records with acks=1."""
    cluster = with_topic(11)
    run(cluster, f"CONFIG SET topic/t {MIN_ISR}=2")
    move(cluster, 12)
    set_isr(cluster, 11, 12)
    return cluster


def assert_ends_after_catch_up(cluster, *replicas):
    cluster.wait(CATCH_UP_S - 1)
    assert partition(cluster).leader == 11
    cluster.wait(1 + PAUSE_S)
    row = partition(cluster)
    assert (row.replicas, row.leader, row.adding, row.removing) == (replicas, replicas[0], (), ())


# --- removing the leader


def test_under_a_users_min_isr_a_move_removes_the_leader_only_when_the_follower_has_had_its_time():
    assert_ends_after_catch_up(joined_under_min_isr(), 12)


@pytest.mark.parametrize("event", ["report of a directory", "same move again", "failover"])
def test_no_other_event_ends_that_wait(event):
    cluster = joined_under_min_isr()
    if event == "failover":
        cluster.lead()
    elif event == "same move again":
        assert move(cluster, 12)["done"] is False
    else:
        row = partition(cluster)
        epoch = cluster.image.brokers.get(12).epoch
        cluster.do(c.AssignDirectories(12, epoch, ((row.directory_on(12), row.topic_id, 0),)))
    assert_ends_after_catch_up(cluster, 12)


def test_the_move_ends_at_once_if_the_leader_fails_meanwhile():
    cluster = joined_under_min_isr()
    cluster.do(c.FenceBroker(11))
    assert (partition(cluster).replicas, partition(cluster).leader) == ((12,), 12)


def test_a_shrinking_waits_for_a_follower_that_has_just_returned():
    cluster = with_topic(11, 12)
    set_isr(cluster, 11)
    set_isr(cluster, 11, 12)
    assert move(cluster, 12)["done"] is False
    assert_ends_after_catch_up(cluster, 12)


@pytest.mark.parametrize("before", [[], [f"CONFIG SET topic/t {MIN_ISR}=1"], ["BROKER DEMOTE 11"]])
@pytest.mark.parametrize("replicas", [(11,), (11, 12)])
def test_an_ordinary_move_ends_as_soon_as_its_replicas_are_in_sync(before, replicas):
    cluster = with_topic(*replicas)
    for line in before:
        run(cluster, line)
    move(cluster, 13, 14)
    set_isr(cluster, *replicas, 13)
    cluster.wait(2 * PAUSE_S)
    set_isr(cluster, *replicas, 13, 14)
    assert partition(cluster).replicas == (13, 14)


def test_a_failover_delays_no_move_of_simulated_brokers():
    cluster = with_topic(11, 12, simulated=True)
    move(cluster, 12, 13)
    cluster.lead()
    set_isr(cluster, 11, 12, 13)
    assert partition(cluster).replicas == (12, 13)


# --- deleting copies that min ISR needs


def test_a_move_keeps_an_old_replica_for_as_long_as_min_isr_needs_it():
    cluster = with_topic(11, 12, 13)
    move(cluster, 14, 12, 13)
    set_isr(cluster, 11)
    set_isr(cluster, 11, 14)
    cluster.wait(120)
    assert partition(cluster).isr == (11, 14)

    set_isr(cluster, 11, 14, 12)
    assert (partition(cluster).replicas, partition(cluster).isr) == ((14, 12, 13), (14, 12))


def test_a_move_replaces_a_dead_broker_although_another_one_is_down_too():
    cluster = with_topic(11, 12, 13)
    run(cluster, "BROKER FENCE 12", "BROKER FENCE 13")
    move(cluster, 11, 14, 13)
    set_isr(cluster, 11, 14)
    assert partition(cluster).replicas == (11, 14, 13)


@pytest.mark.parametrize("remedy", ["wait", "reassign"])
@pytest.mark.parametrize("is_new_replica_running", [True, False])
def test_a_cancellation_does_not_delete_a_copy_that_min_isr_needs(is_new_replica_running, remedy):
    cluster = with_topic(11, 12)
    move(cluster, 11, 12, 13, 14)
    set_isr(cluster, 11, 13)
    if not is_new_replica_running:
        cluster.do(c.FenceBroker(13))
    with pytest.raises(RefusedError, match=r"fewer copies .* \[12\] are out of sync") as refusal:
        cluster.do(c.CancelReassignment("t", 0))

    if remedy == "wait":
        set_isr(cluster, *partition(cluster).isr, 12)
        cluster.do(c.CancelReassignment("t", 0))
        assert partition(cluster).replicas == (11, 12)
    else:
        assert "reassign the partition to [11,13] and any other brokers" in refusal.value.message
        move(cluster, 11, 13, 15)
        cluster.do(c.HeartbeatBroker(13))
        set_isr(cluster, 11, 13, 15)
        assert partition(cluster).replicas == (11, 13, 15)


@pytest.mark.parametrize(("replicas", "isr"), [((11, 12, 13), (11,)), ((11,), (11, 14)), ((11, 12, 13), (11, 12, 14))])
def test_a_cancellation_that_deletes_no_needed_copy_is_accepted(replicas, isr):
    cluster = with_topic(*replicas)
    move(cluster, 14, 15)
    set_isr(cluster, *isr)
    cluster.do(c.CancelReassignment("t", 0))
    assert partition(cluster).replicas == replicas


# --- replacing a move


@pytest.mark.parametrize("replicas", [(11,), (11, 12, 13)])
def test_a_move_that_is_replaced_and_cancelled_leaves_the_original_replicas(replicas):
    cluster = with_topic(*replicas)
    move(cluster, 14, *replicas[1:])
    move(cluster, 15, *replicas[1:])
    assert 14 not in partition(cluster).replicas

    cluster.do(c.CancelReassignment("t", 0))
    cluster.wait(PAUSE_S)
    row = partition(cluster)
    assert (set(row.replicas), row.isr, own_min_isr(cluster)) == (set(replicas), replicas, None)


def test_a_replaced_move_also_drops_a_finished_copy_if_the_old_replicas_reach_min_isr():
    cluster = with_topic(11, 12, 13)
    move(cluster, 11, 14, 15)
    set_isr(cluster, 11, 12, 13, 14)
    move(cluster, 11, 12, 15)
    cluster.do(c.CancelReassignment("t", 0))
    assert (partition(cluster).replicas, partition(cluster).isr) == ((11, 12, 13), (11, 12, 13))


@pytest.mark.parametrize("state", ["in sync", "eligible", "offline"])
def test_a_replaced_move_keeps_a_copy_that_may_be_needed(state):
    cluster = with_topic(11, 12)
    move(cluster, 13, 14)
    if state == "offline":
        run(cluster, "BROKER FENCE 12", "BROKER FENCE 11")
    else:
        set_isr(cluster, 11, 13)
    if state == "eligible":
        cluster.do(c.FenceBroker(13))
    move(cluster, 14, 15)
    assert 13 in partition(cluster).removing
