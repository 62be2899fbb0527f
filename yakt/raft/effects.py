"""The effects that `RaftCore.step` returns: what the driver must do, in this order.

Each effect must be complete before the next one starts. The Save… effects, RememberVoter, Truncate and InstallSnapshot
are complete when their result is durable. Append is complete when the batches are written: they become durable later,
which the driver reports with the event `Flushed`.
"""

from typing import TypeAlias, final

import msgspec

from yakt.batch import RecordBatch
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.raft.events import Source
from yakt.raft.messages import Message


class SaveElection(msgspec.Struct, frozen=True):
    """Store the epoch, its leader if known, and this node's vote in it, if any, in the file quorum-state."""

    epoch: Epoch
    leader_id: NodeId | None
    voted: ReplicaKey | None


class RememberVoter(msgspec.Struct, frozen=True):
    """Store the directory id of a voter that has connected for the first time (see `yakt.raft.voters`)."""

    voter: ReplicaKey


class SaveVoters(msgspec.Struct, frozen=True):
    """Store the voter set that applies while the log has no Voters record."""

    voters: tuple[NodeId, ...]


class SaveLineage(msgspec.Struct, frozen=True):
    """Store which lineage the log belongs to (see `yakt.raft.trust`)."""

    lineage_id: Uuid


class SaveGivenWay(msgspec.Struct, frozen=True):
    """Store that this lineage has given way (see `yakt.raft.trust.rules.gives_way`). None clears the record."""

    lineage_id: Uuid | None


class Disconnect(msgspec.Struct, frozen=True):
    """Close the connections with `peer`, so that the two exchange new hellos."""

    peer: NodeId


@final
class Append(msgspec.Struct, frozen=True, gc=False):
    """Write these batches at the end of the log. Their offsets are consecutive."""

    batches: tuple[RecordBatch, ...]


class Truncate(msgspec.Struct, frozen=True):
    """Remove all records from `end_offset` on. That offset is never below the high watermark."""

    end_offset: Offset


@final
class Send(msgspec.Struct, frozen=True, gc=False):
    """Send a message. It may get lost: the core repeats requests that are not answered.

    A response has the `correlation` of its request.
    """

    to: Source
    message: Message
    correlation: int


@final
class Commit(msgspec.Struct, frozen=True, gc=False):
    """All records below `high_watermark` are committed. It only increases, and is stored without a sync."""

    high_watermark: Offset


class ConfirmReads(msgspec.Struct, frozen=True, gc=False):
    """Reads with tickets up to `ticket` may be served once all records below `high_watermark` are applied."""

    ticket: int
    high_watermark: Offset


class ChangeLeader(msgspec.Struct, frozen=True):
    """The leader of the current epoch is now `leader_id` (None: unknown).

    If this node was the leader, this is the first effect, so that its controller decides nothing more.
    """

    leader_id: NodeId | None
    epoch: Epoch


class ChangeVoters(msgspec.Struct, frozen=True):
    """The log names other voters than before, or other addresses: connect to those that are new."""


class WriteSnapshot(msgspec.Struct, frozen=True):
    """Write a part of a snapshot that is being downloaded. `position` 0 starts a new file."""

    snapshot_id: OffsetAndEpoch
    position: int
    data: bytes

    def __repr__(self) -> str:
        data = f"<{len(self.data)} bytes>"
        return f"WriteSnapshot(snapshot_id={self.snapshot_id}, position={self.position}, data={data})"


@final
class CheckSnapshot(msgspec.Struct, frozen=True):
    """The download is complete: read it to its end. The next event must be `SnapshotChecked`."""

    snapshot_id: OffsetAndEpoch


class InstallSnapshot(msgspec.Struct, frozen=True):
    """The download is intact: keep it as a snapshot, restart the log at its end offset, and load its state."""

    snapshot_id: OffsetAndEpoch


RareEffect: TypeAlias = (
    ConfirmReads
    | SaveElection
    | Truncate
    | ChangeLeader
    | ChangeVoters
    | RememberVoter
    | SaveVoters
    | SaveLineage
    | SaveGivenWay
    | Disconnect
    | WriteSnapshot
    | InstallSnapshot
)
Effect: TypeAlias = Send | Append | Commit | CheckSnapshot | RareEffect


class Effects:
    """Collects the effects of one step. `now` is the time of that step."""

    __slots__ = ("add", "in_order", "now")

    def __init__(self, now: Instant) -> None:
        self.now = now
        self.in_order: list[Effect] = []
        self.add = self.in_order.append
