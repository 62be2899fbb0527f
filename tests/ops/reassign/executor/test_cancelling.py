"""`cancel` undoes what is running, and nothing else."""

import itertools

import pytest

from tests.ops.reassign.executor.model_cluster import Killed, ModelCluster, Mortal, apply_for, recorded, undo
from yakt.errors import YaktError


async def half_applied(kafka, path):
    kafka.create("small", [5], size=0)
    kafka.create("logs", [1, 2, 3], [1, 2, 3], size=10**9)
    kafka.plan(path, {("small", 0): [6], ("logs", 0): [4, 3, 2], ("logs", 1): [4, 3, 2]})
    await apply_for(1, kafka, path, per_broker=1)
    assert list(kafka.moving) == [("logs", 0)]


async def test_running_moves_end_in_their_old_order_and_finished_ones_stay(kafka, path):
    await half_applied(kafka, path)
    run = await undo(kafka, path)
    assert (run.status, run.of("ok")) == (0, [{"cancelled": 1, "done": 1, "skipped": 0}])
    assert (kafka.replicas("logs"), kafka.replicas("small")) == ([[1, 2, 3]] * 2, [[6]])
    assert (kafka.settings(), recorded(path)) == ({}, None)


@pytest.mark.slow
async def test_a_cancel_that_is_killed_at_any_point_is_completed_by_the_next(kafka, path):
    for points in itertools.count():
        kafka = ModelCluster()
        path.unlink(missing_ok=True)
        await half_applied(kafka, path)
        try:
            await undo(Mortal(kafka, points), path)
            break
        except Killed:
            assert (await undo(kafka, path)).status == 0
            assert (kafka.replicas("logs"), kafka.settings(), recorded(path)) == ([[1, 2, 3]] * 2, {}, None)
    assert points > 20


async def test_the_moves_and_reorderings_of_others_are_left_alone(kafka, path):
    await half_applied(kafka, path)
    kafka.change("logs", 1, replicas=(2, 1, 3))
    kafka.create("other", [1], size=10**9)
    kafka.begin_move(("other", 0), (2,))
    assert (await undo(kafka, path)).status == 0
    assert (kafka.replicas("logs"), list(kafka.moving)) == ([[1, 2, 3], [2, 1, 3]], [("other", 0)])


async def test_a_move_is_not_cancelled_while_only_a_new_replica_is_in_sync(kafka, path):
    await half_applied(kafka, path)
    kafka.change("logs", 0, isr=(4,))
    throttled, run = kafka.settings(), await undo(kafka, path)
    assert "would lose records" in run.reasons("skipped")["logs", 0]
    assert (run.status, list(kafka.moving), kafka.settings()) == (5, [("logs", 0)], throttled)
    kafka.change("logs", 0, isr=(4, 1))
    assert ((await undo(kafka, path)).status, kafka.settings()) == (0, {})


async def test_an_order_that_kafka_refuses_to_restore_is_reported(kafka, path):
    await half_applied(kafka, path)
    kafka.cordoned = {1}
    run = await undo(kafka, path)
    assert "the order was not restored: INVALID_REPLICA_ASSIGNMENT" in run.reasons("skipped")["logs", 0]
    assert (run.status, kafka.moving, kafka.settings()) == (5, {}, {})


async def test_the_plan_of_another_cluster_is_refused_and_keeps_its_record(kafka, path):
    await half_applied(kafka, path)
    with pytest.raises(YaktError, match="the plan is for cluster model"):
        await undo(ModelCluster("other"), path)
    assert recorded(path)


async def test_a_plan_that_never_ran_does_not_undo_a_demotion(kafka, path):
    kafka.create("logs", [4, 1, 2])
    kafka.plan(path, {("logs", 0): [1, 2, 5]})
    kafka.begin_move(("logs", 0), (1, 2, 4))
    assert ((await undo(kafka, path)).status, kafka.replicas("logs")) == (0, [[1, 2, 4]])


async def test_a_move_is_not_cancelled_just_after_its_last_old_replica_has_died(kafka, path):
    kafka.create("logs", [1], size=10**9)
    kafka.plan(path, {("logs", 0): [2, 3]})
    await apply_for(3, kafka, path)
    kafka.change("logs", 0, isr=(1, 2))
    kafka.lag_s = 0.5
    kafka.kill(1)
    assert "would lose records" in (await undo(kafka, path)).reasons("skipped")["logs", 0]


async def test_apply_restores_the_order_that_an_interrupted_cancel_has_left(kafka, path):
    await half_applied(kafka, path)
    await kafka.alter_reassignments({("logs", 0): None})
    kafka.kill(4)
    await apply_for(5, kafka, path)
    assert kafka.replicas("logs") == [[1, 2, 3]] * 2
