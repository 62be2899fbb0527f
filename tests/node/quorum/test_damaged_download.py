"""What a follower says when the snapshot that it needs is damaged."""

from tests.raft.scripted import ScriptedCluster
from yakt.ids import NodeId
from yakt.node.quorum import conflicts


def test_a_follower_names_the_damaged_snapshot_until_it_has_caught_up() -> None:
    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 500ms\ncrash 3\npropose 1 4\nrun 50ms\npropose 1 2\nrun 50ms")
    cluster.run("snapshot 1 5\ntrim 1 5\nrot 1\nrestart 3\nrun 100ms")
    core = cluster.nodes[NodeId(3)].core
    assert core is not None
    [reason] = conflicts.describe(core.statistics(cluster.now), server_of="n{}:7201".format)
    assert "the snapshot at offset 5 that node 1 has sent is corrupt" in reason.text
    assert "`yakt snapshot create --server n1:7201`" in reason.text
    assert reason.code == "leader_snapshot_damaged"
    cluster.run("snapshot 1 7\nrun 500ms")
    assert conflicts.describe(core.statistics(cluster.now)) == []
