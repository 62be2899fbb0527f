"""Real nodes of two lineages: a repaired only voter stops itself, and every other node keeps serving."""

import re
import shlex
import shutil

import attrs
import pytest

from tests.ops.backup.commands import recover, restore, stop_all, yakt
from tests.support.bad_days import has, health, name_voters, set_fault, start_nodes, three_nodes, write
from tests.support.cluster import STEADY_MS, ask, ok
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = [pytest.mark.processes, pytest.mark.slow]


async def saved(cluster, directory):
    await write(cluster.node(1), "saved")
    for node in cluster.nodes.values():
        if node.state == "serving":
            assert await has(node, "saved")  # Otherwise only a majority would be sure to have it.
    await yakt("snapshot", "save", str(directory / "backup"), "--server", str(cluster.node(1).line_address))
    await stop_all(cluster)
    return directory / "backup"


@pytest.mark.external
async def test_a_restore_with_a_file_that_names_only_its_node_gives_no_second_leader(tmp_path, restore_as_one_of_all):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        alone = attrs.evolve(first.config.cluster, voters=first.config.cluster.voters[:1])
        first.config = attrs.evolve(first.config, cluster=alone)
        assert "does not name 2 and 3, which" in await restore(first, backup)
        for node in (second, third):
            await restore_as_one_of_all(node, backup)
        name_voters(first, 1)
        await start_nodes(cluster, 1, 2, 3)
        await health(first, ready=False, reason="was also restored on other nodes")
        await write(second, "later")


@pytest.mark.external
async def test_a_cluster_that_was_restored_on_all_nodes_keeps_working_and_can_be_restored_again(
    tmp_path, restore_as_one_of_all
):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        for node in (first, second, third):
            await restore_as_one_of_all(node, backup)
        await start_nodes(cluster, 1, 2)
        await write(first, "by-a-majority")
        await start_nodes(cluster, 3)  # after the others have gone on
        assert await has(third, "by-a-majority")
        await health(third, tolerates=1, reasons=[])
        await cluster.kill(1)
        seen = (await ok(second, "CONFIG SET client-metrics/failover metrics=1 timeout=60000")).pairs["offset"]
        await stop_all(cluster)

        for node in (second, third):
            shutil.rmtree(node.config.node.data)
        await restore(first, backup, "--one-node", "--again", "1")
        await start_nodes(cluster, 1, 2, 3)
        assert (await has(third, "saved"), await has(third, "failover")) == (True, False)
        assert (await ok(third, "STATUS")).pairs["log_start"] > seen


async def test_one_node_is_not_restored_beside_running_voters_that_its_file_does_not_name(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        first, old, new = cluster.node(1), tmp_path / "old", tmp_path / "new"
        await yakt("snapshot", "save", str(old), "--server", str(first.line_address))
        await ok(first, "QUORUM REMOVE id=3 timeout=60000")  # From now on, the log has the addresses of the voters.
        await yakt("snapshot", "save", str(new), "--server", str(first.line_address))
        await cluster.kill(1)
        alone = attrs.evolve(first.config.cluster, voters=first.config.cluster.voters[:1])
        first.config = attrs.evolve(first.config, cluster=alone)
        assert "node 2 runs at" in await restore(first, new, "--only-voter", status=1)
        assert "voters of this metadata (2 and 3) still run" in await restore(first, old, "--only-voter")


@pytest.mark.before_release
async def test_a_second_restore_of_one_node_needs_no_count_and_is_not_disturbed_by_a_node_of_the_first(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        for node in (second, third):
            shutil.rmtree(node.config.node.data)
        assert "Node 1 is the only voter" in await restore(first, backup, "--only-voter")
        await start_nodes(cluster, 1, 3)
        await ok(first, "QUORUM ADD id=3 timeout=60000")
        seen = (await ok(third, "CONFIG SET client-metrics/saved metrics=2 timeout=60000")).pairs["offset"]
        assert "its metadata is not from this restore" in await restore(second, backup, "--only-voter", status=1)
        await stop_all(cluster)

        await restore(first, backup, "--only-voter")
        await start_nodes(cluster, 1, 2, 3)
        await ok(first, "QUORUM ADD id=2 timeout=60000")
        await health(first, ready=True, reason="node 3 has another lineage")
        assert await has(second, "saved")
        _, end = await ask(first, f"CONFIG SET client-metrics/saved metrics=3 if-offset={seen}")
        assert end.kind != "ok"


async def test_if_every_node_is_restored_as_the_only_voter_only_the_last_one_serves(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        backup = await saved(cluster, tmp_path)
        for node in cluster.nodes.values():
            await restore(node, backup, "--only-voter")
        await start_nodes(cluster, 1, 2, 3)
        for node_id in (1, 2):
            await health(cluster.node(node_id), ready=False, reason="was also restored on other nodes")
        await write(cluster.node(3), "later")


async def test_nodes_that_are_recovered_and_restored_from_other_sources_give_no_second_leader(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        await recover(first)
        await restore(second, backup, "--only-voter")
        await recover(third)
        await start_nodes(cluster, 1, 2, 3)
        for node in (first, second):
            await health(node, ready=False, reason="was also restored on other nodes")
        await write(third, "later")


@pytest.mark.before_release
@pytest.mark.external
async def test_where_two_restores_of_all_nodes_meet_health_gives_advice_that_needs_no_leader(
    tmp_path, restore_as_one_of_all
):
    async with three_nodes(tmp_path) as cluster:
        backup, nodes = await saved(cluster, tmp_path), list(cluster.nodes.values())
        for node in nodes:
            await restore_as_one_of_all(node, backup)
        await start_nodes(cluster, 1, 2, 3)
        await health(nodes[2], tolerates=1)
        await stop_all(cluster)
        for node in nodes[:2]:
            await restore_as_one_of_all(node, backup)
        await start_nodes(cluster, 3, 1, 2)
        for node in nodes:
            said = await health(node, ready=False, reason="yakt recover")
            assert "QUORUM REPLACE" not in str(said["reasons"])
        await stop_all(cluster)
        await recover(nodes[0])
        for node in nodes[1:]:
            shutil.rmtree(node.config.node.data)
        await start_nodes(cluster, 1, 2, 3)
        for node_id in (2, 3):
            await ok(nodes[0], f"QUORUM ADD id={node_id} timeout=60000")
        await health(nodes[2], tolerates=1, reasons=[])
        assert await has(nodes[2], "saved")


async def test_the_command_that_health_names_keeps_the_first_node_from_founding_a_second_cluster(tmp_path):
    async with three_nodes(tmp_path, start=()) as cluster:
        first, second, _ = cluster.nodes.values()
        name_voters(first, 1)
        await start_nodes(cluster, 1, 2, 3)
        for node_id in (2, 3):
            await ok(first, f"QUORUM ADD id={node_id} timeout=60000")
        await write(first, "a")
        [reason] = (await health(first, tolerates=1, reason="names no other voter"))["reasons"]
        await yakt(*shlex.split(re.search("`yakt (.*)`", reason)[1]))
        for node in (first, second):
            await health(node, reasons=[])
        await stop_all(cluster)
        shutil.rmtree(first.config.node.data)
        await start_nodes(cluster, 1)
        await health(first, ready=False, reason="new cluster")
        assert (await ok(first, "STATUS")).pairs["log_end"] == 0
        await start_nodes(cluster, 2, 3)
        assert await has(first, "a")


async def stopped_serving(node):
    await health(node, ready=False, reason="also restored")
    _, end = await ask(node, "CONFIG SET client-metrics/fork metrics=1 timeout=300")
    assert end.kind != "ok"


@pytest.mark.parametrize("way", ["restore", "recover"])
@pytest.mark.external
async def test_an_only_voter_acknowledges_nothing_beside_a_restored_majority_that_serves(
    tmp_path, restore_as_one_of_all, way
):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        await (recover(first) if way == "recover" else restore(first, backup, "--only-voter"))
        for node in (second, third):
            await restore_as_one_of_all(node, backup)
        await start_nodes(cluster, 2, 3)
        await write(second, "before")
        set_fault(first, "rivals", STEADY_MS / 1000)  # On a busy machine, the others may need more than 0.3 s.
        await start_nodes(cluster, 1)
        await stopped_serving(first)
        status = (await ok(first, "STATUS")).pairs
        assert status["log_end"] == status["log_start"]
        await write(second, "later")


def five_nodes(directory):
    configs = [attrs.evolve(one, http=None, kafka=None) for one in dev_configs(directory, nodes=5, base_port=0)]
    return open_cluster(configs, directory, lambda line: None)


@pytest.mark.before_release
async def test_a_restore_on_spare_machines_does_not_stop_the_cluster_that_still_dials_one_of_them(tmp_path):
    """Node 3 is removed from the cluster, and its machine then takes part in the test of a backup."""
    async with five_nodes(tmp_path) as cluster:
        first, second, third, fourth, fifth = cluster.nodes.values()
        for node in (first, second, third):
            name_voters(node, 1, 2, 3)
        await start_nodes(cluster, 1, 2, 3)
        await health(first, tolerates=1)
        await ok(first, "QUORUM REMOVE id=3 timeout=60000")
        backup = await saved(cluster, tmp_path)
        spare = attrs.evolve(first.config.cluster, voters=first.config.cluster.voters[2:])
        for node in (third, fourth, fifth):
            node.config = attrs.evolve(node.config, cluster=spare)
            name_voters(node, 3, 4, 5)
        await restore(third, backup, "--one-node")
        await start_nodes(cluster, 3, 4, 5)
        await write(third, "trial")
        for attempt in ("first", "after-a-restart"):
            await start_nodes(cluster, 1, 2)
            for node in (first, second, third):
                await health(node, ready=True, reason="This is split brain")
            await write(second, attempt)
            assert not await has(first, "trial")
            for node_id in (1, 2):
                await cluster.kill(node_id)


@pytest.mark.parametrize("first_to_boot", [(1,), (1, 2, 3)], ids=str)
async def test_the_majority_serves_after_a_hasty_recovery_and_a_power_cut(tmp_path, first_to_boot):
    async with three_nodes(tmp_path) as cluster:
        await saved(cluster, tmp_path)
        first, second, third = cluster.nodes.values()
        await recover(first)
        await start_nodes(cluster, 1)
        await write(first, "hasty")
        await cluster.kill(1)
        await start_nodes(cluster, 2, 3)
        await write(second, "acknowledged")
        await stop_all(cluster)
        await start_nodes(cluster, *first_to_boot)
        await health(cluster.node(first_to_boot[-1]), ready=True)
        await start_nodes(cluster, *{1, 2, 3}.difference(first_to_boot))
        await stopped_serving(first)
        assert await has(third, "acknowledged")
        await write(third, "later")

        # The advice of HEALTH makes the cluster whole again.
        await cluster.kill(1)
        shutil.rmtree(first.config.node.data)
        await start_nodes(cluster, 1)
        await ok(second, "QUORUM ENSURE id=1 timeout=60000")
        await health(first, tolerates=1, reasons=[])
        assert await has(first, "acknowledged")


async def test_an_old_majority_that_returns_to_a_recovered_cluster_serves_too_and_both_report_it(tmp_path):
    async with five_nodes(tmp_path) as cluster:
        first, second, third, *_ = cluster.nodes.values()
        await start_nodes(cluster, *cluster.nodes)
        await health(first, tolerates=2)
        await saved(cluster, tmp_path)
        await recover(first)
        shutil.rmtree(second.config.node.data)
        await start_nodes(cluster, 1, 2)
        await ok(first, "QUORUM ADD id=2 timeout=60000")
        await write(first, "acknowledged")
        await start_nodes(cluster, 3, 4, 5)
        for node in (first, third):
            await health(node, ready=True, reason="This is split brain")
        assert (await has(first, "acknowledged"), await has(third, "acknowledged")) == (True, False)

        # The advice of HEALTH ends it.
        for node_id in (3, 4, 5):
            await cluster.kill(node_id)
        shutil.rmtree(third.config.node.data)
        await start_nodes(cluster, 3)
        await ok(first, "QUORUM ENSURE id=3 timeout=60000")
        assert await has(third, "acknowledged")


@pytest.mark.parametrize("options", [(), ("--again", "1")])
@pytest.mark.external
async def test_where_both_sides_have_served_apart_the_majority_goes_on(tmp_path, restore_as_one_of_all, options):
    async with three_nodes(tmp_path) as cluster:
        backup, (first, second, third) = await saved(cluster, tmp_path), cluster.nodes.values()
        await restore(first, backup, "--only-voter")
        for node in (second, third):
            await restore_as_one_of_all(node, backup, *options)
        await start_nodes(cluster, 1)
        await write(first, "alone")
        await cluster.kill(1)
        await start_nodes(cluster, 2, 3)
        await write(second, "together")
        await start_nodes(cluster, 1)
        await stopped_serving(first)
        await write(second, "later")
        assert "alone" in await yakt("log", str(first.config.node.data))


async def test_a_node_that_has_given_way_does_not_lead_when_it_boots_first(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        await saved(cluster, tmp_path)
        first, second, _ = cluster.nodes.values()
        await recover(first)
        await start_nodes(cluster, 2, 3)
        await write(second, "before")
        await start_nodes(cluster, 1)
        await stopped_serving(first)
        await stop_all(cluster)
        await start_nodes(cluster, 1)
        await stopped_serving(first)
        await start_nodes(cluster, 2, 3)
        assert await has(second, "before")
        await stop_all(cluster)
        (first.config.node.data / "yakt.given-way").unlink()
        await start_nodes(cluster, 1)
        await write(first, "kept")


async def test_the_emptied_first_voters_do_not_found_a_cluster_beside_a_recovered_node_that_was_added_later(tmp_path):
    async with three_nodes(tmp_path, start=()) as cluster:
        first, second, third = cluster.nodes.values()
        for node in (first, second, third):
            name_voters(node, 1, 2)
        await start_nodes(cluster, 1, 2, 3)
        await ok(first, "QUORUM ADD id=3 timeout=60000")
        await write(third, "saved")
        await stop_all(cluster)
        assert "--update FILE --voters 3@" in await recover(third)
        for node in (first, second):
            shutil.rmtree(node.config.node.data)
            # They learn of node 3 only when it dials them again, which on a busy machine can be after an election.
            patient = attrs.evolve(node.config.quorum, election_timeout_ms=20_000, fetch_timeout_ms=40_000)
            node.config = attrs.evolve(node.config, quorum=patient)
            name_voters(node, 1, 2)
        await start_nodes(cluster, 3)
        await write(third, "recovered")
        await start_nodes(cluster, 1, 2)
        for node in (first, second):
            assert await has(node, "saved")
            await ok(third, f"QUORUM ADD id={node.id} timeout=60000")


async def test_empty_nodes_say_which_stopped_repair_keeps_them_from_founding_a_cluster(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        await saved(cluster, tmp_path)
        first, second, third = cluster.nodes.values()
        await recover(third)
        await start_nodes(cluster, 1, 2)
        await write(first, "before")
        await start_nodes(cluster, 3)
        await stopped_serving(third)
        for node in (first, second):
            await cluster.kill(node.id)
            shutil.rmtree(node.config.node.data)
            name_voters(node, 1, 2)
        for node in (first, second):
            await start_nodes(cluster, node.id)
            await health(node, ready=False, reason="waits to join the cluster that it has found on node 3")
        await cluster.kill(3)
        await write(first, "anew")


async def test_a_single_node_that_an_abandoned_cluster_has_stopped_says_what_each_choice_gives_up(tmp_path):
    async with three_nodes(tmp_path) as cluster:
        single, old, _ = cluster.nodes.values()
        await write(old, "abandoned")
        await stop_all(cluster)
        shutil.rmtree(single.config.node.data)
        name_voters(single, 1)
        await start_nodes(cluster, 1)
        for number in range(20):
            await write(single, f"live-{number}")
        await start_nodes(cluster, 2)
        await health(single, ready=False, reason="has bootstrapped a new cluster")
        own_end, old_end = [(await ok(node, "STATUS")).pairs["log_end"] for node in (single, old)]
        await cluster.kill(2)
        keep = "to keep the new cluster, stop the other nodes and restart this node"
        await health(single, reason=f"gives up at least the {old_end} records of node 2: {keep}")
        await health(single, reason=f"s {own_end} records: to join them, stop this node")
        await cluster.kill(1)
        await start_nodes(cluster, 1)
        await write(single, "later")
        assert await has(single, "live-19")
