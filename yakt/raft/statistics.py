"""A replica's view of itself and, if it leads, of the others: for STATUS, HEALTH, metrics and DescribeQuorum."""

from enum import StrEnum, auto
from math import isinf

import msgspec

from yakt.ids import ZERO_UUID, Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey, Uuid
from yakt.raft import voter_records
from yakt.raft.messages import FetcherState
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Leader, ReplicaProgress, Resigned
from yakt.raft.trust.rules import DiskStatus, Sender, is_unsafe_file
from yakt.raft.trust.state import Peer

STRANGER_S = 10.0
"""Seconds after its last hello for which a node of another lineage counts as running.

Such a node reconnects once a second.
"""


class Trouble(StrEnum):
    """Why a replica that fetches cannot be counted on. The values are those of QUORUM SHOW."""

    DISK_HANGS = auto()
    NO_ROOM = auto()
    DISPLACED = auto()
    """The configured path no longer leads to the replica's data directory."""
    BEHIND = auto()
    """The replica has not had the whole log for three fetch timeouts."""
    REFUSES = auto()
    """The replica has committed records that the leader lacks."""
    ABSTAINS = auto()
    """The replica would not vote, because another voter knows it by another disk."""


class ReplicaStatistics(msgspec.Struct, frozen=True):
    """One replica as its leader sees it. What the leader does not know is None.

    `fell_back`: the replica's last fetch was below what it had acknowledged in this epoch. Its disk may have lost
    records. `unlinked` are the voters that it has no connection to. `is_namesake`: this observer is not a node, but has
    the id of one. It is usually a broker with a wrong `node.id`, and must never be taken for that node's new disk.
    """

    id: NodeId
    directory_id: Uuid | None
    end_offset: Offset | None
    last_fetch: Instant | None
    last_caught_up: Instant | None
    fell_back: bool = False
    trouble: Trouble | None = None
    unlinked: tuple[NodeId, ...] = ()
    is_namesake: bool = False


class Verdicts(msgspec.Struct, frozen=True, kw_only=True):
    """The problems that a replica has found with itself and other nodes (see `yakt.raft.trust`).

    The defaults mean that there are none.
    """

    own: DiskStatus = DiskStatus.SOUND
    lineage_id: Uuid = ZERO_UUID
    strangers: dict[NodeId, Uuid | None] = {}  # the nodes of other lineages that run now, each with its lineage
    serving_strangers: tuple[NodeId, ...] = ()  # the strangers whose lineage has a leader
    earlier_cluster: tuple[Peer, ...] = ()  # the nodes because of which `own` is SECOND_CLUSTER
    refused: tuple[Peer, ...] = ()  # leaders that lack committed records
    other_disks: tuple[Peer, ...] = ()  # nodes with the id of a voter, but not with its disk
    files: dict[NodeId, tuple[NodeId, ...]] = {}  # the voters in each node's configuration, if it reports them
    damaged_snapshot: OffsetAndEpoch | None = None  # a corrupt snapshot from the leader of this epoch
    disk_hangs: bool = False
    lacks_room: bool = False
    is_displaced: bool = False
    stepped_down_in: Epoch | None = None  # the last epoch in which this node resigned because its disk was slow


class LogProgress(msgspec.Struct, frozen=True, kw_only=True):
    """The offsets and epoch of a log, which are also known to a reader of its files that runs no core."""

    now: Instant
    role: str
    epoch: Epoch
    high_watermark: Offset
    log_start_offset: Offset
    log_end_offset: Offset
    voters: tuple[ReplicaStatistics, ...]
    unsafe_files: tuple[NodeId, ...] = ()
    """The voters whose configurations would let some of them bootstrap a second cluster."""
    round_trips: dict[NodeId, float] = {}
    """The round trip to each connected node, in seconds."""


class Statistics(LogProgress, frozen=True, kw_only=True):
    """A replica's own view. Only the leader knows the state of the other voters, and the observers."""

    me: ReplicaKey
    leader_id: NodeId | None
    hears_leader: bool
    """On a follower: the leader answers its fetches."""
    is_voter: bool
    kraft_version: int
    kraft_version_waits_for: tuple[NodeId, ...]
    """On the leader: the voters that are not ready for the configured kraft.version."""
    is_high_watermark_current: bool
    """On the leader: it has committed a record of its own epoch."""
    durable_end_offset: Offset
    newest_snapshot: OffsetAndEpoch | None
    observers: tuple[ReplicaStatistics, ...]
    parked_fetches: int
    transfer_to: NodeId | None
    """The target of a leadership transfer that is in progress."""
    is_handing_over: bool
    """This node has resigned as leader, and some voter has not acknowledged that yet."""
    are_voters_in_log: bool = False
    verdicts: Verdicts = msgspec.field(default_factory=Verdicts)


def take(quorum: Quorum, now: Instant) -> Statistics:
    """The statistics at this moment."""
    role = quorum.role
    leader = role if isinstance(role, Leader) else None
    verdicts, ids = _verdicts(quorum, now), quorum.voters.ids
    return Statistics(
        now=now,
        me=quorum.me,
        role=role.name,
        epoch=quorum.epoch,
        leader_id=quorum.leader_id,
        hears_leader=quorum.hears_leader,
        is_voter=quorum.is_voter,
        kraft_version=quorum.voters.kraft_version,
        kraft_version_waits_for=() if leader is None else _voters_not_ready(quorum),
        high_watermark=quorum.high_watermark,
        is_high_watermark_current=leader is not None and quorum.current_high_watermark(leader) is not None,
        log_start_offset=quorum.log.start_offset,
        log_end_offset=quorum.log.end_offset,
        durable_end_offset=quorum.log.flushed_end,
        newest_snapshot=quorum.log.newest_snapshot,
        voters=tuple(_voter(quorum, leader, voter, now) for voter in quorum.voters.ids),
        observers=() if leader is None else _observers(quorum, leader, now),
        parked_fetches=0 if leader is None else len(leader.parked),
        transfer_to=None if leader is None or leader.transfer is None else leader.transfer.to,
        is_handing_over=isinstance(role, Resigned) and not role.acknowledged.issuperset(quorum.voters.others),
        are_voters_in_log=quorum.voters.is_in_log,
        unsafe_files=tuple(node for node in ids if is_unsafe_file(node, verdicts.files.get(node, ()), ids)),
        verdicts=verdicts,
        round_trips=quorum.distances.current(now),
    )


def _verdicts(quorum: Quorum, now: Instant) -> Verdicts:
    trust, damaged = quorum.trust, quorum.damaged_download
    peers = dict(sorted(trust.peers.items()))
    files = {node: peer.hello.named_in_file for node, peer in peers.items() if peer.hello is not None}
    strangers = {node: one for node, one in trust.strangers.items() if now - one.met_at <= STRANGER_S}
    return Verdicts(
        own=trust.disk_status,
        lineage_id=trust.lineage_id,
        strangers={node: one.lineage_id for node, one in strangers.items()},
        serving_strangers=tuple(node for node, one in strangers.items() if one.hello and one.hello.has_leader),
        earlier_cluster=trust.earlier_cluster() if trust.disk_status is DiskStatus.SECOND_CLUSTER else (),
        refused=tuple(peer for peer in peers.values() if peer.refusal is not None),
        other_disks=tuple(peer for node, peer in peers.items() if trust.distrusted.get(node) is Sender.OTHER_DISK),
        files={quorum.me.id: trust.named_in_file} | files,
        damaged_snapshot=damaged.snapshot_id if damaged is not None and damaged.epoch == quorum.epoch else None,
        disk_hangs=quorum.disk_hangs(now),
        lacks_room=quorum.lacks_room,
        is_displaced=quorum.is_displaced,
        stepped_down_in=quorum.stepped_down_in,
    )


def _voters_not_ready(quorum: Quorum) -> tuple[NodeId, ...]:
    wanted = quorum.config.kraft_version
    return voter_records.voters_not_ready_for(quorum, wanted) if quorum.voters.kraft_version < wanted else ()


def _voter(quorum: Quorum, leader: Leader | None, voter: NodeId, now: Instant) -> ReplicaStatistics:
    key = quorum.voters.key(voter)
    directory_id = None if key is None else key.directory_id
    if voter == quorum.me.id:
        trouble = _own_trouble(quorum, now)
        return ReplicaStatistics(voter, directory_id, quorum.log.flushed_end, now, now, trouble=trouble)
    progress = None if leader is None else leader.followers.get(voter)
    if progress is None:
        return _replica(voter, directory_id, ReplicaProgress())
    return msgspec.structs.replace(
        _replica(voter, directory_id, progress),
        trouble=_trouble(quorum, voter, progress, now),
        unlinked=progress.unlinked,
    )


def _own_trouble(quorum: Quorum, now: Instant) -> Trouble | None:
    if quorum.disk_hangs(now):
        return Trouble.DISK_HANGS
    if quorum.is_displaced:
        return Trouble.DISPLACED
    return Trouble.NO_ROOM if quorum.lacks_room else None


def _trouble(quorum: Quorum, voter: NodeId, progress: ReplicaProgress, now: Instant) -> Trouble | None:
    if progress.state is FetcherState.REFUSING:
        return Trouble.REFUSES
    if progress.state is FetcherState.DISK_HANGS:
        return Trouble.DISK_HANGS
    if progress.is_displaced:
        return Trouble.DISPLACED
    if progress.lacks_room:
        return Trouble.NO_ROOM
    if progress.abstains:
        return Trouble.ABSTAINS
    fetch_timeout = quorum.distances.timeouts_with(voter).fetch
    is_late = now - progress.last_caught_up > 3 * fetch_timeout + quorum.pace.slack
    is_fetching = now - progress.last_fetch <= fetch_timeout
    return Trouble.BEHIND if is_late and is_fetching and progress.end_offset < quorum.log.end_offset else None


def _observers(quorum: Quorum, leader: Leader, now: Instant) -> tuple[ReplicaStatistics, ...]:
    oldest = now - quorum.config.observer_session
    node_ids = {*quorum.voters.ids, *(peer.id for peer in quorum.peer_info)}
    return tuple(
        _replica(
            replica.id, replica.directory_id, progress, is_namesake=replica.id in node_ids and not progress.is_peer
        )
        for replica, progress in sorted(leader.observers.items(), key=lambda item: item[0].id)
        if progress.last_fetch >= oldest
    )


def _replica(
    id: NodeId, directory_id: Uuid | None, progress: ReplicaProgress, *, is_namesake: bool = False
) -> ReplicaStatistics:
    return ReplicaStatistics(
        id,
        directory_id,
        None if progress.end_offset < 0 else progress.end_offset,
        None if isinf(progress.last_fetch) else progress.last_fetch,
        None if isinf(progress.last_caught_up) else progress.last_caught_up,
        progress.fell_back,
        is_namesake=is_namesake,
    )
