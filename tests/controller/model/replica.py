"""One replica of a partition, which leads and follows by the rules of Kafka's Partition.scala.

A record is a pair of its leader epoch and a serial number, so a log is a sorted list.
"""

import math
from bisect import bisect_left
from dataclasses import dataclass

from msgspec.structs import replace

from yakt.metadata.commands import IsrChange

INELIGIBLE_REPLICA = 107


@dataclass(slots=True)
class Progress:
    """What a leader knows about a follower."""

    caught_up_at: float
    end_offset: int = -1
    broker_epoch: int = -1


class Replica:
    def __init__(self, broker, ledger):
        self.broker = broker
        self.ledger = ledger
        self.lag_s = broker.world.setup.lag_s
        self.log = []
        self.high_watermark = 0
        self.close()

    def close(self):
        """Forget all that is not on disk."""
        self.row = None
        self.is_leader = False
        self.pending = None
        """The change of the ISR that the leader has requested."""

    def destroy_from(self, offset):
        self.ledger.note_destroyed(self.broker.id, self.log[offset:])
        self._truncate(offset)

    def delete(self):
        """The partition has been moved away."""
        self._truncate(0)
        self.close()

    def apply(self, row, now):
        """Take the partition's state from the metadata, unless a response has brought a later one."""
        before = self.row
        if before is not None and row.partition_epoch < before.partition_epoch:
            return
        self.row = row
        self.pending = None
        self.is_leader = row.leader == self.broker.id
        if not self.is_leader:
            return
        if before is None or row.leader_epoch > before.leader_epoch:
            self.epoch_start_offset = len(self.log)
            self.followers = {}
            self.ledger.note_leader(self)
        for one in row.replicas:
            if one != row.leader and one not in self.followers:
                self.followers[one] = Progress(now if one in row.isr else -math.inf)
        self._advance_high_watermark(now)

    # --- as a follower

    def fetch(self, leader, now, is_slow):
        """Fetch until nothing is left. A slow follower reports its position, but the records are still on their way."""
        if self.log != leader.log:
            self._truncate_diverging(leader.log)
            leader.note_fetch(self, now)
            if is_slow and not self.broker.fault.copies_committed:
                return
            self.log += leader.log[len(self.log) : leader.high_watermark if is_slow else None]
        leader.note_fetch(self, now)
        self.high_watermark = min(leader.high_watermark, len(self.log))

    def _truncate_diverging(self, leader_log):
        """Compare only epochs and offsets (KIP-101, KIP-279), so that logs diverge if an epoch is used twice."""
        while self.log:
            leader_end = _end_of_epoch(leader_log, self.log[-1][0])
            own_end = _end_of_epoch(self.log, leader_log[leader_end - 1][0]) if leader_end else 0
            if min(leader_end, own_end) == len(self.log):
                return
            self._truncate(min(leader_end, own_end))

    def _truncate(self, offset):
        del self.log[offset:]
        self.high_watermark = min(self.high_watermark, len(self.log))

    # --- as the leader

    @property
    def is_under_min_isr(self):
        return len(self.row.isr) < self.broker.metadata.min_isr_of(self.row)

    def append(self, serial, now):
        self.log.append((self.row.leader_epoch, serial))
        self.ledger.note_appended(self)
        self._advance_high_watermark(now)

    def note_fetch(self, follower, now):
        follower_id = follower.broker.id
        progress = self.followers[follower_id]
        progress.end_offset = len(follower.log)
        progress.broker_epoch = follower.broker.epoch
        if progress.end_offset == len(self.log):
            progress.caught_up_at = now
        may_join = follower_id not in self.row.isr and self.pending is None and self._is_eligible(follower_id)
        if may_join and progress.end_offset >= max(self.high_watermark, self.epoch_start_offset):
            self._request((*self.row.isr, follower_id))
        if progress.end_offset > self.high_watermark:
            self._advance_high_watermark(now)

    def drop_lagging(self, now):
        kept = [one for one in self.row.isr if one == self.broker.id or self._is_caught_up(one, now)]
        if self.pending is None and len(kept) < len(self.row.isr):
            self._request(kept)

    def note_response(self, request, response, now):
        """After most errors, the leader cannot know the ISR, so the change stays pending until new metadata arrives."""
        if request is not self.pending:
            return
        if response["error"] == INELIGIBLE_REPLICA:
            self.pending = None
        elif not response["error"] and response["leader_epoch"] == self.row.leader_epoch:
            self.pending = None
            self.row = replace(self.row, isr=tuple(response["isr"]), partition_epoch=response["partition_epoch"])
            self._advance_high_watermark(now)

    def _request(self, isr):
        row = self.row
        epochs = {one: progress.broker_epoch for one, progress in self.followers.items()}
        epochs[self.broker.id] = self.broker.epoch
        members = tuple((one, epochs[one]) for one in isr)
        self.pending = IsrChange(row.topic_id, row.partition, row.leader_epoch, row.partition_epoch, members)
        self.broker.request_isr(self.pending)

    def _advance_high_watermark(self, now):
        """The high watermark waits for the old and the requested ISR, and for followers that are about to join."""
        end_offset = len(self.log)
        if end_offset == self.high_watermark or self.is_under_min_isr:
            return
        requested = dict(self.pending.isr) if self.pending else ()
        for one, progress in self.followers.items():
            if one in self.row.isr or one in requested or (self._is_eligible(one) and self._is_caught_up(one, now)):
                end_offset = min(end_offset, progress.end_offset)
        if end_offset > self.high_watermark:
            self.ledger.note_committed(self, self.log[self.high_watermark : end_offset])
            self.high_watermark = end_offset

    def _is_caught_up(self, follower_id, now):
        progress = self.followers[follower_id]
        return progress.end_offset == len(self.log) or now - progress.caught_up_at <= self.lag_s

    def _is_eligible(self, follower_id):
        return self.broker.metadata.active.get(follower_id) == self.followers[follower_id].broker_epoch


def _end_of_epoch(log, epoch):
    return bisect_left(log, (epoch + 1,))
