"""A broker fetches from controllers whose files are damaged. It stores what it gets without checking the epochs."""

import shutil

import pytest

from tests.kafka.lab.cluster import running_cluster
from tests.support import failing_disk
from tests.support.cluster import ok, steady
from yakt.lab.dev.releases import TRIED
from yakt.node.scrubber import FOUND
from yakt.storage.format import LOG_DIRECTORY
from yakt.wire.batch import split

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


def epochs_in(directory):
    paths = (directory / LOG_DIRECTORY).glob("*.log")
    return {(batch.base_offset, batch.leader_epoch) for path in paths for batch in split(path.read_bytes())}


@pytest.mark.parametrize("version", [TRIED[-1], TRIED[0]])
def test_a_broker_is_never_sent_a_damaged_batch_of_the_log_or_of_a_snapshot(kafka_tools, version, tmp_path):
    with running_cluster([version], tmp_path, kafka_tools, steady, has_brokers_up=False) as cluster:
        nodes, broker = cluster.processes.nodes, cluster.broker(11)
        offsets = [cluster.ask(f"CONFIG SET client-metrics/m{n} metrics=a").pairs["offset"] for n in range(20)]
        # After the restart, the batches are only in the files, and only the broker's fetch can find the damage.
        (tmp_path / "no-scrubbing").touch()
        for node in nodes.values():
            cluster.kill(node.id)
            node._command = failing_disk.command
        cluster.start(*nodes)
        for node in nodes.values():
            cluster.call(ok, node, "BROKER LIST timeout=60000")
        leader = nodes[cluster.leader()]
        intact = next(node for node in nodes.values() if node is not leader)

        failing_disk.damage_batch(leader, offsets[10], "epoch")
        cluster.start(11)
        cluster.terminate(11)
        cluster.call(ok, intact, "BROKER LIST")
        assert f"offset={offsets[10]} reason='the leader epoch is" in leader.log_path.read_text()
        assert set() < epochs_in(broker.data[0]) <= epochs_in(intact.config.node.data)

        cluster.call(ok, leader, "SNAPSHOT CREATE wait=true")
        snapshot = failing_disk.log_files(leader, "*.checkpoint")[-1]
        original = snapshot.read_bytes()
        failing_disk.damage(leader, snapshot, "bit")
        damaged = snapshot.read_bytes()
        shutil.rmtree(broker.data[0] / LOG_DIRECTORY)
        cluster.start(11)
        [received] = (broker.data[0] / LOG_DIRECTORY).glob("*.checkpoint")
        assert received.read_bytes() == snapshot.with_name(received.name).read_bytes() != damaged != original
        assert leader.log_path.read_text().count(FOUND) == 2
        assert cluster.leader() == leader.id
