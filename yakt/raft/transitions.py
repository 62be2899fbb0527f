"""The allowed changes of role. Only this module assigns `quorum.role`, `election` and `epoch`.

    Unattached  -> Prospective               the election timer ends (voters)
    Prospective -> Candidate                 enough voters would vote for this node
    Prospective -> Follower or Unattached    pre-vote refused or withdrawn, or timer; Follower if a leader is known
    Candidate   -> Leader                    enough voters have voted for this node
    Candidate   -> Prospective               the election timer ends, or the election cannot be won any more
    Leader      -> Resigned                  shutdown, leadership transfer, check-quorum, no longer a voter
    Resigned    -> Unattached (epoch + 1)    the election timer ends
    Resigned    -> Prospective               at start, if there is only one voter
    Follower    -> Prospective               the fetch timer ends (voters); see also fast elections in `yakt.raft.vote`
    any but Leader -> Unattached (epoch + 1)              the epoch has a second leader; see `yakt.raft.quorum_epoch`
    Prospective, Candidate -> Follower or Unattached      this node turns out to be no voter
    Unattached, Prospective, Candidate -> Follower        the leader of the current epoch becomes known
    any         -> Follower or Unattached                 a higher epoch becomes known, with or without its leader

These are the states of KIP-595 and KIP-996 (Kafka's class QuorumState). `RaftCore` sends the requests of a new role at
the end of the step.
"""

from yakt.batch import ControlRecord, KRaftVersion, LeaderChange, RecordBatch
from yakt.ids import NEVER, Epoch, Instant, NodeId, ReplicaKey
from yakt.raft.distances import LONG_LINK_S
from yakt.raft.effects import Append, ChangeLeader, Effects, SaveElection
from yakt.raft.quorum import Contest, ElectionState, Quorum
from yakt.raft.roles import (
    Candidate,
    Follower,
    Leader,
    LeaderContact,
    Prospective,
    ReplicaProgress,
    Resigned,
    Role,
    Unattached,
)
from yakt.raft.trust.rules import is_repair
from yakt.raft.voters import BOOTSTRAP_OFFSET


def _enter(quorum: Quorum, effects: Effects, role: Role, election: ElectionState) -> None:
    """Change role and election state, and store the latter before anything else is sent.

    If this node was the leader, ChangeLeader comes first, so that its controller decides nothing more.
    """
    before = quorum.election
    assert election.epoch >= before.epoch, f"the epoch decreases from {before.epoch} to {election.epoch}"
    if election.epoch == before.epoch:
        assert before.leader_id in (None, election.leader_id), (
            f"the leader of epoch {before.epoch} is {before.leader_id}, not {election.leader_id}"
        )
        assert before.voted in (None, election.voted), f"a second vote in epoch {before.epoch}"
    was_leader = isinstance(quorum.role, Leader)
    leader_before = (quorum.leader_id, quorum.epoch)
    if election.epoch > before.epoch:
        quorum.pace.on_new_epoch()
        quorum.contest = Contest()
    quorum.role = role
    quorum.election, quorum.epoch = election, election.epoch
    leader = (quorum.leader_id, quorum.epoch)
    if was_leader:
        effects.add(ChangeLeader(*leader))
    if election != before:
        _save(effects, election)
    if not was_leader and leader != leader_before:
        effects.add(ChangeLeader(*leader))


def _save(effects: Effects, election: ElectionState) -> None:
    """Add a SaveElection. It replaces an earlier one of this step, unless a message was sent in between."""
    save = SaveElection(election.epoch, election.leader_id, election.voted)
    for index in range(len(effects.in_order) - 1, -1, -1):
        match effects.in_order[index]:
            case SaveElection():
                effects.in_order[index] = save
                return
            case ChangeLeader():
                pass
            case _:
                break
    effects.add(save)


def take_initial_role(quorum: Quorum, effects: Effects) -> None:
    """Take the role that follows from quorum-state and the log, as Kafka does in QuorumState.initialize."""
    found = quorum.election
    if found.epoch < quorum.log.last_epoch:
        become_unattached(quorum, effects, quorum.log.last_epoch)
    elif found.leader_id == quorum.me.id:
        # Unflushed records of this epoch may be lost, and other nodes may have them. To append again in the same epoch
        # could give one offset and epoch to two different records.
        _enter(quorum, effects, _resigned(quorum, effects, ()), found)
        # While a restored node was down, the same backup may have been restored again. The brokers would then be in
        # an epoch that has the same number, but another leader.
        if not is_repair(quorum.trust.lineage_id):
            quorum.led_epoch = found.epoch
    elif found.voted == quorum.me and found.leader_id is None and quorum.may_stand:
        _enter(quorum, effects, _candidate(quorum, effects), found)
    else:
        _enter(quorum, effects, _follower_or_unattached(quorum, effects, found.leader_id), found)


def become_unattached(quorum: Quorum, effects: Effects, epoch: Epoch) -> None:
    """Enter a higher epoch whose leader is unknown."""
    assert epoch > quorum.epoch
    _enter(quorum, effects, _unattached(quorum, effects), ElectionState(epoch))


def cast_vote(quorum: Quorum, effects: Effects, candidate: ReplicaKey) -> None:
    """Give this epoch's one vote to `candidate`, and restart the election timer."""
    assert isinstance(quorum.role, Unattached | Prospective)
    assert quorum.election.leader_id is None
    _enter(quorum, effects, _unattached(quorum, effects), ElectionState(quorum.epoch, None, candidate))


def become_prospective(quorum: Quorum, effects: Effects) -> None:
    """Start a pre-vote. Epoch, leader and vote stay as they are."""
    assert isinstance(quorum.role, Unattached | Follower | Candidate | Resigned)
    assert quorum.may_stand, "an observer stands for election"
    now = effects.now
    quorum.contest.has_stood = True
    _enter(
        quorum,
        effects,
        Prospective(deadline=quorum.election_deadline(now), request_at=now, granted={quorum.me.id}),
        quorum.election,
    )


def end_pre_vote(quorum: Quorum, effects: Effects, retry_at: Instant | None = None) -> None:
    """The pre-vote was refused, not answered, or withdrawn until `retry_at`: follow the leader again, or seek one."""
    assert isinstance(quorum.role, Prospective)
    role = _follower_or_unattached(quorum, effects, quorum.election.leader_id)
    if isinstance(role, Follower):
        role.leader_contact = LeaderContact.LOST

    if retry_at is not None:
        role.deadline = retry_at
    elif quorum.fast_election_round:
        quorum.fast_election_round += 1
        role.deadline = Instant(quorum.fast_election_deadline(effects.now) + _time_for_leader_to_answer(quorum))
    _enter(quorum, effects, role, quorum.election)


def _time_for_leader_to_answer(quorum: Quorum) -> float:
    """How much longer a fast election pauses, because it may be a false alarm.

    Only an answered fetch ends a false alarm, and each pre-vote abandons the fetch in flight. On a long link, the usual
    pauses are too short for the answer.
    """
    leader_id = quorum.election.leader_id
    if leader_id is None or leader_id not in quorum.linked or quorum.contest.has_leader_resigned:
        return 0.0
    if quorum.distances.to(leader_id) <= LONG_LINK_S:
        return 0.0
    return quorum.distances.timeouts_with(leader_id).request


def become_candidate(quorum: Quorum, effects: Effects) -> None:
    """Increase the epoch, and vote for this node in it. The vote is stored before any other is requested."""
    assert isinstance(quorum.role, Prospective)
    assert quorum.may_stand, "an observer stands for election"
    assert quorum.is_elected_by(quorum.role.granted), "an election without enough pre-votes"
    _enter(quorum, effects, _candidate(quorum, effects), ElectionState(Epoch(quorum.epoch + 1), None, quorum.me))


def become_leader(quorum: Quorum, effects: Effects) -> None:
    """Lead the epoch, which starts with a LeaderChange record at the end of the log (KIP-595)."""
    candidate = quorum.role
    assert isinstance(candidate, Candidate)
    assert quorum.is_elected_by(candidate.granted), "a leader without enough votes"
    assert quorum.election.voted == quorum.me
    assert quorum.log.last_epoch < quorum.epoch
    now = effects.now
    start = quorum.log.end_offset
    quorum.fast_election_round = 0
    leader = Leader(
        epoch_start_offset=start,
        followers={voter: ReplicaProgress(voter_since=now) for voter in quorum.voters.others},
        check_quorum_deadline=quorum.check_quorum_deadline(now),
        begin_at=now,
    )
    _enter(quorum, effects, leader, ElectionState(quorum.epoch, quorum.me.id, quorum.me))
    quorum.led_epoch = quorum.epoch
    quorum.trust.on_elected(effects)
    granting = tuple(sorted(candidate.granted.intersection(quorum.voters.ids)))
    records: tuple[ControlRecord, ...] = (
        LeaderChange(quorum.me.id, quorum.voters.ids, granting, lineage_id=quorum.trust.lineage_id, mark=quorum.mark),
    )
    if quorum.voters.record is not None and quorum.voters.record_offset == BOOTSTRAP_OFFSET:
        # The voter set is only in the 0-0 checkpoint of each node, so the first leader copies it into the log
        # (KIP-853).
        records += (KRaftVersion(quorum.voters.kraft_version), quorum.voters.record)
    crc, body = quorum.seal_control(records)
    batch = RecordBatch(start, quorum.epoch, len(records), crc, body, records)
    quorum.append(batch)
    effects.add(Append((batch,)))


def become_follower(quorum: Quorum, effects: Effects, epoch: Epoch, leader_id: NodeId) -> None:
    """Follow the leader of the current or of a higher epoch. If its address is unknown, stay unattached."""
    assert leader_id != quorum.me.id, "a node cannot follow itself"
    assert epoch > quorum.epoch or isinstance(quorum.role, Unattached | Prospective | Candidate)
    voted = quorum.election.voted if epoch == quorum.epoch else None
    quorum.fast_election_round = 0
    role = _follower_or_unattached(quorum, effects, leader_id)
    if isinstance(role, Follower):
        role.was_announced = True
    _enter(quorum, effects, role, ElectionState(epoch, leader_id, voted))
    quorum.trust.on_leader_named(leader_id, epoch)


def become_resigned(quorum: Quorum, effects: Effects, first: NodeId | None = None) -> None:
    """Stop leading, and ask `first` to stand for election before the other voters."""
    leader = quorum.role
    assert isinstance(leader, Leader)
    successors = sorted(quorum.rank_successors(leader), key=lambda voter: voter != first)
    _enter(quorum, effects, _resigned(quorum, effects, tuple(successors)), quorum.election)


def end_resignation(quorum: Quorum, effects: Effects) -> None:
    """No other voter was elected in time. Enter the next epoch, since this node must not lead the current one again."""
    assert isinstance(quorum.role, Resigned)
    become_unattached(quorum, effects, Epoch(quorum.epoch + 1))


def become_observer(quorum: Quorum, effects: Effects) -> None:
    """This node is no longer a voter: a leader resigns, an election is given up, no election timer runs."""
    role: Role = quorum.role
    if isinstance(role, Leader):
        become_resigned(quorum, effects)
    elif isinstance(role, Prospective | Candidate):
        _enter(quorum, effects, _follower_or_unattached(quorum, effects, quorum.election.leader_id), quorum.election)
    elif isinstance(role, Unattached):
        role.deadline = NEVER


def learn_leader(quorum: Quorum, effects: Effects, epoch: Epoch, leader_id: NodeId | None) -> bool:
    """Adopt a higher epoch, or the leader of the current one, from a message. Returns whether the role changed.

    A second leader of the current epoch is not believed: it is of another lineage, or a rollback has elected it.
    """
    if leader_id is not None and leader_id < 0:
        return False
    if epoch > quorum.epoch:
        if leader_id is None or leader_id == quorum.me.id:
            become_unattached(quorum, effects, epoch)
        else:
            become_follower(quorum, effects, epoch, leader_id)
        return True
    if epoch == quorum.epoch and quorum.election.leader_id is None and leader_id not in (None, quorum.me.id):
        assert leader_id is not None
        become_follower(quorum, effects, epoch, leader_id)
        return True
    return False


def _unattached(quorum: Quorum, effects: Effects) -> Unattached:
    now = effects.now
    return Unattached(deadline=quorum.election_deadline(now) if quorum.may_stand else NEVER, request_at=now)


def _follower_or_unattached(quorum: Quorum, effects: Effects, leader_id: NodeId | None) -> Follower | Unattached:
    """Follow the leader if it is known and can be reached."""
    if leader_id is None or leader_id not in quorum.reachable:
        return _unattached(quorum, effects)
    now = effects.now
    return Follower(leader_id, deadline=quorum.fetch_deadline(now, leader_id), request_at=now)


def _candidate(quorum: Quorum, effects: Effects) -> Candidate:
    now = effects.now
    return Candidate(deadline=quorum.election_deadline(now), request_at=now, granted={quorum.me.id})


def _resigned(quorum: Quorum, effects: Effects, successors: tuple[NodeId, ...]) -> Resigned:
    now = effects.now
    deadline = quorum.election_deadline(now)
    if successors:
        deadline = Instant(deadline + time_for_distant_successor(quorum, successors[0]))
    return Resigned(deadline=deadline, request_at=now, preferred_successors=successors)


def time_for_distant_successor(quorum: Quorum, successor: NodeId) -> float:
    """How much longer the other voters wait for a chosen successor because of long links.

    The resignation, the pre-vote and the request for votes take two round trips. A third allows for jitter.
    """
    round_trip = max(quorum.distances.to(successor), quorum.distances.to_majority)
    return 0.0 if round_trip <= LONG_LINK_S else 3 * min(round_trip, quorum.timeouts.election)
