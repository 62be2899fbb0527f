"""Fetch (KIP-595): how records and the high watermark reach the followers, and how a diverging log is truncated.

A follower has one Fetch in flight. Its offset acknowledges all records below, so it never exceeds what is durable, and
the next Fetch waits until the records of the last response are flushed. A leader that has nothing new parks the Fetch
(see `yakt.raft.parked_fetches`).
"""

from collections.abc import Sequence

from yakt.batch import RecordBatch
from yakt.ids import Instant, NodeId, Offset
from yakt.raft import parked_fetches, reads, transitions
from yakt.raft.effects import Append, Effects, Send, Truncate
from yakt.raft.events import Source
from yakt.raft.log import Diverges, Mismatch
from yakt.raft.messages import Error, FetchRequest, FetchResponse, FetchSnapshotRequest, LogRange
from yakt.raft.quorum import Quorum
from yakt.raft.roles import (
    NEVER,
    Follower,
    InflightFetch,
    Leader,
    LeaderContact,
    ReplicaProgress,
    SnapshotDownload,
    Unattached,
)

# As follower


def send_request(quorum: Quorum, effects: Effects, role: Follower | Unattached) -> None:
    """Fetch from the leader, or from a random node while no leader is known.

    If records are being flushed, the next `Flushed` will send the request. If the flush takes longer than
    `request_timeout`, a request for what is durable so far keeps the leader from counting this voter as lost.
    """
    log = quorum.log
    if role.inflight is not None and isinstance(role, Follower):
        repeat_request(quorum, effects, role, role.inflight)
        return
    if log.flushed_end < log.end_offset and effects.now < role.request_at:
        return
    if isinstance(role, Follower) and role.leader_contact is not LeaderContact.SEARCHING:
        to: NodeId | None = role.leader_id
        max_wait_ms = quorum.config.fetch_max_wait_ms
    else:
        to = _random_node(quorum)
        max_wait_ms = 0
    if to is None:
        role.request_at = NEVER
        return
    end = log.durable_end
    request = FetchRequest(
        replica=quorum.me,
        epoch=quorum.epoch,
        fetch_offset=end.offset,
        last_fetched_epoch=end.epoch,
        max_wait_ms=max_wait_ms,
        max_bytes=quorum.config.fetch_bytes,
        high_watermark=quorum.high_watermark,
        read_round=role.read_round if isinstance(role, Follower) else 0,
        cluster_id=quorum.cluster_id,
    )
    correlation = quorum.next_correlation()
    role.inflight = InflightFetch(to, correlation, request)
    role.request_at = Instant(effects.now + quorum.config.request_timeout)
    effects.add(Send(to, request, correlation))


def repeat_request(quorum: Quorum, effects: Effects, role: Follower, inflight: InflightFetch) -> None:
    """Send the same request again, with the same correlation id: a late response to the first one still counts."""
    role.request_at = Instant(effects.now + quorum.config.request_timeout)
    effects.add(Send(inflight.to, inflight.request, inflight.correlation))


def _random_node(quorum: Quorum) -> NodeId | None:
    others = quorum.reachable
    return others[int(quorum.random() * len(others))] if others else None


def take_inflight(quorum: Quorum, source: Source, correlation: int) -> InflightFetch | None:
    """The request that this response answers, which is then no longer in flight. None: ignore the response."""
    role = quorum.role
    if not isinstance(role, (Follower, Unattached)):  # a union would be made anew for each response
        return None
    inflight = role.inflight
    if inflight is None or inflight.to != source or inflight.correlation != correlation:
        return None
    role.inflight = None
    return inflight


def _matches_log(quorum: Quorum, request: FetchRequest) -> bool:
    """Whether the log still ends where `request` said. Otherwise its response must not change the log.

    In particular, an old response that says "diverging" could truncate records that were committed since.
    """
    log = quorum.log
    return (
        request.epoch == quorum.epoch
        and request.fetch_offset == log.end_offset
        and request.last_fetched_epoch == log.last_epoch
    )


def on_response(quorum: Quorum, effects: Effects, source: Source, response: FetchResponse, correlation: int) -> None:
    """Append, truncate, or start to download a snapshot, as the leader says; then fetch again."""
    inflight = take_inflight(quorum, source, correlation)
    if inflight is None:
        return
    request = inflight.request
    role = quorum.role
    assert isinstance(role, (Follower, Unattached))
    if transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
        return
    if (
        response.error is not Error.NONE
        or response.epoch != quorum.epoch
        or not isinstance(role, Follower)
        or source != role.leader_id
        or not isinstance(request, FetchRequest)
    ):
        pause = quorum.config.retry_backoff if isinstance(role, Follower) else quorum.config.election_retry
        role.request_at = Instant(effects.now + pause)
        return
    confirm_leader(quorum, effects, role)
    if response.read_round > role.read_round:
        role.read_round = response.read_round
    if not _matches_log(quorum, request):
        role.request_at = Instant(effects.now + quorum.config.request_timeout)  # `Flushed` may send it earlier.
        return
    if response.diverging is not None:
        end_offset = quorum.log.find_truncation(response.diverging)
        assert end_offset >= quorum.high_watermark, (
            f"leader {source} truncates to {end_offset}, but all records below {quorum.high_watermark} are committed"
        )
        quorum.log.truncate(end_offset)
        quorum.voters.truncate(end_offset)
        effects.add(Truncate(end_offset))
    elif response.snapshot_id is not None:
        if response.snapshot_id.offset <= quorum.high_watermark or response.snapshot_id.epoch > quorum.epoch:
            # A leader that lacks what is committed here: this log is of another history, and waiting does not help.
            role.request_at = Instant(effects.now + quorum.config.request_timeout)
            return
        role.download = SnapshotDownload(response.snapshot_id)
        role.request_at = effects.now  # At the end of this step, the core sends the first FetchSnapshot.
        return
    else:
        role.is_log_prefix = True
        assert type(response.records) is not LogRange, "the response has no records, only their range"
        if response.records and not _append(quorum, effects, response.records):
            role.request_at = Instant(effects.now + quorum.config.retry_backoff)
            return
        if response.high_watermark is not None:
            quorum.learn_high_watermark(effects, response.high_watermark)
    role.request_at = Instant(effects.now + quorum.config.request_timeout)
    send_request(quorum, effects, role)


def confirm_leader(quorum: Quorum, effects: Effects, role: Follower) -> None:
    """A fetch has succeeded, so the leader is alive: restart the fetch timer."""
    role.deadline = quorum.fetch_deadline(effects.now)
    role.leader_contact = LeaderContact.CONFIRMED
    quorum.fast_election_round = 0


def _append(quorum: Quorum, effects: Effects, batches: Sequence[RecordBatch]) -> bool:
    """Append the batches up to the first that does not follow the log. Returns whether all were appended."""
    appended: list[RecordBatch] = []
    log = quorum.log
    for batch in batches:
        if batch.base_offset != log.end_offset or batch.count <= 0:
            break
        if not log.last_epoch <= batch.leader_epoch <= quorum.epoch:
            break
        quorum.append(batch)
        appended.append(batch)
    if appended:
        effects.add(Append(tuple(appended)))
    return len(appended) == len(batches)


# As leader


def check_request(
    quorum: Quorum, request: FetchRequest | FetchSnapshotRequest, source: Source, *, is_valid: bool
) -> Error:
    """The error for a request that this node cannot serve. The checks are in Kafka's order.

    `is_valid`: the fields that only this type of request has are valid.
    """
    if request.cluster_id is not None and request.cluster_id != quorum.cluster_id:
        return Error.INCONSISTENT_CLUSTER_ID
    replica = request.replica
    if not is_valid or (isinstance(source, int) and (replica is None or replica.id != source)):
        return Error.INVALID_REQUEST
    if request.epoch < quorum.epoch:
        return Error.FENCED_LEADER_EPOCH
    if request.epoch > quorum.epoch:
        return Error.UNKNOWN_LEADER_EPOCH
    if not isinstance(quorum.role, Leader):
        return Error.BROKER_NOT_AVAILABLE if quorum.is_shutting_down else Error.NOT_LEADER_OR_FOLLOWER
    return Error.NONE


def find_voter(
    quorum: Quorum, effects: Effects, leader: Leader, request: FetchRequest | FetchSnapshotRequest, source: Source
) -> ReplicaProgress | None:
    """The progress of the voter that sent `request`, which also counts for check-quorum. None for an observer.

    A node with a voter's id but another directory id is an observer, too.
    """
    replica = request.replica
    voters = quorum.voters
    if (
        isinstance(source, int)
        and replica is not None
        and (voters.includes(replica) or quorum.admit_voter(effects, replica))
    ):
        leader.fetched.add(source)
        if len(leader.fetched) + voters.includes_me >= voters.majority:
            leader.fetched.clear()
            leader.check_quorum_deadline = Instant(effects.now + quorum.config.check_quorum_timeout)
        return leader.followers.get(source)
    if replica is not None:
        progress = leader.observers.get(replica)
        if progress is None:
            if len(leader.observers) >= quorum.config.observers_max:
                _forget_observers(quorum, effects, leader)
            leader.observers[replica] = ReplicaProgress()
    return None


def _forget_observers(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Remove the observers whose session has ended, or, if there are none, the one that has been silent for longest."""
    oldest = effects.now - quorum.config.observer_session
    ended = [replica for replica, progress in leader.observers.items() if progress.last_fetch < oldest]
    ended = ended or [min(leader.observers, key=lambda replica: leader.observers[replica].last_fetch)]
    for replica in ended:
        del leader.observers[replica]


def _note_fetch_time(quorum: Quorum, effects: Effects, progress: ReplicaProgress, fetch_offset: Offset) -> None:
    """Update the times that Kafka's DescribeQuorum reports.

    A replica that now has all that was in the log at its previous fetch had caught up at that time.
    """
    now = effects.now
    log_end = quorum.log.end_offset
    if fetch_offset >= log_end:
        progress.last_caught_up = now
    elif fetch_offset >= progress.log_end_at_last_fetch >= 0:
        progress.last_caught_up = progress.last_fetch
    progress.last_fetch = now
    progress.log_end_at_last_fetch = log_end


def on_request(quorum: Quorum, effects: Effects, source: Source, request: FetchRequest, correlation: int) -> None:
    """Answer or park a fetch. From a voter, it also acknowledges records, which may commit them."""
    error = check_request(
        quorum,
        request,
        source,
        is_valid=request.max_wait_ms >= 0
        and request.fetch_offset >= 0
        and 0 <= request.last_fetched_epoch <= request.epoch,
    )
    leader = quorum.role
    if error is not Error.NONE or not isinstance(leader, Leader):
        effects.add(Send(source, parked_fetches.error_response(quorum, error), correlation))
        return
    voter = find_voter(quorum, effects, leader, request, source)
    mismatch = quorum.log.find_mismatch(request.fetch_offset, request.last_fetched_epoch)
    progress = leader.observers.get(request.replica) if voter is None and request.replica is not None else voter
    if mismatch is not None:
        if progress is not None:
            _note_fetch_time(quorum, effects, progress, Offset(-1))
        effects.add(Send(source, _mismatch_response(quorum, leader, mismatch), correlation))
        return
    if progress is not None:
        _note_fetch_time(quorum, effects, progress, request.fetch_offset)
        if progress.read_round < request.read_round <= leader.read_round:
            progress.read_round = request.read_round
    if voter is None:
        if progress is not None:
            progress.end_offset = request.fetch_offset
    else:
        if request.fetch_offset >= voter.end_offset:
            voter.end_offset = request.fetch_offset
            voter.fell_back = False
        else:
            voter.fell_back = True
        if voter.end_offset > quorum.high_watermark:
            advance_high_watermark(quorum, effects, leader)
        if leader.open_read_round is not None:
            reads.confirm(quorum, effects, leader)
    old = leader.parked.pop(source, None)
    if old is not None and old.correlation != correlation:
        effects.add(Send(source, parked_fetches.response_to(quorum, leader, old.request), old.correlation))
    parked_fetches.respond_or_park(quorum, effects, leader, source, request, correlation, is_voter=voter is not None)


def _mismatch_response(quorum: Quorum, leader: Leader, mismatch: Mismatch) -> FetchResponse:
    return FetchResponse(
        leader_id=quorum.me.id,
        epoch=quorum.epoch,
        high_watermark=quorum.current_high_watermark(leader),
        log_start_offset=quorum.log.start_offset,
        diverging=mismatch.point if isinstance(mismatch, Diverges) else None,
        snapshot_id=None if isinstance(mismatch, Diverges) else mismatch.snapshot_id,
        read_round=leader.read_round,
    )


def advance_high_watermark(quorum: Quorum, effects: Effects, leader: Leader) -> None:
    """Commit the records that a majority has, once these include one of the leader's own epoch.

    Records of earlier epochs are committed only together with it (Raft paper, 5.4.2 and Figure 8).
    """
    offset = quorum.majority_end_offset(leader)
    if offset <= quorum.high_watermark or offset <= leader.epoch_start_offset:
        return
    is_first = quorum.current_high_watermark(leader) is None
    quorum.raise_high_watermark(effects, offset)
    parked_fetches.on_high_watermark(quorum, effects, leader)
    if is_first:
        reads.start_round(quorum, effects, leader)
