"""The newest batches, kept in memory so that the leader can send them without reading the files.

A busy log keeps as many batches as its limit in bytes allows, because a replica can fall far behind within seconds. An
idle log would fill that limit with 233,000 NoOps, which take four times their size in memory. The leader writes a NoOp
only after half a second without other records, so each of them shortens the tail, down to IDLE_BATCHES_MAX.
"""

from bisect import bisect_right

from yakt.batch import RecordBatch
from yakt.ids import Epoch, Offset
from yakt.wire import no_ops

IDLE_BATCHES_MAX = 4096
"""How many batches an idle log keeps. These are the NoOps of half an hour."""
_DROPPED_PER_NO_OP = 32
"""How many batches each NoOp drops. Replicas can still read a burst from memory, which is freed within an hour."""
_COMPACT_AT = 1024
"""The lists are compacted when they contain this many removed batches, and at least as many removed as kept ones."""
_REMOVED = RecordBatch(Offset(0), Epoch(0), 0, 0, b"")
"""The placeholder for a removed batch, so that its memory is freed at once."""


class Tail:
    """Consecutive batches up to the end of the log, and perhaps one more that is about to be appended."""

    def __init__(self, size_max: int) -> None:
        self.size_max = size_max
        self.size = 0
        self._bases: list[Offset] = []
        self._batches: list[RecordBatch] = []
        self._first = 0

    def __len__(self) -> int:
        return len(self._batches) - self._first

    @property
    def start_offset(self) -> Offset | None:
        """The first offset of the kept batches; None if there are none."""
        return self._bases[self._first] if self._first < len(self._bases) else None

    def add(self, batch: RecordBatch) -> None:
        """Keep a batch, and drop all that it replaces. If there are too many, drop the oldest."""
        batches = self._batches
        if self._first < len(batches):
            last = batches[-1]
            if (last.base_offset, last.leader_epoch, last.crc) == (batch.base_offset, batch.leader_epoch, batch.crc):
                return  # The batch was already added by `Store.offer`.
            if last.end_offset != batch.base_offset:
                self.drop_from(batch.base_offset)
                if len(self) and batches[-1].end_offset != batch.base_offset:
                    self.clear()
        self._bases.append(batch.base_offset)
        batches.append(batch)
        size = batch.size
        self.size += size
        while self.size > self.size_max and len(self) > 1:
            self._drop_oldest()
        if size == no_ops.SIZE:
            for _ in range(min(_DROPPED_PER_NO_OP, len(self) - IDLE_BATCHES_MAX)):
                self._drop_oldest()

    def drop_below(self, start_offset: Offset) -> None:
        """Drop the batches that end at or below `start_offset`."""
        while len(self) and self._batches[self._first].end_offset <= start_offset:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self.size -= self._batches[self._first].size
        self._batches[self._first] = _REMOVED
        self._first += 1
        if self._first >= max(_COMPACT_AT, len(self)):
            del self._batches[: self._first], self._bases[: self._first]
            self._first = 0

    def drop_from(self, end_offset: Offset) -> None:
        """Drop all batches with records from `end_offset` on."""
        while len(self) and self._batches[-1].end_offset > end_offset:
            self.size -= self._batches.pop().size
            self._bases.pop()

    def clear(self) -> None:
        """Drop all batches."""
        self._bases.clear()
        self._batches.clear()
        self._first = self.size = 0

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """Return batches as `SegmentedLog.read` does. `start_offset` must be in the kept batches."""
        last = self._batches[-1]
        if last.base_offset == start_offset < end_offset:
            return [last]  # the usual case
        found: list[RecordBatch] = []
        index = bisect_right(self._bases, start_offset, self._first) - 1
        if index < self._first:
            return found
        for place in range(index, len(self._batches)):
            batch = self._batches[place]
            max_bytes -= batch.size
            if batch.base_offset >= end_offset or (found and max_bytes < 0):
                break
            if batch.end_offset > start_offset:
                found.append(batch)
        return found
