"""Brokers that start with a shorter retention than their files show, on modelled hosts."""

import json
from itertools import count

import pytest

from tests.ops.apply import model
from tests.ops.apply.model import DAY_MS, RETENTION, Copy, World, interrupt
from tests.ops.apply.modelled_runs import ROLL, done, unit
from yakt.ops.apply import held_brokers
from yakt.ops.apply.facts import Registration, Service
from yakt.ops.apply.ports import NotYetError, ShorterRetentionError
from yakt.ops.directory import ledger
from yakt.ops.directory.installation import BROKER
from yakt.ops.directory.paths import LEDGER

FIRST_IS_HELD = ["restart 11", "hold 11"]
BROKER_IDS = (11, 12, 13)
SLOW_START = model.POLLS_MAX + 2


def renewed(override_ms=None, **settings):
    """A cluster that keeps a year, and whose next run restarts the brokers."""
    world = World()
    world.override_ms = override_ms
    directory = Copy(**{"retention_ms": 365 * DAY_MS} | settings)
    done(world, directory)
    directory.renewal += 1
    return world, directory


def of_brokers(actions):
    return [action for action in actions if int(action.split()[1]) in BROKER_IDS]


def stopped(world, directory, **options):
    assert "it keeps less than the plan has announced" in world.apply(directory, **options)
    return of_brokers(world.actions)


def held_back(world, directory):
    problem = world.apply(directory)
    assert "STILL RUNNING" in problem
    assert "`sudo touch /etc/kafka/.retired; sudo systemctl disable --now kafka`" in problem
    return of_brokers(world.actions)


def interrupt_after_start(world, directory, broker_id):
    epoch = unit(world, broker_id).epoch
    world.at_step = lambda: unit(world, broker_id).epoch == epoch or interrupt()
    assert world.apply(directory) == "stopped: interrupted"
    world.end_faults()


def other_copy(directory):
    other = directory.clone()
    other.ledger = ledger.Ledger(digests=directory.ledger.digests)
    other.rolls = {}
    return other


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
    assert (directory.ledger.unverified, world.warnings) == ({}, [])


def test_an_accepted_value_reaches_all_brokers_and_needs_no_option_later():
    world, directory = held()
    before = directory.ledger
    done(world, directory, accept=[RETENTION])
    [line] = held_brokers.plan_lines(world.plan, before)
    assert "the other replicas will delete what it has deleted" in line
    assert sum("1 day instead of 365 days" in warning for warning in world.warnings) == 3
    directory.renewal += 1
    assert of_brokers(done(world, directory)) == ROLL


@pytest.mark.parametrize("mute_ids", [set(), {11}])
def test_a_start_by_hand_does_not_clear_the_finding(mute_ids):
    world, directory = held()
    world.start(world.at(11))
    world.end_faults()
    world.mute_ids = mute_ids
    assert held_back(world, directory) == []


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
        problem = world.apply(directory)
        assert "it keeps less" in problem
        assert ("STILL RUNNING" in problem) == bool(unit(world, 11).loaded)
        assert (unit(world, 12).override_ms, unit(world, 13).override_ms) == (None, None)
    assert last_step > 5


def restarted_by_systemd(monkeypatch, *, start_ticks, unfenced_ticks, is_fetching):
    """Broker 11 keeps less, has no verdict, and is starting. A new leader takes its last process for alive."""
    world, directory = renewed()
    world.override_ms = DAY_MS
    interrupt_after_start(world, directory, 11)
    world.start(world.at(11))
    unit(world, 11).ready_at = world.now + start_ticks
    fenced_at = world.now + unfenced_ticks
    true_quorum = model._Run.quorum

    def quorum_of_new_leader(run):
        quorum = true_quorum(run)
        if not quorum.is_serving(11) and world.now < fenced_at:
            epoch = quorum.brokers[11].epoch
            quorum.brokers[11] = Registration(epoch, is_fenced=False, has_reached_leader=is_fetching)
        return quorum

    monkeypatch.setattr(model._Run, "quorum", quorum_of_new_leader)
    return world, directory


@pytest.mark.parametrize(
    ("start_ticks", "unfenced_ticks", "is_fetching"),
    [(2, 2, False), (2, 2, True), (SLOW_START, SLOW_START // 2, True), (SLOW_START, SLOW_START, False)],
)
def test_a_starting_broker_is_awaited_and_asked_although_its_last_process_is_still_unfenced(
    monkeypatch, start_ticks, unfenced_ticks, is_fetching
):
    world, directory = restarted_by_systemd(
        monkeypatch, start_ticks=start_ticks, unfenced_ticks=unfenced_ticks, is_fetching=is_fetching
    )
    assert held_back(world, directory) == []


def test_a_starting_broker_that_is_to_get_new_files_is_asked_and_not_restarted(monkeypatch):
    world, directory = restarted_by_systemd(monkeypatch, start_ticks=4, unfenced_ticks=2, is_fetching=False)
    directory.retention_ms = 400 * DAY_MS
    assert held_back(world, directory) == []


def test_a_broker_that_cannot_reach_the_leader_takes_its_check_into_the_roll_of_its_new_files(monkeypatch):
    world, directory = restarted_by_systemd(monkeypatch, start_ticks=999, unfenced_ticks=999, is_fetching=False)
    directory.retention_ms = 400 * DAY_MS
    monkeypatch.setattr(model._Run, "roll", lambda *_, **__: interrupt())
    assert world.apply(directory) == "stopped: interrupted"
    assert directory.ledger.unverified.keys() == {"11"}


@pytest.mark.parametrize("broker_id", [11, 13])
@pytest.mark.slow_variants
def test_no_broker_is_restarted_once_a_slow_start_of_an_interrupted_run_shows_a_loss(broker_id):
    world, directory = renewed()
    unit(world, broker_id).snapshot_ms = DAY_MS
    interrupt_after_start(world, directory, broker_id)
    world.start_slowly(world.at(broker_id), SLOW_START)
    directory.retention_ms = 400 * DAY_MS
    assert held_back(world, directory) == []


@pytest.mark.parametrize("broker_id", [11, 13])
@pytest.mark.slow_variants
def test_a_loss_ends_the_roll_even_if_no_broker_has_answered_before_the_restart(broker_id):
    world, directory = renewed()
    unit(world, broker_id).snapshot_ms = DAY_MS
    world.mute_ids = set(BROKER_IDS) - {broker_id}
    world.mute_epochs = {unit(world, broker_id).epoch}
    assert held_back(world, directory) == ROLL[: BROKER_IDS.index(broker_id) + 1]
    [roll] = directory.rolls.values()
    assert roll[broker_id] != "done"  # A roll returns the leaderships before that.


def test_a_roll_hears_of_each_objection_once(monkeypatch):
    """A real roll goes on asking while its restart commands run, and the command prints every error."""

    def roll_one(run, brokers, _skipped_ids, expect, judge):
        expect(brokers[:1])
        run._switch(run.staged.pop(brokers[0]))
        world.end_faults()
        errors = []
        for _ in range(2):
            try:
                judge(brokers[:1], are_back=False)
            except ShorterRetentionError as error:
                errors.append(error)
        assert len(errors) == 1
        raise errors[0]

    world, directory = renewed()
    world.override_ms = DAY_MS
    world.mute_epochs = {unit(world, broker_id).epoch for broker_id in BROKER_IDS}
    monkeypatch.setattr(model._Run, "roll", roll_one)
    assert held_back(world, directory) == ["restart 11"]


def lowered_by_hand(retention_ms, restarted_ids=(11,), **settings):
    """All hosts and the directory have a shorter retention, with which only these brokers have been restarted."""
    world, directory = renewed(**settings)
    directory.renewal -= 1
    directory.retention_ms = retention_ms
    world.copy_by_hand(directory, BROKER_IDS, restarted_ids=restarted_ids)
    return world, directory


@pytest.mark.parametrize(("has_provider", "restarted_ids"), [(False, [11]), (True, [11])])
@pytest.mark.slow_variants
def test_a_retention_that_was_lowered_by_hand_and_in_the_directory_stops_no_broker(has_provider, restarted_ids):
    world, directory = lowered_by_hand(30 * DAY_MS, restarted_ids, has_provider=has_provider)
    restarts = done(world, directory)
    assert restarts == ROLL[len(restarted_ids) :]
    assert ["30 days instead of 365 days" in warning for warning in world.warnings] == [True] * len(restarts)


@pytest.mark.parametrize("is_meant", [True, False])
@pytest.mark.slow_variants
def test_an_edit_by_hand_with_which_no_broker_runs_yet_needs_a_decision_and_stops_no_broker(is_meant):
    world, directory = lowered_by_hand(30 * DAY_MS, restarted_ids=[], has_provider=True)
    assert f"repeat the command with --accept {RETENTION}" in world.apply(directory)
    assert of_brokers(world.actions) == []
    if is_meant:
        assert done(world, directory, accept=[RETENTION]) == ROLL
    else:
        directory.retention_ms = 365 * DAY_MS
        done(world, directory, overwrite=["b1", "b2", "b3", "n1"])
    kept = {world.retentions_of(world.at(broker_id)).effective["retention.ms"] for broker_id in BROKER_IDS}
    assert kept == {str(directory.retention_ms)}


def test_a_new_password_in_the_providers_file_on_all_hosts_does_not_hide_the_loss_of_an_override():
    world, directory = renewed(override_ms=365 * DAY_MS, retention_ms=7 * DAY_MS, has_provider=True)
    world.override_ms = None
    directory.retention_ms = f"{7 * DAY_MS}\npassword=new"
    world.copy_by_hand(directory, BROKER_IDS)
    assert "has lost an --override" in world.apply(directory)
    assert of_brokers(world.actions) == []


def test_the_broker_that_runs_with_an_edit_by_hand_is_found_among_many(monkeypatch):
    monkeypatch.setattr("yakt.ops.apply.retention_guard.PEERS_MAX", 1)
    world, directory = lowered_by_hand(30 * DAY_MS, restarted_ids=[13], has_provider=True)
    assert done(world, directory) == ROLL[:2]


def test_another_brokers_own_override_neither_confirms_an_edit_by_hand_nor_stops_a_broker():
    world, directory = lowered_by_hand(30 * DAY_MS)
    unit(world, 11).override_ms = 1000 * DAY_MS
    assert "the run has not restarted it" in world.apply(directory)
    assert of_brokers(world.actions) == []


@pytest.mark.parametrize("has_provider", [False, True])
@pytest.mark.slow_variants
def test_an_edit_by_hand_excuses_only_the_value_in_the_files(has_provider):
    world, directory = lowered_by_hand(30 * DAY_MS, has_provider=has_provider)
    world.override_ms = DAY_MS
    assert stopped(world, directory) == ["restart 12", "hold 12"]


@pytest.mark.parametrize("slip", [None, 168, 7_776_000], ids=["no line", "hours", "seconds"])
@pytest.mark.slow_variants
def test_a_slip_that_was_copied_by_hand_does_not_reach_all_brokers(slip):
    world, directory = lowered_by_hand(slip)
    assert stopped(world, directory) == ["restart 12", "hold 12"]


def test_an_edit_by_hand_does_not_excuse_a_rejected_default():
    world, directory = lowered_by_hand(30 * DAY_MS)
    world.stored_ms = 1000 * DAY_MS
    world.rejects_stored = True
    assert stopped(world, directory) == ["restart 12", "hold 12"]


def test_a_providers_file_that_the_directory_has_never_had_excuses_nothing():
    world, directory = lowered_by_hand(30 * DAY_MS, restarted_ids=[], has_provider=True)
    directory.retention_ms = 365 * DAY_MS
    assert stopped(world, directory) == FIRST_IS_HELD


def test_an_unrelated_edit_by_hand_does_not_hide_the_loss_of_an_override():
    world, directory = renewed(override_ms=1000 * DAY_MS)
    world.override_ms = None
    directory.edits[BROKER] = "by hand"
    world.copy_by_hand(directory, [11])
    assert stopped(world, directory) == FIRST_IS_HELD


def test_a_store_that_was_copied_by_hand_does_not_hide_the_loss_of_an_override():
    world, directory = renewed(override_ms=1000 * DAY_MS, has_provider=True, store="first")
    world.override_ms = None
    world.mute_ids = {12, 13}
    directory.store = "renewed"
    world.copy_by_hand(directory, BROKER_IDS)
    assert stopped(world, directory) == FIRST_IS_HELD


def test_a_silent_broker_with_a_finding_gets_its_objection_at_once():
    world, directory = held()
    world.start(world.at(11))
    world.tick()
    world.tick()
    world.mute_ids = {11}
    began = world.now
    assert held_back(world, directory) == []
    assert world.now == began


def test_a_serving_broker_that_never_answers_only_delays_the_next_run():
    world, directory = renewed()
    interrupt_after_start(world, directory, 11)
    world.tick()
    world.mute_ids = {11}
    directory.rolls.clear()
    assert of_brokers(done(world, directory)) == ROLL[1:]
    assert ["broker 11: it could not be asked" in warning for warning in world.warnings] == [True]
    assert directory.ledger.unverified == {}


def test_an_announced_shortening_runs_unattended_and_an_idle_run_asks_no_broker():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    assert (of_brokers(done(world, directory)), world.warnings) == (ROLL, [])
    assert (done(world, directory), world.asked_ids) == ([], [])


def test_an_announcement_outlasts_an_interruption():
    world, directory = renewed()
    directory.retention_ms = 30 * DAY_MS
    interrupt_after_start(world, directory, 11)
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


def test_a_broker_that_cannot_be_stopped_is_named_and_holds_back_the_next_run():
    world, directory = renewed()
    world.override_ms = DAY_MS
    world.at_step = lambda: unit(world, 11).override_ms and world.no_ssh.add("n1")
    assert "could NOT be stopped" in world.apply(directory)
    world.end_faults()
    assert held_back(world, directory) == []


@pytest.mark.parametrize("down_ids", [(12,), (11, 12)])
def test_brokers_that_were_down_are_judged_too(down_ids):
    world, directory = renewed()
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


@pytest.mark.parametrize("down_ids", [(12,), BROKER_IDS])
@pytest.mark.slow_variants
def test_an_override_that_brokers_have_always_had_stops_nothing(down_ids):
    world, directory = renewed(override_ms=DAY_MS)
    crash(world, down_ids)
    done(world, directory)


def test_a_shortening_from_another_copy_stops_nothing_after_a_power_cut():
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
    assert stopped(world, directory, is_unattended=True) == []
    assert held_back(world, directory) == ["start 11"]
    assert held_back(world, directory) == []
    done(world, directory, accept=[RETENTION])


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


def test_a_shortening_after_a_power_cut_fails_the_run_but_stops_no_broker():
    world, directory = renewed()
    crash(world, BROKER_IDS)
    world.override_ms = DAY_MS
    assert held_back(world, directory) == ["start 11", "start 12", "start 13"]
    assert sum("1 day instead of 365 days" in warning for warning in world.warnings) == 3


@pytest.mark.parametrize("is_started_by_hand", [False, True])
@pytest.mark.slow_variants
def test_a_known_shortening_does_not_reach_the_last_complete_replicas(is_started_by_hand):
    world, directory = held()
    if is_started_by_hand:
        world.start(world.at(11))
        world.end_faults()
    crash(world, [12, 13])
    assert stopped(world, directory, is_unattended=True) == ["start 12", "start 13", "hold 12", "hold 13"]


def test_an_accepted_override_of_one_broker_is_tolerated_until_it_is_removed():
    world, directory = renewed()
    directory.renewal -= 1
    for override_ms, accept in (30 * DAY_MS, [RETENTION]), (30 * DAY_MS, []), (None, []):
        crash(world, [11])
        world.override_ms = override_ms
        assert done(world, directory, accept=accept) == ["start 11"]
    crash(world, [11])
    world.override_ms = 30 * DAY_MS
    assert stopped(world, directory) == ["start 11", "hold 11"]


def test_a_shortening_that_nobody_has_accepted_excuses_no_later_start():
    world, directory = renewed()
    crash(world, BROKER_IDS)
    world.override_ms = DAY_MS
    held_back(world, directory)
    done(world, directory)
    unit(world, 12).override_ms = None
    crash(world, [11])
    assert stopped(world, directory) == ["start 11", "hold 11"]


def test_a_tolerated_override_does_not_excuse_a_rejected_default():
    world, directory = renewed(override_ms=DAY_MS)
    world.stored_ms = 1000 * DAY_MS
    world.rejects_stored = True
    crash(world, [11])
    assert stopped(world, directory) == ["start 11", "hold 11"]


def test_a_broker_that_loses_a_longer_override_while_it_is_down_gets_a_warning():
    world, directory = renewed(override_ms=1000 * DAY_MS)
    directory.renewal -= 1
    world.override_ms = None
    crash(world, [11])
    done(world, directory)
    assert ["365 days instead of 1000 days" in warning for warning in world.warnings] == [True]


def test_a_broker_that_another_copy_has_repaired_is_started_after_a_crash():
    world, directory = held()
    world.override_ms = None
    done(world, other_copy(directory))
    crash(world, [11])
    assert of_brokers(done(world, directory, is_unattended=True))[0] == "start 11"


def test_the_loss_of_an_override_that_kept_more_than_the_file_is_a_hidden_shortening():
    world, directory = renewed(override_ms=1000 * DAY_MS)
    world.override_ms = None
    assert stopped(world, directory) == FIRST_IS_HELD


@pytest.mark.parametrize("has_restarts", [False, True])
@pytest.mark.parametrize("failure", ["typo", "override"])
@pytest.mark.slow
def test_a_failed_run_does_not_object_to_a_later_shortening_from_another_copy(failure, has_restarts):
    world, directory = renewed()
    if failure == "typo":
        directory.edits[BROKER] = "broken"
    else:
        world.override_ms = DAY_MS
    assert "broker 11" in world.apply(directory)
    world.override_ms = None
    directory.edits[BROKER] = "corrected"
    directory.retention_ms = 90 * DAY_MS
    done(world, other_copy(directory))
    directory.renewal += has_restarts
    assert (of_brokers(done(world, directory)), world.warnings) == (ROLL * has_restarts, [])


def test_a_value_that_another_copy_has_accepted_gets_one_warning():
    world, directory = held()
    done(world, other_copy(directory), is_unattended=True, accept=[RETENTION])
    for warnings in (1, 0):
        done(world, directory)
        assert len(world.warnings) == warnings


@pytest.mark.parametrize("broker_id", [11, 13])
@pytest.mark.slow
def test_the_advice_for_a_broker_that_is_left_running_leads_to_a_complete_run(broker_id):
    world, directory = renewed()
    unit(world, broker_id).snapshot_ms = DAY_MS
    interrupt_after_start(world, directory, broker_id)
    assert held_back(world, directory) == []
    unit(world, broker_id).service = Service.RETIRED
    crash(world, [broker_id])
    assert stopped(world, directory, is_unattended=True) == []
    assert stopped(world, other_copy(directory), is_unattended=True) == []
    unit(world, broker_id).disks.clear()
    done(world, directory, is_unattended=True, empty_disk=[world.at(broker_id).host])


def test_a_revived_default_is_a_loss_that_an_empty_disk_ends():
    world, directory = renewed()
    unit(world, 11).snapshot_ms = DAY_MS
    assert stopped(world, directory) == FIRST_IS_HELD
    unit(world, 11).disks.clear()
    assert "sudo touch" in world.apply(directory, empty_disk=["n1"])
    unit(world, 11).touches += 1
    done(world, directory, is_unattended=True, empty_disk=["n1"])


def test_a_broker_is_not_believed_about_a_default_if_the_quorum_does_not_tell(monkeypatch):
    def refuse(*_):
        raise NotYetError("no permission")

    world, directory = renewed()
    monkeypatch.setattr(model._Run, "stored_defaults", refuse)
    unit(world, 11).snapshot_ms = DAY_MS
    assert stopped(world, directory) == FIRST_IS_HELD


def test_a_failover_does_not_turn_a_new_default_into_a_loss(monkeypatch):
    def fail_once(run, broker_ids):
        if world.stored_ms and not next(attempts):
            raise NotYetError("no leader")
        return ask(run, broker_ids)

    world, directory = renewed()
    attempts = count()
    ask = model._Run.stored_defaults
    monkeypatch.setattr(model._Run, "stored_defaults", fail_once)
    crash(world, [11])
    world.at_step = lambda: "start 11" in world.actions and setattr(world, "stored_ms", DAY_MS)
    done(world, directory)


def test_another_copy_learns_from_the_host_that_a_broker_is_held():
    world, directory = held()
    other = other_copy(directory)
    assert stopped(world, other, is_unattended=True) == []
    assert stopped(world, other, is_unattended=True, accept=["super.users"]) == []
    [line] = held_brokers.plan_lines(world.plan, other.ledger)
    assert "an earlier run has stopped it" in line
    assert stopped(world, other) == ["start 11", "hold 11"]


def test_another_copy_does_not_take_a_start_by_hand_for_normal():
    world, directory = held()
    world.start(world.at(11))
    world.end_faults()
    assert stopped(world, other_copy(directory)) == FIRST_IS_HELD


def test_a_broker_that_returns_to_its_former_host_is_not_taken_for_held():
    world, directory = renewed()
    directory.move_broker(13)
    done(world, directory, empty_disk=["b3x"])
    crash(world, [13])
    directory.departures = (world.at(13),)
    directory.brokers[13] = "b3"
    done(world, directory, is_unattended=True)


@pytest.mark.parametrize("skip", [[], ["n1"]])
@pytest.mark.slow_variants
def test_a_held_broker_blocks_restarts_but_not_the_start_of_another(skip):
    world, directory = held()
    world.override_ms = None
    crash(world, [12])
    assert stopped(world, directory, is_unattended=True, skip=skip) == ["start 12"]
    assert world.at(12) in world.serving()


def test_a_held_broker_blocks_the_restart_of_a_fenced_one_and_a_move():
    world, directory = held()
    world.cut_off.add(world.at(12))
    assert stopped(world, directory) == []
    world.end_faults()
    directory.move_broker(13)
    assert stopped(world, directory, empty_disk=["b3x"]) == []


def test_a_ledger_of_0_12_0_keeps_its_finding(tmp_path):
    _, directory = held()
    start = directory.ledger.unverified["11"]
    year = {"retention.ms": str(365 * DAY_MS)}
    month = {"retention.ms": str(30 * DAY_MS)}
    old = {"effective": year, "stored": {}, "is_binding": True, "announced": {}, "findings": {}, "inputs": ""}
    expectations = {
        "11": old | {"findings": start.findings, "inputs": start.inputs},
        "12": old | {"announced": month},
        "13": old | {"is_binding": False},
    }
    last_answers = {"11": {"effective": year, "configured": year}, "12": {"effective": month, "configured": year}}
    (tmp_path / LEDGER).parent.mkdir()
    (tmp_path / LEDGER).write_text(json.dumps({"expectations": expectations, "last_answers": last_answers}))
    assert ledger.load(tmp_path).unverified == {"11": start, "12": ledger.UnverifiedStart(month)}
    assert ledger.load(tmp_path).tolerated == {"12": month}
