"""The snapshot that makes one node the only voter: the survivor after quorum loss, or a restored node. Pure.

The snapshot has the metadata of the survivor's log or of the backup, and a voter set that names this node alone
(KIP-853). So at its next start the node elects itself. The lost voters may have kept running for a while, so all
counters are derived from the clock: `restored_state` says why.
"""

import attrs
from msgspec.structs import replace

from yakt.batch import Endpoint, KRaftVersion, Voter, Voters
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.image.image import MetadataImage
from yakt.ops.backup.restored_state import RestoredState, jump_counters
from yakt.quoting import shell_word
from yakt.raft.trust.rules import RESTORED_ALONE


@attrs.frozen
class Survivor:
    """A node whose log is to become that of the cluster. `voters` are those that its directory knows."""

    me: ReplicaKey
    voters: tuple[NodeId, ...]
    is_voter: bool
    end: OffsetAndEpoch
    """The epoch of the last record, and the offset after it."""
    committed_end_offset: Offset
    """Everything below was committed, as far as this directory shows. The high watermark may have been higher."""
    timestamp_ms: int
    """When the last record was written."""
    has_given_way: bool
    """Whether this node has stepped aside for another lineage, and would therefore not become the leader."""

    @property
    def is_only_voter(self) -> bool:
        """Whether the node is already the only voter, so that there is nothing to recover."""
        return self.is_voter and self.voters == (self.me.id,) and not self.has_given_way


def recovered_state(
    image: MetadataImage, me: ReplicaKey, epoch: Epoch, lineage_id: Uuid, now_ms: int, again: int = 0
) -> RestoredState:
    """Change the image of a whole log or a backup to that of a cluster of this node, and say where its log starts.

    `epoch` is the highest that the node knows, and `lineage_id` a new, unique id. The other arguments and the errors
    are those of `jump_counters`.
    """
    start = jump_counters(image, OffsetAndEpoch(epoch, Offset(image.end_offset)), again, now_ms)
    image.timestamp_ms = max(image.timestamp_ms, now_ms)  # The next jump must not find the counters ahead of the clock.
    image.take_control((KRaftVersion(1), Voters((_describe(image, me),))))
    return RestoredState(start, start.epoch, lineage_id)


def name_of_lineage(now_ms: int, chance: bytes) -> Uuid:
    """A new, unique lineage id. If two nodes were each made the only voter, the id tells them which came later.

    All sources count as one, since the directories and backups of a cluster differ, and only one node may serve it.
    """
    return Uuid((RESTORED_ALONE + b"----" + now_ms.to_bytes(6, "big") + chance)[:16])


def name_in_other_files(node: NodeId, address: str = "HOST:PORT") -> str:
    """Advice to list the repaired node in the other nodes' files. Empty nodes that do not know of it bootstrap a new
    cluster as soon as all voters in their own files are present.
    """
    return (
        f"If `voters` in their files lacks node {node}, add it first, or they may bootstrap an empty cluster: yakt "
        f"example-config --update FILE --voters {node}@{shell_word(address)}"
    )


def _describe(image: MetadataImage, me: ReplicaKey) -> Voter:
    """The node's voter entry, as far as the log has it. The node adds the missing details when it becomes
    the leader.
    """
    known = () if image.voters is None else image.voters.voters
    for voter in known:
        if voter.id == me.id:
            return replace(voter, directory_id=me.directory_id)
    registered = image.controllers.get(me.id)
    points = () if registered is None else registered.record.end_points
    return Voter(me.id, me.directory_id, tuple(Endpoint(point.name, point.host, point.port) for point in points))
