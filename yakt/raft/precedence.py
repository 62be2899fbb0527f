"""Which voter goes first when several want to lead. These rules are YAKt's own, and are part of the pre-vote.

Raft avoids split votes by random waits, which must be much longer than a round trip. The waits of a fast election are
not. On a long link, all followers stand before they hear of one another, grant each other's pre-votes, and then each
votes for itself. Longer waits would slow down every failover, so the voters agree on an order instead:

- A voter **stands back** after it has granted a pre-vote: it does not stand until the rival has had time to ask for its
  vote. If it is standing already, the one with the shorter log, or else with the higher id, withdraws.
- A voter takes a **head start** over a rival that has the same log, but is farther from the majority: it refuses the
  pre-vote, and stands itself. Otherwise every later write would cross the long link.
- The **successor** that a resigning leader has chosen goes before both rules.

The preferred voter may be unable to win, for example because it can send but not receive. So in each epoch, a voter
takes only one head start, and stands back only once before it and once after it. If it only waited then, it also
withdraws once. Then the election is Raft's again.
"""

from yakt.ids import Instant, NodeId
from yakt.raft import transitions
from yakt.raft.effects import Effects
from yakt.raft.messages import VoteRequest
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Candidate, Follower, LeaderContact, Prospective, Unattached

CROSSING_S = 0.002
"""If all round trips are shorter, the random waits keep the voters apart, and these rules do not apply."""
STORING_VOTE_S = 0.05
"""The time that a rival with a fast disk is given to store its own vote."""


def admits_rival(quorum: Quorum, effects: Effects, request: VoteRequest) -> bool:
    """Return whether to grant a pre-vote that Raft would grant, and move this node's own candidacy accordingly."""
    if not _competes(quorum):
        return True
    rival = request.candidate.id
    if _takes_head_start(quorum, effects.now, request):
        _stand_now(quorum, effects, rival)
        return False

    if quorum.contest.has_stood and not _goes_first(quorum, request):
        # The rival withdraws when it gets this node's request, even one of a pre-vote that has ended meanwhile. If
        # this node stood back too, nobody would stand.
        _stand_now(quorum, effects, rival)
    else:
        _stand_back(quorum, effects)
    return True


def on_shorter_rival(quorum: Quorum, effects: Effects, rival: NodeId) -> None:
    """Stand in place of a rival whose log is too short."""
    if _competes(quorum):
        _stand_now(quorum, effects, rival)


def retry_if_rival_refused(quorum: Quorum, effects: Effects) -> None:
    """Start the pre-vote anew if a voter that has refused it is standing itself.

    A distant voter notices the loss of the leader later, and refuses until then. Its own request shows that it would
    grant the next pre-vote. The refusal and that request use different connections, so either may arrive first.
    """
    role = quorum.role
    if isinstance(role, Prospective) and role.rivals & role.rejected:
        transitions.end_pre_vote(quorum, effects, retry_at=quorum.contest.not_before(effects.now))


def _competes(quorum: Quorum) -> bool:
    could_lead = quorum.may_stand and not quorum.is_shutting_down and not quorum.lacks_room
    return could_lead and quorum.distances.to_farthest_voter >= CROSSING_S


def _takes_head_start(quorum: Quorum, now: Instant, request: VoteRequest) -> bool:
    contest = quorum.contest
    rival = request.candidate.id
    if request.log_end > quorum.log.end:
        return False  # The rival would not vote for this node.
    if rival == contest.successor or not _seeks_leader(quorum):
        return False
    if not quorum.distances.is_nearer_than(rival, request.majority_round_trip_ms / 1000):
        return False

    # The rival repeats its request, so the head start is a span of time, and not a single refusal.
    if contest.head_start_until is None:
        contest.head_start_until = Instant(now + _time_for_pre_vote(quorum))
        # All near voters stand now, so their pre-votes will cross. This one may have used up its withdrawal while the
        # distant voters still heard the leader, and nobody could win.
        if contest.not_before(now) == now:
            contest.stands_back_until = None
    return now < contest.head_start_until


def _seeks_leader(quorum: Quorum) -> bool:
    """Whether this node knows of no leader or candidate that it would disturb by standing."""
    match quorum.role:
        case Prospective():
            return True
        case Follower(leader_contact=contact):
            return contact is LeaderContact.LOST or quorum.fast_election_round > 0
        case Unattached():
            return quorum.election.voted is None and quorum.election.leader_id is None
        case _:
            return False


def _stand_now(quorum: Quorum, effects: Effects, rival: NodeId) -> None:
    """Make sure that the rival is asked for its pre-vote, unless this node is standing back for a third one."""
    match quorum.role:
        case Prospective() as role:
            role.rivals.add(rival)
            retry_if_rival_refused(quorum, effects)
        case Follower() | Unattached() as role if _seeks_leader(quorum):
            role.deadline = min(role.deadline, quorum.contest.not_before(effects.now))
        case _:
            pass


def _stand_back(quorum: Quorum, effects: Effects) -> None:
    contest = quorum.contest

    # An earlier wait may have been in vain, because the rival had given up before the grant arrived. The two pre-votes
    # can then still cross, and would both succeed.
    is_first_withdrawal = isinstance(quorum.role, Prospective) and not contest.has_withdrawn
    may_stand_back = contest.stands_back_until is None or is_first_withdrawal
    if not may_stand_back or contest.successor == quorum.me.id:
        return
    until = Instant(effects.now + _time_for_pre_vote(quorum))

    match quorum.role:
        case Prospective():
            contest.has_withdrawn = True
            contest.stands_back_until = until
            transitions.end_pre_vote(quorum, effects, retry_at=until)
        case Follower() | Unattached() | Candidate() as role if role.deadline < until:
            contest.stands_back_until = until
            role.deadline = until
        case _:
            pass  # This node would not have stood so soon anyway.


def _goes_first(quorum: Quorum, request: VoteRequest) -> bool:
    """Whether the rival, whose log is at least as long, continues when the two pre-votes have crossed."""
    rival = request.candidate.id
    return rival == quorum.contest.successor or request.log_end > quorum.log.end or rival < quorum.me.id


def _time_for_pre_vote(quorum: Quorum) -> float:
    """How long any voter may need from asking for pre-votes to asking for votes.

    No two voters are farther apart than twice the distance from this node to the farthest one.
    """
    round_trip = min(quorum.distances.to_farthest_voter, quorum.timeouts.election)
    return 2 * round_trip + STORING_VOTE_S + quorum.pace.slack
