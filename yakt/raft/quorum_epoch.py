"""BeginQuorumEpoch and EndQuorumEpoch (KIP-595): a leader announces that it leads, and that it has resigned."""

from collections.abc import Sequence

from yakt.ids import Epoch, Instant, NodeId
from yakt.raft import transitions
from yakt.raft.effects import Effects, Send
from yakt.raft.events import Source
from yakt.raft.messages import BeginQuorumEpochRequest, EndQuorumEpochRequest, Error, QuorumEpochResponse
from yakt.raft.quorum import EPOCH_MAX, Quorum
from yakt.raft.roles import Follower, Leader, LeaderContact, Prospective, Resigned, Unattached


def send_begin_requests(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Send BeginQuorumEpoch to each voter that has not fetched for half a fetch timeout."""
    for voter, progress in leader.followers.items():
        if effects.now - progress.last_fetch >= quorum.distances.timeouts_with(voter).fetch / 2:
            send_begin_request(quorum, effects, leader, voter)
    leader.begin_at = Instant(effects.now + quorum.config.fetch_timeout / 2)


def send_begin_request(quorum: Quorum, effects: Effects, leader: Leader, voter: NodeId) -> None:
    """Send BeginQuorumEpoch to one voter."""
    progress = leader.followers[voter]
    progress.begin_correlation = quorum.next_correlation()
    request = BeginQuorumEpochRequest(
        epoch=quorum.epoch, leader_id=quorum.me.id, voter=quorum.voters.key(voter), cluster_id=quorum.cluster_id
    )
    effects.add(Send(voter, request, progress.begin_correlation))


def send_end_requests(quorum: Quorum, effects: Effects, role: Resigned) -> None:
    """Send EndQuorumEpoch to each voter that has not acknowledged it."""
    for voter in quorum.voters.others:
        send_end_request(quorum, effects, role, voter)
    role.request_at = Instant(effects.now + quorum.config.election_retry)


def send_end_request(quorum: Quorum, effects: Effects, role: Resigned, voter: NodeId) -> None:
    """Send EndQuorumEpoch to one voter, unless it has acknowledged it."""
    if voter not in quorum.voters.others or voter in role.acknowledged:
        return
    correlation = role.correlations.get(voter)
    if correlation is None:
        correlation = role.correlations[voter] = quorum.next_correlation()
    request = EndQuorumEpochRequest(
        epoch=quorum.epoch,
        leader_id=quorum.me.id,
        preferred_successors=role.preferred_successors,
        cluster_id=quorum.cluster_id,
    )
    effects.add(Send(voter, request, correlation))


def _check(quorum: Quorum, source: Source, request: BeginQuorumEpochRequest | EndQuorumEpochRequest) -> Error:
    if request.cluster_id is not None and request.cluster_id != quorum.cluster_id:
        return Error.INCONSISTENT_CLUSTER_ID
    if not 0 <= request.epoch <= EPOCH_MAX or source != request.leader_id or request.leader_id == quorum.me.id:
        return Error.INVALID_REQUEST
    if request.epoch < quorum.epoch:
        return Error.FENCED_LEADER_EPOCH
    if _is_second_leader(quorum, request):
        return Error.INVALID_REQUEST
    if not quorum.voters.is_in_log and request.leader_id not in quorum.reachable:
        return Error.INVALID_REQUEST
    return Error.NONE


def _is_second_leader(quorum: Quorum, request: BeginQuorumEpochRequest | EndQuorumEpochRequest) -> bool:
    """Whether this node knows another leader of the request's epoch. That takes another lineage, or a rollback."""
    return request.epoch == quorum.epoch and quorum.election.leader_id not in (None, request.leader_id)


def _must_leave_epoch(quorum: Quorum, source: Source, request: BeginQuorumEpochRequest) -> bool:
    """Whether rolled-back disks have used this voter's epoch again, and so have left it without a leader.

    This node cannot follow a second leader of its epoch, and that leader's followers refuse its pre-votes. So it would
    wait until their next election, and nobody would learn that it may have committed records that they lack. In the
    next epoch, a fetch compares the logs. Entering an epoch breaks no promise, but it deposes the leader.
    """
    if not _is_second_leader(quorum, request) or quorum.has_leader or not quorum.is_voter:
        return False
    if source != request.leader_id or request.leader_id not in quorum.voters.others:
        return False
    if request.cluster_id not in (None, quorum.cluster_id) or request.voter not in (None, quorum.me):
        return False
    if not quorum.trust.shares_lineage(request.leader_id):
        return False  # Two lineages use the same epochs without any rollback, and must not disturb each other.
    return quorum.epoch + 1 < EPOCH_MAX  # The election needs one more epoch.


def _respond(quorum: Quorum, effects: Effects, source: Source, correlation: int, error: Error) -> None:
    response = QuorumEpochResponse(error=error, leader_id=quorum.leader_id, epoch=quorum.epoch)
    effects.add(Send(source, response, correlation))


def on_begin_request(
    quorum: Quorum, effects: Effects, source: Source, request: BeginQuorumEpochRequest, correlation: int
) -> None:
    """Follow the leader of the current or of a higher epoch."""
    if _must_leave_epoch(quorum, source, request):
        transitions.become_unattached(quorum, effects, Epoch(quorum.epoch + 1))  # The response tells the sender.

    error = _check(quorum, source, request)
    if error is Error.NONE and request.voter is not None and request.voter != quorum.me:
        error = Error.INVALID_VOTER_KEY
    if error is Error.NONE:
        changed = transitions.learn_leader(quorum, effects, request.epoch, request.leader_id)
        if not changed and isinstance(quorum.role, Prospective | Unattached):
            # This node knew the leader, but considered it lost.
            transitions.become_follower(quorum, effects, request.epoch, request.leader_id)
    _respond(quorum, effects, source, correlation, error)


def on_end_request(
    quorum: Quorum, effects: Effects, source: Source, request: EndQuorumEpochRequest, correlation: int
) -> None:
    """The leader resigns: start a fast election (see `yakt.raft.vote`), after a pause if others are preferred."""
    error = _check(quorum, source, request)
    if error is Error.NONE:
        transitions.learn_leader(quorum, effects, request.epoch, request.leader_id)
    _respond(quorum, effects, source, correlation, error)
    role = quorum.role
    if error is not Error.NONE or not isinstance(role, Follower) or not quorum.may_stand:
        return
    role.leader_contact, role.has_leader_resigned = LeaderContact.UNCONFIRMED, True
    quorum.fast_election_round = max(quorum.fast_election_round, 1)
    contest = quorum.contest
    contest.has_leader_resigned = True
    contest.successor = next(iter(request.preferred_successors), None)

    pause = successor_backoff(quorum.config.election_timeout, request.preferred_successors, quorum.me.id)
    if contest.successor is not None and contest.successor != quorum.me.id:
        pause += transitions.time_for_distant_successor(quorum, contest.successor)
    role.deadline = contest.not_before(Instant(effects.now + pause))


def successor_backoff(longest: float, preferred_successors: Sequence[NodeId], me: NodeId) -> float:
    """How many seconds `me` waits before it stands for election, by its position among the preferred successors.

    The first does not wait. Each of the others waits twice as long as the one before it, and the last one for about
    half of `longest`. A node that is not in the list waits for `longest`. These are the times of Kafka's
    KafkaRaftClient.endEpochElectionBackoff, which computes in milliseconds.
    """
    if me not in preferred_successors:
        return longest
    position = preferred_successors.index(me)
    if position == 0:
        return 0.0
    longest_ms = int(longest * 1000)
    return min(longest_ms, (longest_ms >> (len(preferred_successors) - 1)) << (position - 1)) / 1000


def on_response(
    quorum: Quorum, effects: Effects, source: Source, response: QuorumEpochResponse, correlation: int
) -> None:
    """A voter has received the request, or knows a higher epoch."""
    role = quorum.role
    if not isinstance(source, int):
        return
    if isinstance(role, Leader):
        progress = role.followers.get(source)
        if progress is None or progress.begin_correlation != correlation:
            return
        progress.begin_correlation = None
        transitions.learn_leader(quorum, effects, response.epoch, response.leader_id)
    elif isinstance(role, Resigned):
        if role.correlations.get(source) != correlation:
            return
        if not transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
            role.acknowledged.add(source)
