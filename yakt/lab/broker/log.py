"""The log of one replica, in memory, with what follows from it: leader epochs and the state of producers. Pure."""

from bisect import bisect_right
from collections import OrderedDict
from collections.abc import Iterable, Iterator, Mapping
from collections.abc import Set as AbstractSet
from operator import attrgetter
from typing import TypeAlias

import attrs

from yakt.lab.broker.batches import NO_PRODUCER, ProducedBatch
from yakt.lab.broker.producers import Producers
from yakt.lab.broker.segments import KEEP_ALL, CleanupPolicy, Segment, add_batch, merged

BATCH_OVERHEAD = 600
"""Roughly the bytes that a batch takes besides its data, in the lists of its replicas and in those of its producer."""
UNKNOWN_EPOCH = (-1, -1)

Replacements: TypeAlias = Mapping[ProducedBatch, ProducedBatch | None]
"""The batches that a compaction changes, and what is left of each."""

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

    @property
    def is_full(self) -> bool:
        return self.used > self.limit

    def used_by(self, logs: Iterable["Log"]) -> int:
        """The bytes that the batches of these logs count for."""
        return sum(len(batch.data) + BATCH_OVERHEAD for batch in {batch for log in logs for batch in log.batches})

    def make_room(self, goal: int | None = None, spared: AbstractSet["Log"] = frozenset()) -> bool:
        """If the memory is full, remove the oldest batches from their logs, and return True.

        Afterwards at most `goal` bytes are in use, by default the limit. The batches of `spared` count as the newest.
        """
        if not self.is_full:
            return False
        if spared:
            for batch in [batch for batch, logs in self._holders.items() if logs[0] in spared]:
                self._holders.move_to_end(batch)
        while self.used > (self.limit if goal is None else goal):
            batch, logs = next(iter(self._holders.items()))
            for log in list(logs):
                log.trim(batch.end_offset)
        return True


class Log:
    """The records `[start_offset, end_offset)`, with gaps after compaction. The first batch may begin earlier.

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
        self.segments: list[Segment] = []
        self.clean_offset = 0
        """The log has been compacted up to here."""
        self.truncations = 0
        """How often the log was replaced or cleared, which makes a running compaction void."""
        self.generation = object()
        """Changes with each compaction. Logs of one generation that share a batch also share all batches before it."""

    @property
    def stable_offset(self) -> int:
        """The last stable offset: below it, all records are committed, and all transactions are decided."""
        return max(self.producers.stable_offset(self.high_watermark), self.start_offset)

    # --- writing

    def begin_epoch(self, epoch: int) -> None:
        """This replica leads in a new epoch. An earlier one without records is forgotten, as in Kafka."""
        self._epochs = (*(entry for entry in self._epochs if entry[1] < self.end_offset), (epoch, self.end_offset))

    def append(self, sent: ProducedBatch, policy: CleanupPolicy = KEEP_ALL, now_ms: int = 0) -> ProducedBatch:
        """Append a client's batch, and return it with its offsets. One that is repeated gets its former offsets.

        A batch without timestamps ages from `now_ms` on.
        Raises RequestError if it does not follow the last batch of its producer.
        """
        if (offset := self.producers.check(sent)) is not None:
            return attrs.evolve(sent, base_offset=offset)
        batch = sent.placed(self.end_offset, self._epochs[-1][0])
        self._add(batch)
        timestamp = batch.max_timestamp if batch.max_timestamp >= 0 else now_ms
        add_batch(self.segments, batch.end_offset, len(batch.data), timestamp, policy)
        return batch

    def copy(self, leader: "Log") -> None:
        """Become equal to the log of the leader, which drops whatever the leader does not have."""
        if self.start_offset < leader.start_offset:
            self.trim(leader.start_offset)
        is_comparable = self.generation is leader.generation and self.start_offset == leader.start_offset
        if is_comparable and self.batches and leader.has(self.batches[-1]):
            for batch in leader.batches[len(self.batches) :]:
                self._add(batch)
            last = len(self.segments) - 1  # this one may have grown
            self.segments[last:] = leader.segments[last:]
        else:
            self._set_batches(list(leader.batches))
            self.start_offset = leader.start_offset
            self.end_offset = leader.end_offset
            self.segments = list(leader.segments)
            self.clean_offset = leader.clean_offset
            self.generation = leader.generation
            # What this log knew may come from batches that are lost, and it may have missed some that are deleted.
            self.producers = leader.producers.copy()
            self.truncations += 1
        self._epochs, self.high_watermark = leader._epochs, leader.high_watermark

    def trim(self, start_offset: int) -> None:
        """Remove the records below an offset."""
        count = self._index(start_offset)
        for batch in self.batches[:count]:
            self._memory.release(batch, self)
            self.size -= len(batch.data)
        self.producers.trim(start_offset)
        del self.batches[:count]
        del self.segments[: bisect_right(self.segments, start_offset, key=_END_OFFSET)]
        self.start_offset = max(self.start_offset, start_offset)
        self.end_offset = max(self.end_offset, start_offset)
        self.high_watermark = max(self.high_watermark, start_offset)
        while len(self._epochs) > 1 and self._epochs[1][1] <= start_offset:
            self._epochs = self._epochs[1:]

    def clear(self) -> None:
        """Remove all records."""
        self.trim(self.end_offset)
        self.truncations += 1

    def replace(self, replacements: Replacements, end_offset: int, policy: CleanupPolicy) -> None:
        """Take the result of a compaction up to `end_offset`. The log may have grown or been trimmed since it began."""
        self._set_batches([kept for batch in self.batches if (kept := replacements.get(batch, batch)) is not None])
        emptied = {one.base_offset for one, kept in replacements.items() if kept is None or not kept.record_count}
        self.producers.forget_markers(emptied)
        self.segments = list(self._measured(merged(self.segments, end_offset, policy.segment_bytes)))
        self.clean_offset = max(self.clean_offset, end_offset)
        self.generation = object()

    def _measured(self, segments: Iterable[Segment]) -> Iterator[Segment]:
        """The segments that still have batches, with the size and the largest timestamp of those."""
        offset = 0
        for segment in segments:
            if batches := list(self.between(offset, segment.end_offset)):
                newest = max(batch.max_timestamp for batch in batches)
                size = sum(len(batch.data) for batch in batches)
                yield segment._replace(size=size, max_timestamp=newest if newest >= 0 else segment.max_timestamp)
            offset = segment.end_offset

    def _set_batches(self, batches: list[ProducedBatch]) -> None:
        before = set(self.batches)
        for batch in before.difference(batches):
            self._memory.release(batch, self)
            self.size -= len(batch.data)
        for batch in batches:
            if batch not in before:
                self._memory.hold(batch, self)
                self.size += len(batch.data)
        self.batches = batches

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
                    if found >= timestamp and offset >= self.start_offset:
                        return offset, found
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
