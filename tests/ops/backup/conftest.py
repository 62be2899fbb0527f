"""Restores as 0.15.0 made them on every voter. Clusters that began that way must keep working."""

import shutil

import pytest
import trio

from tests.support.releases import check_out, format_plain_config, run_release

LAST_TO_RESTORE_ALL_NODES = "1103307e"


@pytest.fixture(scope="session")
def restore_as_one_of_all(tmp_path_factory):
    """Like `commands.restore`, with the release that last restored every voter. Mark the test as `external`."""
    sources = check_out(LAST_TO_RESTORE_ALL_NODES, tmp_path_factory.mktemp("release"))

    async def restore(node, backup, *more):
        shutil.rmtree(node.config.node.data, ignore_errors=True)
        config = backup.with_name(f"restored{node.id}.toml")
        config.write_text(format_plain_config(node.config))
        words = run_release(sources, "snapshot", "restore", str(backup), "--config", str(config), *more)
        done = await trio.run_process(words, capture_stdout=True, capture_stderr=True, check=False)
        assert done.returncode == 0, done.stderr
        assert b"Each must print the same lineage" in done.stdout or len(node.config.cluster.voters) == 1

    return restore
