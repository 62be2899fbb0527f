"""Fetch (KIP-595): how records and the high watermark reach the followers, and how a diverging log is truncated.

A follower has one Fetch in flight. Its offset acknowledges all records below, so it never exceeds what is durable, and
the next Fetch waits until the records of the last response are flushed. A leader that has nothing new parks the Fetch
(see `yakt.raft.parked_fetches`).

Over a slow link, or with a slow disk, that can take longer than either side waits for the other. Then the bytes that
arrive show the follower that the leader is alive, and it sends requests that only show the same to the leader
(`FetcherState`). It also asks for less at a time.
"""

from collections.abc import Sequence
from typing import TypeVar

from msgspec.structs import replace

from yakt.batch import LeaderChange, RecordBatch, Voters
from yakt.ids import NEVER, Epoch, Instant, NodeId, Offset, OffsetAndEpoch, ReplicaKey
from yakt.raft import parked_fetches, reads, transitions
from yakt.raft.effects import Append, Disconnect, Effects, Send, Truncate
from yakt.raft.events import ObserverId, Source
from yakt.raft.log import Diverges, Mismatch, NeedsSnapshot
from yakt.raft.messages import (
    Error,
    FetcherState,
    FetchRequest,
    FetchResponse,
    FetchSnapshotRequest,
    FetchSnapshotResponse,
    LogRange,
)
from yakt.raft.quorum import EPOCH_MAX, Contest, Quorum
from yakt.raft.roles import (
    Follower,
    InflightFetch,
    Leader,
    LeaderContact,
    ReplicaProgress,
    SnapshotDownload,
    Unattached,
)
from yakt.raft.trust.rules import SIDELINED, Sender

READY = FetcherState.READY  # An Enum's members are slow to look up.
_OUTSIDE = ObserverId(0)
_Refusal = TypeVar("_Refusal", FetchResponse, FetchSnapshotResponse)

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
    request = _request(quorum, role, max_wait_ms, _state(quorum, effects.now, to))
    correlation = quorum.next_correlation()
    if isinstance(role, Follower):
        role.is_receiving = False
    role.inflight = InflightFetch(to, correlation, request)
    role.request_at = Instant(effects.now + quorum.distances.timeouts_with(to).request)
    effects.add(Send(to, request, correlation))


def _request(quorum: Quorum, role: Follower | Unattached, max_wait_ms: int, state: FetcherState) -> FetchRequest:
    end, voters = quorum.log.durable_end, quorum.voters
    return FetchRequest(
        replica=quorum.me,
        epoch=quorum.epoch,
        fetch_offset=end.offset,
        last_fetched_epoch=end.epoch,
        max_wait_ms=max_wait_ms,
        max_bytes=quorum.fetch_bytes,
        high_watermark=quorum.high_watermark,
        read_round=role.read_round if isinstance(role, Follower) else 0,
        cluster_id=quorum.cluster_id,
        state=state,
        unlinked=quorum.unlinked,
        lacks_room=quorum.lacks_room,
        is_displaced=quorum.is_displaced,
        mark=quorum.log.marks.get(end.epoch, 0),
        abstains=voters.includes_me and not quorum.trust.may_vote,
    )


def _state(quorum: Quorum, now: Instant, to: NodeId) -> FetcherState:
    if quorum.trust.distrusted and quorum.trust.distrusted.get(to) is Sender.LACKS_COMMITTED:
        return FetcherState.REFUSING
    if quorum.pace.sync_since != NEVER and quorum.disk_hangs(now):
        return FetcherState.DISK_HANGS
    return READY if quorum.log.flushed_end == quorum.log.end_offset else FetcherState.SYNCING


def repeat_request(quorum: Quorum, effects: Effects, role: Follower, inflight: InflightFetch) -> None:
    """Send the same request again, with the same correlation id: a late response to the first one still counts.

    If the response has begun to arrive, the leader must not queue it a second time.
    """
    if role.is_receiving:
        # A keep-alive awaits no response, so its interval does not depend on the round trip.
        role.request_at = Instant(effects.now + quorum.config.request_timeout)
        quorum.fetch_bytes = min(quorum.fetch_bytes, max(quorum.fetch_bytes // 2, quorum.config.fetch_bytes_min))
        effects.add(Send(inflight.to, _request(quorum, role, 0, FetcherState.RECEIVING), 0))
    else:
        role.request_at = Instant(effects.now + quorum.distances.timeouts_with(inflight.to).request)
        effects.add(Send(inflight.to, inflight.request, inflight.correlation))


def on_bytes_arrived(quorum: Quorum, effects: Effects, source: NodeId) -> None:
    """A response is arriving, so its sender is alive."""
    role = quorum.role
    if isinstance(role, Follower) and role.leader_id == source and role.inflight is not None:
        role.is_receiving = True
        # Pings wait behind large responses, so the leader may not know that the link is slow. Keep-alives are due soon.
        role.request_at = min(role.request_at, Instant(effects.now + quorum.config.request_timeout))
        confirm_leader(quorum, effects, role)


def _random_node(quorum: Quorum) -> NodeId | None:
    others = quorum.reachable
    return others[int(quorum.random() * len(others))] if others else None


def take_inflight(quorum: Quorum, source: Source, correlation: int) -> InflightFetch | None:
    """The request that this response answers, which is then no longer in flight. None: ignore the response."""
    role = quorum.role
    if not isinstance(role, (Follower, Unattached)):  # A union type would be rebuilt for each response.
        return None
    inflight = role.inflight
    if inflight is None or inflight.to != source or inflight.correlation != correlation:
        return None
    role.inflight = None
    if quorum.fetch_bytes < quorum.config.fetch_bytes:
        # Grow again: each `request_timeout` that a response took has halved the size.
        quorum.fetch_bytes = min(quorum.fetch_bytes * 5 // 4, quorum.config.fetch_bytes)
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

    # Even an error can name a later epoch or the leader. The new role then sends its own request.
    if transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
        return

    # Only a successful response of the current leader may change the log. After any other, pause and ask again.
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

    # The leader is alive. The next request returns its read round, which confirms its reads.
    confirm_leader(quorum, effects, role)
    if response.read_round > role.read_round:
        role.read_round = response.read_round

    # The response has nothing for the log if the request was only a keep-alive, or the log has changed since.
    if request.state is not READY or not _matches_log(quorum, request):
        role.request_at = Instant(effects.now + quorum.config.request_timeout)  # `Flushed` may send it earlier.
        return

    if response.diverging is not None:
        if not _truncate(quorum, effects, role, response.diverging):
            return
    elif response.snapshot_id is not None:
        _begin_download(quorum, effects, role, response.snapshot_id)
        return
    else:
        # The leader has found no mismatch. Only now does its high watermark apply to this node's records.
        role.is_log_prefix = True
        assert type(response.records) is not LogRange, "the response has no records, only their range"
        if response.records and not _append(quorum, effects, role, response.records):
            role.request_at = Instant(effects.now + quorum.config.retry_backoff)
            return
        if response.high_watermark is not None:
            quorum.learn_high_watermark(effects, response.high_watermark)

    # This fetches at once, unless new records must be flushed first.
    role.request_at = Instant(effects.now + quorum.config.request_timeout)
    send_request(quorum, effects, role)


def _truncate(quorum: Quorum, effects: Effects, role: Follower, point: OffsetAndEpoch) -> bool:
    """Remove the records that the leader does not have. Returns whether any were removed.

    A correct leader has all committed records, and all of its own epoch.
    """
    log = quorum.log
    end_offset = log.find_truncation(point)
    if end_offset < quorum.high_watermark or log.last_epoch == quorum.epoch:
        _refuse(quorum, effects, role, end_offset)
        return False
    if end_offset >= log.end_offset and point.epoch < log.last_epoch:  # The leader lacks the epoch of the snapshot.
        _refuse(quorum, effects, role, end_offset)
        return False
    if end_offset >= log.end_offset:
        role.request_at = Instant(effects.now + quorum.config.retry_backoff)
        return False
    log.truncate(end_offset)
    quorum.voters.truncate(end_offset)
    effects.add(Truncate(end_offset))
    return True


def _begin_download(quorum: Quorum, effects: Effects, role: Follower, snapshot_id: OffsetAndEpoch) -> None:
    """Accept the snapshot that the leader offers, unless it must be refused or has to wait."""
    # A correct leader can continue this node's committed records, and needs no snapshot that ends among them.
    if snapshot_id.offset <= quorum.high_watermark:
        _refuse(quorum, effects, role, snapshot_id.offset)
        return

    # Go on fetching: the leader may offer a better snapshot later.
    has_possible_epoch = 0 <= snapshot_id.epoch <= quorum.epoch
    if not has_possible_epoch or _was_damaged_lately(quorum, effects.now, snapshot_id):
        role.request_at = Instant(effects.now + quorum.config.request_timeout)
        return

    # Epochs never decrease along a log, so a snapshot has no record of a later epoch than its own.
    if snapshot_id.epoch < quorum.log.epoch_before(quorum.high_watermark):
        _refuse(quorum, effects, role, quorum.log.end_of_epoch(snapshot_id.epoch).offset)
        return

    # A node that starts with a snapshot takes its lineage from the leader's hello, so it needs one that names it.
    if quorum.trust.must_meet_again(role.leader_id):
        effects.add(Disconnect(role.leader_id))
        role.request_at = Instant(effects.now + quorum.config.request_timeout)
        return

    # A download is resumed only in the same epoch, because another leader's file may have other bytes.
    last = quorum.last_download
    if last is None or (last.snapshot_id, last.epoch) != (snapshot_id, quorum.epoch):
        quorum.last_download = SnapshotDownload(snapshot_id, quorum.epoch)
    role.download = quorum.last_download
    role.request_at = effects.now  # The first FetchSnapshot is due at once.


def _was_damaged_lately(quorum: Quorum, now: Instant, snapshot_id: OffsetAndEpoch) -> bool:
    """Whether this leader's copy of the snapshot was corrupt, and it is too early to download it again."""
    damaged = quorum.damaged_download
    if damaged is None or now >= damaged.retry_at:
        return False
    return damaged.snapshot_id == snapshot_id and damaged.epoch == quorum.epoch


def _refuse(quorum: Quorum, effects: Effects, role: Follower, offset: Offset) -> None:
    """Refuse to truncate the log, and tell the leader. The fetch timer will expire, and another node may be elected."""
    quorum.trust.refuse(effects, role.leader_id, quorum.epoch, Offset(max(0, offset)))
    role.leader_contact, role.is_log_prefix = LeaderContact.LOST, False
    role.request_at = Instant(effects.now + quorum.config.retry_backoff)


def confirm_leader(quorum: Quorum, effects: Effects, role: Follower) -> None:
    """A fetch has succeeded, so the leader is alive: restart the fetch timer."""
    if role.has_leader_resigned:
        return
    role.deadline = quorum.fetch_deadline(effects.now, role.leader_id)
    if role.leader_contact is not LeaderContact.CONFIRMED:
        role.leader_contact = LeaderContact.CONFIRMED
        quorum.contest = Contest()
    quorum.fast_election_round = 0


def _append(quorum: Quorum, effects: Effects, role: Follower, batches: Sequence[RecordBatch]) -> bool:
    """Append the batches up to the first that does not follow the log. Returns whether all were appended."""
    appended: list[RecordBatch] = []
    log = quorum.log
    for batch in batches:
        if batch.base_offset != log.end_offset or batch.count <= 0:
            break
        if not log.last_epoch <= batch.leader_epoch <= quorum.epoch:
            break
        if (batch.control or batch.leader_epoch != log.last_epoch) and not _is_well_formed(quorum, batch):
            break

        # With its first record, this node joins the leader's lineage.
        if log.end_offset == 0:
            first = batch.control[0] if batch.control and isinstance(batch.control[0], LeaderChange) else None
            if not any(isinstance(record, Voters) for record in batch.control):
                quorum.voters.forget_formatted()  # The cluster was bootstrapped as a static quorum.
            quorum.trust.join(effects, role.leader_id, quorum.linked, first, quorum.election.voted)
        # While the log has no Voters record, the current leader's LeaderChange record says who the voters are.
        if batch.control and batch.leader_epoch == quorum.epoch and isinstance(batch.control[0], LeaderChange):
            quorum.trust.take_voters(effects, batch.control[0].voters)

        quorum.append(batch)
        appended.append(batch)
    if appended:
        effects.add(Append(tuple(appended)))
    return len(appended) == len(batches)


def _is_well_formed(quorum: Quorum, batch: RecordBatch) -> bool:
    """Whether an epoch starts with its LeaderChange record, and every voter set has voters, each of them once."""
    log = quorum.log
    is_after_snapshot = batch.base_offset == log.start_offset > 0
    opens = bool(batch.control) and isinstance(batch.control[0], LeaderChange)
    if batch.leader_epoch != log.last_epoch and not opens and not is_after_snapshot:
        return False
    sets = [[voter.id for voter in record.voters] for record in batch.control if isinstance(record, Voters)]
    return all(ids and len(set(ids)) == len(ids) and min(ids) >= 0 for ids in sets)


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


def for_asker(
    quorum: Quorum, source: Source, request: FetchRequest | FetchSnapshotRequest, refusal: _Refusal
) -> _Refusal:
    """Adapt a refusal to its receiver: a node that has no leader hides its own epoch from a broker.

    A Kafka broker stores every higher epoch that any node tells it, and never again follows a leader of a lower one.
    A node without a leader may belong to a lineage that will never serve, such as one that was recovered by mistake,
    and whose epoch has jumped by millions. Such a node only says that it is not the leader in the broker's epoch, and
    the broker asks another. Other nodes get the real epoch, because their hellos keep the lineages apart.

    Only the former leader of the broker's epoch says more: that this epoch is over. Until a broker of Kafka 4.4 hears
    that, its Raft thread waits for the lost leader in a busy loop.
    """
    if isinstance(source, int) or request.epoch >= quorum.epoch or _may_tell_epoch(quorum, request.epoch):
        return refusal
    if _may_announce_end(quorum, request.epoch):
        # Every later leader has at least the next epoch, so the broker can still follow any of them.
        return replace(refusal, leader_id=None, epoch=Epoch(request.epoch + 1))
    error = Error.NOT_LEADER_OR_FOLLOWER if refusal.error is Error.FENCED_LEADER_EPOCH else refusal.error
    return replace(refusal, error=error, leader_id=None, epoch=request.epoch)


def _may_tell_epoch(quorum: Quorum, brokers_epoch: Epoch) -> bool:
    role = quorum.role
    if isinstance(role, Follower) and role.was_announced and role.leader_contact is LeaderContact.UNCONFIRMED:
        return True  # Brokers must hear of a new leader at once, and not only after this node's first fetch.
    if quorum.is_shutting_down and quorum.log.end_offset and brokers_epoch == quorum.log.last_epoch:
        # The broker follows this lineage. The next epoch makes it look for the successor; without that, it would go on
        # calling the leader that has left until its own fetch timeout.
        return True
    return quorum.has_leader


def _may_announce_end(quorum: Quorum, brokers_epoch: Epoch) -> bool:
    """Whether this node, which has left `brokers_epoch` and has no leader, tells a broker that the epoch is over."""
    if brokers_epoch != quorum.led_epoch:
        return False
    if quorum.trust.strangers or quorum.trust.disk_status in SIDELINED:
        return False  # The broker may follow a working leader of another lineage, in an epoch with the same number.
    # A node that has just voted will hear of the winner in a moment, and naming it saves the broker a search.
    awaits_winner = isinstance(quorum.role, Unattached) and quorum.election.voted is not None
    return not awaits_winner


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
        and (voters.includes(replica) or quorum.trust.admit_voter(effects, replica, quorum.epoch))
    ):
        # A voter that refuses this leader's log helps to commit nothing, so it does not count for check-quorum.
        if type(request) is not FetchRequest or request.state is not FetcherState.REFUSING:
            leader.fetched.add(source)
        # Once a majority has fetched, including this leader if it is a voter, the timer and the count start again.
        if len(leader.fetched) + voters.includes_me >= voters.majority:
            leader.fetched.clear()
            leader.check_quorum_deadline = quorum.check_quorum_deadline(effects.now)
        return leader.followers.get(source)

    if replica is not None:
        observer = _find_observer(quorum, effects.now, leader, replica)
        observer.is_peer |= isinstance(source, int)
    return None


def _find_observer(quorum: Quorum, now: Instant, leader: Leader, replica: ReplicaKey) -> ReplicaProgress:
    progress = leader.observers.get(replica)
    if progress is None:
        if len(leader.observers) >= quorum.config.observers_max:
            _forget_observers(quorum, now, leader)
        progress = leader.observers[replica] = ReplicaProgress()
    return progress


def _forget_observers(quorum: Quorum, now: Instant, leader: Leader) -> None:
    """Remove the observers whose session has ended, or, if there are none, the one that has been silent for longest."""
    oldest = now - quorum.config.observer_session
    ended = [replica for replica, progress in leader.observers.items() if progress.last_fetch < oldest]
    ended = ended or [min(leader.observers, key=lambda replica: leader.observers[replica].last_fetch)]
    for replica in ended:
        del leader.observers[replica]


def _note_fetch_time(now: Instant, progress: ReplicaProgress, fetch_offset: Offset, log_end: Offset) -> None:
    """Update the times that Kafka's DescribeQuorum reports.

    A replica that now has all that was in the log at its previous fetch had caught up at that time.
    """
    if fetch_offset >= log_end:
        progress.last_caught_up = now
    elif fetch_offset >= progress.log_end_at_last_fetch >= 0:
        progress.last_caught_up = progress.last_fetch
    progress.last_fetch = now
    progress.log_end_at_last_fetch = log_end


def _is_valid(request: FetchRequest) -> bool:
    return request.max_wait_ms >= 0 and request.fetch_offset >= 0 and 0 <= request.last_fetched_epoch <= request.epoch


def admit_observer(quorum: Quorum, now: Instant, request: FetchRequest) -> bool:
    """See `RaftCore.admit_observer`."""
    leader = quorum.role
    if (
        not isinstance(leader, Leader)
        or check_request(quorum, request, _OUTSIDE, is_valid=_is_valid(request)) is not Error.NONE
        or quorum.log.find_mismatch(request.fetch_offset, request.last_fetched_epoch) is not None
    ):
        return False
    if request.replica is not None:
        progress = _find_observer(quorum, now, leader, request.replica)
        progress.end_offset = request.fetch_offset
        # An outside observer only gets committed records.
        _note_fetch_time(now, progress, request.fetch_offset, quorum.high_watermark)
    return True


def on_request(quorum: Quorum, effects: Effects, source: Source, request: FetchRequest, correlation: int) -> None:
    """Answer or park a fetch. From a voter, it also acknowledges records, which may commit them."""
    error = check_request(quorum, request, source, is_valid=_is_valid(request))
    leader = quorum.role
    if error is not Error.NONE or not isinstance(leader, Leader):
        if error is Error.UNKNOWN_LEADER_EPOCH and _is_stranded_observer(quorum, source, request):
            transitions.become_unattached(quorum, effects, request.epoch)
        refusal = parked_fetches.error_response(quorum, error)
        effects.add(Send(source, for_asker(quorum, source, request, refusal), correlation))
        return

    # The sender is a voter, another node of the cluster, or an outside observer such as a broker. The leader tracks
    # the progress of every sender that names itself.
    is_node = isinstance(source, int)
    progress = find_voter(quorum, effects, leader, request, source)
    is_voter = progress is not None
    if not is_voter and request.replica is not None:
        progress = leader.observers.get(request.replica)

    # What the sender says about itself is needed for HEALTH, and to choose a successor.
    if progress is not None:
        progress.state = request.state
        progress.unlinked = request.unlinked
        progress.abstains = request.abstains
        progress.lacks_room = request.lacks_room
        progress.is_displaced = request.is_displaced
    if request.state is not READY:
        _on_keep_alive(quorum, effects, leader, source, request, correlation, progress)
        return

    # The first record names the lineage, and an observing node gets it only once it is durable here. If this node lost
    # it, the voters would bootstrap the cluster again under another name. A voter that has the record prevents that
    # with its vote, but an observer would be left in the old lineage.
    if is_node and not is_voter and not quorum.log.flushed_end:
        effects.add(Send(source, parked_fetches.error_response(quorum, Error.BROKER_NOT_AVAILABLE), correlation))
        return

    # Raft's consistency check: the fetch offset counts only if the sender's log is a prefix of this one. Otherwise the
    # sender must truncate or download a snapshot. It is then alive, but has not caught up with any offset.
    mismatch = quorum.log.find_mismatch(request.fetch_offset, request.last_fetched_epoch, request.mark)
    if mismatch is not None:
        if is_node:
            mismatch = _reveal_missing_commits(quorum, request, mismatch)
        if progress is not None:
            _note_fetch_time(effects.now, progress, Offset(-1), quorum.log.end_offset)
        effects.add(Send(source, _mismatch_response(quorum, leader, mismatch), correlation))
        return

    if progress is not None:
        _note_fetch_time(effects.now, progress, request.fetch_offset, quorum.log.end_offset)
        # By returning a read round, the sender shows that it still followed this leader after that round began.
        if progress.read_round < request.read_round <= leader.read_round:
            progress.read_round = request.read_round
        if is_voter:
            _acknowledge(quorum, effects, leader, progress, request.fetch_offset)
        else:
            progress.end_offset = request.fetch_offset  # No commit rests on this offset, so it may decrease.

    # An outside observer has done its waiting before it reached the core, and gets committed records only.
    if not is_node:
        effects.add(Send(source, parked_fetches.committed_response(quorum, leader, request), correlation))
        return

    # A node has at most one parked fetch. The one that is replaced gets its response, unless this request repeats it.
    replaced = leader.parked.pop(source, None)
    if replaced is not None and replaced.correlation != correlation:
        effects.add(Send(source, parked_fetches.response_to(quorum, leader, replaced.request), replaced.correlation))
    parked_fetches.respond_or_park(quorum, effects, leader, source, request, correlation, is_voter=is_voter)


def _is_stranded_observer(quorum: Quorum, source: Source, request: FetchRequest) -> bool:
    """Whether this leader must end its epoch for the sake of the sender, which is in a later one.

    An observer can get that epoch from a voter whose election then fails. It can never follow an earlier epoch again,
    and unlike a voter it asks for no votes, so only its fetches can tell the leader. The epoch of a broker, or of a
    node without a log, is not believed, because it may come from another cluster.
    """
    is_observing_node = isinstance(source, int) and source not in quorum.voters.ids
    has_log = request.fetch_offset > 0
    return isinstance(quorum.role, Leader) and is_observing_node and has_log and request.epoch < EPOCH_MAX


def _acknowledge(quorum: Quorum, effects: Effects, leader: Leader, voter: ReplicaProgress, end_offset: Offset) -> None:
    """A voter has all records below `end_offset` on disk. Its fetch may complete a majority for records or reads."""
    # Commits may rest on an earlier acknowledgement, so a lower one is only reported. The request came late, or the
    # voter's disk has lost records.
    voter.fell_back = end_offset < voter.end_offset
    if not voter.fell_back:
        voter.end_offset = end_offset

    if voter.end_offset > quorum.high_watermark:
        advance_high_watermark(quorum, effects, leader)
    if leader.open_read_round is not None:
        reads.confirm(quorum, effects, leader)


def _reveal_missing_commits(quorum: Quorum, request: FetchRequest, mismatch: Mismatch) -> Mismatch:
    """Name the point of divergence instead of a snapshot, if this log lacks records that the node knows as committed.

    A disk that was rolled back can elect such a leader. Its snapshot would silently replace those records, whereas
    the node refuses to truncate them (`_truncate`).

    This works only while the log starts below the node's high watermark. A log that is trimmed further no longer shows
    where the node's epoch ended, so the node looks like any that was away for long, and gets the snapshot.
    """
    common_end = quorum.log.end_of_epoch(request.last_fetched_epoch)
    lacks_committed = common_end.offset < (request.high_watermark or 0)
    if lacks_committed and isinstance(mismatch, NeedsSnapshot):
        # At the log start, `end_of_epoch` may give the snapshot's later epoch. For an epoch after its own last one, the
        # node would find nothing to truncate, and so nothing to refuse.
        epoch = min(common_end.epoch, request.last_fetched_epoch)
        return Diverges(OffsetAndEpoch(epoch, common_end.offset))
    return mismatch


def _on_keep_alive(
    quorum: Quorum,
    effects: Effects,
    leader: Leader,
    source: Source,
    request: FetchRequest,
    correlation: int,
    progress: ReplicaProgress | None,
) -> None:
    """Handle a fetch whose sender cannot take records now.

    Such a fetch acknowledges no records, but returns its read round.
    """
    if progress is not None:
        progress.last_fetch = effects.now
        if progress.read_round < request.read_round <= leader.read_round:
            progress.read_round = request.read_round
        if leader.open_read_round is not None:
            reads.confirm(quorum, effects, leader)

    # A sender that is RECEIVING already has a response on its way.
    if request.state is not FetcherState.RECEIVING:
        response = FetchResponse(quorum.me.id, quorum.epoch, read_round=leader.read_round)
        effects.add(Send(source, response, correlation))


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
    if leader.parked:
        parked_fetches.schedule_high_watermark(quorum, effects, leader)
    if is_first:
        reads.start_round(quorum, effects, leader)
