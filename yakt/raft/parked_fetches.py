"""Fetches that the leader does not answer until it has something to send: at most one for each sender.

New records are sent to all of them at once. They receive the high watermark together with the next records, or a few
milliseconds later if there are none. So a commit usually needs one message to each voter, not two.

Only the fetches of nodes are parked here. Those of observers outside the cluster, which may be thousands, wait before
they reach the core (`yakt.node.observers`).
"""

from yakt.ids import NEVER, Instant, Offset
from yakt.raft.effects import Effects, Send
from yakt.raft.events import Source
from yakt.raft.messages import Error, FetchRequest, FetchResponse, LogRange
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Leader, ParkedFetch


def respond_or_park(
    quorum: Quorum,
    effects: Effects,
    leader: Leader,
    source: Source,
    request: FetchRequest,
    correlation: int,
    *,
    is_voter: bool,
) -> None:
    """Respond at once if there is something to send, or if the request does not want to wait. Otherwise park it."""
    if request.fetch_offset < quorum.log.end_offset or request.max_wait_ms == 0:
        effects.add(Send(source, response_to(quorum, leader, request), correlation))
        return
    known = quorum.current_high_watermark(leader)
    has_old_high_watermark = known is not None and request.high_watermark is not None and known > request.high_watermark
    if (
        is_voter
        and leader.open_read_round is not None
        and request.read_round < leader.read_round
        and source not in leader.spared
    ):
        effects.add(Send(source, response_to(quorum, leader, request), correlation))
    else:
        deadline = Instant(effects.now + min(request.max_wait_ms, quorum.config.fetch_max_wait_ms) / 1000)
        leader.parked[source] = ParkedFetch(correlation, request, deadline)
        if deadline < leader.parked_until:
            leader.parked_until = deadline
        if has_old_high_watermark:
            schedule_high_watermark(quorum, effects, leader)


def error_response(quorum: Quorum, error: Error) -> FetchResponse:
    """A response without records. It names the leader and the start of the log, as Kafka's error responses do."""
    return FetchResponse(
        error=error, leader_id=quorum.leader_id, epoch=quorum.epoch, log_start_offset=quorum.log.start_offset
    )


def response_to(quorum: Quorum, leader: Leader, request: FetchRequest) -> FetchResponse:
    """The records from the fetch offset on, if there are any, and the current high watermark and read round."""
    return _response_up_to(quorum, leader, request, quorum.log.end_offset)


def committed_response(quorum: Quorum, leader: Leader, request: FetchRequest) -> FetchResponse:
    """Like `response_to`, but with committed records only, so that an observer needs no second response to learn of
    their commit."""
    return _response_up_to(quorum, leader, request, quorum.current_high_watermark(leader) or Offset(0))


def _response_up_to(quorum: Quorum, leader: Leader, request: FetchRequest, end_offset: Offset) -> FetchResponse:
    records: LogRange | tuple[()] = ()
    if request.fetch_offset < end_offset:
        limit = quorum.config.response_bytes_max
        max_bytes = min(request.max_bytes, limit) if request.max_bytes > 0 else limit
        records = LogRange(request.fetch_offset, end_offset, max_bytes)
    return FetchResponse(
        leader_id=quorum.me.id,
        epoch=quorum.epoch,
        high_watermark=quorum.current_high_watermark(leader),
        log_start_offset=quorum.log.start_offset,
        records=records,
        read_round=leader.read_round,
    )


def release_all(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """There are new records: respond to all parked fetches."""
    if not leader.parked:
        return
    parked, leader.parked = leader.parked, {}
    leader.parked_until = leader.high_watermark_at = NEVER
    # Most fetches ask for the same records, and get the same response object.
    last: FetchRequest | None = None
    response: FetchResponse | None = None
    for source, fetch in parked.items():
        request = fetch.request
        if (
            response is None
            or last is None
            or (request.fetch_offset != last.fetch_offset or request.max_bytes != last.max_bytes)
        ):
            response = response_to(quorum, leader, request)
            last = request
        effects.add(Send(source, response, fetch.correlation))


def release(quorum: Quorum, effects: Effects, leader: Leader, sources: list[Source]) -> None:
    """Respond to the parked fetches of `sources`, even if there are no new records."""
    for source in sources:
        fetch = leader.parked.pop(source)
        effects.add(Send(source, response_to(quorum, leader, fetch.request), fetch.correlation))


def dismiss(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """This node no longer leads: respond to all parked fetches with an error that names the new leader, if known."""
    error = Error.BROKER_NOT_AVAILABLE if quorum.is_shutting_down else Error.NOT_LEADER_OR_FOLLOWER
    response = error_response(quorum, error)
    for source, fetch in leader.parked.items():
        effects.add(Send(source, response, fetch.correlation))
    leader.parked.clear()


def schedule_high_watermark(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """The high watermark has increased: send it soon, unless a response with records carries it first."""
    leader.high_watermark_at = min(leader.high_watermark_at, Instant(effects.now + quorum.config.high_watermark_delay))


def on_timer(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Send the high watermark to voters that have not received it, and respond to fetches that have waited enough."""
    now = effects.now
    if now >= leader.high_watermark_at:
        leader.high_watermark_at = NEVER
        known = quorum.current_high_watermark(leader)
        if known is not None:
            release(
                quorum,
                effects,
                leader,
                [source for source, fetch in leader.parked.items() if (fetch.request.high_watermark or 0) < known],
            )
    if now >= leader.parked_until:
        release(quorum, effects, leader, [source for source, fetch in leader.parked.items() if now >= fetch.deadline])
        leader.parked_until = min((fetch.deadline for fetch in leader.parked.values()), default=NEVER)
