"""Fetch, FetchSnapshot and ReadIndex: how a follower handles responses, and a leader requests."""

import pytest
from msgspec.structs import replace

from tests.raft.replica import Replica, key
from yakt.batch import KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.raft.core import ElectionState, LogState
from yakt.raft.effects import Append, Commit, Send, Truncate
from yakt.raft.events import BytesArrived, Flushed, ObserverId, Proposed, ReadRequested
from yakt.raft.messages import (
    BeginQuorumEpochRequest,
    Error,
    FetcherState,
    FetchRequest,
    FetchResponse,
    FetchSnapshotRequest,
    FetchSnapshotResponse,
    LogRange,
    ReadIndexRequest,
    ReadIndexResponse,
)
from yakt.raft.roles import Follower

LEADER = NodeId(3)
LOG = LogState(end_offset=Offset(5), epochs=(OffsetAndEpoch(Epoch(1), Offset(0)), OffsetAndEpoch(Epoch(3), Offset(2))))


def following() -> Replica:
    return Replica.make(log=LOG, election=ElectionState(Epoch(4), LEADER, None))


def batch(offset: int, epoch: int = 4, count: int = 1) -> RecordBatch:
    control = (LeaderChange(LEADER, (1, 2, 3), (2, 3)),)  # so that any of them may be the first of its epoch
    return RecordBatch(Offset(offset), Epoch(epoch), count, 0, b"", control)


def respond(replica: Replica, **fields: object) -> None:
    response = FetchResponse(**{"leader_id": LEADER, "epoch": Epoch(4), **fields})  # type: ignore[arg-type]
    replica.receive(LEADER, response, replica.correlation(FetchRequest, 3))


@pytest.mark.parametrize(
    ("batches", "fitting"),
    [
        ((batch(5), batch(6)), 2),
        ((batch(5), batch(7)), 1),
        ((batch(6),), 0),
        ((batch(4),), 0),
        ((batch(5, epoch=2),), 0),
        ((batch(5, epoch=5),), 0),
        ((batch(5, epoch=3), batch(6, epoch=4), batch(7, epoch=3)), 2),
        ((batch(5, count=0),), 0),
        ((RecordBatch(5, 4, 1, 0, b""),), 0),
        ((RecordBatch(5, 4, 1, 0, b"", (KRaftVersion(1),)),), 0),
        ((batch(5), RecordBatch(6, 4, 1, 0, b"", (Voters(()),))), 1),
        ((batch(5), RecordBatch(6, 4, 1, 0, b"", (Voters((Voter(2, key(2).directory_id, ()),) * 2),))), 1),
    ],
)
def test_only_batches_that_follow_the_log_are_appended(batches: tuple[RecordBatch, ...], fitting: int) -> None:
    replica = following()
    respond(replica, records=batches)
    appended = [found for effect in replica.appended() for found in effect.batches]
    assert appended == list(batches[:fitting])
    if fitting == len(batches):
        replica.flush()
        assert replica.sent(FetchRequest).fetch_offset == batches[-1].end_offset
    else:
        assert not any(isinstance(effect, Send) for effect in replica.effects), "the next request must wait for a pause"
        assert replica.core.deadline == pytest.approx(0.02)


def test_the_next_fetch_waits_until_all_records_are_durable() -> None:
    replica = following()
    respond(replica, records=(batch(5), batch(6)))
    assert not any(isinstance(effect, Send) for effect in replica.effects)
    assert replica.step(Flushed(Offset(6))) == []
    assert not any(isinstance(effect, Send) for effect in replica.wait(0.2))
    replica.step(Flushed(Offset(7)))
    request = replica.sent(FetchRequest)
    assert (request.fetch_offset, request.last_fetched_epoch) == (7, 4)


def test_a_follower_whose_disk_is_slow_keeps_fetching() -> None:
    """During a long flush it acknowledges what is durable, so that neither node takes the other for dead."""
    replica = following()
    respond(replica, records=(batch(5), batch(6)), high_watermark=Offset(5))
    replica.step(Flushed(Offset(6)))
    for _ in range(10):
        replica.wait(0.3)
        request = replica.sent(FetchRequest)
        assert (request.fetch_offset, request.last_fetched_epoch) == (6, 4)
        respond(replica, records=(batch(6), batch(7)), high_watermark=Offset(7))
        assert replica.effects == []
    assert replica.core.role_name == "follower"
    replica.step(Flushed(Offset(7)))
    assert replica.sent(FetchRequest).fetch_offset == 7


def test_the_high_watermark_never_exceeds_the_log() -> None:
    replica = following()
    respond(replica, records=(batch(5),), high_watermark=Offset(9))
    assert [effect for effect in replica.effects if isinstance(effect, Commit)] == [Commit(Offset(6))]


@pytest.mark.parametrize("told", [None, 0, 3])
def test_a_lower_or_unknown_high_watermark_is_ignored(told: int | None) -> None:
    replica = following()
    respond(replica, high_watermark=Offset(4))
    respond(replica, high_watermark=told)
    assert replica.core.high_watermark == 4


def test_truncation_below_the_high_watermark_is_refused() -> None:
    replica = following()
    respond(replica, high_watermark=Offset(4))
    respond(replica, diverging=OffsetAndEpoch(Epoch(1), Offset(2)))
    assert (replica.effects, replica.core.log_end_offset, replica.core.is_leader_lost) == ([], 5, True)
    replica.wait(0.02)
    assert replica.sent(FetchRequest).state is FetcherState.REFUSING


RESTORED = LogState(start_offset=Offset(5), end_offset=Offset(5), snapshots=((OffsetAndEpoch(Epoch(3), Offset(5)), 1),))
"""What a restore, a recovery, a download or a repair from a snapshot leaves."""
FORMATTED = LogState(control=((Offset(-1), KRaftVersion(1)),))


@pytest.mark.parametrize(
    ("log", "epoch", "is_refused"),
    [
        pytest.param(replace(LOG, committed_offset=3), 2, True, id="later epoch is committed"),
        pytest.param(replace(LOG, committed_offset=2), 1, False, id="later epoch is not committed"),
        pytest.param(replace(LOG, committed_offset=5), 3, False, id="same epoch"),
        pytest.param(RESTORED, 2, True, id="own snapshot of a later epoch"),
        pytest.param(RESTORED, 3, False, id="own snapshot of the same epoch"),
        pytest.param(RESTORED, 4, False, id="own snapshot of an earlier epoch"),
        pytest.param(LogState(), 1, False, id="empty"),
        pytest.param(FORMATTED, 1, False, id="formatted"),
    ],
)
def test_a_snapshot_is_refused_only_if_a_committed_record_has_a_later_epoch(log, epoch, is_refused) -> None:
    replica = Replica.make(log=log, election=ElectionState(Epoch(4), LEADER, None))
    respond(replica, snapshot_id=OffsetAndEpoch(Epoch(epoch), Offset(50)))
    assert replica.core.is_leader_lost == is_refused
    assert (replica.core.quorum.last_download is None) == is_refused


def test_records_of_the_leaders_own_epoch_are_never_truncated() -> None:
    replica = following()
    respond(replica, records=(batch(5), batch(6)))
    replica.flush()
    respond(replica, diverging=OffsetAndEpoch(Epoch(4), Offset(6)))
    assert (replica.effects, replica.core.log_end_offset, replica.core.is_leader_lost) == ([], 7, True)


def test_a_read_is_not_confirmed_before_the_leader_has_compared_the_logs() -> None:
    replica = Replica.make(log=replace(LOG, committed_offset=5), election=ElectionState(Epoch(4), LEADER, None))
    replica.step(ReadRequested(1))
    confirmation = ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4), offset=Offset(3))
    replica.receive(LEADER, confirmation, replica.correlation(ReadIndexRequest, 3))
    assert replica.core.read_tickets.confirmed == 0


@pytest.mark.parametrize("change", ["correlation", "source", "epoch below"])
def test_a_response_without_a_request_is_ignored(change: str) -> None:
    replica = following()
    correlation = replica.correlation(FetchRequest, 3)
    response = FetchResponse(
        leader_id=LEADER,
        epoch=Epoch(3 if change == "epoch below" else 4),
        diverging=OffsetAndEpoch(Epoch(1), Offset(2)),
    )
    source = NodeId(2) if change == "source" else LEADER
    replica.receive(source, response, correlation + (change == "correlation"))
    assert not any(isinstance(effect, Truncate) for effect in replica.effects)
    assert replica.core.log_end_offset == 5


def test_a_duplicated_response_is_ignored() -> None:
    replica = following()
    correlation = replica.correlation(FetchRequest, 3)
    response = FetchResponse(leader_id=LEADER, epoch=Epoch(4), diverging=OffsetAndEpoch(Epoch(3), Offset(4)))
    replica.receive(LEADER, response, correlation)
    assert replica.core.log_end_offset == 4
    assert replica.receive(LEADER, response, correlation) == []


@pytest.mark.parametrize("error", [Error.NOT_LEADER_OR_FOLLOWER, Error.BROKER_NOT_AVAILABLE, Error.INVALID_REQUEST])
def test_errors_do_not_restart_the_fetch_timer(error: Error) -> None:
    replica = following()
    for _ in range(31):
        replica.wait(0.02)
        role = replica.core.quorum.role
        if isinstance(role, Follower) and role.inflight is not None:
            response = FetchResponse(error=error, leader_id=LEADER, epoch=Epoch(4))
            replica.receive(LEADER, response, role.inflight.correlation)
    assert replica.core.role_name == "prospective"


def test_a_response_about_the_durable_part_says_nothing_about_the_rest() -> None:
    """The rest came from an earlier leader, and may differ from the new leader's log."""
    replica = following()
    respond(replica, records=(batch(5), batch(6)))
    replica.receive(NodeId(2), BeginQuorumEpochRequest(epoch=Epoch(5), leader_id=NodeId(2)))
    assert replica.sent(FetchRequest, to=2).fetch_offset == 5
    response = FetchResponse(
        leader_id=NodeId(2), epoch=Epoch(5), records=(batch(5, epoch=5), batch(6, epoch=5)), high_watermark=Offset(7)
    )
    replica.receive(NodeId(2), response, replica.correlation(FetchRequest, 2))
    assert replica.core.high_watermark == 0
    replica.step(ReadRequested(1))
    confirmation = ReadIndexResponse(leader_id=NodeId(2), epoch=Epoch(5), offset=Offset(7))
    replica.receive(NodeId(2), confirmation, replica.correlation(ReadIndexRequest, 2))
    assert replica.core.high_watermark == 0


def test_after_an_error_a_follower_fetches_again_soon() -> None:
    replica = following()
    respond(replica, error=Error.UNKNOWN_LEADER_EPOCH)
    assert replica.effects == []
    replica.wait(0.02)
    assert replica.sent(FetchRequest, to=3)


def test_a_fetch_is_repeated_and_a_late_response_to_the_first_one_counts() -> None:
    replica = following()
    first = replica.correlation(FetchRequest, 3)
    replica.wait(0.3)
    assert replica.correlation(FetchRequest, 3) == first
    respond(replica, records=(batch(5),))
    assert replica.core.log_end_offset == 6


def test_a_response_that_names_the_leader_of_a_higher_epoch() -> None:
    replica = following()
    respond(replica, error=Error.FENCED_LEADER_EPOCH, epoch=Epoch(6), leader_id=NodeId(2))
    assert (replica.core.epoch, replica.core.leader_id) == (6, 2)
    assert replica.sent(FetchRequest, to=2).epoch == 6


@pytest.mark.parametrize("snapshot_id", [OffsetAndEpoch(Epoch(1), Offset(4)), OffsetAndEpoch(Epoch(9), Offset(9))])
def test_a_snapshot_below_the_high_watermark_or_of_a_later_epoch_is_not_fetched(snapshot_id: OffsetAndEpoch) -> None:
    replica = following()
    respond(replica, high_watermark=Offset(4))
    respond(replica, snapshot_id=snapshot_id)
    assert not any(isinstance(effect, Send) for effect in replica.effects)


@pytest.mark.parametrize(
    "wrong",
    [
        {"snapshot_id": OffsetAndEpoch(Epoch(4), Offset(8))},
        {"position": 1},
        {"data": b""},
        {"size": 2},
        {"error": Error.SNAPSHOT_NOT_FOUND},
    ],
)
def test_a_wrong_part_of_a_snapshot_ends_the_download(wrong: dict[str, object]) -> None:
    replica = following()
    snapshot_id = OffsetAndEpoch(Epoch(4), Offset(9))
    respond(replica, snapshot_id=snapshot_id)
    piece = {"leader_id": LEADER, "epoch": Epoch(4), "snapshot_id": snapshot_id, "size": 6, "data": b"abc", **wrong}
    correlation = replica.correlation(FetchSnapshotRequest, 3)
    replica.receive(LEADER, FetchSnapshotResponse(**piece), correlation)  # type: ignore[arg-type]
    assert replica.effects == []
    replica.wait(0.02)
    assert replica.sent(FetchRequest).fetch_offset == 5


def leading(**config: object) -> Replica:
    replica = Replica.make(**config)  # type: ignore[arg-type]
    replica.lead()
    replica.flush()
    replica.fetched_by(2, 1)
    replica.fetched_by(3, 1)
    return replica


def test_records_are_sent_to_followers_before_the_leader_writes_them() -> None:
    replica = leading()
    replica.step(Proposed(Offset(1), 2, 7, b"body"))
    assert [type(effect) for effect in replica.effects] == [Send, Send, Append]
    assert replica.sent(FetchResponse).records == LogRange(Offset(1), Offset(3), 8 * 1024 * 1024)


def test_a_proposal_must_start_at_the_end_of_the_log_of_a_leader() -> None:
    replica = leading()
    with pytest.raises(AssertionError, match="the log ends at 1"):
        replica.step(Proposed(Offset(2), 1, 0, b""))
    with pytest.raises(AssertionError, match="follower was asked to append"):
        following().step(Proposed(Offset(5), 1, 0, b""))


def test_an_outside_observer_is_answered_at_once_with_committed_records_only() -> None:
    replica = leading()
    replica.step(Proposed(Offset(1), 1, 0, b""))
    for offset, end_offset in ((0, 1), (1, None)):
        request = FetchRequest(None, Epoch(1), Offset(offset), Epoch(offset), max_wait_ms=500, max_bytes=0)
        replica.receive(ObserverId(7), request)
        response = replica.sent(FetchResponse)
        assert (response.high_watermark, getattr(response.records, "end_offset", None)) == (1, end_offset)


def test_fetches_of_observers_do_not_count_for_check_quorum() -> None:
    replica = leading()
    for number in range(60):
        request = FetchRequest(
            replica=None,
            epoch=Epoch(1),
            fetch_offset=Offset(0),
            last_fetched_epoch=Epoch(0),
            max_wait_ms=0,
            max_bytes=0,
        )
        replica.receive(ObserverId(number), request)
        replica.wait(0.02)
    assert replica.core.role_name != "leader"


def test_the_leader_remembers_a_limited_number_of_observers() -> None:
    replica = leading(observers_max=3)
    for number in range(10):
        replica.now += 0.001
        request = FetchRequest(
            replica=key(100 + number),
            epoch=Epoch(1),
            fetch_offset=Offset(0),
            last_fetched_epoch=Epoch(0),
            max_wait_ms=0,
            max_bytes=0,
        )
        replica.receive(ObserverId(number), request)
    observers = replica.core.statistics(replica.now).observers
    assert [observer.id for observer in observers] == [107, 108, 109]


def test_max_bytes_is_bounded() -> None:
    replica = leading(response_bytes_max=1000)
    for asked, given in ((0, 1000), (500, 500), (5000, 1000)):
        replica.fetched_by(2, 0, 0, max_bytes=asked)
        records = replica.sent(FetchResponse).records
        assert isinstance(records, LogRange)
        assert records.max_bytes == given


def test_a_read_index_response_raises_the_high_watermark() -> None:
    """But only if the leader has found the follower's log to be a prefix of its own."""
    for has_fetched in (True, False):
        replica = following()
        if has_fetched:
            respond(replica)
        replica.step(ReadRequested(1))
        correlation = replica.correlation(ReadIndexRequest, 3)
        replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4), offset=Offset(5)), correlation)
        assert replica.core.high_watermark == (5 if has_fetched else 0)


def test_error_responses_have_the_start_of_a_trimmed_log() -> None:
    log = LogState(
        Offset(3), Offset(5), (OffsetAndEpoch(Epoch(3), Offset(3)),), ((OffsetAndEpoch(Epoch(3), Offset(3)), 10),)
    )
    replica = Replica.make(log=log, election=ElectionState(Epoch(4), LEADER, None))
    replica.step(BytesArrived(LEADER))  # Otherwise it would not tell a broker its epoch.
    for epoch, error in ((3, Error.FENCED_LEADER_EPOCH), (4, Error.NOT_LEADER_OR_FOLLOWER)):
        request = FetchRequest(
            replica=None, epoch=Epoch(epoch), fetch_offset=Offset(5), last_fetched_epoch=Epoch(3), max_wait_ms=0,
            max_bytes=0,
        )  # fmt: skip
        replica.receive(ObserverId(7), request, 1)
        response = replica.sent(FetchResponse)
        assert (response.error, response.leader_id, response.log_start_offset) == (error, LEADER, 3)


def test_an_observer_gets_no_first_record_that_its_leader_could_still_lose() -> None:
    replica = Replica.make()
    replica.lead()
    replica.fetched_by(4, 0)
    assert replica.sent(FetchResponse, 4).error is Error.BROKER_NOT_AVAILABLE
    replica.fetched_by(2, 0)
    assert replica.sent(FetchResponse, 2).records
    replica.flush()
    replica.fetched_by(4, 0)
    assert replica.sent(FetchResponse, 4).records
