"""The pauses and the table of the benchmark of broker crashes."""

from tests.bench.crashes.figures import COLUMNS, Acknowledgements, Pause, Result


def acknowledged(*records):
    """Each record is its partition, and the seconds at which it was sent and acknowledged."""
    acknowledgements = Acknowledgements()
    for partition, sent, at in records:
        acknowledgements.add(f"acknowledged {partition} java-{sent * 1000} {at * 1000}")
    return acknowledgements


def test_a_busy_partition_does_not_hide_the_pause_of_another():
    seen = acknowledged((0, 1, 1), *((1, at, at) for at in range(1, 11)), (0, 3, 9))
    assert (seen.longest_pause([0, 1], 2, 10), seen.longest_pause([1], 2, 10)) == (Pause(8), Pause(1))


def test_the_pause_of_an_earlier_failure_is_left_out():
    seen = acknowledged((0, 1, 1), (0, 2, 20), (0, 22, 23))
    assert seen.longest_pause([0], 21, 30) == Pause(3)


def test_a_response_that_was_under_way_does_not_end_the_pause():
    seen = acknowledged((0, 1, 1), (0, 2, 4), (1, 4, 4))
    assert [seen.has_written_since(partitions, 3) for partitions in ([1], [0, 1], [2])] == [True, False, False]
    assert seen.longest_pause([0, 1], 3, 40) == Pause(36, has_ended=False)


def test_failed_records_are_counted_and_log_lines_are_ignored():
    seen = acknowledged((0, 1, 1), (1, 1, 1))
    for line in ("failed timed out", "WARN a connection failed again", ""):
        seen.add(line)
    assert (seen.records, seen.failed) == ({(0, "java-1000"), (1, "java-1000")}, 1)


def test_a_row_has_the_median_and_the_range_of_each_client():
    crashes = [(Pause(0.2), Pause(9)), (Pause(1.14), Pause(7)), (Pause(0.16), Pause(8))]
    hangs = (Pause(8), Pause(9)), (Pause(30), Pause(35, has_ended=False))
    assert str(Result("YAKt", crashes, False, *hangs, 0.1, 2000, 1999, 3)) == (
        "| YAKt | 0.20 s (0.16 to 1.1) | 8.0 s (7.0 to 9.0) | it stays the leader | 8.0 s; 9.0 s "
        "| 30.0 s; over 35.0 s | 0.10 cores | 2,000 / 1,999 / 3 |"
    )


def test_a_row_that_failed_at_its_start_has_no_figures():
    assert str(Result("YAKt")) == "| YAKt |" + " not measured |" * (len(COLUMNS) - 1)
