"""One attempt to repair a directory with the peers that can be reached now: plan, copy, and exchange. It blocks."""

import errno
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from itertools import chain

import attrs
from msgspec.structs import replace

from yakt.errors import StorageError
from yakt.ids import NodeId, Offset, OffsetAndEpoch
from yakt.repair import exchange, own_outline
from yakt.repair.identity import StoredIdentity
from yakt.repair.outline import Offer, Outline, Source, SourceLostError, Span, describe_ranges, gaps, span_at
from yakt.repair.plan import Download, Plan, best_plan, leader_outline, supplies_for
from yakt.repair.remains import Remains
from yakt.repair.sources import RemainsSource
from yakt.repair.staging import SPARE_BYTES, NoRoomError, Staging
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.wire.no_ops import BatchOrRun, single_batches


@attrs.frozen
class Repaired:
    """The directory has a new log. `fetched_records` says how many records each peer has supplied."""

    plan: Plan
    fetched_records: Mapping[NodeId, int]


@attrs.frozen
class Waiting:
    """The directory is unchanged. `reason` says what the node lacks, for the operator."""

    reason: str
    lacks_room: bool = False


@attrs.define(eq=False, auto_exc=True)
class _UndeliveredError(Exception):
    """No node has delivered this batch, or this snapshot did not arrive intact."""

    what: OffsetAndEpoch | Download


@attrs.define(eq=False, kw_only=True)
class Repair:
    """The repair of one locked directory. `on_progress` is called often, and may raise to end an attempt."""

    files: FileSystem
    identity: StoredIdentity
    remains: Remains
    segment_bytes: int
    is_alone: bool = False
    on_progress: Callable[[], None] = lambda: None
    _sources: dict[NodeId, Source] = attrs.field(init=False, factory=dict)
    _fetched_records: dict[NodeId, int] = attrs.field(init=False, factory=dict)
    _too_large: tuple[object, int] = attrs.field(init=False, default=(None, 0))
    """The last plan that did not fit, and its least size. The disk is not filled again for it at each attempt."""

    def attempt(self, peers: Mapping[NodeId, tuple[Offer, Source]], *, may_lose_history: bool) -> Repaired | Waiting:
        """Try to repair the log with these peers, which must be of the node's lineage.

        Raises StorageError if the disk fails. The next start then repeats or completes the repair.
        """
        me = self.identity.key.id
        everyone = {**peers, me: (own_outline.own_offer(self.remains), RemainsSource(self.files, self.remains))}
        self._sources = {node: source for node, (_, source) in everyone.items()}
        try:
            return self._try_plans({node: offer for node, (offer, _) in everyone.items()}, may_lose_history)
        except SourceLostError as exc:
            return Waiting(f"the copy was interrupted: {exc}")
        except NoRoomError as exc:
            return Waiting(
                f"there is not enough free space for the repair, which needs at least {exc.size + SPARE_BYTES} bytes "
                "and a few inodes: free some space on the file system of the data directory",
                lacks_room=True,
            )

    def _try_plans(self, offers: dict[NodeId, Offer], may_lose_history: bool) -> Repaired | Waiting:
        remains, end = self.remains, self._own_end(offers)
        own = [] if end is None else own_outline.own_outlines(remains, end, is_alone=self.is_alone)
        outlines = own + [found for offer in offers.values() if (found := leader_outline(remains, offer)) is not None]
        unavailable: set[OffsetAndEpoch] = set()
        while (plan := best_plan(self.identity.key.id, remains, outlines, offers, unavailable)) is not None:
            if plan.start.offset > remains.history_start and not may_lose_history:
                break
            try:
                staged = self._stage(plan)
            except _UndeliveredError as exc:
                if isinstance(failed := exc.what, Download):
                    rest = {one: size for one, size in offers[failed.node].snapshots.items() if one != plan.start}
                    offers[failed.node] = replace(offers[failed.node], snapshots=rest)
                else:
                    unavailable.add(failed)
            else:
                self._exchange(plan, staged)
                return Repaired(plan, self._fetched_records)
        return Waiting(_what_is_lacking(remains, end, has_outline=bool(own)))

    def _own_end(self, offers: Mapping[NodeId, Offer]) -> Offset | None:
        """The end of the node's own log, if it is certain.

        The peers are asked first, because a damaged last batch can look like an interrupted write.
        """
        remains = self.remains
        if (outline := own_outline.tail_outline(remains)) is not None:
            supplies = supplies_for(self.identity.key.id, outline, offers)
            with suppress(_UndeliveredError):
                found = self._batches(outline, supplies, remains.segments[-1].end, outline.end)
                tail = chain.from_iterable(map(single_batches, found))
                if (end := own_outline.refilled_end(remains, tail)) is not None:
                    return end
        return own_outline.certain_end(remains, is_alone=self.is_alone)

    def _batches(
        self, outline: Outline, supplies: Mapping[NodeId, Sequence[Span]], offset: Offset, end: Offset
    ) -> Iterator[BatchOrRun]:
        """The batches `[offset, end)` of the outline, each from the first node that delivers it."""
        me = self.identity.key.id
        while offset < end and (wanted := outline.span_at(offset)) is not None:
            before = offset
            until = min([end, *(span.start for span in supplies.get(me, ()) if span.start > offset)])
            for node, spans in supplies.items():
                span = span_at(spans, offset)
                for batch in () if span is None else self._read(node, outline, offset, min(span.end, until)):
                    if batch.end_offset > until or not outline.accepts(batch, offset):
                        break
                    yield batch
                    offset = batch.end_offset
                if offset > before:
                    if node != me:
                        self._fetched_records[node] = self._fetched_records.get(node, 0) + offset - before
                    break
            else:
                raise _UndeliveredError(OffsetAndEpoch(wanted.epoch, offset))

    def _read(self, node: NodeId, outline: Outline, start: Offset, end: Offset) -> Iterator[BatchOrRun]:
        """Batches of one node. Most of a damaged segment is intact, and its NoOps are copied as runs."""
        source = self._sources[node]
        if not isinstance(source, RemainsSource):
            yield from source.batches(start, end)
            return
        for found in source.batches_and_runs(start, end):
            # The outline may accept the first batches of a run that it refuses as a whole.
            yield from (found,) if outline.accepts(found, found.base_offset) else single_batches(found)

    def _snapshot_parts(self, download: Download) -> Iterator[bytes]:
        position, source = 0, self._sources[download.node]
        while position < download.size and (part := source.snapshot_part(download.snapshot_id, position)):
            yield part
            position += len(part)

    def _stage(self, plan: Plan) -> list[str]:
        """Write the plan's new files durably, and return their names. After an error, none of them is left."""
        exchange.discard_staged(self.files)
        key = (plan.start, plan.outline.leader_epoch)
        with closing(Staging(self.files, self.on_progress)) as staging:
            try:
                known_size = self._too_large[1] if self._too_large[0] == key else 0
                staging.require_room(max(known_size, _least_size(plan, self.remains)))
                self._write(plan, staging)
            except BaseException as exc:
                exchange.discard_staged(self.files)
                if isinstance(exc, NoRoomError):
                    self._too_large = (key, exc.size)
                elif isinstance(exc, StorageError) and _is_disk_full(exc):
                    raise NoRoomError(staging.written_bytes) from exc
                raise
        return staging.names

    def _write(self, plan: Plan, staging: Staging) -> None:
        self._fetched_records = {}
        if plan.download is not None and not staging.write_snapshot(plan.start, self._snapshot_parts(plan.download)):
            raise _UndeliveredError(plan.download)
        old_bases = {segment.base for segment in self.remains.segments}
        for start, end in plan.ranges_to_write:
            batches = self._batches(plan.outline, plan.supplies, start, end)
            staging.write_segments(batches, self.segment_bytes, old_bases)
        if plan.start.offset == plan.end:
            staging.write_file(fmt.segment_name(plan.end), ())
        staging.write_file(fmt.EPOCH_CHECKPOINT, (fmt.format_epoch_checkpoint(plan.epochs),))
        staging.finish()

    def _exchange(self, plan: Plan, staged: Sequence[str]) -> None:
        self.on_progress()
        remains, election = self.remains, self.identity.election
        if plan.epoch > election.epoch:  # The node has not voted in that epoch, because it has never heard of it.
            later = replace(election, epoch=plan.epoch, leader_id=None, voted_id=None, voted_directory_id=None)
            FailStopDisk(self.files).replace(fmt.QUORUM_STATE, fmt.format_quorum_state(later))
        replaced = {segment.base for segment in remains.segments} - {segment.base for segment in plan.kept_segments}
        snapshots = [*remains.damaged_snapshots, *(one for one in remains.snapshots if one.offset < plan.start.offset)]
        old = {*map(fmt.segment_name, replaced), *map(fmt.snapshot_name, snapshots), fmt.EPOCH_CHECKPOINT}
        old |= set(remains.unreadable) - {fmt.RECOVERY_POINT}
        announced = exchange.Exchange(plan.end, tuple(sorted(old)), tuple(staged))
        exchange.announce(self.files, announced)
        exchange.complete(self.files, announced)


def _is_disk_full(error: StorageError) -> bool:
    return isinstance(error.__cause__, OSError) and error.__cause__.errno in (errno.ENOSPC, errno.EDQUOT)


def _least_size(plan: Plan, remains: Remains) -> int:
    """The bytes that the new files are known to need. The size of a missing batch is known only once it is fetched."""
    kept = {segment.base for segment in plan.kept_segments}
    rewritten = (one for one in remains.extents if one.segment not in kept and one.start >= plan.start.offset)
    return sum(extent.size for extent in rewritten) + (plan.download.size if plan.download else 0)


def _what_is_lacking(remains: Remains, end: Offset | None, *, has_outline: bool) -> str:
    if end is None:
        last = remains.segments[-1] if remains.segments else None
        helper = "a peer that has it, or a leader" if last and last.tail_bytes else "a leader"
        return f"the end of the log is unknown from offset {last.end if last else 0} on: the node needs {helper}"
    if not has_outline:
        return "the epochs of the log are uncertain: the node needs a leader"
    start = remains.history_start
    missing = gaps(((span.start, span.end) for span in own_outline.own_offer(remains).spans), start, end)
    if not missing:
        return f"the node lacks a snapshot of the records before offset {start}"
    return f"the node lacks the offsets {describe_ranges(missing)}"
