"""The two kinds of local `Source`: the files of a damaged node, and the store of a running one."""

from bisect import bisect_right
from collections.abc import Sequence
from contextlib import closing, suppress

import attrs

from yakt.batch import RecordBatch
from yakt.errors import StorageError
from yakt.ids import Offset, OffsetAndEpoch
from yakt.raft.core import RaftCore
from yakt.repair.damaged_file import DamagedFile
from yakt.repair.outline import CHUNK_BYTES, Offer, spans_of
from yakt.repair.own_outline import confirmed_extents
from yakt.repair.remains import Remains
from yakt.storage import format as fmt
from yakt.storage.disk import FileSystem
from yakt.storage.scan import Damage, walk_runs
from yakt.storage.store import Store
from yakt.wire.no_ops import BatchOrRun, NoOpRun, single_batches


class RemainsSource:
    """Reads what a survey has found intact. Batches are checked again, because the files may have changed since."""

    def __init__(self, files: FileSystem, remains: Remains) -> None:
        self._files, self._extents, self._snapshots = files, confirmed_extents(remains), remains.snapshots

    def batches(self, start: Offset, end: Offset) -> Sequence[RecordBatch]:
        return [batch for found in self.batches_and_runs(start, end) for batch in single_batches(found)]

    def batches_and_runs(self, start: Offset, end: Offset) -> Sequence[BatchOrRun]:
        """As `batches`, but with runs in place of most NoOps."""
        index = bisect_right(self._extents, start, key=lambda extent: extent.start) - 1
        if index < 0:
            return ()
        extent, found = self._extents[index], list[BatchOrRun]()
        offset, name = extent.start, fmt.segment_name(extent.segment)
        with suppress(Damage, StorageError), closing(DamagedFile(self._files, name)) as file:
            for _, batch in walk_runs(file, extent.position):
                if offset >= min(end, extent.end) or (batch.base_offset, batch.leader_epoch) != (offset, extent.epoch):
                    break
                wanted = batch.between(start, min(end, extent.end)) if isinstance(batch, NoOpRun) else batch
                if wanted.base_offset >= start and wanted.count:
                    found.append(wanted)
                offset = batch.end_offset
        return found

    def snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int) -> bytes:
        if snapshot_id in self._snapshots and position >= 0:
            with suppress(StorageError), closing(DamagedFile(self._files, fmt.snapshot_name(snapshot_id))) as file:
                return file.read(position, CHUNK_BYTES)
        return b""


def offer_of(core: RaftCore, store: Store) -> Offer:
    """What a running node can supply.

    The offer includes records that are not durable here yet. A leader sends records before its own flush, so the
    damaged node may have acknowledged them.
    """
    log = core.quorum.log
    return Offer(
        spans=spans_of(log.epochs, log.end_offset),
        snapshots=dict(store.snapshots),
        marks=dict(log.marks),
        leader_epoch=core.epoch if core.can_activate else None,
    )


@attrs.frozen
class StoreSource:
    """Reads the store of a running node. Neither a request nor damage in this node's own files raises an error."""

    _store: Store

    def batches(self, start: Offset, end: Offset) -> Sequence[RecordBatch]:
        if self._store.start_offset <= start < min(end, self._store.end_offset):
            for max_bytes in (CHUNK_BYTES, CHUNK_BYTES // 64, 1):  # A shorter read may end before a damaged batch.
                with suppress(StorageError):
                    return self._store.read(start, end, max_bytes)
        return ()

    def snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int) -> bytes:
        with suppress(LookupError, StorageError):
            if 0 <= position < self._store.snapshot_size(snapshot_id):
                return self._store.read_snapshot(snapshot_id, position, CHUNK_BYTES)
        return b""
