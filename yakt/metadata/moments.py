"""A moment in the history of a cluster: an offset, or a time, which a node turns into an offset."""

from datetime import UTC, datetime, timedelta
from typing import TypeAlias

import msgspec

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
MILLISECOND = timedelta(milliseconds=1)
TIME_MS_MAX = 253_402_300_799_999
"""The end of the year 9999."""


class Time(msgspec.Struct, frozen=True, gc=False):
    """Stands for the offset of the first record that was written at or after `ms`, in milliseconds since 1970."""

    ms: int

    def __str__(self) -> str:
        """ISO 8601 in UTC, with milliseconds if there are any."""
        time = EPOCH + min(max(self.ms, 0), TIME_MS_MAX) * MILLISECOND
        return f"{time:%Y-%m-%dT%H:%M:%S}.{time.microsecond // 1000:03d}".removesuffix(".000") + "Z"


Moment: TypeAlias = int | Time
