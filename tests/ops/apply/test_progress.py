"""Waiting and watching, by a clock that only sleeping advances."""

from types import SimpleNamespace

from yakt.ops.apply import progress


def test_a_watch_outlasts_the_timeout_and_ends_with_a_check(monkeypatch):
    clock = SimpleNamespace(now=0)
    clock.monotonic = lambda: clock.now
    clock.sleep = lambda seconds: setattr(clock, "now", clock.now + seconds)
    monkeypatch.setattr(progress, "time", clock)
    checked_at = []
    progress.PrintedProgress(timeout_s=1).watch(3, lambda: checked_at.append(clock.now))
    assert checked_at == [0, 1, 2, 3]
