"""The choice of rounds, and the reasons to wait or to refuse."""

import random

import pytest

from tests.ops.brokers.descriptions import described, quorum
from yakt.kafka.messages.topics import OngoingPartitionReassignment
from yakt.ops.brokers.description import Doubt
from yakt.ops.roll.rounds import Check, RollRefusedError, Rules

STRIPED = [[11, 12, 13], [14, 15, 16], [11, 15, 16]]


def rounds(description, started=(), **rules):
    check, found = Check(description, Rules(**rules)), []
    pending = check.select(())
    check.refuse_indispensable(pending)
    while servers := check.next_round(pending, started):
        found.append([server.id for server in servers])
        pending -= set(found[-1])
    return found


def test_brokers_go_by_rack_then_standby_voters_and_the_active_controller_last():
    assert rounds(described(STRIPED), parallel=5) == [[11, 14], [12, 15], [13, 16], [2], [3], [1]]
    assert rounds(described(STRIPED), only="brokers") == [[11], [14], [12], [15], [13], [16]]
    assert rounds(described(STRIPED), only="controllers", skip=frozenset([2])) == [[3], [1]]


def test_a_combined_server_restarts_once_and_alone():
    description = described(STRIPED, quorum=quorum((11, 14, 13)))
    assert rounds(description, parallel=2) == rounds(description, parallel=2, only="brokers")
    assert rounds(description, parallel=2) == [[12, 15], [16], [14], [13], [11]]


def test_an_interrupted_restart_is_repeated_before_any_other():
    assert rounds(described(STRIPED), started=[16])[0] == [16]


@pytest.mark.parametrize("seed", range(30))
def test_no_round_takes_two_replicas_of_a_partition_or_its_last_spare_one(seed):
    chance = random.Random(seed)
    assignment = [chance.sample(range(11, 23), chance.choice([3, 4])) for _ in range(6)]
    behind = chance.sample(range(11, 23), 2)
    found = rounds(described(assignment, count=12, behind=behind), parallel=3, only="brokers")
    needed = {one for members in assignment if len(isr := {*members} - {*behind}) <= 2 for one in isr}
    assert {one for ids in found for one in ids} == {*range(11, 23)} - needed
    assert all(len({*ids} & {*members}) <= 1 for ids in found for members in assignment)


def test_a_stuck_follower_is_restarted_although_the_others_cannot_be():
    description = described([[11, 12, 13]], count=3, behind=[13])
    check = Check(description, Rules())
    assert (rounds(description, only="brokers"), check.why_unsettled([11, 12, 13], [])) == ([[13]], None)
    lag = "broker 13 has replicas that are not in sync: 1 in all, such as orders:0, which broker 11 leads"
    assert check.why_unsafe([11, 12]) == f"without broker 11, orders:0 would be under min ISR, because {lag}"
    assert check.why_unsettled([11, 12], [13]) == lag


@pytest.mark.parametrize("fenced", [[], [11], [12]])
def test_a_topic_that_can_never_spare_a_broker_is_refused_until_it_is_accepted(fenced):
    with pytest.raises(RollRefusedError, match=r"orders:0 would be under min ISR.*--except orders .*-unavoidable"):
        rounds(described([[11, 12]], fenced=fenced))
    description = described([[11, 12]])
    assert len(rounds(description, except_topics=("orders",))) == len(rounds(description, except_unavoidable=True)) == 9
    assert rounds(description, only=frozenset([13])) == [[13]]


@pytest.mark.parametrize("voters", [(1,), (1, 2)])
def test_a_small_quorum_is_refused_until_it_is_accepted(voters):
    description = described(STRIPED, quorum=quorum(voters))
    with pytest.raises(RollRefusedError, match=r"cannot spare controller 1.*--except-unavoidable"):
        rounds(description)
    assert len(rounds(description, skip=frozenset(voters))) == 6
    assert rounds(description, except_unavoidable=True)[-1] == [1]


def test_a_skipped_server_is_not_awaited_but_still_counts_as_down():
    description = described(STRIPED, fenced=[12], quorum=quorum(fetched_ms={3: 0}))
    skip = frozenset([3, 12])
    assert Check(description, Rules()).why_unsettled([], []).startswith("controller 3 is down")
    assert Check(description, Rules(skip=skip)).why_unsettled([], []) is None
    assert rounds(description, skip=skip, except_unavoidable=True) == [[14], [15], [16]]
    assert "the quorum needs 2 of 3 voters" in Check(description, Rules(skip=skip)).why_unsafe([1, 2])


def test_a_fenced_broker_without_replicas_matters_only_if_the_roll_has_selected_it():
    check = Check(described([[11, 12, 13]], fenced=[16]), Rules())
    assert check.why_unsettled(check.select([]), []) is None
    assert check.why_unsettled(check.select([16]), []) == "broker 16 is down"
    assert check.next_round([16]) == []


def test_a_broker_is_back_without_offline_partitions_and_replicas_that_are_being_added():
    moving = {("orders", 0): OngoingPartitionReassignment(0, (11, 12, 13), (13,), ())}
    state = {"fenced": [14], "behind": [13], "doubts": [Doubt("silent", broker=15)]}
    check = Check(described([[11, 12, 13], [14, 13]], reassignments=moving, **state), Rules())
    assert [check.why_not_back([one]) for one in (13, 14, 15)] == [None, "broker 14 is down", "silent"]
    assert "not in sync" in Check(described([[11, 12, 13]], **state), Rules()).why_not_back([13])


@pytest.mark.parametrize("option", ["only", "skip"])
def test_an_unknown_id_is_refused(option):
    with pytest.raises(RollRefusedError, match=f"--{option} names 99"):
        rounds(described(STRIPED), **{option: frozenset([11, 99])})
