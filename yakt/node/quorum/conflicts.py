"""What is wrong between this node and others, or with their configurations, in words for HEALTH and the log. Pure.

`yakt.raft.trust` has the rules; this module says what they have met, and what to do.
"""

from collections.abc import Iterator, Sequence

from yakt.ids import ZERO_UUID, Instant, NodeId, Uuid, format_uuid
from yakt.raft.peers import Distrust
from yakt.raft.quorum import Quorum

STRANGER_S = 10.0
"""A node of another history is named for so long after its last hello. While it runs, it dials once a second."""


def strangers(quorum: Quorum, now: Instant) -> list[NodeId]:
    """The nodes of other histories that run now."""
    return sorted(node for node, peer in quorum.strangers.items() if now - peer.met_at <= STRANGER_S)


def describe(quorum: Quorum, now: Instant) -> list[str]:
    """One sentence for each conflict."""
    if quorum.is_second_cluster and quorum.log.end_offset:
        return [_second_cluster(quorum)]
    return [*_of_histories(quorum, now), *_of_leaders(quorum), *_of_snapshots(quorum), *_of_files(quorum)]


def _second_cluster(quorum: Quorum) -> str:
    me = quorum.me.id
    return (
        f"node {me} has begun a new cluster with an empty directory, but other nodes know it as one of their voters, "
        "so it no longer leads. To join them, stop it, name all voters in its `voters`, move its directory away, start "
        f"it, and type QUORUM REPLACE id={me}. To keep the new cluster instead, stop the others and restart this node"
    )


def _of_histories(quorum: Quorum, now: Instant) -> Iterator[str]:
    for node in strangers(quorum, now):
        said = quorum.strangers[node].standing
        assert said is not None
        yield (
            f"node {node} has another history ({_name(said.history_id)}) than node {quorum.me.id} "
            f"({_name(quorum.history_id)}), as after a restore, a recovery or a new start, so they take nothing from "
            "one another. "
            "Stop the nodes of the history that you do not want, move their directories away, start them, and let each "
            "vote with QUORUM REPLACE id=ID"
        )


def _name(history_id: Uuid | None) -> str:
    return "the first" if history_id is None or history_id == ZERO_UUID else format_uuid(history_id)


def _of_leaders(quorum: Quorum) -> Iterator[str]:
    me = quorum.me.id
    for node, distrust in sorted(quorum.distrusted.items()):
        peer = quorum.peers[node]
        if peer.refusal is not None:
            yield (
                f"node {me} refuses to remove its records from offset {peer.refusal.offset} on, which node {node} "
                f"lacks as the leader of epoch {peer.refusal.epoch}: a disk was rolled back or restored, and this "
                "directory may have the only copy. `yakt log` shows them. To give them up, move the directory away, "
                f"start node {me}, and type QUORUM REPLACE id={me}; to keep them, stop all nodes, and use yakt recover "
                "on this directory"
            )
        elif distrust is Distrust.OTHER_DISK and peer.claimed_epoch >= 0:
            yield (
                f"node {node} claims to lead, but not with the disk that votes, and is not followed: stop it, name all "
                f"voters in its `voters`, move its directory away, start it, and type QUORUM REPLACE id={node}"
            )


def _of_snapshots(quorum: Quorum) -> Iterator[str]:
    damaged, leader = quorum.damaged_download, quorum.leader_id
    if damaged is not None and damaged.epoch == quorum.epoch:
        yield (
            f"node {quorum.me.id} cannot catch up, because the snapshot at offset {damaged.snapshot_id.offset} that "
            f"node {leader} has sent is damaged. It will try again. To end this, let another node lead with QUORUM "
            f"TRANSFER, or type SNAPSHOT CREATE at node {leader} after a write; and see to the disk of node {leader}"
        )


def _of_files(quorum: Quorum) -> Iterator[str]:
    voters = quorum.voters
    yield from unsafe_files(quorum, voters.ids)
    for node, named in _files(quorum, (quorum.me.id, *voters.others)):
        if voters.is_in_log or named == voters.ids or named == (node,):
            continue
        if quorum.log.end_offset:
            yield (
                f"the configuration of node {node} names the voters {list(named)}, but they are {list(voters.ids)}: "
                "once there is a log, `voters` only gives addresses. Correct it, or change who votes with QUORUM ADD "
                "and QUORUM REMOVE; if the others are lost for good, use yakt recover"
            )
        else:
            yield (
                f"the configuration of node {node} names the voters {list(named)}, and that of node {quorum.me.id} "
                f"{list(voters.ids)}: make `voters` the same on all nodes"
            )


def unsafe_files(quorum: Quorum, voters: Sequence[NodeId]) -> list[str]:
    """Which of these voters would begin a cluster of their own if they lost their disks."""
    return [
        f"the configuration of node {node} names no other voter, so with an empty disk it would begin a new cluster: "
        "add the others to its `voters`, and restart it. Only QUORUM REMOVE and yakt recover take voters away"
        for node, named in _files(quorum, voters)
        if named == (node,) and len(voters) > 1
    ]


def _files(quorum: Quorum, nodes: Sequence[NodeId]) -> Iterator[tuple[NodeId, tuple[NodeId, ...]]]:
    """The voters that the configuration of each of these nodes names, as far as that is known."""
    for node in nodes:
        peer = quorum.peers.get(node)
        said = None if peer is None else peer.standing
        named = quorum.named_in_file if node == quorum.me.id else () if said is None else said.named_in_file
        if named:
            yield node, named
