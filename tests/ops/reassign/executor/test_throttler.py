"""Throttles are recorded before they are set, are as narrow as possible, and leave those of others alone."""

import itertools
import random

import pytest
import trio

from tests.ops.reassign.executor.model_cluster import (
    FOLLOWER_LIST,
    FOLLOWER_RATE,
    LEADER_LIST,
    LEADER_RATE,
    NO_TOPIC,
    RATE,
    Killed,
    ModelCluster,
    Mortal,
    apply,
    apply_for,
    recorded,
    undo,
)
from yakt.errors import RefusedError, YaktError
from yakt.kafka.error_codes import ErrorCode
from yakt.ops.brokers.admin import Failure, Resource
from yakt.ops.reassign import plan_file
from yakt.ops.reassign.executor import throttler

LOGS = Resource.topic("logs")


def rates(kafka, broker):
    return tuple(kafka.configs.get(Resource.broker(broker), {}).get(key) for key in (LEADER_RATE, FOLLOWER_RATE))


def with_earlier_throttles(kafka, path):
    kafka.create("logs", [1, 2], [1, 2], [2, 1])
    kafka.create("all", [2, 3])
    kafka.configure(Resource.broker(1), {LEADER_RATE: "777"})
    kafka.configure(Resource.broker(2), {LEADER_RATE: str(RATE), FOLLOWER_RATE: "888"})
    kafka.configure(LOGS, {LEADER_LIST: "0:1,7:7"})
    kafka.configure(Resource.topic("all"), {LEADER_LIST: "*", FOLLOWER_LIST: "*"})
    kafka.plan(path, {("logs", 0): [3, 2], ("logs", 1): [3, 1], ("logs", 2): [3, 1], ("all", 0): [2, 4]})
    return kafka.settings()


async def test_only_running_moves_are_throttled_and_earlier_throttles_stay(kafka, path):
    before = with_earlier_throttles(kafka, path)
    await apply_for(1, kafka, path, per_broker=1)
    assert kafka.configs[LOGS] == {LEADER_LIST: "0:1,7:7,0:2", FOLLOWER_LIST: "0:3"}
    assert {rates(kafka, broker) for broker in kafka.live} == {(str(RATE), str(RATE))}
    assert recorded(path)["lists"] == [{"topic": "logs", "partition": 0, "leader": [2], "follower": [3]}]
    await apply_for(4, kafka, path, per_broker=1)
    assert kafka.configs[LOGS] == {LEADER_LIST: "0:1,7:7,1:1,1:2", FOLLOWER_LIST: "1:3"}
    assert (await apply(kafka, path)).status == 0
    assert (kafka.settings(), recorded(path)) == (before, None)


@pytest.mark.slow
@pytest.mark.parametrize("finish", [apply, undo])
@pytest.mark.parametrize("small_plan", [0, 2000])
async def test_a_kill_at_any_point_leaves_a_record_of_every_throttle(kafka, path, monkeypatch, finish, small_plan):
    monkeypatch.setattr(throttler, "SMALL_PLAN", small_plan)
    for points in itertools.count():
        kafka = ModelCluster(speed=10_000)
        path.unlink(missing_ok=True)
        before = with_earlier_throttles(kafka, path)
        try:
            await apply(Mortal(kafka, points), path)
            break
        except Killed:
            assert (await finish(kafka, path)).status == 0
            assert (kafka.settings(), recorded(path), kafka.moving) == (before, None, {})
    assert points > 50


async def test_nothing_is_throttled_or_moved_if_the_record_cannot_be_written(kafka, path, monkeypatch):
    def full(_handle):
        raise OSError(28, "No space left on device")

    with_earlier_throttles(kafka, path)
    monkeypatch.setattr(plan_file, "sync_file", full)
    with pytest.raises(plan_file.PlanFileError, match="cannot be written: No space left"):
        await apply(kafka, path)
    assert (kafka.changes, kafka.started, list(path.parent.iterdir())) == (0, [], [path])


async def test_resuming_at_another_rate_restores_the_rates_from_before_the_first_run(kafka, path):
    before = with_earlier_throttles(kafka, path)
    await apply_for(1, kafka, path)
    await apply_for(1, kafka, path, rate=5000)
    assert rates(kafka, 1) == ("5000", "5000")
    await apply(kafka, path, rate=6000)
    assert kafka.settings() == before


async def test_resuming_without_a_throttle_removes_ours_and_resuming_with_one_covers_running_moves(kafka, path):
    before = with_earlier_throttles(kafka, path)
    kafka.expects_throttles, kafka.speed = False, 0
    await apply_for(1, kafka, path)
    throttled = kafka.settings()
    await apply_for(1, kafka, path, rate=None)
    assert (kafka.settings(), recorded(path)) == (before, None)
    await apply_for(1, kafka, path)
    assert kafka.settings() == throttled


async def test_throttles_that_somebody_changes_during_the_run_stay(kafka, path, nursery):
    async def operator():
        await trio.sleep(1)
        kafka.configure(Resource.broker(1), {LEADER_RATE: "999"})
        kafka.configure(LOGS, {FOLLOWER_LIST: kafka.configs[LOGS][FOLLOWER_LIST] + ",2:3"})

    with_earlier_throttles(kafka, path)
    nursery.start_soon(operator)
    await apply(kafka, path)
    assert (rates(kafka, 1), kafka.configs[LOGS][FOLLOWER_LIST]) == (("999", None), "2:3")


async def test_a_rate_that_somebody_sets_between_two_runs_is_the_one_to_restore(kafka, path):
    with_earlier_throttles(kafka, path)
    await apply_for(1, kafka, path)
    kafka.configure(Resource.broker(1), {FOLLOWER_RATE: "999"})
    await apply(kafka, path)
    assert rates(kafka, 1) == ("777", "999")


async def test_the_rate_of_a_dead_broker_stays_recorded_until_the_broker_is_back(kafka, path):
    before = with_earlier_throttles(kafka, path)
    await apply_for(1, kafka, path)
    kafka.kill(6)
    run = await apply(kafka, path)
    assert (run.status, [row["broker"] for row in run.of("throttle")]) == (5, [6])
    assert [record["broker"] for record in recorded(path)["rates"]] == [6]
    kafka.revive(6)
    assert (await apply(kafka, path)).status == 0
    assert (kafka.settings(), recorded(path)) == (before, None)


async def test_throttles_that_brokers_do_not_show_yet_are_removed_too(kafka, path):
    before = with_earlier_throttles(kafka, path)
    kafka.lag_s, kafka.speed = 5, 0
    await apply_for(0.5, kafka, path)
    await undo(kafka, path)
    assert (kafka.settings(), recorded(path)) == (before, None)


async def test_an_entry_that_we_have_just_removed_is_not_taken_for_somebody_elses(kafka, path, monkeypatch):
    monkeypatch.setattr(throttler, "SMALL_PLAN", 0)
    before = with_earlier_throttles(kafka, path)
    kafka.refusals["reassign"] = Killed()
    with pytest.raises(Killed):
        await apply(kafka, path)
    kafka.refusals, kafka.lag_s = {}, 0.5
    await apply_for(0.3, kafka, path)
    assert kafka.configs[LOGS][FOLLOWER_LIST] == "0:3,1:3"
    await undo(kafka, path)
    assert meaning(kafka.settings()) == before


async def test_no_empty_list_is_left_by_a_lagging_broker(kafka, path):
    kafka.lag_s = 2
    kafka.create("logs", [1], [2], size=5000)
    kafka.topics["logs"][1].size = 6000
    kafka.plan(path, {("logs", 0): [3], ("logs", 1): [4]})
    await apply(kafka, path)
    assert kafka.settings() == {}


async def test_a_broker_that_does_not_know_a_topic_yet_cannot_erase_its_record(kafka, path, monkeypatch):
    with_earlier_throttles(kafka, path)
    await apply_for(1, kafka, path)
    describe_configs = kafka.describe_configs

    async def without_logs(resources, keys):
        return {one: NO_TOPIC if one == LOGS else got for one, got in (await describe_configs(resources, keys)).items()}

    monkeypatch.setattr(kafka, "describe_configs", without_logs)
    await undo(kafka, path)
    assert kafka.configs[LOGS] == {LEADER_LIST: "0:1,7:7", FOLLOWER_LIST: ""}


@pytest.mark.parametrize(
    ("resource", "code"),
    [(LOGS, ErrorCode.TOPIC_AUTHORIZATION_FAILED), (Resource.broker(3), ErrorCode.CLUSTER_AUTHORIZATION_FAILED)],
)
async def test_a_move_whose_throttle_is_refused_does_not_start(kafka, path, resource, code):
    before = with_earlier_throttles(kafka, path)
    kafka.refusals[resource] = Failure(code)
    with pytest.raises(RefusedError, match=f"refused the throttle of .* {resource.name}: {code.name}"):
        await apply(kafka, path)
    assert (kafka.started, kafka.settings(), recorded(path)) == ([], before, None)


async def test_a_large_plan_for_one_topic_is_cancelled_in_requests_of_a_legal_size(kafka, path):
    kafka.create("logs", *[[1, 2, 3]] * 3000)
    kafka.plan(path, {("logs", number): [1, 2, 4] for number in range(3000)})
    await apply_for(0.1, kafka, path)
    assert len(recorded(path)["lists"]) == 3000
    assert (await undo(kafka, path)).status == 0
    assert (kafka.settings(), recorded(path)) == ({}, None)


def meaning(settings):
    """An empty list throttles nothing. One can remain if a broker shows our earlier removals late."""
    found = {resource: {key: value for key, value in own.items() if value} for resource, own in settings.items()}
    return {resource: own for resource, own in found.items() if own}


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("seed", range(30))
async def test_random_kills_of_executor_and_brokers_with_lagging_metadata_and_small_disks_lose_nothing(
    kafka, path, monkeypatch, seed
):
    chance = random.Random(seed)
    monkeypatch.setattr(throttler, "SMALL_PLAN", chance.choice([0, 2000]))
    kafka.lag_s, brokers = chance.choice([0, 0.05, 0.4]), sorted(kafka.live)
    kafka.needs_full_isr = chance.random() < 0.3
    disks = [disk for one in brokers for disk in kafka.mount(one, *[100_000] * chance.randint(1, 3))]
    for topic in "abcd":
        kafka.create(topic, *(chance.sample(brokers, 3) for _ in range(4)), size=chance.choice([0, 500, 3000]))
        kafka.configure(Resource.topic(topic), {LEADER_LIST: chance.choice(["*", "0:1,1:2,2:3", "3:4"])})
    kafka.configure(Resource.broker(chance.choice(brokers)), {LEADER_RATE: "777", FOLLOWER_RATE: str(RATE)})
    before, old = kafka.settings(), {topic: kafka.replicas(topic) for topic in "abc"}
    targets = {(topic, n): chance.sample(brokers, chance.choice([2, 3, 3, 4])) for topic in "abcd" for n in range(4)}
    kafka.plan(path, targets)
    for broker in chance.sample(brokers, chance.randint(0, 2)):
        kafka.kill(broker)

    def fill_a_disk(free=(6100, 8000, 12_000)):
        """Leave less than the plan may want there, but enough for the copies that run while no executor does."""
        disk = chance.choice(disks)
        complete = sum(kafka.topics[topic][number].size for topic, number in disk.logs)
        disk.other = disk.total - complete - chance.choice(free)

    refusals = []
    for _ in range(8):
        if chance.random() < 0.5:
            fill_a_disk((100, 4000))
        points = chance.randrange(160)
        admin = Mortal(kafka, points, {chance.randint(0, points): fill_a_disk})
        try:
            await (undo(admin, path) if chance.random() < 0.2 else apply(admin, path, chance.choice([RATE, 5000])))
        except Killed:
            pass
        except YaktError as exc:
            refusals.append(str(exc))
        if chance.random() < 0.4:
            kafka.kill(chance.choice(brokers)) if len(kafka.live) > 4 else kafka.revive(min({*brokers} - kafka.live))
        if chance.random() < 0.1:
            kafka.delete("d")
            kafka.create("d", *[sorted(kafka.live)[:3]] * 4, size=0)
            before.pop(Resource.topic("d"), None)
        await trio.sleep(0.5)  # A new process takes this long to start.
    for broker in {*brokers} - kafka.live:
        kafka.revive(broker)
    await trio.sleep(0.5)
    assert all("lacks disk space" in text for text in refusals)
    assert not any(disk.is_failed for disk in disks)
    for disk in disks:
        disk.other = 0
    finish = chance.choice([apply, undo])
    await finish(kafka, path)
    assert (meaning(kafka.settings()), recorded(path), kafka.moving) == (before, None, {})
    for topic, number in itertools.product("abc", range(4)):
        allowed = [targets[topic, number], *[old[topic][number]] * (finish is undo)]
        assert kafka.replicas(topic)[number] in allowed
