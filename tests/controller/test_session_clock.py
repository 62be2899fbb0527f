"""Broker sessions run on a clock that stops while the leader does. test_sessions.py compares them with a model."""

import math

import pytest

from yakt.controller.sessions import BrokerSessions


@pytest.fixture
def sessions():
    """Broker 1 has begun a session of 8 s in epoch 5 at the time 0, so the leader checks once a second."""
    made = BrokerSessions(0.0)
    made.renew(1, 5, 0.0, 8000)
    return made


def fenced_at(sessions):
    """Check whenever the sessions ask for it, as the leader does. Returns when each session ended, by broker."""
    ended = {}
    while (now := sessions.deadline) < math.inf:
        while (session := sessions.expire(now)) is not None:
            ended[session.broker_id] = now
    return ended


def test_the_time_left_is_the_same_before_and_after_the_leader_notices_that_it_stood_still(sessions):
    assert sessions.left_s(1, 5, 100.0) == 6
    assert sessions.check(100.0) == 98
    assert sessions.left_s(1, 5, 100.0) == 6
    assert fenced_at(sessions) == {1: 106}


@pytest.mark.parametrize("epoch", [5, None])
def test_a_heartbeat_that_arrives_after_a_standstill_renews_the_session_for_its_length(sessions, epoch):
    sessions.note_arrival(1, epoch, 100.0)
    assert sessions.expire(100.0) is None
    assert fenced_at(sessions) == {1: 108}


def test_a_heartbeat_of_another_epoch_renews_nothing(sessions):
    sessions.note_arrival(1, 4, 1.0)
    assert fenced_at(sessions) == {1: 8}


def test_a_broker_that_registers_again_with_a_shorter_session_is_fenced_when_that_ends(sessions):
    sessions.renew(2, 6, 0.0, 4000)
    sessions.renew(1, 7, 0.0, 2000)
    assert fenced_at(sessions) == {1: 2, 2: 4}


def test_the_leader_checks_less_often_once_the_shortest_session_has_ended(sessions):
    sessions.renew(2, 6, 0.0, 2000)
    assert sessions.check_interval_s == 0.25
    sessions.end(2)
    assert sessions.check_interval_s == 1


def test_a_leader_without_sessions_need_not_check_and_has_not_stood_still():
    assert BrokerSessions(0.0).check(100.0) == 0
