"""Waiting and watching, by a clock that only sleeping advances."""

from types import SimpleNamespace

import pytest

from yakt.ops.apply import progress


@pytest.fixture
def clock(monkeypatch):
    clock = SimpleNamespace(now=0)
    clock.monotonic = lambda: clock.now
    clock.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)
    monkeypatch.setattr(progress, "time", clock)
    return clock


def test_a_watch_outlasts_the_timeout_and_ends_with_a_check(clock):
    checked_at = []
    progress.PrintedProgress(timeout_s=1).watch(3, lambda: checked_at.append(clock.now))
    assert checked_at == [0, 1, 2, 3]


@pytest.mark.parametrize(("done_at", "ended_at"), [(0, 0), (2, 2), (9, 3)])
def test_a_poll_outlasts_the_timeout_and_ends_with_its_condition_or_its_time(clock, done_at, ended_at):
    progress.PrintedProgress(timeout_s=1).poll(3, lambda: clock.now >= done_at)
    assert clock.now == ended_at
