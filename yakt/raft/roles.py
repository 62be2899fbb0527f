"""The six roles of a replica, as data. `yakt.raft.transitions` has the rules for changing from one to another.

Every role has a `deadline`, at which its timer ends, and a `request_at`, at which it sends its requests (again).
"""

from collections.abc import Collection
from enum import Enum, auto
from math import inf
from typing import ClassVar, TypeAlias

import attrs
import msgspec

from yakt.ids import NEVER, Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey
from yakt.raft.events import Source
from yakt.raft.messages import FetcherState, FetchRequest, FetchSnapshotRequest


class InflightFetch(msgspec.Struct, frozen=True, gc=False):
    """The one Fetch or FetchSnapshot request that waits for its response. Any other response is ignored."""

    to: NodeId
    correlation: int
    request: FetchRequest | FetchSnapshotRequest


class Unattached(msgspec.Struct):
    """A replica that knows no leader, and sends Fetch requests to random voters to find one."""

    name: ClassVar[str] = "unattached"
    deadline: Instant
    """The election timer; NEVER for an observer."""
    request_at: Instant
    inflight: InflightFetch | None = None


class Prospective(msgspec.Struct):
    """A voter that asks the others whether they would vote for it, before it increases the epoch (KIP-996)."""

    name: ClassVar[str] = "prospective"
    pre_vote: ClassVar[bool] = True
    deadline: Instant
    request_at: Instant
    granted: set[NodeId]
    rejected: set[NodeId] = msgspec.field(default_factory=set)
    correlations: dict[NodeId, int] = msgspec.field(default_factory=dict)
    """The correlation ids of this election's requests, by receiver. Responses to an earlier election do not count."""
    rivals: set[NodeId] = msgspec.field(default_factory=set)
    """The voters that have asked for a pre-vote meanwhile, and should let this node go first."""


class Candidate(msgspec.Struct):
    """A voter that has voted for itself in a new epoch, and asks the other voters for their votes."""

    name: ClassVar[str] = "candidate"
    pre_vote: ClassVar[bool] = False
    deadline: Instant
    request_at: Instant
    granted: set[NodeId]
    rejected: set[NodeId] = msgspec.field(default_factory=set)
    correlations: dict[NodeId, int] = msgspec.field(default_factory=dict)


class LeaderContact(Enum):
    """What a follower knows about its leader being alive.

        UNCONFIRMED  --a fetch succeeds-->                           CONFIRMED
        LOST         --a fetch succeeds-->                           CONFIRMED
        CONFIRMED    --connection lost, or the leader resigns-->     UNCONFIRMED
        any          --fetch timer ends (observers only)-->          SEARCHING
        SEARCHING    --a fetch succeeds-->                           CONFIRMED

    A voter whose fetch timer ends stands for election, so it is no longer a follower. If it is not elected, it follows
    the same leader again, which is LOST.
    """

    UNCONFIRMED = auto()
    """The epoch's leader is known, but there is no sign that it is alive: pre-votes may be granted."""
    CONFIRMED = auto()
    """The leader answers fetches: pre-votes are refused (KIP-996)."""
    LOST = auto()
    """The leader has not answered for a whole fetch timeout, but no other was elected: pre-votes may be granted."""
    SEARCHING = auto()
    """The leader has not answered for a whole fetch timeout: the observer sends Fetch requests to random voters."""


class SnapshotDownload(msgspec.Struct):
    """A snapshot that is being fetched. `position` bytes of it are written."""

    snapshot_id: OffsetAndEpoch
    epoch: Epoch
    """The epoch of the leader that sends the snapshot.

    Another node's snapshot with the same id may have other bytes.
    """
    position: int = 0
    mark: int = 0


class DamagedDownload(msgspec.Struct, frozen=True):
    """A snapshot that the leader of `epoch` has sent, and that failed its check.

    It is not retried before `retry_at`.
    """

    snapshot_id: OffsetAndEpoch
    epoch: Epoch
    retry_at: Instant


class InflightReadIndex(msgspec.Struct, frozen=True):
    """The ReadIndex request that waits for its response, which will confirm reads up to `ticket`."""

    correlation: int
    ticket: int


@attrs.define
class Follower:
    """A replica that fetches from the leader of the epoch: records, or a snapshot while there is a `download`."""

    name: ClassVar[str] = "follower"
    leader_id: NodeId
    deadline: Instant
    """The fetch timer. It restarts with each successful fetch."""
    request_at: Instant
    inflight: InflightFetch | None = None
    download: SnapshotDownload | None = None
    leader_contact: LeaderContact = LeaderContact.UNCONFIRMED
    was_announced: bool = False
    """Whether another node has just named this leader.

    If not, the leader may be known only from before a restart or an election.
    """
    has_leader_resigned: bool = False
    """Whether the leader has announced its resignation.

    An earlier response may still arrive over the other connection.
    """
    is_receiving: bool = False
    """A part of the response to `inflight` has arrived, so the request must not be repeated."""
    is_log_prefix: bool = False
    """The leader has found this log to be a prefix of its own, so its high watermark applies to this log too."""
    read_round: int = 0
    """The last read round received, which the next Fetch returns to the leader."""
    read_index: InflightReadIndex | None = None
    read_index_at: Instant = NEVER
    """When to send a ReadIndex request (again)."""


@attrs.define
class ReplicaProgress:
    """What the leader knows of another replica from its fetches in this epoch."""

    end_offset: Offset = Offset(-1)
    """The replica has acknowledged all records below as durable; -1: it has not fetched yet. It never decreases."""
    last_fetch: Instant = Instant(-inf)
    voter_since: Instant = Instant(-inf)
    """When this leader was elected, or added the replica to the voters."""
    last_caught_up: Instant = Instant(-inf)
    """When the replica last had the whole log, as Kafka's DescribeQuorum reports it."""
    log_end_at_last_fetch: Offset = Offset(-1)
    read_round: int = 0
    """The last read round that the replica has returned."""
    begin_correlation: int | None = None
    """The correlation id of the BeginQuorumEpoch request that waits for its response."""
    fell_back: bool = False
    """The last fetch was below `end_offset`: the replica has lost records, or an old request came late."""
    state: FetcherState = FetcherState.READY
    unlinked: tuple[NodeId, ...] = ()
    abstains: bool = False
    lacks_room: bool = False
    is_displaced: bool = False
    """`is_displaced` and the four fields before it are copied from the replica's last Fetch."""
    is_peer: bool = False
    """Of an observer: it has fetched over a connection between nodes, which begins with a hello. A broker has not."""


class ParkedFetch(msgspec.Struct):
    """A Fetch request that waits until there is something to respond with, at most until `deadline`."""

    correlation: int
    request: FetchRequest
    deadline: Instant


class LeadershipTransfer(msgspec.Struct):
    """The leader will resign in favour of `to` once `to` has caught up. It gives up at `deadline`."""

    to: NodeId
    deadline: Instant
    relax_at: Instant
    """Until this time, `to` must have the whole log.

    Afterwards the field is NEVER, and all committed records are enough.
    """


class ReadRound(msgspec.Struct, frozen=True):
    """What an unfinished read round will confirm: this node's reads up to `ticket`, and requests of followers."""

    ticket: int
    read_indexes: dict[NodeId, int]
    """Correlations of ReadIndex requests, by sender."""


@attrs.define
class Leader:
    """The replica that appends to the log, answers fetches, and commits what a majority of the voters has."""

    name: ClassVar[str] = "leader"
    epoch_start_offset: Offset
    """The offset of this epoch's LeaderChange record."""
    followers: dict[NodeId, ReplicaProgress]
    """The other voters."""
    check_quorum_deadline: Instant
    """The leader resigns at this time, unless a majority fetches from it before."""
    begin_at: Instant
    """When to send BeginQuorumEpoch to the voters that do not fetch."""
    fetched: set[NodeId] = attrs.Factory(set)
    """Voters that have fetched since `check_quorum_deadline` was last moved."""
    observers: dict[ReplicaKey, ReplicaProgress] = attrs.Factory(dict)
    parked: dict[Source, ParkedFetch] = attrs.Factory(dict)
    parked_until: Instant = NEVER
    """No parked fetch has an earlier deadline."""
    high_watermark_at: Instant = NEVER
    """When to send a new high watermark to the voters whose fetches are parked."""
    read_round: int = 0
    """The number of the last read round in this epoch; 0: there was none."""
    open_read_round: ReadRound | None = None
    """The read round that waits for a majority."""
    spared: Collection[NodeId] = ()
    """The voters that read rounds are not sent to, because others have been faster."""
    spared_until: Instant = NEVER
    next_read_indexes: dict[NodeId, int] = attrs.Factory(dict)
    """ReadIndex requests (correlations, by sender) that arrived too late for the open round."""
    transfer: LeadershipTransfer | None = None
    others_wait_since: Instant = NEVER
    """Since when a majority has had the records that this node is still syncing (see `yakt.raft.slow_disk`)."""
    may_owe_voter_records: bool = True
    """KRaftVersion and Voters records may be due: see `yakt.raft.voter_records`."""


class Resigned(msgspec.Struct):
    """A former leader of this epoch, which tells the other voters that it has resigned.

    It neither appends nor votes in this epoch again.
    """

    name: ClassVar[str] = "resigned"
    deadline: Instant
    request_at: Instant
    preferred_successors: tuple[NodeId, ...]
    correlations: dict[NodeId, int] = msgspec.field(default_factory=dict)
    """The correlation ids of the EndQuorumEpoch requests, by receiver."""
    acknowledged: set[NodeId] = msgspec.field(default_factory=set)


Role: TypeAlias = Follower | Leader | Unattached | Prospective | Candidate | Resigned


def can_grant_pre_vote(role: Role) -> bool:
    """Whether this role may grant a pre-vote (KIP-996). The candidate's log is checked elsewhere."""
    match role:
        case Leader():
            return False
        case Follower(leader_contact=leader_contact):
            return leader_contact is not LeaderContact.CONFIRMED
        case _:
            return True


def can_grant_vote(role: Role, voted: ReplicaKey | None, leader_id: NodeId | None) -> bool:
    """Whether this role may vote, given the vote and the leader that this node knows of in this epoch.

    A node votes once in an epoch, and not after it has learnt who won the election (KIP-595). The candidate's log is
    checked elsewhere.
    """
    return isinstance(role, Unattached | Prospective) and voted is None and leader_id is None
