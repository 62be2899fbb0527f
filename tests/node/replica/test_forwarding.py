"""A node that joins a new cluster may reconnect to its leader, which must not cost a client the outcome of a write."""

from collections import deque

import pytest

from tests.node.cluster import Cluster, Node
from tests.repair.disks import Disk

SET = "CONFIG SET client-metrics/a metrics=1"
JOINER, LEADER, THIRD = 1, 2, 3


class ClosingNode(Node):
    """As on real sockets, a reconnect loses the messages that are on their way."""

    def disconnect(self, peer):
        cluster, other = self.cluster, self.cluster.nodes[peer]
        both_ways = {(self.id, peer), (peer, self.id)}
        cluster.reconnects.append((self.id, peer))
        cluster.cut |= both_ways

        def reconnect(_driver):
            cluster.mail = deque(entry for entry in cluster.mail if entry[:2] not in both_ways)
            self.driver.link_lost(peer)
            other.driver.link_lost(self.id)
            cluster.cut -= both_ways
            cluster.link(self, other)

        cluster.mail.append((self.id, self.id, reconnect))


class NewCluster(Cluster):
    node_class = ClosingNode

    def __init__(self):
        self.reconnects = []
        super().__init__(eager=(LEADER, THIRD, JOINER))


def run_until_the_leader_is_known(cluster, node):
    """Deliver single messages, and stop before `node` has its first record."""
    deadline = cluster.time + 10
    while node.driver.leader_id is None:
        assert cluster.time < deadline
        if cluster.mail:
            cluster.deliver_next()
        else:
            due = min(cluster.up(), key=lambda one: one.driver.deadline)
            cluster.time = max(cluster.time, due.driver.deadline)
            due.driver.on_time()
    assert node.driver.core.log_end_offset == 0


@pytest.mark.parametrize("has_reached_third_node", [True, False])
def test_a_write_that_waits_for_the_first_election_is_acknowledged(has_reached_third_node):
    cluster = NewCluster()
    joiner = cluster.nodes[JOINER]
    if not has_reached_third_node:
        joiner.driver.link_lost(THIRD)
    write = joiner.write(SET)
    cluster.run(2)
    assert ((JOINER, LEADER) in cluster.reconnects) is not has_reached_third_node
    assert write.text.startswith("OK offset=")


def test_a_write_is_acknowledged_at_a_node_that_joins_under_the_second_leader():
    cluster = NewCluster()
    joiner = cluster.nodes[JOINER]
    run_until_the_leader_is_known(cluster, joiner)
    cluster.cut |= {(JOINER, LEADER), (LEADER, JOINER), (JOINER, THIRD), (THIRD, JOINER)}
    cluster.run(0.1)
    cluster.eager = (THIRD, LEADER, JOINER)
    cluster.kill(cluster.nodes[LEADER])
    cluster.nodes[LEADER].boot()
    assert cluster.elect().id == THIRD

    write = joiner.write(SET)
    cluster.cut.clear()
    cluster.run(3)
    assert (JOINER, THIRD) in cluster.reconnects
    assert write.text.startswith("OK offset=")


def test_a_node_without_a_record_names_its_leader_at_once():
    cluster = NewCluster()
    run_until_the_leader_is_known(cluster, cluster.nodes[JOINER])
    write = cluster.nodes[JOINER].write(f"{SET} forward=false")
    assert write.text.startswith("ERR NOT_LEADER")
    assert f"leader={LEADER}" in write.text


def test_a_write_at_a_node_that_gets_no_first_record_ends_at_its_timeout_and_is_not_applied():
    cluster = NewCluster()
    run_until_the_leader_is_known(cluster, cluster.nodes[JOINER])
    cluster.cut.add((LEADER, JOINER))
    write = cluster.nodes[JOINER].write(SET, timeout=0.1)
    cluster.run(0.2)
    assert "applied=no" in write.text
    cluster.cut.clear()
    cluster.run(3)
    assert cluster.nodes[JOINER].driver.core.log_end_offset > 0
    assert "metrics" not in cluster.nodes[LEADER].read("CONFIG GET client-metrics/a", confirm=False).text


def test_a_node_with_an_empty_disk_forwards_at_once_to_a_leader_that_had_a_log_when_they_met():
    cluster = Cluster()
    leader = cluster.elect()
    follower = cluster.others(leader)[0]
    cluster.kill(follower)
    follower.files = Disk()
    follower.boot()
    run_until_the_leader_is_known(cluster, follower)
    follower.write(SET)
    assert len(follower.driver.forwarding) == 1
