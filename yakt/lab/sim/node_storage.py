"""What a running node does with its simulated disk. Each change is shown to the checker, and takes its syncs."""

from collections.abc import Iterator, Sequence
from io import BytesIO
from typing import Protocol

from yakt.batch import ControlRecord, RecordBatch
from yakt.errors import ViolationError
from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.lab.sim.checker import Checker
from yakt.lab.sim.disk import SavedElection, StoredSnapshot
from yakt.lab.sim.lineages import SimulatedLineage
from yakt.lab.sim.message_checks import CheckedNode
from yakt.lab.sim.network import Network, batch_bytes
from yakt.lab.sim.parameters import Parameters
from yakt.lab.sim.scheduler import Scheduler
from yakt.node.replica.environment import Flush
from yakt.wire.batch import read_batches

REPLACE_SYNCS = 2
"""The syncs needed to replace a file: one for the file, and one for its directory."""
EPOCH_SYNCS, TRUNCATE_SYNCS, INSTALL_SYNCS = 3, 9, 11
"""The syncs that `yakt.storage` needs for the first batch of an epoch, for a truncation, and to install a snapshot."""


class SimulatedFlush:
    """A flush under way. The scheduler ends it."""

    def run(self) -> None:
        raise AssertionError("simulated flushes are not run")


class StoringNode(CheckedNode, Protocol):
    """The part of a node that its storage uses."""

    checker: Checker
    lineage: SimulatedLineage
    network: Network
    parameters: Parameters
    scheduler: Scheduler

    def sync(self, count: int) -> None: ...


class NodeStorage:
    """Implements `yakt.node.replica.environment.Disk` for one start of a node."""

    def __init__(self, node: StoringNode) -> None:
        self._node = node
        self.disk = node.disk
        self._offered: RecordBatch | None = None

    def offer(self, batch: RecordBatch) -> None:
        """Let `read` find a batch that the core sends to the followers before it has it appended."""
        self._offered = batch

    def begin_flush(self) -> Flush | None:
        return SimulatedFlush() if self.disk.begin_flush() else None

    def begin_probe(self) -> Flush:
        self.disk.begin_probe()
        return SimulatedFlush()

    def finish_flush(self, flush: Flush) -> Offset:
        return self.disk.finish_flush()

    def note_committed(self, end_offset: Offset) -> None:
        self.disk.note_committed(end_offset)

    def save_election(self, epoch: Epoch, leader_id: NodeId | None, voted: ReplicaKey | None) -> None:
        """Replace quorum-state."""
        self._node.checker.saving_election(self._node, epoch, voted)
        self.disk.quorum_state = SavedElection(epoch, leader_id, voted)
        self._node.sync(REPLACE_SYNCS)

    def remember_voter(self, voter: ReplicaKey) -> None:
        """Store a voter's directory id."""
        self.disk.directories[voter.id] = voter.directory_id
        if voter.directory_id == ZERO_UUID:
            del self.disk.directories[voter.id]
        self._node.sync(REPLACE_SYNCS)

    def save_voters(self, voters: Sequence[NodeId]) -> None:
        """Store the voter set that applies while the log names none."""
        self.disk.voters = tuple(voters)
        self._node.sync(REPLACE_SYNCS)

    def save_given_way(self, lineage_id: Uuid | None) -> None:
        """Store that this lineage has given way."""
        self.disk.given_way_by = lineage_id
        self._node.sync(REPLACE_SYNCS)

    def save_lineage_id(self, lineage_id: Uuid) -> None:
        """Store the name of the lineage, as the node believes it to be."""
        self.disk.lineage_id = lineage_id
        self._node.network.forget_old_connections(self._node.id)
        self._node.sync(REPLACE_SYNCS)

    def append(self, batches: Sequence[RecordBatch]) -> None:
        """Add batches to the log. The start of an epoch is stored in a file of its own."""
        if batches[-1].leader_epoch != self.disk.last_epoch:
            self._node.sync(EPOCH_SYNCS)
        self.disk.append(batches)
        self._offered = None
        self._node.checker.appended(self._node, batches)

    def truncate(self, end_offset: Offset) -> None:
        """Remove all records from `end_offset` on."""
        known = max(self._node.high_watermark, self.disk.high_watermark)
        if end_offset < known:
            raise ViolationError(
                "S10 NoTruncateBelowHW",
                f"node {self._node.id} truncates to {end_offset}, below its high watermark {known}",
            )
        self._node.checker.truncating(self._node, end_offset)
        self.disk.truncate(end_offset)
        self._node.sync(TRUNCATE_SYNCS)

    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> list[RecordBatch]:
        """The batches for one response: at least one, and no more than `max_bytes` and `fetch_batches` allow."""
        parameters, offered = self._node.parameters, self._offered
        batches = self.disk.read(start_offset, end_offset, parameters.fetch_batches)
        if offered is not None and len(batches) < parameters.fetch_batches and offered.end_offset <= end_offset:
            batches.append(offered)
        for index, batch in enumerate(batches):
            max_bytes -= batch_bytes(batch, parameters)
            if max_bytes < 0 < index:
                return batches[:index]
        return batches

    def store_snapshot(self, snapshot_id: OffsetAndEpoch, data: bytes, control: tuple[ControlRecord, ...]) -> None:
        """Keep a snapshot that this node has taken."""
        log_hash = self.disk.hash_at(snapshot_id.offset)
        assert log_hash is not None
        snapshot = StoredSnapshot(data, log_hash, control, self.disk.marks.get(snapshot_id.epoch, 0))
        self.disk.snapshots[snapshot_id] = self._node.lineage.snapshots[snapshot_id, data] = snapshot
        self._node.checker.snapshot_taken(self._node, snapshot_id, control)

    def read_snapshot(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes:
        """A part of a snapshot, perhaps with a wrong bit."""
        whole, rot = self.disk.snapshots[snapshot_id].data, self._node.parameters.rot
        data = whole[position : position + max_bytes]
        if rot and self._node.scheduler.random.random() < rot * len(data) / len(whole):
            return bytes([data[0] ^ 1]) + data[1:]
        return data

    def check_download(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether a download has the bytes of a snapshot that some node has taken."""
        return (snapshot_id, bytes(self.disk.parts[snapshot_id])) in self._node.lineage.snapshots

    def install_snapshot(self, snapshot_id: OffsetAndEpoch) -> None:
        """Complete a download."""
        snapshot = self._node.lineage.snapshots.get((snapshot_id, bytes(self.disk.parts[snapshot_id])))
        if snapshot is None:
            raise ViolationError(
                "S18 StateEquality", f"node {self._node.id} installs a {snapshot_id} that no node has taken"
            )
        if snapshot_id.offset < max(self._node.high_watermark, self.disk.high_watermark):
            raise ViolationError("S10 NoTruncateBelowHW", f"node {self._node.id} goes back to {snapshot_id}")
        self.disk.install_snapshot(snapshot_id, snapshot)
        self._node.high_watermark = snapshot_id.offset
        self._node.checker.snapshot_installed(self._node, snapshot_id)
        self._node.checker.log_start_changed(self._node)
        self._node.sync(INSTALL_SYNCS)

    def write_snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int, data: bytes) -> None:
        self.disk.write_snapshot_part(snapshot_id, position, data)

    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        return batches_of(self.disk.snapshots[snapshot_id])

    def snapshot_control(self, snapshot_id: OffsetAndEpoch) -> tuple[ControlRecord, ...]:
        return self.disk.snapshots[snapshot_id].control


def batches_of(snapshot: StoredSnapshot) -> Iterator[RecordBatch]:
    """The batches of a snapshot of the full mode."""
    return (batch for _, batch in read_batches(BytesIO(snapshot.data).read))
