"""Real clusters that lose more than one disk, and what `yakt snapshot` and `yakt recover` bring back."""

import itertools
import shutil
from collections.abc import Sequence
from pathlib import Path

import attrs
import pytest
import trio

from tests.ops.backup.commands import restore, start, stop_all, yakt
from tests.support.bad_days import health
from tests.support.cluster import HANGS_S, ask, leader_of, ok, real_cluster, steady
from yakt.lab.dev.cluster import NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.line.replies import ReplyLine
from yakt.ops.backup.restored_state import EPOCH_JUMP

pytestmark = pytest.mark.processes

LISTS = ["BROKER LIST", "TOPIC LIST", "PARTITION LIST", "CONFIG GET client-metrics/last", "PRODUCER LIST", "SCRAM LIST"]
LOAD = 4
BEFORE = 20


async def contents(node: NodeProcess, at: int | None = None) -> list[Sequence[ReplyLine]]:
    """All that the cluster knows, now or below an offset."""
    option = "" if at is None else f" at={at}"
    return [(await ask(node, f"{line} timeout=60000{option}"))[0] for line in LISTS]


@pytest.mark.slow
async def test_a_cluster_that_lost_all_disks_is_restored(tmp_path: Path) -> None:
    path = tmp_path / "backup"
    async with real_cluster(tmp_path, 3) as cluster:
        leader = await leader_of(cluster, cluster.node(1))
        follower = next(node for node in cluster.nodes.values() if node is not leader)
        registered = await ok(leader, "BROKER REGISTER 11 host=b port=9092 session=3600000")
        epoch = registered.pairs["epoch"]
        await ok(leader, "BROKER HEARTBEAT 11")
        await ok(leader, "SCRAM SET ann password=secret")
        first = await ok(leader, f"PRODUCER REGISTER broker=11 epoch={epoch}")

        is_busy = trio.Event()

        async def write(number: int) -> None:
            for count in itertools.count():
                await ok(cluster.node(count % 3 + 1), f"TOPIC CREATE t-{number}-{count} partitions=2 timeout=60000")
                if count == BEFORE:
                    is_busy.set()

        async with trio.open_nursery() as nursery:
            for number in range(LOAD):
                nursery.start_soon(write, number)
            with trio.fail_after(HANGS_S):
                await is_busy.wait()
            last = await ok(leader, "CONFIG SET client-metrics/last metrics=x request=r1 timeout=60000")
            said = await yakt("snapshot", "save", str(path), "--server", str(follower.line_address))
            end = int(said.partition("below offset ")[2].partition(",")[0])
            assert end > int(str(last.pairs["offset"])), "it has what was acknowledged at another node just before"
            nursery.cancel_scope.cancel()
        await cluster.kill(3)
        shutil.rmtree(cluster.node(3).config.node.data)
        said = await restore(cluster.node(3), path, "--one-node", status=1)
        assert "run: yakt quorum replace id=3" in said, "the other nodes still work"
        assert not cluster.node(3).config.node.data.exists()
        cluster.start(3)
        await cluster.wait_serving(3)
        saved = await contents(leader if leader.id != 3 else cluster.node(1), at=end)
        assert len(saved[1]) > BEFORE
        await stop_all(cluster)
        for node in cluster.nodes.values():
            shutil.rmtree(node.config.node.data)
        await restore(cluster.node(1), path, "--one-node")
        await start(cluster, 1, 2, 3)
        restored = await contents(cluster.node(1))
        for before, after in zip(saved[2], restored[2], strict=True):
            for key in ("leader_epoch", "partition_epoch"):
                assert after.pairs[key] >= before.pairs[key] + EPOCH_JUMP
                before.pairs[key] = after.pairs[key]
        assert restored == saved
        for node in cluster.nodes.values():
            await health(node, ready=True, tolerates=1)
        await cluster.kill(3)
        again = await ok(cluster.node(2), "CONFIG SET client-metrics/last metrics=x request=r1 timeout=60000")
        assert again == last, "requests are remembered"
        second = await ok(cluster.node(1), f"PRODUCER REGISTER broker=11 epoch={epoch} timeout=60000")
        assert int(str(second.pairs["producer"])) > int(str(first.pairs["producer"])) + 1_000_000
        written = await ok(cluster.node(1), "TOPIC CREATE after timeout=60000")
        assert int(str(written.pairs["offset"])) > end + 1_000_000
        cluster.start(3)  # long after the others have gone on
        await cluster.wait_serving(3)
        rows, _ = await ask(cluster.node(3), "TOPIC SHOW after timeout=60000")
        assert len(rows) == 1
        assert (await ok(cluster.node(3), "STATUS")).pairs["voter"] is True
        directories = [str(node.config.node.data) for node in cluster.nodes.values()]
        assert "no errors found" in await yakt("log", "--verify", *directories)


@pytest.mark.slow
@pytest.mark.parametrize("kraft_version", [0, 1])
async def test_the_survivor_of_a_lost_majority_goes_on_alone(kraft_version: int, tmp_path: Path) -> None:
    """At kraft.version 0 the configuration names the voters, and there is no Kafka listener; at 1 there is one."""
    configs = [attrs.evolve(steady(one), http=None) for one in dev_configs(tmp_path, nodes=3, base_port=0)]
    if not kraft_version:
        configs = [attrs.evolve(one, kafka=None) for one in configs]
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        for node_id in cluster.nodes:
            cluster.start(node_id)
        await cluster.wait_serving()
        survivor = cluster.node(2)
        if kraft_version:
            await leader_of(cluster, survivor)
            await ok(survivor, "FEATURE SET kraft.version=1 timeout=60000")
        for number in range(20):
            last = await ok(survivor, f"CONFIG SET client-metrics/last metrics={number} timeout=60000")
        directory = survivor.config.node.data
        said = await yakt("recover", str(directory), "--only-voter", "--yes", status=1)
        assert "is using this data directory" in said
        await cluster.kill(2)
        said = await yakt("recover", str(directory), "--only-voter", "--yes", status=1)
        assert "node 1 is a voter and runs with its data" in said
        await stop_all(cluster)
        for lost in (1, 3):
            shutil.rmtree(cluster.node(lost).config.node.data)
        said = await yakt("recover", str(directory), "--only-voter", "--yes")
        end = int(said.partition("log end ")[2].partition(",")[0])
        assert end > int(str(last.pairs["offset"]))
        cluster.start(2)
        await cluster.wait_serving(2)
        rows, _ = await ask(survivor, "CONFIG GET client-metrics/last timeout=60000")
        assert [row.pairs["value"] for row in rows] == ["19"]
        await ok(survivor, "CONFIG SET client-metrics/alone metrics=x timeout=60000")
        cluster.start(1)
        await cluster.wait_serving(1)
        rows, _ = await ask(cluster.node(1), "CONFIG GET client-metrics/alone timeout=60000")
        assert [row.pairs["value"] for row in rows] == ["x"], "a node with an empty directory follows"
        rows, shown = await ask(cluster.node(1), "QUORUM SHOW timeout=60000")
        assert [(row.name, row.pairs["id"]) for row in rows] == [("voter", 2), ("observer", 1)]
        assert shown.pairs["kraft_version"] == 1
        while (added := (await ask(survivor, "QUORUM ADD id=1 timeout=60000"))[1]).pairs.get("retry"):
            pass  # it does not have the whole log yet
        assert added.pairs["voters"] == [1, 2]
        await stop_all(cluster)
    assert "no errors found" in await yakt("log", "--verify", str(directory))
