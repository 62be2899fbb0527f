"""The simulated disk of one node: its log, quorum-state and snapshots, and which part of them survives a crash.

The disk gives the same guarantees as `yakt.storage`. Everything but an append is durable on return; an append is
durable after the next flush. A flush that began before a truncation covers only what the truncation has left.
"""

from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from copy import copy
from random import Random

import attrs

from yakt.batch import ControlRecord, KRaftVersion, LeaderChange, RecordBatch, Voters
from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.raft.voters import BOOTSTRAP_OFFSET

EMPTY_LOG_HASH = 0


def hash_log(before: int, batch: RecordBatch) -> int:
    """The hash of a log that ends with `batch`, given the hash of the log before it. Equal logs have equal hashes."""
    return hash((before, batch.base_offset, batch.leader_epoch, batch.count, batch.crc))


@attrs.frozen
class SavedElection:
    """The contents of the file `quorum-state`."""

    epoch: Epoch
    leader_id: NodeId | None
    voted: ReplicaKey | None


@attrs.frozen
class StoredSnapshot:
    """A complete snapshot."""

    data: bytes
    log_hash: int
    """The hash of the log below its end, for the checker."""
    control: tuple[ControlRecord, ...] = ()
    """The KRaftVersion and Voters records in its first batch."""
    mark: int = 0
    """The mark of the snapshot's epoch."""


class SimulatedDisk:
    """The log holds `[start_offset, end_offset)`. Everything below `durable_end` survives a crash."""

    def __init__(self) -> None:
        self.quorum_state = SavedElection(Epoch(0), None, None)
        self.directories: dict[NodeId, Uuid] = {}
        self.voters: tuple[NodeId, ...] = ()
        """The voters while the log names none."""
        self.formatted: Voters | None = None
        """The voters that `kafka-storage format` has written into the 0-0 checkpoint."""
        self.lineage_id = ZERO_UUID
        self.given_way_by: Uuid | None = None
        self.high_watermark = Offset(0)
        """All records below are committed, as far as the node has written that down."""
        self._synced_high_watermark = Offset(0)
        self._committed = Offset(0)
        """The high watermark that the node knows. It is stored only as far as the log is durable."""
        self._is_probing = False
        self.batches: list[RecordBatch] = []
        self._control_batches: list[RecordBatch] = []
        """The members of `batches` that have control records."""
        self.hashes: list[int] = []
        """The hash of the log up to the end of each batch."""
        self.ends: list[int] = []
        """The end offset of each batch."""
        self.start_offset = Offset(0)
        self.start_hash = EMPTY_LOG_HASH
        self.start_epoch = Epoch(0)
        """The epoch of the record before `start_offset`."""
        self.durable_end = Offset(0)
        self.snapshots: dict[OffsetAndEpoch, StoredSnapshot] = {}
        self.parts: dict[OffsetAndEpoch, bytearray] = {}
        """Snapshots that are being downloaded. A crash loses them."""
        self.flushing: Offset | None = None
        """The end of what the flush under way will make durable."""

    def copy(self) -> "SimulatedDisk":
        """What a snapshot of the machine's volume would have now."""
        other = copy(self)
        vars(other).update({name: copy(value) for name, value in vars(self).items() if type(value) in (list, dict)})
        return other

    @property
    def newest_snapshot(self) -> OffsetAndEpoch | None:
        return max(self.snapshots, default=None, key=lambda each: each.offset)

    @property
    def end_offset(self) -> Offset:
        return Offset(self.ends[-1]) if self.ends else self.start_offset

    @property
    def safe_end(self) -> Offset:
        """Everything below this offset survives a crash, in the log or in a snapshot."""
        if self.durable_end == self.end_offset:
            return self.durable_end
        return max(self.durable_end, max((each.offset for each in self.snapshots), default=Offset(0)))

    @property
    def last_epoch(self) -> Epoch:
        return self.batches[-1].leader_epoch if self.batches else self.start_epoch

    @property
    def epoch_starts(self) -> tuple[tuple[Epoch, Offset], ...]:
        """The first offset of each epoch in the log, as in `leader-epoch-checkpoint`."""
        starts: list[tuple[Epoch, Offset]] = []
        for batch in self.batches:
            if not starts or starts[-1][0] != batch.leader_epoch:
                starts.append((batch.leader_epoch, batch.base_offset))
        return tuple(starts)

    @property
    def control(self) -> tuple[tuple[Offset, ControlRecord], ...]:
        """The control records of the newest snapshot and of the log, each with its offset."""
        found = [
            (Offset(batch.base_offset + index), record)
            for batch in self._control_batches
            for index, record in enumerate(batch.control)
        ]
        newest = self.newest_snapshot
        if newest is not None:
            found += [(Offset(newest.offset - 1), record) for record in self.snapshots[newest].control]
        return tuple(sorted(found, key=lambda entry: entry[0]))

    @property
    def formatted_control(self) -> tuple[tuple[Offset, ControlRecord], ...]:
        """The records of the 0-0 checkpoint, which count only while the log is empty."""
        if self.formatted is None or self.end_offset:
            return ()
        return ((BOOTSTRAP_OFFSET, KRaftVersion(1)), (BOOTSTRAP_OFFSET, self.formatted))

    @property
    def marks(self) -> dict[Epoch, int]:
        """The mark of each epoch of the snapshots and of the log."""
        found = {snapshot_id.epoch: snapshot.mark for snapshot_id, snapshot in self.snapshots.items()}
        for batch in self._control_batches:
            if isinstance(batch.control[0], LeaderChange):
                found[batch.leader_epoch] = batch.control[0].mark
        return found

    def voters_below(self, end_offset: int) -> tuple[Offset, Voters] | None:
        """The last voter set below an offset, in the log or in the newest snapshot, and its offset."""
        found = [(at, record) for at, record in self.control if isinstance(record, Voters) and at < end_offset]
        return found[-1] if found else None

    def control_below(self, end_offset: int) -> tuple[ControlRecord, ...]:
        """The last KRaftVersion and Voters below an offset, which a snapshot that ends there repeats."""
        last = {type(record): record for at, record in self.control if at < end_offset}
        return tuple(last[kind] for kind in (KRaftVersion, Voters) if kind in last)

    def hash_at(self, end_offset: int) -> int | None:
        """The hash of the log below `end_offset`; None within a batch, and below the start of the log."""
        if end_offset == self.start_offset:
            return self.start_hash
        index = bisect_left(self.ends, end_offset)
        if index < len(self.ends) and self.ends[index] == end_offset:
            return self.hashes[index]
        return None

    def can_continue(self, other: "SimulatedDisk") -> bool:
        """Whether the two logs begin with the same records, and this log still has everything after those."""
        offset = max(self.start_offset, other.start_offset) or min(other.ends, default=0)
        return offset > 0 and self.hash_at(offset) is not None and self.hash_at(offset) == other.hash_at(offset)

    def epoch_at(self, end_offset: int) -> Epoch:
        """The epoch of the record before `end_offset`."""
        if end_offset == self.start_offset:
            return self.start_epoch
        return self.batches[bisect_left(self.ends, end_offset)].leader_epoch

    def epoch_of(self, offset: int) -> Epoch:
        """The epoch of the record at `offset`, which must be in the log."""
        return self.batches[bisect_right(self.ends, offset)].leader_epoch

    def append(self, batches: Sequence[RecordBatch]) -> None:
        """Add batches to the end of the log."""
        for batch in batches:
            assert batch.base_offset == self.end_offset, "an append leaves no gap"
            self.hashes.append(hash_log(self.hashes[-1] if self.hashes else self.start_hash, batch))
            self.batches.append(batch)
            if batch.control:
                self._control_batches.append(batch)
            self.ends.append(batch.end_offset)

    def between(self, start_offset: int, end_offset: int) -> list[RecordBatch]:
        """The batches in `[start_offset, end_offset)`. Neither offset lies within a batch."""
        return self.batches[bisect_right(self.ends, start_offset) : bisect_right(self.ends, end_offset)]

    def read(self, start_offset: int, end_offset: int, batches_max: int) -> list[RecordBatch]:
        """At most `batches_max` batches below `end_offset`, from the one that contains `start_offset`."""
        first = bisect_right(self.ends, start_offset)
        last = min(bisect_right(self.ends, end_offset), first + batches_max)
        return self.batches[first:last]

    def begin_flush(self) -> bool:
        """Begin to flush the log. False if everything is durable, or if another flush is under way."""
        if self.flushing is not None or self.durable_end == self.end_offset:
            return False
        self.flushing = self.end_offset
        return True

    def begin_probe(self) -> None:
        """Begin to sync the high watermark, while there is nothing to flush. `finish_flush` ends that."""
        self.flushing, self._is_probing = self.durable_end, True

    def note_committed(self, end_offset: Offset) -> None:
        """Write down the high watermark, without a sync."""
        self._committed = end_offset
        self.high_watermark = min(end_offset, self.durable_end)

    def finish_flush(self) -> Offset:
        """End the flush. Returns the new end of what is durable."""
        assert self.flushing is not None, "no flush is under way"
        self.durable_end = max(self.durable_end, self.flushing)
        self.flushing = None
        if self._is_probing:
            self._synced_high_watermark, self._is_probing = self.high_watermark, False
        if self._committed > self.high_watermark:
            self.note_committed(self._committed)
        return self.durable_end

    def truncate(self, end_offset: int) -> None:
        """Remove everything from `end_offset` on."""
        assert end_offset >= self.start_offset, "a truncation below the start of the log"
        keep = bisect_right(self.ends, end_offset)
        self._remove_from(keep)
        assert self.end_offset == end_offset, "a truncation within a batch"
        # A truncation does not flush what it leaves.
        self.durable_end = min(self.durable_end, Offset(end_offset))
        if self.flushing is not None:
            self.flushing = min(self.flushing, Offset(end_offset))

    def _remove_from(self, index: int) -> None:
        del self.batches[index:], self.hashes[index:], self.ends[index:]
        end_offset = self.end_offset
        while self._control_batches and self._control_batches[-1].base_offset >= end_offset:
            self._control_batches.pop()

    def write_snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int, data: bytes) -> None:
        """Add a piece to the snapshot that is being downloaded."""
        if position == 0:
            self.parts = {snapshot_id: bytearray()}
        part = self.parts[snapshot_id]
        assert position == len(part), "a part of the snapshot is missing"
        part += data

    def install_snapshot(self, snapshot_id: OffsetAndEpoch, snapshot: StoredSnapshot) -> None:
        """Complete a download, or a restore. The log becomes empty and starts at the end of the snapshot."""
        self.parts.clear()
        self.snapshots[snapshot_id] = snapshot
        self._clear(snapshot_id, snapshot.log_hash)

    def trim(self, keep: int) -> OffsetAndEpoch | None:
        """Remove all but the newest `keep` snapshots, and the log below the oldest of them, which is returned."""
        ordered = sorted(self.snapshots, key=lambda each: each.offset)
        oldest = ordered[-keep] if len(ordered) > keep else None
        if oldest is None:
            return None
        for older in ordered[:-keep]:
            del self.snapshots[older]
        log_hash = self.hash_at(oldest.offset)
        assert log_hash is not None, "a snapshot that ends within a batch"
        drop = bisect_right(self.ends, oldest.offset)
        del self.batches[:drop], self.hashes[:drop], self.ends[:drop]
        self._start_at(oldest, log_hash)
        return oldest

    def _clear(self, snapshot_id: OffsetAndEpoch, log_hash: int) -> None:
        self.batches.clear()
        self.hashes.clear()
        self.ends.clear()
        self._start_at(snapshot_id, log_hash)
        self.durable_end = snapshot_id.offset
        if self.flushing is not None:
            self.flushing = min(self.flushing, self.durable_end)
        for older in [other for other in self.snapshots if other.offset < snapshot_id.offset]:
            del self.snapshots[older]

    def _start_at(self, snapshot_id: OffsetAndEpoch, log_hash: int) -> None:
        self.start_offset = snapshot_id.offset
        self.start_epoch = snapshot_id.epoch
        self.start_hash = log_hash
        self._control_batches = [batch for batch in self.batches if batch.control]

    def crash(self, random: Random, *, lose_unsynced: bool) -> int:
        """Lose a random part of what was not flushed, from the end of the log. Returns how many batches were lost."""
        self.parts.clear()
        lost = 0
        if lose_unsynced:
            if self.high_watermark > self._synced_high_watermark and random.random() < 0.5:
                self.high_watermark = self._synced_high_watermark
            durable = bisect_right(self.ends, self.durable_end)
            unsynced = len(self.ends) - durable
            if unsynced:
                lost = unsynced if random.random() < 0.5 else random.randint(0, unsynced)
                self._remove_from(len(self.ends) - lost)
        newest = self.newest_snapshot
        if newest is not None and newest.offset > self.end_offset:
            # Committed records are durable on a majority, which need not include this node when it takes a snapshot.
            self._clear(newest, self.snapshots[newest].log_hash)
        # A node flushes its log when it starts.
        self.durable_end = self.end_offset
        self.flushing, self._is_probing, self._committed = None, False, self.high_watermark
        return lost
