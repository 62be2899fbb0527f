"""What is wrong between this node and others, or with their configurations, in words for HEALTH and the log. Pure.

`yakt.raft.trust` has the rules; this module says what they have met, and what to do.
"""

from collections.abc import Iterator

from yakt.ids import ZERO_UUID, NodeId, Uuid, format_uuid
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.node.replica.unsafe_files import PeerAddress, unsafe_files
from yakt.raft.statistics import Statistics
from yakt.raft.trust.rules import DiskStatus, is_unsafe_file


def describe(node: Statistics, address_of: PeerAddress = lambda _: None, file: str = "") -> list[Reason]:
    """One reason for each conflict. `file` is the path of this node's configuration, if that is known."""
    if node.verdicts.own is DiskStatus.SECOND_CLUSTER and node.log_end_offset:
        return [_second_cluster(node.me.id)]
    if node.verdicts.own is DiskStatus.SECOND_RESTORE:
        return [_second_restore(node.me.id), *_of_lineages(node)]
    unsafe = unsafe_files(node, [voter.id for voter in node.voters], address_of, file)
    return [*_of_lineages(node), *_of_leaders(node), *_of_snapshots(node), *unsafe, *_of_files(node)]


def _second_restore(me: NodeId) -> Reason:
    return Reason(
        ReasonCode.SECOND_RESTORE,
        f"node {me} was restored or recovered as the only voter, but this cluster was also restored on other nodes, or "
        f"goes on there with more voters. To prevent split brain, node {me} no longer leads. To join the others, stop "
        f"it, move its directory away, name all voters in its `voters`, start it, and type QUORUM ENSURE id={me}. To "
        "keep this node's data instead, stop all nodes, delete yakt.given-way in its data directory, and start only it",
    )


def _second_cluster(me: NodeId) -> Reason:
    return Reason(
        ReasonCode.SECOND_CLUSTER,
        f"node {me} has begun a new cluster with an empty directory, but other nodes know it as one of their voters, "
        "so it no longer leads. To join them, stop it, name all voters in its `voters`, move its directory away, start "
        f"it, and type QUORUM REPLACE id={me}. To keep the new cluster instead, stop the others and restart this node",
    )


def _of_lineages(node: Statistics) -> Iterator[Reason]:
    """Neither side can know which lineage the operator wants, so the advice names none and first says how to choose."""
    has_leader = node.hears_leader or node.leader_id == node.me.id
    for other, lineage_id in sorted(node.verdicts.strangers.items()):
        state = "The two take nothing from one another"
        if has_leader and other in node.verdicts.serving_strangers:
            state = "This is split brain: both have a leader, and a write to one never reaches the other"
        yield Reason(
            ReasonCode.OTHER_LINEAGE,
            f"node {other} has another lineage ({_name(lineage_id)}) than node {node.me.id} "
            f"({_name(node.verdicts.lineage_id)}), as after a restore, a recovery or a new start. {state}. "
            "Stop the nodes of the lineage that you do not want; `yakt open DIRECTORY` shows what a node has. If they "
            "are meant to be voters of this cluster, move their directories away, start them, and let each vote with "
            "QUORUM ENSURE id=ID",
        )


def _name(lineage_id: Uuid | None) -> str:
    return "the first" if lineage_id is None or lineage_id == ZERO_UUID else format_uuid(lineage_id)


def _of_leaders(node: Statistics) -> Iterator[Reason]:
    me = node.me.id
    for peer in node.verdicts.refused:
        assert peer.refusal is not None
        yield Reason(
            ReasonCode.LEADER_LACKS_RECORDS,
            f"node {me} refuses to remove its records from offset {peer.refusal.offset} on, which node {peer.key.id} "
            f"lacks as the leader of epoch {peer.refusal.epoch}: a disk was rolled back or restored, and this "
            "directory may have the only copy. `yakt log` shows them. To give them up, move the directory away, "
            f"start node {me}, and type QUORUM REPLACE id={me}; to keep them, stop all nodes, and use yakt recover "
            "on this directory, which gives up what the others have committed since: only one of the two can be kept",
        )
    for other in (peer.key.id for peer in node.verdicts.other_disks if peer.claimed_epoch >= 0):
        yield Reason(
            ReasonCode.FALSE_LEADER,
            f"node {other} claims to lead, but not with the disk that votes, and is not followed: stop it, name all "
            f"voters in its `voters`, move its directory away, start it, and type QUORUM REPLACE id={other}",
        )


def _of_snapshots(node: Statistics) -> Iterator[Reason]:
    damaged, leader = node.verdicts.damaged_snapshot, node.leader_id
    if damaged is not None:
        yield Reason(
            ReasonCode.LEADER_SNAPSHOT_DAMAGED,
            f"node {node.me.id} cannot catch up, because the snapshot at offset {damaged.offset} that "
            f"node {leader} has sent is damaged. It will try again. To end this, let another node lead with QUORUM "
            f"TRANSFER, or type SNAPSHOT CREATE at node {leader} after a write; and see to the disk of node {leader}",
        )


def _of_files(node: Statistics) -> Iterator[Reason]:
    voters = tuple(voter.id for voter in node.voters)
    for other, named in node.verdicts.files.items():
        if (
            node.are_voters_in_log
            or other not in (node.me.id, *voters)
            or named in (voters, ())
            or is_unsafe_file(other, named, voters)
        ):
            continue
        if node.log_end_offset:
            yield Reason(
                ReasonCode.VOTERS_DIFFER,
                f"the configuration of node {other} names the voters {list(named)}, but they are {list(voters)}: "
                "once there is a log, `voters` only gives addresses. Correct it, or change who votes with QUORUM ADD "
                "and QUORUM REMOVE; if the others are lost for good, use yakt recover",
            )
        else:
            yield Reason(
                ReasonCode.VOTERS_DIFFER,
                f"the configuration of node {other} names the voters {list(named)}, and that of node {node.me.id} "
                f"{list(voters)}: make `voters` the same on all nodes",
            )
