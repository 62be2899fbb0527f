"""Real nodes and their disks: `yakt log --verify` finds no fault in their logs, a disk is lost, and one is full."""

import itertools
import random
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import attrs
import pytest
import trio

from tests.support.cluster import HANGS_S, ask, image_hashes, leader_of, ok, real_cluster
from yakt.ids import NodeId
from yakt.lab.dev.cluster import NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes

FILE_SIZE_MAX = 64 << 10


def verify(directories: Sequence[Path]) -> str:
    """Run `yakt log --verify`, which must find nothing wrong; its output."""
    command = [sys.executable, "-m", "yakt", "log", "--verify", *map(str, directories)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=HANGS_S, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert done.stdout.splitlines()[-1] == "no errors found"
    assert done.stdout.count(": image rebuilt ") == len(directories)
    return done.stdout


@pytest.mark.slow
async def test_logs_of_killed_and_running_nodes_are_verified(tmp_path: Path) -> None:
    chance = random.Random(4)
    directories = [tmp_path / f"node{number}" for number in (1, 2, 3)]
    async with real_cluster(tmp_path, 3) as cluster:
        await ok(cluster.node(1), "BROKER REGISTER 11 host=b port=9092 session=600000 timeout=60000")
        await ok(cluster.node(1), "BROKER HEARTBEAT 11 timeout=60000")
        for round_number in range(2):
            for number in range(10):
                name = f"{round_number}-{number}"
                await ok(cluster.node(number % 3 + 1), f"TOPIC CREATE t-{name} request={name} timeout=60000")
            await ok(cluster.node(round_number + 1), "SNAPSHOT CREATE wait=true timeout=60000")
            victim = chance.choice(list(cluster.nodes))
            await cluster.kill(victim)
            # One node is dead. It may have led, and its death may not have been noticed yet: hence the request id.
            after = f"t-after-{round_number}"
            await ok(cluster.node(victim % 3 + 1), f"TOPIC CREATE {after} request={after} timeout=60000")
            await trio.to_thread.run_sync(lambda: verify(directories))
            cluster.start(victim)
            await cluster.wait_serving()
        end = await ok(cluster.node(1), "CONFIG SET topic/t-0-0 retention.ms=7 timeout=60000")
        # Within a second after the last write the leader writes the hash of its image, in a NoOpRecord.
        # The registration of the restarted node may come first.
        for told in itertools.count(int(str(end.pairs["offset"])) + 1):
            await ok(cluster.node(1), f"TOPIC LIST min={told} timeout=60000")
            [record], _ = await ask(cluster.node(1), f"LOG from={told} limit=1 timeout=60000")
            if record.pairs["kind"] == "NoOpRecord":
                break
        for node in cluster.nodes.values():
            await ok(node, f"TOPIC LIST min={told} timeout=60000")
    said = await trio.to_thread.run_sync(lambda: verify(directories))
    assert said.count("is equal to the image of the log below") == 2
    assert "agrees with 0 hashes" not in said
    assert len(await trio.to_thread.run_sync(lambda: image_hashes(directories))) == 1


@pytest.mark.slow
async def test_a_node_that_lost_its_disk_follows_without_a_vote(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster:
        leader = await leader_of(cluster, cluster.node(1))
        lost, other = (node for node in cluster.nodes.values() if node is not leader)
        await ok(leader, "CONFIG SET client-metrics/before metrics=x timeout=60000")
        await cluster.kill(lost.id)
        shutil.rmtree(lost.config.node.data)
        cluster.start(lost.id)
        await cluster.wait_serving(lost.id)
        rows, _ = await ask(lost, "CONFIG GET client-metrics/before timeout=60000")
        assert [row.pairs["value"] for row in rows] == ["x"], "it follows and answers queries"
        status = await ok(lost, "STATUS")
        assert status.pairs["voter"] is False
        health = await ok(lost, "HEALTH")
        assert "observer" in str(health.pairs["reasons"])
        rows, _ = await ask(leader, "QUORUM SHOW")
        assert [row.pairs["id"] for row in rows if row.name == "observer"] == [lost.id]
        await cluster.kill(other.id)
        _, end = await ask(leader, "CONFIG SET client-metrics/alone metrics=x timeout=1500")
        assert end.kind == "err", "the node with the new disk does not count for the majority"
        cluster.start(other.id)
        await ok(leader, "CONFIG SET client-metrics/again metrics=x timeout=60000")


def limited_serve(config_path: Path) -> list[str]:
    """A node whose files cannot grow past FILE_SIZE_MAX, as on a full disk."""
    limit = f"import resource; resource.setrlimit(resource.RLIMIT_FSIZE, ({FILE_SIZE_MAX}, {FILE_SIZE_MAX}))"
    run = f"{limit}; import sys; from yakt.cli import main; sys.exit(main(['serve', {str(config_path)!r}]))"
    return [sys.executable, "-c", run]


@pytest.mark.slow
async def test_a_full_disk_ends_the_node_and_loses_nothing(tmp_path: Path) -> None:
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    config = attrs.evolve(config, http=None, kafka=None)
    async with open_cluster([config], tmp_path, lambda line: None, command=limited_serve) as cluster:
        node = cluster.nodes[NodeId(1)]
        cluster.start(1)
        await cluster.wait_serving()
        with trio.fail_after(HANGS_S):
            acknowledged = await write_until_down(node)
        assert acknowledged > 3
        assert node.process is not None
        assert node.process.returncode == 1
        said = node.log_path.read_text()
        assert "Traceback" not in said
        [line] = [line for line in said.splitlines() if "EFBIG" in line]
        assert line.startswith("yakt: ")
        assert str(config.node.data / "__cluster_metadata-0") in line
    # Without the limit it starts again, and has every write that it acknowledged.
    async with open_cluster([config], tmp_path, lambda line: None) as cluster:
        node = cluster.nodes[NodeId(1)]
        cluster.start(1)
        await cluster.wait_serving()
        rows, _ = await ask(node, "CONFIG GET topic/t timeout=60000")
        assert [row.pairs["value"] for row in rows if row.pairs["key"] == "retention.ms"] == [str(acknowledged)]


async def write_until_down(node: NodeProcess) -> int:
    """Write until the node has ended; how many writes were acknowledged."""
    await ok(node, "BROKER REGISTER 11 host=b port=9092 session=600000 timeout=60000")
    await ok(node, "BROKER HEARTBEAT 11")
    await ok(node, "TOPIC CREATE t")
    count = 0
    why = "x" * 1000
    while True:
        try:
            _, end = await ask(node, f"CONFIG SET topic/t retention.ms={count + 1} reason={why} timeout=60000")
        except (OSError, AssertionError):
            await node.wait_until("down")
            return count
        assert end.kind == "ok"
        count += 1
