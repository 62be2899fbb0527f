"""Large lists take budget."""

from yakt.line.port.row_budget import LARGE, RowBudget


def test_one_large_list_at_a_time_and_small_ones_at_once() -> None:
    """Six clients that pipelined large lists made everybody else wait, and the leader lost its leadership."""
    budget = RowBudget[str](at_once_max=10_000, held_max=50_000)
    assert budget.start("a", 10_000)
    assert not budget.start("b", 10_000)
    assert not budget.start("c", 5_000)
    assert budget.start("small", LARGE)
    assert budget.next() is None
    budget.answered(10_000)
    assert [budget.next(), budget.next()] == ["b", None]
    budget.answered(10_000)
    assert budget.next() == "c"


def test_replies_that_nobody_reads_hold_up_large_lists_until_they_are_sent() -> None:
    budget = RowBudget[str](at_once_max=10_000, held_max=15_000)
    assert budget.start("a", 10_000)
    budget.answered(10_000)
    budget.hold(10_000)
    assert not budget.start("b", 10_000)
    assert budget.next() is None
    assert budget.is_blocked_by_replies
    budget.sent(10_000)
    assert budget.next() == "b"
    assert not budget.has_waiting
