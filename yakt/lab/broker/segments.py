"""The segments into which Kafka would divide a log, and which of them retention deletes. Pure.

Simulated brokers have no files, but clients can tell where segments end: retention deletes only whole segments, and
compaction leaves the active one alone.
"""

from collections.abc import Sequence
from typing import NamedTuple

from yakt.metadata.config_keys import LONG_MAX


class CleanupPolicy(NamedTuple):
    """The topic configs about segments, retention and compaction. With these defaults, a log keeps everything."""

    segment_bytes: int = LONG_MAX
    segment_ms: int = LONG_MAX
    retention_ms: int = -1
    retention_bytes: int = -1
    """Both limits are negative if they do not apply, also if `cleanup.policy` lacks `delete`."""
    is_compacted: bool = False
    min_dirty_ratio: float = 0.5
    min_lag_ms: int = 0
    max_lag_ms: int = LONG_MAX
    delete_retention_ms: int = LONG_MAX


KEEP_ALL = CleanupPolicy()


class Segment(NamedTuple):
    """The batches from the end of the previous segment to `end_offset`. An empty active segment has no entry."""

    end_offset: int
    size: int
    first_timestamp: int
    """The largest timestamp of the first batch."""
    max_timestamp: int
    is_active: bool = False


def add_batch(segments: list[Segment], end_offset: int, size: int, timestamp: int, policy: CleanupPolicy) -> None:
    """Add a batch to the active segment, or to a new one. As in Kafka, the records' timestamps measure `segment.ms`."""
    if segments and (last := segments[-1]).is_active:
        span_max_ms = min(policy.segment_ms, policy.max_lag_ms) if policy.is_compacted else policy.segment_ms
        if last.size + size <= policy.segment_bytes and timestamp - last.first_timestamp <= span_max_ms:
            max_timestamp = max(last.max_timestamp, timestamp)
            segments[-1] = Segment(end_offset, last.size + size, last.first_timestamp, max_timestamp, is_active=True)
            return
        roll(segments)
    segments.append(Segment(end_offset, size, timestamp, timestamp, is_active=True))


def roll(segments: list[Segment]) -> None:
    """End the active segment, so that the next batch starts a new one."""
    if segments:
        segments[-1] = segments[-1]._replace(is_active=False)


def merged(segments: Sequence[Segment], end_offset: int, size_max: int) -> list[Segment]:
    """Join neighbours below `end_offset` while they fit into one segment, as Kafka's cleaner does."""
    result: list[Segment] = []
    for segment in segments:
        is_cleaned = segment.end_offset <= end_offset and not segment.is_active
        if is_cleaned and result and result[-1].size + segment.size <= size_max:
            before = result[-1]
            max_timestamp = max(before.max_timestamp, segment.max_timestamp)
            result[-1] = Segment(segment.end_offset, before.size + segment.size, before.first_timestamp, max_timestamp)
        else:
            result.append(segment)
    return result


def expired_end_offset(segments: Sequence[Segment], high_watermark: int, policy: CleanupPolicy, now_ms: int) -> int:
    """The offset below which retention deletes all records now, or 0.

    Segments go from the oldest on, including the active one, but only if they are fully replicated. A segment goes if
    its newest record is too old, or if the rest of the log still has `retention.bytes`.
    """
    excess = sum(one.size for one in segments) - policy.retention_bytes if policy.retention_bytes >= 0 else -1
    end_offset = 0
    for segment in segments:
        excess -= segment.size
        is_too_old = 0 <= policy.retention_ms < now_ms - segment.max_timestamp
        if segment.end_offset > high_watermark or not (is_too_old or excess >= 0):
            break
        end_offset = segment.end_offset
    return end_offset
