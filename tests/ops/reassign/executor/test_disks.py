"""No move fills a disk, and the advice about disks works. Copies run at 1,000 bytes a second."""

import argparse
import json
from contextlib import closing

import pytest
import trio

from tests.ops.reassign.executor.model_cluster import (
    DOWN,
    Lines,
    apply,
    apply_for,
    later,
    plan_for,
    recorded,
    undo,
)
from yakt.errors import YaktError
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.admin import Failure
from yakt.ops.reassign import apply_command, plan_file
from yakt.ops.reassign.model import Plan

K = 1000


def move_to_broker_2(kafka, path, *sizes):
    """Plan to move one topic of each size, each from a leader of its own."""
    for number, size in enumerate(sizes):
        kafka.create(f"t{number}", [3 + number, 1], size=size)
    kafka.plan(path, {(f"t{number}", 0): [2, 1] for number in range(len(sizes))})


async def test_a_replica_goes_to_the_disk_with_the_most_room_not_the_fewest_logs(kafka, path):
    full, empty = kafka.mount(2, 100 * K, 100 * K)
    full.other = 70 * K
    move_to_broker_2(kafka, path, 40 * K)
    assert ((await apply(kafka, path)).status, empty.logs) == (0, {("t0", 0)})


@pytest.mark.parametrize(
    ("totals", "sizes"), [((100, 100), (60, 60)), ((100, 100), (40, 40, 90)), ((100, 70), (60, 45, 45))]
)
async def test_copies_leave_room_for_running_and_later_ones(kafka, path, totals, sizes):
    disks = kafka.mount(2, *(total * K for total in totals))
    move_to_broker_2(kafka, path, *(size * K for size in sizes))
    assert (await apply(kafka, path)).status == 0
    assert all(kafka.used(2, disk) <= 0.95 * disk.total for disk in disks)


async def test_the_space_of_several_disks_is_not_added_up(kafka, path):
    kafka.mount(2, 50 * K, 50 * K)
    move_to_broker_2(kafka, path, 60 * K)
    with pytest.raises(YaktError, match=r"t0:0 .* 120.0% full, and --max-disk-use is 95"):
        await apply(kafka, path)


async def test_two_directories_on_one_volume_do_not_get_its_room_twice(kafka, path):
    disks = kafka.mount(2, 100 * K, 100 * K)
    kafka.with_one_volume = {2}
    kafka.speed = 10**9
    move_to_broker_2(kafka, path, 60 * K, 60 * K)
    assert (await apply(kafka, path)).of("ok") == [{"done": 1, "skipped": 1, "remaining": 0}]
    assert not any(disk.is_failed for disk in disks)


@pytest.mark.parametrize("is_resumed", [False, True])
@pytest.mark.parametrize("is_shared", [False, True])
async def test_running_copies_are_added_up_only_on_a_shared_volume(kafka, path, nursery, is_shared, is_resumed):
    disks = kafka.mount(2, *[100 * K] * 4)
    kafka.with_one_volume = {2} if is_shared else set()
    kafka.speed = 6 * K
    move_to_broker_2(kafka, path, *[20 * K] * 4)
    later(nursery, 0.5, lambda: setattr(disks[0], "other", 40 * K))
    if is_resumed:
        await apply_for(0.4, kafka, path, per_broker=4)
    run = await apply(kafka, path, per_broker=4)
    assert not any(disk.is_failed for disk in disks)
    assert (kafka.most_into, len(run.of("skipped"))) == (4, 2 if is_shared else 0)


async def test_a_volume_is_recognized_although_its_first_figures_were_misleading(kafka, path, nursery):
    first, _ = kafka.mount(2, 100 * K, 100 * K)
    kafka.create("resident", [2], [2], size=12 * K)
    move_to_broker_2(kafka, path, 30 * K, 30 * K)
    first.other = 2 * K
    later(nursery, 0.03, lambda: kafka.with_one_volume.add(2))
    later(nursery, 5, lambda: setattr(first, "other", 20 * K))
    assert len((await apply_for(8, kafka, path)).of("skipped")) == 1


async def test_a_resumed_run_cancels_nothing_on_equal_disks_that_look_like_one_volume(kafka, path):
    for disk in kafka.mount(2, 100 * K, 100 * K):
        disk.other = 30 * K
    move_to_broker_2(kafka, path, 50 * K, 50 * K)
    for topic in "t0", "t1":
        kafka.begin_move((topic, 0), (2, 1))
    assert (await apply(kafka, path)).status == 0


async def test_running_copies_to_one_directory_are_added_up(kafka, path, nursery):
    [disk] = kafka.mount(2, 100 * K)
    kafka.speed = 12 * K
    move_to_broker_2(kafka, path, 40 * K, 40 * K)
    later(nursery, 0.5, lambda: setattr(disk, "other", 30 * K))
    assert len((await apply_for(1.6, kafka, path)).of("skipped")) == 1  # So far, either copy alone would fit.


async def test_apply_refuses_what_plan_refuses_on_a_shared_volume(kafka, path):
    kafka.mount(2, 100 * K, 100 * K)
    kafka.with_one_volume = {2}
    kafka.create("resident", [2], [2], size=20 * K)
    move_to_broker_2(kafka, path, 30 * K, 30 * K)
    with pytest.raises(YaktError, match="broker 2 lacks disk space"):
        await apply(kafka, path)


async def test_equal_disks_with_other_data_lose_no_copy_when_one_overtakes_the_other(kafka, path):
    first, second = kafka.mount(2, 100 * K, 100 * K)
    first.other, second.other = 30 * K, 35 * K
    kafka.create("resident", [2], [2], size=12 * K)
    move_to_broker_2(kafka, path, 45 * K, 45 * K)

    async def equalize_for_a_moment():
        await trio.sleep(6)
        first.other += kafka.used(2, second) - kafka.used(2, first)
        await trio.sleep(2)
        first.other = 30 * K

    async with trio.open_nursery() as nursery:
        nursery.start_soon(equalize_for_a_moment)
        assert ((await apply(kafka, path)).status, kafka.most_into) == (0, 2)


async def test_a_cancellation_that_kafka_refuses_is_reported_and_repeated(kafka, path, nursery, monkeypatch):
    [disk] = kafka.mount(2, 100 * K)
    move_to_broker_2(kafka, path, 50 * K)
    await apply_for(2, kafka, path)
    disk.other = 60 * K
    reassign = kafka._reassign
    monkeypatch.setattr(kafka, "_reassign", lambda *_: Failure(ErrorCode.POLICY_VIOLATION))
    later(nursery, 5, lambda: monkeypatch.setattr(kafka, "_reassign", reassign))
    run = await apply(kafka, path)
    assert "cannot be cancelled (POLICY_VIOLATION)" in run.reasons("waiting")["t0", 0]
    assert (run.status, disk.is_failed, kafka.replicas("t0")) == (5, False, [[3, 1]])


async def test_a_plan_knows_the_disks_of_more_brokers_than_are_asked_at_once(kafka, path):
    kafka.live = kafka.registered = set(range(1, 11))
    kafka.mount(10, 10 * K)
    kafka.create("logs", [1], size=20 * K)
    with pytest.raises(YaktError, match="broker 10 lacks disk space"):
        await plan_for(kafka, path, drain={1}, avoid=set(range(2, 10)))


async def test_a_plan_counts_a_volume_with_two_directories_once(kafka, path):
    kafka.live = kafka.with_one_volume = {1, 2}
    kafka.mount(1, 100 * K), kafka.mount(2, 100 * K, 100 * K)
    kafka.create("logs", *[[1], [2]] * 6, size=10 * K)
    assert not (await plan_for(kafka, path, balance_bytes=True)).entries
    with pytest.raises(YaktError, match="broker 2 lacks disk space"):
        await plan_for(kafka, path, drain={1})


@pytest.mark.parametrize("advice", ["free some space", "raise --max-disk-use", "create a new plan"])
@pytest.mark.parametrize("is_running", [False, True])
async def test_each_advice_for_a_lack_of_space_works(kafka, path, nursery, advice, is_running):
    [disk] = kafka.mount(2, 100 * K)
    move_to_broker_2(kafka, path, 50 * K)
    if is_running:
        later(nursery, 5, lambda: setattr(disk, "other", 47 * K))
        assert advice in (await apply(kafka, path)).reasons("skipped")["t0", 0]
    else:
        disk.other = 47 * K
        with pytest.raises(YaktError, match=advice):
            await apply(kafka, path)
    if advice == "free some space":
        disk.other = 0
    elif advice == "create a new plan":
        await plan_for(kafka, path, drain={3})
    assert (await apply(kafka, path, max_disk_use=98 if "raise" in advice else None)).status == 0
    assert 3 not in kafka.replicas("t0")[0]


def parsed(*words):
    parser = argparse.ArgumentParser()
    apply_command.add_verb(parser.add_subparsers())
    return parser.parse_args(["apply", "plan.json", "--throttle", "none", *words])


@pytest.mark.parametrize(
    ("planned", "given", "limit"), [(98, 50, 50), (50, 98, 98), (98, 95, 95), (50, None, 50), (None, 50, 50)]
)
async def test_an_option_of_apply_overrides_the_value_in_the_plan(kafka, path, monkeypatch, planned, given, limit):
    arguments = parsed(*([f"--max-disk-use={given}"] if given else []))
    assert vars(arguments).keys() & Plan._fields == {"max_disk_use"}, "test the precedence of the new option too"
    kafka.mount(2, 100 * K)
    kafka.create("logs", [1], size=(limit + 1) * K)
    kafka.plan(path, {("logs", 0): [2]}, max_disk_use=planned)
    monkeypatch.setattr(apply_command, "run_in_foreground", lambda _, work: work)
    with closing(plan_file.LockedPlan(path)) as file, pytest.raises(YaktError, match=f"--max-disk-use is {limit}"):
        await apply_command.run(arguments)(kafka, file, Lines())


async def test_the_limit_that_was_given_to_plan_is_the_default_of_apply(kafka, path):
    kafka.live = {1, 2}
    kafka.mount(2, 100 * K)
    kafka.create("logs", [1], size=97 * K)
    with pytest.raises(YaktError, match="raise --max-disk-use"):
        await plan_for(kafka, path, drain={1})
    await plan_for(kafka, path, drain={1}, max_disk_use=98)
    assert (await apply(kafka, path)).status == 0


@pytest.mark.parametrize("is_resumed", [False, True])
async def test_a_copy_that_outgrows_its_disk_is_cancelled(kafka, path, is_resumed):
    [disk] = kafka.mount(2, 100 * K)
    disk.other = 40 * K
    move_to_broker_2(kafka, path, 50 * K)
    kafka.produced["t0", 0] = 200
    if is_resumed:
        assert "will be 90% full" in (await apply_for(5, kafka, path)).of("warning")[0]["msg"]
        await trio.sleep(30)
    run = await apply(kafka, path)
    assert "cancelled, because log directory /d0 of broker 2 would pass" in run.reasons("skipped")["t0", 0]
    assert (run.status, disk.is_failed, kafka.replicas("t0")) == (5, False, [[3, 1]])
    assert (kafka.settings(), recorded(path)) == ({}, None)


async def test_only_the_copies_that_no_longer_fit_are_cancelled(kafka, path, nursery):
    [disk] = kafka.mount(2, 100 * K)
    move_to_broker_2(kafka, path, 60 * K, 20 * K)
    later(nursery, 5, lambda: setattr(disk, "other", 30 * K))
    assert list((await apply(kafka, path)).reasons("skipped")) == [("t0", 0)]


async def test_a_partition_that_has_grown_while_it_waited_is_measured_before_it_starts(kafka, path, nursery):
    kafka.mount(2, 100 * K)
    move_to_broker_2(kafka, path, 20 * K, 20 * K)
    later(nursery, 5, lambda: kafka.change("t1", 0, size=90 * K))
    run = await apply(kafka, path, per_broker=1)
    assert "lacks the disk space" in run.reasons("skipped")["t1", 0]
    assert (kafka.started, kafka.settings()) == ([(("t0", 0), False)], {})


async def test_a_move_waits_for_the_delayed_deletion_of_an_old_replica(kafka, path, nursery):
    [disk] = kafka.mount(2, 100 * K)
    kafka.create("logs", [1], [2], size=45 * K)
    kafka.change("logs", 0, size=60 * K)
    kafka.plan(path, {("logs", 0): [2], ("logs", 1): [3]})
    later(nursery, 44, lambda: setattr(disk, "other", 45 * K))
    later(nursery, 105, lambda: setattr(disk, "other", 0))
    assert (await apply(kafka, path)).status == 0


@pytest.mark.slow
async def test_neither_a_slow_copy_nor_the_move_that_waits_for_its_space_is_skipped(kafka, path):
    kafka.mount(2, 1000 * K)
    kafka.create("logs", [1], [2], size=500 * K)
    kafka.plan(path, {("logs", 0): [2], ("logs", 1): [3]})
    run = await apply(kafka, path)
    assert (run.status, run.reasons("waiting")) == (0, {("logs", 0): "broker 2 lacks the disk space for it"})


async def test_a_run_that_was_suspended_measures_again_before_it_skips_a_move(kafka, path, nursery):
    [disk] = kafka.mount(2, 100 * K)
    kafka.create("logs", [1], [2], size=45 * K)
    kafka.change("logs", 0, size=60 * K)
    kafka.plan(path, {("logs", 0): [2], ("logs", 1): [3]})

    def suspend():
        trio.lowlevel.current_clock().jump(600)
        disk.other = 0

    later(nursery, 44, lambda: setattr(disk, "other", 45 * K))
    later(nursery, 60, suspend)
    assert (await apply(kafka, path)).status == 0


async def test_a_swap_that_can_never_begin_is_refused(kafka, path):
    kafka.mount(1, 100 * K), kafka.mount(2, 100 * K)
    kafka.create("logs", [1], [2], size=60 * K)
    kafka.plan(path, {("logs", 0): [2], ("logs", 1): [1]})
    with pytest.raises(YaktError, match="lacks disk space"):
        await apply(kafka, path)


async def test_moves_away_from_a_full_disk_and_reorderings_on_it_are_never_refused(kafka, path):
    kafka.mount(1, 100 * K)[0].other = 93 * K
    kafka.create("logs", [1, 2], [2, 1])
    kafka.plan(path, {("logs", 0): [3, 2], ("logs", 1): [1, 2]})
    run = await apply(kafka, path)
    assert (run.status, run.of("warning"), run.of("waiting")) == (0, [], [])


async def test_a_copy_is_not_cancelled_if_that_would_lose_records(kafka, path):
    [disk] = kafka.mount(2, 100 * K)
    kafka.create("logs", [1], size=50 * K)
    kafka.plan(path, {("logs", 0): [2, 3]})
    await apply_for(3, kafka, path)
    kafka.change("logs", 0, isr=(3,))
    disk.other = 92 * K
    assert "cannot be cancelled" in (await apply_for(3, kafka, path)).reasons("waiting")["logs", 0]
    assert kafka.moving


async def test_a_replica_that_lands_on_another_disk_is_watched_there(kafka, path, monkeypatch):
    full, _ = kafka.mount(2, 100 * K, 100 * K)
    full.other = 70 * K
    move_to_broker_2(kafka, path, 40 * K)
    choose = kafka.choose_log_dirs
    monkeypatch.setattr(kafka, "choose_log_dirs", lambda _: choose({}))  # The broker restarts, and forgets.
    assert "/d0 of broker 2 would pass" in (await apply(kafka, path)).reasons("skipped")["t0", 0]
    assert not full.is_failed


async def test_a_move_does_not_start_unless_its_directory_is_accepted(kafka, path):
    kafka.mount(2, 100 * K, 100 * K)
    move_to_broker_2(kafka, path, K)
    kafka.refusals["choose"] = Failure(ErrorCode.LOG_DIR_NOT_FOUND)
    assert "LOG_DIR_NOT_FOUND" in (await apply(kafka, path)).reasons("skipped")["t0", 0]
    kafka.refusals["choose"] = Failure(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    with pytest.raises(YaktError, match="permission Alter"):
        await apply(kafka, path)
    assert (kafka.started, kafka.settings()) == ([], {})
    kafka.refusals.clear()
    assert (await apply(kafka, path)).status == 0


async def test_no_copy_starts_while_its_broker_has_stopped_reporting_its_disks(kafka, path, nursery):
    move_to_broker_2(kafka, path, 5 * K, 5 * K)
    later(nursery, 1, lambda: kafka.refusals.update({("log_dirs", 2): DOWN}))
    assert "does not report" in (await apply(kafka, path, per_broker=1)).reasons("skipped")["t1", 0]
    kafka.refusals.clear()
    assert (await apply(kafka, path)).status == 0


async def test_a_directory_that_fails_is_named_and_a_new_plan_avoids_its_broker(kafka, path, nursery):
    first, _ = kafka.mount(2, 200 * K, 100 * K)
    move_to_broker_2(kafka, path, 40 * K)
    later(nursery, 5, lambda: setattr(first, "is_failed", True))
    reason = (await apply(kafka, path)).reasons("skipped")["t0", 0]
    assert "/d0 of broker 2 has failed: create a new plan with --avoid 2" in reason
    await plan_for(kafka, path, drain={3}, avoid={2})
    assert (await apply(kafka, path)).status == 0


async def test_a_directory_that_failed_between_two_runs_is_not_blamed_on_the_throttle(kafka, path):
    first, _ = kafka.mount(2, 200 * K, 100 * K)
    move_to_broker_2(kafka, path, 40 * K)
    await apply_for(5, kafka, path)
    first.is_failed = True
    assert "has failed: run cancel, and create a" in (await apply_for(70, kafka, path)).reasons("waiting")["t0", 0]
    assert (await undo(kafka, path)).status == 0
    await plan_for(kafka, path, drain={3}, avoid={2})
    assert (await apply(kafka, path)).status == 0


def with_log_dirs(path, replicas, log_dirs):
    row = {"topic": "logs", "partition": 0, "replicas": replicas, "log_dirs": log_dirs}
    path.write_text(json.dumps({"version": 1, "partitions": [row]}))


async def test_named_directories_are_used_for_new_replicas_and_accepted_for_old_ones(kafka, path):
    _, small = kafka.mount(2, 200 * K, 100 * K)
    kafka.create("logs", [1, 3])
    with_log_dirs(path, [1, 2], ["/data", "/d1/"])
    await apply_for(1, kafka, path)
    assert ((await apply(kafka, path)).status, small.logs) == (0, {("logs", 0)})


async def test_a_replica_outside_its_named_directory_is_no_success(kafka, path):
    kafka.mount(2, 100 * K, 100 * K)
    kafka.create("logs", [1])
    with_log_dirs(path, [2], ["/d1"])
    kafka.begin_move(("logs", 0), (2,))
    run = await apply(kafka, path)
    assert (run.status, "has logs:0 in /d0" in run.of("warning")[0]["msg"]) == (5, True)


@pytest.mark.parametrize(
    ("replicas", "log_dirs", "message"),
    [
        ([2], ["/d1"], "does not move replicas between disks"),
        ([2, 1], ["/d1", "any"], "does not move replicas between disks"),
        ([1], ["/nowhere"], "the usable log directories of broker 1 are /data"),
    ],
)
async def test_other_named_directories_are_refused_until_they_are_any(kafka, path, replicas, log_dirs, message):
    kafka.mount(2, 100 * K, 100 * K)
    kafka.create("logs", [2])
    with_log_dirs(path, replicas, log_dirs)
    with pytest.raises(YaktError, match=f'{message}.*write "any"'):
        await apply(kafka, path)
    with_log_dirs(path, replicas, ["any"] * len(replicas))
    assert (await apply(kafka, path)).status == 0
