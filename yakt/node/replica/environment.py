"""The interfaces through which a driver reaches the outside: its disk, and its environment (clock, network, flushes).

A running node implements them with Trio, sockets and files; the simulator, the benchmark and the tests do without.
"""

from collections.abc import Iterator, Sequence
from typing import Any, Protocol

from yakt.batch import ControlRecord, RecordBatch
from yakt.errors import RefusedError
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.node.replica.request_groups import WriteGroup
from yakt.raft.messages import Message


class CannotForwardError(Exception):
    """A group cannot be forwarded to the leader as a whole. `outcome` is the number of leading commands that can be
    forwarded, or the error for the first command."""

    def __init__(self, outcome: int | RefusedError) -> None:
        self.outcome = outcome


class Flush(Protocol):
    """One fdatasync of the log. `run` is called once, in any thread."""

    def run(self) -> None: ...


class Disk(Protocol):
    """The part of storage that the driver needs. Except for `append` and `note_committed`, what a function writes is
    durable when it returns. Raises StorageError."""

    def offer(self, batch: RecordBatch) -> None:
        """Let `read` find a batch that is about to be appended: it is sent to followers before it is written."""
        ...

    def append(self, batches: Sequence[RecordBatch]) -> None: ...
    def begin_flush(self) -> Flush | None: ...
    def finish_flush(self, flush: Any) -> Offset: ...
    def begin_probe(self) -> Flush:
        """A sync of no records, which shows whether the disk works, and makes `note_committed` durable."""
        ...

    def note_committed(self, end_offset: Offset) -> None: ...
    def save_voters(self, voters: Sequence[NodeId]) -> None: ...
    def save_lineage_id(self, lineage_id: Uuid) -> None: ...

    def save_given_way(self, lineage_id: Uuid | None) -> None: ...
    def truncate(self, end_offset: Offset) -> None: ...
    def save_election(self, epoch: Epoch, leader_id: NodeId | None, voted: ReplicaKey | None) -> None: ...
    def remember_voter(self, voter: ReplicaKey) -> None: ...
    def read(self, start_offset: Offset, end_offset: Offset, max_bytes: int) -> Sequence[RecordBatch]: ...
    def write_snapshot_part(self, snapshot_id: OffsetAndEpoch, position: int, data: bytes) -> None: ...
    def check_download(self, snapshot_id: OffsetAndEpoch) -> bool:
        """Whether the downloaded parts form a complete and intact snapshot."""
        ...

    def install_snapshot(self, snapshot_id: OffsetAndEpoch) -> None: ...
    def read_snapshot(self, snapshot_id: OffsetAndEpoch, position: int, max_bytes: int) -> bytes: ...
    def snapshot_batches(self, snapshot_id: OffsetAndEpoch) -> Iterator[RecordBatch]:
        """All batches of a snapshot, in order."""
        ...

    def snapshot_control(self, snapshot_id: OffsetAndEpoch) -> tuple[ControlRecord, ...]:
        """The KRaftVersion and Voters records of a snapshot; none at kraft.version 0."""
        ...


class Environment(Protocol):
    """What a driver needs besides its disk. The defaults are for an environment without links to other nodes."""

    def now(self) -> Instant:
        """The monotonic clock, in seconds."""
        ...

    def wall_ms(self) -> int:
        """Unix time in milliseconds."""
        ...

    def send(self, to: NodeId, message: Message, correlation: int) -> None: ...
    def forward(self, to: NodeId, correlation: int, group: WriteGroup) -> bool:
        """Send commands to the leader; False if there is no connection to it. Raises CannotForwardError."""
        ...

    def start_flush(self, flush: Flush) -> bool:
        """Start a flush. Returns True if it is already done, and False if `Driver.flushed` will be called later."""
        ...

    def voters_changed(self) -> None:
        """The voters or their addresses have changed in the log: connect to the new ones."""
        return

    def disconnect(self, peer: NodeId) -> None:
        """Close the connections with a node. They are then reopened, and both sides send their hellos again."""
        ...

    def line_address(self, node: NodeId) -> str | None:
        return None

    def peer_address(self, node: NodeId) -> str | None:
        return None
