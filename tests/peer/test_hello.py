"""Which hellos are accepted, and in which protocol version two nodes speak."""

import attrs
import pytest

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId, ReplicaKey, Uuid
from yakt.peer import codec
from yakt.peer.hello import check_hello, check_welcome, negotiate
from yakt.peer.messages import Identity, Refusal, Welcome
from yakt.raft.messages import PeerState


def identity(node: int, protocol_min: int = 1, protocol_max: int = 1, *, cluster: str = "c") -> Identity:
    return Identity(
        protocol_min=protocol_min,
        protocol_max=protocol_max,
        cluster_id=cluster,
        node_id=NodeId(node),
        directory_id=Uuid(bytes([node % 256]) * 16),
    )


ME = identity(1)


@pytest.mark.parametrize(
    ("ours", "theirs", "spoken"),
    [
        ((1, 1), (1, 1), 1),
        ((1, 2), (2, 3), 2),
        ((2, 3), (1, 2), 2),
        ((1, 3), (1, 3), 3),
        ((1, 3), (2, 2), 2),
        ((1, 1), (2, 3), None),
        ((2, 3), (1, 1), None),
    ],
)
def test_the_highest_common_version_is_spoken(
    ours: tuple[int, int], theirs: tuple[int, int], spoken: int | None
) -> None:
    assert negotiate(identity(1, *ours), identity(2, *theirs)) == spoken


@pytest.mark.parametrize(
    ("hello", "refusal"),
    [
        (identity(2), Refusal.NONE),
        (identity(2, cluster="d"), Refusal.CLUSTER),
        (identity(2, 2, 3), Refusal.PROTOCOL),
        (identity(1), Refusal.OWN_ID),
        (identity(-1), Refusal.NOT_A_MEMBER),
        # With several faults the cluster is named first, then the protocol.
        (identity(-1, 2, 3, cluster="d"), Refusal.CLUSTER),
        (identity(-1, 2, 3), Refusal.PROTOCOL),
    ],
)
def test_a_hello_is_accepted_or_refused(hello: Identity, refusal: Refusal) -> None:
    verdict = check_hello(ME, hello, None, has_place=True)
    assert verdict.refusal is refusal
    assert bool(verdict.message) == (refusal is not Refusal.NONE)
    assert verdict.protocol == (1 if refusal is Refusal.NONE else 0)


def test_one_observer_too_many_is_refused() -> None:
    verdict = check_hello(ME, identity(4), None, has_place=False)
    assert verdict.refusal is Refusal.NOT_A_MEMBER
    assert "too many observers" in verdict.message


def test_another_replica_with_the_id_of_a_connected_one_is_refused() -> None:
    hello = identity(2)
    again = check_hello(ME, hello, hello.key, has_place=True)
    assert again.refusal is Refusal.NONE
    other = check_hello(ME, hello, ReplicaKey(NodeId(2), Uuid(b"x" * 16)), has_place=True)
    assert other.refusal is Refusal.IMPOSTOR


@pytest.mark.parametrize(
    ("welcome", "complaint"),
    [
        (Welcome(refusal=Refusal.CLUSTER, message="go away", identity=identity(2)), "refused by node 2: 'go away'"),
        (Welcome(protocol=1, identity=identity(2, cluster="d")), "belongs to cluster 'd', not 'c'"),
        (Welcome(protocol=1, identity=identity(3)), "it is node 3, not 2"),
        (Welcome(protocol=2, identity=identity(2, 1, 2)), "it chose protocol 2"),
        (Welcome(protocol=0, identity=identity(2)), "it chose protocol 0"),
    ],
)
def test_the_answer_to_a_hello_is_checked(welcome: Welcome, complaint: str) -> None:
    assert check_welcome(ME, Welcome(protocol=1, identity=identity(2)), NodeId(2)) == 1
    with pytest.raises(RemoteProtocolError, match=complaint):
        check_welcome(ME, welcome, NodeId(2))


def test_a_refusal_that_quotes_a_long_cluster_id_fits_into_its_frame() -> None:
    hello = attrs.evolve(identity(2), cluster_id="\n" * 4000)
    verdict = check_hello(ME, hello, None, has_place=True)
    assert "\n" not in verdict.message
    codec.encode_welcome(Welcome(refusal=verdict.refusal, message=verdict.message, identity=ME))


@pytest.mark.parametrize(("voters", "disks"), [((1, -2), ()), ((1, 2), (ReplicaKey(-2, bytes(16)),))])
def test_a_negative_voter_is_refused_in_both_directions(voters, disks):
    """An empty node would store the id, and could not read that file at its next start."""
    hello = attrs.evolve(identity(2), standing=PeerState(None, voters, -1, disks=disks))
    assert check_hello(ME, hello, None, has_place=True).refusal is Refusal.NOT_A_MEMBER
    with pytest.raises(RemoteProtocolError, match="it names -2 as a voter"):
        check_welcome(ME, Welcome(protocol=1, identity=hello), NodeId(2))
