"""Decides what a damaged node knows for certain about the log that it had: its end, and the epoch of each offset. Pure.

`is_alone` means that the node knows of no other node, so that no leader will ever come to its help.
"""

from collections.abc import Iterable, Sequence
from itertools import pairwise

from msgspec.structs import replace

from yakt.batch import RecordBatch
from yakt.ids import Offset
from yakt.repair.outline import Offer, Outline, Span, merged, span_at, spans_of
from yakt.repair.remains import Extent, Remains

OPEN_END = Offset(2**63 - 1)
"""The end of an outline whose real end is not known yet."""


def confirmed_extents(remains: Remains) -> list[Extent]:
    """The extents whose epoch a second batch or `leader-epoch-checkpoint` confirms. No others are ever copied."""
    named = spans_of(remains.checkpoint or (), OPEN_END)
    return [
        extent
        for extent in remains.extents
        if extent.is_epoch_confirmed or ((span := span_at(named, extent.start)) and span.epoch == extent.epoch)
    ]


def own_offer(remains: Remains) -> Offer:
    """What a damaged node can supply, to itself and to others."""
    spans = merged(extent.span for extent in confirmed_extents(remains))
    return Offer(spans=spans, snapshots=remains.snapshots, marks=remains.marks)


def is_vote_lost(remains: Remains) -> bool:
    """Whether the log proves that `quorum-state` is damaged or out of date, because it has a later epoch."""
    epochs = [extent.epoch for extent in confirmed_extents(remains)] + [one.epoch for one in remains.committed_points]
    return max(epochs, default=0) > remains.epoch


# --- the end ---


def certain_end(remains: Remains, *, is_alone: bool) -> Offset | None:
    """The end of the log, if the node's own files prove it."""
    if not remains.segments:
        return None
    last = remains.segments[-1]
    # An ordinary start removes the end of an interrupted write under the same conditions.
    is_torn = remains.recovery_point is not None and not last.has_batch_in_tail and not last.has_read_error
    if last.size is not None and (not last.tail_bytes or is_torn) and _may_end_at(remains, last.end, is_alone=is_alone):
        return last.end
    # The tail is damaged, but the newest snapshot may cover all of it. The recovery point would show a later record:
    # see `SegmentedLog.sync_recovery_point_past`. Releases up to 0.4.0 did not ensure that, so only a node that has no
    # leader to ask relies on it, and only if the stored high watermark agrees.
    has_both_offsets = remains.recovery_point is not None and remains.high_watermark is not None
    covered = max((snapshot.offset for snapshot in remains.snapshots), default=None)
    if covered is not None and (covered == last.end_by_header or (is_alone and has_both_offsets)):
        return covered if _may_end_at(remains, covered, is_alone=is_alone) else None
    return None


def lacks_only_recovery_point(remains: Remains) -> bool:
    """Whether the log looks complete, but there is no valid recovery point to confirm its end."""
    segments = remains.segments
    if remains.recovery_point is not None or not segments or segments[-1].end < _committed_offset(remains):
        return False
    return all(one.is_intact for one in segments) and all(one.end == later.base for one, later in pairwise(segments))


def tail_outline(remains: Remains) -> Outline | None:
    """The outline by which a damaged tail is fetched for `refilled_end`; None if there is no such tail or outline."""
    has_tail = remains.segments and remains.segments[-1].tail_bytes
    return _from_checkpoint(remains, OPEN_END) if has_tail else None


def refilled_end(remains: Remains, batches: Iterable[RecordBatch]) -> Offset | None:
    """The end of the log, if the peers' `batches` fill the damaged tail exactly to the last byte of its file."""
    left = remains.segments[-1].tail_bytes
    for batch in batches:
        left -= batch.size
        if left <= 0:
            is_in_last_epoch = remains.checkpoint and batch.leader_epoch == remains.checkpoint[-1].epoch
            fits = left == 0 and is_in_last_epoch and _may_end_at(remains, batch.end_offset, is_alone=False)
            return batch.end_offset if fits else None
    return None


def _may_end_at(remains: Remains, end: Offset, *, is_alone: bool) -> bool:
    """Whether the files that could prove a longer log are there, and none of them does."""
    point = remains.recovery_point
    if point is None:
        if not is_alone or remains.high_watermark is None:
            return False
    elif point.truncate is not None or point.restart is not None or end < point.flushed:
        return False
    return end >= max(remains.highest_offset, remains.segments[-1].base, _committed_offset(remains))


# --- the epochs ---


def own_outlines(remains: Remains, end: Offset, *, is_alone: bool) -> list[Outline]:
    """The outlines of the node's own log, which is certain to end at `end`. Any of them is safe to fill."""
    found = (_from_checkpoint(remains, end), _from_batches(remains, end, is_alone=is_alone))
    return [outline for outline in found if outline is not None]


def _from_checkpoint(remains: Remains, end: Offset) -> Outline | None:
    """The outline in `leader-epoch-checkpoint`, unless the log proves it wrong."""
    if not remains.checkpoint or remains.checkpoint[-1].offset > end:
        return None
    outline = _outline(remains, spans_of(remains.checkpoint, end), end)
    if outline is None:
        return None
    disputed = [extent for extent in remains.extents if not outline.agrees_with(extent.span)]
    if any(extent.is_epoch_confirmed for extent in disputed):
        return None
    return replace(outline, required_crcs={extent.start: extent.first_crc for extent in disputed})


def _from_batches(remains: Remains, end: Offset, *, is_alone: bool) -> Outline | None:
    """The outline of the undamaged last part of the log. It helps if the damage is in `leader-epoch-checkpoint`."""
    checkpoint, extents = remains.checkpoint or (), remains.extents
    last_epoch = extents[-1].epoch if extents else 0
    if any(entry.epoch > last_epoch and entry.offset > end for entry in checkpoint):
        return None  # One damaged number cannot explain this entry, so the end of the log is missing.
    named = {entry.epoch for entry in checkpoint if entry.offset != end}
    confirmed = {extent.epoch for extent in extents if extent.is_epoch_confirmed}
    chain: list[Extent] = []
    for before, extent in reversed(list(zip([None, *extents], extents, strict=False))):
        is_in_order = before is None or extent.follows(before)
        is_epoch_known = extent.epoch in named | confirmed and before is not None
        is_certain = extent.is_epoch_confirmed or (is_in_order and (is_epoch_known or is_alone))
        if not is_certain or not (chain[-1].follows(extent) if chain else extent.end == end):
            break
        chain.append(extent)
    if not chain and _committed_offset(remains) < end:
        return None
    return _outline(remains, merged(extent.span for extent in chain), end)


def _outline(remains: Remains, spans: Sequence[Span], end: Offset) -> Outline | None:
    """An outline with these spans; None if it contradicts `quorum-state`, a snapshot or the high watermark."""
    outline = Outline(
        spans=tuple(spans),
        end=end,
        marks=remains.marks,
        certain_epochs=frozenset(),
        committed_offset=_committed_offset(remains),
    )
    if any(span.epoch > remains.epoch for span in spans) or not all(map(outline.contains, remains.committed_points)):
        return None
    certain = {one.epoch for one in remains.extents if one.end > outline.start and outline.agrees_with(one.span)}
    certain |= {point.epoch for point in remains.committed_points if point.offset >= outline.start}
    certain |= {span.epoch for span in spans if span.epoch == remains.epoch}
    return replace(outline, certain_epochs=frozenset(certain))


def _committed_offset(remains: Remains) -> Offset:
    return max((point.offset for point in remains.committed_points), default=Offset(0))
