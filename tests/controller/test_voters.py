"""Changes of the voters: what the controller adds to what the quorum says, and what it refuses itself."""

import pytest

from tests.controller.cluster import Cluster, code_of
from yakt.batch import KRaftVersion
from yakt.controller.decision import QuorumRecords, VoterChange
from yakt.errors import RefusedError
from yakt.ids import Instant, NodeId, ReplicaKey, Uuid
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer
from yakt.metadata.codec import decode
from yakt.metadata.records import BrokerEndpoint, BrokerFeature, NoOpRecord
from yakt.metadata.tags import origin_tag_of

NODE_4 = ReplicaKey(NodeId(4), Uuid(b"\x04" * 16))


class ThreeVoters:
    """A quorum of the nodes 1 to 3 in which every change is possible, at some level of kraft.version."""

    def __init__(self, level: int) -> None:
        self.count = 1 if level else 2
        self.changed_end: int | None = None

    def missing_voters(self, kraft_version: int) -> tuple[int, ...]:
        return ()

    def plan(self, command: c.AddVoter | c.RemoveVoter, now: Instant) -> QuorumRecords:
        return QuorumRecords(1, self.count, VoterChange(NODE_4, True, (1, 2, 3, 4)))

    def find_change(self, offset: int) -> int | None:
        return self.changed_end


def quorum_of(cluster: Cluster) -> ThreeVoters:
    quorum = cluster.active._context.quorum
    assert isinstance(quorum, ThreeVoters)
    return quorum


def cluster_at(level: int) -> Cluster:
    cluster = Cluster()
    if level:
        for image in (cluster.image, cluster.follower):
            image.skip(image.end_offset + 1, cluster.epoch, (KRaftVersion(level),))
        cluster.lead()
    cluster.active.take_batches()
    cluster.active._context.quorum = ThreeVoters(level)
    return cluster


@pytest.mark.parametrize("level", [0, 1])
def test_the_record_before_the_new_voters_says_who_asked_for_them(level: int) -> None:
    cluster = cluster_at(level)
    before = cluster.active.end_offset
    outcome = cluster.submit(c.AddVoter(4), request="r1")
    assert isinstance(outcome.result, Answer)
    raised = {} if level else {"kraft_version": 1}
    assert outcome.result.pairs == {"offset": outcome.end_offset - 1, "voters": [1, 2, 3, 4], **raised}
    data, control = cluster.active.take_batches()
    assert isinstance(data, list)
    [record] = map(decode, data)
    assert isinstance(record, NoOpRecord)
    origin = origin_tag_of(record)
    assert origin is not None
    assert (origin.by, origin.request) == ("test", "r1")
    assert isinstance(control, QuorumRecords)
    assert outcome.end_offset == cluster.active.end_offset == before + 1 + control.count


def test_a_repeated_change_is_answered_as_the_first_time() -> None:
    cluster = cluster_at(1)
    first = cluster.submit(c.AddVoter(4), request="r1")
    cluster.active.take_batches()
    quorum_of(cluster).changed_end = first.end_offset
    again = cluster.submit(c.AddVoter(4), request="r1")
    assert again.result == first.result
    assert not again.wrote
    assert cluster.active.take_batches() == []


def test_a_repeated_change_is_written_again_if_its_voter_set_never_reached_the_log() -> None:
    """The record of the request comes before the new set of voters, and was all that the next leader had."""
    cluster = cluster_at(1)
    first = cluster.submit(c.AddVoter(4), request="r1")
    cluster.active.take_batches()
    assert quorum_of(cluster).changed_end is None
    again = cluster.submit(c.AddVoter(4), request="r1")
    assert again.wrote
    assert again.end_offset > first.end_offset


def test_a_second_change_in_the_same_turn_is_refused() -> None:
    """The core would be asked for the second before it has appended the first."""
    cluster = cluster_at(1)
    assert cluster.submit(c.AddVoter(4)).wrote
    assert code_of(cluster.submit(c.AddVoter(5))) == "CHANGE_IN_PROGRESS"
    cluster.active.take_batches()
    assert cluster.submit(c.AddVoter(5)).wrote


def test_check_shows_the_voters_and_changes_nothing() -> None:
    cluster = cluster_at(0)
    outcome = cluster.submit(c.AddVoter(4), check=True)
    assert isinstance(outcome.result, Answer)
    assert outcome.result.pairs["voters"] == [1, 2, 3, 4]
    assert cluster.active.take_batches() == []


def register(cluster: Cluster, broker_id: int, features: tuple[BrokerFeature, ...]) -> None:
    cluster.do(
        c.RegisterKafkaBroker(
            broker_id,
            "yakt-test",
            Uuid(b"\x0b" * 16),
            (BrokerEndpoint("PLAINTEXT", "b", 9092, 0),),
            features,
            None,
            (Uuid(b"\x0c" * 16),),
        )
    )


def test_a_broker_that_cannot_read_the_voters_keeps_the_level_at_0() -> None:
    cluster = cluster_at(0)
    register(cluster, 11, (BrokerFeature("metadata.version", 1, 21),))
    cluster.active.take_batches()
    refused = cluster.submit(c.AddVoter(4)).result
    assert isinstance(refused, RefusedError)
    assert refused.code == "UNSUPPORTED_VERSION"
    assert "broker 11 cannot read: upgrade it to Kafka 3.9 or later" in refused.message


def test_a_node_with_the_id_of_a_broker_is_not_added() -> None:
    cluster = cluster_at(1)
    register(cluster, 4, (BrokerFeature("metadata.version", 1, 21), BrokerFeature("kraft.version", 0, 1)))
    cluster.active.take_batches()
    refused = cluster.submit(c.AddVoter(4)).result
    assert isinstance(refused, RefusedError)
    assert (refused.code, refused.hint) == ("CONFLICT", "BROKER SHOW 4")
