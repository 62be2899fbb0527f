"""The table of the benchmark of degraded brokers."""

from tests.bench.crashes.figures import Pause
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.figures import Outage, format_row


def test_a_median_does_not_hide_a_producer_that_stayed_stuck():
    outages = [
        Outage(Pause(9), Pause(8), True, 0),
        Outage(Pause(30), Pause(100, has_ended=False), False, 7),
        Outage(Pause(10), Pause(9), True, 0),
    ]
    assert format_row("YAKt", Fault.LISTENER, outages) == (
        "| YAKt | listener unreachable | 3 | 10.0 s (9.0 to 30.0) | 8.0 s, over 100.0 s, 9.0 s | 2 of 3 | 0, 7, 0 |"
    )
