"""What the batches of one log say about their producers: sequence numbers, epochs and transactions (KIP-98). Pure.

This outlives the records: a producer whose batches were deleted still cannot write one of them twice.
"""

from bisect import bisect_left
from collections.abc import Collection, Iterator
from itertools import takewhile
from operator import attrgetter
from typing import NamedTuple

import attrs

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.batches import SEQUENCES, ProducedBatch
from yakt.lab.broker.errors import RequestError

REMEMBERED_BATCHES = 5
"""A producer has at most this many batches in flight, so only these can be repeated."""
PRODUCERS_MAX = 10_000
"""Of one log. Beyond that, the one that has been silent for the longest time is forgotten."""

_MARKER_OFFSET = attrgetter("marker_offset")


class Producer(NamedTuple):
    """`batches` has the first sequence number, the count and the offset of its last batches in this epoch."""

    epoch: int
    batches: tuple[tuple[int, int, int], ...] = ()
    last_timestamp: int = -1
    coordinator_epoch: int = -1

    @property
    def last_sequence(self) -> int:
        return (self.batches[-1][0] + self.batches[-1][1] - 1) % SEQUENCES if self.batches else -1


class Ended(NamedTuple):
    """A transaction that has its marker. Every transaction with a later marker began at `later_from` or after it."""

    producer_id: int
    first_offset: int
    marker_offset: int
    is_aborted: bool
    later_from: int


@attrs.define
class Producers:
    """`open` has the first offset of each transaction without a marker, by producer id."""

    known: dict[int, Producer] = attrs.Factory(dict)
    open: dict[int, int] = attrs.Factory(dict)
    _ended: list[Ended] = attrs.Factory(list)

    def copy(self) -> "Producers":
        return Producers(dict(self.known), dict(self.open), list(self._ended))

    def check(self, sent: ProducedBatch) -> int | None:
        """The offset of a batch that is in the log already. Raises RequestError if it may not be appended."""
        who, producer = f"Producer {sent.producer_id}", self.known.get(sent.producer_id)
        if producer is None:
            return None
        if sent.producer_epoch < producer.epoch:
            why = f"{who} has epoch {producer.epoch}, but sent epoch {sent.producer_epoch}."
            raise RequestError(ErrorCode.INVALID_PRODUCER_EPOCH, why)
        if sent.marker is not None:
            if sent.marker.coordinator_epoch < producer.coordinator_epoch:
                raise RequestError(ErrorCode.TRANSACTION_COORDINATOR_FENCED)
            return None
        if (offset := self.offset_of(sent)) is not None:
            return offset
        expected = (producer.last_sequence + 1) % SEQUENCES if sent.producer_epoch == producer.epoch else 0
        if sent.first_sequence != expected:
            why = f"{who} sent sequence number {sent.first_sequence}, but {expected} is the next."
            raise RequestError(ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER, why)
        if sent.producer_id in self.open and not sent.is_transactional:
            raise RequestError(ErrorCode.INVALID_TXN_STATE, f"{who} is in a transaction, but this batch is not.")
        return None

    def offset_of(self, sent: ProducedBatch) -> int | None:
        """The offset that a batch was given, if it repeats one of the last batches of its producer."""
        producer = self.known.get(sent.producer_id)
        if producer is not None and producer.epoch == sent.producer_epoch:
            for first_sequence, count, offset in producer.batches:
                if (first_sequence, count) == (sent.first_sequence, sent.count):
                    return offset
        return None

    def add(self, batch: ProducedBatch) -> None:
        """Take the next batch of the log that has a producer."""
        producer_id, epoch, offset = batch.producer_id, batch.producer_epoch, batch.base_offset
        before = self.known.pop(producer_id, None) or Producer(epoch)
        batches, coordinator_epoch = before.batches if before.epoch == epoch else (), before.coordinator_epoch
        if batch.marker is None:
            batches = (*batches, (batch.first_sequence, batch.count, offset))[-REMEMBERED_BATCHES:]
            if batch.is_transactional:
                self.open.setdefault(producer_id, offset)
        else:
            coordinator_epoch = batch.marker.coordinator_epoch
            if (first_offset := self.open.pop(producer_id, None)) is not None:
                later_from = min(self.open.values(), default=offset + 1)
                self._ended.append(Ended(producer_id, first_offset, offset, not batch.marker.is_commit, later_from))
        self.known[producer_id] = Producer(epoch, batches, batch.max_timestamp, coordinator_epoch)
        if len(self.known) > PRODUCERS_MAX + len(self.open):
            del self.known[next(one for one in self.known if one not in self.open)]

    def trim(self, start_offset: int) -> None:
        """Forget the transactions of which nothing is left in a log that begins here."""
        del self._ended[: bisect_left(self._ended, start_offset, key=_MARKER_OFFSET)]

    def forget_markers(self, offsets: Collection[int]) -> None:
        """Compaction has removed these markers. A consumer that waited for one would skip later transactions too."""
        self._ended = [one for one in self._ended if one.marker_offset not in offsets]

    def is_in_transaction(self, sent: ProducedBatch) -> bool:
        """Whether the producer of this batch has an open transaction here, in the same epoch."""
        return sent.producer_id in self.open and self.known[sent.producer_id].epoch == sent.producer_epoch

    def stable_offset(self, high_watermark: int) -> int:
        """Where the first undecided transaction begins. A marker counts only below the high watermark."""
        undecided = takewhile(lambda one: one.marker_offset >= high_watermark, reversed(self._ended))
        return min((high_watermark, *self.open.values(), *(one.first_offset for one in undecided)))

    def aborted(self, offset: int, end_offset: int) -> Iterator[Ended]:
        """The aborted transactions that reach into `[offset, end_offset)`, also those that began before it."""
        for index in range(bisect_left(self._ended, offset, key=_MARKER_OFFSET), len(self._ended)):
            ended = self._ended[index]
            if ended.is_aborted and ended.first_offset < end_offset:
                yield ended
            if ended.later_from >= end_offset:
                return
