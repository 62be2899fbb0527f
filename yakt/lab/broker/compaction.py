"""Log compaction, with the results of Kafka's cleaner. Pure.

A log is clean below its `clean_offset`, where each key occurs at most once, and dirty from there on. A round of
compaction finds the last offset of each key in a part of the dirty section, and then removes all earlier records with
those keys. Offsets never change, so gaps appear, both between batches and within them.

- A round ends at the last stable offset at the latest, so that no record is replaced by one that may yet be aborted or
  truncated. Aborted records are removed, and replace nothing.
- A tombstone survives its first round, which writes a delete horizon into its batch (KIP-534). The first round after
  that time removes it. The same goes for a transaction's marker, once no batch of the transaction is left.
- The last batch of each producer stays as an empty one, as in Kafka, where it records the sequence number. So does the
  last batch of the round, from which consumers learn the offset after the gap.
- If a producer has written nothing in its epoch, its last marker stays as an empty batch, where Kafka records that
  epoch. This happens when a coordinator has aborted the transaction of a producer that died.

A `Round` takes what it needs from the log when it is created. So it can run in a thread while the log grows.
"""

from collections.abc import Iterator

from yakt.errors import CodecError
from yakt.lab.broker.batches import ProducedBatch
from yakt.lab.broker.log import BATCH_OVERHEAD, Log, Replacements
from yakt.lab.broker.records import Record
from yakt.lab.broker.segments import CleanupPolicy
from yakt.metadata.config_keys import LONG_MAX

URGENT_ROUND_BYTES = 2 * 2**20
"""The dirty bytes of a round for which producers are waiting, unless the clean section is larger."""


def cleanable_end_offset(log: Log, policy: CleanupPolicy, now_ms: int, *, is_urgent: bool = False) -> int:
    """Where a round ends: at the last stable offset, or before the records that `min.compaction.lag.ms` keeps.

    A round is urgent if the memory is full. The same rules apply then, but to single batches instead of closed
    segments, because the active segment may be larger than the memory.
    """
    end_offset = log.clean_offset
    for next_end_offset, max_timestamp in _dirty_batches(log) if is_urgent else _closed_dirty_segments(log):
        if policy.min_lag_ms > 0 and max_timestamp > now_ms - policy.min_lag_ms:
            break
        end_offset = next_end_offset
    return min(end_offset, log.stable_offset)


def _closed_dirty_segments(log: Log) -> Iterator[tuple[int, int]]:
    for segment in log.segments:
        if segment.end_offset > log.clean_offset and not segment.is_active:
            yield segment.end_offset, segment.max_timestamp


def _dirty_batches(log: Log) -> Iterator[tuple[int, int]]:
    """Each round also reads the clean section. Taking at least as many dirty bytes keeps the total work linear."""
    clean_size = sum(len(batch.data) + BATCH_OVERHEAD for batch in log.between(0, log.clean_offset))
    left = max(clean_size, URGENT_ROUND_BYTES)
    for batch in log.between(log.clean_offset, log.end_offset):
        timestamp = batch.max_timestamp
        if timestamp < 0:  # Only the segment knows when such a batch was written.
            timestamp = next(one.max_timestamp for one in log.segments if one.end_offset >= batch.end_offset)
        yield batch.end_offset, timestamp
        left -= len(batch.data) + BATCH_OVERHEAD
        if left <= 0:
            return


def is_due(log: Log, end_offset: int, policy: CleanupPolicy, now_ms: int) -> bool:
    """Whether Kafka would start a round: the log is dirty enough, or has waited for `max.compaction.lag.ms`."""
    cleanable = [one for one in log.segments if one.end_offset <= end_offset]
    dirty = [one for one in cleanable if one.end_offset > log.clean_offset]
    if any(now_ms - one.first_timestamp > policy.max_lag_ms for one in dirty):
        return True
    return sum(one.size for one in dirty) > policy.min_dirty_ratio * sum(one.size for one in cleanable)


class Round:
    """One compaction of the batches below `end_offset`.

    An urgent round removes the markers of empty transactions at once. Applications never see those, and with small
    transactions they would soon fill the memory by themselves.
    """

    def __init__(
        self, log: Log, end_offset: int, policy: CleanupPolicy, now_ms: int, *, is_urgent: bool = False
    ) -> None:
        self._batches = list(log.between(0, end_offset))
        self._clean_offset = log.clean_offset
        self._aborted_transactions = list(log.producers.aborted(0, end_offset))
        markers = {(one.producer_id, one.producer_epoch): one.base_offset for one in self._batches if one.marker}
        self._last_of_producers = {
            one.batches[-1][2] if one.batches else markers.get((producer_id, one.epoch))
            for producer_id, one in log.producers.known.items()
        }
        """The base offset of each producer's last batch of records in its epoch, or else of its last marker."""
        self._now_ms = now_ms
        self._new_horizon_ms = min(now_ms + policy.delete_retention_ms, LONG_MAX)
        self._is_urgent = is_urgent
        self._last_offsets: dict[bytes | None, int] = {}
        self._has_unreadable_batch = False
        """Such a batch is kept whole. Later tombstones stay too, or deleted keys in that batch would come back."""

    def run(self) -> Replacements:
        """Work out what becomes of each batch that changes."""
        aborted = self._aborted_batches()
        superseded = self._index_keys(aborted)
        replacements = {}
        unmarked: set[int] = set()  # the producers that have kept a batch since their last marker
        for batch in self._batches:
            if batch.marker is not None:
                kept = batch if batch.producer_id in unmarked else self._clean_marker(batch)
                unmarked.discard(batch.producer_id)
            else:
                kept = self._emptied(batch) if batch in aborted or batch in superseded else self._clean_batch(batch)
                # Kafka gives an abort marker its delete horizon one round after the aborted records are gone.
                if (kept is not None and batch.is_transactional) or (batch in aborted and not self._is_urgent):
                    unmarked.add(batch.producer_id)
            if kept is not batch:
                replacements[batch] = kept
        return replacements

    def _aborted_batches(self) -> set[ProducedBatch]:
        ahead = sorted(self._aborted_transactions, key=lambda one: one.first_offset, reverse=True)
        marker_offsets = {}  # by producer, of the last aborted transaction that has begun
        found = set()
        for batch in self._batches:
            while ahead and ahead[-1].first_offset <= batch.base_offset:
                transaction = ahead.pop()
                marker_offsets[transaction.producer_id] = transaction.marker_offset
            if batch.is_transactional and batch.base_offset < marker_offsets.get(batch.producer_id, -1):
                found.add(batch)
        return found

    def _index_keys(self, aborted: set[ProducedBatch]) -> set[ProducedBatch]:
        """Find the last offset of each dirty key. Returns the dirty batches in which all records are replaced."""
        superseded = set()
        for batch in reversed(self._batches):
            if batch.end_offset <= self._clean_offset:
                break
            if batch.marker is not None or batch in aborted:
                continue
            try:
                records = list(batch.read())
            except CodecError:
                continue
            known = len(self._last_offsets)
            for record in reversed(records):
                self._last_offsets.setdefault(record.key, batch.base_offset + record.offset_delta)
            if len(self._last_offsets) == known:
                superseded.add(batch)
        return superseded

    def _clean_batch(self, batch: ProducedBatch) -> ProducedBatch | None:
        try:
            kept = [record for record in batch.read() if self._keeps(batch, record)]
            if not kept:
                return self._emptied(batch)
            if batch.delete_horizon_ms is None and any(record.is_tombstone for record in kept):
                return batch.with_records(kept, self._new_horizon_ms)
            return batch if len(kept) == batch.record_count else batch.with_records(kept)
        except CodecError:
            self._has_unreadable_batch = True
            return batch

    def _keeps(self, batch: ProducedBatch, record: Record) -> bool:
        if record.key is None:  # it was written before the topic became a compacted one
            return False
        if self._last_offsets.get(record.key, -1) > batch.base_offset + record.offset_delta:
            return False
        return not record.is_tombstone or self._has_unreadable_batch or not self._is_past_horizon(batch)

    def _emptied(self, batch: ProducedBatch) -> ProducedBatch | None:
        if batch.base_offset in self._last_of_producers or batch is self._batches[-1]:
            return batch.with_records(()) if batch.record_count else batch
        return None

    def _clean_marker(self, batch: ProducedBatch) -> ProducedBatch | None:
        """What becomes of the marker of a transaction of which nothing else is left."""
        is_needed = batch.base_offset in self._last_of_producers
        if not batch.record_count or (is_needed and self._is_past_horizon(batch)):
            return self._emptied(batch)
        if (self._is_urgent or self._is_past_horizon(batch)) and not is_needed and batch is not self._batches[-1]:
            return None
        if batch.delete_horizon_ms is None:
            return batch.with_records(list(batch.read()), self._new_horizon_ms)
        return batch

    def _is_past_horizon(self, batch: ProducedBatch) -> bool:
        return batch.delete_horizon_ms is not None and batch.delete_horizon_ms <= self._now_ms
