"""Times as clients write them, and as this API shows them. Inside they are ms since 1970."""

import math
import re
from datetime import UTC, datetime, timedelta, timezone
from email.utils import parsedate_tz

from yakt.http.problems import bad_field, bad_value
from yakt.metadata.printable import printable

_MS_MAX = 253_402_300_799_999
"""The end of the year 9999."""
_TEXT_SIZE_MAX = 64
_SECONDS = re.compile(r"[0-9]+(\.[0-9]*)?")
_DATE = re.compile(r"(19[789]|2[01][0-9])[0-9]([01][0-9]([0-3][0-9])?)?")
"""A date such as 20261219, or a part of one, 202612 or 2026. As Unix seconds, that would be a time in 1970."""
_MS_SINCE_2001 = 1_000_000_000_000
_MS_UNTIL_2100 = 4_102_444_800_000
_WORD = re.compile(r"(?:GMT|UTC?)[+-][0-9:]+|[A-Za-z]+")
_KNOWN_WORD = re.compile(
    r"(mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*"
    r"|gmt|utc?|z|[ecmp][sd]t",  # the zones of RFC 5322
    re.IGNORECASE,
)
_LOST_PLUS = re.compile(r"(T[0-9:.]+) ([0-9:]+)$")
"""A time zone whose + became a space, since the query was not percent-encoded."""


def format_timestamp(time_ms: int) -> str:
    """ISO 8601 in UTC, to the millisecond."""
    clipped = min(max(time_ms, 0), _MS_MAX)
    time = datetime.fromtimestamp(clipped // 1000, UTC)
    return f"{time:%Y-%m-%dT%H:%M:%S}.{clipped % 1000:03d}Z"


def parse_timestamp(value: object, field: str = "timestamp") -> int:
    """Unix seconds (a number or text), ISO 8601 or an HTTP date; in UTC if there is no time zone.

    Raises RefusedError (BAD_ARGUMENT).
    """
    if isinstance(value, int | float) and not isinstance(value, bool):
        return _from_seconds(value, field, value)
    text = value.strip() if isinstance(value, str) else ""
    if 0 < len(text) <= _TEXT_SIZE_MAX:
        if _SECONDS.fullmatch(text) and not _DATE.fullmatch(text):
            return _from_seconds(float(text), field, value)
        time = _parse_iso(text) or _parse_http_date(text, field)
        if time is not None:
            return _from_seconds(time.timestamp(), field, value)
    raise bad_value(field, "must be a time (Unix seconds, ISO 8601 or an HTTP date)", value)


def _parse_iso(text: str) -> datetime | None:
    try:
        time = datetime.fromisoformat(_LOST_PLUS.sub(r"\1+\2", text))
    except ValueError:
        return None
    return time if time.tzinfo is not None else time.replace(tzinfo=UTC)


def _parse_http_date(text: str, field: str) -> datetime | None:
    parts = parsedate_tz(text)
    if parts is None:
        return None
    # The library ignores words that it does not know, such as CET and PM.
    for word in _WORD.findall(text.partition("(")[0]):
        if not _KNOWN_WORD.fullmatch(word):
            advice = "use 24 hours, and GMT or an offset such as +0100 as the time zone"
            raise bad_field(field, f"contains {printable(word)}, which is not understood in a time: {advice}")
    year, month, day, hour, minute, second, _, _, _, offset_s = parts
    try:
        return datetime(year, month, day, hour, minute, second, tzinfo=timezone(timedelta(seconds=offset_s or 0)))
    except ValueError:
        return None


def _from_seconds(seconds: float, field: str, value: object) -> int:
    if math.isfinite(seconds) and 0 <= seconds * 1000 <= _MS_MAX:
        return round(seconds * 1000)
    if _MS_SINCE_2001 <= seconds <= _MS_UNTIL_2100:
        raise bad_field(field, "must be a time in Unix seconds, but this looks like milliseconds: divide it by 1000")
    raise bad_value(field, "must be a time between 1970 and 9999", value)
