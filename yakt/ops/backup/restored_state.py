"""What a cluster starts from after a restore or a recovery: the metadata, with counters (offsets, epochs and producer
ids) that were never used before. Pure.

The lost cluster may have kept running after its last surviving record. Brokers, clients and copies of its log still
know offsets, epochs and producer ids from that time. If the new cluster used them again, a broker would continue from
its offset in another lineage, and would ignore every change of a partition whose epoch is below the one that it knows.
So all counters jump far above what the lost cluster can have reached:

- The log starts with a snapshot at a much higher offset. Brokers load it, and watches and guards are told that the log
  no longer has their offset. (Users of etcd were hurt by revisions that went back:
  https://github.com/etcd-io/etcd/issues/16028.) The epoch of a broker is the offset of its registration, so it follows.
- The epoch of the quorum jumps too, as do the leader epoch and partition epoch of each partition. A partition that
  is added later starts with such epochs as well (`yakt.controller.topics.epochs_of_added_partition`).
- Producers get ids that were never allocated.

A recovery and the restore of one node take the counters **from the clock**: an epoch for each second, and a million
offsets. No cluster counts that fast for long, so each repair starts above all earlier ones, whatever its source is.
That needs a clock that is not behind the source: the commands check it (`clock.py`).

Kafka's own controllers are each restored from the same source, and must then have the same log, as far as Raft
compares it. So that log cannot depend on the time. Its counters make a **fixed jump** from those of the source, and
`again` says how many earlier jumps to go above. Epochs have 32 bits, so that jump gets smaller when more than half of
them are used.
"""

from functools import cache

import attrs
from msgspec.structs import replace

from yakt.errors import RefusedError
from yakt.ids import ZERO_UUID, Epoch, Offset, OffsetAndEpoch, Uuid
from yakt.image.image import MetadataImage
from yakt.metadata.limits import EPOCH_JUMP
from yakt.metadata.rows import NextProducerIdRow

OFFSET_JUMP = 1_000_000_000
"""The fixed jump of offsets: more records than a cluster writes between two backups."""
EPOCH_JUMP_MIN = 1000
PRODUCER_ID_JUMP = 1_000_000_000
"""The fixed jump of producer ids: more than a cluster allocates between two backups."""
EPOCH_MAX = 2**31 - 1
JUMP_SHARE = 1024
"""A jump uses at most 1/JUMP_SHARE of the remaining epochs, so they last for more than 8,000 jumps."""
AGE_SHARE = 64
"""The age of a backup adds one epoch per second, but at most 1/AGE_SHARE of the remaining epochs. Initially, that
covers an age of one year.
"""
CLOCK_ZERO_MS = 1_672_531_200_000
"""The start of 2023. The clock has used half of the epochs in 2057; after that, only fixed jumps are made."""
OFFSETS_A_SECOND = 1_000_000
ERA_S = 2**25
"""About a year. A counter that is ahead of the clock, as after a fixed jump, stays ahead by whole eras."""
BURST_S = 3600
"""Seconds by which a counter may be ahead of the clock merely because of a short burst of activity."""
SKEW_MS = 60_000
"""A clock that is further behind the last record of the source is wrong. The jump is then at least the fixed one."""


@attrs.frozen
class RestoredState:
    """The snapshot that the new log starts with, the epoch in which the node starts, and the lineage id."""

    snapshot_id: OffsetAndEpoch
    epoch: Epoch
    lineage_id: Uuid


def restore_state(image: MetadataImage, snapshot_id: OffsetAndEpoch, now_ms: int, again: int = 0) -> RestoredState:
    """Change the image of a backup to that of a restored quorum of Kafka's controllers, and say where its log starts.

    `again` is as in `Jump`. In case it is too low, the first leader's epoch also depends on the time, so that Raft
    never mistakes the records of one restore for those of another. The controller's own epoch may differ from that of
    the others, as after elections that failed. Kafka has no lineage ids. Raises RefusedError if the epochs are used up.
    """
    start = jump_counters(image, snapshot_id, again)
    age_s = min(max(0, now_ms - image.timestamp_ms) // 1000, _age_max_s(start.epoch))
    return RestoredState(start, Epoch(start.epoch + age_s), ZERO_UUID)


@attrs.frozen
class Jump:
    """Computes new counters for a source whose last record was written at `source_ms`: from the clock at `now_ms`, or
    else by a fixed jump.

    `again` is the number of restores and recoveries that the cluster has had since. One that itself used
    `again=K` counts as K + 1. The jump goes above them all, if they were made within a year of the source.
    """

    source_ms: int
    again: int = 0
    now_ms: int | None = None

    def offset(self, value: int, fixed: int = OFFSET_JUMP) -> int:
        """The new value of an offset or a producer id."""
        for _ in range(self.again):
            value = self._by_clock(value, OFFSETS_A_SECOND, self.source_ms) + fixed + ERA_S * OFFSETS_A_SECOND
        if self.now_ms is None:
            return value + fixed
        by_clock = self._by_clock(value, OFFSETS_A_SECOND, self.now_ms)
        return max(by_clock, value + fixed) if self.is_clock_behind(value) else by_clock

    def is_clock_behind(self, offset: int) -> bool:
        """Whether the clock is too early to take this offset of the source above those of earlier repairs.

        The jump is then at least the fixed one, and a second repair from the same source can end at the same offset.
        """
        assert self.now_ms is not None
        is_stuck = self._by_clock(offset, OFFSETS_A_SECOND, self.now_ms) == offset + 1
        return is_stuck or self.now_ms < self.source_ms - SKEW_MS

    def epoch(self, value: int) -> int:
        """The new value of a 32-bit epoch. Raises RefusedError if the epochs are used up."""
        for _ in range(self.again):
            by_clock = self._by_clock(value, 1, self.source_ms)
            value = jumped_epoch(by_clock if by_clock <= EPOCH_MAX // 2 else value)
            value += _age_max_s(value)
        if self.now_ms is None:
            return jumped_epoch(value)
        by_clock = self._by_clock(value, 1, self.now_ms)
        if by_clock > EPOCH_MAX // 2:
            value = jumped_epoch(value)
            return value + min(max(0, self.now_ms - self.source_ms) // 1000, _age_max_s(value))
        return by_clock if self.now_ms >= self.source_ms - SKEW_MS else max(by_clock, jumped_epoch(value))

    def _by_clock(self, value: int, rate: int, at_ms: int) -> int:
        """What a counter that advances by `rate` a second shows at this time, in the era of the source's `value`.

        The source's value can be up to BURST_S ahead of the clock in its own era, as an offset is for 1,000 seconds
        after a fixed jump. Until the clock has caught up, the counter advances from that value at half the rate. So
        it is still above what the lost cluster has counted since, and higher for each later repair.
        """
        ahead = value - _clock(self.source_ms + 1000 * BURST_S, rate)
        eras = max(0, -(-ahead // (ERA_S * rate)))
        passed = _clock(at_ms, rate) - _clock(self.source_ms, rate)
        return max(eras * ERA_S * rate + _clock(at_ms, rate), value + max(1, passed // 2))


def _clock(at_ms: int, rate: int) -> int:
    return max(0, at_ms - CLOCK_ZERO_MS) * rate // 1000


def is_ahead_of_clock(start: OffsetAndEpoch, now_ms: int) -> bool:
    """Whether a log starts with a higher offset or epoch than the clock alone would have given it."""
    later_ms = now_ms + SKEW_MS
    return start.offset > _clock(later_ms, OFFSETS_A_SECOND) or start.epoch > _clock(later_ms, 1)


def jump_counters(
    image: MetadataImage, end: OffsetAndEpoch, again: int = 0, now_ms: int | None = None
) -> OffsetAndEpoch:
    """Make the counters of an image jump, whose log ended at `end`; returns the id of its snapshot in the new log.

    `again` and `now_ms` are those of `Jump`. Raises RefusedError if the epochs are used up.
    """
    jump, offset = Jump(image.timestamp_ms, again, now_ms), end.offset - 1
    next_epoch = cache(jump.epoch)
    start = OffsetAndEpoch(Epoch(jump.epoch(end.epoch)), Offset(jump.offset(end.offset)))
    used = image.next_producer_id.get(0)
    next_id = jump.offset(0 if used is None else used.next, PRODUCER_ID_JUMP)
    image.next_producer_id.put(0, NextProducerIdRow(next_id, offset), offset)
    image.recent_changes.recording = False
    for _, topic in image.topics.each():
        for row in list(image.partitions_of(topic)):
            leader_epoch, partition_epoch = next_epoch(row.leader_epoch), next_epoch(row.partition_epoch)
            image.partitions.put(
                row.key, replace(row, leader_epoch=leader_epoch, partition_epoch=partition_epoch), offset
            )
        # otherwise the old rows of all topics would be kept until the end
        image.end_batch(image.end_offset, image.epoch)
    return start


def jumped_epoch(epoch: int, jumps: int = 1) -> int:
    """A 32-bit epoch after the given number of jumps. Raises RefusedError if too few are left above it."""
    for _ in range(jumps):
        jump = min(EPOCH_JUMP, (EPOCH_MAX - epoch) // JUMP_SHARE)
        if jump < EPOCH_JUMP_MIN:
            raise RefusedError(
                "INVALID_EPOCH",
                f"nothing was changed: this metadata has epoch {epoch}, which leaves too few of the {EPOCH_MAX} that "
                "Kafka can count for a cluster to continue",
            )
        epoch += jump
    return epoch


def _age_max_s(epoch: int) -> int:
    return (EPOCH_MAX - epoch) // AGE_SHARE
