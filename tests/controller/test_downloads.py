"""Modelled brokers download over links of different widths, and give each fetch 2 s."""

import pytest

from yakt.controller import downloads
from yakt.controller.downloads import SIZE_MAX, SIZE_MIN, Downloads, Position, Response

TIMEOUT_S = 2


class Fetcher:
    """Broker 11. Each record has one byte. After a timeout, the broker starts a snapshot anew."""

    def __init__(self):
        self.downloads = Downloads()
        self.clock = self.received = self.timeouts = 0

    def fetch(self, mbit_per_s, round_trip_s=0.15, *, batch_size=0, is_snapshot=False):
        position = Position(5, self.received) if is_snapshot else Position(self.received)
        self.downloads.note_request(11, position, self.clock)
        size = batch_size or self.downloads.limit_of(11)
        self.downloads.note_response(11, Response(position, size, bool(batch_size), self.clock))

        takes_s = round_trip_s + 8 * size / (mbit_per_s * 1e6)
        self.clock += min(takes_s, TIMEOUT_S)
        if takes_s < TIMEOUT_S:
            self.received += size
        else:
            self.timeouts += 1
            self.received = 0 if is_snapshot else self.received
        return size


@pytest.mark.parametrize("is_snapshot", [False, True])
@pytest.mark.parametrize("round_trip_s", [0.001, 0.15, 0.55])
@pytest.mark.parametrize("mbit_per_s", [0.1, 0.5, 1, 3])
def test_a_broker_uses_much_of_a_narrow_link_and_seldom_times_out(mbit_per_s, round_trip_s, is_snapshot):
    broker = Fetcher()
    while broker.clock < 300:
        broker.fetch(mbit_per_s, round_trip_s, is_snapshot=is_snapshot)
        assert not broker.downloads.stuck(broker.clock)
    assert 8 * broker.received / broker.clock > 0.4 * mbit_per_s * 1e6
    assert broker.timeouts <= 12


def test_the_size_falls_to_a_minimum_and_doubles_once_the_link_allows():
    broker = Fetcher()
    assert [broker.fetch(0.001) >> 10 for _ in range(6)] == [1024, 256, 64, 16, 4, 4]
    assert not broker.downloads.stuck(broker.clock)
    assert [broker.fetch(1000) for _ in range(9)] == [SIZE_MIN << step for step in range(9)]


def test_the_limit_of_an_idle_broker_ends_with_time_and_not_with_small_responses():
    broker = Fetcher()
    broker.fetch(3)
    for _ in range(20):
        broker.fetch(3, batch_size=5000)
    assert broker.downloads.limit_of(11) == SIZE_MAX // 4
    while broker.clock < 65:
        broker.fetch(3, batch_size=72)
    assert not broker.downloads.watched


@pytest.mark.parametrize("end", ["arrives", "stops"])
def test_a_broker_is_stuck_from_its_third_timeout_until_the_batch_arrives_or_it_stops(end):
    broker = Fetcher()
    for is_stuck in (False, False, False, True):
        broker.fetch(3, batch_size=SIZE_MAX)
        assert bool(broker.downloads.stuck(broker.clock)) == is_stuck
    if end == "arrives":
        broker.fetch(100, batch_size=SIZE_MAX)
        broker.fetch(100, batch_size=72)
    else:
        broker.clock += 60
    assert not broker.downloads.stuck(broker.clock)


def test_a_broker_that_asks_again_at_once_is_not_told_to_raise_its_timeouts():
    broker = Fetcher()
    for _ in range(10):
        broker.fetch(1000, batch_size=SIZE_MAX)
        broker.received = 0
    assert not broker.downloads.stuck(broker.clock + TIMEOUT_S)


def test_large_responses_that_arrive_quickly_excuse_nothing():
    broker = Fetcher()
    for _ in range(10):
        assert broker.fetch(100) == SIZE_MAX
        assert not broker.downloads.is_slow(11, broker.clock)


def test_the_number_of_watched_brokers_is_bounded(monkeypatch):
    monkeypatch.setattr(downloads, "BROKERS_MAX", 3)
    known = Downloads()
    for broker_id in range(5):
        known.note_response(broker_id, Response(Position(0), SIZE_MAX, False, 0))
    assert list(known.watched) == [2, 3, 4]
