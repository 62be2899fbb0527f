"""Two disks are rolled back: the third node says so, and the manual finds what they have lost and brings it back."""

import json
import re
import shlex
import shutil

import attrs
import pytest
import trio

from tests.docs.advice import reason_with
from tests.ops.backup.commands import restore, start, stop_all, yakt
from tests.support import manual
from tests.support.bad_days import ask_until, has, logged, roles, three_nodes, write
from tests.support.cluster import ok, steady
from tests.support.releases import RELEASES, SOURCES, check_out, cluster_of_releases
from yakt.config.settings import LogConfig
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.own_command import yakt_command
from yakt.storage import format as fmt
from yakt.storage.replaced import KEPT

pytestmark = [pytest.mark.processes, pytest.mark.slow]
STAND_INS = f"""
yakt() {{ {shlex.join(yakt_command())} "$@"; }}
sudo() {{ program=${{1#/opt/yakt/bin/}}; shift; "$program" "$@"; }}
"""


async def run_script(script, directory):
    done = await trio.run_process(["sh", "-ec", STAND_INS + script], cwd=directory, capture_stdout=True)
    return done.stdout.decode()


async def compare(own, of_leader, directory):
    """The records and the differences in the metadata that the manual's commands print for two data directories."""
    export, records, metadata = manual.scripts("empty-disks.md", "Compare two logs")
    for name, data in (("node1", own), ("node2", of_leader)):
        await run_script(export.replace("nodeN", name).replace("DIRECTORY", str(data)), directory)
    return await run_script(records, directory), await run_script(metadata, directory)


def names_in(text, start=""):
    """The names that were given to `write`, in the lines with this start."""
    return re.findall(rf"^{start}.*ConfigRecord resourceType=16 resourceName=(\S+)", text, re.MULTILINE)


def copy_volumes(cluster, nodes, directory):
    for node in nodes:
        cluster.pause(node.id)
        shutil.copytree(node.config.node.data, directory / f"volume{node.id}")
        cluster.resume(node.id)


async def roll_back(cluster, nodes, directory):
    """Stop the cluster, and start only these nodes, on their copied volumes."""
    await stop_all(cluster)
    for node in nodes:
        shutil.rmtree(node.config.node.data)
        (directory / f"volume{node.id}").rename(node.config.node.data)
    await start(cluster, *(node.id for node in nodes))


async def elect_after(node, epoch):
    """Transfer the leadership until its epoch is above `epoch`, and return the last reply."""
    return await ask_until(node, "QUORUM TRANSFER", lambda elected: elected["epoch"] > epoch)


async def trim(node):
    await ok(node, "SNAPSHOT CREATE wait=true timeout=60000")
    await ask_until(node, "STATUS", lambda status: status["log_start"] > 0)


def with_short_log(config):
    return steady(attrs.evolve(config, log=LogConfig(retention_bytes=4096, segment_bytes=4096)))


@pytest.mark.parametrize(
    "trimmed",
    ["intact", *(pytest.param(one, marks=pytest.mark.before_release) for one in ("none", "leader", "both"))],
)
async def test_the_manual_finds_every_record_that_the_leader_lacks(tmp_path, trimmed):
    is_intact_trimmed = trimmed in ("intact", "both")
    is_leader_trimmed = trimmed in ("leader", "both")
    lost = [f"lost{number}" for number in range(100)]
    async with three_nodes(tmp_path, with_short_log if trimmed != "none" else steady) as cluster:
        intact, *others = await roles(cluster)
        for name in ("shared", "deleted"):
            await write(intact, name, "x" * 3000)
        for node in others:
            assert await has(node, "deleted")
        copy_volumes(cluster, others, tmp_path)

        await ok(intact, "CONFIG DELETE client-metrics/deleted metrics timeout=60000")
        for name in lost[:-1]:
            await write(intact, name)
        if is_intact_trimmed:
            await trim(intact)
        # The rolled-back nodes will use the last epoch again, so the truncation starts with only that epoch.
        epoch = (await elect_after(intact, 3))["epoch"]
        await write(intact, lost[-1])
        assert await has(intact, lost[-1])

        await roll_back(cluster, others, tmp_path)
        await write(others[0], "other", "x" * 3000)
        for node in others if is_leader_trimmed else ():
            assert await has(node, "other")
            await trim(node)
        leader = cluster.node((await elect_after(others[0], epoch))["leader"])
        await start(cluster, intact.id)
        reason = await reason_with(intact, "leader_lacks_records")
        assert "can differ long before that offset" in reason

        [copying] = manual.scripts("empty-disks.md", "A node has records that the leader lacks")
        copying = copying.replace("/var/lib/yakt/data/node1", str(intact.config.node.data))
        await run_script(copying.replace("/var/lib/yakt/data/", ""), tmp_path)
        records, metadata = await compare(tmp_path / "copy-of-node1", leader.config.node.data, tmp_path)

    assert sorted(names_in(metadata, "<")) == sorted(lost)
    assert names_in(metadata, ">") == ["deleted", "other"]
    if is_intact_trimmed:
        # The segment in which the snapshot ends is still there.
        first = names_in(records)[0]
        assert first != lost[0]
        assert names_in(records) == lost[lost.index(first) :]
    else:
        in_snapshot = ["shared", "deleted"] if is_leader_trimmed else []
        assert names_in(records) == [*in_snapshot, "deleted", *lost]


@pytest.mark.external
@pytest.mark.before_release
async def test_a_node_that_knows_another_leader_of_the_epoch_reports_its_records_beside_the_last_release(
    tmp_path, tmp_path_factory
):
    last = check_out(RELEASES[-1], tmp_path_factory.mktemp("last"))
    configs = [steady(config) for config in dev_configs(tmp_path, nodes=3, base_port=0)]
    async with cluster_of_releases(configs, tmp_path, {1: SOURCES, 2: last, 3: last}) as cluster:
        await start(cluster, 1, 2, 3)
        intact, *others = cluster.nodes.values()
        await write(intact, "shared")
        for node in others:
            assert await has(node, "shared")
        copy_volumes(cluster, others, tmp_path)
        await write(intact, "lost")
        assert await has(intact, "lost")
        await roll_back(cluster, others, tmp_path)

        # Chance decides who leads an epoch again, so the test chooses the leader that the intact node remembers.
        file = intact.config.node.data / fmt.QUORUM_STATE
        state = json.loads(file.read_text())
        elected = await elect_after(others[0], state["leaderEpoch"])
        [follower] = {2, 3} - {elected["leader"]}
        file.write_text(json.dumps({**state, "leaderEpoch": elected["epoch"], "leaderId": follower}))
        await start(cluster, intact.id)
        await reason_with(intact, "leader_lacks_records")
        await write(others[0], "still-served")
        assert "lost" in names_in(await yakt("log", str(intact.config.node.data)))


async def test_a_restore_from_the_kept_files_brings_the_replaced_writes_back(tmp_path):
    configs = [
        steady(attrs.evolve(config, http=None, kafka=None, log=LogConfig(retention_bytes=4096)))
        for config in dev_configs(tmp_path, nodes=3, base_port=0)
    ]
    async with open_cluster(configs, tmp_path, lambda _line: None) as cluster:
        await start(cluster, 1, 2, 3)
        intact, *others = await roles(cluster)
        copy_volumes(cluster, others, tmp_path)
        await write(intact, "in-snapshot")
        await ok(intact, "SNAPSHOT CREATE wait=true timeout=60000")
        await write(intact, "in-log")
        for node in (*others, intact):
            await cluster.kill(node.id)

        await roll_back(cluster, others, tmp_path)
        for number in range(20):
            await write(others[0], f"other{number}", "x" * 300)
        for node in others:
            assert await has(node, "other19")
            await trim(node)
        await start(cluster, intact.id)
        data = intact.config.node.data
        assert str(data / "yakt.replaced") in await logged(intact, KEPT)
        assert not await has(intact, "in-snapshot")
        await stop_all(cluster)

        kept = shutil.copytree(data, tmp_path / "copy") / "yakt.replaced"
        records, metadata = await compare(kept, others[0].config.node.data, tmp_path)
        assert "in-log" in names_in(records)
        assert names_in(metadata, "<") == ["in-log", "in-snapshot"]
        for directory in (kept, data):
            await yakt("log", "--verify", str(directory))
        for node in others:
            shutil.rmtree(node.config.node.data)
        await restore(intact, kept, "--one-node")
        await start(cluster, 1, 2, 3)
        assert [await has(others[0], name) for name in ("in-snapshot", "in-log", "other0")] == [True, True, False]
