"""FetchSnapshot (KIP-630): a follower downloads a snapshot if the leader's log no longer has the records it needs."""

from yakt.ids import Instant
from yakt.raft import fetch, transitions
from yakt.raft.effects import CheckSnapshot, Effects, InstallSnapshot, Send, WriteSnapshot
from yakt.raft.events import Source
from yakt.raft.messages import Error, FetcherState, FetchSnapshotRequest, FetchSnapshotResponse, SnapshotRange
from yakt.raft.quorum import Quorum
from yakt.raft.roles import DamagedDownload, Follower, InflightFetch, Leader

RETRY_TIMEOUTS = 10
"""The number of fetch timeouts before a corrupt snapshot is downloaded again.

A different snapshot is downloaded at once.
"""


def send_request(quorum: Quorum, effects: Effects, role: Follower) -> None:
    """Request the next part of the snapshot from the leader."""
    download = role.download
    assert download is not None
    if role.inflight is not None:
        fetch.repeat_request(quorum, effects, role, role.inflight)
        return
    request = FetchSnapshotRequest(
        replica=quorum.me,
        epoch=quorum.epoch,
        snapshot_id=download.snapshot_id,
        position=download.position,
        max_bytes=min(quorum.config.snapshot_chunk_bytes, quorum.fetch_bytes),
        cluster_id=quorum.cluster_id,
    )
    correlation = quorum.next_correlation()
    role.inflight, role.is_receiving = InflightFetch(role.leader_id, correlation, request), False
    role.request_at = Instant(effects.now + quorum.distances.timeouts_with(role.leader_id).request)
    effects.add(Send(role.leader_id, request, correlation))


def on_response(
    quorum: Quorum, effects: Effects, source: Source, response: FetchSnapshotResponse, correlation: int
) -> None:
    """Write the received part; after the last one, have the snapshot checked.

    On any error the download is given up, and the next Fetch finds out what to do.
    """
    inflight = fetch.take_inflight(quorum, source, correlation)
    if inflight is None:
        return
    role = quorum.role
    if transitions.learn_leader(quorum, effects, response.epoch, response.leader_id):
        return
    if not isinstance(role, Follower):
        return
    download = role.download
    data = response.data
    assert isinstance(data, bytes), "the response has no bytes, only their range"
    if (
        response.error is not Error.NONE
        or response.epoch != quorum.epoch
        or download is None
        or response.snapshot_id != download.snapshot_id
        or response.position != download.position
        or not data
        or response.position + len(data) > response.size
        or download.snapshot_id.offset <= quorum.high_watermark
    ):
        role.download = quorum.last_download = None
        role.request_at = Instant(effects.now + quorum.config.retry_backoff)
        return
    fetch.confirm_leader(quorum, effects, role)
    effects.add(WriteSnapshot(download.snapshot_id, download.position, data))
    download.position, download.mark = download.position + len(data), response.mark
    if download.position < response.size:
        send_request(quorum, effects, role)
    else:
        effects.add(CheckSnapshot(download.snapshot_id))


def on_checked(quorum: Quorum, effects: Effects, *, is_intact: bool) -> None:
    """Install the download. If it is corrupt, the leader's own file most likely is too: keep the log, and try later."""
    role = quorum.role
    assert isinstance(role, Follower)
    assert role.download is not None, "no snapshot was to be checked"
    snapshot_id, size, mark = role.download.snapshot_id, role.download.position, role.download.mark
    role.download = quorum.last_download = quorum.damaged_download = None
    if not is_intact:
        retry_at = Instant(effects.now + RETRY_TIMEOUTS * quorum.config.fetch_timeout)
        quorum.damaged_download = DamagedDownload(snapshot_id, quorum.epoch, retry_at)
        fetch.send_request(quorum, effects, role)
        return
    if quorum.log.end_offset == 0:
        quorum.voters.forget_formatted()
        quorum.trust.join(effects, role.leader_id, quorum.linked)
    quorum.log.restart_at(snapshot_id, size, mark)
    quorum.voters.truncate(quorum.high_watermark)
    effects.add(InstallSnapshot(snapshot_id))
    quorum.raise_high_watermark(effects, snapshot_id.offset)
    fetch.send_request(quorum, effects, role)


def on_request(
    quorum: Quorum, effects: Effects, source: Source, request: FetchSnapshotRequest, correlation: int
) -> None:
    """Send a part of a snapshot."""
    error = fetch.check_request(quorum, request, source, is_valid=request.max_bytes >= 0)
    leader = quorum.role
    size = 0
    if error is Error.NONE:
        assert isinstance(leader, Leader)
        voter = fetch.find_voter(quorum, effects, leader, request, source)
        if voter is not None:
            voter.last_fetch, voter.state = effects.now, FetcherState.READY
        known_size = quorum.log.snapshots.get(request.snapshot_id)
        if known_size is None:
            error = Error.SNAPSHOT_NOT_FOUND
        elif not 0 <= request.position < known_size:
            error = Error.POSITION_OUT_OF_RANGE
        else:
            size = known_size
    if error is not Error.NONE:
        refusal = FetchSnapshotResponse(error=error, leader_id=quorum.leader_id, epoch=quorum.epoch)
        effects.add(Send(source, fetch.for_asker(quorum, source, request, refusal), correlation))
        return
    limit = quorum.config.response_bytes_max
    max_bytes = min(request.max_bytes, limit) if request.max_bytes > 0 else limit
    response = FetchSnapshotResponse(
        leader_id=quorum.me.id,
        epoch=quorum.epoch,
        snapshot_id=request.snapshot_id,
        size=size,
        position=request.position,
        data=SnapshotRange(request.snapshot_id, request.position, max_bytes),
        mark=quorum.log.marks.get(request.snapshot_id.epoch, 0),
    )
    effects.add(Send(source, response, correlation))
