"""Outages and fencings are judged by the faults at their time."""

import pytest
from msgspec.structs import replace

from tests.faults.availability import (
    demotions_without_quorum,
    fencings_without_quorum,
    seconds_without_writes,
    unhealed,
    violations,
)
from tests.faults.example import IN_SYNC, example
from tests.faults.history import Metadata


@pytest.mark.parametrize(
    "steps",
    [
        "",
        "80 60 hang-syncs 1",
        "80 60 cut 1 all",
        "80 60 block-port 1 brokers",
        "80 15 kill 1; 96 9 kill 2",
        "90 20 kill 12; 90 20 demote 11",
        "20 60 pause 11",
        "80 60 cut 11 clients",
        "101 9 pause 11",
        "80 60 cut-site 2",
        "80 60 power-off-site 13",
    ],
)
def test_a_healthy_broker_must_not_be_fenced_or_demoted_while_the_quorum_works(steps):
    history = example(steps)
    history.metadata.fencings = history.metadata.demotions = [(100, 11)]
    assert list(violations(history)) == [f"the healthy broker 11 was {verb} at 100 s" for verb in ("fenced", "demoted")]


@pytest.mark.parametrize(
    ("steps", "counted"),
    [
        ("90 20 pause 11", 0),
        ("88 8 cut 11 controllers", 0),
        ("80 19 kill 1; 85 30 pause 2", 1),
        ("80 19 kill 1; 75 30 remove-voter 2", 1),
        ("80 60 cut 1 11", 0),
        ("92 60 cut-site 1", 0),
        ("99 9 kill 11", 0),
        ("90 20 cut 1 brokers; 99 9 pause 11", 0),
    ],
)
def test_a_broker_may_be_fenced_if_its_heartbeats_cannot_arrive(steps, counted):
    history = example(steps)
    history.metadata.fencings = history.metadata.demotions = [(100, 11)]
    assert not list(violations(history))
    assert fencings_without_quorum(history) == demotions_without_quorum(history) == counted


@pytest.mark.parametrize("steps", ["97 20 pause 11", "97 20 cut-site 1", "97 2 kill 1; 97 9 kill 2"])
def test_a_running_broker_keeps_its_session_when_a_fault_begins(steps):
    history = example(steps)
    history.metadata.fencings = [(100, 11)]
    assert list(violations(history)) == ["the running broker 11 was fenced at 100 s, before its session ended"]


@pytest.mark.parametrize(
    ("steps", "is_violation"),
    [("20 80 cut-site 1", True), ("20 80 power-off-site 1", True), ("20 80 cut-site 1; 20 80 kill 12", False)],
)
def test_writes_must_go_on_without_one_site_even_if_it_has_two_brokers(steps, is_violation):
    history = example(steps, outage=(20, 100))
    history.options = replace(history.options, round_trip_ms=80)
    assert bool(list(violations(history))) is is_violation


@pytest.mark.parametrize(
    ("steps", "dropped", "is_violation"),
    [
        ("", False, True),
        ("20 80 block-port 11 all; 23 40 kill 1", False, True),
        ("20 80 block-port 11 all; 40 10 restart 11", False, True),
        ("20 80 block-port 11 all; 40 20 restart 11", False, False),
        ("20 80 block-port 11 all; 60 5 kill 1", False, False),
        ("20 80 hang-disk 11", False, True),
        ("20 80 cut 11 12", False, True),
        ("20 80 cut 11 12; 20 80 cut 11 13", False, False),
        ("20 80 kill 11; 20 80 kill 12", False, False),
        ("20 80 kill 11; 20 80 kill 1; 20 80 kill 2", False, False),
        ("20 80 kill 11; 20 80 kill 1; 20 20 kill 2", False, True),
        ("20 80 cut 11 brokers", False, False),
        ("20 80 cut 11 brokers", True, True),
        ("20 80 hang-data-disk 11", False, False),
        ("20 80 hang-data-disk 11", True, True),
        ("20 30 hang-data-disk 11", False, True),
        ("20 80 block-port 11 brokers", True, False),
        ("20 80 cut 11 clients", True, False),
    ],
)
def test_a_long_outage_is_a_violation_if_the_controller_could_have_ended_it(steps, dropped, is_violation):
    history = example(steps, outage=(20, 100), dropped=dropped)
    expected = ["orders:0 took no writes from 20 s to 100 s, although it could have"]
    assert list(violations(history)) == (expected if is_violation else [])
    assert seconds_without_writes(history) == 80


@pytest.mark.parametrize(
    ("others", "elr", "is_violation"),
    [("; 30 9 kill 12; 30 9 kill 13", (), False), ("; 30 9 pause 12; 30 9 pause 13", (13,), True), ("", (), True)],
)
def test_a_faulty_leader_may_stay_only_if_other_failures_left_nobody_to_elect(others, elr, is_violation):
    history = example(f"20 80 block-port 11 all{others}", outage=(20, 100))
    history.metadata.partitions["orders:0"].append(replace(IN_SYNC, since=35, isr=(11,), elr=elr))
    assert bool(list(violations(history))) is is_violation


@pytest.mark.parametrize(
    ("others", "is_violation"),
    [("22 9 pause 12", False), ("22 9 pause 13", False), ("22 9 pause 14", True), ("40 9 pause 12", True)],
)
def test_a_leader_with_hung_disks_may_stay_only_if_no_other_leader_could_drop_it(others, is_violation):
    history = example(f"20 80 hang-disk 11; {others}", outage=(20, 100))
    history.metadata.partitions["orders:1"] = [replace(IN_SYNC, leader=12)]
    assert bool(list(violations(history))) is is_violation


def test_nobody_can_replace_the_last_replica_in_sync_if_it_fails_again_before_the_others_have_rejoined():
    history = example("10 20 kill 12; 10 20 kill 13; 25 40 restart 11; 67 60 cut 11 all", outage=(20, 130))
    history.metadata.partitions["orders:0"].append(replace(IN_SYNC, since=20, isr=(11,)))
    assert not list(violations(history))


def test_a_refused_removal_of_a_voter_excuses_no_fencing():
    history = example("80 30 hang-syncs 1; 85 30 remove-voter 2")
    history.events[1].had_no_effect = True
    history.metadata.fencings = [(100, 11)]
    assert list(violations(history)) == ["the healthy broker 11 was fenced at 100 s"]


def test_a_broker_that_the_others_have_lost_may_be_demoted_but_not_fenced():
    history = example("80 30 cut 12 11; 80 30 cut 13 11", dropped=True)
    history.metadata.fencings = history.metadata.demotions = [(100, 11)]
    assert list(violations(history)) == ["the healthy broker 11 was fenced at 100 s"]


def test_a_short_outage_only_counts_and_one_that_never_ends_counts_until_the_end():
    assert not list(violations(example(outage=(20, 64))))
    assert seconds_without_writes(example()) == 0
    assert seconds_without_writes(example(outage=(150, 999))) == 50


def test_a_cluster_has_healed_when_nothing_is_left_of_its_faults():
    assert not list(unhealed(example().metadata))
    changes = {"a:0": {"isr": (11, 12)}, "a:1": {"is_moving": True}, "a:2": {"leader": 12}}
    partitions = {name: [IN_SYNC, replace(IN_SYNC, **change)] for name, change in changes.items()}
    assert list(unhealed(Metadata(partitions=partitions, fenced={11}, demoted={12}))) == [
        "broker 11 is fenced",
        "broker 12 is demoted",
        "a:0 has the replicas (11, 12, 13), but the ISR (11, 12)",
        "a:1 is still being reassigned",
        "a:2 is not led by its preferred replica",
    ]
