"""Conditions that hold between any two steps of a replica. The tests and the simulator check them after each event."""

from itertools import pairwise

from yakt.batch import Voters
from yakt.ids import NEVER, Offset
from yakt.raft.messages import FetchRequest
from yakt.raft.quorum import Quorum
from yakt.raft.roles import Candidate, Follower, Leader, Prospective, Resigned, Unattached


def check(quorum: Quorum) -> None:
    """Raise AssertionError if a condition does not hold."""
    _check_log(quorum)
    _check_role(quorum)
    assert quorum.reads.confirmed <= quorum.reads.asked, "a read is confirmed that was not asked for"
    assert 0 <= quorum.fast_election_round < 1_000_000
    assert len(quorum.voters.ids) == len(set(quorum.voters.ids)) > 0


def _check_log(quorum: Quorum) -> None:
    log = quorum.log
    # `flushed_end` may be below the start: a snapshot may become durable before the records that it covers.
    assert 0 <= log.start_offset <= log.end_offset, "log offsets out of order"
    assert log.flushed_end <= log.end_offset, "durable beyond the end of the log"
    assert log.start_offset <= quorum.high_watermark <= log.end_offset, "high watermark outside the log"
    assert log.last_epoch <= quorum.epoch, f"the log has epoch {log.last_epoch}, the node is in epoch {quorum.epoch}"
    epochs = log.epochs
    for earlier, later in pairwise(epochs):
        assert earlier.epoch < later.epoch, "the epochs of the log decrease"
        assert earlier.offset < later.offset, "an epoch of the log is empty"
    if epochs:
        assert log.start_offset <= epochs[0].offset, "an epoch starts before the log"
        assert epochs[-1].offset < log.end_offset, "an epoch starts at the end of the log"
        assert epochs[-1].epoch == log.last_epoch
    if log.start_offset > 0:
        assert any(snapshot.offset == log.start_offset for snapshot in log.snapshots), (
            "no snapshot ends at the start of the log"
        )
    for snapshot in log.snapshots:
        assert snapshot.offset <= quorum.high_watermark, "a snapshot of records that are not committed"


def _check_role(quorum: Quorum) -> None:
    role, election = quorum.role, quorum.election
    match role:
        case Unattached():
            assert (role.deadline != NEVER) == quorum.may_stand, (
                "an observer has an election timer, or a voter has none"
            )
        case Prospective():
            assert quorum.may_stand, "an observer stands for election"
            assert quorum.me.id in role.granted
            assert not role.granted & role.rejected
        case Candidate():
            assert quorum.may_stand, "an observer stands for election"
            assert election.voted == quorum.me, "a candidate has not voted for itself"
            assert election.leader_id is None, "a candidate in an epoch that has a leader"
            assert not quorum.is_elected_by(role.granted), "a candidate with enough votes is not leader"
        case Leader():
            _check_leader(quorum, role)
        case Follower():
            assert election.leader_id == role.leader_id != quorum.me.id
            if role.inflight is not None and isinstance(role.inflight.request, FetchRequest):
                end_offset = quorum.log.durable_end.offset
                assert role.inflight.request.fetch_offset <= end_offset, (
                    "a fetch acknowledges records that are not durable"
                )
        case Resigned():
            assert election.leader_id == quorum.me.id


def _check_leader(quorum: Quorum, leader: Leader) -> None:
    log, config = quorum.log, quorum.config
    assert quorum.election.leader_id == quorum.me.id
    assert leader.epoch_start_offset < log.end_offset, "a leader without its LeaderChange record"
    assert log.last_epoch == quorum.epoch
    assert set(leader.followers) == set(quorum.voters.others)
    known = quorum.current_high_watermark(leader)
    if known is not None:
        if quorum.voters.record_offset < known:  # Otherwise an earlier voter set has committed them.
            assert known <= quorum.majority_end_offset(leader), "records are committed that a majority does not have"
        open_sets = [at for at, record in quorum.voters.history if isinstance(record, Voters) and at >= known]
        assert len(open_sets) <= 1, f"voter sets at {open_sets} are not committed"
    for source, fetch in leader.parked.items():
        assert fetch.request.fetch_offset == log.end_offset, f"{source} waits for records that are there"
        assert fetch.deadline >= leader.parked_until, f"{source} may wait forever"
    for progress in leader.followers.values():
        assert Offset(-1) <= progress.end_offset <= log.end_offset, "a follower is ahead of its leader"
        assert progress.read_round <= leader.read_round, "a follower has returned a read round before it started"
    assert len(leader.parked) <= config.observers_max + 2 * len(leader.followers) + 1
    assert len(leader.observers) <= config.observers_max
    if quorum.reads.is_waiting and known is not None:
        assert leader.open_read_round is not None, "reads wait, but no read round is open"
