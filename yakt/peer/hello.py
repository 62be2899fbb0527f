"""The checks of a hello and of its answer: which protocol version to speak, and which nodes to refuse and why.

PROTOCOL.md specifies them under "Hello". Pure functions.
"""

import attrs

from yakt.errors import RemoteProtocolError
from yakt.ids import NodeId, ReplicaKey
from yakt.peer.messages import Identity, Refusal, Welcome
from yakt.raft.trust.rules import are_strangers

_OTHER_LINEAGE = (
    "the two nodes have different lineages, after a restore or a recovery, or because a new cluster was bootstrapped "
    "from empty directories; HEALTH says what to do"
)


@attrs.frozen
class Verdict:
    """The accepting node's decision on a hello: the `protocol` to speak, or a `refusal` with its reason in words."""

    refusal: Refusal
    message: str
    protocol: int


def negotiate(ours: Identity, theirs: Identity) -> int | None:
    """The highest protocol version that both nodes speak; None if they have none in common."""
    highest = min(ours.protocol_max, theirs.protocol_max)
    return highest if highest >= max(ours.protocol_min, theirs.protocol_min) else None


def is_stranger(me: Identity, other: Identity) -> bool:
    """Whether the other node has this cluster's id, but another lineage."""
    if me.standing is None or other.cluster_id != me.cluster_id:
        return False
    return are_strangers(me.standing.lineage_id, me.standing.disks, other.standing)


def check_hello(me: Identity, hello: Identity, connected: ReplicaKey | None, *, has_place: bool) -> Verdict:
    """Decide on a hello as the accepting node.

    `connected` is the replica with the same id that is connected now and counts as a voter, if there is one;
    `has_place` says whether the node is known, or there is a slot for another observer.

    The cluster id is checked first, so that a node of another cluster learns that, and not that its version is wrong.
    """

    def refuse(refusal: Refusal, message: str) -> Verdict:
        return Verdict(refusal, message, protocol=0)

    if hello.cluster_id != me.cluster_id:
        return refuse(Refusal.CLUSTER, f"this is cluster {me.cluster_id!r}, not {_quote(hello.cluster_id)}")
    protocol = negotiate(me, hello)
    if protocol is None:
        return refuse(Refusal.PROTOCOL, _disjoint(me, hello))
    if hello.node_id == me.node_id:
        return refuse(
            Refusal.OWN_ID,
            f"node id {me.node_id} is this node's own: two nodes have the same id, or a node connects to itself",
        )
    if (lowest_id := _lowest_id(hello)) < 0:
        return refuse(Refusal.NOT_A_MEMBER, f"{lowest_id} is not a valid node id: it must be 0 or more")
    if is_stranger(me, hello):
        return refuse(Refusal.HISTORY, _OTHER_LINEAGE)
    if not has_place:
        return refuse(Refusal.NOT_A_MEMBER, "too many observers are connected: stop some, or add them as voters")
    if connected is not None and connected != hello.key:
        return refuse(
            Refusal.IMPOSTOR, f"another node {hello.node_id} is connected, and its data directory is the known one"
        )
    return Verdict(Refusal.NONE, "", protocol)


def check_welcome(me: Identity, welcome: Welcome, dialled: NodeId) -> int:
    """Check the answer to this node's hello; returns the protocol version to speak.

    Raises RemoteProtocolError if this node is refused, or has reached another node than `dialled`.
    """
    theirs = welcome.identity
    if welcome.refusal is not Refusal.NONE:
        raise RemoteProtocolError(
            f"refused by node {theirs.node_id}: {_quote(welcome.message)} ({welcome.refusal.name})"
        )
    if theirs.cluster_id != me.cluster_id:
        raise RemoteProtocolError(f"it belongs to cluster {_quote(theirs.cluster_id)}, not {me.cluster_id!r}")
    if theirs.node_id != dialled:
        raise RemoteProtocolError(f"it is node {theirs.node_id}, not {dialled}: check the voters' addresses")
    if (lowest_id := _lowest_id(theirs)) < 0:
        raise RemoteProtocolError(f"it names {lowest_id} as a voter, but a node id must be 0 or more")
    if is_stranger(me, theirs):
        raise RemoteProtocolError(_OTHER_LINEAGE)
    if negotiate(me, theirs) != welcome.protocol:
        raise RemoteProtocolError(f"it chose protocol {welcome.protocol}, but {_disjoint(me, theirs)}")
    return welcome.protocol


def _lowest_id(hello: Identity) -> NodeId:
    """The lowest id of the sender and its voters. The receiver may store these, and cannot read negative ones back."""
    if hello.standing is None:
        return hello.node_id
    return min([hello.node_id, *hello.standing.voters, *(disk.id for disk in hello.standing.disks)])


def _disjoint(me: Identity, you: Identity) -> str:
    return (
        f"node {me.node_id} speaks protocols {me.protocol_min}-{me.protocol_max}, "
        f"node {you.node_id} {you.protocol_min}-{you.protocol_max}"
    )


def _quote(text: str) -> str:
    """Text of an unknown sender, quoted and cut so that it can be sent back and logged."""
    return repr(text if len(text) <= 200 else text[:200] + "…")
