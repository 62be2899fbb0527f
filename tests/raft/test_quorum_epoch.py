"""BeginQuorumEpoch and EndQuorumEpoch."""

import pytest

from tests.raft.replica import Replica, key
from yakt.ids import Epoch, NodeId, OffsetAndEpoch
from yakt.raft.core import KRAFT_VERSIONS, ElectionState, LogState
from yakt.raft.effects import Send
from yakt.raft.events import LinkOpened, PeerMet, ShutdownRequested
from yakt.raft.messages import (
    BeginQuorumEpochRequest,
    EndQuorumEpochRequest,
    Error,
    FetchRequest,
    FetchResponse,
    PeerState,
    QuorumEpochResponse,
    VoteRequest,
)
from yakt.raft.quorum import EPOCH_MAX
from yakt.raft.quorum_epoch import successor_backoff

OURS = b"our own lineage."
LOG = LogState(end_offset=3, epochs=(OffsetAndEpoch(1, 0),), lineage_id=OURS)


@pytest.mark.parametrize(
    ("successors", "me", "expected"),
    [
        ((1, 2), 1, 0.0),
        ((2, 1), 1, 0.5),
        ((2, 3, 1), 1, 0.5),
        ((2, 1, 3), 1, 0.25),
        ((2, 3, 4, 1), 1, 0.5),
        ((2, 1, 3, 4), 1, 0.125),
        ((2, 3, 1, 4), 1, 0.25),
        ((2, 3), 1, 1.0),
        ((), 1, 1.0),
    ],
)
def test_successor_backoff(successors: tuple[int, ...], me: int, expected: float) -> None:
    assert successor_backoff(1.0, tuple(map(NodeId, successors)), NodeId(me)) == expected


def begins(replica: Replica) -> list[int]:
    return [
        effect.to
        for effect in replica.effects
        if isinstance(effect, Send) and isinstance(effect.message, BeginQuorumEpochRequest)
    ]


def test_a_leader_announces_itself_to_voters_that_do_not_fetch() -> None:
    replica = Replica.make()
    replica.lead()
    assert begins(replica) == [2, 3]
    replica.flush()
    replica.wait(0.1)
    replica.fetched_by(2, 1)
    replica.wait(0.2)
    assert begins(replica) == [3]


def test_a_leader_announces_itself_to_a_voter_that_connects() -> None:
    replica = Replica.make()
    replica.lead()
    replica.step(LinkOpened(NodeId(3), recognized_as_voter=True))
    assert begins(replica) == [3]
    replica.flush()
    replica.fetched_by(3, 1)
    replica.step(LinkOpened(NodeId(3), recognized_as_voter=True))
    assert begins(replica) == []


def test_a_leader_that_receives_a_higher_epoch_is_deposed() -> None:
    replica = Replica.make()
    replica.lead()
    correlation = replica.correlation(BeginQuorumEpochRequest, 2)
    response = QuorumEpochResponse(
        error=Error.FENCED_LEADER_EPOCH, leader_id=NodeId(3), epoch=Epoch(replica.core.epoch + 1)
    )
    replica.receive(NodeId(2), response, correlation + 1000)
    assert replica.core.is_leader, "the response answers no request"
    replica.receive(NodeId(2), response, correlation)
    assert (replica.core.role_name, replica.core.leader_id) == ("follower", 3)


def test_a_second_leader_of_one_epoch_is_refused() -> None:
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
    replica.receive(NodeId(2), BeginQuorumEpochRequest(epoch=Epoch(4), leader_id=NodeId(2)))
    assert replica.sent(QuorumEpochResponse) == QuorumEpochResponse(error=Error.INVALID_REQUEST, leader_id=3, epoch=4)
    assert replica.core.leader_id == 3


def follower_of_3(epoch=4, log=LOG):
    return Replica.make(election=ElectionState(epoch, 3), log=log)


def leaves_its_epoch(replica, sender=2, disk="a", lineage=OURS, **fields):
    """Whether the replica enters another epoch when `sender` announces itself as the leader of the current one."""
    epoch = replica.core.epoch
    replica.step(PeerMet(key(sender, disk), (), KRAFT_VERSIONS, standing=PeerState(lineage, (1, 2, 3), -1)))
    replica.receive(sender, BeginQuorumEpochRequest(**{"epoch": epoch, "leader_id": sender, **fields}))
    return replica.core.epoch != epoch


@pytest.mark.parametrize("voter", [None, key(1)])
def test_a_voter_without_a_leader_ends_an_epoch_that_has_a_second_leader(voter):
    replica = follower_of_3()
    assert leaves_its_epoch(replica, voter=voter)
    assert replica.sent(QuorumEpochResponse) == QuorumEpochResponse(
        error=Error.FENCED_LEADER_EPOCH, leader_id=None, epoch=5
    )


@pytest.mark.parametrize(
    "claim",
    [
        {"sender": 3},
        {"sender": 4},
        {"epoch": 3},
        {"disk": "b"},
        {"lineage": b"another lineage."},
        {"lineage": None},
        {"cluster_id": "another"},
        {"voter": key(1, "b")},
    ],
    ids=str,
)
def test_only_a_second_leader_among_the_voters_of_this_lineage_ends_an_epoch(claim):
    assert not leaves_its_epoch(follower_of_3(), **claim)


def test_a_claim_on_behalf_of_another_voter_ends_no_epoch():
    replica = follower_of_3()
    replica.step(PeerMet(key(2), (), KRAFT_VERSIONS, standing=PeerState(OURS, (1, 2, 3), -1)))
    assert not leaves_its_epoch(replica, sender=4, leader_id=2)


def test_a_second_leader_does_not_disturb_a_leader_or_a_follower_that_hears_it():
    follower = follower_of_3()
    follower.receive(3, FetchResponse(leader_id=3, epoch=4), follower.correlation(FetchRequest, 3))
    assert not leaves_its_epoch(follower)

    leader = follower_of_3()
    leader.lead()
    assert not leaves_its_epoch(leader)


def test_an_observer_or_a_node_without_a_log_deposes_no_second_leader():
    assert not leaves_its_epoch(follower_of_3(log=LogState(lineage_id=OURS)))

    observer = follower_of_3()
    observer.step(LinkOpened(3, recognized_as_voter=False))
    assert not leaves_its_epoch(observer)


def test_a_second_leader_is_deposed_only_if_an_epoch_is_left_for_an_election():
    assert leaves_its_epoch(follower_of_3(EPOCH_MAX - 2))
    assert not leaves_its_epoch(follower_of_3(EPOCH_MAX - 1))


def test_the_first_preferred_successor_stands_at_once_and_the_others_later() -> None:
    for successors, wait in (((1, 2), 0.0), ((2, 1), 0.15)):
        replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
        request = EndQuorumEpochRequest(
            epoch=Epoch(4), leader_id=NodeId(3), preferred_successors=tuple(map(NodeId, successors))
        )
        replica.receive(NodeId(3), request)
        assert replica.sent(QuorumEpochResponse).error is Error.NONE
        assert replica.core.deadline == wait
        replica.wait(wait)
        assert replica.sent(VoteRequest).pre_vote


def test_a_resignation_in_a_higher_epoch_raises_the_epoch() -> None:
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
    request = EndQuorumEpochRequest(epoch=Epoch(6), leader_id=NodeId(2), preferred_successors=(NodeId(3), NodeId(1)))
    replica.receive(NodeId(2), request)
    assert (replica.core.role_name, replica.core.epoch) == ("follower", 6)


def test_a_resigned_leader_repeats_end_quorum_epoch_until_all_voters_have_acknowledged_it() -> None:
    replica = Replica.make()
    replica.lead()
    replica.step(ShutdownRequested())
    assert replica.core.statistics(replica.now).is_handing_over
    for node in (2, 3):
        correlation = replica.core.quorum.role.correlations[NodeId(node)]  # type: ignore[union-attr, index]
        response = QuorumEpochResponse(leader_id=NodeId(1), epoch=replica.core.epoch)
        replica.receive(NodeId(node), response, correlation)
    assert not replica.core.statistics(replica.now).is_handing_over
    assert replica.wait(0.2) == []


def test_a_resigned_leader_stands_only_in_a_higher_epoch() -> None:
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(1), None))
    assert replica.core.leader_id is None
    replica.wait(0.3)
    assert (replica.core.role_name, replica.core.epoch) == ("unattached", 5)


def test_a_response_that_was_overtaken_by_the_resignation_does_not_keep_the_successor_from_standing() -> None:
    """The two travel over different connections."""
    replica = Replica.make(election=ElectionState(Epoch(4), NodeId(3), None))
    correlation = replica.correlation(FetchRequest, 3)
    replica.receive(NodeId(3), EndQuorumEpochRequest(epoch=Epoch(4), leader_id=NodeId(3), preferred_successors=(1, 2)))
    replica.receive(NodeId(3), FetchResponse(leader_id=NodeId(3), epoch=Epoch(4)), correlation)
    replica.wait(0.001)
    assert replica.core.role_name == "prospective"
