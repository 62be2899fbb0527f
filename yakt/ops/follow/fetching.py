"""Answers the core's Fetch requests from Kafka's leader, with the oldest history that Kafka has.

Kafka offers its newest snapshot to a log that is empty, or that ends in an epoch below that of its oldest snapshot,
even if it still has the records. But it checks only that `LastFetchedEpoch` does not end before the offset: so a fetch
that names the leader's own epoch reads any part of the log. That gives up Raft's comparison of the logs, and
`check_history` compares the records themselves instead.
"""

from collections.abc import Sequence

import attrs
from msgspec.structs import replace

from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import YaktError
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.kafka.client import KafkaError
from yakt.kafka.messages.fetch import FetchPartitionResult
from yakt.ops.follow.requests import PAST_THE_END, KafkaLeader, batches_of, offered_snapshot
from yakt.raft.messages import FetchRequest, FetchResponse
from yakt.storage.store import Store
from yakt.wire.batch import seal_control, timestamp_ms


class ContradictionError(YaktError):
    """Kafka's log lacks records that it had committed: the cluster was restored, or formatted again."""


async def check_history(leader: KafkaLeader, store: Store, high_watermark: Offset, epoch: Epoch) -> None:
    """Compare the last batch that both sides have committed. `high_watermark` and `epoch` are this node's.

    Raises ContradictionError and KafkaError.
    """
    theirs = await leader.fetch(PAST_THE_END, leader.epoch)
    if leader.epoch >= epoch and theirs.high_watermark < high_watermark:
        raise ContradictionError(f"it has committed {theirs.high_watermark} records, but had {high_watermark}")
    last = Offset(min(theirs.high_watermark, high_watermark) - 1)
    if last > theirs.log_start_offset and last >= store.start_offset:
        batch = next(batches_of(await leader.fetch(last, leader.epoch)), None)
        if batch is not None and batch != store.read(last, Offset(last + 1), 1)[0]:
            raise ContradictionError(f"it has another record at offset {last}")


@attrs.define(eq=False)
class Fetcher:
    """Fetches from one leader, whose history was checked."""

    leader: KafkaLeader
    _has_tried_oldest: bool = False
    """Whether the oldest snapshot was tried. Kafka deletes that one first, so a second attempt takes the newest."""

    async def answer(self, request: FetchRequest) -> FetchResponse:
        """Answer one Fetch request of the core. Raises KafkaError."""
        offset, committed = request.fetch_offset, request.high_watermark or Offset(0)
        result = await self._fetch(request, offset, request.last_fetched_epoch)
        newest, start = offered_snapshot(result), result.log_start_offset
        if newest is None:
            self._has_tried_oldest &= not result.records
            return self._response(result)
        if committed < offset and request.last_fetched_epoch < self.leader.epoch:
            # The end of this log cannot be verified against Kafka's, so the log is neither continued nor kept.
            return replace(self._response(result), snapshot_id=None, diverging=OffsetAndEpoch(Epoch(0), committed))
        if start < offset or start == 0:
            response = self._response(await self._fetch(request, max(offset, 1), self.leader.epoch))
            assert isinstance(response.records, Sequence)
            if offset == 0 and response.records and response.records[0].base_offset == 1:
                return replace(response, records=(_first_batch(response.records[0]), *response.records))
            if response.records:
                return response
        elif offset < start < newest.offset and not self._has_tried_oldest:
            self._has_tried_oldest = True
            return replace(self._response(result), snapshot_id=await self._oldest_snapshot(start, newest))
        return self._response(result)

    async def _fetch(self, request: FetchRequest, offset: int, last_epoch: int) -> FetchPartitionResult:
        return await self.leader.fetch(
            offset,
            last_epoch,
            max_wait_ms=request.max_wait_ms,
            max_bytes=request.max_bytes,
            high_watermark=request.high_watermark,
        )

    def _response(self, result: FetchPartitionResult) -> FetchResponse:
        point = result.diverging_epoch
        batches = tuple(batches_of(result))
        if result.records and not batches:
            raise KafkaError("Kafka's leader has sent only a part of a batch: check its log files")
        return FetchResponse(
            self.leader.id,
            self.leader.epoch,
            high_watermark=None if result.high_watermark < 0 else Offset(result.high_watermark),
            log_start_offset=Offset(result.log_start_offset),
            diverging=None if point.end_offset < 0 else OffsetAndEpoch(Epoch(point.epoch), Offset(point.end_offset)),
            snapshot_id=offered_snapshot(result),
            records=batches,
        )

    async def _oldest_snapshot(self, start: int, newest: OffsetAndEpoch) -> OffsetAndEpoch:
        """The snapshot at which Kafka's log starts, or else `newest`. Its epoch is the lowest for which a fetch is not
        answered with a snapshot."""
        low, high = 0, int(newest.epoch)
        while low < high:
            middle = (low + high) // 2
            if offered_snapshot(await self.leader.fetch(start + 1, middle)) is None:
                high = middle
            else:
                low = middle + 1
        oldest = OffsetAndEpoch(Epoch(low), Offset(start))
        return newest if await self.leader.fetch_snapshot(oldest, 0, 1) is None else oldest


def _first_batch(second: RecordBatch) -> RecordBatch:
    """A substitute for the batch at offset 0, which Kafka no longer sends once it has a snapshot: the first leader's
    LeaderChange.
    """
    records = (LeaderChange(NodeId(-1), (), ()),)
    return RecordBatch(Offset(0), second.leader_epoch, 1, *seal_control(records, timestamp_ms(second.body)), records)
