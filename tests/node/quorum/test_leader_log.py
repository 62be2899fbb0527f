"""The loss of the majority is told once, and a dead leader is not named again."""

from tests.logs import capture_logs
from tests.node.cluster import Cluster
from yakt.node.quorum.leader_log import LeaderLog


def test_a_node_without_a_majority_does_not_name_the_dead_leader_again() -> None:
    """STATUS had `leader=null` and the dead node in turns, and every client of STATUS told of each change."""
    cluster = Cluster()
    leader = cluster.elect()
    survivor, other = cluster.others(leader)
    log = LeaderLog(survivor.driver, survivor.explainer)
    with capture_logs() as lines:
        log.check(cluster.time)
        cluster.kill(leader)
        cluster.kill(other)
        cluster.troubles |= {leader.id: "connection refused", other.id: "connection refused"}
        cluster.run(2)
        roles = set()
        for _ in range(200):
            cluster.run(0.1)
            roles.add(survivor.driver.core.role_name)
            assert survivor.driver.leader_id is None
            log.check(cluster.time)
        assert roles == {"prospective", "follower"}, "it follows the last leader between two pre-votes"
        cluster.troubles.clear()
        other.boot()
        cluster.run(3)
        log.check(cluster.time)
        log.check(cluster.time)
    names = " and ".join(
        f"node {node.id} (127.0.0.1:{7100 + node.id})" for node in sorted((leader, other), key=lambda node: node.id)
    )
    assert [line["event"] for line in lines if "because" not in line] == [
        "leader",
        f"no leader: writes need 2 of 3 voters, and {names} cannot be reached; start them to end the quorum loss",
        "leader",
    ]
    assert lines[0]["node"] == leader.id
    assert lines[-1]["node"] == survivor.driver.leader_id
