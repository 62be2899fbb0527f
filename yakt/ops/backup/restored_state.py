"""What a cluster starts from after a restore or a recovery: the metadata, with counters that nobody has seen. Pure.

The lost cluster may have gone on after the last record that is left of it. Brokers, clients and copies of its log still
know offsets, epochs and producer ids from that time. If the new cluster used them again, a broker would go on from its
offset in another history, and would ignore every change of a partition whose epoch is below the one that it knows. So
all counters jump far above what the lost cluster can have reached:

- The log begins with a snapshot at a much higher offset. Brokers load it, and watches and guards are told that the log
  no longer has their offset. (Users of etcd were hurt by revisions that went back:
  https://github.com/etcd-io/etcd/issues/16028.) The epoch of a broker is the offset of its registration, so it follows.
- The epoch of the quorum, and the leader epoch and partition epoch of each partition, jump by a million. They have 32
  bits, so the jump gets smaller when more than half of them are used.
- Producers get ids that no other has had.

All nodes that are restored from one source have the same log, as far as Raft compares it: so any majority of them can
begin, and the others follow later. That is why the log depends on nothing but the source and `again`.
"""

import hashlib

import attrs
from msgspec.structs import replace

from yakt.errors import RefusedError
from yakt.ids import Epoch, Offset, OffsetAndEpoch, Uuid
from yakt.image.image import MetadataImage
from yakt.metadata.rows import NextProducerIdRow

OFFSET_JUMP = 1_000_000_000
"""More records than a cluster writes between two backups."""
EPOCH_JUMP = 1_000_000
"""More elections than it has in that time, and more changes than a partition has."""
EPOCH_JUMP_MIN = 1000
PRODUCER_ID_JUMP = 1_000_000_000
"""More producer ids than it gives to brokers in that time."""
EPOCH_MAX = 2**31 - 1
JUMP_SHARE = 1024
"""A jump takes at most one in so many of the epochs that are left. So they last for more than 8,000 jumps."""
AGE_SHARE = 64
"""The same for the age of a backup, which counts one epoch a second: at first, for up to a year."""


@attrs.frozen
class RestoredState:
    """The snapshot that the new log begins with, the epoch in which the node starts, and the name of the history."""

    snapshot_id: OffsetAndEpoch
    epoch: Epoch
    history_id: Uuid


def restore_state(image: MetadataImage, snapshot_id: OffsetAndEpoch, now_ms: int, again: int = 0) -> RestoredState:
    """Change the image of a backup to that of a restored cluster, and say where its log begins.

    `again` is as in `jump_counters`. In case it was forgotten, the first leader's epoch also depends on the time, so
    that Raft never takes the records of two restores for the same. The node's own epoch may differ from that of the
    others, as after elections that failed. Raises RefusedError if the epochs are used up.
    """
    start = jump_counters(image, snapshot_id, again)
    age_s = min(max(0, now_ms - image.timestamp_ms) // 1000, _age_max_s(start.epoch))
    name = hashlib.sha256(f"{start.epoch} {start.offset} {image.hash}".encode()).digest()[:16]
    return RestoredState(start, Epoch(start.epoch + age_s), Uuid(name))


def jump_counters(image: MetadataImage, end: OffsetAndEpoch, again: int = 0) -> OffsetAndEpoch:
    """Make the counters of an image jump, whose log ended at `end`; returns the id of its snapshot in the new log.

    `again` is the number of restores and recoveries that the cluster has had since `end`, where one that had an
    `again` itself counts that many times more. This jump goes above them all.
    Raises RefusedError if the epochs are used up.
    """
    jumps, offset = again + 1, end.offset - 1
    epoch = int(end.epoch)
    for _ in range(again):
        epoch = jumped_epoch(epoch)
        epoch += _age_max_s(epoch)
    start = OffsetAndEpoch(Epoch(jumped_epoch(epoch)), Offset(end.offset + jumps * OFFSET_JUMP))
    used = image.next_producer_id.get(0)
    next_id = jumps * PRODUCER_ID_JUMP + (0 if used is None else used.next)
    image.next_producer_id.put(0, NextProducerIdRow(next_id, offset), offset)
    image.recent_changes.recording = False
    for _, topic in image.topics.each():
        for row in list(image.partitions_of(topic)):
            leader_epoch = jumped_epoch(row.leader_epoch, jumps)
            partition_epoch = jumped_epoch(row.partition_epoch, jumps)
            image.partitions.put(
                row.key, replace(row, leader_epoch=leader_epoch, partition_epoch=partition_epoch), offset
            )
        image.end_batch(image.end_offset, image.epoch)  # or the old rows of all topics would be kept until the end
    return start


def jumped_epoch(epoch: int, jumps: int = 1) -> int:
    """An epoch of 32 bits after so many jumps. Raises RefusedError if too few are left above it."""
    for _ in range(jumps):
        jump = min(EPOCH_JUMP, (EPOCH_MAX - epoch) // JUMP_SHARE)
        if jump < EPOCH_JUMP_MIN:
            raise RefusedError(
                "INVALID_EPOCH",
                f"nothing was changed: this metadata has epoch {epoch}, which leaves too few of the {EPOCH_MAX} that "
                "Kafka can count for a cluster to go on",
            )
        epoch += jump
    return epoch


def _age_max_s(epoch: int) -> int:
    return (EPOCH_MAX - epoch) // AGE_SHARE
