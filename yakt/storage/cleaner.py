"""Keeps an open store within its limits: thins the snapshots that `retention` chooses, and trims the log."""

from collections.abc import Callable
from contextlib import suppress
from itertools import pairwise

import msgspec

from yakt.errors import ReadError
from yakt.ids import OffsetAndEpoch
from yakt.storage import retention, truncated
from yakt.storage.retention import RETAINED_SNAPSHOTS, Span
from yakt.storage.scrub.files import StoreFiles
from yakt.storage.segments import SegmentedLog
from yakt.storage.snapshots import SnapshotFile, SnapshotFiles

THINNED_MAX = 16
"""How many snapshots one call of `Store.clean` thins. Each costs a sync, and an upgraded node may have hundreds."""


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
        self._span_sizes: dict[tuple[OffsetAndEpoch, OffsetAndEpoch], int] = {}
        """The bytes of log between neighbouring snapshots. Measuring them reads the disk, and they never change."""

    def clean(self, newest: SnapshotFile | None, now_ms: int) -> OffsetAndEpoch | None:
        """See `Store.clean`."""
        self._snapshots.sweep(now_ms)
        size_limit = self.size_limit(newest)
        if not self._thin(size_limit, now_ms):
            return None

        oldest: OffsetAndEpoch | None = None
        ids = list(self._snapshots.ids)
        if ids and self._log.start_offset < ids[0].offset and self._used_bytes() > size_limit:
            oldest = ids[0]
            self._log.trim(oldest.offset)
        while len(ids) >= 2 and (self._used_bytes() > size_limit or self._has_expired(ids[1], now_ms)):
            self._snapshots.retire(ids.pop(0), now_ms)
            oldest = ids[0]
            self._log.trim(max(self._log.start_offset, oldest.offset))
        return oldest

    def _thin(self, size_limit: int, now_ms: int) -> bool:
        """Delete snapshots between others. Returns False if the next call has to go on with that."""
        for _ in range(THINNED_MAX):
            if len(self._snapshots.ids) <= RETAINED_SNAPSHOTS and self._used_bytes() <= size_limit:
                return True
            snapshot_id = retention.snapshot_to_thin(self._spans(), size_limit, self._limits.retention_ms)
            if snapshot_id is None:
                return True
            self._snapshots.retire(snapshot_id, now_ms)
        return False

    def _spans(self) -> list[Span]:
        """The log between each two readable snapshots. A download leaves older snapshots without any.

        A repair keeps the history from the first snapshot after the damage. The spans start there, so that it stays.
        """
        readable: dict[OffsetAndEpoch, SnapshotFile] = {}
        for snapshot_id in self._snapshots.ids:
            with suppress(ReadError):
                readable[snapshot_id] = self._snapshots.find(snapshot_id)
        intact_from = self._files.state(None).intact_from
        ids = [snapshot_id for snapshot_id in readable if snapshot_id.offset >= intact_from]

        log, known = self._log, self._span_sizes
        self._span_sizes = {
            (start, end): known.get((start, end)) or log.bytes_from(start.offset) - log.bytes_from(end.offset)
            for start, end in pairwise(ids)
        }
        return [Span(readable[start], readable[end], size) for (start, end), size in self._span_sizes.items()]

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

    def _has_expired(self, following: OffsetAndEpoch, now_ms: int) -> bool:
        """Whether all records before this snapshot are older than the retention.

        Kafka asks for the age of the oldest snapshot instead. After thinning, that would delete days too early.
        """
        try:
            return now_ms - self._snapshots.find(following).timestamp_ms > self._limits.retention_ms
        except ReadError:
            return False
