"""Elections: the Vote request of KIP-595 and the pre-vote of KIP-996, both as sender and as receiver.

A voter whose timer ends first becomes Prospective and asks all voters whether they would vote for it. Only if a
majority would, it becomes Candidate: it increases the epoch, votes for itself, and asks for votes. So a voter that was
merely disconnected does not disturb a working leader.

**A new cluster** needs more than a majority, because nodes that have lost their disks look like one. The conditions
for electing a node without a log are in `yakt.raft.bootstrap`.

**Fast elections** are YAKt's own addition. A follower does not wait for its fetch timer if it knows that the leader is
gone: its connection to the leader has ended, or the leader has resigned (EndQuorumEpoch). From then on it grants
pre-votes, and becomes Prospective after a short random wait. If its pre-vote or its election fails, it tries again
after a random wait, whose maximum starts at `fast_election_backoff` and doubles with each attempt up to the election
timeout. This ends when the follower hears from a leader. A false alarm is harmless, because voters that still hear from
the leader refuse the pre-vote. On long links, `yakt.raft.precedence` decides which of several voters goes first.
"""

from yakt.ids import Instant, NodeId
from yakt.raft import precedence, transitions
from yakt.raft.effects import Effects, Send
from yakt.raft.events import Source
from yakt.raft.messages import Error, VoteRequest, VoteResponse
from yakt.raft.quorum import EPOCH_MAX, Quorum
from yakt.raft.roles import Candidate, Prospective, can_grant_pre_vote, can_grant_vote


def start_election(quorum: Quorum, effects: Effects) -> None:
    """Become Prospective. If this node is the only voter, it becomes the leader in the same step."""
    transitions.become_prospective(quorum, effects)
    if not quorum.voters.others:
        count_votes(quorum, effects)


def send_requests(quorum: Quorum, effects: Effects, role: Prospective | Candidate) -> None:
    """Ask all voters that have not answered in this election."""
    for voter in quorum.voters.others:
        _send_request(quorum, effects, role, voter)
    role.request_at = Instant(effects.now + quorum.config.election_retry)


def on_connected(quorum: Quorum, effects: Effects, role: Prospective | Candidate, peer: NodeId) -> None:
    """Ask a voter that could not be reached before."""
    if peer in quorum.voters.others:
        _send_request(quorum, effects, role, peer)


def _send_request(quorum: Quorum, effects: Effects, role: Prospective | Candidate, voter: NodeId) -> None:
    if voter in role.granted or voter in role.rejected:
        return
    if quorum.bootstrap.obstacle() is not None:
        return  # The election is futile by now, and its epoch must not reach a cluster that this node has just met.
    key = quorum.voters.key(voter)
    if key is None:
        return  # The voter has never connected. Its vote could come from a replaced disk, so it would not count.
    correlation = role.correlations.get(voter)
    if correlation is None:  # A repeated request keeps its number, so that a late response to the first one counts.
        correlation = role.correlations[voter] = quorum.next_correlation()
    # Only durable records count. After a crash, this node may ask for the same vote again, with a shorter log, and a
    # voter that has granted it once grants it again without comparing the logs.
    end = quorum.log.durable_end
    effects.add(
        Send(
            voter,
            VoteRequest(
                epoch=quorum.epoch,
                candidate=quorum.me,
                voter=key,
                last_epoch=end.epoch,
                log_end_offset=end.offset,
                pre_vote=role.pre_vote,
                cluster_id=quorum.cluster_id,
                majority_round_trip_ms=round(quorum.distances.to_majority * 1000),
            ),
            correlation,
        )
    )


def on_request(quorum: Quorum, effects: Effects, source: Source, request: VoteRequest, correlation: int) -> None:
    """Answer a candidate. A granted vote is durable before the response is sent."""
    error, granted = _decide(quorum, effects, source, request)
    effects.add(
        Send(
            source,
            VoteResponse(error=error, leader_id=quorum.leader_id, epoch=quorum.epoch, granted=granted),
            correlation,
        )
    )


def _decide(quorum: Quorum, effects: Effects, source: Source, request: VoteRequest) -> tuple[Error, bool]:
    """Check the request, then the epochs, then the logs (Raft paper, 5.4.1), and last an earlier vote (5.2)."""
    candidate = request.candidate
    if request.cluster_id is not None and request.cluster_id != quorum.cluster_id:
        return Error.INCONSISTENT_CLUSTER_ID, False
    if request.log_end_offset < 0 or request.last_epoch < 0 or not 0 <= request.epoch <= EPOCH_MAX:
        return Error.INVALID_REQUEST, False
    if request.last_epoch > request.epoch or (request.last_epoch == request.epoch and not request.pre_vote):
        return Error.INVALID_REQUEST, False
    if request.epoch < quorum.epoch:
        return Error.FENCED_LEADER_EPOCH, False
    if source != candidate.id or candidate.id == quorum.me.id:
        return Error.INVALID_REQUEST, False
    # A candidate that the configuration does not name was added since: it need not be in this voter set (KIP-853).
    is_configured = not quorum.voters.is_in_log and candidate.id in quorum.voters.ids
    if is_configured and not quorum.trust.admit_voter(effects, candidate, quorum.epoch):
        return Error.NONE, False  # The candidate's disk was replaced. An observer's epoch is not taken over.
    if request.epoch > quorum.epoch:
        transitions.become_unattached(quorum, effects, request.epoch)
    if request.voter is not None and request.voter != quorum.me:
        return Error.INVALID_VOTER_KEY, False
    if not quorum.trust.may_vote:
        return Error.NONE, False
    if quorum.log.end_offset == 0 and quorum.voters.ids == (quorum.me.id,):
        return Error.NONE, False  # This node is about to bootstrap a cluster alone, as its configuration says.
    if request.log_end_offset == 0 and quorum.bootstrap.obstacle() is not None:
        return Error.NONE, False  # The candidate may not know what this node knows about an earlier cluster.
    is_up_to_date = request.log_end >= quorum.log.end
    if request.pre_vote:
        if not can_grant_pre_vote(quorum.role):
            return Error.NONE, False
        if not is_up_to_date:
            precedence.on_shorter_rival(quorum, effects, candidate.id)
            return Error.NONE, False
        return Error.NONE, precedence.admits_rival(quorum, effects, request)
    if quorum.election.voted is not None:
        return Error.NONE, quorum.election.voted == candidate
    granted = is_up_to_date and can_grant_vote(quorum.role, quorum.election.voted, quorum.election.leader_id)
    if granted:
        transitions.cast_vote(quorum, effects, candidate)
    return Error.NONE, granted


def on_response(quorum: Quorum, effects: Effects, source: Source, response: VoteResponse, correlation: int) -> None:
    """Count the response, if it answers a request of the current election."""
    role = quorum.role
    if not isinstance(role, Prospective | Candidate) or not isinstance(source, int):
        return
    if role.correlations.get(source) != correlation:
        return
    if transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
        return
    if response.error is Error.NONE and response.granted and response.epoch == quorum.epoch:
        role.granted.add(source)
        role.rejected.discard(source)
    elif source in role.granted:
        return  # A repeated request may be answered twice. A vote once granted stays granted.
    elif response.error in (Error.NONE, Error.INVALID_VOTER_KEY):
        role.rejected.add(source)
        precedence.retry_if_rival_refused(quorum, effects)
    else:
        return  # The request will be repeated.
    count_votes(quorum, effects)


def count_votes(quorum: Quorum, effects: Effects) -> None:
    """Change the role if the election is decided. A single voter goes from Prospective to Leader here."""
    role = quorum.role
    if isinstance(role, Prospective):
        if quorum.is_elected_by(role.granted) and quorum.epoch < EPOCH_MAX:
            transitions.become_candidate(quorum, effects)
        elif _cannot_win(quorum, role):
            transitions.end_pre_vote(quorum, effects)

    role = quorum.role  # This node may just have become a candidate, with its own vote.
    if isinstance(role, Candidate):
        if quorum.is_elected_by(role.granted):
            transitions.become_leader(quorum, effects)
        elif _cannot_win(quorum, role):
            # Try again after a short random wait, instead of the rest of the election timeout.
            quorum.fast_election_round += 1
            role.deadline = min(role.deadline, quorum.fast_election_deadline(effects.now))


def _cannot_win(quorum: Quorum, role: Prospective | Candidate) -> bool:
    """Whether the votes granted, and those of the voters that may still answer, are too few."""
    lost = role.rejected | (quorum.unreachable - role.granted)
    possible = set(quorum.voters.ids) - lost
    return not quorum.has_majority(possible) or quorum.bootstrap.obstacle(possible) is not None


def on_timer(quorum: Quorum, effects: Effects, role: Prospective | Candidate) -> None:
    """Give the election up at its deadline; before that, repeat the requests that were not answered."""
    if effects.now >= role.deadline:
        if isinstance(role, Prospective):
            transitions.end_pre_vote(quorum, effects)
        else:
            start_election(quorum, effects)
    elif effects.now >= role.request_at:
        send_requests(quorum, effects, role)
