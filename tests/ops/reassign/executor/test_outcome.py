"""Plans are made and applied while brokers are down, and succeed only if their goal is reached."""

import pytest

from tests.ops.reassign.executor.model_cluster import apply, apply_for, plan_for, undo
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.admin import Failure, Resource


@pytest.mark.parametrize("goal", ["drain", "demote"])
async def test_a_dead_follower_does_not_block_a_move(kafka, path, goal):
    kafka.create("logs", [2, 1, 3], [2, 3, 1])
    kafka.kill(3)
    await plan_for(kafka, path, **{goal: {2}})
    assert (await apply_for(60, kafka, path)).status == 0
    assert all(one.leader == one.replicas[0] != 2 for one in kafka.topics["logs"])


@pytest.mark.slow_variants
@pytest.mark.parametrize("advice", ["start that broker", "create a plan that drains it too"])
async def test_a_move_that_an_older_controller_keeps_open_frees_its_place_and_its_throttle(kafka, path, advice):
    kafka.needs_full_isr = True
    kafka.create("logs", *[[2, 1, 3]] * 3)
    kafka.kill(3)
    await plan_for(kafka, path, drain={2})
    run = await apply_for(100, kafka, path, per_broker=1)
    assert [advice in row["reason"] for row in run.of("waiting")] == [True] * 3
    assert (run.of("progress")[-1]["moving"], kafka.configs[Resource.topic("logs")]) == (3, {})
    if advice == "start that broker":
        kafka.revive(3)
    else:
        assert (await undo(kafka, path)).status == 0
        await plan_for(kafka, path, drain={2, 3})
    assert (await apply_for(100, kafka, path)).status == 0


async def test_a_lower_replication_factor_keeps_the_live_replica(kafka, path):
    kafka.create("logs", [3, 1])
    kafka.kill(3)
    await plan_for(kafka, path, replication=1)
    assert ((await apply_for(60, kafka, path)).status, kafka.replicas("logs")) == (0, [[1]])


@pytest.mark.parametrize(("isr", "leader"), [((1, 2, 3), 2), ((1, 3), 3)])
async def test_a_demoted_broker_stops_leading_where_it_is_not_the_preferred_leader(kafka, path, isr, leader):
    kafka.create("logs", [2, 1, 3])
    kafka.change("logs", 0, leader=1, isr=isr)
    assert len((await plan_for(kafka, path, demote={1})).entries) == 1
    run = await apply(kafka, path)
    assert (run.status, run.of("demoted")[0]["leads"], kafka.topics["logs"][0].leader) == (0, 0, leader)


async def test_a_demoted_broker_that_leads_a_newer_topic_is_no_success_until_another_plan(kafka, path):
    await plan_for(kafka, path, demote={1})
    kafka.create("new", [1, 2])
    run = await apply(kafka, path)
    assert run.status == 5
    assert "new:0, which another replica could lead: create another plan" in run.of("demoted")[0]["msg"]
    await plan_for(kafka, path, demote={1})
    assert (await apply(kafka, path)).status == 0


async def test_a_demotion_ignores_other_topics_and_names_partitions_without_a_choice(kafka, path):
    kafka.create("logs", [1], [1, 3])
    kafka.create("other", [1, 2])
    kafka.kill(3)
    await plan_for(kafka, path, demote={1}, topics=("l*",))
    run = await apply(kafka, path)
    assert (run.status, run.of("demoted")[0]["leads"], kafka.replicas("logs")) == (0, 2, [[1], [1, 3]])


async def test_a_drained_voter_may_be_stopped_only_after_it_has_left_the_quorum(kafka, path):
    async def drained():
        [row] = (await apply(kafka, path)).of("drained")
        return row.get("voter"), "can be stopped" in row["msg"]

    await plan_for(kafka, path, drain={1})
    kafka.voters = [1, 2, 3]
    assert await drained() == (True, False)
    kafka.voters = [2, 3]
    assert await drained() == (None, True)
    kafka.voters = []  # ZooKeeper
    assert await drained() == (None, True)
    kafka.refusals["quorum"] = Failure(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    assert await drained() == (None, False)


async def test_a_preferred_leader_that_the_controller_has_demoted_is_not_awaited(kafka, path):
    kafka.demoted = {3}
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [3, 1]})
    run = await apply_for(10, kafka, path)
    assert (run.status, run.of("unelected"), kafka.topics["logs"][0].leader) == (0, [], 1)


@pytest.mark.parametrize("replicas", [[1, 2], [1, 2, 3]])
async def test_a_plan_to_demote_names_a_successor_that_the_controller_has_demoted(kafka, path, replicas):
    kafka.demoted = {2}
    kafka.create("logs", replicas)
    kafka.plan(path, {("logs", 0): [*replicas[1:], 1]}, demote=(1,))
    run = await apply(kafka, path)
    if len(replicas) == 3:
        assert (run.status, "another plan with --demote 1,2" in run.of("demoted")[0]["msg"]) == (5, True)
        await plan_for(kafka, path, demote={1, 2})
        run = await apply(kafka, path)
    assert (run.status, kafka.topics["logs"][0].leader) == (0, 3 if len(replicas) == 3 else 1)
