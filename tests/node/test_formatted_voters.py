"""The kraft.version and the voters of a formatted directory count only if a cluster is bootstrapped from them."""

import pytest

from tests.node.cluster import CLUSTER_ID, Cluster
from tests.node.trimming import SMALL_LOG, fill_and_trim
from tests.storage.fake_files import FakeFiles
from yakt.batch import KRaftVersion, Voter, Voters
from yakt.ids import FOUNDED
from yakt.storage import format as fmt
from yakt.storage.store import open_store
from yakt.wire.snapshot import SnapshotEncoder


def boot_formatted(node, voter_ids):
    """Restart a node on a new disk, formatted as by Kafka 4.4. The other voters' directory ids are made up."""
    cluster = node.cluster
    cluster.kill(node)
    node.files = FakeFiles()
    directories = {member: cluster.new_uuid() for member in cluster.members}
    open_store(node.files, CLUSTER_ID, node.id, lambda: directories[node.id]).close()

    voters = tuple(Voter(voter, directories[voter], cluster.nodes[voter].endpoints, 0, 1) for voter in voter_ids)
    encoder = SnapshotEncoder(0, 0)
    header = encoder.header(KRaftVersion(1), *([Voters(voters)] if voters else []))
    node.files.put(fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID), header + encoder.footer())
    node.boot()


@pytest.mark.parametrize("kraft_version", [0, 1])
def test_without_initial_controllers_the_log_gets_the_configured_kraft_version(kraft_version):
    cluster = Cluster(kraft_version=kraft_version)
    for node in cluster.up():
        boot_formatted(node, ())
    driver = cluster.elect().driver
    assert driver.loader.image.kraft_version == driver.core.voters.kraft_version == kraft_version


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("kraft_version", [0, 1])
@pytest.mark.parametrize("voter_ids", [(), (1, 2, 3), (1, 3)], ids=str)
@pytest.mark.parametrize("is_trimmed", [False, True])
def test_a_replaced_disk_follows_the_clusters_voters_and_does_not_vote(kraft_version, voter_ids, is_trimmed):
    cluster = Cluster(eager=(1, 2, 3), kraft_version=kraft_version, limits=SMALL_LOG)
    leader, replaced = cluster.elect(), cluster.nodes[3]
    if is_trimmed:
        fill_and_trim(cluster, leader)
    boot_formatted(replaced, voter_ids)
    for start in range(2):
        cluster.run(5)
        reply = replaced.write(f"CONFIG SET broker/ log.retention.bytes={start}")
        cluster.run(1)
        assert reply.text.startswith("OK")
        assert cluster.leaders() == [leader]
        assert replaced.driver.core.voters.record == leader.driver.core.voters.record
        assert not replaced.driver.core.quorum.is_voter
        cluster.kill(replaced)
        replaced.boot()


def test_a_standalone_directory_names_its_lineage():
    """Only by that name can a replaced disk find out that it has started a second cluster."""
    cluster = Cluster(size=1)
    boot_formatted(cluster.nodes[1], (1,))
    assert cluster.elect().driver.core.standing.lineage_id.startswith(FOUNDED)
