"""Brokers that start with a shorter retention than their files show, on modelled hosts."""

from itertools import count

import pytest
from msgspec.structs import replace

from tests.ops.apply.model import DAY_MS, RETENTION, Copy, World, interrupt
from tests.ops.apply.modelled_runs import ROLL, done, unit
from yakt.ops.apply.retention_guard import earlier_findings
from yakt.ops.directory import ledger
from yakt.ops.directory.paths import LEDGER

FIRST_IS_HELD = ["restart 11", "hold 11"]
BROKER_IDS = (11, 12, 13)


def renewed(override_ms=None):
    """A cluster that keeps a year, and whose next run restarts the brokers."""
    world = World()
    world.override_ms = override_ms
    directory = Copy(retention_ms=365 * DAY_MS)
    done(world, directory)
    directory.renewal += 1
    return world, directory


def of_brokers(actions):
    return [action for action in actions if int(action.split()[1]) in BROKER_IDS]


def stopped(world, directory, **options):
    assert "it keeps less than the plan has announced" in world.apply(directory, **options)
    return of_brokers(world.actions)


def held():
    world, directory = renewed()
    world.override_ms = DAY_MS
    assert stopped(world, directory) == FIRST_IS_HELD
    return world, directory


def crash(world, broker_ids):
    for broker_id in broker_ids:
        world.crash(world.at(broker_id))


def test_the_broker_stays_stopped_until_the_cause_is_corrected():
    world, directory = held()
    assert stopped(world, directory) == []
    assert stopped(world, directory, skip=["n1"]) == []
    assert stopped(world, directory, accept=["log.retention.bytes"]) == []
    world.override_ms = 2 * DAY_MS
    assert stopped(world, directory) == ["start 11", "hold 11"]
    world.override_ms = None
    assert done(world, directory)[-2:] == ROLL[1:]
    assert (directory.ledger.expectations, world.warnings) == ({}, [])


def test_an_accepted_value_reaches_all_brokers_and_needs_no_option_later():
    world, directory = held()
    [line] = earlier_findings(directory.goal(accept=[RETENTION]), directory.ledger)
    assert "an earlier run has stopped it" in line
    done(world, directory, accept=[RETENTION])
    assert sum("1 day instead of 365 days" in warning for warning in world.warnings) == 3
    directory.renewal += 1
    assert of_brokers(done(world, directory)) == ROLL


@pytest.mark.parametrize("mute_ids", [set(), {11}])
def test_a_start_by_hand_does_not_clear_the_finding(mute_ids):
    world, directory = held()
    world.start(world.at(11))
    world.end_faults()
    world.mute_ids = mute_ids
    assert stopped(world, directory) == ["hold 11"]


def test_the_ledger_keeps_the_finding(tmp_path):
    _, directory = held()
    (tmp_path / LEDGER).parent.mkdir()
    ledger.store(tmp_path, directory.ledger)
    assert ledger.load(tmp_path) == directory.ledger


@pytest.mark.parametrize("has_started_meanwhile", [False, True])
def test_no_interruption_makes_the_shorter_retention_normal(has_started_meanwhile):
    for last_step in count():
        world, directory = renewed()
        world.override_ms = DAY_MS
        steps = count(last_step, -1)
        world.at_step = lambda world=world, steps=steps: "restart 11" not in world.actions or next(steps) or interrupt()
        if world.apply(directory) != "stopped: interrupted":
            break
        if has_started_meanwhile:
            world.end_faults()
        stopped(world, directory)
        assert (unit(world, 11).loaded, unit(world, 12).override_ms, unit(world, 13).override_ms) == (None, None, None)
    assert last_step > 5


def test_an_announced_shortening_runs_unattended_and_an_idle_run_asks_no_broker():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    assert (of_brokers(done(world, directory)), world.warnings) == (ROLL, [])
    assert (done(world, directory), world.asked_ids) == ([], [])


def test_an_announcement_outlasts_an_interruption():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    epoch = unit(world, 11).epoch
    world.at_step = lambda: unit(world, 11).epoch == epoch or interrupt()
    assert world.apply(directory) == "stopped: interrupted"
    world.end_faults()
    crash(world, [11])
    done(world, directory)


@pytest.mark.parametrize("announced", [30 * DAY_MS, "${env:RETENTION}"])
def test_an_announcement_covers_only_the_value_that_it_names(announced):
    world, directory = renewed()
    directory.retention_ms = announced
    world.override_ms = DAY_MS
    assert stopped(world, directory) == FIRST_IS_HELD


def test_rejected_stored_defaults_are_a_loss():
    world, directory = renewed()
    world.stored_ms = 1000 * DAY_MS
    world.rejects_stored = True
    assert stopped(world, directory) == FIRST_IS_HELD


@pytest.mark.parametrize("new_ms", [None, DAY_MS])
def test_a_default_that_is_changed_during_the_run_stops_nothing(new_ms):
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    world.stored_ms = 1000 * DAY_MS
    world.at_step = lambda: "restart 11" in world.actions and setattr(world, "stored_ms", new_ms)
    assert (of_brokers(done(world, directory)), world.warnings) == (ROLL, [])


def test_a_broker_that_cannot_be_asked_gets_only_warnings():
    world, directory = renewed()
    world.mute_ids = {12}
    assert of_brokers(done(world, directory)) == ROLL
    assert ["broker 12: it could not be asked" in warning for warning in world.warnings] == [True, True]


def test_a_broker_that_cannot_be_stopped_is_named_and_the_next_run_stops_it():
    world, directory = renewed()
    world.override_ms = DAY_MS
    world.at_step = lambda: unit(world, 11).override_ms and world.no_ssh.add("n1")
    assert "could NOT be stopped" in world.apply(directory)
    world.end_faults()
    assert stopped(world, directory) == ["hold 11"]


@pytest.mark.parametrize(("down_ids", "has_last_answers"), [((12,), False), (BROKER_IDS, True)])
def test_brokers_that_were_down_are_judged_too(down_ids, has_last_answers):
    world, directory = renewed()
    if not has_last_answers:
        directory.ledger = replace(directory.ledger, last_answers={})
    crash(world, down_ids)
    world.override_ms = DAY_MS
    assert stopped(world, directory) == [f"{action} {down_id}" for action in ("start", "hold") for down_id in down_ids]


def test_a_slow_broker_is_judged_even_if_another_was_stopped_before():
    world, directory = renewed()
    crash(world, [11, 12])
    world.override_ms = DAY_MS
    world.mute_ids = {12}
    world.at_step = lambda: "hold 11" in world.actions and world.mute_ids.clear()
    assert stopped(world, directory)[2:] == ["hold 11", "hold 12"]


@pytest.mark.parametrize("has_last_answers", [False, True])
@pytest.mark.parametrize("down_ids", [(12,), BROKER_IDS])
def test_an_override_that_brokers_have_always_had_stops_nothing(down_ids, has_last_answers):
    world, directory = renewed(override_ms=DAY_MS)
    if not has_last_answers:
        directory.ledger = replace(directory.ledger, last_answers={})
    crash(world, down_ids)
    done(world, directory)


def test_a_shortening_from_another_copy_outdates_the_last_answers():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    done(world, directory.clone())
    crash(world, BROKER_IDS)
    done(world, directory)


@pytest.mark.parametrize("way_on", ["--empty-disk", "--accept", "confirmation"])
def test_an_unattended_run_does_not_spread_what_a_stopped_broker_has_deleted(way_on):
    world, directory = held()
    world.override_ms = None
    assert stopped(world, directory, is_unattended=True) == []
    if way_on == "--empty-disk":
        unit(world, 11).disks.clear()
    options = {"--empty-disk": {"empty_disk": ["n1"]}, "--accept": {"accept": [RETENTION]}}.get(way_on, {})
    assert done(world, directory, is_unattended=bool(options), **options)[-2:] == ROLL[1:]


def test_deleting_the_rejected_default_does_not_clear_the_finding():
    world, directory = renewed()
    world.stored_ms = 1000 * DAY_MS
    world.rejects_stored = True
    stopped(world, directory)
    world.stored_ms = None
    assert stopped(world, directory) == ["start 11", "hold 11"]


def test_another_brokers_short_retention_does_not_lower_what_is_expected_of_one_that_was_down():
    world, directory = renewed()
    crash(world, [12])
    unit(world, 13).override_ms = world.override_ms = DAY_MS
    assert stopped(world, directory) == ["start 12", "hold 12"]


def test_an_announcement_ends_when_its_edit_is_taken_back():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    world.override_ms = DAY_MS
    stopped(world, directory)
    directory.retention_ms = 365 * DAY_MS
    world.override_ms = 60 * DAY_MS
    assert stopped(world, directory) == ["start 11", "hold 11"]


def test_all_brokers_of_a_parallel_round_are_judged(monkeypatch):
    def roll_two(run, brokers, _skipped_ids, expect, judge):
        expect(brokers[:2])
        for broker in brokers[:2]:
            run.progress()[broker.id] = "restarted"
            run._switch(run.staged.pop(broker))
            run.world.end_faults()
        judge(brokers[:1], are_back=False)

    world, directory = renewed()
    world.override_ms = DAY_MS
    monkeypatch.setattr("tests.ops.apply.model._Run.roll", roll_two)
    assert world.apply(directory).count("To get them back") == 2
    assert of_brokers(world.actions)[2:] == ["hold 11", "hold 12"]
