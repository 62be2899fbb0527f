"""The trials of liveness fail for a cluster that is broken in the way that each looks for, and only for that."""

import pytest

from yakt.errors import ViolationError
from yakt.lab.sim import idle_trials, liveness, majority_trial
from yakt.lab.sim.faults import both_ways
from yakt.lab.sim.idle_trials import run_idle_trials
from yakt.lab.sim.parameters import Parameters
from yakt.lab.sim.simulation import Simulation
from yakt.raft import reads, vote
from yakt.raft.events import RemoveVoterRequested


@pytest.fixture
def idle():
    """Three voters that have committed writes, and whose clients have stopped."""
    simulation = Simulation(1, Parameters(nodes=3, readers=0, think=0.2, has_idle_trials=True))
    simulation.start()
    simulation.scheduler.run(until=2.0)
    for client in simulation.clients:
        client.is_stopped = True
    simulation.scheduler.run(until=3.0)
    return simulation


@pytest.fixture
def leader_is_cut_off(idle, monkeypatch):
    [leader] = idle.operator.leaders
    others = [node for node in idle.nodes if node != leader.id]
    blocked = frozenset(both_ways((leader.id, other) for other in others))
    monkeypatch.setattr(majority_trial, "choose_majority", lambda *_: (others, blocked))
    return leader


def test_the_majority_trial_waits_for_the_successor_of_an_idle_leader_that_is_cut_off(idle, leader_is_cut_off):
    majority_trial.run_majority_trial(idle, leader_is_cut_off)
    assert idle.operator.leaders[-1] is not leader_is_cut_off
    assert idle.lineages.excuses == ()
    assert not idle.faults.is_stopped
    assert not any(client.is_stopped for client in idle.clients)


def test_l23_a_majority_elects_nobody(idle, leader_is_cut_off, monkeypatch):
    monkeypatch.setattr(vote, "can_grant_pre_vote", lambda _: False)
    with pytest.raises(ViolationError, match="L23"):
        majority_trial.run_majority_trial(idle, leader_is_cut_off)


def test_a_leader_that_alone_has_the_record_of_its_removal_is_no_excuse(idle):
    """Its log is ahead of all others and does not make it a voter, but it can still be elected."""
    [leader] = idle.operator.leaders
    follower, cut_off = (node for node in idle.nodes.values() if node is not leader)
    for voter in (cut_off, leader):
        leader.change_voters(RemoveVoterRequested(voter.key))
        while voter.key in leader.checker.voters_of(leader.disk):
            idle.scheduler.run(events=1)
        if voter is cut_off:
            idle.scheduler.run(until=idle.scheduler.now + 1.0)
    assert follower.disk.end_offset < leader.disk.end_offset
    assert liveness.can_go_on_with(idle, [leader.id, follower.id])


def test_not_waiting_for_a_node_that_has_missed_its_removal_counts_as_an_excuse(idle, monkeypatch):
    [leader] = idle.operator.leaders
    follower, removed = (node for node in idle.nodes.values() if node is not leader)
    idle.network.blocked = frozenset(both_ways([(leader.id, removed.id)]))
    leader.change_voters(RemoveVoterRequested(removed.key))
    idle.scheduler.run(until=idle.scheduler.now + 1.0)
    monkeypatch.setattr(majority_trial, "choose_majority", lambda *_: ([leader.id, follower.id], frozenset()))
    majority_trial.run_majority_trial(idle, removed)
    [excuse] = idle.lineages.excuses
    assert "had missed its removal" in excuse


def test_a_healthy_cluster_passes_the_idle_trials(idle):
    run_idle_trials(idle, limit=5.0)
    assert idle.lineages.main.answers.answered == 3


def test_l21_the_followers_get_no_read_confirmed(idle, monkeypatch):
    monkeypatch.setattr(reads, "on_request", lambda *_: None)
    with pytest.raises(ViolationError, match="L21"):
        run_idle_trials(idle, limit=5.0)


def test_l22_a_voter_grants_a_pre_vote_although_it_hears_the_leader(idle, monkeypatch):
    monkeypatch.setattr(vote, "can_grant_pre_vote", lambda _: True)
    monkeypatch.setattr(idle_trials, "ISOLATED_SHARE", 0.0)
    with pytest.raises(ViolationError, match="L22"):
        run_idle_trials(idle, limit=5.0)
