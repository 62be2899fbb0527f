"""`apply` gives no leadership to a replica that still lacks records that were written with acks=1."""

import pytest
import trio

from tests.ops.brokers.tails import Tail, UnevenTail
from tests.ops.reassign.executor.model_cluster import DOWN, apply, apply_for, later
from yakt.errors import RefusedError
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.admin import Config, Failure, Resource

LOGS = ("logs", 0)


@pytest.mark.slow_variants
@pytest.mark.parametrize("target", [[2, 1], [2], [2, 3]])
async def test_an_election_and_the_removal_of_the_leader_wait_for_the_follower(kafka, path, target):
    kafka.create("logs", [1, 2])
    tail = kafka.tails[LOGS] = Tail(2, backlog=3000, copy_rate=100)
    kafka.plan(path, {LOGS: target})
    run = await apply(kafka, path)
    assert (run.status, kafka.topics["logs"][0].leader, tail.lost, len(run.of("waiting"))) == (0, 2, 0, 1)


async def test_a_demoted_broker_keeps_a_partition_until_the_preferred_leader_has_caught_up(kafka, path):
    kafka.create("logs", [2, 1])
    kafka.change(*LOGS, leader=1)
    tail = kafka.tails[LOGS] = Tail(2, backlog=2500, copy_rate=100, stalled_s=25)
    kafka.plan(path, {}, demote=(1,))
    run = await apply(kafka, path)
    assert (run.status, "has not caught up: run apply again" in run.of("demoted")[0]["msg"]) == (5, True)
    assert ((await apply(kafka, path)).status, tail.lost) == (0, 0)


async def test_moves_that_are_held_back_neither_block_others_nor_keep_a_throttle(kafka, path):
    kafka.create("logs", *[[1, 2]] * 6)
    kafka.create("other", [1, 2])
    kafka.tails = {("logs", number): Tail(2, backlog=5) for number in range(6)}
    kafka.plan(path, dict.fromkeys([*kafka.tails, ("other", 0)], (3, 2)))
    run = await apply_for(60, kafka, path)
    assert (kafka.started, run.reasons("waiting").keys()) == ([(("other", 0), False)], kafka.tails.keys())
    assert Resource.topic("logs") not in kafka.settings()


async def test_a_leader_that_does_not_answer_is_replaced_with_a_warning(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.refusals["offsets", 1] = DOWN
    kafka.plan(path, {LOGS: [2, 1]}, demote=(1,))
    run = await apply(kafka, path)
    assert (run.status, "cannot be compared" in run.of("warning")[0]["msg"]) == (0, True)
    assert 10 < trio.current_time() < 15


@pytest.mark.parametrize("code", [ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ErrorCode.TOPIC_AUTHORIZATION_FAILED])
@pytest.mark.parametrize("target", [[2, 1], [3, 2], None], ids=["election", "move", "demotion"])
async def test_no_leader_changes_until_the_user_may_compare_the_logs(kafka, path, target, code):
    kafka.create("logs", [1, 2] if target else [2, 1])
    kafka.change(*LOGS, leader=1)
    tail = kafka.tails[LOGS] = Tail(2, backlog=3000, copy_rate=100)
    kafka.refusals["offsets", 1] = Failure(code)
    kafka.plan(path, {LOGS: target} if target else {}, demote=() if target else (1,))

    with pytest.raises(RefusedError, match="ClusterAction on the cluster"):
        await apply(kafka, path)
    assert (kafka.topics["logs"][0].leader, tail.lost) == (1, 0)
    assert not kafka.moving
    assert not kafka.settings()

    kafka.refusals.clear()
    await trio.sleep(30)  # The follower has caught up by then, so a demotion succeeds too.
    assert ((await apply(kafka, path)).status, tail.lost) == (0, 0)
    assert kafka.topics["logs"][0].leader != 1


async def test_a_move_that_keeps_its_leader_needs_no_permission_to_compare_the_logs(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.refusals = {("offsets", broker): Failure(ErrorCode.CLUSTER_AUTHORIZATION_FAILED) for broker in (1, 2, 3)}
    kafka.plan(path, {LOGS: [1, 3]})
    assert (await apply(kafka, path)).status == 0


async def test_a_move_under_min_isr_is_not_silently_left_unwatched_if_the_permission_ends(kafka, path, nursery):
    kafka.create("logs", [1], size=20_000)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: [2]})
    later(nursery, 2, lambda: kafka.refusals.update({("offsets", 1): Failure(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)}))
    with pytest.raises(RefusedError, match="ClusterAction on the cluster"):
        await apply(kafka, path)


async def test_a_follower_that_was_behind_is_not_elected_when_it_stops_answering(kafka, path, nursery):
    kafka.create("logs", [1, 2])
    tail = kafka.tails[LOGS] = Tail(2, backlog=3000)
    later(nursery, 5, lambda: kafka.refusals.update({("offsets", 2): DOWN}))
    kafka.plan(path, {LOGS: [2, 1]})
    run = await apply(kafka, path)
    assert (run.status, len(run.of("unelected")), tail.lost) == (5, 1, 0)


@pytest.mark.slow_variants
@pytest.mark.parametrize("target", [[2, 1], [2], None], ids=["election", "move", "demotion"])
async def test_a_steady_lag_of_unevenly_written_partitions_is_only_warned_of(kafka, path, target):
    kafka.create("logs", *[[1, 2] if target else [2, 1]] * 30)
    for number in range(30):
        kafka.change("logs", number, leader=1)
        kafka.tails["logs", number] = UnevenTail(2, number, gap_s=1, behind_s=lambda _: 25)
    kafka.plan(path, dict.fromkeys(kafka.tails, target) if target else {}, demote=() if target else (1,))
    run = await apply(kafka, path)
    assert (run.status, "does not keep up" in run.of("warning")[0]["msg"]) == (0, True)


@pytest.mark.slow_variants
@pytest.mark.parametrize(("backlog", "status"), [(200, 0), (2000, 5)])
async def test_an_election_waits_some_minutes_for_a_follower_that_is_copying(kafka, path, backlog, status):
    kafka.create("logs", [1, 2])
    tail = kafka.tails[LOGS] = Tail(2, backlog=backlog, copy_rate=1)
    kafka.plan(path, {LOGS: [2, 1]})
    assert ((await apply(kafka, path)).status, tail.lost) == (status, 0)


async def test_an_overloaded_broker_can_be_drained_with_a_warning(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.tails[LOGS] = Tail(2, backlog=500, copy_rate=100, write_rate=100)
    kafka.plan(path, {LOGS: [3, 2]})
    run = await apply_for(100, kafka, path)
    assert (run.status, "does not keep up" in run.of("warning")[0]["msg"]) == (0, True)


@pytest.mark.parametrize(
    ("was", "target", "is_warned"), [([1], [2], True), ([1], [2, 1], False), ([1, 2], [3, 2], False)]
)
async def test_the_removal_of_a_leader_under_min_isr_is_warned_of(kafka, path, was, target, is_warned):
    kafka.create("logs", was)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: target})
    run = await apply(kafka, path)
    assert (run.status, "logs:0 will be under min ISR" in str(run.of("warning"))) == (0, is_warned)


@pytest.mark.parametrize(
    ("was", "tail", "is_cancelled"),
    [
        pytest.param([1], {"write_rate": 100}, True, id="acks=1 under min ISR"),
        pytest.param([1], {"backlog": 300_000}, True, id="one burst with acks=1"),
        pytest.param([1], {"backlog": 3, "write_rate": 100, "copy_rate": 100}, False, id="min ISR was lowered"),
        pytest.param([1, 3], {"write_rate": 100}, False, id="a member of the ISR pauses"),
    ],
)
async def test_a_move_is_cancelled_only_if_records_pile_up_under_min_isr(kafka, path, nursery, was, tail, is_cancelled):
    kafka.create("logs", was, size=20_000)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: [2, *was[1:]]})
    later(nursery, 2, lambda: kafka.tails.update({LOGS: Tail(2, **tail)}))
    run = await apply_for(100, kafka, path)
    assert (kafka.replicas("logs") == [was], run.status) == (is_cancelled, 5 if is_cancelled else 0)
    assert ("it would delete the records" in str(run.of("skipped"))) == is_cancelled
    assert ("only while none of its partitions is offline" in str(run.of("skipped"))) == is_cancelled


@pytest.mark.parametrize("is_lowered", [True, False], ids=["YAKt's controllers", "Kafka's controllers"])
async def test_a_single_replica_is_moved_if_the_controller_lowers_the_inherited_min_isr(
    kafka, path, nursery, is_lowered
):
    describe_configs = kafka.describe_configs

    async def with_min_isr(resources, keys):
        found = await describe_configs(resources, keys)
        if "min.insync.replicas" in keys and Resource.topic("logs") in found:
            is_own = is_lowered and LOGS in kafka.moving
            found[Resource.topic("logs")]["min.insync.replicas"] = Config("1" if is_own else "2", is_own)
        return found

    kafka.describe_configs = with_min_isr
    kafka.create("logs", [1], size=20_000)
    kafka.plan(path, {LOGS: [2]})
    later(nursery, 2, lambda: kafka.tails.update({LOGS: Tail(2, write_rate=100)}))
    run = await apply_for(100, kafka, path)
    assert (run.status, kafka.replicas("logs")) == ((0, [[2]]) if is_lowered else (5, [[1]]))
    assert ("under min ISR" in str(run.of("warning"))) != is_lowered


async def test_the_last_writes_with_acks_all_before_a_follower_failed_cancel_no_move(kafka, path, nursery):
    def fail_follower():
        kafka.tails[LOGS] = Tail(2, backlog=3)
        kafka.kill(3)

    kafka.create("logs", [1, 3], size=20_000)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: [2, 4]})
    later(nursery, 2, fail_follower)
    run = await apply_for(200, kafka, path)
    assert (kafka.replicas("logs"), run.of("skipped")) == ([[2, 4]], [])
    assert "may delete up to 1000 uncommitted records" in str(run.of("warning"))


async def test_a_restarted_leader_that_withholds_its_high_watermark_is_not_removed(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.tails[LOGS] = Tail(2, backlog=3000)
    kafka.refusals["watermarks", 1] = Failure(ErrorCode.OFFSET_NOT_AVAILABLE, "")
    kafka.plan(path, {LOGS: [3, 2]})
    run = await apply_for(60, kafka, path)
    assert kafka.started == []
    assert "that are not committed" in run.reasons("waiting")[LOGS]


@pytest.mark.parametrize(("was", "backlog"), [([1], 300_000), ([1], 1), ([1, 3], 300_000)])
async def test_records_that_were_written_while_apply_was_interrupted_cancel_the_move(kafka, path, was, backlog):
    kafka.create("logs", was, size=20_000)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: [2, 4][: len(was)]})
    await apply_for(2, kafka, path)
    kafka.kill(3)
    await trio.sleep(2)
    tail = kafka.tails[LOGS] = Tail(2, backlog=backlog)
    run = await apply_for(200, kafka, path)
    assert (run.status, kafka.replicas("logs"), tail.lost) == (5, [was], 0)
    assert "it would delete the records" in run.reasons("skipped")[LOGS]


@pytest.mark.parametrize(
    ("code", "lasts_s", "warning"),
    [
        (ErrorCode.REQUEST_TIMED_OUT, 3, "will be under min ISR"),
        (ErrorCode.REQUEST_TIMED_OUT, 1000, "cannot be read"),
        (ErrorCode.TOPIC_AUTHORIZATION_FAILED, 3, "cannot be read"),
    ],
)
@pytest.mark.parametrize("write_rate", [0, 100])
async def test_a_min_isr_that_cannot_be_read_is_not_taken_for_1(
    kafka, path, nursery, code, lasts_s, warning, write_rate
):
    describe_configs = kafka.describe_configs

    async def failing(resources, keys):
        found = await describe_configs(resources, keys)
        fails = "min.insync.replicas" in keys and trio.current_time() < lasts_s
        return dict.fromkeys(found, Failure(code)) if fails else found

    kafka.describe_configs = failing
    kafka.create("logs", [1], size=40_000)
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {LOGS: [2]})
    later(nursery, 15, lambda: kafka.tails.update({LOGS: Tail(2, write_rate=write_rate)}))
    run = await apply_for(200, kafka, path)
    assert [warning in row["msg"] for row in run.of("warning")] == [True]
    assert (run.status, kafka.replicas("logs")) == ((5, [[1]]) if write_rate else (0, [[2]]))


@pytest.mark.parametrize("refusals", [{}, {("offsets", 1): DOWN}], ids=["the leader answers", "it falls silent"])
async def test_a_move_whose_records_are_never_committed_is_skipped(kafka, path, nursery, refusals):
    kafka.create("logs", [1, 2])
    kafka.tails[LOGS] = Tail(2, backlog=1)
    kafka.kill(2)
    kafka.plan(path, {LOGS: [3, 4]})
    later(nursery, 20, lambda: kafka.refusals.update(refusals))
    run = await apply_for(200, kafka, path)
    assert (run.status, kafka.started) == (5, [])
    assert "try again once that is resolved" in run.reasons("skipped")[LOGS]

    kafka.tails.clear()
    kafka.refusals.clear()
    assert (await apply_for(200, kafka, path)).status == 0


@pytest.mark.slow
async def test_a_move_waits_for_as_long_as_the_high_watermark_advances(kafka, path):
    kafka.create("logs", [1, 2])
    tail = kafka.tails[LOGS] = Tail(2, backlog=4000, copy_rate=10)
    kafka.plan(path, {LOGS: [2, 3]})
    assert ((await apply(kafka, path)).status, tail.lost) == (0, 0)
