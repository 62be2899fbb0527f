"""The log of one replica, in memory, with what follows from it: leader epochs and the state of producers. Pure."""

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterator
from operator import attrgetter

import attrs

from yakt.lab.broker.batches import NO_PRODUCER, ProducedBatch
from yakt.lab.broker.compression import ZSTD
from yakt.lab.broker.producers import Producers

BATCH_OVERHEAD = 600
"""Roughly the bytes that a batch takes besides its data, in the lists of its replicas and in those of its producer."""
UNKNOWN_EPOCH = (-1, -1)

_END_OFFSET = attrgetter("end_offset")


class RecordMemory:
    """Counts the bytes of all batches, each of them once, and knows which logs have the oldest."""

    def __init__(self, limit: int) -> None:
        self.limit = limit
        self.used = 0
        self._holders: OrderedDict[ProducedBatch, list[Log]] = OrderedDict()

    def hold(self, batch: ProducedBatch, log: "Log") -> None:
        """The log has this batch from now on."""
        if batch not in self._holders:
            self._holders[batch] = []
            self.used += len(batch.data) + BATCH_OVERHEAD
        self._holders[batch].append(log)

    def release(self, batch: ProducedBatch, log: "Log") -> None:
        """The log no longer has this batch."""
        self._holders[batch].remove(log)
        if not self._holders[batch]:
            del self._holders[batch]
            self.used -= len(batch.data) + BATCH_OVERHEAD

    def make_room(self) -> bool:
        """Remove the oldest batches from their logs until the rest is within the limit; whether there were any."""
        was_full = self.used > self.limit
        while self.used > self.limit:
            batch, logs = next(iter(self._holders.items()))
            for log in list(logs):
                log.trim(batch.end_offset)
        return was_full


class Log:
    """The records `[start_offset, end_offset)`. The first batch may begin before `start_offset`.

    `high_watermark` is the last one that this replica has heard of.
    """

    def __init__(self, memory: RecordMemory) -> None:
        self._memory = memory
        self.start_offset = self.end_offset = self.high_watermark = 0
        self.batches: list[ProducedBatch] = []
        self.size = 0
        """The bytes of its batches."""
        self._epochs: tuple[tuple[int, int], ...] = ()
        """Each leader epoch with the offset at which it begins, in ascending order (KIP-101)."""
        self.producers = Producers()

    @property
    def stable_offset(self) -> int:
        """The last stable offset: below it, all records are committed, and all transactions are decided."""
        return max(self.producers.stable_offset(self.high_watermark), self.start_offset)

    # --- writing

    def begin_epoch(self, epoch: int) -> None:
        """This replica leads in a new epoch. An earlier one without records is forgotten, as in Kafka."""
        self._epochs = (*(entry for entry in self._epochs if entry[1] < self.end_offset), (epoch, self.end_offset))

    def append(self, sent: ProducedBatch) -> ProducedBatch:
        """Append a client's batch, and return it with its offsets. One that is repeated gets its former offsets.

        Raises RequestError if it does not follow the last batch of its producer.
        """
        if (offset := self.producers.check(sent)) is not None:
            return attrs.evolve(sent, base_offset=offset)
        batch = sent.placed(self.end_offset, self._epochs[-1][0])
        self._add(batch)
        return batch

    def copy(self, leader: "Log") -> None:
        """Become equal to the log of the leader, which drops whatever the leader does not have."""
        if self.start_offset < leader.start_offset:
            self.trim(leader.start_offset)
        agrees = self.start_offset == leader.start_offset and self.batches and leader.has(self.batches[-1])
        if not agrees:
            self.clear()
            self.start_offset = self.end_offset = leader.start_offset
        for batch in leader.batches[len(self.batches) :]:
            self._add(batch)
        if not agrees:  # what it knew may come from batches that are lost, and it may have missed some that are deleted
            self.producers = leader.producers.copy()
        self._epochs, self.high_watermark = leader._epochs, leader.high_watermark

    def trim(self, start_offset: int) -> None:
        """Remove the records below an offset."""
        count = self._index(start_offset)
        for batch in self.batches[:count]:
            self._memory.release(batch, self)
            self.size -= len(batch.data)
        self.producers.trim(start_offset)
        del self.batches[:count]
        self.start_offset = max(self.start_offset, start_offset)
        self.end_offset = max(self.end_offset, start_offset)
        self.high_watermark = max(self.high_watermark, start_offset)
        while len(self._epochs) > 1 and self._epochs[1][1] <= start_offset:
            self._epochs = self._epochs[1:]

    def clear(self) -> None:
        """Remove all records."""
        self.trim(self.end_offset)

    def _add(self, batch: ProducedBatch) -> None:
        self._memory.hold(batch, self)
        self.batches.append(batch)
        self.size += len(batch.data)
        self.end_offset = batch.end_offset
        if batch.producer_id > NO_PRODUCER:
            self.producers.add(batch)

    # --- reading

    def has(self, batch: ProducedBatch) -> bool:
        """Whether this very batch is in the log, and not merely another one at its offsets."""
        index = self._index(batch.base_offset)
        return index < len(self.batches) and self.batches[index] is batch

    def between(self, offset: int, end_offset: int) -> Iterator[ProducedBatch]:
        """The batches below `end_offset`, from the one that contains `offset` on."""
        return map(self.batches.__getitem__, range(self._index(offset), self._index(end_offset)))

    def find_time(self, timestamp: int, end_offset: int | None = None) -> tuple[int, int] | None:
        """The offset and timestamp of the first record that is not older than `timestamp`.

        The search ends at `end_offset`, by default at the high watermark.
        """
        for batch in self.between(self.start_offset, self.high_watermark if end_offset is None else end_offset):
            if batch.max_timestamp >= timestamp:
                for offset, found, _ in batch.records():
                    if found >= timestamp and (offset >= self.start_offset or batch.codec == ZSTD):
                        return max(offset, self.start_offset), found
        return None

    def epoch_at(self, offset: int) -> int:
        """The leader epoch in which the record at `offset` was written, or will be."""
        return next((epoch for epoch, start in reversed(self._epochs) if start <= offset), -1)

    def end_of_epoch(self, epoch: int) -> tuple[int, int]:
        """The last epoch up to this one that the log knows, and the offset at which it ends; or UNKNOWN_EPOCH."""
        if epoch < 0 or not self._epochs or epoch > self._epochs[-1][0]:
            return UNKNOWN_EPOCH
        known = max((one for one, _ in self._epochs if one <= epoch), default=epoch)
        end_offset = next((start for one, start in self._epochs if one > epoch), self.end_offset)
        return known, max(end_offset, self.start_offset)

    def _index(self, offset: int) -> int:
        """The number of batches that lie wholly below `offset`."""
        return bisect_right(self.batches, offset, key=_END_OFFSET)
