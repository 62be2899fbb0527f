"""What is blamed on a restarted broker, and what is not."""

import pytest
from msgspec.structs import replace

from tests.ops.brokers.descriptions import described
from yakt.kafka.messages.topics import OngoingPartitionReassignment
from yakt.ops.brokers.model import LIST_KEYS, RATE_KEYS
from yakt.ops.roll.damage import Replication

ADDING = {("orders", 0): OngoingPartitionReassignment(0, (11, 12, 13), (12, 13), ())}


@pytest.mark.parametrize(
    ("assignment", "state", "is_blamed"),
    [
        ([[11, 12, 13]], {"behind": [12, 13]}, True),
        ([[11, 12, 13], [11, 14]], {"behind": [12, 13]}, True),
        ([[11, 12], [11, 13]], {"behind": [12, 13]}, True),
        ([[11, 12]], {"behind": [12]}, True),
        ([[11, 12, 13]], {"behind": [12], "fenced": [13]}, True),
        ([[11, 12, 13]], {"behind": [12]}, False),
        ([[11, 12], [11, 13]], {"behind": [12]}, False),
        ([[11, 12], [13, 12]], {"behind": [12]}, False),
        ([[11, 12, 13]], {"fenced": [12], "failed": [13]}, False),
        ([[11, 12, 13]], {"behind": [12, 13], "reassignments": ADDING}, False),
        ([[14, 12, 13]], {"behind": [12, 13]}, False),
    ],
)
def test_a_restarted_leader_is_blamed_unless_its_followers_have_reasons_of_their_own(assignment, state, is_blamed):
    description = described(assignment, **state)
    assert bool(Replication(description, ()).why_unfollowed([11], ())) == is_blamed
    assert Replication(description, ()).why_unfollowed([11], catching_up=[12, 13]) is None
    assert Replication(description, ["orders"]).why_unfollowed([11], ()) is None


def test_the_lost_follower_does_not_clear_its_leader_by_staying_in_another_isr():
    description = described([[11, 12]], behind=[12])
    idle = replace(described([[11, 12]]).topics[0], name="idle")
    assert Replication(replace(description, topics=[*description.topics, idle]), ()).why_unfollowed([11], ())


def test_two_broken_leaders_do_not_clear_each_other():
    assert Replication(described([[11, 12], [13, 12]], behind=[12]), ()).why_unfollowed([11, 13], ())


def test_a_partition_that_waits_for_a_broker_that_is_down_is_not_blamed_on_a_restarted_one():
    assert Replication(described([[12, 11]], fenced=[12], behind=[11]), ()).why_offline({11: (), 12: ()}) is None


@pytest.mark.parametrize(
    ("side", "broker", "listed", "is_throttled"),
    [(0, 12, "1:12", True), (1, 13, "0:11, 1:13", True), (0, 12, "*", True), (0, 13, "*", False), (1, 13, "", False)],
)
def test_a_lag_names_a_throttle_only_if_it_applies(side, broker, listed, is_throttled):
    description = described(
        [[11, 13], [12, 13]],
        behind=[13],
        topic_configs={"orders": {LIST_KEYS[side]: listed}},
        replication_configs={broker: {RATE_KEYS[side]: "1000"}},
    )
    throttled = f"orders:1, which broker 12 leads; it is throttled by {RATE_KEYS[side]}=1000 on broker {broker}"
    example = throttled if is_throttled else "orders:0, which broker 11 leads"
    assert Replication(description, ()).lag_of(13).partition(": ")[0] == f"2 in all, such as {example}"


def test_a_lag_names_a_failed_disk():
    assert "on broker 13 is offline" in Replication(described([[11, 13]], failed=[13]), ()).lag_of(13)
