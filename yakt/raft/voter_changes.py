"""Adding and removing voters, one at a time (KIP-853; Ongaro's Raft dissertation, 4.1 and 4.2).

The leader appends a VotersRecord with the new set, which is in force on each node as soon as it is in its log. Sets
that differ by one voter have no two majorities without a common voter. For this to hold over several changes, the
leader starts one only when the last one is committed, and a record of its own epoch, too.

A new voter must have caught up as an observer, because the quorum depends on it at once. To replace a disk, remove the
voter with its old directory id, and add it with the new one. At kraft.version 0, the first change raises the level.

**The roll call** is YAKt's own addition. A voter set without a living majority can neither commit nor be changed back.
A recent fetch is not enough evidence: the replica may have lost its disk since, and the fetch may have waited while the
leader was paused. So the leader starts a read round (see `yakt.raft.reads`) when it is asked for a change, and appends
the record only when the disks that the new set needs have returned the number of that round.

A leader can remove itself. It then keeps leading without counting its own copy of the log, until the record is
committed, and resigns.
"""

import math
from collections.abc import Mapping
from enum import Enum, auto

import attrs
from msgspec.structs import replace

from yakt.batch import KRaftVersion, Voter, Voters
from yakt.ids import ZERO_UUID, Epoch, Instant, NodeId, ReplicaKey
from yakt.raft import reads, transitions, voter_records
from yakt.raft.effects import Effects
from yakt.raft.quorum import Quorum, VoterInfo
from yakt.raft.roles import Leader, ReplicaProgress


class Obstacle(Enum):
    """Why the voter set cannot be changed as requested."""

    NOT_LEADER = auto()
    NOTHING_COMMITTED = auto()
    """The leader has not committed a record of its epoch yet. This obstacle is temporary."""
    CHANGE_IN_PROGRESS = auto()
    """The last change is not committed yet."""
    VOTER_UNKNOWN = auto()
    """A voter has never connected to this leader, so the log cannot name its disk."""
    IS_VOTER = auto()
    """A node with this id is a voter, perhaps with another directory id."""
    IS_NO_VOTER = auto()
    NOT_CONNECTED = auto()
    """The node has not connected to the leader."""
    UNSUPPORTED = auto()
    """The node does not support the current kraft.version."""
    NOT_CAUGHT_UP = auto()
    """The node does not fetch, or does not have the whole log yet."""
    LAST_VOTER = auto()
    NO_MAJORITY = auto()
    """Too few of the remaining voters fetch from the leader: the change could never be committed."""


@attrs.frozen
class RollCall:
    """Replicas that return `read_round`, or a later one, in this epoch were alive after the roll call began."""

    epoch: Epoch
    read_round: int
    end_offsets: Mapping[NodeId, int]
    """The offset that each voter must acknowledge.

    If there are new records, it must advance, so that a voter whose disk hangs does not count.
    """
    deadline: Instant
    """After this time, the answers are too old to justify a change."""


def begin_roll_call(quorum: Quorum, now: Instant) -> RollCall:
    """The roll call that the leader's next read round makes. The caller starts that round with ReadRequested."""
    leader = quorum.role
    assert isinstance(leader, Leader)
    ends = {one: min(quorum.log.end_offset, progress.end_offset + 1) for one, progress in leader.followers.items()}
    timeouts = quorum.config.timeouts.stretched(quorum.distances.longest(now))  # The new voter may be the farthest.
    deadline = Instant(now + timeouts.check_quorum)
    return RollCall(quorum.epoch, leader.read_round + 1, ends, deadline)


def is_confirmed(quorum: Quorum, call: RollCall, voter: ReplicaKey, now: Instant) -> bool:
    """Whether enough disks have answered for `voter` to be added, or to be removed if its id is a voter's.

    Required are a majority of the new voter set, and the disk that is added.
    """
    leader = quorum.role
    if not isinstance(leader, Leader) or call.epoch != quorum.epoch or now >= call.deadline:
        return False
    answered = {
        one
        for one, progress in leader.followers.items()
        if progress.read_round >= call.read_round and progress.end_offset >= call.end_offsets.get(one, 0)
    }
    if voter.id not in quorum.voters.ids:
        if leader.observers.get(voter, ReplicaProgress()).read_round < call.read_round:
            return False
        answered.add(voter.id)
    after = {*quorum.voters.ids} ^ {voter.id}
    return len(after & {*answered, quorum.me.id}) > len(after) // 2


def obstacle_to_adding(quorum: Quorum, voter: ReplicaKey, now: Instant) -> Obstacle | None:
    """Why `voter` cannot be added now, or None."""
    leader = quorum.role
    if not isinstance(leader, Leader):
        return Obstacle.NOT_LEADER
    if (obstacle := _obstacle_to_any_change(quorum, leader)) is not None:
        return obstacle
    if voter.id in quorum.voters.ids:
        return Obstacle.IS_VOTER
    info = quorum.peer_info.get(voter)
    if info is None:
        return Obstacle.NOT_CONNECTED
    if not _supports(info, max(1, quorum.voters.kraft_version)):
        return Obstacle.UNSUPPORTED
    if _has_unknown_voter(quorum, except_for=None):
        return Obstacle.VOTER_UNKNOWN
    progress = None if voter.id in quorum.unreachable else leader.observers.get(voter)
    if progress is None or progress.last_caught_up < now - quorum.distances.timeouts_with(voter.id).check_quorum:
        return Obstacle.NOT_CAUGHT_UP
    return None


def obstacle_to_removing(quorum: Quorum, voter: ReplicaKey, now: Instant) -> Obstacle | None:
    """Why `voter` cannot be removed now, or None. NO_MAJORITY is only a warning."""
    leader = quorum.role
    if not isinstance(leader, Leader):
        return Obstacle.NOT_LEADER
    if (obstacle := _obstacle_to_any_change(quorum, leader)) is not None:
        return obstacle
    if not _is_named(quorum, voter):
        return Obstacle.IS_NO_VOTER
    if _has_unknown_voter(quorum, except_for=voter.id):
        return Obstacle.VOTER_UNKNOWN
    remaining = [one for one in quorum.voters.ids if one != voter.id]
    if not remaining:
        return Obstacle.LAST_VOTER
    oldest = now - quorum.timeouts.check_quorum
    fetching = {one for one, progress in leader.followers.items() if progress.last_fetch >= oldest}
    # Just after an election or an addition, a connected voter may not have fetched yet. The roll call waits for it.
    expected = {one for one, progress in leader.followers.items() if progress.voter_since >= oldest} & quorum.linked
    alive = ((fetching | expected) - quorum.unreachable) | {quorum.me.id}
    if len(alive.intersection(remaining)) <= len(remaining) // 2:
        return Obstacle.NO_MAJORITY
    return None


def _obstacle_to_any_change(quorum: Quorum, leader: Leader) -> Obstacle | None:
    if quorum.current_high_watermark(leader) is None:
        return Obstacle.NOTHING_COMMITTED
    if not voter_records.may_append(quorum, leader):
        return Obstacle.CHANGE_IN_PROGRESS
    return None


def _supports(info: VoterInfo, kraft_version: int) -> bool:
    lowest, highest = info.kraft_versions
    return lowest <= kraft_version <= highest


def _is_named(quorum: Quorum, voter: ReplicaKey) -> bool:
    """Whether this is a voter. One that has never connected has the directory id zero."""
    key = quorum.voters.key(voter.id)
    return voter.id in quorum.voters.ids and voter.directory_id == (ZERO_UUID if key is None else key.directory_id)


def _has_unknown_voter(quorum: Quorum, *, except_for: NodeId | None) -> bool:
    return any(quorum.voters.key(one) is None for one in quorum.voters.ids if one != except_for)


def find_newcomer(quorum: Quorum, node: NodeId) -> ReplicaKey | None:
    """The replica with this id that is no voter, and has connected to this node. None if there is none.

    If there are several, because its disk was replaced more than once, it is the one that has fetched last.
    """
    observers = quorum.role.observers if isinstance(quorum.role, Leader) else {}
    found = [one for one in quorum.peer_info if one.id == node and not quorum.voters.includes(one)]
    return max(
        reversed(found),
        key=lambda one: observers[one].last_fetch if one in observers else -math.inf,
        default=None,
    )


def forget_other_disks(leader: Leader, replica: ReplicaKey) -> None:
    """Forget the progress that a newly connected node made as an observer with another disk, which may be gone."""
    for other in [one for one in leader.observers if one.id == replica.id and one != replica]:
        del leader.observers[other]


def record_count(quorum: Quorum) -> int:
    """How many records the next change appends: at kraft.version 0, it raises the level too."""
    return 1 if quorum.voters.kraft_version else 2


def add(quorum: Quorum, effects: Effects, leader: Leader, voter: ReplicaKey, peer_address: str) -> None:
    """Append a VotersRecord with one more voter. There must be no obstacle."""
    assert voter.id not in quorum.voters.ids
    info = quorum.peer_info[voter]
    lowest, highest = info.kraft_versions
    endpoints = voter_records.named(quorum, info.endpoints)
    added = Voter(
        voter.id, voter.directory_id, endpoints, lowest, highest, peer_address=peer_address or info.peer_address
    )
    _append(quorum, effects, leader, (*voter_records.described_voters(quorum), added))
    leader.observers.pop(voter, None)


def remove(quorum: Quorum, effects: Effects, leader: Leader, voter: ReplicaKey) -> None:
    """Append a VotersRecord without this voter. There must be no obstacle but NO_MAJORITY."""
    assert _is_named(quorum, voter)
    remaining = tuple(one for one in voter_records.described_voters(quorum) if one.id != voter.id)
    assert remaining, "a voter set without voters"
    _append(quorum, effects, leader, remaining)


def _append(quorum: Quorum, effects: Effects, leader: Leader, voters: tuple[Voter, ...]) -> None:
    """Append the new set. At kraft.version 0 the configuration names the voters, and the same batch raises the level:
    the set still differs by one voter from the one before, which every node has."""
    assert voter_records.may_append(quorum, leader), "a voter set before the last one is committed"
    record = quorum.voters.record
    changed = Voters(voters) if record is None else replace(record, voters=voters)
    level = () if quorum.voters.kraft_version else (KRaftVersion(1),)
    voter_records.append_records(quorum, effects, leader, (*level, changed))
    # What an observer has acknowledged does not count: unlike a voter, it may fetch before its records are durable.
    leader.followers = {
        one: leader.followers.get(one) or ReplicaProgress(voter_since=effects.now) for one in quorum.voters.others
    }
    leader.fetched.intersection_update(quorum.voters.others)
    if leader.transfer is not None and leader.transfer.to not in leader.followers:
        leader.transfer = None
    if leader.open_read_round is not None:
        reads.confirm(quorum, effects, leader)  # If no other voter is left, no fetch would ever finish the read round.


def resign_if_removed(quorum: Quorum, effects: Effects) -> None:
    """Resign if this leader is no longer a voter, once that is committed."""
    if (
        not quorum.voters.includes_me
        and isinstance(quorum.role, Leader)
        and quorum.voters.record_offset < quorum.high_watermark
    ):
        transitions.become_resigned(quorum, effects)
