"""Records directories in which 02bb32f6 has written `yakt.given-way`: `python -m tests.support.record_given_way`.

That release wrote the file on more kinds of node than later ones do. The archive has the directories of three nodes for
each case in `CASES`, and tests/test_stored_by_releases.py starts them. Every node has the client metrics `saved`. The
side that went on also has `acknowledged`, which was written after the repair.
"""

import shutil
import tarfile
import tempfile
from pathlib import Path

import trio

from tests.ops.backup.commands import start, stop_all
from tests.support.bad_days import health, write
from tests.support.cluster import steady
from tests.support.record_release import ARCHIVES
from tests.support.releases import check_out, cluster_of_releases, run_release
from yakt.lab.dev.configs import dev_configs

RELEASE = "02bb32f6"
ARCHIVE = ARCHIVES / f"{RELEASE}-given-way.tar.xz"
CASES = {
    "recovered-only-voter": ("recover", (2, 3), (1,)),
    "restored-only-voter": ("restore", (2, 3), (1,)),
    "old-majority": ("recover", (1,), (2, 3)),
    "restored-majority": ("restore", (1,), (2, 3)),
}
"""For each case: the repair, the nodes that start first and take a write, and the nodes that then stop for those.

`recover` makes node 1 the only voter. `restore` does too, and also restores nodes 2 and 3 as two of three voters.
"""


async def _record(sources, directory, repair, serving, stopping):
    async def run(*words):
        await trio.run_process(run_release(sources, *map(str, words)), capture_stdout=True)

    configs = [steady(config) for config in dev_configs(directory, nodes=3, base_port=0)]
    async with cluster_of_releases(configs, directory, dict.fromkeys((1, 2, 3), sources)) as cluster:
        first, backup = cluster.node(1), directory / "backup"
        await start(cluster, 1, 2, 3)
        await write(first, "saved")
        for node in cluster.nodes.values():
            await health(node, ready=True)
        await run("snapshot", "save", backup, "--server", first.line_address)
        await stop_all(cluster)
        if repair == "recover":
            await run("recover", first.config.node.data, "--only-voter", "--yes")
        else:
            for node in cluster.nodes.values():
                shutil.rmtree(node.config.node.data)
                only_voter = ["--only-voter"] if node is first else []
                await run("snapshot", "restore", backup, "--config", node.config_path, *only_voter)
        await start(cluster, *serving)
        await write(cluster.node(serving[0]), "acknowledged")
        await start(cluster, *stopping)
        for node_id in stopping:
            await health(cluster.node(node_id), ready=False, reason="no longer leads or votes")
        await stop_all(cluster)
    assert {config.node.id for config in configs if (config.node.data / "yakt.given-way").exists()} == {*stopping}


def main():
    with tempfile.TemporaryDirectory() as sources, tarfile.open(ARCHIVE, "w:xz") as archive:
        check_out(RELEASE, Path(sources))
        for name, case in CASES.items():
            with tempfile.TemporaryDirectory() as directory:
                trio.run(_record, Path(sources), Path(directory), *case)
                for node in ("node1", "node2", "node3"):
                    archive.add(Path(directory) / node, f"{name}/{node}")


if __name__ == "__main__":
    main()
