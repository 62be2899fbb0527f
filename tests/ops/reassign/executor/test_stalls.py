"""A stalled move gets the right diagnosis, and following the advice lets it finish."""

import pytest

from tests.ops.reassign.executor.model_cluster import FOLLOWER_LIST, LEADER_LIST, apply_for
from yakt.ops.brokers.admin import Resource


@pytest.mark.parametrize("count", [1, 2])
async def test_the_needed_rate_counts_the_followers_of_all_moves_of_a_leader(kafka, path, count):
    kafka.obeys_throttles = True
    kafka.create("logs", *[[1, 2, 3]] * count)
    kafka.produced = {("logs", number): 1000 for number in range(count)}
    kafka.plan(path, dict.fromkeys(kafka.produced, (1, 2, 4)))
    needs = (await apply_for(70, kafka, path, rate=2500 * count)).of("waiting")[0]["needs"]
    assert needs == pytest.approx(3000 * count, rel=0.01)
    run = await apply_for(200, kafka, path, rate=int(1.2 * needs))
    assert (run.status, run.of("warning")) == (0, [])


@pytest.mark.parametrize("advice", [f"delete {LEADER_LIST}", "a higher throttle"])
async def test_old_throttle_lists_are_named_and_left_unchanged(kafka, path, advice):
    kafka.obeys_throttles = True
    kafka.create("idle", [1])
    kafka.create("busy", [1, 2])
    kafka.create("elsewhere", [5, 6])
    kafka.produced["busy", 0] = 5000
    kafka.configure(Resource.topic("busy"), {LEADER_LIST: "0:1"})
    kafka.configure(Resource.topic("elsewhere"), {LEADER_LIST: "0:5"})
    kafka.plan(path, {("idle", 0): [3]})
    run = await apply_for(70, kafka, path, rate=2000)
    assert "also applies to busy, elsewhere, where" in run.of("warning")[0]["msg"]
    assert "the replication of busy counts" in (reason := run.reasons("waiting")["idle", 0])
    assert advice in reason
    assert kafka.configs[Resource.topic("busy")] == {LEADER_LIST: "0:1"}
    if "delete" in advice:
        kafka.configure(Resource.topic("busy"), {LEADER_LIST: ""})
    assert (await apply_for(70, kafka, path, rate=2000 if "delete" in advice else 6000)).status == 0


@pytest.mark.slow_variants
@pytest.mark.parametrize(
    ("lists", "expected"),
    [({LEADER_LIST: "*"}, 11_000), ({LEADER_LIST: "1:1"}, 11_000), ({FOLLOWER_LIST: "1:3"}, 6000), ({}, 1000)],
)
async def test_the_needed_rate_includes_replicas_that_others_have_throttled(kafka, path, lists, expected):
    kafka.obeys_throttles = True
    kafka.create("logs", [1], [1, 2, 3])
    kafka.produced = {("logs", 0): 1000, ("logs", 1): 5000}
    kafka.configure(Resource.topic("logs"), lists)
    kafka.plan(path, {("logs", 0): [3]})
    needs = (await apply_for(70, kafka, path, rate=900)).of("waiting")[0]["needs"]
    assert needs == pytest.approx(expected, rel=0.01)
    assert (await apply_for(200, kafka, path, rate=int(1.2 * needs))).status == 0


async def test_a_run_without_a_throttle_does_not_blame_one(kafka, path):
    kafka.speed, kafka.expects_throttles = 0, False
    kafka.create("logs", [1])
    kafka.plan(path, {("logs", 0): [2]})
    assert "sets no throttle" in (await apply_for(70, kafka, path, rate=None)).reasons("waiting")["logs", 0]
