"""With --no-initial-controllers, Kafka 4.4 formats a directory with kraft.version 1, but without voters."""

import pytest

from tests.node.cluster import Cluster
from yakt.batch import KRaftVersion
from yakt.storage import format as fmt
from yakt.wire.snapshot import SnapshotEncoder


@pytest.mark.parametrize("kraft_version", [0, 1])
def test_the_quorum_and_its_log_have_the_configured_kraft_version(kraft_version):
    encoder = SnapshotEncoder(0, 0)
    snapshot = encoder.header(KRaftVersion(1)) + encoder.footer()
    cluster = Cluster(kraft_version=kraft_version)
    for node in cluster.up():
        cluster.kill(node)
        node.files.put(fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID), snapshot)
        node.boot()
    driver = cluster.elect().driver
    assert driver.loader.image.kraft_version == driver.core.voters.kraft_version == kraft_version
