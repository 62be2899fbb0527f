"""The rules of `apply` for moves and elections, and its refusals."""

import json

import pytest
import trio

from tests.ops.reassign.executor.model_cluster import RATE, RATE_KEYS, apply, apply_for, later, plan_for, recorded, undo
from yakt.errors import RefusedError, YaktError
from yakt.ops.brokers.admin import Resource
from yakt.ops.reassign import plan_file


async def test_a_drain_moves_elects_and_says_that_the_broker_is_empty(kafka, path):
    kafka.create("logs", [1, 4], [4, 2], [3, 4])
    kafka.plan(path, {("logs", 0): [1, 2], ("logs", 1): [3, 2], ("logs", 2): [1, 3]}, drain=(4,))
    run = await apply(kafka, path)
    assert kafka.replicas("logs") == [[1, 2], [3, 2], [1, 3]]
    assert [partition.leader for partition in kafka.topics["logs"]] == [1, 3, 1]
    assert (run.status, run.of("ok")) == (0, [{"done": 3, "skipped": 0, "remaining": 0}])
    assert "can be stopped and unregistered" in run.of("drained")[0]["msg"]
    assert (kafka.settings(), recorded(path)) == ({}, None)
    changes = kafka.changes
    assert (await apply(kafka, path)).of("ok") == run.of("ok")
    assert (len(kafka.started), kafka.changes) == (3, changes)


async def test_a_drained_broker_that_got_a_new_topic_is_reported(kafka, path):
    kafka.create("logs", [4])
    kafka.plan(path, {("logs", 0): [1]}, drain=(4,))
    kafka.create("new", [4], [4])
    run = await apply(kafka, path)
    [row] = run.of("drained")
    assert (run.status, row["replicas"]) == (5, 2)
    assert "cordoned.log.dirs" in row["msg"]
    kafka.cordoned.add(4)
    await plan_for(kafka, path, drain={4})
    assert (await apply(kafka, path)).status == 0


async def test_a_broker_is_not_called_empty_for_a_user_who_sees_only_some_topics(kafka, path):
    kafka.create("logs", [4])
    kafka.create("secret", [4])
    kafka.plan(path, {("logs", 0): [1]}, drain=(4,))
    all_metadata = kafka.metadata

    async def metadata(names=None):
        found = await all_metadata(names)
        found.topics.pop("secret", None)
        return found

    kafka.metadata = metadata
    run = await apply(kafka, path)
    [row] = run.of("drained")
    assert (run.status, row["replicas"]) == (5, 1)
    assert "a user who may describe all topics" in row["msg"]


async def test_entries_that_no_longer_fit_are_skipped_and_left_alone(kafka, path):
    for topic in ("gone", "again", "changed", "reordered"):
        kafka.create(topic, [1, 2])
    kafka.plan(path, {(topic, 0): [1, 3] for topic in kafka.topics})
    kafka.delete("gone")
    kafka.delete("again")
    kafka.create("again", [1, 2])
    kafka.change("changed", 0, replicas=(1, 5), isr=(1, 5))
    kafka.change("reordered", 0, replicas=(2, 1))
    run = await apply(kafka, path)
    assert run.reasons("skipped") == {
        ("gone", 0): "the topic does not exist",
        ("again", 0): "the topic has another id: it was deleted and created again",
        ("changed", 0): "somebody else has changed its replicas from [1, 2] to [1, 5]",
    }
    assert (run.status, kafka.started) == (5, [(("reordered", 0), False)])


async def test_lagging_metadata_is_not_taken_for_a_change_by_somebody_else(kafka, path):
    kafka.lag_s = 2
    kafka.create("logs", *[[1, 2]] * 4)
    kafka.plan(path, {("logs", number): [3, 1] for number in range(4)})
    run = await apply(kafka, path)
    assert (run.status, run.of("ok")) == (0, [{"done": 4, "skipped": 0, "remaining": 0}])


async def test_the_union_of_old_and_new_replicas_is_not_waited_for_without_end(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [1, 3]})
    kafka.change("logs", 0, replicas=(1, 2, 3), isr=(1, 2, 3))
    assert "somebody else" in (await apply(kafka, path)).reasons("skipped")["logs", 0]


@pytest.mark.parametrize("per_broker", [1, 3])
async def test_the_window_limits_copies_into_a_broker_and_out_of_a_leader(kafka, path, per_broker):
    kafka.create("into", *[[1 + number % 2] for number in range(12)])
    kafka.create("out", *[[3]] * 12)
    targets = {("into", number): [4] for number in range(12)} | {("out", n): [5 + n % 2] for n in range(12)}
    kafka.plan(path, targets)
    assert (await apply(kafka, path, per_broker=per_broker)).status == 0
    assert (kafka.most_into, kafka.most_out) == (per_broker, per_broker)


async def test_a_partition_with_more_new_replicas_than_the_window_still_moves(kafka, path):
    kafka.create("logs", [1, 2, 3], [1, 2, 3])
    kafka.plan(path, {("logs", 0): [4, 5, 6], ("logs", 1): [4, 5, 6]})
    assert (await apply(kafka, path)).status == 0
    assert kafka.most_out == 3


async def test_an_entry_waits_and_says_why_until_its_brokers_are_ready(kafka, path, nursery):
    kafka.create("logs", [6], [1], [1, 6, 2], [1, 6])
    kafka.plan(path, {("logs", 0): [1], ("logs", 1): [6], ("logs", 2): [1, 6], ("logs", 3): [1, 2]})
    kafka.kill(6)
    started_meanwhile = []
    later(nursery, 30, lambda: (started_meanwhile.extend(kafka.started), kafka.revive(6)))
    run = await apply(kafka, path)
    assert [row["reason"] for row in run.of("waiting")] == [
        "the partition has no leader",
        "broker 6 is not alive",
        "the replica on broker 6 stays, but is not in sync",
    ]
    assert "broker 6 could not be checked" in run.of("warning")[0]["msg"]
    assert "the retention of broker 6 is unknown" in run.of("warning")[1]["msg"]
    assert started_meanwhile == [(("logs", 3), False)]
    assert (run.status, kafka.settings()) == (0, {})


async def test_a_change_by_somebody_else_during_slow_preparations_is_not_overwritten(kafka, path, monkeypatch):
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [1, 3]})
    alter_configs = kafka.alter_configs

    async def slowly(changes):
        await trio.sleep(5)
        kafka.change("logs", 0, replicas=(1, 5), isr=(1, 5))
        return await alter_configs(changes)

    monkeypatch.setattr(kafka, "alter_configs", slowly)
    assert (await apply(kafka, path)).status == 5
    assert (kafka.replicas("logs"), kafka.settings()) == ([[1, 5]], {})


async def test_the_preferred_leader_is_elected_once_it_is_in_sync(kafka, path, nursery):
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [2, 1]})
    kafka.change("logs", 0, replicas=(2, 1), isr=(1,))
    later(nursery, 20, lambda: kafka.change("logs", 0, isr=(1, 2)))
    run = await apply(kafka, path)
    assert "broker 2, is not in sync" in run.reasons("waiting")["logs", 0]
    assert (run.status, kafka.topics["logs"][0].leader) == (0, 2)


async def test_a_dead_preferred_leader_is_reported_and_elected_by_the_next_run(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [2, 1]})
    kafka.change("logs", 0, replicas=(2, 1))
    kafka.kill(2)
    run = await apply(kafka, path)
    assert run.status == 5
    assert "run apply again" in run.reasons("unelected")["logs", 0]
    kafka.revive(2)
    await apply(kafka, path)
    assert kafka.topics["logs"][0].leader == 2


async def test_only_entries_that_change_the_replication_factor_are_allowed_to(kafka, path):
    kafka.create("logs", [1, 2], [2, 3], [3, 4, 5])
    kafka.configure(Resource.topic("logs"), {"min.insync.replicas": "2"})
    kafka.plan(path, {("logs", 0): [1, 3], ("logs", 1): [2, 3, 4], ("logs", 2): [3, 4]})
    assert (await apply(kafka, path)).status == 0
    assert dict(kafka.started) == {("logs", 0): False, ("logs", 1): True, ("logs", 2): True}


async def test_progress_has_the_bytes_and_the_time_that_are_left(kafka, path):
    kafka.create("logs", [1], size=100_000)
    kafka.plan(path, {("logs", 0): [2]})
    run = await apply(kafka, path)
    first, *others = run.of("progress")
    assert first == {"done": 0, "moving": 1, "waiting": 0, "bytes": 100_000, "left_s": None}
    assert len(others) > 5
    assert all(row["left_s"] == pytest.approx(row["bytes"] / kafka.speed, abs=5) for row in others)
    assert not run.of("waiting")


async def test_a_lag_that_does_not_shrink_for_a_minute_is_explained(kafka, path):
    kafka.speed = 0
    kafka.create("logs", [1])
    kafka.plan(path, {("logs", 0): [2]})
    assert not (await apply_for(55, kafka, path)).of("waiting")
    [row] = (await apply_for(200, kafka, path)).of("waiting")
    assert "nothing is produced to it" in row["reason"]


async def test_a_running_move_whose_target_dies_is_explained(kafka, path, nursery):
    kafka.create("logs", [1])
    kafka.plan(path, {("logs", 0): [2]})
    later(nursery, 1, lambda: kafka.kill(2))
    assert (await apply_for(100, kafka, path)).reasons("waiting") == {("logs", 0): "broker 2 is not alive"}


async def test_the_refusal_of_a_cordoned_broker_that_stays_is_explained(kafka, path):
    kafka.create("logs", [1, 2])
    kafka.plan(path, {("logs", 0): [1, 3]})
    kafka.cordoned = {1}
    run = await apply(kafka, path)
    assert "clear its cordoned.log.dirs" in run.reasons("skipped")["logs", 0]
    assert (run.status, kafka.settings()) == (5, {})
    kafka.cordoned = set()
    assert (await apply(kafka, path)).status == 0


async def test_no_throttle_is_left_if_the_user_may_not_reassign(kafka, path):
    kafka.create("logs", [1])
    kafka.plan(path, {("logs", 0): [2]})
    kafka.refusals["reassign"] = RefusedError("CLUSTER_AUTHORIZATION_FAILED", "not allowed")
    with pytest.raises(RefusedError, match="not allowed"):
        await apply(kafka, path)
    assert (kafka.settings(), recorded(path)) == ({}, None)


def set_min_isr(count):
    return lambda kafka: kafka.configure(Resource.topic("logs"), {"min.insync.replicas": str(count)})


@pytest.mark.parametrize(
    ("target", "prepare", "message", "follow_advice"),
    [
        (
            [1, 3],
            lambda kafka: setattr(kafka, "cluster_id", "other"),
            "is for cluster model, but .* cluster other",
            lambda kafka: setattr(kafka, "cluster_id", "model"),
        ),
        (
            [1, 3],
            lambda kafka: kafka.begin_move(("other", 0), (5,)),
            r"other reassignments .* \(other:0\): wait",
            lambda kafka: kafka.change("other", 0, copied=3000),
        ),
        ([1, 9], lambda _: None, "broker 9, which the cluster does not list: start", lambda kafka: kafka.revive(9)),
        ([1, 3], lambda kafka: kafka.cordoned.add(3), "broker 3 .* are cordoned", lambda kafka: kafka.cordoned.clear()),
        ([1, 3], lambda kafka: kafka.mount(3, 3100), "broker 3 lacks disk space", lambda kafka: kafka.mount(3, 3200)),
        ([1, 3], lambda kafka: kafka.mount(3, 0), "/d0 has failed.* replace", lambda kafka: kafka.mount(3, 3200)),
        ([1], set_min_isr(2), "min.insync.replicas=2: lower that.* the topic itself.* offline", set_min_isr(1)),
    ],
)
async def test_a_refusal_changes_nothing_and_its_advice_works(kafka, path, target, prepare, message, follow_advice):
    kafka.create("logs", [1, 2])
    kafka.create("other", [4])
    text = json.dumps({"cluster": "model", "partitions": [{"topic": "logs", "partition": 0, "replicas": target}]})
    path.write_text(text)
    prepare(kafka)
    with pytest.raises(YaktError, match=message):
        await apply(kafka, path)
    assert (kafka.started, kafka.changes, path.read_text()) == ([], 0, text)
    follow_advice(kafka)
    assert (await apply(kafka, path)).status == 0


async def test_a_full_broker_gets_a_replica_after_it_has_given_one_away(kafka, path):
    kafka.mount(2, 4000)
    kafka.create("logs", [1], [2])
    kafka.plan(path, {("logs", 0): [2], ("logs", 1): [3]})
    run = await apply(kafka, path)
    assert run.reasons("waiting") == {("logs", 0): "broker 2 lacks the disk space for it"}
    assert (run.status, [name for name, _ in kafka.started]) == (0, [("logs", 1), ("logs", 0)])


async def test_a_file_of_kafkas_tool_first_gets_was_and_keeps_its_other_keys(kafka, path):
    kafka.create("logs", [1, 2], [2, 3])
    rows = [{"topic": "logs", "partition": n, "replicas": [4, 2], "log_dirs": ["any", "any"]} for n in range(3)]
    path.write_text(json.dumps({"version": 1, "ticket": "OPS-7", "partitions": rows}))
    kafka.begin_move(("logs", 1), (4, 2))
    await apply_for(1, kafka, path)
    stored = json.loads(path.read_text())
    assert (stored["ticket"], stored["cluster"]) == ("OPS-7", "model")
    assert stored["partitions"] == [
        rows[0] | {"was": [1, 2], "topic_id": kafka.ids["logs"]},
        rows[1] | {"was": [2, 3], "topic_id": kafka.ids["logs"]},
        rows[2],
    ]
    run = await apply(kafka, path)
    assert run.reasons("skipped") == {("logs", 2): "the topic has no such partition"}
    assert (kafka.replicas("logs"), kafka.settings()) == ([[4, 2], [4, 2]], {})


async def test_a_file_of_which_nothing_fits_is_not_tied_to_the_cluster(kafka, path):
    path.write_text(text := '{"partitions": [{"topic": "logs", "partition": 0, "replicas": [1]}]}')
    assert (await apply(kafka, path)).status == 5
    assert path.read_text() == text


async def test_the_entries_of_a_dead_broker_do_not_crowd_out_the_others(kafka, path):
    kafka.create("stuck", *[[1]] * 2500, size=0)
    kafka.create("free", *[[1]] * 20, size=0)
    kafka.plan(path, {("stuck", n): [6] for n in range(2500)} | {("free", n): [2] for n in range(20)})
    kafka.kill(6)
    run = await apply_for(3, kafka, path)
    assert kafka.replicas("free") == [[2]] * 20
    assert len(run.of("waiting")) == 100


@pytest.mark.slow
@pytest.mark.before_release
async def test_a_plan_of_100000_entries_takes_linear_work(kafka, path, monkeypatch):
    kafka.live = set(range(100))
    for topic in range(10_000):
        kafka.create(f"t{topic}", *[[(topic + number) % 50] for number in range(10)], size=0)
    targets = {(f"t{topic}", number): [50 + (topic + number) % 50] for topic in range(10_000) for number in range(10)}
    kafka.plan(path, targets)
    writes, record = [], plan_file.LockedPlan.record
    monkeypatch.setattr(plan_file.LockedPlan, "record", lambda *given: (writes.append(1), record(*given)))
    run = await apply(kafka, path, per_broker=20)
    assert (run.status, run.of("ok")) == (0, [{"done": 100_000, "skipped": 0, "remaining": 0}])
    assert (len(writes), kafka.settings()) == (2, {})
    assert kafka.partitions_read < 40 * 100_000


async def test_a_resumed_run_refuses_a_target_that_was_unregistered(kafka, path):
    kafka.create("logs", [1], size=10**9)
    kafka.plan(path, {("logs", 0): [2]})
    await apply_for(3, kafka, path)
    kafka.kill(2)
    await undo(kafka, path)
    kafka.registered.discard(2)
    with pytest.raises(YaktError, match="broker 2"):
        await apply_for(60, kafka, path)


async def test_throttles_that_somebody_erases_are_set_again(kafka, path):
    kafka.create("logs", *[[1]] * 6)
    kafka.plan(path, {("logs", number): [2] for number in range(6)})
    async with trio.open_nursery() as nursery:
        nursery.start_soon(apply, kafka, path)
        await trio.sleep(1)
        throttled = {one: kafka.configs.pop(one) for one in (*map(Resource.broker, (1, 2)), Resource.topic("logs"))}
        for resource in throttled:
            kafka.configure(resource, {})
        await trio.sleep(1.2)
        assert {resource: kafka.configs[resource] for resource in throttled} == throttled
    assert (kafka.replicas("logs"), kafka.settings()) == ([[2]] * 6, {})


async def test_a_rate_that_another_plan_has_replaced_is_pointed_out(kafka, path):
    other = path.with_name("other.json")
    for topic, file in ("a", path), ("b", other):
        kafka.create(topic, [1])
        kafka.plan(file, {(topic, 0): [2]})
    await apply_for(1, kafka, path)
    await trio.sleep(10)
    await apply_for(1, kafka, other, rate=5000)
    assert "apply with another plan" in (await apply(kafka, path)).of("warning")[0]["msg"]
    await apply(kafka, other, rate=5000)
    assert kafka.settings() == {Resource.broker(one): dict.fromkeys(RATE_KEYS, str(RATE)) for one in kafka.live}
