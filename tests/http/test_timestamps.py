"""Times in the forms that clients of the HTTP API send."""

import pytest

from yakt.errors import RefusedError
from yakt.http.timestamps import format_timestamp, parse_timestamp

MS = 1_700_000_000_123


@pytest.mark.parametrize(
    "written",
    [
        1_700_000_000.123,
        "1700000000.123",
        "2023-11-14T22:13:20.123Z",
        "2023-11-14T22:13:20.123+00:00",
        "2023-11-14T22:13:20.123",
        "2023-11-15T00:13:20.123+02:00",
        " 1700000000.123 ",
    ],
)
def test_a_time_is_read_in_each_of_its_forms(written: object) -> None:
    assert parse_timestamp(written) == MS


def test_times_of_whole_seconds_and_days() -> None:
    assert parse_timestamp("Tue, 14 Nov 2023 22:13:20 GMT") == parse_timestamp(1_700_000_000) == 1_700_000_000_000
    assert parse_timestamp("2023-11-14") == 1_699_920_000_000


def test_a_time_that_the_api_shows_can_be_sent_back() -> None:
    assert format_timestamp(MS) == "2023-11-14T22:13:20.123Z"
    assert parse_timestamp(format_timestamp(MS)) == MS


@pytest.mark.parametrize(
    ("written", "shown"),
    [
        ("20261219", "2026-12-19T00:00:00.000Z"),  # these digits are also Unix seconds, in August 1970
        ("2026-12-18 04:07", "2026-12-18T04:07:00.000Z"),
        ("Fri, 18 Dec 2026 04:07:00 +0100 (CET)", "2026-12-18T03:07:00.000Z"),
        ("Fri, 18 Dec 2026 04:07:00 EST", "2026-12-18T09:07:00.000Z"),
        ("Friday, 18-Dec-26 04:07:00 GMT", "2026-12-18T04:07:00.000Z"),
        ("Fri Dec 18 04:07:00 2026", "2026-12-18T04:07:00.000Z"),
        ("2026-12-18T04:07:00 01:00", "2026-12-18T03:07:00.000Z"),  # a + that was not percent-encoded
        (0, "1970-01-01T00:00:00.000Z"),
    ],
)
def test_dates_are_read_with_their_time_zone(written: object, shown: str) -> None:
    assert format_timestamp(parse_timestamp(written)) == shown


@pytest.mark.parametrize(
    ("written", "cause"),
    [
        (
            "Fri, 18 Dec 2026 04:07:00 CET",
            "CET, which is not understood",
        ),  # was read as GMT, so that changes were missed
        ("Fri, 18 Dec 2026 04:07:00 GMT+1", r"GMT\+1, which is not understood"),
        ("18 Dec 2026 04:07 PM", "PM, which is not understood"),
        ("2026", "must be a time"),  # was read as 34 minutes past midnight in 1970
        ("202612", "must be a time"),
        (1_797_554_647_482, "looks like milliseconds"),
        ("1797554647482", "looks like milliseconds"),
        ("4_30", 'not "4_30"'),
        ("+430", r'not "\+430"'),
        ("12/18/2026", 'not "12/18/2026"'),
    ],
)
def test_a_time_that_could_be_misread_is_refused_with_the_cause(written: object, cause: str) -> None:
    with pytest.raises(RefusedError, match=cause):
        parse_timestamp(written)


@pytest.mark.parametrize("written", ["", "soon", "nan", "inf", "-1", -1, 1e300, True, [], {}, "9" * 100, "2023-13-01"])
def test_what_is_no_time_is_refused(written: object) -> None:
    with pytest.raises(RefusedError) as refused:
        parse_timestamp(written)
    assert refused.value.code == "BAD_ARGUMENT"
