"""A real node whose disk is mounted after it has started."""

import pytest
import trio

from tests.storage.mounts import NEEDS_ROOT, fingerprint, mounted
from tests.support.bad_days import has, logged, start_nodes, write
from tests.support.cluster import HANGS_S, real_cluster
from yakt.storage.format import LOG_DIRECTORY

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.external, NEEDS_ROOT]

REPLACED = "another data directory was mounted or moved to this path"


async def test_an_idle_node_exits_when_its_disk_arrives_and_then_starts_on_it(tmp_path):
    async with real_cluster(tmp_path, 2) as cluster:
        node = cluster.node(1)
        await write(node, "precious")
        await cluster.kill(1)
        await cluster.kill(2)
        disk = node.config.node.data.rename(tmp_path / "disk")
        before = fingerprint(disk)
        await start_nodes(cluster, 1)
        process = node.process

        with mounted(disk, node.config.node.data):
            with trio.fail_after(HANGS_S):
                await node.wait_until("down")
            assert process.poll() == 1
            # The periodic check looks at the data directory and then at its log. The mount can come between the two.
            line = await logged(node, REPLACED)
            data = node.config.node.data
            assert f"{data}: {REPLACED}" in line or f"{data / LOG_DIRECTORY}: {REPLACED}" in line
            assert "Traceback" not in node.log_path.read_text()
            assert fingerprint(disk) == before

            await start_nodes(cluster, 1, 2)
            assert await has(node, "precious")
            await cluster.kill(1)
