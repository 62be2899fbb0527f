"""What the service needs of a node's log and snapshots. What the driver needs is `yakt.node.replica.environment.Disk`.

`yakt.storage.store.Store` is such a store and explains each method. Another is that of `yakt open`.
"""

from collections.abc import Iterator, Sequence
from typing import Protocol, runtime_checkable

from yakt.batch import RecordBatch
from yakt.ids import Offset, OffsetAndEpoch
from yakt.storage.derived_file import DerivedFile
from yakt.storage.snapshots import SnapshotFile
from yakt.wire.no_ops import BatchOrRun


class NewSnapshot(Protocol):
    """A snapshot that is being written, as by `yakt.storage.snapshots.SnapshotWriter`."""

    def write(self, data: bytes) -> None: ...
    def sync(self) -> None: ...
    def finish(self) -> SnapshotFile: ...
    def abort(self) -> None: ...


class ServiceStore(Protocol):
    """Reads the log and the snapshots, and adds snapshots. The service never appends to the log."""

    @property
    def start_offset(self) -> Offset: ...
    @property
    def snapshots(self) -> tuple[tuple[OffsetAndEpoch, int], ...]: ...
    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]: ...
    def read_runs(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[BatchOrRun]: ...
    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]: ...
    def snapshot_size(self, snapshot_id: OffsetAndEpoch) -> int: ...
    def read_snapshot(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes: ...
    def begin_snapshot(self, snapshot_id: OffsetAndEpoch) -> NewSnapshot: ...


@runtime_checkable
class IndexedStore(ServiceStore, Protocol):
    """A store on a directory that this process may write to."""

    @property
    def end_offset(self) -> Offset: ...
    @property
    def index_file(self) -> DerivedFile: ...
