"""Groups and their coordinators: time, moves, limits, and members that do everything in any order."""

import random
from math import inf
from typing import Any

import pytest

from yakt.ids import Uuid
from yakt.kafka.error_codes import ErrorCode as E
from yakt.lab.broker.consumer_group import Topic
from yakt.lab.broker.coordinator import Committed, Coordinators
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import Group, GroupRules, GroupState, Joiner
from yakt.lab.broker.messages import groups as wire

SESSION_S, REBALANCE_S = 10, 30


def join(
    group: Group, now: float, new_id: str, member_id: str = "", instance: str | None = None, version: int = 3,
    protocols: str = "r", **rules: int,
) -> list[wire.JoinGroupResponse]:  # fmt: skip
    """The list gets the response."""
    offered = tuple(wire.JoinGroupRequestProtocol(name) for name in protocols)
    request = wire.JoinGroupRequest("g", SESSION_S * 1000, REBALANCE_S * 1000, member_id, instance, "consumer", offered)
    responses: list[wire.JoinGroupResponse] = []
    group.join(now, request, Joiner("c", "/h", version, new_id), responses.append, GroupRules(**rules))
    return responses


def sync(group: Group, now: float, member_id: str, generation: int) -> list[wire.SyncGroupResponse]:
    given = tuple(wire.SyncGroupRequestAssignment(one, b"%d" % generation) for one in group.members)
    responses: list[wire.SyncGroupResponse] = []
    group.sync(now, wire.SyncGroupRequest("g", generation, member_id, assignments=given), responses.append)
    return responses


def test_a_member_that_only_sends_heartbeats_is_left_out_of_the_rebalance() -> None:
    group = Group()
    join(group, 0, "a")
    sync(group, 0, "a", 1)
    waiting = join(group, 1, "b")
    for now in range(2, 1 + REBALANCE_S):
        assert group.heartbeat(now, wire.HeartbeatRequest("g", 1, "a")) is E.REBALANCE_IN_PROGRESS
        group.expire(now)
    assert (waiting, group.deadline) == ([], 1 + REBALANCE_S)
    group.expire(1 + REBALANCE_S)
    assert (waiting[0].leader, list(group.members)) == ("b", ["b"])


def test_the_protocol_is_the_one_that_most_members_prefer() -> None:
    group = Group()
    join(group, 0, "a", protocols="xrs")
    join(group, 0, "b", protocols="sr")
    join(group, 0, "c", protocols="xsr")
    assert join(group, 0, "", "a", protocols="xrs")[0].protocol_name == "s"


def test_a_group_has_a_limit_of_members() -> None:
    group = Group()
    join(group, 0, "a")
    assert join(group, 0, "b", version=9)[0].error_code == E.MEMBER_ID_REQUIRED
    with pytest.raises(RequestError, match="GROUP_MAX_SIZE_REACHED"):
        join(group, 0, "c", members_max=2)


def test_a_new_group_waits_for_more_members_as_long_as_they_come() -> None:
    group = Group()
    first = join(group, 0, "a", delay_ms=3000)
    join(group, 2, "b", delay_ms=3000)
    assert (first, group.deadline) == ([], 5)
    group.expire(5)
    assert (first[0].generation_id, len(first[0].members)) == (1, 2)


def test_time_stands_still_without_a_coordinator() -> None:
    coordinators = Coordinators()
    coordinators.place(0, [11])
    with coordinators.changing("g") as stored:
        join(stored.group, 0, "a")
        waiting = join(stored.group, 0, "b")
    coordinators.place(1, [None])
    assert waiting[0].error_code == E.NOT_COORDINATOR
    coordinators.expire(1000)
    coordinators.place(1000, [12])
    coordinators.expire(1000)
    assert (list(stored.group.members), coordinators.deadline) == (["a", "b"], 1000 + SESSION_S)
    with pytest.raises(RequestError, match="NOT_COORDINATOR"):
        coordinators.find(11, "g")
    coordinators.expire(1000 + SESSION_S)
    assert stored.group.state is GroupState.EMPTY


def test_memory_is_counted_and_given_back() -> None:
    coordinators, topic_id = Coordinators(memory=5000), Uuid(b"t" * 16)
    coordinators.take_topics({topic_id: Topic("t", 1)})
    with coordinators.changing("g") as stored:
        stored.commit((topic_id, 0), Committed(1, 0, "x" * 4000))
    assert coordinators.is_full
    coordinators.take_topics({topic_id: None})
    assert (coordinators.is_full, stored.offsets) == (False, {})
    coordinators.delete(stored)
    assert coordinators.used == 0


@pytest.mark.slow_variants(quick=4)
@pytest.mark.parametrize("seed", range(60))
def test_every_request_is_answered_once_and_a_generation_is_the_same_for_all(seed: int) -> None:
    chance, group, now = random.Random(seed), Group(), 0.0
    answers: list[list[Any]] = []
    syncs: list[tuple[int, list[wire.SyncGroupResponse]]] = []
    ids = ["unknown"]
    for step in range(400):
        now += chance.choice((0, 0, 0.1, 1, 4))
        while group.deadline <= now:
            due = group.deadline
            group.expire(due)
            assert group.deadline > due
        member_id = chance.choice([*group.members, *group.members, *ids[-2:]])
        member = group.members.get(member_id)
        instance, generation = member and member.instance_id, group.generation - (chance.random() < 0.1)
        options = {"version": chance.choice((3, 3, 9)), "protocols": chance.choice(("r", "r", "rs", "sr", "s"))}
        try:
            match chance.choice(("new", "join", "join", "join", "sync", "sync", "heartbeat", "leave", "move")):
                case "new":
                    ids.append(f"m{step}")
                    answers.append(join(group, now, ids[-1], "", chance.choice((None, None, "i", "j")), **options))
                case "join":
                    answers.append(join(group, now, "", member_id, chance.choice((instance, None)), **options))
                case "sync":
                    answers.append(sync(group, now, member_id, generation))
                    syncs.append((generation, answers[-1]))
                case "heartbeat":
                    group.heartbeat(now, wire.HeartbeatRequest("g", generation, member_id, instance))
                case "leave":
                    group.leave(now, member_id, instance)
                case "move" if step % 3 == 0:
                    group.change_coordinator(now)
        except RequestError:
            pass
        assert (group.state is GroupState.EMPTY) == (not group.members)
        instances = [one.instance_id for one in group.members.values() if one.instance_id]
        assert len(instances) == len(set(instances))
        if group.state in (GroupState.COMPLETING, GroupState.STABLE):
            assert group.leader in group.members
            assert all(group.protocol in one.protocols for one in group.members.values())
    for _ in range(1000):
        if group.deadline < inf:
            group.expire(group.deadline)
    assert (group.state, group.size) == (GroupState.EMPTY, 0)
    assert {len(responses) for responses in answers} == {1}
    joined = [one for [one] in answers if isinstance(one, wire.JoinGroupResponse) and not one.error_code]
    assert (
        len({(one.generation_id, one.protocol_name) for one in joined})
        == len({one.generation_id for one in joined})
        > 3
    )
    assert all(one.error_code or one.assignment == b"%d" % generation for generation, [one] in syncs)
