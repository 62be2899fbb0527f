"""A log in memory that counts how often it is read."""

from collections.abc import Sequence

from yakt.batch import RecordBatch
from yakt.ids import Epoch, Offset
from yakt.wire.batch import seal


class Log:
    """A batch of two records every 10 ms from time 1000 on. The first batches may be deleted."""

    def __init__(self, count: int, start: int = 0) -> None:
        self.start_offset = Offset(start)
        self.reads = 0
        self.batches = []
        for number in range(count):
            crc, body = seal([b"a", b"b"], 1000 + 10 * number)
            self.batches.append(RecordBatch(Offset(2 * number), Epoch(1), 2, crc, body))

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]:
        assert self.start_offset <= start_offset < end_offset
        self.reads += 1
        return [batch for batch in self.batches if batch.end_offset > start_offset][:1]
