"""Broker sessions and slow disks in a cluster of `tests.node.cluster`."""

from tests.node.cluster import Cluster, Node, PendingReply


def register(cluster: Cluster, leader: Node, *broker_ids: int) -> None:
    """Register live brokers with sessions of two seconds."""
    for broker_id in broker_ids:
        leader.write(f"BROKER REGISTER {broker_id} host=h port=9092 session=2000")
        leader.write(f"BROKER HEARTBEAT {broker_id}")
    cluster.settle()
    assert fenced(leader) == dict.fromkeys(broker_ids, False)


def beat(leader: Node, broker_id: int) -> PendingReply:
    return leader.write(f"BROKER HEARTBEAT {broker_id}")


def fenced(node: Node) -> dict[int, bool]:
    assert node.driver.loader.active is not None
    return {row.id: row.fenced for row in node.driver.loader.active.delta.brokers.rows()}


def hold_flushes(cluster: Cluster) -> None:
    """At all nodes: a leader whose disk alone is slow steps down."""
    for node in cluster.up():
        node.holds_flushes = True


def finish_flushes(cluster: Cluster) -> None:
    for node in cluster.up():
        node.holds_flushes = False
        for flush in node.held:
            flush.run()
            node.driver.flushed(flush)
        node.held.clear()
