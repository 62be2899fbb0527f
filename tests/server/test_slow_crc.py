"""A node says once that its checksums are slow."""

import sys

import pytest

from tests.ops.backup.commands import start
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@pytest.mark.parametrize(("first", "count"), [("pass", 0), ("sys.modules['google_crc32c.cext'] = None", 1)])
async def test_only_a_node_without_the_c_extension_warns(tmp_path, first, count):
    def command(file):
        return [sys.executable, "-c", f"import sys; {first}; from yakt.cli import main; main()", "serve", str(file)]

    async with open_cluster(dev_configs(tmp_path, nodes=1, base_port=0), tmp_path, print, command=command) as cluster:
        await start(cluster, 1)
    assert cluster.node(1).log_path.read_text().count("checksums are very slow") == count
