"""Keeps an open store within its limits: thins the snapshots that `retention` chooses, and trims the log.

The node answers nothing while it cleans, and a lowered retention can make gigabytes and thousands of snapshots due at
once. So each call does one piece of the work, and decides from the present files. It looks only at the oldest few
hundred snapshots. As those are thinned, later ones move up, just as if they were being written now.

A trim moves the start of the log before it deletes any file. So wherever a crash interrupts it, the log starts at a
snapshot, from which past states can be replayed.
"""

from bisect import bisect_left
from collections.abc import Callable, Sequence
from contextlib import suppress
from operator import attrgetter

import msgspec

from yakt.errors import ReadError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.logger import logger
from yakt.storage import retention, truncated
from yakt.storage.retention import RETAINED_SNAPSHOTS, SPANS_MAX, Boundary
from yakt.storage.scrub.files import StoreFiles
from yakt.storage.segments import SegmentedLog
from yakt.storage.snapshots import SnapshotFile, SnapshotFiles
from yakt.wire.batch import timestamp_ms

THINNED_MAX = 16
"""How many snapshots one piece thins, trims, or removes from the disk."""
MEASURED_MAX = 32
"""How many snapshots one piece looks up in the log. Each takes up to a millisecond."""
DELETED_BYTES = 16 << 20
"""A piece deletes no further file after this many bytes, because the file system needs time for each block."""
DELETED_SHARE = 0.25
"""The files of deleted snapshots may wait for their removal while they are no larger than this share of the limit."""
_OFFSET = attrgetter("offset")


class LogLimits(msgspec.Struct, frozen=True, kw_only=True):
    """The limits of the configuration's table `[log]`. The defaults are Kafka's."""

    segment_bytes: int = 1 << 30
    retention_bytes: int = 100 << 20
    """The limit for log and snapshots together. The newest snapshot, and the log after it, are always kept."""
    free_bytes: Callable[[], int] | None = None
    """Returns the free bytes of the disk.

    If it is given, the limit grows beyond `retention_bytes`: to the size of RETAINED_SNAPSHOTS snapshots, and then by
    `quiet_log_bytes`, but at most to a third of the space available to the node.
    """
    quiet_log_bytes: int = 0
    """The space that a quiet log needs for `retention_ms`."""
    retention_ms: int = 7 * 24 * 3600 * 1000
    tail_bytes: int = 16 << 20
    """How much of the end of the log is kept in memory."""
    keeps_replaced: bool = True
    """Whether the files that a download replaces are kept; see `yakt.storage.replaced`."""

    @property
    def aside_bytes(self) -> int:
        """The most bytes that are kept as copies of truncated records."""
        return min(truncated.BYTES_MAX, self.retention_bytes // 4)


class Cleaner:
    """The retention of one store. Its size limit depends on the `newest` snapshot."""

    def __init__(self, limits: LogLimits, log: SegmentedLog, snapshots: SnapshotFiles, files: StoreFiles) -> None:
        self._limits = limits
        self._log = log
        self._snapshots = snapshots
        self._files = files
        self._measured: dict[OffsetAndEpoch, Boundary] = {}
        self.has_work = self._interrupted_trim() is not None
        """See `Store.is_cleaning`."""

    def clean(self, newest: SnapshotFile | None, now_ms: int) -> OffsetAndEpoch | None:
        """See `Store.clean`."""
        self.has_work = True
        size_limit = self.size_limit(newest)
        is_swept = self._snapshots.sweep(now_ms, THINNED_MAX, DELETED_BYTES, size_limit * DELETED_SHARE)
        if (oldest := self._interrupted_trim()) is not None:
            logger.warning(
                "the snapshot at the start of the log is missing, so the history now starts at the next snapshot",
                old_start=self._log.start_offset,
                new_start=oldest.offset,
            )
            self._log.trim(oldest.offset, DELETED_BYTES)
            return oldest
        if self._log.bytes_below(self._log.start_offset):
            self._log.trim(self._log.start_offset, DELETED_BYTES)
            return None

        boundaries = self._measure_oldest(now_ms)
        if boundaries is None:
            return None
        expired = retention.last_expired(boundaries[1:], now_ms - self._limits.retention_ms)
        if expired is not None:
            return self._trim_towards(expired, now_ms)

        # The size limit may cost log only when no snapshot is left to thin.
        if not self._thin(boundaries, size_limit, now_ms):
            return None
        if (oldest := self._oldest_within(size_limit)) is not None:
            return self._trim_towards(oldest, now_ms)
        self.has_work = not is_swept
        return None

    def _interrupted_trim(self) -> OffsetAndEpoch | None:
        """The first snapshot within the log, if no state can be replayed from the log before it.

        Releases up to 0.12.0 deleted the snapshot at the start of the log first, so a crash could leave such a log.
        """
        ids = self._snapshots.ids
        start_offset = self._log.start_offset
        place = bisect_left(ids, start_offset, key=_OFFSET)
        if place < len(ids) and 0 < start_offset < ids[place].offset:
            return ids[place]
        return None

    def _measure_oldest(self, now_ms: int) -> list[Boundary] | None:
        """The oldest readable snapshots. Returns None if the next call has to go on measuring them."""
        ids = self._snapshots.ids
        first = bisect_left(ids, self._log.start_offset, key=_OFFSET)
        before_log = ids[:first][: THINNED_MAX + 1]  # A download leaves such snapshots.
        wanted = before_log + ids[first : first + SPANS_MAX + 1 + THINNED_MAX]

        known = {snapshot_id: self._measured[snapshot_id] for snapshot_id in wanted if snapshot_id in self._measured}
        self._measured = known
        count_max = len(known) + MEASURED_MAX
        for snapshot_id in wanted:
            if snapshot_id in known:
                continue
            if len(known) == count_max:
                return None
            with suppress(ReadError):
                known[snapshot_id] = self._measure(self._snapshots.find(snapshot_id), now_ms)
        return self._with_plausible_times(sorted(known.values()), now_ms)

    def _measure(self, snapshot: SnapshotFile, now_ms: int) -> Boundary:
        log = self._log
        offset = snapshot.id.offset
        position = log.trimmed_bytes + log.size - log.bytes_from(max(offset, log.start_offset))

        batch_ms = None
        if snapshot.timestamp_ms > now_ms:
            batch_ms = self._time_before(offset)
        return Boundary(snapshot.id, snapshot.size, snapshot.timestamp_ms, position, batch_ms)

    def _with_plausible_times(self, boundaries: list[Boundary], now_ms: int) -> list[Boundary]:
        if all(snapshot.timestamp_ms <= now_ms for snapshot in boundaries):
            return boundaries

        # If even the last batch looks expired, the batches' clock may be the wrong one, and would delete all history.
        last_ms = self._time_before(self._log.end_offset)
        if last_ms is None or last_ms < now_ms - self._limits.retention_ms:
            return boundaries
        return retention.with_plausible_times(boundaries, now_ms)

    def _time_before(self, offset: Offset) -> int | None:
        """The time of the batch with the record before this offset; None if that batch cannot be read."""
        log = self._log
        if log.segments[0].base_offset < offset <= log.end_offset:
            with suppress(ReadError):
                return timestamp_ms(log.read(Offset(offset - 1), offset, 1)[0].body)
        return None

    def _thin(self, boundaries: Sequence[Boundary], size_limit: int, now_ms: int) -> bool:
        """Delete snapshots between others. Returns False if the next call has to go on with that."""
        kept = self._after_repair(boundaries)
        used_bytes = self._used_bytes()
        count = len(self._snapshots.sizes)
        thinned: list[OffsetAndEpoch] = []
        while len(thinned) < THINNED_MAX:
            has_room = used_bytes <= size_limit
            if has_room and count - len(thinned) <= RETAINED_SNAPSHOTS:
                break
            snapshot = retention.snapshot_to_thin(kept, size_limit, self._limits.retention_ms, has_room=has_room)
            if snapshot is None:
                break
            kept.remove(snapshot)
            thinned.append(snapshot.id)
            used_bytes -= snapshot.size
        self._snapshots.retire(thinned, now_ms)

        may_others_move_up = bool(thinned) and count > len(boundaries)
        return len(thinned) < THINNED_MAX and not may_others_move_up

    def _after_repair(self, boundaries: Sequence[Boundary]) -> list[Boundary]:
        """The snapshots within the log that a repair of the known damage would leave. Thinning keeps the first."""
        intact_from: int = self._log.start_offset
        if self._snapshots.disk.damage.unrepaired:
            intact_from = self._files.state(None).intact_from
        in_log = [snapshot for snapshot in boundaries if snapshot.id.offset >= intact_from]
        return [snapshot for snapshot in in_log if not self._snapshots.is_damaged(snapshot.id)]

    def _oldest_within(self, size_limit: int) -> OffsetAndEpoch | None:
        """The snapshot to which this piece has to trim because of the size limit, if any."""
        excess_bytes = self._used_bytes() - size_limit
        if excess_bytes <= 0:
            return None
        oldest = None
        for place, (snapshot_id, size) in enumerate(self._snapshots.sizes[: THINNED_MAX + 1]):
            if place > 0 or snapshot_id.offset > self._log.start_offset:
                oldest = snapshot_id
            if self._log.bytes_below(snapshot_id.offset) >= excess_bytes:
                break
            excess_bytes -= size
        return oldest

    def _trim_towards(self, snapshot_id: OffsetAndEpoch, now_ms: int) -> OffsetAndEpoch:
        """Delete a piece of what lies before this snapshot. Returns the oldest snapshot that is left."""
        ids = self._snapshots.ids
        count = min(ids.index(snapshot_id), THINNED_MAX)
        self._log.trim(max(self._log.start_offset, ids[count].offset), DELETED_BYTES)
        self._snapshots.retire(ids[:count], now_ms)
        return ids[count]

    def _used_bytes(self) -> int:
        return self._log.size + sum(size for _, size in self._snapshots.sizes)

    def size_limit(self, newest: SnapshotFile | None) -> int:
        """See `Store.size_limit`."""
        limits = self._limits
        if limits.free_bytes is None or newest is None:
            return limits.retention_bytes
        wanted = max(limits.retention_bytes, RETAINED_SNAPSHOTS * newest.size) + limits.quiet_log_bytes
        available = self._used_bytes() + self._snapshots.deleted_bytes + limits.free_bytes()
        return max(limits.retention_bytes, min(wanted, available // 3))
