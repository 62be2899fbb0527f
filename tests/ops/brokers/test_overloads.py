"""A verdict of overload covers only the lag that was watched."""

import pytest

from yakt.ops.brokers.admin import Failure
from yakt.ops.brokers.catch_up import Handover, Lag
from yakt.ops.brokers.overloads import Overloads

BUSY, RARE, OTHER = (Handover(("orders", number), 11, 12) for number in range(3))


def verdicts(*ends):
    """Look every 5 s at a handover with these ends of the two logs."""
    overloads = Overloads()
    found = []
    for number, pair in enumerate(ends):
        overloads.note([BUSY], {BUSY: Lag(*pair)}, 5 * number)
        found.append(overloads.is_overloaded(BUSY))
    return found


STEADY = [(100, 0), (200, 100), (300, 200)]


def test_a_verdict_takes_two_passes_and_ends_when_the_lag_shrinks():
    assert verdicts(*STEADY, (400, 350)) == [False, False, True, False]


def test_a_verdict_ends_when_the_follower_stands_still():
    assert not verdicts(*STEADY, *[(300, 200)] * 3)[-1]


@pytest.mark.parametrize("copied", [250, 300])
def test_a_verdict_does_not_cover_a_burst(copied):
    assert not verdicts(*STEADY, (10_000, copied))[-1]


def test_a_lag_that_keeps_multiplying_is_an_overload():
    assert verdicts((10, 0), (100, 10), (1000, 100), (10_000, 1000))[-1]


@pytest.mark.parametrize("was_asked", [False, True])
def test_a_joint_verdict_does_not_cover_a_log_that_was_not_compared_before(was_asked):
    overloads = Overloads()
    unknown = {OTHER: Failure(-1, "no answer")} if was_asked else {}
    for number, pair in enumerate(STEADY):
        overloads.note([BUSY, RARE, *unknown], {BUSY: Lag(*pair), **unknown}, 5 * number)
    overloads.note([BUSY, RARE, OTHER], {BUSY: Lag(400, 300), RARE: Lag(1, 0), OTHER: Lag(50, 0)}, 15)
    assert (overloads.is_overloaded(RARE), overloads.is_overloaded(OTHER)) == (True, False)


def test_a_high_watermark_that_stands_still_neither_gets_nor_prevents_a_verdict():
    overloads = Overloads()
    stuck = OTHER._replace(successor=None)
    for number, pair in enumerate(STEADY):
        rare = {RARE: Lag(1, 0)} if number == 2 else {}
        overloads.note([BUSY, RARE, stuck], {BUSY: Lag(*pair), stuck: Lag(5, 0), **rare}, 5 * number)
    assert (overloads.is_overloaded(RARE), overloads.is_overloaded(stuck)) == (True, False)
