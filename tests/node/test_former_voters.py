"""A leader does not speak for nodes that have left the quorum."""

from tests.node.cluster import Cluster
from yakt.metadata.records import RegisterControllerRecord


def test_a_new_leader_registers_only_voters_and_connected_nodes():
    """Otherwise, each election would undo an UnregisterController."""
    cluster = Cluster()
    old = cluster.elect()
    gone, connected = 8, 9
    for node in cluster.others(old):
        for node_id in (old.id, gone, connected):
            node.driver.register_controller(RegisterControllerRecord(node_id, b"i" * 16, False, (), ()))
        node.driver.link_lost(gone)
    cluster.kill(old)
    new = cluster.elect()
    cluster.run(1)
    assert set(new.driver.loader.image.controllers.items) == {old.id, connected}
