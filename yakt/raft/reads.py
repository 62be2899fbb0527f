"""Linearizable reads: before they are served, a majority must confirm that the leader still leads. There are no leases.

This is the ReadIndex of Ongaro's Raft dissertation (6.4), with Fetch in place of heartbeats:

- A **read round** is a number that the leader sends in its Fetch responses. A voter returns it in its next Fetch. Once
  a majority has returned the number, the leader still led when the round began. So all that was committed by then lies
  below its high watermark, and any node that has applied all records below that offset may serve the reads that waited
  when the round began. Reads that arrive during a round wait for the next one.
- When rounds follow each other closely, they go only to the voters that were fastest, and the others are **spared**.
  That ends after `RaftConfig.spare_time`, so a voter that hangs delays a read by no more than this.
- A follower sends ReadIndex to have its own reads confirmed. It is answered with the high watermark after a whole
  round.
- A **ticket** is a number that the driver gives to the reads that it received together. Tickets only increase, so the
  confirmation of one confirms all before it. Reads with tickets in (`ReadTickets.confirmed`, `ReadTickets.asked`] wait.
"""

from yakt.ids import NEVER, Instant
from yakt.raft import parked_fetches, transitions
from yakt.raft.effects import ConfirmReads, Effects, Send
from yakt.raft.events import Source
from yakt.raft.messages import Error, ReadIndexRequest, ReadIndexResponse
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Follower, InflightReadIndex, Leader, ReadRound


def on_read_requested(quorum: Quorum, effects: Effects, ticket: int) -> None:
    """Reads up to `ticket` need a confirmation. Without a leader, they wait until there is one."""
    assert ticket > quorum.reads.asked, f"ticket {ticket} after {quorum.reads.asked}"
    quorum.reads.asked = ticket
    match quorum.role:
        case Leader() as leader:
            start_round(quorum, effects, leader)
        case Follower(read_index=None) as follower:
            send_read_index(quorum, effects, follower)
        case _:
            pass


def start_round(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Start a round if reads wait and no round is open."""
    if leader.open_read_round is not None or not (quorum.reads.is_waiting or leader.next_read_indexes):
        return
    if quorum.high_watermark <= leader.epoch_start_offset:
        return  # More records may be committed than this leader knows of (Raft paper, section 8).
    leader.read_round += 1
    leader.open_read_round = ReadRound(quorum.reads.asked, leader.next_read_indexes)
    leader.next_read_indexes = {}
    send_round(quorum, effects, leader)
    if not quorum.needs_others:
        confirm(quorum, effects, leader)


def send_round(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Send the open round to the voters that wait in a fetch, do not have it, and are not spared (any more)."""
    if effects.now >= leader.spared_until:
        leader.spared, leader.spared_until = (), NEVER
    waiting: list[Source] = [
        source
        for source, fetch in leader.parked.items()
        if source in leader.followers and source not in leader.spared and fetch.request.read_round < leader.read_round
    ]
    parked_fetches.release(quorum, effects, leader, waiting)


def confirm(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Finish the open round if a majority has returned its number, and start the next one."""
    finished = leader.open_read_round
    assert finished is not None
    returned = {voter for voter, progress in leader.followers.items() if progress.read_round >= leader.read_round}
    if not quorum.has_majority({*returned, quorum.me.id}):
        return
    leader.open_read_round = None
    if not leader.spared:
        leader.spared = leader.followers.keys() - returned
        leader.spared_until = Instant(effects.now + quorum.config.spare_time)
    if finished.ticket > quorum.reads.confirmed:
        quorum.reads.confirmed = finished.ticket
        effects.add(ConfirmReads(finished.ticket, quorum.high_watermark))
    for follower, correlation in finished.read_indexes.items():
        response = ReadIndexResponse(leader_id=quorum.me.id, epoch=quorum.epoch, offset=quorum.high_watermark)
        effects.add(Send(follower, response, correlation))
    start_round(quorum, effects, leader)


def on_request(quorum: Quorum, effects: Effects, source: Source, request: ReadIndexRequest, correlation: int) -> None:
    """A follower's reads need a confirmation: the next round to start will answer the request."""
    leader = quorum.role
    error = Error.NONE
    if not isinstance(source, int):
        error = Error.INVALID_REQUEST
    elif request.epoch != quorum.epoch:
        error = Error.FENCED_LEADER_EPOCH if request.epoch < quorum.epoch else Error.UNKNOWN_LEADER_EPOCH
    elif not isinstance(leader, Leader):
        error = Error.NOT_LEADER_OR_FOLLOWER
    if error is not Error.NONE:
        response = ReadIndexResponse(error=error, leader_id=quorum.leader_id, epoch=quorum.epoch)
        effects.add(Send(source, response, correlation))
        return
    assert isinstance(leader, Leader)
    assert isinstance(source, int)
    leader.next_read_indexes[source] = correlation  # A follower has one request at a time: this replaces a lost one.
    start_round(quorum, effects, leader)


def send_read_index(quorum: Quorum, effects: Effects, role: Follower) -> None:
    """Ask the leader to confirm all reads that wait; repeat the last request if it was not answered."""
    if not quorum.reads.is_waiting:
        role.read_index_at = NEVER
        return
    if role.read_index is None:
        role.read_index = InflightReadIndex(quorum.next_correlation(), quorum.reads.asked)
    role.read_index_at = Instant(effects.now + quorum.distances.timeouts_with(role.leader_id).request)
    effects.add(Send(role.leader_id, ReadIndexRequest(epoch=quorum.epoch), role.read_index.correlation))


def on_response(
    quorum: Quorum, effects: Effects, source: Source, response: ReadIndexResponse, correlation: int
) -> None:
    """The leader has confirmed the reads that waited when the request was sent, or has refused."""
    role = quorum.role
    if not isinstance(role, Follower) or role.read_index is None or source != role.leader_id:
        return
    request = role.read_index
    if request.correlation != correlation:
        return
    role.read_index = None
    if transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
        return
    # Until the leader has compared the logs, the records that this node has applied may be of another lineage. If it
    # has no log yet, it may still join another lineage.
    is_unchecked = not quorum.log.end_offset or (not role.is_log_prefix and quorum.high_watermark > 0)
    if response.error is not Error.NONE or response.epoch != quorum.epoch or is_unchecked:
        role.read_index_at = Instant(effects.now + quorum.config.retry_backoff)
        return
    if role.is_log_prefix:
        quorum.learn_high_watermark(effects, response.offset)
    quorum.reads.confirmed = request.ticket
    effects.add(ConfirmReads(request.ticket, response.offset))
    send_read_index(quorum, effects, role)


def dismiss(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """This node no longer leads: refuse the followers' requests. Its own reads wait for the next leader."""
    response = ReadIndexResponse(error=Error.NOT_LEADER_OR_FOLLOWER, leader_id=quorum.leader_id, epoch=quorum.epoch)
    in_round = {} if leader.open_read_round is None else leader.open_read_round.read_indexes
    for read_indexes in (in_round, leader.next_read_indexes):
        for follower, correlation in read_indexes.items():
            effects.add(Send(follower, response, correlation))
