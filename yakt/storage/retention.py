"""Decides which snapshots a node deletes, so that its retention limits hold as much history as possible. Pure.

The history is the log after the oldest snapshot. A quiet cluster writes half a megabyte of log in an hour, and then a
snapshot that may be a hundred times as large. So snapshots between others are deleted before any log. This is called
*thinning*. It joins the two *spans* of log on both sides of the snapshot. A snapshot stays in these cases:

- It is the oldest one within the log, from which past states are replayed, or one of the newest two. A node can start
  from the second newest snapshot if the newest one is damaged.
- The joined span would take longer to replay than the snapshot takes to load. A read with `at=` replays the span's
  changes, whereas it skips NoOps. If the store has no room, history matters more than speed, and the snapshot stays
  only if it has fewer bytes than those changes. With more than SPANS_MAX spans, this case does not apply.
- The joined span would be more than an eighth of either limit. The log can only be trimmed up to a snapshot, so the
  history becomes shorter by a whole span at once.
"""

from collections.abc import Sequence
from typing import NamedTuple

from yakt.ids import OffsetAndEpoch
from yakt.wire import no_ops

RETAINED_SNAPSHOTS = 16
"""The default size limit has room for this many snapshots.

A restart of all brokers writes as much log as four snapshots take, and so causes further snapshots. A node with more
snapshots thins them even if it has room, because the history index, the scrubber and `yakt open` read each one.
"""
SPANS_MAX = 200
"""With more spans, even a busy log is thinned. A week of hourly snapshots has fewer."""
CHANGE_COST = 16
"""A byte of single changes is this many times as slow to replay as one of a snapshot, because a change ends a run."""
SPANS_MIN = 8
"""Thinning leaves at least this many spans within `retention_ms`, and within `retention_bytes`."""
NO_OP_BYTES = no_ops.SIZE
NO_OP_INTERVAL_MS = 500
"""While a broker is connected, an idle leader writes a batch of NO_OP_BYTES at this interval."""


class Boundary(NamedTuple):
    """A snapshot of `size` bytes, as the start or the end of a span."""

    id: OffsetAndEpoch
    size: int
    timestamp_ms: int
    position: int
    """The bytes of log before the snapshot's end, counted from a point that is the same for all snapshots."""
    batch_ms: int | None = None
    """The time of the snapshot's last batch. It is read only if `timestamp_ms` is in the future."""


class Span(NamedTuple):
    """The log between two snapshots."""

    start: Boundary
    end: Boundary

    @property
    def size(self) -> int:
        """The bytes of log."""
        return self.end.position - self.start.position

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


def snapshot_to_thin(
    snapshots: Sequence[Boundary], retention_bytes: int, retention_ms: int, *, has_room: bool
) -> Boundary | None:
    """The snapshot whose deletion leaves the smallest span; None if all must stay. `snapshots` are ascending."""
    are_too_many = len(snapshots) - 1 > SPANS_MAX
    change_cost = CHANGE_COST if has_room else 1
    places = range(1, len(snapshots) - 2)
    for place in sorted(places, key=lambda place: snapshots[place + 1].position - snapshots[place - 1].position):
        joined = Span(snapshots[place - 1], snapshots[place + 1])
        is_cheap = joined.change_bytes * change_cost <= snapshots[place].size
        is_short = joined.size <= retention_bytes // SPANS_MIN and joined.duration_ms <= retention_ms // SPANS_MIN
        if is_short and (is_cheap or are_too_many):
            return snapshots[place]
    return None


def with_plausible_times(snapshots: Sequence[Boundary], now_ms: int) -> list[Boundary]:
    """Correct the times that are in the future. `snapshots` are ascending.

    A header has the latest time of any batch so far, so a clock that was behind makes nothing expire. But after one
    batch from a clock that was ahead, all headers have its time. A snapshot's own last batch counts then. Do not keep
    the result: it may be `now_ms` that is wrong.
    """
    corrected = list(snapshots)
    for place, snapshot in enumerate(snapshots):
        if snapshot.timestamp_ms > now_ms and snapshot.batch_ms is not None:
            corrected[place] = snapshot._replace(timestamp_ms=snapshot.batch_ms)

    # If that batch is from the future too, the snapshot is still at least as old as the next one.
    for place in reversed(range(len(corrected) - 1)):
        next_ms = corrected[place + 1].timestamp_ms
        if corrected[place].timestamp_ms > max(now_ms, next_ms):
            corrected[place] = corrected[place]._replace(timestamp_ms=next_ms)
    return corrected


def last_expired(snapshots: Sequence[Boundary], oldest_ms: int) -> OffsetAndEpoch | None:
    """The newest snapshot before which all records are older than `oldest_ms`. `snapshots` are ascending.

    Kafka deletes the log after a snapshot that is too old. After thinning, that would delete days too early.
    """
    expired = None
    for snapshot in snapshots:
        if snapshot.timestamp_ms >= oldest_ms:
            break
        expired = snapshot.id
    return expired


def quiet_log_bytes(retention_ms: int, segment_bytes: int) -> int:
    """The most space that a quiet log needs for this time. Only whole spans and whole segments can be deleted."""
    kept_ms = retention_ms + retention_ms // SPANS_MIN
    return kept_ms // NO_OP_INTERVAL_MS * NO_OP_BYTES + segment_bytes
