import re

import pytest

from tests.raft.scripted import ScriptedCluster
from yakt.node.quorum.health import assess, replica_rows
from yakt.node.quorum.slow_links import slow_links


def cluster_after(script, options=""):
    cluster = ScriptedCluster()
    cluster.run(f"cluster 3 log=1x1 {options}\nstart\n{script}")
    return cluster


def leader_rows(cluster):
    leaders = [node.core for node in cluster.nodes.values() if node.core.is_leader]
    return replica_rows(leaders[0].statistics(cluster.now), leaders[0].me.id, lambda _: None) if leaders else []


def reasons_at(cluster, node):
    own = cluster.nodes[node].core.statistics(cluster.now)
    return [reason.text for reason in slow_links(own, leader_rows(cluster), cluster.config.timeouts)]


def test_distant_voters_count_at_every_moment_between_their_fetches():
    cluster = cluster_after("meet 2 3\ndistance all 700ms\nrun 6s")
    rows = leader_rows(cluster)
    assert [row.pairs.get("round_trip_ms") for row in rows] == [None, 700, 700]
    assert reasons_at(cluster, 2) == []
    for silent_ms, tolerates in ((850, 1), (2001, 0)):
        rows[1].pairs["last_fetch_ms"] = silent_ms
        assert assess(rows, 600).tolerates == tolerates


@pytest.mark.parametrize("node", [1, 2, 3])
def test_every_node_names_a_slow_link_of_the_leader_once(node):
    [text] = reasons_at(cluster_after("run 1s\ndistance 1 - 3 800ms"), node)
    assert text.startswith("a round trip between node 1 and node 3 takes 800 ms")


def test_the_advised_timeouts_give_a_leader_to_a_cluster_that_had_none():
    stuck = cluster_after("distance all 2500ms\nrun 14s")
    assert not leader_rows(stuck)
    election_ms, fetch_ms = map(int, re.findall(r"_ms = (\d+)", reasons_at(stuck, 1)[0]))

    options = f"election_timeout={election_ms / 1000} fetch_timeout={fetch_ms / 1000}"
    advised = cluster_after("distance all 2500ms\nrun 30s\ndistance all 2500ms", options)
    advised.run("expect 1 role=leader epoch=2 committed=2")
    assert reasons_at(advised, 1) == []
