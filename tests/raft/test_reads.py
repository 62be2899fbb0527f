"""Read rounds and ReadIndex: which reads a confirmation covers."""

import pytest

from tests.raft.replica import Replica
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.raft.core import ElectionState, LogState
from yakt.raft.effects import ConfirmReads, Effect, Send
from yakt.raft.events import LinkLost, LinkOpened, ObserverId, Proposed, ReadRequested, TimerFired
from yakt.raft.messages import (
    BeginQuorumEpochRequest,
    Error,
    FetchRequest,
    FetchResponse,
    ReadIndexRequest,
    ReadIndexResponse,
)

LEADER = NodeId(3)


def leading(size: int = 5) -> Replica:
    """Node 1 has committed its LeaderChange record, and all others have fetched it."""
    replica = Replica.make(size)
    replica.lead()
    replica.flush()
    for node in range(2, size + 1):
        replica.fetched_by(node, 1)
    assert replica.core.can_activate
    return replica


def following() -> Replica:
    log = LogState(end_offset=Offset(1), epochs=(OffsetAndEpoch(Epoch(1), Offset(0)),))
    return Replica.make(election=ElectionState(Epoch(4), LEADER, None), log=log)


def answered(effects: list[Effect]) -> list[int]:
    """The nodes whose ReadIndex requests were answered without an error."""
    return [
        int(effect.to)  # type: ignore[arg-type]
        for effect in effects
        if isinstance(effect, Send)
        and isinstance(effect.message, ReadIndexResponse)
        and effect.message.error is Error.NONE
    ]


def confirmed(effects: list[Effect]) -> list[int]:
    return [effect.ticket for effect in effects if isinstance(effect, ConfirmReads)]


def test_a_followers_read_that_arrives_during_a_round_waits_for_the_next_one() -> None:
    """The open round may have been returned before the read arrived, by voters that have elected a new leader since."""
    replica = leading()
    replica.step(ReadRequested(1))
    replica.fetched_by(2, 1, read_round=1)
    replica.receive(NodeId(4), ReadIndexRequest(epoch=Epoch(1)))
    effects = replica.fetched_by(3, 1, read_round=1)
    assert (confirmed(effects), answered(effects)) == ([1], [])
    assert answered(replica.fetched_by(2, 1, read_round=2)) == []
    assert answered(replica.fetched_by(5, 1, read_round=2)) == [4]


def test_the_leaders_own_read_that_arrives_during_a_round_waits_for_the_next_one() -> None:
    replica = leading()
    replica.receive(NodeId(4), ReadIndexRequest(epoch=Epoch(1)))
    replica.fetched_by(2, 1, read_round=1)
    replica.step(ReadRequested(1))
    effects = replica.fetched_by(3, 1, read_round=1)
    assert (confirmed(effects), answered(effects)) == ([], [4])
    replica.fetched_by(2, 1, read_round=2)
    assert confirmed(replica.fetched_by(3, 1, read_round=2)) == [1]


def test_only_the_number_of_the_open_round_counts() -> None:
    replica = leading()
    replica.step(ReadRequested(1))
    replica.fetched_by(2, 1, read_round=1)
    replica.fetched_by(3, 1, read_round=1)
    replica.step(ReadRequested(2))
    for node in (2, 3, 4, 5):
        assert confirmed(replica.fetched_by(node, 1, read_round=1)) == [], "the number of the round before"
        assert confirmed(replica.fetched_by(node, 1, read_round=9)) == [], "a number that was never sent"


def test_a_voter_that_returns_a_round_twice_counts_once() -> None:
    replica = leading()
    replica.step(ReadRequested(1))
    for _ in range(3):
        assert confirmed(replica.fetched_by(2, 1, read_round=1)) == []


def test_a_read_during_a_read_index_request_needs_another_one() -> None:
    replica = following()
    replica.step(ReadRequested(1))
    first = replica.correlation(ReadIndexRequest, 3)
    assert replica.step(ReadRequested(2)) == []
    effects = replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), first)
    assert confirmed(effects) == [1]
    second = replica.correlation(ReadIndexRequest, 3)
    assert second != first
    assert replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), first) == [], "a late duplicate"
    assert confirmed(replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), second)) == [2]
    assert replica.core.read_tickets.is_waiting is False


def test_a_read_round_does_not_answer_the_fetches_of_observers() -> None:
    replica = leading(3)
    request = FetchRequest(
        replica=None, epoch=Epoch(1), fetch_offset=Offset(1), last_fetched_epoch=Epoch(1), max_wait_ms=500, max_bytes=0
    )
    replica.receive(ObserverId(7), request)
    replica.step(ReadRequested(1))
    assert {effect.to for effect in replica.effects if isinstance(effect, Send)} == {2, 3}


@pytest.mark.parametrize("epoch", [3, 5])
def test_a_confirmation_of_another_epoch_confirms_nothing(epoch: int) -> None:
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    response = ReadIndexResponse(leader_id=LEADER, epoch=Epoch(epoch))
    assert confirmed(replica.receive(LEADER, response, correlation)) == []


def test_no_timer_is_left_when_all_reads_are_confirmed() -> None:
    """A driver would otherwise call the core again and again."""
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), correlation)
    for _ in range(10):
        replica.now = max(replica.now, replica.core.deadline)
        replica.step(TimerFired())
        assert replica.core.deadline > replica.now


def test_the_offset_of_a_confirmation_commits_nothing_in_a_log_that_may_diverge() -> None:
    log = LogState(end_offset=Offset(3), epochs=(OffsetAndEpoch(Epoch(2), Offset(0)),))
    replica = Replica.make(election=ElectionState(Epoch(4), LEADER, None), log=log)
    replica.step(ReadRequested(1))
    response = ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4), offset=Offset(3))
    effects = replica.receive(LEADER, response, replica.correlation(ReadIndexRequest, 3))
    assert effects == [ConfirmReads(1, Offset(3))]
    assert replica.core.high_watermark == 0


def test_a_response_of_another_node_confirms_nothing() -> None:
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    assert replica.receive(NodeId(2), ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), correlation) == []


@pytest.mark.parametrize("error", [Error.NOT_LEADER_OR_FOLLOWER, Error.UNKNOWN_LEADER_EPOCH])
def test_a_refused_read_index_request_is_repeated_after_a_pause(error: Error) -> None:
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    refusal = ReadIndexResponse(error=error, leader_id=LEADER, epoch=Epoch(4))
    assert replica.receive(LEADER, refusal, correlation) == []
    assert replica.core.deadline == pytest.approx(0.02)
    replica.wait(0.02)
    assert replica.correlation(ReadIndexRequest, 3) != correlation


def test_a_lost_read_index_request_is_repeated_and_a_late_response_to_the_first_counts() -> None:
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    replica.now = replica.core.deadline
    replica.step(TimerFired())
    assert replica.correlation(ReadIndexRequest, 3) == correlation
    assert confirmed(replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), correlation)) == [1]


def test_a_connection_to_the_leader_that_was_lost_and_is_back() -> None:
    """The request was lost with the connection, and is sent again at once when there is a new one."""
    replica = following()
    replica.step(ReadRequested(1))
    correlation = replica.correlation(ReadIndexRequest, 3)
    replica.step(LinkLost(LEADER))
    replica.step(LinkOpened(LEADER, recognized_as_voter=True))
    assert replica.correlation(ReadIndexRequest, 3) != correlation
    assert replica.receive(LEADER, ReadIndexResponse(leader_id=LEADER, epoch=Epoch(4)), correlation) == []


def test_a_deposed_leader_refuses_all_read_index_requests() -> None:
    """Those of the open round, and those that wait for the next one."""
    replica = leading()
    replica.receive(NodeId(2), ReadIndexRequest(epoch=Epoch(1)), 12)
    replica.receive(NodeId(4), ReadIndexRequest(epoch=Epoch(1)), 14)
    replica.step(ReadRequested(1))
    replica.receive(NodeId(5), BeginQuorumEpochRequest(epoch=Epoch(2), leader_id=NodeId(5)))
    refused = {
        effect.to: effect.correlation
        for effect in replica.effects
        if isinstance(effect, Send) and isinstance(effect.message, ReadIndexResponse)
    }
    assert refused == {2: 12, 4: 14}
    assert confirmed(replica.effects) == []
    assert replica.sent(ReadIndexRequest, to=5), "its own read is confirmed by the new leader"


def test_a_confirmation_has_the_high_watermark_at_the_end_of_the_round() -> None:
    replica = leading()
    replica.receive(NodeId(4), ReadIndexRequest(epoch=Epoch(1)))
    replica.step(Proposed(Offset(1), 1, 0, b""))
    replica.flush()
    replica.fetched_by(2, 2, read_round=1)
    replica.fetched_by(3, 2, read_round=1)
    assert replica.sent(ReadIndexResponse).offset == 2 == replica.core.high_watermark


def asked(effects: list[Effect]) -> list[object]:
    return [effect.to for effect in effects if isinstance(effect, Send) and isinstance(effect.message, FetchResponse)]


def after_a_round_that_node_3_confirmed() -> Replica:
    replica = leading(3)
    assert asked(replica.step(ReadRequested(1))) == [2, 3]
    assert confirmed(replica.fetched_by(3, 1, read_round=1)) == [1]
    return replica


def test_rounds_that_follow_closely_go_only_to_the_fastest_voters() -> None:
    replica = after_a_round_that_node_3_confirmed()
    assert asked(replica.step(ReadRequested(2))) == [3]
    assert replica.fetched_by(2, 1, read_round=1) == []
    assert confirmed(replica.fetched_by(3, 1, read_round=2)) == [2]
    replica.wait(replica.core.quorum.config.spare_time)
    assert asked(replica.step(ReadRequested(3))) == [2, 3]


def test_a_read_does_not_wait_long_for_the_fastest_voter_when_that_hangs() -> None:
    replica = after_a_round_that_node_3_confirmed()
    replica.fetched_by(2, 1, read_round=1)
    assert asked(replica.step(ReadRequested(2))) == [3]
    assert asked(replica.wait(replica.core.quorum.config.spare_time)) == [2]
    assert confirmed(replica.fetched_by(2, 1, read_round=2)) == [2]
    assert asked(replica.step(ReadRequested(3))) == [2]
