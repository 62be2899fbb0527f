"""The name under which the log tells brokers where the nodes are."""

import pytest

from tests.node.cluster import Cluster, Node
from yakt.ids import ZERO_UUID
from yakt.metadata import records as r


def restart(cluster: Cluster, listener_name: str = "") -> Node:
    """Start all nodes again with this setting. As real ones do, they describe themselves with the default name."""
    cluster.settings = {"listener_name": listener_name}
    for node in cluster.up():
        cluster.kill(node)
    for node in cluster.nodes.values():
        node.boot()
        for other in cluster.nodes.values():
            point = r.ControllerEndpoint("CONTROLLER", "h", other.kafka_port, 0)
            node.driver.register_controller(r.RegisterControllerRecord(other.id, ZERO_UUID, False, (point,), ()))
    leader = cluster.elect()
    cluster.run(1)
    return leader


def names(node: Node) -> tuple[set[str], set[str]]:
    """Those in the registrations, and those in the VotersRecord."""
    image = node.driver.loader.image
    voters = () if image.voters is None else image.voters.voters
    return (
        {point.name for row in image.controllers.rows() for point in row.record.end_points},
        {point.name for voter in voters for point in voter.endpoints},
    )


@pytest.mark.parametrize("kraft_version", [0, 1])
def test_a_cluster_keeps_the_name_that_its_log_has(kraft_version: int) -> None:
    """At kraft.version 0 only the registrations have it, and the first VotersRecord is written right after a start."""
    cluster = Cluster(kraft_version=kraft_version)
    assert names(restart(cluster, "CTRL")) == ({"CTRL"}, {"CTRL"} if kraft_version else set())
    cluster.kraft_version = 1
    for node in cluster.nodes.values():
        node.kafka_port += 100  # so that the records are written anew
    assert names(restart(cluster)) == ({"CTRL"}, {"CTRL"})


def test_the_setting_replaces_the_name_in_the_log() -> None:
    cluster = Cluster(kraft_version=1)
    assert names(restart(cluster)) == ({"CONTROLLER"}, {"CONTROLLER"})
    assert names(restart(cluster, "CTRL")) == ({"CTRL"}, {"CTRL"})


def test_a_voter_that_is_added_has_the_name_of_the_others() -> None:
    cluster = Cluster()
    leader = restart(cluster, "CTRL")
    other = cluster.others(leader)[0]
    for line in (f"QUORUM REMOVE id={other.id}", f"QUORUM ADD id={other.id}"):
        reply = leader.write(line)
        cluster.run(2)
        assert reply.answer.pairs["voters"]
        assert names(leader) == ({"CTRL"}, {"CTRL"})
