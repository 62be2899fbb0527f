"""The manual's way back to the metadata that a snapshot has replaced after a rollback of two disks."""

import shutil

import attrs
import pytest

from tests.ops.backup.commands import restore, start, stop_all, yakt
from tests.support.bad_days import ask_until, has, logged, roles, write
from tests.support.cluster import ok, steady
from yakt.config.settings import LogConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage.replaced import KEPT

pytestmark = [pytest.mark.processes, pytest.mark.slow]


async def test_a_restore_from_the_kept_files_brings_the_replaced_writes_back(tmp_path):
    configs = [
        steady(attrs.evolve(config, http=None, kafka=None, log=LogConfig(retention_bytes=4096)))
        for config in dev_configs(tmp_path, nodes=3, base_port=0)
    ]
    async with open_cluster(configs, tmp_path, lambda _line: None) as cluster:
        await start(cluster, 1, 2, 3)
        intact, *others = await roles(cluster)
        for node in others:
            cluster.pause(node.id)
            shutil.copytree(node.config.node.data, tmp_path / f"volume{node.id}")
            cluster.resume(node.id)
        await write(intact, "in-snapshot")
        await ok(intact, "SNAPSHOT CREATE wait=true timeout=60000")
        await write(intact, "in-log")
        for node in (*others, intact):
            await cluster.kill(node.id)

        for node in others:
            shutil.rmtree(node.config.node.data)
            (tmp_path / f"volume{node.id}").rename(node.config.node.data)
        await start(cluster, *(node.id for node in others))
        for number in range(20):
            await write(others[0], f"other{number}", "x" * 300)
        for node in others:
            assert await has(node, "other19")
            await ok(node, "SNAPSHOT CREATE wait=true timeout=60000")
            await ask_until(node, "STATUS", lambda status: status["log_start"] > 0)
        await start(cluster, intact.id)
        data = intact.config.node.data
        assert str(data / "yakt.replaced") in await logged(intact, KEPT)
        assert not await has(intact, "in-snapshot")
        await stop_all(cluster)

        kept = shutil.copytree(data, tmp_path / "copy") / "yakt.replaced"
        assert "in-log" in await yakt("log", str(kept))
        for directory in (kept, data):
            await yakt("log", "--verify", str(directory))
        for node in others:
            shutil.rmtree(node.config.node.data)
        await restore(intact, kept, "--one-node")
        await start(cluster, 1, 2, 3)
        assert [await has(others[0], name) for name in ("in-snapshot", "in-log", "other0")] == [True, True, False]
