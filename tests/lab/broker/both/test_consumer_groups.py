"""Single requests of groups with `group.protocol=consumer` get the same answers from both kinds of brokers."""

from collections.abc import Iterator

import pytest

from tests.lab.broker.parties import Member, described, wait_known
from tests.lab.broker.stage import Stage
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.kafka import apis as controller_apis
from yakt.kafka.error_codes import ErrorCode as E
from yakt.kafka.messages import topics
from yakt.lab.broker import apis
from yakt.lab.broker.messages import groups, offsets

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.fixture
def wire(stage: Stage, topic: str) -> Iterator[Wire]:
    """The coordinator of the group that has the topic's name."""
    with stage.coordinator(topic) as coordinator:
        wait_known(coordinator, topic, 1)
        yield coordinator


def grow(wire: Wire, topic: str, partitions: int) -> None:
    request = topics.CreatePartitionsRequest((topics.CreatePartitionsTopic(topic, partitions, None),), 100_000)
    assert wire.ask(controller_apis.CREATE_PARTITIONS, request).results[0].error_code == 0
    wait_known(wire, topic, partitions)


def test_a_partition_moves_only_after_its_owner_has_given_it_up(wire: Wire, topic: str) -> None:
    grow(wire, topic, 2)
    a, b = Member(wire, topic, "a"), Member(wire, topic, "b")
    assert (a.join(topic), a.epoch, len(a.owned), a.response.heartbeat_interval_ms) == (0, 2, 2, 500)
    both = a.assignment
    assert (a.beat(topic_partitions=both), a.response.assignment) == (0, None)
    assert (b.join(topic), b.epoch, b.response.assignment) == (0, 3, groups.Assignment())
    assert (a.beat(), a.epoch, len(a.owned), described(wire, topic).group_state) == (0, 2, 1, "Reconciling")
    assert (a.beat(topic_partitions=both), a.epoch, b.beat(), b.owned) == (0, 2, 0, set())
    assert (a.beat(topic_partitions=a.assignment), a.epoch, b.beat(), len(a.owned | b.owned)) == (0, 3, 0, 2)
    group = described(wire, topic)
    assert (group.group_state, group.group_epoch, group.assignment_epoch, group.assignor_name) == (
        "Stable",
        3,
        3,
        "uniform",
    )
    first = min(group.members, key=lambda one: one.member_id)
    assert (first.client_host, first.subscribed_topic_names, first.member_type) == ("/127.0.0.1", (topic,), 1)
    assert (first.subscribed_topic_regex, first.assignment) == ("", first.target_assignment)
    assert first.assignment.topic_partitions[0].topic_name == topic

    assert a.beat(member_epoch=2, topic_partitions=both) == a.beat(member_epoch=2) == E.FENCED_MEMBER_EPOCH
    assert a.beat(member_epoch=4) == E.FENCED_MEMBER_EPOCH
    assert (a.beat(member_epoch=2, topic_partitions=a.assignment), a.epoch) == (0, 3)  # it has missed a response
    keeps, takes = sorted((a, b), key=lambda one: min(one.owned))
    assert (keeps.join(topic), keeps.epoch, len(keeps.owned)) == (0, 3, 1)
    assert (takes.beat(member_epoch=-1), takes.epoch, described(wire, topic).group_state) == (0, -1, "Assigning")
    assert takes.beat(member_epoch=3) == E.UNKNOWN_MEMBER_ID
    keeps.settle(2)


def test_commits_carry_the_epoch_of_the_member(wire: Wire, topic: str) -> None:
    def fetch(member_id: str | None, epoch: int) -> int:
        request = offsets.OffsetFetchRequest(groups=(offsets.OffsetFetchRequestGroup(topic, member_id, epoch),))
        return wire.ask(apis.OFFSET_FETCH, request, 9).groups[0].error_code

    a = Member(wire, topic, "a")
    a.join(topic)
    Member(wire, topic, "b").join("another")
    assert (a.beat(), a.epoch) == (0, 3)
    commits = [
        wire.commit(topic, topic, 1, *who) for who in (("a", 3), ("a", 2), ("a", 1), ("a", 4), ("b", 2), ("", -1))
    ]
    assert commits == [0, 0, *[E.STALE_MEMBER_EPOCH] * 3, E.UNKNOWN_MEMBER_ID]
    assert [fetch("a", 3), fetch(None, -1), fetch("a", 2), fetch("x", 3)] == [0, 0, 113, 25]
    partitions = (offsets.OffsetDeleteRequestPartition(0),)
    forget = offsets.OffsetDeleteRequest(topic, (offsets.OffsetDeleteRequestTopic(topic, partitions),))
    assert wire.ask(apis.OFFSET_DELETE, forget).topics[0].partitions[0].error_code == E.GROUP_SUBSCRIBED_TO_TOPIC


def test_a_static_member_keeps_its_partitions_through_a_pause(wire: Wire, topic: str) -> None:
    old, new = Member(wire, topic, "old", "i"), Member(wire, topic, "new", "i")
    assert (old.join(topic), new.join(topic)) == (0, E.UNRELEASED_INSTANCE_ID)
    assert (old.beat(member_epoch=-2), old.epoch) == (0, -2)
    assert (new.join(topic), new.epoch, new.owned) == (0, 2, old.owned)
    assert old.beat(member_epoch=2) == E.FENCED_INSTANCE_ID
    left = wire.ask(apis.LEAVE_GROUP, groups.LeaveGroupRequest(topic, members=(groups.MemberIdentity("", "i"),)))
    assert (left.members[0].error_code, described(wire, topic).group_state) == (0, "Empty")


def test_a_member_that_does_not_give_up_a_partition_is_removed(wire: Wire, topic: str) -> None:
    grow(wire, topic, 2)
    slow, other = Member(wire, topic, "slow"), Member(wire, topic, "other")
    slow.join(topic, rebalance_timeout_ms=100)
    other.join(topic, server_assignor="range")
    eventually(lambda: slow.beat() == E.UNKNOWN_MEMBER_ID)
    other.settle(2)
    assert described(wire, topic).assignor_name == "range"


def test_the_target_follows_the_topics_that_a_pattern_matches_as_a_whole(stage: Stage, wire: Wire, topic: str) -> None:
    member = Member(wire, topic, "m")
    stage.create_topics([f"{topic}.x"])
    assert member.join(subscribed_topic_regex=f"{topic}(-[0-9]+)?") == 0
    member.settle(1)
    grow(wire, topic, 3)
    member.settle(3)
    stage.ask(f"TOPIC DELETE {topic}")
    member.settle(0)


def test_only_an_empty_group_changes_its_protocol(wire: Wire, topic: str) -> None:
    def listed() -> tuple[str, str]:
        found = wire.ask(apis.LIST_GROUPS, groups.ListGroupsRequest()).groups
        return next((one.group_type.lower(), one.protocol_type) for one in found if one.group_id == topic)

    member = Member(wire, topic, "m")
    assert (member.beat(member_epoch=1), described(wire, topic).error_code) == (E.GROUP_ID_NOT_FOUND,) * 2
    assert wire.commit(topic, topic, 7) == 0
    assert (described(wire, topic).error_code, listed()) == (E.GROUP_ID_NOT_FOUND, ("classic", ""))
    assert (member.join(topic), listed()) == (0, ("consumer", "consumer"))
    assert (wire.group(topic).error_code, wire.group(topic, 5).group_state) == (E.GROUP_ID_NOT_FOUND, "Dead")
    assert wire.ask(apis.DELETE_GROUPS, groups.DeleteGroupsRequest((topic,))).results[0].error_code == E.NON_EMPTY_GROUP
    member.beat(member_epoch=-1)
    join = groups.JoinGroupRequest(topic, 60_000, 60_000, "", None, "other", (groups.JoinGroupRequestProtocol("p"),))
    joined = wire.ask(apis.JOIN_GROUP, join, 3)
    wire.ask(apis.SYNC_GROUP, groups.SyncGroupRequest(topic, joined.generation_id, joined.member_id), 3)
    assert (joined.error_code, listed()) == (0, ("classic", "other"))
    assert (member.join(topic), wire.committed(topic, topic)) == (E.GROUP_ID_NOT_FOUND, (0, 7))


def test_what_a_heartbeat_refuses(wire: Wire, topic: str) -> None:
    member, nameless = Member(wire, topic, "m"), Member(wire, topic, "")
    for wrong in (
        {"rebalance_timeout_ms": -1}, {"topic_partitions": None}, {"subscribed_topic_names": None}, {"rack_id": ""},
        {"instance_id": ""}, {"member_epoch": -2}, {"member_epoch": -3},
    ):  # fmt: skip
        assert member.join(topic, **wrong) == E.INVALID_REQUEST, wrong
    assert member.join(topic, server_assignor="sticky") == E.UNSUPPORTED_ASSIGNOR
    for pattern in ("(", "a**", "[a", r"(a)\1", "(?=a)", "a{2,1}"):
        assert member.join(subscribed_topic_regex=pattern) == E.INVALID_REGULAR_EXPRESSION, pattern
    assert (nameless.join(topic), nameless.join(topic, version=0)) == (E.INVALID_REQUEST, 0)
    assert nameless.response.member_id
    assert described(wire, "").error_code == E.INVALID_GROUP_ID
