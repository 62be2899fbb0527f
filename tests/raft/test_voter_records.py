"""When a leader writes KRaftVersion and Voters records. The transcripts kraft_version_* show what it writes."""

from tests.raft.replica import Replica, key
from tests.raft.scripted import directory
from yakt.batch import Endpoint, KRaftVersion, LeaderChange, RecordBatch, Voter, Voters
from yakt.ids import Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.raft.core import ElectionState, LogState
from yakt.raft.effects import Append
from yakt.raft.events import LinkLost, LinkOpened, PeerMet, VoterRecordsRequested
from yakt.raft.messages import FetchRequest, FetchResponse


def at(port: int) -> tuple[Endpoint, ...]:
    return (Endpoint("CONTROLLER", "127.0.0.1", port),)


VOTERS = Voters(tuple(Voter(NodeId(node), directory(node), at(7400 + node)) for node in (1, 2, 3)))


def written(replica: Replica) -> list[Voters | KRaftVersion]:
    return [
        record
        for effect in replica.effects
        if isinstance(effect, Append)
        for batch in effect.batches
        for record in batch.control
        if isinstance(record, Voters | KRaftVersion)
    ]


def leading() -> Replica:
    """A leader at kraft.version 1 whose voter set is committed."""
    replica = Replica.make(log=LogState(control=((Offset(-1), KRaftVersion(1)), (Offset(-1), VOTERS))))
    replica.lead()
    replica.flush()
    replica.fetched_by(2, 3)
    assert replica.core.high_watermark == 3
    return replica


def test_a_request_for_kraft_version_does_not_write_a_second_uncommitted_voter_set() -> None:
    replica = leading()
    replica.step(PeerMet(key(2), at(7502), (0, 1)))
    replica.step(VoterRecordsRequested())
    assert len(written(replica)) == 1
    replica.step(PeerMet(key(3), at(7503), (0, 1)))
    replica.step(VoterRecordsRequested(kraft_version=1))
    assert written(replica) == []
    replica.flush()
    replica.fetched_by(2, 4)
    replica.step(VoterRecordsRequested())
    assert len(written(replica)) == 1


def test_no_voter_set_is_written_before_the_leader_has_committed_a_record_of_its_epoch() -> None:
    replica = Replica.make(log=LogState(control=((Offset(-1), KRaftVersion(1)), (Offset(-1), VOTERS))))
    replica.lead()
    replica.step(PeerMet(key(2), at(7502), (0, 1)))
    assert not replica.core.are_voter_records_due
    for requested in (0, 1):
        replica.step(VoterRecordsRequested(kraft_version=requested))
        assert written(replica) == []


def test_a_new_leader_does_not_rely_on_what_the_last_one_has_committed() -> None:
    """The last voter set that it knows is committed, but the last leader may have written and committed another one."""
    log = LogState(
        end_offset=Offset(5),
        epochs=(OffsetAndEpoch(Epoch(1), Offset(0)),),
        control=((Offset(1), KRaftVersion(1)), (Offset(2), VOTERS)),
    )
    replica = Replica.make(log=log, election=ElectionState(Epoch(1), NodeId(3), None))
    response = FetchResponse(leader_id=NodeId(3), epoch=Epoch(1), high_watermark=Offset(5))
    replica.receive(NodeId(3), response, replica.correlation(FetchRequest, 3))
    replica.step(LinkLost(NodeId(3)))
    replica.lead()
    assert replica.core.high_watermark == 5
    replica.step(PeerMet(key(2), at(7502), (0, 1)))
    replica.step(VoterRecordsRequested())
    assert written(replica) == []


def test_an_operator_can_raise_kraft_version_once_all_voters_support_it() -> None:
    replica = Replica.make(endpoints=at(7401))
    replica.lead()
    replica.flush()
    replica.fetched_by(2, 1)
    replica.step(PeerMet(key(2), at(7402), (0, 1)))
    for endpoints, versions in (((), (0, 1)), (at(7403), (0, 0))):
        replica.step(PeerMet(key(3), endpoints, versions))
        assert replica.core.voters_not_ready_for(1) == (3,)
        replica.step(VoterRecordsRequested(kraft_version=1))
        assert written(replica) == []
    replica.step(PeerMet(key(3), at(7403), (0, 1)))
    replica.step(VoterRecordsRequested())
    assert written(replica) == [], "nobody has asked for it"
    replica.step(VoterRecordsRequested(kraft_version=1))
    assert written(replica) == [KRaftVersion(1), VOTERS]


def test_a_voter_without_a_listener_keeps_the_endpoints_of_the_last_record() -> None:
    replica = leading()
    replica.step(PeerMet(key(2), (), (0, 1)))
    replica.step(VoterRecordsRequested())
    assert written(replica) == []


def test_a_voter_that_describes_itself_as_before_needs_no_record() -> None:
    replica = leading()
    replica.step(VoterRecordsRequested())
    replica.step(PeerMet(key(2), at(7402), (0, 1)))
    replica.step(VoterRecordsRequested())
    assert written(replica) == []
    replica.step(PeerMet(key(2), at(7402), (0, 1)))
    assert not replica.core.are_voter_records_due


def test_a_node_whose_disk_was_replaced_is_a_voter_once_the_log_names_its_new_directory_id() -> None:
    """It remained an observer until its next restart."""
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
    correlation = replica.correlation(FetchRequest, 3)
    replica.step(LinkOpened(NodeId(2), recognized_as_voter=False))
    assert not replica.core.is_voter
    batch = RecordBatch(Offset(0), Epoch(4), 2, 0, b"", (LeaderChange(NodeId(3), (1, 2, 3), (2, 3)), VOTERS))
    response = FetchResponse(leader_id=NodeId(3), epoch=Epoch(4), records=(batch,))
    replica.receive(NodeId(3), response, correlation)
    assert replica.core.is_voter
    replica.wait(0.7)
    assert replica.core.role_name == "prospective"
