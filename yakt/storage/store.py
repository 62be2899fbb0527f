"""A node's data directory: `open_store` checks and repairs it, and `Store` reads and writes it while the node runs.

All methods must be called from one thread, except `PendingFlush.run` and the `write` and `sync` of a SnapshotWriter,
which may run in a worker thread. save_election, save_voters, save_lineage_id, save_given_way, remember_voter, truncate,
install_snapshot and SnapshotWriter.finish return when their result is durable. What `append` writes is durable up to
the offset that a later `finish_flush` returns.

After the first failed write or sync, every method raises StorageError. The node must then stop and recover at its next
start, because a second fsync may report success for data that was lost. A failed read raises ReadError instead, and
puts the file on the list `Store.damage`, from which `yakt.storage.scrub` repairs it.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path

import msgspec

from yakt.batch import ControlRecord, KRaftVersion, RecordBatch
from yakt.errors import DamagedDirectoryError, StorageError
from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.logger import logger
from yakt.storage import checked, truncated
from yakt.storage import format as fmt
from yakt.storage.cleaner import Cleaner
from yakt.storage.cleaner import LogLimits as LogLimits
from yakt.storage.derived_file import DerivedFile
from yakt.storage.directory import has_records, kafka_indexes, open_directory, parsed, tidy
from yakt.storage.disk import FailStopDisk, FileSystem
from yakt.storage.files import OsFiles
from yakt.storage.foreign_logs import ForeignLogsFile
from yakt.storage.format import QuorumState
from yakt.storage.high_watermark import HighWatermarkFile, load_high_watermark
from yakt.storage.membership import Membership
from yakt.storage.recovery import RecoveredLog, recover_log
from yakt.storage.replaced import keep_replaced
from yakt.storage.retention import RETAINED_SNAPSHOTS as RETAINED_SNAPSHOTS
from yakt.storage.scrub.files import StoreFiles
from yakt.storage.segments import PendingFlush, SegmentedLog
from yakt.storage.snapshots import SnapshotFile, SnapshotFiles, SnapshotWriter
from yakt.wire.no_ops import BatchOrRun


class Recovered(msgspec.Struct, frozen=True, kw_only=True):
    """What `open_store` found. The log has offsets `[start_offset, end_offset)`, and all of it is durable. The defaults
    are those of an empty directory."""

    directory_id: Uuid
    epoch: Epoch = Epoch(0)
    leader_id: NodeId | None = None
    voted: ReplicaKey | None = None
    start_offset: Offset = Offset(0)
    end_offset: Offset = Offset(0)
    epochs: tuple[OffsetAndEpoch, ...] = ()
    """Each epoch in the log with the offset of its first record, ascending. The first one starts at the log start."""
    snapshots: tuple[tuple[OffsetAndEpoch, int], ...] = ()
    """Ids and sizes in bytes, oldest first. The newest one has been checked to its end."""
    directories: Mapping[NodeId, Uuid] = msgspec.field(default_factory=dict)
    """The directory id with which each voter has first connected."""
    control: tuple[tuple[Offset, ControlRecord], ...] = ()
    """KRaftVersion and Voters records with their offsets.

    Records from the newest snapshot have its last offset; records from the 0-0 checkpoint, which `kafka-storage format`
    writes, have offset -1.
    """
    voters: Mapping[NodeId, str] = msgspec.field(default_factory=dict)
    """The voters while the log has no Voters record, each with its last known address, or "". They are those of the
    configuration only until the first election."""
    lineage_id: Uuid = ZERO_UUID
    """The lineage of the log; zero if an earlier release or Kafka bootstrapped the cluster."""
    given_way_by: Uuid | None = None
    """The lineage that this node had when it gave way to another."""
    marks: Mapping[Epoch, int] = msgspec.field(default_factory=dict)
    """The mark of each epoch of the log and of the snapshots, where it has one (see `yakt.raft.log`)."""
    committed_offset: Offset = Offset(0)
    """All records below are known to be committed."""
    notes: tuple[str, ...] = ()
    """Messages for the node's own log: what was truncated, completed or renamed."""


class StoreStatistics(msgspec.Struct, frozen=True):
    """Sizes and offsets for STATUS and metrics."""

    log_bytes: int
    segments: int
    snapshots: int
    snapshot_bytes: int
    end_offset: Offset
    flushed_offset: Offset


def open_store(
    directory: Path | FileSystem,
    cluster_id: str,
    node_id: NodeId,
    random_uuid: Callable[[], Uuid],
    *,
    voters: Sequence[NodeId] | Mapping[NodeId, str] = (),
    limits: LogLimits | None = None,
) -> "Store":
    """Open a data directory, or create it on a first start.

    `random_uuid` generates the directory id of a new directory. `voters` are those of the configuration, with their
    addresses if these are known. Tests and the simulator give a FileSystem instead of a path.

    Raises StorageError if the directory belongs to another node, is in use, or is damaged. The message is one line that
    names the file and says what to do.
    """
    disk = FailStopDisk(OsFiles(directory) if isinstance(directory, Path) else directory)
    limits = limits or LogLimits()
    disk.make_directory("")
    holder = disk.lock(fmt.LOCK)
    if holder is not None:
        raise StorageError(
            f"{disk.path(fmt.LOCK)}: {holder} is using this data directory",
            ": stop it, or configure another directory for this node ({setting})",
        )
    configured = dict(voters) if isinstance(voters, Mapping) else dict.fromkeys(voters, "")
    try:
        return _open_locked(disk, cluster_id, node_id, random_uuid, configured, limits)
    except DamagedDirectoryError as exc:
        disk.unlock()
        raise DamagedDirectoryError(str(exc), f". {what_helps(node_id, list(configured))}") from None
    except BaseException:
        disk.unlock()
        raise


def what_helps(node_id: NodeId, voters: Sequence[NodeId]) -> str:
    """Return advice for a corrupt directory. The right step depends on the other voters, which this node cannot see."""
    if tuple(voters) == (node_id,):
        return (
            "Nothing was changed. If this is still the only voter, move the directory away, and restore from it; the "
            "last writes may be lost: yakt snapshot restore MOVED --config CONFIGURATION --one-node. If others were "
            "added since, restore nothing: name them in `voters`, and start this node again for further instructions"
        )
    return (
        "Nothing was changed. If most of the voters work, move the directory away, start this node with an empty "
        f"one, and run: yakt quorum replace id={node_id}. If most of them are lost (quorum loss), use yakt recover on "
        "a node whose directory is intact. If there is none, use yakt snapshot restore"
    )


def _open_locked(
    disk: FailStopDisk,
    cluster_id: str,
    node_id: NodeId,
    random_uuid: Callable[[], Uuid],
    configured: Mapping[NodeId, str],
    limits: LogLimits,
) -> "Store":
    directory_id = open_directory(disk, cluster_id, node_id, random_uuid)
    notes = tidy(disk)
    membership = Membership(disk, configured)
    election = parsed(disk, fmt.QUORUM_STATE, fmt.parse_quorum_state)
    snapshots = SnapshotFiles(disk)
    if election is None:
        if snapshots.ids or has_records(disk):
            raise DamagedDirectoryError(
                f"{disk.path(fmt.QUORUM_STATE)}: the file is missing, and with it the node's last vote"
            )
        election = QuorumState(Epoch(0), None, None, None, data_version=0)
    ignored: list[str] = []
    newest = snapshots.newest_valid(ignored)
    notes += ignored
    try:
        recovered = recover_log(
            disk,
            segment_bytes=limits.segment_bytes,
            tail_bytes=limits.tail_bytes,
            aside_bytes=limits.aside_bytes,
            epoch_max=election.epoch,
            committed=load_high_watermark(disk, notes),
            snapshots=snapshots.ids,
        )
    except DamagedDirectoryError as exc:
        if not ignored:
            raise
        raise DamagedDirectoryError(f"{exc} ({ignored[0]})") from None  # That snapshot may be the cause.
    snapshots.set_aside(notes)
    indexes = kafka_indexes(disk)
    membership.reconcile(node_id, election, recovered, notes, has_kafka_indexes=bool(indexes))
    for name in indexes:
        disk.unlink(name)
    if indexes:
        notes.append(f"{disk.path('')}: removed {len(indexes)} indexes that Kafka creates again when it needs them")
    return Store(disk, limits, directory_id, membership, election, snapshots, newest, recovered, notes)


class Store:
    """An open data directory. `recovered` is what it held when it was opened."""

    def __init__(
        self,
        disk: FailStopDisk,
        limits: LogLimits,
        directory_id: Uuid,
        membership: Membership,
        election: QuorumState,
        snapshots: SnapshotFiles,
        newest: SnapshotFile | None,
        recovered_log: RecoveredLog,
        notes: list[str],
    ) -> None:
        self.directory_id = directory_id
        self._disk = disk
        self._limits = limits
        self._membership = membership
        self._election = election
        self._snapshots = snapshots
        self._newest = newest
        self._last_download_end = Offset(0)
        self._log: SegmentedLog = recovered_log.log
        self._mark_snapshot()
        snapshots.before_adopted = self._log.sync_recovery_point_past
        snapshots.on_adopted = self._on_snapshot
        control = _control(snapshots, newest, recovered_log)
        levels = [record.level for _, record in control if isinstance(record, KRaftVersion)]
        self._kraft_version = max(levels, default=0)
        voted: ReplicaKey | None = None
        if election.voted_id is not None:
            directory = election.voted_directory_id or membership.directories.get(election.voted_id, ZERO_UUID)
            voted = ReplicaKey(election.voted_id, directory)
        log = self._log
        self._high_watermark = HighWatermarkFile(disk, log.epochs, log.end_offset, recovered_log.committed)
        self._committed = max(self._high_watermark.offset, log.start_offset if newest is None else newest.id.offset)
        self.recovered = Recovered(
            directory_id=directory_id,
            epoch=election.epoch,
            leader_id=election.leader_id,
            voted=voted,
            start_offset=log.start_offset,
            end_offset=log.end_offset,
            epochs=tuple(entry for entry in log.epochs if entry.offset < log.end_offset),
            snapshots=snapshots.sizes,
            directories=dict(membership.directories),
            control=control,
            voters=dict(membership.voters),
            lineage_id=membership.lineage_id,
            given_way_by=parsed(disk, fmt.GIVEN_WAY, fmt.parse_given_way),
            marks=snapshots.marks() | recovered_log.marks,
            committed_offset=self._committed,
            notes=(*notes, *recovered_log.notes),
        )
        log.open_active_segment()
        self.files = StoreFiles(disk, log, snapshots, self._high_watermark)
        self._cleaner = Cleaner(limits, log, snapshots, self.files)
        self.foreign_logs = ForeignLogsFile(disk)
        self.damage = disk.damage
        self.damage.is_in_use = lambda name: self.files.expected(name) is not None
        checked.save(disk, log)

    # --- the log ---

    @property
    def start_offset(self) -> Offset:
        """The first offset of the log."""
        return self._log.start_offset

    @property
    def end_offset(self) -> Offset:
        """The offset after the last record."""
        return self._log.end_offset

    @property
    def was_log_replaced(self) -> bool:
        """Whether the log seems to start where a download, a repair or a restore has started it anew.

        Each of those begins a segment at a snapshot. Retention trims to the start of a segment only by chance.
        """
        return self._log.segments[0].base_offset == self.start_offset > 0

    def offer(self, batch: RecordBatch) -> None:
        """Make a batch readable that will be appended next, so that it can be sent to the followers before it is
        written.
        """
        self._log.tail.add(batch)

    def append(self, batches: Sequence[RecordBatch]) -> None:
        """Write consecutive batches at the end of the log. `begin_flush` makes them durable."""
        self._note_kraft_version(batches)
        was_empty = self._log.end_offset == 0
        self._log.append(batches)
        if was_empty:
            self._disk.on_log_started()

    def _note_kraft_version(self, batches: Sequence[RecordBatch]) -> None:
        for batch in batches:
            for record in batch.control:
                if isinstance(record, KRaftVersion):
                    self._kraft_version = record.level

    def begin_flush(self) -> PendingFlush | None:
        """Start to make all written batches durable: call `run` on the result, in any thread.

        Returns None if they are already durable.
        """
        return self._log.begin_flush()

    def finish_flush(self, flush: PendingFlush) -> Offset:
        """The flush has run. Returns the offset below which all records are durable."""
        self._disk.check()
        flushed_offset = self._log.finish_flush(flush)
        if self._newest is not None:
            self._log.sync_recovery_point_past(self._newest.id)
        if self._committed > self._high_watermark.offset:
            self.note_committed(self._committed)
        return flushed_offset

    def note_committed(self, end_offset: Offset) -> None:
        """Record that all records below `end_offset` are committed, without a sync."""
        self._committed = end_offset
        self._high_watermark.save(self._log.epochs, min(end_offset, self._log.flushed_offset))

    def begin_probe(self) -> PendingFlush:
        """Start a sync that shows whether the disk still works, to be run like a flush while there is nothing to flush.

        The sync also makes the high watermark from `note_committed` durable.
        """
        return self._log.begin_other_sync(self._high_watermark.sync)

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """Return whole batches, of which the first contains `start_offset` and none starts at or after `end_offset`.

        There is at least one batch, and together they have at most `max_bytes` bytes if there are several. A read never
        crosses the end of a segment. Raises ReadError if the file is damaged.
        """
        return self._log.read(start_offset, end_offset, max_bytes)

    def read_runs(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[BatchOrRun]:
        """As `read`, but with runs in place of most NoOps. A run ends at or before `end_offset`, and only its first
        batch has to fit into `max_bytes`.
        """
        return self._log.read_runs(start_offset, end_offset, max_bytes)

    @property
    def index_file(self) -> DerivedFile:
        """Where `yakt.past.index` is kept."""
        return DerivedFile(self._disk, fmt.INDEX)

    def truncate(self, end_offset: Offset) -> None:
        """Remove all records from `end_offset` on, at which a batch must start. The result is durable."""
        if end_offset < self.end_offset:
            logger.warning("truncating the log, because the leader's differs", **self._keep_aside(end_offset))
        if self.foreign_logs.depends_on(end_offset):
            self.foreign_logs.discard()
        self._log.truncate(end_offset)
        self._mark_snapshot()

    def _keep_aside(self, start_offset: Offset) -> dict[str, object]:
        """Copy the records that are about to be removed. Returns the details for the node's own log."""
        path = truncated.keep_aside(self._disk, self._log, start_offset, self._limits.aside_bytes)
        return {"from_offset": start_offset, "end_offset": self.end_offset, "kept_in": path}

    def save_recovery_point(self) -> None:
        """Write down how far the log is durable. To be called about once a second; it does not sync."""
        self._log.save_recovery_point()

    # --- elections ---

    def save_election(self, epoch: Epoch, leader_id: NodeId | None, voted: ReplicaKey | None) -> None:
        """Replace quorum-state durably. The epoch must not decrease."""
        assert epoch >= self._election.epoch, f"the epoch decreases from {self._election.epoch} to {epoch}"
        version = 1 if self._kraft_version >= 1 or self._election.data_version == 1 else 0
        state = QuorumState(
            epoch=epoch,
            leader_id=leader_id,
            voted_id=voted.id if voted else None,
            voted_directory_id=voted.directory_id if voted else None,
            data_version=version,
            voters=tuple(self._membership.voters),
        )
        self._disk.replace(fmt.QUORUM_STATE, fmt.format_quorum_state(state))
        self._election = state

    def remember_voter(self, voter: ReplicaKey) -> None:
        """Store the directory id with which a voter has first connected, durably."""
        directories = {**self._membership.directories, voter.id: voter.directory_id}
        self._disk.replace(fmt.VOTER_DIRECTORIES, fmt.format_voter_directories(directories))
        self._membership.directories = directories

    def save_voters(self, voters: Sequence[NodeId]) -> None:
        """Store the voter set that applies while the log has no Voters record, durably."""
        membership = self._membership
        addresses = {voter: membership.configured.get(voter) or membership.voters.get(voter, "") for voter in voters}
        self._disk.replace(fmt.VOTERS, fmt.format_voters(addresses))
        membership.voters = addresses

    def save_lineage_id(self, lineage_id: Uuid) -> None:
        """Store the id of the lineage that this log belongs to, durably."""
        self._disk.replace(fmt.LINEAGE, fmt.format_lineage(lineage_id))

    def save_given_way(self, lineage_id: Uuid | None) -> None:
        """Store that this lineage has given way to another, durably. None clears the record."""
        self._disk.replace(fmt.GIVEN_WAY, fmt.format_given_way(lineage_id))

    # --- snapshots ---

    @property
    def snapshots(self) -> tuple[tuple[OffsetAndEpoch, int], ...]:
        """Ids and sizes in bytes, oldest first."""
        return self._snapshots.sizes

    @property
    def newest_snapshot(self) -> SnapshotFile | None:
        """The newest snapshot, with the time of the last record that it covers."""
        return self._newest

    @property
    def bytes_since_snapshot(self) -> int:
        """The size of the log after the end of the newest snapshot, or of the whole log if there is none."""
        return self._since_snapshot + self._log.appended_bytes - self._appended_then

    @property
    def history_bytes(self) -> int:
        """The size of the log and the snapshots before the newest snapshot. A retention can delete nothing else."""
        older_snapshots = sum(size for _, size in self._snapshots.sizes[:-1])
        return older_snapshots + self._log.size - self.bytes_since_snapshot

    def is_snapshot_damaged(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether damage was found in this snapshot. If so, `begin_snapshot` accepts its id again."""
        return self._snapshots.is_damaged(snapshot_id)

    def begin_snapshot(self, snapshot_id: OffsetAndEpoch) -> SnapshotWriter:
        """Start to write a snapshot of this node's own state."""
        return self._snapshots.begin(snapshot_id)

    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        """All batches of a snapshot, with its header and footer. Raises ReadError where the file is damaged."""
        return self._snapshots.batches(snapshot_id)

    def snapshot_control(self, snapshot_id: OffsetAndEpoch) -> tuple[ControlRecord, ...]:
        """The KRaftVersion and Voters records of a snapshot. At kraft.version 0 there are none."""
        return self._snapshots.find(snapshot_id).control

    def read_snapshot(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes:
        """Return bytes of a snapshot file. Raises ReadError if a batch that they belong to is damaged.

        A deleted snapshot can still be read for a minute; then this raises LookupError.
        """
        return self._snapshots.read(snapshot_id, position, max_bytes)

    def snapshot_size(self, snapshot_id: OffsetAndEpoch) -> int:
        """The size in bytes of a snapshot that `read_snapshot` can read. Raises LookupError."""
        return self._snapshots.size_of(snapshot_id)

    def write_snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int, data: bytes) -> None:
        """Write the next part of a downloaded snapshot. Position 0 starts a new download, and drops any other."""
        self._snapshots.write_part(snapshot_id, position, data)

    def check_download(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether the download is a whole and intact snapshot. If it is not, it is removed, and the reason logged."""
        try:
            self._snapshots.check_download(snapshot_id)
        except StorageError as damage:
            self._disk.check()  # This node's own disk may have failed.
            logger.warning("a downloaded snapshot is corrupt, and is not used", reason=str(damage))
            self._snapshots.drop_download()
            return False
        return True

    def install_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """Complete a download: it becomes a snapshot, and the log restarts empty at its end offset. The result is
        durable.

        Raises StorageError if the file is not a complete snapshot. Then nothing has changed, and it can be downloaded
        again.
        """
        self._snapshots.check_download(snapshot_id)
        covered = max(self.start_offset, Offset(0) if self._newest is None else self._newest.id.offset)

        # A node that is far behind may download twice in a row. The first download must not displace its own files.
        if self._limits.keeps_replaced and self.end_offset > self._last_download_end:
            snapshot_names = [] if self._newest is None else [fmt.snapshot_name(self._newest.id)]
            keep_replaced(self._disk, [*snapshot_names, *self._log.names_from(covered)])
        if covered < self.end_offset:
            logger.info("a snapshot replaces this node's log", **self._keep_aside(covered))

        was_empty = self.end_offset == 0
        self.foreign_logs.discard()
        self._snapshots.install(snapshot_id)
        self._log.restart(snapshot_id)
        self._last_download_end = snapshot_id.offset
        self._mark_snapshot()
        if was_empty:
            self._disk.on_log_started()

    def clean(self, now_ms: int) -> OffsetAndEpoch | None:
        """Delete snapshots and log beyond the retention limits. To be called about once a minute.

        Snapshots between others go first; see `yakt.storage.retention`. Then the oldest snapshot and the log after it
        go, while there are at least two snapshots and a limit is exceeded. The log before the first snapshot is deleted
        if the size alone exceeds its limit. Returns the oldest snapshot that is left, or None if the start of the
        history is unchanged. A call does only a piece of the work; see `is_cleaning`.
        """
        return self._cleaner.clean(self._newest, now_ms)

    @property
    def is_cleaning(self) -> bool:
        """Whether `clean` has unfinished work, and should be called again soon."""
        return self._cleaner.has_work

    def size_limit(self) -> int:
        """How many bytes the log and the snapshots may have at present."""
        return self._cleaner.size_limit(self._newest)

    def _on_snapshot(self, snapshot: SnapshotFile) -> None:
        if self._newest is None or snapshot.id >= self._newest.id:
            self._newest = snapshot
        if self._newest is snapshot and snapshot.id.offset <= self._log.end_offset:
            self._mark_snapshot()
            self._log.save_recovery_point()
            # After a crash, a start then decodes only the batches that it has to replay anyway. The snapshot has just
            # been synced in this thread, so a disk that hangs does not get here.
            checked.save(self._disk, self._log)

    def _mark_snapshot(self) -> None:
        """Measure the log after the newest snapshot again."""
        offset = self._newest.id.offset if self._newest else Offset(0)
        self._since_snapshot = self._log.bytes_from(max(offset, self._log.start_offset))
        self._appended_then = self._log.appended_bytes

    # --- the end ---

    def statistics(self) -> StoreStatistics:
        """The current sizes and offsets."""
        log = self._log
        return StoreStatistics(
            log_bytes=log.size,
            segments=len(log.segments),
            snapshots=len(self.snapshots),
            snapshot_bytes=sum(size for _, size in self.snapshots),
            end_offset=log.end_offset,
            flushed_offset=log.flushed_offset,
        )

    def close(self, *, clean: bool = True) -> None:
        """Close all files. With `clean`, first make the log durable and record that. No flush may be in progress."""
        try:
            if clean:
                self._log.finish()
                self.note_committed(self._committed)
                self._high_watermark.sync()
                checked.save(self._disk, self._log)
        finally:
            self._high_watermark.close()
            self._log.abandon()
            self._snapshots.close()
            self._disk.unlock()


def _control(
    snapshots: SnapshotFiles, newest: SnapshotFile | None, recovered_log: RecoveredLog
) -> tuple[tuple[Offset, ControlRecord], ...]:
    entries = list(recovered_log.control)
    if newest is not None:
        entries += [(Offset(newest.id.offset - 1), record) for record in newest.control]

    # A cluster that is bootstrapped from the 0-0 checkpoint copies its records into the first batch. A log without
    # them belongs to a static quorum, which this directory has joined.
    if not recovered_log.log.end_offset:
        entries = [(Offset(-1), record) for record in snapshots.bootstrap_control()]
    return tuple(sorted(entries, key=lambda entry: entry[0]))
