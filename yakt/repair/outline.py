"""Describes logs without their records: what a repaired log must look like, and what a peer can supply. Pure."""

from bisect import bisect_right
from collections.abc import Iterable, Mapping, Sequence
from typing import Protocol

import msgspec

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.wire.no_ops import BatchOrRun, NoOpRun

CHUNK_BYTES = 1 << 20
"""How much is read, sent or written at a time. A single batch may be larger."""
RANGES_SHOWN = 3


class Span(msgspec.Struct, frozen=True, order=True):
    """The offsets `[start, end)`, which all belong to one epoch."""

    start: Offset
    end: Offset
    epoch: Epoch


class Offer(msgspec.Struct, frozen=True, kw_only=True):
    """What a node can supply. `spans` are ascending, and have gaps where its log is known to be damaged."""

    spans: tuple[Span, ...] = ()
    snapshots: Mapping[OffsetAndEpoch, int] = {}
    """The size of each snapshot in bytes."""
    marks: Mapping[Epoch, int] = {}
    leader_epoch: Epoch | None = None
    """The epoch that the node leads at this moment, if it does. Its spans are then its whole log."""

    def describe(self) -> str:
        """The offer in words, for the operator."""
        end = self.spans[-1].end if self.spans else Offset(0)
        missing = gaps(((span.start, span.end) for span in self.spans), Offset(0), end)
        batches = f"the offsets {describe_ranges(gaps(missing, Offset(0), end))}" if self.spans else "no records"
        snapshot = f"a snapshot at offset {max(self.snapshots).offset}" if self.snapshots else "no snapshot"
        role = "does not lead" if self.leader_epoch is None else f"leads epoch {self.leader_epoch}"
        return f"it has {batches} and {snapshot}, and {role}"


class SourceLostError(Exception):
    """The connection to a peer has failed. That says nothing about what the peer has."""


class Source(Protocol):
    """A node from which batches and snapshots can be read. The methods block, and may raise SourceLostError."""

    def batches(self, start: Offset, end: Offset) -> Sequence[RecordBatch]:
        """Return about CHUNK_BYTES of the batches in `[start, end)`, with valid CRCs; none if it lacks the first."""

    def snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int) -> bytes:
        """Return up to CHUNK_BYTES of a snapshot file, unchecked; none if they cannot be read."""


class Outline(msgspec.Struct, frozen=True, kw_only=True):
    """The epoch of each offset of a log. The `spans` have no gaps, and reach `end`; an empty log has none."""

    spans: tuple[Span, ...]
    end: Offset
    marks: Mapping[Epoch, int]
    certain_epochs: frozenset[Epoch]
    """The epochs that the log has for certain. `leader-epoch-checkpoint` has no checksum, so its word is not enough."""
    committed_offset: Offset
    """All records below this offset are known to be committed."""
    required_crcs: Mapping[Offset, int] = {}
    """The CRCs of the node's own batches that are valid, but have another epoch than the outline.

    Either the batch's epoch is damaged, or the outline is. Only a replacement with the same CRC proves the former.
    """
    leader_epoch: Epoch | None = None
    """The epoch of the leader whose log this is; None for the node's own log."""

    @property
    def start(self) -> Offset:
        """The first offset whose epoch is known."""
        return self.spans[0].start if self.spans else self.end

    def span_at(self, offset: int) -> Span | None:
        """The span that contains `offset`, if there is one."""
        return span_at(self.spans, offset)

    def agrees_with(self, span: Span) -> bool:
        """Whether all offsets of `span` from the start of the outline on have its epoch here too."""
        own = self.span_at(max(span.start, self.start))
        return span.end <= self.start or (own is not None and own.epoch == span.epoch and span.end <= own.end)

    def contains(self, point: OffsetAndEpoch) -> bool:
        """Whether this log continues a committed log that ends at `point`, as far as the epochs show."""
        if point.offset <= self.start:
            return not self.spans or point.epoch <= self.spans[0].epoch
        span = self.span_at(point.offset - 1)
        return span is not None and span.epoch == point.epoch

    def accepts(self, batch: BatchOrRun, offset: Offset) -> bool:
        """Whether `batch`, whose CRC is valid, is the one that this log has at `offset`."""
        span = self.span_at(offset)
        if span is None or (batch.base_offset, batch.leader_epoch) != (offset, span.epoch):
            return False
        # A log that was trimmed may start in the middle of an epoch.
        is_in_place = opens_epoch(batch) == (offset == span.start) or offset == self.start > 0
        return is_in_place and batch.end_offset <= span.end and self._has_required_crcs(batch)

    def _has_required_crcs(self, batch: BatchOrRun) -> bool:
        if isinstance(batch, NoOpRun):
            inside = (offset for offset in self.required_crcs if batch.base_offset <= offset < batch.end_offset)
            return all(self._has_required_crcs(batch.batch_at(offset)) for offset in inside)
        return self.required_crcs.get(batch.base_offset, batch.crc) == batch.crc


def opens_epoch(batch: BatchOrRun) -> bool:
    """Whether the batch is the first of its epoch."""
    return bool(batch.control) and isinstance(batch.control[0], LeaderChange)


def span_at(spans: Sequence[Span], offset: int) -> Span | None:
    """The one of these ascending spans that contains `offset`, if there is one."""
    index = bisect_right(spans, offset, key=lambda span: span.start) - 1
    return spans[index] if index >= 0 and offset < spans[index].end else None


def spans_of(starts: Sequence[OffsetAndEpoch], end: Offset) -> tuple[Span, ...]:
    """The spans of a log that ends at `end`, from the first offset of each of its epochs."""
    ends = [*(min(entry.offset, end) for entry in starts[1:]), end]
    spans = (Span(entry.offset, until, entry.epoch) for entry, until in zip(starts, ends, strict=False))
    return tuple(span for span in spans if span.start < span.end)


def merged(spans: Iterable[Span]) -> tuple[Span, ...]:
    """Sort spans, and join those of one epoch that touch or overlap."""
    result: list[Span] = []
    for span in sorted(spans):
        if result and result[-1].epoch == span.epoch and span.start <= result[-1].end:
            result[-1] = Span(result[-1].start, max(span.end, result[-1].end), span.epoch)
        else:
            result.append(span)
    return tuple(result)


def describe_ranges(ranges: Sequence[tuple[Offset, Offset]]) -> str:
    """The last few of these ranges, each with its first and its last offset."""
    shown = [str(start) if end == start + 1 else f"{start}-{end - 1}" for start, end in ranges[-RANGES_SHOWN:]]
    return ", ".join(["...", *shown] if len(ranges) > RANGES_SHOWN else shown)


def gaps(covered: Iterable[tuple[Offset, Offset]], start: Offset, end: Offset) -> list[tuple[Offset, Offset]]:
    """The ranges within `[start, end)` that none of the `covered` ranges includes, ascending."""
    found = []
    for first, after in [*sorted(covered), (end, end)]:
        if start < min(first, end):
            found.append((start, min(first, end)))
        start = max(start, after)
    return found
