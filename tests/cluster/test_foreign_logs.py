"""Real nodes pass on which brokers have foreign logs, also beside 0.9.0, which stores them but does not report them."""

import subprocess
import sys

import pytest

from tests.support.bad_days import health
from tests.support.cluster import steady
from tests.support.polling import until
from tests.support.releases import SOURCES, check_out, cluster_of_releases
from yakt.ids import OffsetAndEpoch, ReplicaKey
from yakt.lab.dev.configs import dev_configs
from yakt.storage import format as fmt

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external]
BROKER = ReplicaKey(11, b"d" * 16)
END = OffsetAndEpoch(1, 500)
REWRITE = """
import sys
from yakt.storage import format as fmt
sys.stdout.buffer.write(fmt.format_foreign_logs(fmt.parse_foreign_logs(sys.stdin.buffer.read())))
"""


@pytest.fixture(scope="module")
def released(tmp_path_factory):
    return check_out("d5f8bf33", tmp_path_factory.mktemp("released"))


def test_the_entries_survive_a_rollback_and_an_upgrade(released):
    ours = fmt.format_foreign_logs({BROKER: (END, 7)})
    assert fmt.parse_foreign_logs(ours) == {BROKER: (END, 7)}
    program = f"import sys; sys.path.insert(0, {str(released)!r})\n{REWRITE}"
    theirs = subprocess.check_output([sys.executable, "-c", program], input=ours)
    assert fmt.parse_foreign_logs(theirs) == {BROKER: (END, None)}


async def test_a_report_reaches_the_other_node_and_does_not_disturb_an_earlier_release(released, tmp_path):
    configs = [steady(config) for config in dev_configs(tmp_path, nodes=3, base_port=0)]
    files = {config.node.id: config.node.data / fmt.FOREIGN_LOGS for config in configs}
    stored = fmt.format_foreign_logs({BROKER: (END, 1)})
    async with cluster_of_releases(configs, tmp_path, {1: SOURCES, 2: SOURCES, 3: released}) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        await health(cluster.node(1), tolerates=1)

        for node_id in (3, 1):
            await cluster.kill(node_id)
            files[node_id].write_bytes(stored)
            cluster.start(node_id)
            await cluster.wait_serving(node_id)
            await health(cluster.node(node_id), tolerates=1)

        await until(files[2].exists)
        assert files[2].read_bytes() == stored
        log = cluster.node(3).log_path.read_text()
        assert "cannot read" not in log
        assert "broke the protocol" not in log
