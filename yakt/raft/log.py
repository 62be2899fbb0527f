"""What the core needs to know of the log: start, end, what is durable, and where each epoch starts. No records.

From the epochs, a leader and a follower find out where their logs diverge (Raft paper, 5.3). The rules are those of
Kafka's interface ReplicatedLog.

Those rules assume that an epoch has only one leader. A disk that was rolled back forgets its vote, and can help to
elect a second one, whose records then have the same offsets and epoch as those of the first. So each leader gives its
epoch a random **mark**, and a fetch names the mark of its last epoch. Marks are YAKt's own: if either side lacks the
mark, the comparison is skipped.
"""

from bisect import bisect_right
from collections.abc import Mapping
from typing import TypeAlias

import msgspec

from yakt.batch import ControlRecord
from yakt.ids import ZERO_UUID, Epoch, Offset, OffsetAndEpoch, Uuid


class LogState(msgspec.Struct, frozen=True):
    """The log as it was found on disk at start. All of it is durable.

    `epochs` has each epoch with the offset of its first record, `snapshots` each snapshot's id and size in bytes; both
    are ascending. `control` has the KRaftVersion and Voters records, ascending by offset. Those of a snapshot have its
    end offset - 1, and those of the 0-0 checkpoint, which is not among the snapshots, have offset -1. Other kinds of
    record are ignored.
    An empty log after a snapshot starts and ends at the snapshot's end offset.
    All records below `committed_offset` are known to be committed. For `lineage_id` and `given_way_by`, see
    `yakt.raft.trust`.
    """

    start_offset: Offset = Offset(0)
    end_offset: Offset = Offset(0)
    epochs: tuple[OffsetAndEpoch, ...] = ()
    snapshots: tuple[tuple[OffsetAndEpoch, int], ...] = ()
    control: tuple[tuple[Offset, ControlRecord], ...] = ()
    committed_offset: Offset = Offset(0)
    lineage_id: Uuid = ZERO_UUID
    marks: Mapping[Epoch, int] = {}
    given_way_by: Uuid | None = None


class Diverges(msgspec.Struct, frozen=True):
    """The follower's log is not a prefix of this one.

    `point` is the largest epoch of this log that is not above the follower's last one, and where that epoch ends here.
    """

    point: OffsetAndEpoch


class NeedsSnapshot(msgspec.Struct, frozen=True):
    """The log no longer has the records that the follower needs, so it must fetch this snapshot."""

    snapshot_id: OffsetAndEpoch


Mismatch: TypeAlias = Diverges | NeedsSnapshot


class RaftLog:
    """A log with offsets `[start_offset, end_offset)`. Records below `flushed_end` are durable on this node."""

    def __init__(self, state: LogState) -> None:
        self.start_offset = state.start_offset
        self.end_offset = state.end_offset
        self.flushed_end = state.end_offset
        self.snapshots: dict[OffsetAndEpoch, int] = {}
        for snapshot_id, size in state.snapshots:
            self.note_snapshot(snapshot_id, size)
        self._epochs: list[Epoch] = [entry.epoch for entry in state.epochs]
        self._starts: list[Offset] = [entry.offset for entry in state.epochs]
        self.last_epoch = self._find_last_epoch()
        self.marks = dict(state.marks)
        """The mark of each epoch of the log and its snapshots. An epoch without a mark is missing, or has 0."""

    @property
    def end(self) -> OffsetAndEpoch:
        """The epoch of the last record, and the offset after it. Elections compare these."""
        return OffsetAndEpoch(self.last_epoch, self.end_offset)

    @property
    def durable_end(self) -> OffsetAndEpoch:
        """Where the log would end after a crash now. Only this may be told to other nodes."""
        if self.flushed_end == self.end_offset:
            return self.end
        oldest = self.oldest_snapshot
        if oldest is not None and self.flushed_end <= self.start_offset == oldest.offset:
            return oldest  # After a crash, the log would restart at the end of this snapshot.
        return OffsetAndEpoch(self.epoch_at(Offset(self.flushed_end - 1)) or Epoch(0), self.flushed_end)

    @property
    def epochs(self) -> tuple[OffsetAndEpoch, ...]:
        """Each epoch in the log with the offset of its first record, ascending."""
        return tuple(map(OffsetAndEpoch, self._epochs, self._starts))

    @property
    def oldest_snapshot(self) -> OffsetAndEpoch | None:
        """The snapshot with the smallest end offset."""
        return min(self.snapshots, default=None)

    @property
    def newest_snapshot(self) -> OffsetAndEpoch | None:
        """The snapshot that followers are told to fetch."""
        return max(self.snapshots, default=None)

    def append(self, base_offset: Offset, epoch: Epoch, count: int, mark: int = 0) -> None:
        """Add `count` records of `epoch`, with its `mark` if they begin it. Offsets have no gaps."""
        assert base_offset == self.end_offset, f"append at {base_offset}, the log ends at {self.end_offset}"
        assert epoch >= self.last_epoch, f"append of epoch {epoch} after epoch {self.last_epoch}"
        assert count > 0, "append without records"
        if epoch > self.last_epoch:
            self.marks[epoch] = mark
        if epoch > self.last_epoch or not self._epochs:
            self._epochs.append(epoch)
            self._starts.append(base_offset)
            self.last_epoch = epoch
        self.end_offset = Offset(base_offset + count)

    def flush(self, end_offset: Offset) -> bool:
        """Record that all records below `end_offset` are durable. Returns whether the durable end has advanced."""
        assert end_offset <= self.end_offset, f"flushed to {end_offset}, the log ends at {self.end_offset}"
        if end_offset <= self.flushed_end:
            return False
        self.flushed_end = end_offset
        return True

    def truncate(self, end_offset: Offset) -> None:
        """Remove the records from `end_offset` on."""
        assert self.start_offset <= end_offset <= self.end_offset, f"truncation to {end_offset}, outside of the log"
        self.end_offset = end_offset
        self.flushed_end = min(self.flushed_end, end_offset)
        while self._starts and self._starts[-1] >= end_offset:
            self._starts.pop()
            self._epochs.pop()
        self.last_epoch = self._find_last_epoch()
        self.marks = {epoch: mark for epoch, mark in self.marks.items() if epoch <= self.last_epoch}

    def note_snapshot(self, snapshot_id: OffsetAndEpoch, size: int) -> None:
        """Offer a snapshot to followers, unless it ends below the start of the log.

        Such a snapshot is older than a downloaded one, at whose end the log was restarted.
        """
        if snapshot_id.offset >= self.start_offset:
            self.snapshots[snapshot_id] = size

    def restart_at(self, snapshot_id: OffsetAndEpoch, size: int, mark: int = 0) -> None:
        """A downloaded snapshot was installed: the log is empty, and starts at its end offset."""
        self.snapshots, self.marks = {snapshot_id: size}, {snapshot_id.epoch: mark}
        self._epochs.clear()
        self._starts.clear()
        self.start_offset = self.end_offset = self.flushed_end = snapshot_id.offset
        self.last_epoch = snapshot_id.epoch

    def trim(self, oldest: OffsetAndEpoch) -> None:
        """The log now starts at the end of `oldest`, the oldest snapshot left, unless it starts later already."""
        assert oldest.offset <= self.end_offset, f"trimmed to {oldest.offset} outside the log"
        if oldest.offset < self.start_offset:
            return
        self.snapshots = {
            snapshot: size for snapshot, size in self.snapshots.items() if snapshot.offset >= oldest.offset
        }
        self.marks = {epoch: mark for epoch, mark in self.marks.items() if epoch >= oldest.epoch}
        self.start_offset = oldest.offset
        gone = max(bisect_right(self._starts, oldest.offset) - 1, 0)
        del self._starts[:gone], self._epochs[:gone]
        if self._starts and self._starts[0] < oldest.offset:
            if oldest.offset < self.end_offset:
                self._starts[0] = oldest.offset
            else:
                self._starts.clear()
                self._epochs.clear()

    def epoch_at(self, offset: Offset) -> Epoch | None:
        """The epoch of the record at `offset`; None below the log start, and at or past the log end."""
        if not self.start_offset <= offset < self.end_offset:
            return None
        return self._epochs[bisect_right(self._starts, offset) - 1]

    def epoch_before(self, end_offset: Offset) -> Epoch:
        """The epoch of the last record below `end_offset`, in the log or in a snapshot; 0 if none is known."""
        in_log = self.epoch_at(Offset(end_offset - 1))
        if in_log is not None:
            return in_log
        return max((snapshot.epoch for snapshot in self.snapshots if snapshot.offset <= end_offset), default=Epoch(0))

    def end_of_epoch(self, epoch: Epoch) -> OffsetAndEpoch:
        """The largest epoch of the log that is not above `epoch`, and its exclusive end offset.

        An epoch below all known ones ends where the first known one starts (Kafka's ReplicatedLog.endOffsetForEpoch).
        """
        index = bisect_right(self._epochs, epoch)
        if index == len(self._epochs):
            return self.end
        found = self._epochs[index - 1] if index else epoch
        end = OffsetAndEpoch(found, self._starts[index])
        oldest = self.oldest_snapshot
        if oldest is not None and end.offset == oldest.offset and end.epoch == epoch:
            return oldest
        return end

    def find_mismatch(self, fetch_offset: Offset, last_fetched_epoch: Epoch, mark: int = 0) -> Mismatch | None:
        """Why a log with this end is not a prefix of this one; None if it is one.

        The rules are those of Kafka's ReplicatedLog.validateOffsetAndEpoch. Like Kafka's leaders, this also sends the
        newest snapshot to a follower with an empty log, even if the log still starts at 0: that is faster. Unlike them,
        it continues a log whose last epoch is before that of the oldest snapshot, if this log reaches back so far. A
        snapshot would cost that follower its history.
        """
        if mark and (self.marks.get(last_fetched_epoch) or mark) != mark:
            # The two epochs share only their number, so this log has none of the follower's records of that epoch.
            before = Epoch(last_fetched_epoch - 1)
            return Diverges(OffsetAndEpoch(before, fetch_offset if before else Offset(0)))
        if last_fetched_epoch == self.last_epoch and self.start_offset < fetch_offset <= self.end_offset:
            return None  # This is the usual case. The rules below give the same result.
        newest = self.newest_snapshot
        if fetch_offset == 0:
            if newest is not None:
                return NeedsSnapshot(newest)
            if self.start_offset == 0:
                return None
        oldest = self.oldest_snapshot
        if (
            oldest is not None
            and newest is not None
            and (
                fetch_offset < self.start_offset
                or (fetch_offset == self.start_offset and last_fetched_epoch != oldest.epoch)
                or last_fetched_epoch < min([oldest.epoch, *self._epochs[:1]])
            )
        ):
            return NeedsSnapshot(newest)
        end = self.end_of_epoch(last_fetched_epoch)
        if end.epoch != last_fetched_epoch or end.offset < fetch_offset:
            return Diverges(end)
        return None

    def find_truncation(self, point: OffsetAndEpoch) -> Offset:
        """Where to truncate this log after the leader has said that it diverges at `point`.

        If this is not far enough, the next Fetch says so (Kafka's ReplicatedLog.truncateToEndOffset).
        """
        if point.epoch == 0:
            return min(point.offset, self.end_offset)
        own = self.end_of_epoch(point.epoch)
        return min(own.offset, point.offset) if own.epoch == point.epoch else own.offset

    def _find_last_epoch(self) -> Epoch:
        if self._epochs:
            return self._epochs[-1]
        for snapshot in self.snapshots:
            if snapshot.offset == self.end_offset:
                return snapshot.epoch
        return Epoch(0)
