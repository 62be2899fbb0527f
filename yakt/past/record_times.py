"""When records were appended, from the timestamps of their batches in the log; and the first offset after a given
time."""

from collections import OrderedDict
from collections.abc import Sequence
from typing import Protocol

from yakt import budget
from yakt.batch import RecordBatch
from yakt.ids import Offset
from yakt.image.image import MetadataImage
from yakt.wire.batch import timestamp_ms

KNOWN_MAX = 20_000
"""How many times are cached: the same rows are often shown again, and committed records never change."""


class LogPart(Protocol):
    """The part of storage that is needed here."""

    @property
    def start_offset(self) -> Offset:
        """The first offset that is kept."""
        ...

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]:
        """At least one whole batch, from the one that holds `start_offset` on."""
        ...


class RecordTimes:
    """The times of committed records: Unix time in milliseconds, by the clock of the node that led then."""

    def __init__(self, store: LogPart) -> None:
        self._store = store
        self._known: OrderedDict[int, int] = OrderedDict()
        self._batch = (0, 0, 0)
        """The base offset, end offset and time of the batch that was read last: the next record is often in it too."""

    async def of(self, offsets: Sequence[int], image: MetadataImage) -> list[int]:
        """The time of each offset, all of them below the image's end. An offset that is no longer kept gets the time of
        the first one that is."""
        found: list[int] = []
        for offset in offsets:
            known = self._known.get(offset)
            if known is None:
                known = self._look_up(offset, image)
                # for a reply that has already had its turn, such as the reply to a write
                await budget.wait(budget.BULK, is_begun=True)
            found.append(known)
        return found

    def _look_up(self, offset: int, image: MetadataImage) -> int:
        kept = max(offset, self._store.start_offset)
        if kept >= image.end_offset:
            return image.timestamp_ms
        start, end, time_ms = self._batch
        if not start <= kept < end:
            batch = self._store.read(Offset(kept), Offset(kept + 1), 1)[0]
            time_ms = timestamp_ms(batch.body)
            self._batch = (batch.base_offset, batch.end_offset, time_ms)
        if kept == offset:
            self._known[offset] = time_ms
            if len(self._known) > KNOWN_MAX:
                self._known.popitem(last=False)
        return time_ms

    async def first_at(self, time_ms: int, end_offset: int) -> int:
        """See `first_at` of this module."""
        await budget.wait(budget.REQUESTS)
        return first_at(self._store, time_ms, end_offset)


def first_at(log: LogPart, time_ms: int, end_offset: int) -> int:
    """The first kept offset below `end_offset` that was appended at or after `time_ms`, or else `end_offset`.

    It is found by bisection. If a new leader's clock was behind its predecessor's, several offsets may fit, and one of
    them is returned.
    """
    low, high = int(log.start_offset), end_offset
    while low < high:
        middle = (low + high) // 2
        batch = log.read(Offset(middle), Offset(middle + 1), 1)[0]
        if timestamp_ms(batch.body) >= time_ms:
            high = max(low, int(batch.base_offset))
        else:
            low = int(batch.end_offset)
    return min(low, end_offset)
