"""EXPLAIN: whether a write would commit, and when, why and by whom a partition or a broker was changed."""

import re

import pytest

from tests.node.cluster import Cluster, Node
from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.metadata.entities import Entity, TopicPartition


def write(node: Node) -> list[str]:
    """EXPLAIN write, as far as the node knows without asking the leader."""
    return node.explainer.explain_write(None)


HEALTH = [
    "HEALTH verifies this: it asks the leader and a majority, and waits for them for up to a second.",
    "Type: HEALTH",
]


def test_a_write_at_the_leader_would_commit() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    lines = write(leader)
    assert lines[0] == "A write sent here now would commit."
    assert (
        lines[1] == f"This node, {leader.id}, is the active controller in epoch 1. "
        "A write commits once 2 of 3 voters have it on disk."
    )
    for other, line in zip(cluster.others(leader), lines[2:4], strict=True):
        assert re.fullmatch(rf"Node {other.id} fetched 0\.\d s ago; it has the whole log\.", line)
    assert lines[4:] == ["Type: QUORUM SHOW", *HEALTH]


def test_a_leader_without_a_majority_names_the_missing_voters() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    one, other = cluster.others(leader)
    cluster.kill(one)
    cluster.kill(other)
    cluster.troubles[one.id] = "connection refused"
    cluster.run(0.7)
    leader.write("CONFIG SET client-metrics/a metrics=1")
    assert leader.driver.core.is_leader
    lines = write(leader)
    assert lines[0] == (
        "A write sent here now would not commit: 2 of 3 voters must have it on disk, and of the others none has "
        "fetched within the last 0.6 s."
    )
    assert any(
        re.fullmatch(rf"Node {one.id} fetched 0\.\d s ago; it is 1 record behind; .* it: connection refused\.", line)
        for line in lines
    )
    assert "1 record of the log is not committed yet." in lines


def test_a_follower_names_the_leader() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    lines = write(follower)
    assert lines[0] == "A write sent here now would be forwarded to the leader, and would commit if a majority follows."
    assert lines[1].startswith(f"Node {leader.id} (127.0.0.1:{7200 + leader.id}) is the active controller in epoch 1. ")
    assert lines[2] == f"This node, {follower.id}, has applied all committed records: those below offset 3."
    cluster.troubles[leader.id] = "no route to host"
    lines = write(follower)
    assert lines[0].startswith("A write sent here now would have to wait: this node has no connection to the leader")
    assert f"Node {leader.id} cannot be reached from here: no route to host." in lines


def test_without_a_leader_the_missing_voters_are_named() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    one, other = cluster.others(leader)
    cluster.kill(leader)
    cluster.kill(other)
    cluster.troubles |= {leader.id: "connection refused", other.id: "timed out"}
    cluster.run(5)
    lines = write(one)
    assert lines[0] == "A write sent here now would not commit: no leader is known to this node."
    assert f"Node {other.id} (127.0.0.1:{7100 + other.id}) cannot be reached: timed out." in lines
    missing = " or ".join(str(node) for node in sorted((leader.id, other.id)))
    assert f"2 of 3 voters must elect a leader, and only 1 is connected: start node {missing}." in lines
    assert "Type: STATUS" in lines


def test_a_new_cluster_names_the_node_that_has_not_started() -> None:
    """It must say what to do if the cluster is not new, too: two lost disks of three look the same."""
    cluster = Cluster()
    late = cluster.nodes[NodeId(3)]
    cluster.kill(late)
    cluster.troubles[late.id] = "connection refused"
    cluster.run(5)
    waits = (
        "new cluster is bootstrapped only when all its nodes have started once, and node 3{} cannot be reached; "
        "start the other nodes, or check their addresses if they are running; if this cluster had data before, "
        "first check that the nodes' disks are mounted, and only if the disks are lost, use `yakt recover` or "
        "`yakt snapshot restore`"
    )
    explainer = cluster.nodes[NodeId(1)].explainer
    assert f"A {waits.format('')}." in explainer.explain_write(None)
    assert explainer.no_leader().text == f"no leader: a {waits.format(' (127.0.0.1:7103)')}"
    cluster.troubles.clear()
    late.boot()
    assert (
        explainer.no_leader().text
        == "no leader is known; 3 of 3 voters can elect an active controller, and enough are connected"
    )
    cluster.elect()


def test_the_only_voter() -> None:
    cluster = Cluster(size=1)
    lines = write(cluster.elect())
    assert lines == [
        "A write sent here now would commit.",
        "This node, 1, is the active controller in epoch 1. A write commits once 1 of 1 voter has it on disk.",
        *HEALTH,
    ]


def test_a_change_has_its_time_and_who_made_it() -> None:
    cluster = Cluster()
    leader = cluster.elect()
    leader.write("BROKER REGISTER 1 host=h port=1 session=600000", "BROKER HEARTBEAT 1", "TOPIC CREATE t")
    cluster.run(1)
    leader.write('BROKER FENCE 1 by=ann reason="new disk"')
    cluster.run(65)
    [told] = [line for line in leader.explainer.explain(Entity("broker", "1")) if "was fenced" in line]
    assert re.fullmatch(r"It was fenced at offset \d+, 65 s ago, by ann \(new disk\)\.", told)
    for node in cluster.up():
        lines = node.explainer.explain(TopicPartition("t", 0))
        assert lines[0] == "t:0 has no leader, so it is offline: clients can neither write to it nor read from it."
        assert re.fullmatch(r"It last changed at offset \d+, 65 s ago, by ann \(new disk\)\.", lines[-2])
    [where] = [
        line
        for line in cluster.others(leader)[0].explainer.explain(Entity("broker", "1"))
        if "Only the active controller knows" in line
    ]
    assert where.endswith(f"node {leader.id} (127.0.0.1:{7200 + leader.id}).")


def test_the_end_of_a_session_is_given_as_the_reason() -> None:
    cluster = Cluster(size=1)
    leader = cluster.elect()
    leader.write("BROKER REGISTER 1 host=h port=1 session=1000", "BROKER HEARTBEAT 1")
    cluster.run(2)
    lines = leader.explainer.explain(Entity("broker", "1"))
    assert re.fullmatch(r"It was fenced at offset \d+, 1\.\d s ago \(the session of broker 1 ended\)\.", lines[1])


def test_a_topic_that_does_not_exist_is_refused() -> None:
    node = Cluster(size=1).nodes[NodeId(1)]
    with pytest.raises(RefusedError, match="topic t does not exist"):
        node.explainer.explain(TopicPartition("t", 0))
