"""Decides which snapshots a node deletes, so that its retention limits hold as much history as possible. Pure.

The history is the log after the oldest snapshot. A quiet cluster writes half a megabyte of log in an hour, and then a
snapshot that may be a hundred times as large. So snapshots between others are deleted before any log. This is called
*thinning*. It joins the two *spans* of log on both sides of the snapshot. A snapshot stays in these cases:

- It is the oldest one within the log, from which past states are replayed, or one of the newest two. A node can start
  from the second newest snapshot if the newest one is damaged.
- The joined span would have more bytes of changes than the snapshot has. A read with `at=` replays those changes,
  whereas it skips NoOps. A busy log has at least twice as many between two snapshots, and so is never thinned.
- The joined span would be more than an eighth of either limit. The log can only be trimmed up to a snapshot, so the
  history becomes shorter by a whole span at once.
"""

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

from yakt.ids import OffsetAndEpoch
from yakt.storage.snapshots import SnapshotFile
from yakt.wire import no_ops

RETAINED_SNAPSHOTS = 16
"""The default size limit has room for this many snapshots.

A restart of all brokers writes as much log as four snapshots take, and so causes further snapshots. A node with more
snapshots thins them even if it has room, because the history index, the scrubber and `yakt open` read each one.
"""
SPANS_MIN = 8
"""Thinning leaves at least this many spans within `retention_ms`, and within `retention_bytes`."""
NO_OP_BYTES = no_ops.SIZE
NO_OP_INTERVAL_MS = 500
"""While a broker is connected, an idle leader writes a batch of NO_OP_BYTES at this interval."""


class Span(NamedTuple):
    """The log between two snapshots, and its size in bytes."""

    start: SnapshotFile
    end: SnapshotFile
    size: int

    @property
    def duration_ms(self) -> int:
        """The time that the span covers; 0 if a leader's clock was set back by more."""
        return max(0, self.end.timestamp_ms - self.start.timestamp_ms)

    @property
    def change_bytes(self) -> int:
        """The bytes that cannot be NoOps. This is an estimate, which needs no read of the log."""
        records = self.end.id.offset - self.start.id.offset
        no_ops_max = min(records, self.duration_ms // NO_OP_INTERVAL_MS)
        return self.size - no_ops_max * NO_OP_BYTES


def snapshot_to_thin(spans: Sequence[Span], retention_bytes: int, retention_ms: int) -> OffsetAndEpoch | None:
    """The snapshot whose deletion leaves the smallest span; None if all must stay. `spans` are ascending."""
    candidates = []
    for before, after in pairwise(spans[:-1]):
        snapshot = before.end
        joined = Span(before.start, after.end, before.size + after.size)
        is_quiet = joined.change_bytes <= snapshot.size
        is_short = joined.size <= retention_bytes // SPANS_MIN and joined.duration_ms <= retention_ms // SPANS_MIN
        if is_quiet and is_short:
            candidates.append((joined.size, snapshot.id))
    return min(candidates)[1] if candidates else None


def quiet_log_bytes(retention_ms: int, segment_bytes: int) -> int:
    """The most space that a quiet log needs for this time. Only whole spans and whole segments can be deleted."""
    kept_ms = retention_ms + retention_ms // SPANS_MIN
    return kept_ms // NO_OP_INTERVAL_MS * NO_OP_BYTES + segment_bytes
