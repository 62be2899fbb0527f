"""Advice of HEALTH and of alerts that changes the voters or deletes files is followed, and the metadata survives."""

import re
from contextlib import suppress
from pathlib import Path

import attrs
import pytest
import trio

from tests.docs.advice import PAGE, assert_healthy, reason_with
from tests.node.quorum import three_voters as in_memory
from tests.ops.backup.commands import recover, stop_all
from tests.raft.scripted import ScriptedCluster
from tests.support.bad_days import ask_until, has, roles, set_fault, start_nodes, three_nodes, write
from tests.support.cluster import ok, steady
from tests.support.polling import until
from yakt.config.settings import LogConfig
from yakt.lab.dev.configs import format_config
from yakt.node.quorum import conflicts
from yakt.raft.trust.rules import Finding


def codes_at(cluster, node_id):
    return [reason.code for reason in conflicts.describe(cluster.nodes[node_id].core.statistics(cluster.now))]


async def test_a_voter_that_abstains_is_removed_and_added(autojump_clock):
    async with in_memory.three_voters() as quorum:

        async def wait_for_health(holds):
            with trio.fail_after(60):
                while not holds((await in_memory.ok(quorum, 1, "HEALTH")).pairs):  # noqa: ASYNC110 - simulated time
                    await trio.sleep(0.01)

        quorum.node(3).driver.core.quorum.trust.note(Finding.KNOWN_BY_OTHER_DISK)
        await in_memory.ok(quorum, 1, "CONFIG SET client-metrics/kept metrics=1")
        await wait_for_health(lambda said: "voter_abstains" in said.get("codes", ()))
        await in_memory.ok(quorum, 1, "QUORUM REMOVE id=3")
        await in_memory.ok(quorum, 1, "QUORUM ADD id=3")
        await wait_for_health(lambda said: (said["tolerates"], said["reasons"]) == (1, []))
        assert (await in_memory.ok(quorum, 3, "CONFIG GET client-metrics/kept")).pairs["count"] == 1


def test_a_false_leader_is_emptied_and_replaced():
    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 500ms\npropose 1 4\nrun 50ms\ncrash 1\nrun 1s")
    committed = list(cluster.nodes[2].disk.batches)
    cluster.run("configure 1 1\nforget_commits\nrestart 1 wiped_alone\nunname 1\nhello 1 -> 2")
    cluster.run("cut 2 -> 1\nsend 1 -> 2 BeginQuorumEpoch epoch=7 leader_id=1")
    assert "false_leader" in codes_at(cluster, 2)
    cluster.run("crash 1\nheal\nforget_commits\nconfigure 1 1 2 3\nrestart 1 wiped\nrun 1s")
    cluster.run("remove 2 1\nrun 500ms\nadd 2 1\nrun 500ms\nexpect 1 observer=False voters=1,2,3")
    assert codes_at(cluster, 2) == []
    assert all(node.disk.batches[: len(committed)] == committed for node in cluster.nodes.values())


def test_a_false_leader_keeps_its_data_until_a_leader_can_replace_it():
    def advice():
        reasons = conflicts.describe(cluster.nodes[2].core.statistics(cluster.now))
        return next(reason.text for reason in reasons if reason.code == "false_leader")

    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 500ms\npropose 1 4\nrun 50ms\ncrash 3\ncrash 1\nrun 1s")
    committed = list(cluster.nodes[2].disk.batches)
    cluster.run("configure 1 1\nforget_commits\nrestart 1 wiped_alone\nunname 1\nhello 1 -> 2")
    cluster.run("cut 2 -> 1\nsend 1 -> 2 BeginQuorumEpoch epoch=7 leader_id=1")
    assert "Keep its data directory" in advice()
    assert "QUORUM REPLACE" not in advice()
    cluster.run("crash 1\nheal\nforget_commits\nrestart 3\nrun 2s")
    assert "QUORUM REPLACE id=1" in advice()
    leader = cluster.nodes[2].core.statistics(cluster.now).leader_id
    cluster.run("configure 1 1 2 3\nrestart 1 wiped\nrun 1s")
    cluster.run(f"remove {leader} 1\nrun 500ms\nadd {leader} 1\nrun 500ms\nexpect 1 observer=False voters=1,2,3")
    assert codes_at(cluster, 2) == []
    assert all(node.disk.batches[: len(committed)] == committed for node in cluster.nodes.values())


def test_a_leader_with_a_damaged_snapshot_hands_over():
    cluster = ScriptedCluster()
    cluster.run("cluster 3\nstart\nrun 500ms\ncrash 3\npropose 1 4\nrun 50ms\npropose 1 2\nrun 50ms")
    committed = list(cluster.nodes[1].disk.batches)
    cluster.run("snapshot 1 5\ntrim 1 5\nrot 1\nrestart 3\nrun 100ms")
    assert codes_at(cluster, 3) == ["leader_snapshot_damaged"]
    cluster.run("transfer 1\nrun 2s")
    assert codes_at(cluster, 3) == []
    assert cluster.nodes[3].disk.batches[: len(committed)] == committed


@pytest.mark.slow
@pytest.mark.processes
async def test_a_node_with_slow_syncs_then_a_second_restore_then_a_full_disk(tmp_path):
    async with three_nodes(tmp_path, steady) as cluster:
        node, *others = await roles(cluster)
        data = node.config.node.data
        set_fault(node, "sync", 0.11)
        await write(node, "kept")
        await ok(node, "QUORUM TRANSFER timeout=60000")
        await ask_until(node, "STATUS", lambda said: said["leader"] not in (None, node.id))
        set_fault(node, "sync", 0)
        await assert_healthy(cluster, "kept")

        await stop_all(cluster)
        await recover(node)
        await start_nodes(cluster, *(other.id for other in others))
        await write(others[0], "theirs")
        await start_nodes(cluster, node.id)
        reason = await reason_with(node, "second_restore")
        assert "are lost" in reason
        await stop_all(cluster)
        (data / re.search(r"delete (\S+)", reason)[1]).unlink()
        await start_nodes(cluster, node.id)
        assert (await has(node, "kept"), await has(node, "theirs")) == (True, False)

        for number in range(50):
            await write(node, f"large{number}", "x" * 30_000)
        await ok(node, "SNAPSHOT CREATE timeout=60000")
        set_fault(node, "free", 150_000)
        assert "retention_bytes" not in await reason_with(node, "disk_nearly_full")  # Its history is too small.
        set_fault(node, "free", 3_500_000)
        await ask_until(node, "HEALTH", lambda said: "lower retention_bytes" in str(said["reasons"]))
        log_bytes = size_of_log(data)
        linked = re.search(r"\| `disk_full` .*\[the files that the node has set aside\]\(([\w.]+)#", PAGE)[1]
        deletable = re.search(r"You may delete .*", (Path(__file__).parents[2] / "docs" / linked).read_text("utf-8"))[0]
        names = re.findall(r"`(yakt\.[^`]+)`", deletable)
        spare = {path for name in names for path in data.glob(name.replace("…", "*"))}
        assert spare
        for path in spare:
            path.rename(tmp_path / path.name)
        set_fault(node, "free", 0)  # The real disk has room.
        await write(node, "later")
        await cluster.kill(node.id)
        node.config_path.write_text(format_config(attrs.evolve(node.config, log=LogConfig(retention_bytes=1_000_000))))
        await start_nodes(cluster, node.id)
        assert all([await has(node, name) for name in ("kept", "large0", "large49", "later")])
        await write(node, "in-a-new-segment")
        await ok(node, "SNAPSHOT CREATE timeout=60000")
        await until(lambda: size_of_log(data), lambda size: size < log_bytes - 1_000_000)


def size_of_log(data):
    size = 0
    for path in data.glob("__cluster_metadata-0/*.log"):
        with suppress(FileNotFoundError):  # The node is deleting segments.
            size += path.stat().st_size
    return size
