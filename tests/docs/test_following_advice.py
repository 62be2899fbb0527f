"""A cluster gets into trouble, and then does what HEALTH, an alert or docs/troubleshooting.md advises."""

import re
import shutil

import attrs
import pytest

from tests.docs.advice import ROOT, assert_healthy, reason_with
from tests.ops.backup.commands import recover, stop_all
from tests.support.bad_days import ask_until, has, name_voters, roles, start_nodes, three_nodes, write
from tests.support.cluster import ask, ok, real_cluster, steady
from yakt.config.settings import ControllerConfig
from yakt.lab.dev.configs import format_config

pytestmark = [pytest.mark.slow, pytest.mark.processes]
ALERTS = (ROOT / "tools" / "alerts.yml").read_text(encoding="utf-8")


async def type_advised(node, reason, verb):
    """Type the command `QUORUM verb id=N` of a reason."""
    await ask_until(node, re.search(rf"QUORUM {verb} id=\d+", reason)[0] + " timeout=60000", lambda _: True)


async def empty(cluster, node):
    """As the page defines it: stop the node, move its directory away, name all voters in its file, and start it."""
    if node.state != "down":
        await cluster.kill(node.id)
    node.config.node.data.rename(f"{node.config.node.data}.away")
    name_voters(node, *cluster.nodes)
    await start_nodes(cluster, node.id)


async def test_nodes_that_are_down_hang_differ_or_have_lost_their_disk(tmp_path):
    async with three_nodes(tmp_path, steady, start=(1, 2)) as cluster:
        assert "node 3" in await reason_with(cluster.node(1), "new_cluster_waits")
        await start_nodes(cluster, 3)
        leader, second, third = await roles(cluster)
        await write(leader, "kept")

        cluster.pause(leader.id)
        assert f"node {leader.id} is the active controller" in await reason_with(second, "leader_silent")
        cluster.resume(leader.id)
        await assert_healthy(cluster, "kept")

        leader, second, third = await roles(cluster)
        await cluster.kill(leader.id)
        await cluster.kill(second.id)
        assert "start them" in await reason_with(third, "no_majority")
        other = attrs.evolve(second.config, controller=ControllerConfig(default_partitions=7))
        second.config_path.write_text(format_config(other))
        await start_nodes(cluster, second.id)
        await reason_with(third, "no_spare_voter")
        silent = await reason_with(third, "voter_silent")
        await empty(cluster, leader)
        await reason_with(third, "voter_other_disk")
        await type_advised(third, silent, "REPLACE")

        assert f"node {second.id} " in await reason_with(third, "settings_differ")
        await cluster.kill(second.id)
        second.config_path.write_text(format_config(second.config))
        await start_nodes(cluster, second.id)
        await assert_healthy(cluster, "kept")


async def test_the_node_that_kept_its_disk_is_recovered(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        survivor, *others = await roles(cluster)
        await write(survivor, "kept")
        await stop_all(cluster)
        await start_nodes(cluster, survivor.id)
        for node in others:
            await empty(cluster, node)
        assert "yakt recover" in await reason_with(survivor, "disks_lost")
        await stop_all(cluster)
        await recover(survivor)
        await start_nodes(cluster, *cluster.nodes)
        for node in others:
            await type_advised(survivor, await reason_with(node, "observer"), "ADD")
        await assert_healthy(cluster, "kept")


async def test_a_node_that_began_a_second_cluster_joins_the_first_again(tmp_path):
    async with three_nodes(tmp_path, steady, start=()) as cluster:
        first, second, third = cluster.nodes.values()
        name_voters(first, 1)
        await start_nodes(cluster, 1, 2, 3)
        assert "QUORUM ADD" in await reason_with(second, "voters_differ")
        for node in (second, third):
            await ok(first, f"QUORUM ADD id={node.id} timeout=60000")
        await write(first, "kept")
        assert await has(second, "kept")
        assert await has(third, "kept")
        await stop_all(cluster)
        shutil.rmtree(first.config.node.data)
        await start_nodes(cluster, 1)
        await start_nodes(cluster, 2, 3)
        reason = await reason_with(first, "second_cluster")
        await empty(cluster, first)
        await type_advised(second, reason, "REPLACE")
        await assert_healthy(cluster, "kept")


@pytest.mark.parametrize("keep", [False, True])
async def test_records_that_the_leader_lacks_are_kept_or_given_up(tmp_path, keep):
    async with three_nodes(tmp_path, steady) as cluster:
        intact, rolled_back, away = await roles(cluster)
        data = rolled_back.config.node.data
        await cluster.kill(away.id)
        await cluster.kill(rolled_back.id)
        shutil.copytree(data, tmp_path / "copy")
        await start_nodes(cluster, rolled_back.id)
        await write(intact, "precious")
        await stop_all(cluster)
        shutil.rmtree(data)
        (tmp_path / "copy").rename(data)
        await start_nodes(cluster, rolled_back.id, away.id)
        await write(away, "other")
        await start_nodes(cluster, intact.id)
        reason = await reason_with(intact, "leader_lacks_records")
        assert "Only one of the two" in reason
        if keep:
            await stop_all(cluster)
            await recover(intact)
            await start_nodes(cluster, intact.id)
            for node in (rolled_back, away):
                await empty(cluster, node)
                await type_advised(intact, await reason_with(node, "observer"), "ADD")
        else:
            await empty(cluster, intact)
            await type_advised(away, reason, "REPLACE")
        await assert_healthy(cluster)
        assert (await has(away, "precious"), await has(away, "other")) == (keep, not keep)


async def test_the_alerts_about_brokers_lead_to_the_broker_and_its_removal_leaves_no_replica_behind(tmp_path):
    async def shown_by(alert):
        """The rows of all reads in the alert, as text."""
        text = re.search(rf"(?s)alert: {alert}\n(.*?)(- alert|\Z)", ALERTS)[1]
        rows = []
        for command in re.findall("`yakt ((?!partition reassign)[^`]+)`", text):
            line = re.sub("TOPIC:PARTITION|orders:0", partition, command).replace("ID", "13")
            found, end = await ask(node, line)
            assert (end.kind, bool(found)) == ("ok", True), line
            rows += found
        return str(rows)

    async with real_cluster(tmp_path, 1) as cluster:
        node = cluster.node(1)
        for broker in (11, 12, 13, 14):
            await ok(node, f"BROKER REGISTER {broker} host=h port=9092 session=3600000 alive=true timeout=60000")
        await ok(node, "TOPIC CREATE orders assignment=[[13,11,12]] config.min.insync.replicas=3")
        await ok(node, "TOPIC CREATE alone assignment=[[13]]")
        await ok(node, "BROKER FENCE 13")
        for alert, partition in (  # noqa: B007 - `shown_by` reads it
            ("YaktPartitionsLeaderless", "alone:0"),
            ("YaktPartitionsBelowMinIsr", "orders:0"),
            ("YaktPartitionsUnderReplicated", "orders:0"),
            ("YaktBrokersFenced", "orders:0"),
        ):
            assert "roker 13" in await shown_by(alert), alert
        assert (await ask(node, "BROKER SHOW 13 counts=true"))[0][0].pairs["replicas"] == 2

        await ok(node, "TOPIC DELETE alone")
        await ok(node, "PARTITION REASSIGN orders:0 replicas=[11,12,14]")
        [row], [leader] = (await ask(node, "PARTITION LIST topic=orders"))[0], (await ask(node, "BROKER SHOW 11"))[0]
        epochs = f"epoch={leader.pairs['epoch']} leader-epoch={row.pairs['leader_epoch']}"
        await ok(node, f"PARTITION ISR orders:0 broker=11 {epochs} isr=[11,12,14]")  # Broker 14 has caught up.
        assert (await ask(node, "BROKER SHOW 13 counts=true"))[0][0].pairs["replicas"] == 0
        assert "warning" not in (await ok(node, "BROKER UNREGISTER 13")).pairs
        summary = (await ok(node, "SUMMARY")).pairs
        assert [summary[key] for key in ("fenced", "leaderless", "under_replicated", "below_min_isr")] == [0] * 4
