"""Decides where a repaired log starts, which files stay, and which node supplies everything else. Pure.

`offers` always includes the offer of the damaged node itself, whose id is `me`.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec
from msgspec.structs import replace

from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.repair.outline import Offer, Outline, Span, gaps, merged
from yakt.repair.remains import Remains, SegmentRemains


class Download(msgspec.Struct, frozen=True):
    """A snapshot to copy from a peer, and its size in bytes."""

    node: NodeId
    snapshot_id: OffsetAndEpoch
    size: int


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """A new log with the offsets `[start.offset, end)`. `start` is the id of a snapshot, unless its offset is 0."""

    outline: Outline
    start: OffsetAndEpoch
    download: Download | None
    kept_segments: tuple[SegmentRemains, ...]
    supplies: Mapping[NodeId, Sequence[Span]]
    """Which batches each node can supply, in the order in which the nodes are asked."""

    @property
    def end(self) -> Offset:
        """The end of the new log. A peer's snapshot may reach further than the outline."""
        return max(self.outline.end, self.start.offset)

    @property
    def ranges_to_write(self) -> list[tuple[Offset, Offset]]:
        """The ranges of offsets that the kept segments do not have."""
        return gaps(((segment.base, segment.end) for segment in self.kept_segments), self.start.offset, self.end)

    @property
    def epochs(self) -> list[OffsetAndEpoch]:
        """The entries of the new `leader-epoch-checkpoint`."""
        start = self.start.offset
        found = [OffsetAndEpoch(span.epoch, max(span.start, start)) for span in self.outline.spans if span.end > start]
        return found or ([self.start] if start else [])

    @property
    def epoch(self) -> Epoch:
        """The lowest epoch that `quorum-state` may have with the new log."""
        return max(self.start.epoch, self.outline.leader_epoch or Epoch(0))


def leader_outline(remains: Remains, offer: Offer) -> Outline | None:
    """The outline of a peer's log, if the peer is a leader that has all records that this node may have promised."""
    if offer.leader_epoch is None or offer.leader_epoch < remains.epoch or not (offer.spans or offer.snapshots):
        return None
    end = offer.spans[-1].end if offer.spans else max(offer.snapshots).offset
    outline = Outline(
        spans=offer.spans,
        end=end,
        marks=offer.marks,
        certain_epochs=frozenset({offer.leader_epoch, *(span.epoch for span in offer.spans)}),
        committed_offset=offer.spans[0].start if offer.spans else end,
        leader_epoch=offer.leader_epoch,
    )
    conflict = _first_conflict(remains.marks, offer.marks)
    has_all = all(outline.contains(point) and point.epoch < conflict for point in remains.committed_points)
    return outline if has_all else None


def best_plan(
    me: NodeId,
    remains: Remains,
    outlines: Sequence[Outline],
    offers: Mapping[NodeId, Offer],
    unavailable: Collection[OffsetAndEpoch] = (),
) -> Plan | None:
    """The plan that keeps the most of the node's history; None if no outline can be filled.

    Among equals, the node's own outline is better than a leader's, and less copying is better than more. `unavailable`
    are the batches that were offered, but that no node has delivered.
    """
    wanted = remains.history_start

    def cost(plan: Plan) -> tuple[int, bool, int, bool]:
        start = plan.start.offset
        return max(start - wanted, 0), plan.outline.leader_epoch is not None, -start, plan.download is not None

    plans = (plan for one in outlines for plan in _plans(me, remains, _extended(one, offers), offers, unavailable))
    return min(plans, key=cost, default=None)


def supplies_for(me: NodeId, outline: Outline, offers: Mapping[NodeId, Offer]) -> dict[NodeId, list[Span]]:
    """The parts of the outline that each node has. The node itself comes first, and a busy leader last."""
    by_epoch = {span.epoch: span for span in outline.spans}
    supplies: dict[NodeId, list[Span]] = {}
    for node in sorted(offers, key=lambda node: (node != me, offers[node].leader_epoch is not None)):
        if node != me or outline.leader_epoch is None:
            shared = (
                Span(max(span.start, wanted.start), min(span.end, wanted.end), span.epoch)
                for span in _matching_spans(outline, offers[node])
                if (wanted := by_epoch.get(span.epoch)) is not None
            )
            supplies[node] = [span for span in shared if span.start < span.end]
    return supplies


def _matching_spans(outline: Outline, offer: Offer) -> list[Span]:
    """The offered spans up to the last epoch that both logs have for certain.

    Both logs are then copies of the log of that epoch's leader, so they are equal before that epoch. This holds even if
    an earlier entry of the outline is damaged, and happens to describe a deposed leader's records on some peer.
    """
    conflict = _first_conflict(outline.marks, offer.marks)
    shared = (span.epoch for span in offer.spans if span.epoch in outline.certain_epochs and span.epoch < conflict)
    last_shared = max(shared, default=-1)
    return [span for span in offer.spans if span.epoch <= last_shared]


def _first_conflict(ours: Mapping[Epoch, int], theirs: Mapping[Epoch, int]) -> int:
    """The first epoch that has another mark in each log (see `yakt.raft.log`), or a number above all epochs."""
    return min((epoch for epoch, mark in ours.items() if mark and (theirs.get(epoch) or mark) != mark), default=2**31)


def _extended(outline: Outline, offers: Mapping[NodeId, Offer]) -> Outline:
    """Extend an outline backwards as far as matching logs reach, because the only intact snapshot may be older."""
    earlier = merged(
        Span(span.start, min(span.end, outline.start), span.epoch)
        for offer in offers.values()
        for span in _matching_spans(outline, offer)
        if span.start < outline.start
    )
    spans, start = list(outline.spans), outline.start
    for span in reversed(earlier):
        if span.end != start or (spans and span.epoch > spans[0].epoch):
            break
        spans.insert(0, span)
        start = span.start
    return replace(outline, spans=merged(spans))


def _plans(
    me: NodeId,
    remains: Remains,
    outline: Outline,
    offers: Mapping[NodeId, Offer],
    unavailable: Collection[OffsetAndEpoch],
) -> Iterator[Plan]:
    """A plan for each point from which the outline can be filled to its end."""
    supplies = supplies_for(me, outline, offers)
    intact = [segment for segment in remains.segments if _can_keep(segment, outline)]
    covered = [(span.start, span.end) for spans in supplies.values() for span in spans]
    covered += [(segment.base, segment.end) for segment in intact]
    lacking: list[int] = [end for _, end in gaps(covered, outline.start, outline.end)]
    lacking += [at.offset + 1 for at in unavailable if (span := outline.span_at(at.offset)) and span.epoch == at.epoch]
    earliest = max(lacking, default=outline.start)
    starts: list[tuple[OffsetAndEpoch, Download | None]] = [(OffsetAndEpoch(Epoch(0), Offset(0)), None)]
    for node, offer in offers.items():
        conflict = _first_conflict(outline.marks, offer.marks)
        starts += [
            (snapshot_id, None if node == me else Download(node, snapshot_id, size))
            for snapshot_id, size in offer.snapshots.items()
            if snapshot_id.epoch < conflict and _can_start_at(outline, snapshot_id)
        ]
    for start, download in starts:
        if start.offset >= earliest:
            kept = tuple(segment for segment in intact if segment.end > start.offset)
            yield Plan(outline=outline, start=start, download=download, kept_segments=kept, supplies=supplies)


def _can_keep(segment: SegmentRemains, outline: Outline) -> bool:
    agrees = bool(segment.extents) and all(outline.agrees_with(extent.span) for extent in segment.extents)
    return outline.leader_epoch is None and agrees and segment.is_intact


def _can_start_at(outline: Outline, snapshot_id: OffsetAndEpoch) -> bool:
    """Whether a snapshot can replace the outline's records before the snapshot's offset."""
    if snapshot_id.offset >= outline.end:
        # Each record of the log is either in the snapshot, or can never be committed because another one was.
        return not outline.spans or snapshot_id.epoch >= outline.spans[-1].epoch
    if snapshot_id.offset == outline.start > outline.committed_offset:
        return snapshot_id.epoch == outline.spans[0].epoch  # Otherwise the log may have diverged before this point.
    return outline.contains(snapshot_id)
