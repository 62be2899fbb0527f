"""Real nodes: a copy of a follower runs beside the original. HEALTH and the log say so, and writes go on."""

import shutil

import attrs
import pytest

from tests.support.bad_days import ask_until, has, health, logged, roles, start_nodes, write
from tests.support.cluster import ok, real_cluster, steady
from tests.support.releases import SOURCES, check_out, cluster_of_releases
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow]

CODE = "duplicate_directory"


def clone_config(node, directory):
    """The configuration of a copy of a stopped node. The copy has its own ports, since it runs on the same machine."""
    [ports] = dev_configs(directory, nodes=1, base_port=0)
    shutil.copytree(node.config.node.data, ports.node.data)
    own = attrs.evolve(node.config.node, data=ports.node.data)
    return attrs.evolve(node.config, node=own, peer=ports.peer, line=ports.line)


def duplicates(said):
    return [text for text, code in zip(said["reasons"], said.get("codes", ()), strict=True) if code == CODE]


async def test_a_clone_of_a_follower_is_named_until_it_is_stopped(tmp_path):
    (elsewhere := tmp_path / "clone").mkdir()
    async with real_cluster(tmp_path, 3) as cluster:
        leader, original, _ = nodes = await roles(cluster)
        await cluster.kill(original.id)
        config = clone_config(original, elsewhere)
        await start_nodes(cluster, original.id)
        await health(leader, tolerates=1)
        async with open_cluster([config], elsewhere, lambda line: None) as copy:
            assert not any(CODE in node.log_path.read_text() for node in nodes), "a restart is not reported"
            await start_nodes(copy, original.id)
            for node in (*nodes, copy.node(original.id)):
                [text] = duplicates(await ask_until(node, "HEALTH", duplicates))
                assert f"two processes run as node {original.id} with one directory id" in text
                assert str(original.config.peer.advertised) in text
                assert str(config.peer.advertised) in text
                await logged(node, CODE)
            for number in range(10):
                await write(leader, f"during{number}")
                assert duplicates((await ok(leader, "HEALTH")).pairs)
        shutil.move(config.node.data, elsewhere / "moved-away")
        for node in nodes:
            await health(node, ready=True, tolerates=1, reasons=[])
        await cluster.kill(leader.id)
        await write(original, "after")
        assert await has(original, "during9")
    for node in nodes:
        assert "Traceback" not in node.log_path.read_text()


@pytest.mark.external
async def test_a_clone_of_the_last_release_without_this_check_is_named_by_an_upgraded_node(tmp_path, tmp_path_factory):
    """That release answers the pings, and skips the field of the welcome that names the two processes."""
    earlier, elsewhere = check_out("02bb32f6", tmp_path_factory.mktemp("earlier")), tmp_path_factory.mktemp("clone")
    configs = [steady(config) for config in dev_configs(tmp_path, nodes=3, base_port=0)]
    async with cluster_of_releases(configs, tmp_path, {1: SOURCES, 2: earlier, 3: earlier}) as cluster:
        await start_nodes(cluster, 1, 2, 3)
        await roles(cluster)
        await cluster.kill(3)
        config = clone_config(cluster.node(3), elsewhere)
        async with cluster_of_releases([config], elsewhere, {3: earlier}) as copy:
            await start_nodes(cluster, 3)
            await start_nodes(copy, 3)
            await ask_until(cluster.node(1), "HEALTH", duplicates)
        await health(cluster.node(3), ready=True, tolerates=1)
        await write(cluster.node(3), "after")
