"""Rows of the metadata as records of the HTTP API, and which of them a MetadataFetch returns."""

from typing import Any

import pytest

from yakt.errors import RefusedError
from yakt.http.rest.metadata_fetch import AGE_MAX_MS, is_old, read_offset
from yakt.http.rest.records import fields_of


class NoUuids:
    """Knows no broker and no topic."""

    def broker_uuid(self, broker_id: int) -> str | None:
        return None

    def topic_uuid(self, name: str) -> str | None:
        return None


def test_a_broker_that_shuts_down_is_alive() -> None:
    pairs: dict[str, Any] = {
        "uuid": "u", "id": 1, "host": "h", "port": 9092, "protocol": "SSL", "status": "SHUTTING_DOWN", "rack": None,
        "changes": 3, "epoch": 17,
    }  # fmt: skip
    fields = fields_of("broker", pairs, NoUuids())
    assert (fields["brokerStatus"], fields["brokerPort"], fields["rackId"]) == ("ALIVE", "9092", "")
    assert (fields["epoch"], fields["brokerEpoch"]) == (3, 17)


def test_a_client_that_is_exactly_ten_minutes_behind_gets_the_changes() -> None:
    now_ms = 1_700_000_000_000
    assert not is_old(now_ms, now_ms - AGE_MAX_MS)
    assert is_old(now_ms, now_ms - AGE_MAX_MS - 1)


@pytest.mark.parametrize("value", [430, "430", 430.0, "430.0", " 430 "])
def test_an_offset_is_not_taken_for_a_time(value: object) -> None:
    """430.0 was a time in 1970, and was answered with the whole state."""
    assert read_offset(value) == 430


@pytest.mark.parametrize("value", [1_797_554_647.482, "1797554647.482", "2026-12-18T04:07:00Z", "4_30"])
def test_a_time_in_the_place_of_an_offset_is_told_apart(value: object) -> None:
    assert read_offset(value) is None


@pytest.mark.parametrize("value", [430.5, "430.5", -1, 2**64])
def test_what_is_neither_an_offset_nor_a_time_is_refused(value: object) -> None:
    with pytest.raises(RefusedError, match="offset must be"):
        read_offset(value)
