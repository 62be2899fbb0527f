"""The table of the benchmark of degraded brokers."""

from tests.bench.crashes.figures import Pause
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.figures import Loss, Outage, format_row


def test_a_median_does_not_hide_a_producer_that_stayed_stuck():
    outages = [
        Outage(Pause(9), Pause(8), Pause(1), True, Loss(0, 80), Loss(0, 40)),
        Outage(Pause(30), Pause(100, has_ended=False), Pause(2), False, Loss(0, 60), Loss(7, 50)),
        Outage(Pause(10), Pause(9), Pause(3), True, Loss(0, 70), Loss(0, 30)),
    ]
    assert format_row("YAKt", Fault.LISTENER, outages) == (
        "| YAKt | listener unreachable | 3 | 10.0 s (9.0 to 30.0) | 8.0 s, over 100.0 s, 9.0 s | 2.0 s (1.0 to 3.0) "
        "| 2 of 3 | 0 of 80, 0 of 60, 0 of 70 | 0 of 40, 7 of 50, 0 of 30 |"
    )
