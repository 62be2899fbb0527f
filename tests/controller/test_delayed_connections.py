"""A broker is not judged while its connection may wait at the leader, and other clients shield no dead broker."""

import pytest

from tests.controller.degraded import Fleet
from yakt.controller.delayed_connections import Arrival, DelayedConnections
from yakt.controller.sessions import BrokerSessions
from yakt.ids import Instant
from yakt.metadata.request import Origin

OWN, OTHER = "192.0.2.1", "192.0.2.2"
STEP_S = 0.125


def fenced_at(waits, *, address=f"{OWN}:5000", are_signs=False, paused_s=0):
    """When a session of 9 s ends. Each wait is a connection's host, start and end."""
    sessions = BrokerSessions(-paused_s)
    sessions.renew(1, 5, -paused_s, 9000)
    sessions.renew(1, 5, 0.0, 9000).origin = address and Origin(address=address)
    delayed = sessions.delayed_connections
    arrivals = [(Arrival(host, start), end) for host, start, end in waits]
    for step in range(1000):
        now = Instant(step * STEP_S)
        for arrival, end in arrivals:
            if now == arrival.opened_at:
                delayed.note_queued(arrival, now)
            if now == end:
                delayed.note_turn(arrival, now)
            if now == end and are_signs:
                delayed.note_sign_of_broker(arrival, now)
        sessions.postpone_for_connections(now)
        if sessions.expire(now):
            return pytest.approx(now, abs=0.5)
    return None


def crowd(host, wait_s):
    return [(host, start, start + wait_s) for start in range(100)]


@pytest.mark.parametrize("paused_s", [0, 100])
@pytest.mark.parametrize(("end", "expected"), [(5, 9), (8, 10), (15, 17), (100, 39)])
def test_a_session_outlasts_the_wait_of_its_connection_for_a_limited_time(end, expected, paused_s):
    assert fenced_at([(OWN, 1, end)], paused_s=paused_s) == expected


def test_a_crowd_from_other_addresses_delays_no_fencing():
    assert fenced_at(crowd(OTHER, 20), are_signs=True) == 9


def test_connections_that_are_served_at_once_delay_no_fencing():
    assert fenced_at(crowd(OWN, STEP_S), are_signs=True) == 9


@pytest.mark.parametrize("address", [f"{OWN}:5000", None])
def test_an_endless_crowd_that_may_hide_the_broker_delays_its_fencing_by_one_wait(address):
    assert fenced_at(crowd(OWN, 1), address=address) == 12


@pytest.mark.parametrize("address", [f"{OWN}:5000", None])
def test_the_next_connection_of_a_broker_counts_too(address):
    assert fenced_at([(OWN, 1, 12), (OWN, 13, 24)], address=address, are_signs=True) == 26


def test_past_connections_take_no_memory():
    delayed = DelayedConnections()
    for second in range(100):
        arrival = Arrival(f"192.0.2.{second}", second)
        delayed.note_queued(arrival, second)
        delayed.note_turn(arrival, second + 1)
        delayed.note_sign_of_broker(arrival, second + 1)
    assert len(delayed._sources) + len(delayed._sources[None].arrivals) < 12


def test_a_broker_whose_fetch_waits_for_its_handshake_is_stalled_only_after_the_limit():
    fleet = Fleet(on=())
    fleet.cluster.active.sessions.delayed_connections.note_queued(Arrival("", fleet.now), fleet.now)
    fleet.fail(0, "no fetches")
    fleet.run(35)
    assert not fleet.ever_shown
    fleet.run(8)
    assert fleet.signs == {0: ["stalled"]}
