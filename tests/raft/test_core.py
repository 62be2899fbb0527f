"""The core as a whole: its start, its timer, its queries, and that it is deterministic."""

import random

import pytest

from tests.raft.replica import Replica, key
from tests.raft.scripted import ScriptedCluster, directory
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.ids import Epoch, Instant, NodeId, Offset, OffsetAndEpoch
from yakt.raft import invariants
from yakt.raft.core import ElectionState, LogState
from yakt.raft.effects import ChangeLeader, SaveElection, Send
from yakt.raft.events import (
    LogTrimmed,
    PeerMet,
    Proposed,
    ShutdownRequested,
    SnapshotCreated,
    SnapshotLoaded,
    TimerFired,
)
from yakt.raft.messages import BeginQuorumEpochRequest, FetchRequest
from yakt.raft.roles import Candidate, Follower, Leader, Unattached
from yakt.raft.trust.rules import Finding

LOG = LogState(end_offset=Offset(5), epochs=(OffsetAndEpoch(Epoch(3), Offset(0)),))


@pytest.mark.parametrize(
    ("election", "role", "epoch"),
    [
        (ElectionState(), "unattached", 3),
        (ElectionState(Epoch(2), NodeId(1), key(1)), "unattached", 3),
        (ElectionState(Epoch(3), NodeId(1), key(1)), "resigned", 3),
        (ElectionState(Epoch(4), None, key(1)), "candidate", 4),
        (ElectionState(Epoch(4), NodeId(2), key(1)), "follower", 4),
        (ElectionState(Epoch(4), NodeId(2), None), "follower", 4),
        (ElectionState(Epoch(4), NodeId(9), None), "unattached", 4),
        (ElectionState(Epoch(4), None, key(2)), "unattached", 4),
    ],
)
def test_the_initial_role_follows_from_what_was_stored(election: ElectionState, role: str, epoch: int) -> None:
    """The cases of Kafka's QuorumState.initialize, in its order."""
    replica = Replica.make(log=LOG, election=election)
    assert (replica.core.role_name, replica.core.epoch) == (role, epoch)
    saved = [effect for effect in replica.effects if isinstance(effect, SaveElection)]
    assert bool(saved) is (epoch != election.epoch)


def test_a_candidate_that_is_no_voter_any_more_does_not_stand_again() -> None:
    four, three = (
        Voters(tuple(Voter(NodeId(node), directory(node), ()) for node in ids)) for ids in ((2, 3, 4), (2, 3))
    )
    log = LogState(end_offset=Offset(5), epochs=LOG.epochs, control=((Offset(3), four), (Offset(4), three)))
    replica = Replica.make(log=log, election=ElectionState(Epoch(4), None, key(1)))
    assert replica.core.role_name == "unattached"


def test_a_timer_that_fires_too_early_does_nothing() -> None:
    replica = Replica.make()
    replica.now = type(replica.now)(replica.core.deadline - 0.001)
    assert replica.step(TimerFired()) == []


def test_after_each_timer_the_deadline_is_in_the_future() -> None:
    """Otherwise a driver would call the core again and again."""
    replica = Replica.make(random=lambda: 0.0)
    for _ in range(200):
        before = replica.core.deadline
        replica.now = max(replica.now, before)
        replica.step(TimerFired())
        assert replica.core.deadline > replica.now


def test_a_machine_that_was_suspended_keeps_its_leader() -> None:
    """The others may have been alive all the time, so they get a new timeout."""
    follower, leader = Replica.make(), Replica.make()
    follower.receive(NodeId(2), BeginQuorumEpochRequest(epoch=Epoch(1), leader_id=NodeId(2)))
    leader.lead()
    for replica in (follower, leader):
        role = replica.core.role_name
        replica.now = Instant(replica.now + 3600)
        replica.step(TimerFired())
        assert replica.core.role_name == role
    follower.wait(0.59)
    assert follower.core.role_name == "follower"
    follower.wait(0.02)
    assert follower.core.role_name == "prospective"
    leader.wait(0.91)
    assert leader.core.role_name == "resigned"


def test_a_node_that_is_always_late_still_notices_that_its_leader_is_dead() -> None:
    replica = Replica.make()
    replica.receive(NodeId(2), BeginQuorumEpochRequest(epoch=Epoch(1), leader_id=NodeId(2)))
    for role in ("follower", "prospective"):
        replica.now = Instant(replica.core.quorum.role.deadline + 0.3)
        replica.step(TimerFired())
        assert replica.core.role_name == role


def test_a_deposed_leader_learns_it_before_any_other_effect() -> None:
    replica = Replica.make()
    replica.lead()
    replica.receive(NodeId(3), BeginQuorumEpochRequest(epoch=Epoch(9), leader_id=NodeId(3)))
    assert replica.effects[0] == ChangeLeader(NodeId(3), Epoch(9))


def test_a_new_leader_is_stored_before_it_is_announced() -> None:
    replica = Replica.make()
    replica.lead()
    kinds = [type(effect) for effect in replica.effects]
    assert kinds.index(SaveElection) < kinds.index(ChangeLeader) < kinds.index(Send)


def test_snapshots_move_the_start_of_the_log() -> None:
    replica = Replica.make(1)
    replica.flush()
    replica.step(Proposed(Offset(1), 4, 0, b""))
    replica.flush()
    snapshot_id = OffsetAndEpoch(Epoch(1), Offset(5))
    replica.step(SnapshotCreated(snapshot_id, 10))
    replica.step(LogTrimmed(snapshot_id))
    statistics = replica.core.statistics(replica.now)
    assert (statistics.log_start_offset, statistics.newest_snapshot) == (5, snapshot_id)
    with pytest.raises(AssertionError, match="not committed"):
        replica.step(SnapshotCreated(OffsetAndEpoch(Epoch(1), Offset(9)), 10))


def test_the_voters_of_an_installed_snapshot_are_in_force() -> None:
    replica = Replica.make(log=LOG, election=ElectionState(Epoch(4), NodeId(3), None))
    voters = Voters(tuple(Voter(NodeId(node), directory(node), ()) for node in (2, 3, 4)))
    replica.step(SnapshotLoaded(OffsetAndEpoch(Epoch(4), Offset(9)), (KRaftVersion(1), voters)))
    assert replica.core.voter_ids == (2, 3, 4)
    assert not replica.core.is_voter
    replica.wait(3)
    assert replica.core.role_name == "follower"


def test_queries() -> None:
    replica = Replica.make()
    core = replica.core
    assert (core.is_leader, core.can_activate, core.epoch_start_offset, core.leader_id) == (False, False, None, None)
    replica.lead()
    assert (core.is_leader, core.can_activate, core.epoch_start_offset, core.leader_id) == (True, False, 0, 1)
    replica.flush()
    replica.fetched_by(2, 1)
    assert core.can_activate
    assert core.voter_ids == (1, 2, 3)
    assert core.epoch_at(Offset(0)) == 1
    assert core.epoch_at(Offset(1)) is None
    assert core.epoch_at(Offset(-1)) is None
    assert core.is_voter


def test_a_peer_with_this_nodes_own_id_is_ignored() -> None:
    replica = Replica.make()
    assert replica.step(PeerMet(key(1, "b"))) == []
    assert replica.core.recognizes_voter(key(1))
    assert not replica.core.recognizes_voter(key(1, "b"))


def test_an_observer_whose_leader_is_silent_asks_random_voters() -> None:
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
    replica.core.quorum.trust.note(Finding.KNOWN_BY_OTHER_DISK)
    replica.wait(1.3)
    asked = {effect.to for effect in replica.effects if isinstance(effect, Send)}
    assert asked == {2, 3}
    assert isinstance(replica.core.quorum.role, Follower)
    assert replica.sent(FetchRequest, to=2).max_wait_ms == 0


def test_a_node_without_a_leader_asks_another_voter_if_one_does_not_answer() -> None:
    numbers = iter([0.0] * 3 + [0.0, 0.9] * 50)
    replica = Replica.make(5, election=ElectionState(Epoch(4)), random=lambda: next(numbers), election_timeout=10.0)
    first = replica.sent(FetchRequest)
    asked = {effect.to for effect in replica.effects if isinstance(effect, Send)}
    replica.wait(1.0)
    asked |= {effect.to for effect in replica.effects if isinstance(effect, Send)}
    assert len(asked) > 1, first


def test_a_single_voter_that_shuts_down_sends_nothing() -> None:
    replica = Replica.make(1)
    replica.step(ShutdownRequested())
    assert not any(isinstance(effect, Send) for effect in replica.wait(5))
    assert replica.core.deadline > replica.now


def test_the_same_inputs_give_the_same_effects() -> None:
    script = (
        "cluster 5\nstart\nrun 500ms\npropose 1 3\nrun 20ms\ncrash 1\nrun 500ms\nrestart 1\nrun 1s\nread 1\nrun 50ms"
    )
    outputs = set()
    for _ in range(2):
        cluster = ScriptedCluster()
        chance = random.Random(7)
        outputs.add(cluster.run(script) + repr(chance.random()))
    assert len(outputs) == 1


class TestInvariants:
    """`invariants.check` notices each violation."""

    def test_high_watermark_outside_the_log(self) -> None:
        replica = Replica.make()
        replica.core.quorum.high_watermark = Offset(1)
        with pytest.raises(AssertionError, match="high watermark outside"):
            invariants.check(replica.core.quorum)

    def test_records_are_committed_that_a_majority_does_not_have(self) -> None:
        replica = Replica.make()
        replica.lead()
        replica.core.quorum.high_watermark = Offset(1)
        with pytest.raises(AssertionError, match="records are committed that a majority does not have"):
            invariants.check(replica.core.quorum)

    def test_a_fetch_acknowledges_records_that_are_not_durable(self) -> None:
        replica = Replica.make(log=LOG, election=ElectionState(Epoch(4), NodeId(3), None))
        replica.core.quorum.log.flushed_end = Offset(4)
        with pytest.raises(AssertionError, match="acknowledges records that are not durable"):
            invariants.check(replica.core.quorum)

    def test_an_observer_stands_for_election(self) -> None:
        replica = Replica.make(election=ElectionState(Epoch(4), None, key(1)))
        assert isinstance(replica.core.quorum.role, Candidate)
        replica.core.quorum.trust.note(Finding.KNOWN_BY_OTHER_DISK)
        with pytest.raises(AssertionError, match="an observer stands for election"):
            invariants.check(replica.core.quorum)

    def test_an_observer_with_an_election_timer(self) -> None:
        replica = Replica.make()
        assert isinstance(replica.core.quorum.role, Unattached)
        replica.core.quorum.trust.note(Finding.KNOWN_BY_OTHER_DISK)
        with pytest.raises(AssertionError, match="election timer"):
            invariants.check(replica.core.quorum)

    def test_the_log_has_a_higher_epoch_than_the_node(self) -> None:
        replica = Replica.make()
        replica.core.quorum.log.append(Offset(0), Epoch(9), 1)
        with pytest.raises(AssertionError, match="the log has epoch 9"):
            invariants.check(replica.core.quorum)

    def test_reads_wait_but_no_read_round_is_open(self) -> None:
        replica = Replica.make()
        replica.lead()
        replica.flush()
        replica.fetched_by(2, 1)
        assert isinstance(replica.core.quorum.role, Leader)
        replica.core.quorum.reads.asked = 1
        with pytest.raises(AssertionError, match="no read round is open"):
            invariants.check(replica.core.quorum)

    def test_a_parked_fetch_waits_for_records_that_are_there(self) -> None:
        replica = Replica.make()
        replica.lead()
        replica.flush()
        replica.fetched_by(2, 1)
        replica.core.quorum.log.append(Offset(1), Epoch(1), 1)
        with pytest.raises(AssertionError, match="waits for records that are there"):
            invariants.check(replica.core.quorum)
