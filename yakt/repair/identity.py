"""The files that say who a node is and what it has promised. A repair needs them intact, and never replaces them."""

from collections.abc import Mapping

import attrs

from yakt.errors import DamagedDirectoryError, StorageError
from yakt.ids import NodeId, ReplicaKey, Uuid
from yakt.raft.messages import PeerState
from yakt.repair.own_outline import is_vote_lost
from yakt.repair.remains import Remains
from yakt.storage import format as fmt
from yakt.storage.damage import DISK_ERRNOS
from yakt.storage.directory import parsed
from yakt.storage.disk import FailStopDisk, FileSystem


@attrs.frozen(kw_only=True)
class StoredIdentity:
    """A node's directory id, vote, lineage and voters, as its small files have them."""

    key: ReplicaKey
    election: fmt.QuorumState
    lineage_id: Uuid | None
    voters: Mapping[NodeId, str]
    directories: Mapping[NodeId, Uuid]

    def standing(self, remains: Remains) -> PeerState:
        """The lineage and voters for this node's hello. A Voters record replaces the small files, as in the core."""
        voters, disks = tuple(self.voters), {self.key.id: self.key.directory_id, **self.directories}
        if remains.voters is not None:
            disks = {voter.id: voter.directory_id for voter in remains.voters.voters}
            voters = tuple(disks)
        return PeerState(
            self.lineage_id or remains.lineage_id,
            voters,
            remains.voters_offset,
            disks=tuple(ReplicaKey(*disk) for disk in disks.items()),
            epoch=self.election.epoch,
        )

    def addresses(
        self, remains: Remains, configured: Mapping[NodeId, str]
    ) -> tuple[dict[NodeId, str], dict[NodeId, str]]:
        """The other nodes' addresses: those of the configuration or `yakt.voters`, and those of the log."""
        stored = self.voters if remains.voters is None else {}
        logged = () if remains.voters is None else remains.voters.voters
        return (
            {node: address for node, address in {**stored, **configured}.items() if address and node != self.key.id},
            {voter.id: voter.peer_address for voter in logged if voter.peer_address and voter.id != self.key.id},
        )

    def is_alone(self, remains: Remains, configured: Mapping[NodeId, str]) -> bool:
        """Whether neither the directory nor the configuration names another voter."""
        return {*self.standing(remains).voters, *configured} == {self.key.id}


def may_be_damage(refusal: StorageError) -> bool:
    """Whether `open_store` may have failed because of damage, and not because of a permission or a full disk."""
    cause = refusal.__cause__
    return not isinstance(cause, OSError) or cause.errno in DISK_ERRNOS


def identity_for_repair(files: FileSystem, cluster_id: str, node_id: NodeId) -> StoredIdentity | None:
    """Read the identity of a refused directory; None if it is another node's, or if one of these files is damaged."""
    disk = FailStopDisk(files)
    try:
        owner = parsed(disk, fmt.META_PROPERTIES, fmt.parse_meta_properties)
        election = parsed(disk, fmt.QUORUM_STATE, fmt.parse_quorum_state)
        if not (owner and owner.directory_id and election) or (owner.cluster_id, owner.node_id) != (
            cluster_id,
            node_id,
        ):
            return None
        parsed(disk, fmt.GIVEN_WAY, fmt.parse_given_way)
        return StoredIdentity(
            key=ReplicaKey(node_id, owner.directory_id),
            election=election,
            lineage_id=parsed(disk, fmt.LINEAGE, fmt.parse_lineage),
            voters=parsed(disk, fmt.VOTERS, fmt.parse_voters) or {},
            directories=parsed(disk, fmt.VOTER_DIRECTORIES, fmt.parse_voter_directories) or {},
        )
    except StorageError:
        return None


def is_worth_trying(remains: Remains, refusal: StorageError) -> bool:
    """Whether the survey has confirmed that the log is damaged, and that the vote is not."""
    return (isinstance(refusal, DamagedDirectoryError) or remains.has_damaged_file) and not is_vote_lost(remains)
