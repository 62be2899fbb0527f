"""Restores and recoveries at the wrong time or in the wrong place, and clients and machines from before them."""

import shutil
from pathlib import Path

import attrs
import pytest
import trio

from tests.ops.backup.commands import config_of, recover, restore, start, stop_all, yakt
from tests.support.cluster import HANGS_S, ask, leader_of, ok, real_cluster, steady
from yakt.lab.dev.cluster import Cluster, NodeProcess, open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.lab.dev.secure import ADMIN, secured
from yakt.line.replies import ReplyLine

pytestmark = [pytest.mark.processes, pytest.mark.slow]
PATIENT = "timeout=60000"


async def write(node: NodeProcess, name: str, value: object = "x") -> ReplyLine:
    return await ok(node, f"CONFIG SET client-metrics/{name} metrics={value} request={name}-{value} {PATIENT}")


async def read(node: NodeProcess, name: str) -> list[object]:
    rows, end = await ask(node, f"CONFIG GET client-metrics/{name} {PATIENT}")
    assert end.kind == "ok", end
    return [row.pairs["value"] for row in rows]


async def save(node: NodeProcess, path: Path) -> Path:
    await yakt("snapshot", "save", str(path), "--server", str(node.line_address))
    return path


async def wait_health(node: NodeProcess, words: str) -> None:
    """Wait until one of the reasons of HEALTH has these words."""
    with trio.move_on_after(HANGS_S):
        while True:
            _, end = await ask(node, "HEALTH")
            if words in str(end.pairs["reasons"]):
                return
            await trio.sleep(0.05)  # no event tells of a hello
    raise AssertionError(f"node {node.id}: {end}")


async def check_stranger(cluster: Cluster, stranger: NodeProcess) -> None:
    """The two other nodes go on, both sides say what they have met, and the stranger gets none of their records."""
    others = [node for node in cluster.nodes.values() if node is not stranger]
    for node in cluster.nodes.values():
        await wait_health(node, "lineage")
    await write(others[0], "beside", stranger.process.pid)
    assert await read(others[1], "beside") == [str(stranger.process.pid)]
    assert (await ask(stranger, "CONFIG GET client-metrics/beside read=local"))[0] == []
    for node in cluster.nodes.values():
        assert node.state == "serving"
        assert "Traceback" not in node.log_path.read_text()


async def test_recover_beside_a_working_majority_loses_none_of_its_writes(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster:
        leader = await leader_of(cluster, cluster.node(1))
        stopped, other = (node for node in cluster.nodes.values() if node is not leader)
        await write(stopped, "before")
        await cluster.kill(stopped.id)
        await write(leader, "a")
        assert "is a voter and runs with its data" in await recover(stopped, status=1)

        for node in (leader, other):  # so that the guard cannot ask them
            cluster.pause(node.id)
        assert "may still run" in await recover(stopped, status=1)
        assert "could not check" in await recover(stopped, "--unchecked")
        await start(cluster, leader.id, other.id, stopped.id)
        await check_stranger(cluster, stopped)
        await stop_all(cluster)  # and started again, as systemd would
        await start(cluster, stopped.id)
        await start(cluster, leader.id, other.id)
        await check_stranger(cluster, stopped)
        assert await read(leader, "a") == await read(other, "a") == ["x"]


async def test_offsets_of_the_lost_majority_are_refused_after_recover(tmp_path: Path) -> None:
    async with real_cluster(tmp_path, 3) as cluster:
        leader = await leader_of(cluster, cluster.node(1))
        survivor = next(node for node in cluster.nodes.values() if node is not leader)
        await write(survivor, "a", "first")
        await cluster.kill(survivor.id)
        for number in range(30):
            await write(leader, "a", number)
        await write(leader, "lost")
        seen = int(str((await ok(leader, "CONFIG GET client-metrics/a")).pairs["offset"]))
        await stop_all(cluster)
        assert "could not check" not in await recover(survivor)
        await start(cluster, survivor.id)
        assert int(str((await write(survivor, "a", "newer")).pairs["offset"])) > seen
        for number in range(40):
            end = int(str((await write(survivor, "b", number)).pairs["offset"])) + 1
        log_start = int(str((await ok(survivor, "STATUS")).pairs["log_start"]))
        for offset, code in (
            (seen, "OFFSET_COMPACTED"),
            (log_start - 1, "OFFSET_COMPACTED"),
            (end + 1000, "BAD_ARGUMENT"),
        ):
            rows, fetched = await ask(survivor, f"FETCH since={offset}")
            assert (fetched.pairs["snapshot"], rows) == (True, (await ask(survivor, "FETCH"))[0]), "the whole state"
            for line in (f"WATCH since={offset}", f"TOPIC LIST at={offset}"):
                assert (await ask(survivor, line))[1].name == code, line
            for name in ("a", "lost"):
                line = f"CONFIG SET client-metrics/{name} metrics=stale if-offset={offset}"
                assert (await ask(survivor, line))[1].name == "CONFLICT", line
        assert (await read(survivor, "a"), await read(survivor, "lost")) == (["newer"], [])


@pytest.mark.external
async def test_a_machine_that_boots_with_its_old_directory_does_not_stop_a_restored_cluster(
    tmp_path, restore_as_one_of_all
):
    async with real_cluster(tmp_path, 3) as cluster:
        backup = await save(cluster.node(1), tmp_path / "backup")
        await write(cluster.node(3), "lost")
        await stop_all(cluster)
        for node_id in (1, 2):
            await restore_as_one_of_all(cluster.node(node_id), backup)
        await start(cluster, 1, 2)
        await write(cluster.node(1), "a")
        await start(cluster, 3)
        await check_stranger(cluster, cluster.node(3))
        assert await read(cluster.node(2), "a") == ["x"]

        await cluster.kill(3)  # the way back that the manual names
        shutil.rmtree(cluster.node(3).config.node.data)
        await start(cluster, 3)
        assert await read(cluster.node(3), "a") == ["x"]


@pytest.mark.external
async def test_a_node_that_was_restored_from_another_backup_stays_apart(tmp_path, restore_as_one_of_all):
    async with real_cluster(tmp_path, 3) as cluster:
        earlier = await save(cluster.node(1), tmp_path / "earlier")
        await write(cluster.node(1), "between")
        later = await save(cluster.node(1), tmp_path / "later")
        await stop_all(cluster)
        for node_id in (1, 2):
            await restore_as_one_of_all(cluster.node(node_id), earlier)
        await restore(cluster.node(3), later, "--one-node")
        await start(cluster, 1, 2)
        await write(cluster.node(1), "a")
        for _ in ("the first start", "a restart"):
            await start(cluster, 3)
            await check_stranger(cluster, cluster.node(3))
            assert (await ask(cluster.node(3), "HEALTH"))[1].pairs["ready"] is False
            assert (await ask(cluster.node(3), "TOPIC LIST timeout=500"))[1].kind == "err"
            await cluster.kill(3)
        assert (await read(cluster.node(1), "a"), await read(cluster.node(1), "between")) == (["x"], [])
        assert "its metadata is not from this restore" in await restore(cluster.node(3), later, "--one-node", status=1)
        assert not cluster.node(3).config.node.data.exists()
        await start(cluster, 3)
        assert await read(cluster.node(3), "a") == ["x"]


async def test_the_guards_are_not_blind_with_tls_and_logins(tmp_path: Path) -> None:
    """The commands have the node's own certificate, which is no user's, or none at all."""
    certs = tmp_path / "certs"
    plain = [attrs.evolve(steady(one), http=None, kafka=None) for one in dev_configs(tmp_path, nodes=3, base_port=0)]
    async with open_cluster(secured(plain, certs), tmp_path, lambda line: None) as cluster:
        await start(cluster, 1, 2, 3)
        node, backup = cluster.node(3), tmp_path / "backup"
        with pytest.MonkeyPatch.context() as environment:
            for name, file in (("CA", "ca.pem"), ("CERT", f"{ADMIN}.pem"), ("KEY", f"{ADMIN}.key")):
                environment.setenv(f"YAKT_{name}", str(certs / file))
            await yakt("--server", str(node.line_address), "config", "set", "client-metrics/a", "metrics=x", PATIENT)
            await save(node, backup)
        await cluster.kill(3)
        assert "it uses TLS: stop it, or let --config" in await recover(node, status=1)
        config = config_of(node, tmp_path)
        assert "is a voter and runs with its data" in await recover(node, "--config", config, status=1)
        assert "its metadata is not from this restore" in await restore(node, backup, "--one-node", status=1)

        await stop_all(cluster)
        shutil.rmtree(cluster.node(2).config.node.data)
        await start(cluster, 2)
        assert "could not check" not in await restore(node, backup, "--one-node"), "one is down, and one is empty"
        await stop_all(cluster)
        assert "could not check" not in await recover(node)
