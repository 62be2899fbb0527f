"""Explains why a node without a log bootstraps no cluster, and what to do. Pure; `yakt.raft.bootstrap` decides."""

from collections.abc import Callable
from typing import assert_never

from yakt.ids import NodeId
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.node.quorum.node_advice import ServerOf, command_for
from yakt.queries.explain import new_cluster_waits
from yakt.raft.bootstrap import Cause, Obstacle


def describe(
    obstacle: Obstacle, me: NodeId, name_of: Callable[[NodeId], str], machine_record: str, server_of: ServerOf
) -> Reason:
    """Return the reason for HEALTH. `machine_record` is the path of this machine's record of the cluster."""
    names = " and ".join(map(name_of, obstacle.nodes))
    match obstacle.cause:
        case Cause.LOG_MISSING if me in obstacle.nodes:
            return own_log_missing(machine_record)
        case Cause.LOG_MISSING:
            return Reason(
                ReasonCode.LOG_MISSING,
                f"this node has no log, and will not bootstrap an empty cluster, because {names} had a log of this "
                "cluster before. Check that the data disks are mounted on all nodes, and run "
                f"{command_for('health', None)} with the address of each node",
            )
        case Cause.CLUSTER_EXISTS:
            health = command_for("health", server_of(obstacle.nodes[0]))
            return Reason(
                ReasonCode.NEW_CLUSTER_WAITS,
                f"this node has no log, and waits to join the cluster that it has found on {names}: {health} asks node "
                f"{obstacle.nodes[0]} why that cluster has no leader. If that cluster does have a leader, this "
                "node is stuck in the epoch of another bootstrap: stop this node, move its data directory away, and "
                "start this node again. Only if you want to give up that cluster's metadata for an empty cluster, "
                "which deletes the brokers' partitions, stop the nodes that have a log, move their data directories "
                "away, and start those nodes again",
            )
        case Cause.NO_ANSWER:
            return Reason(
                ReasonCode.NEW_CLUSTER_WAITS,
                f"this node has no log, and will not bootstrap a cluster yet, because {names} accepted a connection "
                "without answering, and may have this cluster's log. Start or restart each node that has not "
                "answered. If that does not help, look for the cause in the messages that this node logs. If such an "
                "address does not belong to this cluster, delete the address from `voters` in this node's file",
            )
        case Cause.RIVAL:
            health = command_for("health", server_of(obstacle.nodes[0]))
            return Reason(
                ReasonCode.NEW_CLUSTER_WAITS,
                f"this node has no log, and waits to join {names}, which will bootstrap the cluster with other "
                f"voters: {health} asks node {obstacle.nodes[0]} what that node waits for. If that node is down, "
                "either start that node, or restart this node so that it stops waiting for that node",
            )
        case Cause.STILL_ASKING:
            return Reason(
                ReasonCode.ELECTION_PENDING,
                f"this node has no log, and waits a moment to hear from {names or 'other nodes'} whether its cluster "
                "exists already",
            )
        case Cause.VOTERS_MISSING:
            return Reason(ReasonCode.NEW_CLUSTER_WAITS, new_cluster_waits(names))
        case _:
            assert_never(obstacle.cause)


def own_log_missing(machine_record: str) -> Reason:
    """Return the reason of a node whose own machine has recorded a log."""
    return Reason(
        ReasonCode.LOG_MISSING,
        "this machine has had a log of this cluster, but the data directory has none: check that its disk is mounted "
        "(docs/empty-disks.md). This node joins the other nodes if they have a log, but does not bootstrap an empty "
        "cluster. If most disks are lost, use `yakt recover` or `yakt snapshot restore`. Only to start an empty "
        f"cluster on purpose, which deletes the brokers' partitions, delete {machine_record} and the corresponding "
        "file on each other node's machine",
    )
