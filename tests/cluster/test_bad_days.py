"""Real nodes beside slow disks, links and name servers, and after the mistakes of an operator."""

import shutil
from contextlib import asynccontextmanager

import attrs
import pytest

from tests.support.bad_days import (
    ask_until,
    has,
    health,
    logged,
    name_voters,
    roles,
    set_fault,
    start_nodes,
    three_nodes,
    write,
)
from tests.support.cluster import ask, ok, steady
from yakt.config.settings import LogConfig
from yakt.net.address import Address

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@asynccontextmanager
async def hanging_disk(node):
    """A disk that hangs in the node's worker thread, where the syncs of a slow disk run."""
    set_fault(node, "sync", 0.06)
    await write(node, "slow")
    await write(node, "slower")
    set_fault(node, "sync", "hang")
    try:
        yield
    finally:
        set_fault(node, "sync", 0)


async def test_a_leader_whose_disk_hangs_does_not_stop_all_writes(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        leader, follower, _ = await roles(cluster)
        async with hanging_disk(leader):
            for name in ("first", "second", "third"):
                await write(follower, name)
            await health(follower, ready=True, tolerates=0, reason=f"node {leader.id} ")
        await health(leader, ready=True, tolerates=1)
        assert await has(leader, "third")


async def test_a_follower_whose_disk_hangs_is_not_counted_even_without_a_write(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        leader, follower, other = await roles(cluster)
        async with hanging_disk(follower):
            for node in (leader, other):
                await health(node, ready=True, tolerates=0, reason="has waited too long for a disk sync")
            await health(follower, ready=False, reason="does not finish a sync")
            await logged(follower, "does not finish a sync")
        await health(leader, tolerates=1, reasons=[])


async def test_a_voter_whose_disk_is_full_is_not_counted_even_without_a_write(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        leader, follower, other = await roles(cluster)
        for full, others in ((follower, (leader, other)), (leader, (follower, other))):
            set_fault(full, "free", 1)
            for node in others:
                said = await health(node, ready=True, tolerates=0, reason="has a full disk")
                assert said["reasons"][0].startswith(f"node {full.id} ")
            await health(full, ready=False, reason="has no space for a new file")
            set_fault(full, "free", 0)
            await health(other, tolerates=1, reasons=[])


async def test_a_leader_is_elected_although_every_sync_takes_300_ms(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        leader, follower, _ = await roles(cluster)
        for node in cluster.nodes.values():
            set_fault(node, "sync", 0.3)
        await write(follower, "before")
        epoch = (await ok(follower, "STATUS")).pairs["epoch"]
        await cluster.kill(leader.id)
        await write(follower, "after")
        assert (await ok(follower, "STATUS")).pairs["epoch"] <= epoch + 5
        for node in cluster.nodes.values():
            set_fault(node, "sync", 0)


@pytest.mark.parametrize("by_snapshot", [False, True])
async def test_a_follower_catches_up_over_2_mbit_a_second_and_counts_only_then(tmp_path, by_snapshot):
    async with three_nodes(tmp_path) as cluster:
        leader, behind, other = await roles(cluster)
        await cluster.kill(behind.id)
        for number in range(50):
            await write(leader, f"m{number}", "x" * 30_000)
        if by_snapshot:
            for node in (leader, other):
                await ask_until(node, "SNAPSHOT CREATE", lambda _: True)
            shutil.rmtree(behind.config.node.data)
        set_fault(behind, "link", 250_000)
        await start_nodes(cluster, behind.id)
        if not by_snapshot:
            await health(leader, ready=True, tolerates=0, reason="is lagging")
            await cluster.kill(other.id)  # The leader needs the slow one for its majority now.
            await write(leader, "last")
        assert await has(behind, "m49")


async def test_nodes_reach_one_another_although_a_look_up_takes_5_s(tmp_path):
    def by_name(config):
        voters = [attrs.evolve(one, address=Address("localhost", one.address.port)) for one in config.cluster.voters]
        return attrs.evolve(config, cluster=attrs.evolve(config.cluster, voters=tuple(voters)))

    async with three_nodes(tmp_path, by_name, start=()) as cluster:
        for node in cluster.nodes.values():
            set_fault(node, "lookup", 5.1)
        await start_nodes(cluster, 1, 2, 3)
        await write(cluster.node(1), "written")
        await logged(cluster.node(1), "looking up a peer's name is slow")


async def test_a_small_disk_is_not_filled_by_one_segment_and_health_warns_before_it_is_full(tmp_path):
    async with three_nodes(
        tmp_path, lambda config: attrs.evolve(config, log=LogConfig(retention_bytes=1_000_000))
    ) as cluster:
        leader, *_ = await roles(cluster)
        lines = (f"CONFIG SET client-metrics/one metrics={number}{'x' * 30_000}" for number in range(100))
        # A slow run has more no-op records between these writes, so a fixed offset would say nothing about bytes.
        offsets = [(await ask_until(leader, line, lambda _: True))["offset"] for line in lines]
        await ask_until(leader, "SNAPSHOT CREATE", lambda _: True)
        await ask_until(leader, "STATUS", lambda said: said["log_start"] > offsets[60])
        assert sum(path.stat().st_size for path in leader.config.node.data.rglob("*.log")) < 1_500_000
        set_fault(leader, "free", 150_000)
        await health(leader, ready=True, reason="is nearly full")
        set_fault(leader, "free", 0)  # The real disk has room.
        await health(leader, ready=True, reasons=[])


async def test_a_file_that_is_cut_down_to_one_voter_changes_no_voters(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        leader, edited, _ = await roles(cluster)
        await cluster.kill(edited.id)
        await write(leader, "a")
        name_voters(edited, edited.id)
        await start_nodes(cluster, edited.id)
        assert await has(edited, "a")
        for node in (edited, leader):
            await health(node, tolerates=1, reason=f"the configuration of node {edited.id} names no other voter")


async def test_new_nodes_that_name_three_voters_follow_the_only_one_and_say_so(tmp_path):
    async with three_nodes(tmp_path, steady, start=()) as cluster:
        first = cluster.node(1)
        name_voters(first, 1)
        await start_nodes(cluster, 1)
        await write(first, "a")
        await start_nodes(cluster, 2, 3)
        await cluster.kill(1)
        name_voters(first, 1, 2, 3)
        await start_nodes(cluster, 1)
        for node in cluster.nodes.values():
            assert await has(node, "a")
            await health(
                node, ready=True, tolerates=0, reason="names the voters [1, 2, 3], but the current voters are [1]"
            )


@pytest.mark.parametrize("others_run", [False, True])
async def test_the_first_node_with_an_empty_disk_does_not_erase_the_two_others(tmp_path, others_run):
    async with three_nodes(tmp_path, steady, start=()) as cluster:
        first, second, third = cluster.nodes.values()
        name_voters(first, 1)
        await start_nodes(cluster, 1, 2, 3)
        for node in (second, third):
            added = await ok(first, f"QUORUM ADD id={node.id} timeout=60000")
            assert "the configuration of node 1 names no other voter" in added.pairs["warning"]
        await health(third, tolerates=1, reason="the configuration of node 1 names no other voter")
        for number in range(20):
            await write(first, f"w{number}")
        for node_id in (1,) if others_run else (1, 2, 3):
            await cluster.kill(node_id)
        shutil.rmtree(first.config.node.data)
        await start_nodes(cluster, 1)
        if not others_run:
            await start_nodes(cluster, 2, 3)
            await health(first, ready=False, reason="has bootstrapped a new cluster")
            await health(second, ready=True, tolerates=0, reason="node 1 has another lineage")
        await ask_until(first, "STATUS", lambda said: not said["voter"])
        for node in (second, third):
            assert await has(node, "w19")


async def test_the_only_copy_of_committed_records_is_kept_when_another_disk_is_rolled_back(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        intact, rolled_back, away = await roles(cluster)
        data = rolled_back.config.node.data
        await cluster.kill(away.id)
        await cluster.kill(rolled_back.id)
        shutil.copytree(data, tmp_path / "copy")
        await start_nodes(cluster, rolled_back.id)
        await write(intact, "precious")
        await cluster.kill(intact.id)
        await cluster.kill(rolled_back.id)
        shutil.rmtree(data)
        (tmp_path / "copy").rename(data)
        await start_nodes(cluster, rolled_back.id, away.id)
        await write(away, "other")
        for _start in range(2):
            await start_nodes(cluster, intact.id)
            await health(intact, ready=False, reason="refuses to truncate its log at offset")
            await logged(intact, "refuses to truncate its log at offset")
            await health(away, ready=True, tolerates=0, reason="has committed records that the leader lacks")
            assert (await ask(intact, "CONFIG GET client-metrics/precious timeout=500"))[1].kind != "ok"
            await ask_until(intact, "CONFIG GET client-metrics/precious read=local", lambda said: said["count"] == 1)
            await cluster.kill(intact.id)
