"""The KRaftVersion and Voters records that a leader writes (KIP-853).

A leader writes a new voter set only when the previous one is committed, and something of its own epoch, too. Otherwise
two leaders could count majorities of voter sets that do not overlap.

The records are due when the configuration or an operator wants kraft.version 1, or when a voter has moved to other
addresses than the last VotersRecord says. The upgrade leaves the set of voters as it is, but needs to know the
directory id, the endpoints and the supported levels of each. So the quorum stays at level 0 until all voters have
connected. A downgrade is not possible.
"""

from msgspec.structs import replace

from yakt.batch import ControlRecord, Endpoint, KRaftVersion, RecordBatch, Voter, Voters
from yakt.ids import ZERO_UUID, NodeId, ReplicaKey
from yakt.raft import parked_fetches
from yakt.raft.effects import Append, Effects
from yakt.raft.quorum import Quorum, VoterInfo
from yakt.raft.roles import Leader


def on_peer_info(quorum: Quorum, replica: ReplicaKey, info: VoterInfo) -> None:
    """A node has connected. If it is a voter, and says something new of itself, records may be due."""
    if quorum.peer_info.get(replica) == info:
        return
    quorum.peer_info[replica] = info
    if len(quorum.peer_info) > quorum.config.observers_max + len(quorum.voters.ids):
        del quorum.peer_info[next(known for known in quorum.peer_info if not quorum.voters.includes(known))]
    if isinstance(quorum.role, Leader) and quorum.voters.includes(replica):
        quorum.role.may_owe_voter_records = True


def voters_not_ready_for(quorum: Quorum, kraft_version: int) -> tuple[NodeId, ...]:
    """The voters that have not connected yet, have no listener for brokers, or do not support this level."""
    return tuple(voter for voter in quorum.voters.ids if not _is_ready(quorum, voter, kraft_version))


def _is_ready(quorum: Quorum, voter: NodeId, kraft_version: int) -> bool:
    key = quorum.voters.key(voter)
    info = None if key is None else quorum.peer_info.get(key)
    if info is None or not info.endpoints:
        return False
    lowest, highest = info.kraft_versions
    return lowest <= kraft_version <= highest


def may_append(quorum: Quorum, leader: Leader) -> bool:
    """Whether a record of this epoch is committed, and the last voter set is."""
    return quorum.current_high_watermark(leader) is not None and quorum.voters.record_offset < quorum.high_watermark


def append(quorum: Quorum, effects: Effects, leader: Leader, kraft_version: int) -> None:
    """Append the records that are due, if any, as one batch. `kraft_version` is the level that was requested, or 0."""
    if not may_append(quorum, leader) or not (leader.may_owe_voter_records or kraft_version):
        return
    leader.may_owe_voter_records = False
    records = _due_records(quorum, max(kraft_version, quorum.config.kraft_version))
    if records:
        append_records(quorum, effects, leader, records)


def append_records(quorum: Quorum, effects: Effects, leader: Leader, records: tuple[ControlRecord, ...]) -> None:
    """Append control records as one batch, and send them to the followers."""
    crc, body = quorum.seal_control(records)
    batch = RecordBatch(quorum.log.end_offset, quorum.epoch, len(records), crc, body, records)
    quorum.append(batch)
    effects.add(Append((batch,)))
    parked_fetches.release_all(quorum, effects, leader)


def _due_records(quorum: Quorum, kraft_version: int) -> tuple[ControlRecord, ...]:
    voters = quorum.voters
    if voters.kraft_version < kraft_version:
        if voters_not_ready_for(quorum, kraft_version):
            return ()
        return KRaftVersion(kraft_version), Voters(described_voters(quorum))
    if voters.kraft_version and voters.record is not None:
        updated = replace(voters.record, voters=described_voters(quorum))
        if updated != voters.record:
            return (updated,)
    return ()


def described_voters(quorum: Quorum) -> tuple[Voter, ...]:
    """The voters in force as a VotersRecord has them, each as it described itself when it last connected."""
    voters = quorum.voters
    if voters.record is not None:
        return tuple(_describe(quorum, voter) for voter in voters.record.voters)
    known = [(node, voters.key(node)) for node in voters.ids]
    return tuple(
        _describe(quorum, Voter(node, ZERO_UUID if key is None else key.directory_id, ())) for node, key in known
    )


def named(quorum: Quorum, endpoints: tuple[Endpoint, ...]) -> tuple[Endpoint, ...]:
    """Return a node's listener once under each name by which the brokers of this cluster look it up."""
    return tuple(replace(point, name=name) for point in endpoints[:1] for name in quorum.listener_names) or endpoints


def _describe(quorum: Quorum, voter: Voter) -> Voter:
    """Return a voter's entry for a VotersRecord, updated from its last hello. Values that the hello lacks are kept."""
    info = quorum.peer_info.get(ReplicaKey(voter.id, voter.directory_id))
    if info is None:
        return voter
    lowest, highest = info.kraft_versions
    return replace(
        voter,
        endpoints=named(quorum, info.endpoints) or voter.endpoints,
        kraft_version_min=lowest,
        kraft_version_max=highest,
        peer_address=info.peer_address or voter.peer_address,
    )
