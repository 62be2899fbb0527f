"""Real nodes on missing and formatted disks start no empty cluster, and the advice of HEALTH works."""

import re
import shutil
from contextlib import asynccontextmanager

import attrs
import pytest
import trio

from tests.ops.backup.commands import restore, start, stop_all, yakt
from tests.support.bad_days import ask_until, has, health, logged, name_voters, write
from tests.support.cluster import ask, ok, steady
from tests.support.polling import until
from yakt.batch import Endpoint, KRaftVersion, Voter, Voters
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.storage import format as fmt
from yakt.storage.files import OsFiles
from yakt.storage.store import open_store
from yakt.wire.snapshot import SnapshotEncoder

pytestmark = [pytest.mark.processes, pytest.mark.slow]


@asynccontextmanager
async def stopped_cluster(directory):
    configs = [steady(attrs.evolve(config, http=None)) for config in dev_configs(directory, nodes=3, base_port=0)]
    async with open_cluster(configs, directory, print) as cluster:
        yield cluster


@pytest.fixture
def records(tmp_path, monkeypatch):
    """The place of the machine's records."""
    directory = tmp_path / "machine"
    directory.mkdir()
    monkeypatch.setenv("YAKT_MACHINE_DIR", str(directory))
    return directory


def format_disk(node, *voter_ids):
    """Format a new disk as automation does: with the same directory ids every time."""
    data = node.config.node.data
    shutil.rmtree(data, ignore_errors=True)
    directory_ids = {voter: bytes([voter, len(voter_ids)]) * 8 for voter in voter_ids}
    open_store(OsFiles(data), node.config.cluster.id, node.id, lambda: directory_ids[node.id]).close()

    endpoints = (Endpoint("CONTROLLER", "127.0.0.1", 9093),)
    voters = tuple(Voter(voter, directory_id, endpoints, 0, 1) for voter, directory_id in directory_ids.items())
    encoder = SnapshotEncoder(0, 0)
    checkpoint = encoder.header(KRaftVersion(1), Voters(voters)) + encoder.footer()
    (data / fmt.snapshot_name(fmt.BOOTSTRAP_SNAPSHOT_ID)).write_bytes(checkpoint)


async def use_until_recorded(cluster, records):
    await start(cluster, 1, 2, 3)
    await write(cluster.node(1), "before")
    await until(lambda: list(records.glob("*.cluster-id")), lambda files: len(files) == 3)


async def lose_all_disks(cluster):
    await stop_all(cluster)
    for node in cluster.nodes.values():
        shutil.rmtree(node.config.node.data)


async def test_machines_without_their_disks_wait_until_the_named_files_are_deleted(tmp_path, records):
    async with stopped_cluster(tmp_path) as cluster:
        await use_until_recorded(cluster, records)
        await lose_all_disks(cluster)
        await start(cluster, 1, 2, 3)
        await logged(cluster.node(1), "check that its disk is mounted")
        assert "check that its disk is mounted" in str(await ask(cluster.node(1), "EXPLAIN write"))

        for node in cluster.nodes.values():
            if node.id == 3:
                said = await health(cluster.node(1), codes=["log_missing"], reason="because node 3")
                assert not said["ready"]
            said = await health(node, ready=False, codes=["log_missing"], reason="check that its disk is mounted")
            await trio.Path(re.search(r"delete (\S+)", said["reasons"][0])[1]).unlink()
        await health(cluster.node(1), ready=True, tolerates=1)


@pytest.mark.before_release
async def test_a_restore_needs_no_further_step_on_machines_that_remember(tmp_path, records):
    backup = tmp_path / "backup"
    async with stopped_cluster(tmp_path) as cluster:
        await use_until_recorded(cluster, records)
        await yakt("snapshot", "save", str(backup), "--server", str(cluster.node(1).line_address))
        await lose_all_disks(cluster)
        await start(cluster, 1, 2, 3)
        await health(cluster.node(1), codes=["log_missing"])
        await stop_all(cluster)

        # `restore` empties its directory, as the manual does. The other nodes keep those that they have created.
        await restore(cluster.node(1), backup, "--one-node")
        await start(cluster, 1, 2, 3)
        await health(cluster.node(3), ready=True, tolerates=1)
        assert await has(cluster.node(3), "before")


async def test_two_formatted_disks_wait_for_the_node_that_hangs_and_join_it_after_its_restart(tmp_path):
    async with stopped_cluster(tmp_path) as cluster:
        for node in cluster.nodes.values():
            format_disk(node, 1, 2, 3)
        await start(cluster, 1, 2)
        await write(cluster.node(1), "before")
        logs = cluster.node(1).log_path.read_text() + cluster.node(2).log_path.read_text()
        assert re.search(r"nodes of the configuration cannot be reached.*unreached=\[3\]", logs)
        await start(cluster, 3)
        assert await has(cluster.node(3), "before")

        cluster.pause(3)
        for node_id in (1, 2):
            await cluster.kill(node_id)
            format_disk(cluster.node(node_id), 1, 2, 3)
        await start(cluster, 1, 2)
        await health(cluster.node(1), codes=["new_cluster_waits"], reason="because node 3")
        await cluster.kill(3)
        await health(cluster.node(2), codes=["new_cluster_waits"], reason="accepted a connection without answering")
        await start(cluster, 3)
        assert await has(cluster.node(1), "before")


@pytest.mark.before_release
async def test_a_standalone_disk_joins_the_cluster_that_has_removed_its_old_disk(tmp_path):
    async with stopped_cluster(tmp_path) as cluster:
        await start(cluster, 1, 2, 3)
        await write(cluster.node(1), "before")
        await ask_until(cluster.node(1), "QUORUM REMOVE id=3", bool)
        await cluster.kill(3)
        format_disk(cluster.node(3), 3)
        await start(cluster, 3)
        assert await has(cluster.node(3), "before")
        await ask_until(cluster.node(1), "QUORUM ADD id=3", bool)
        await health(cluster.node(3), ready=True, tolerates=1)


@pytest.mark.before_release
async def test_three_standalone_disks_form_one_cluster(tmp_path):
    async with stopped_cluster(tmp_path) as cluster:
        for node in cluster.nodes.values():
            format_disk(node, node.id)
        await start(cluster, 1, 2, 3)
        await write(cluster.node(3), "one")
        assert await has(cluster.node(1), "one")
        assert await has(cluster.node(2), "one")


@pytest.mark.before_release
async def test_a_standalone_disk_goes_on_when_the_silent_address_is_deleted_from_its_file(tmp_path):
    async with stopped_cluster(tmp_path) as cluster:
        await start(cluster, 2)
        cluster.pause(2)
        format_disk(cluster.node(1), 1)
        await start(cluster, 1)
        await health(cluster.node(1), ready=False, reason="delete the address from `voters`")
        name_voters(cluster.node(1), 1, 3)
        await ok(cluster.node(1), "BROKER LIST timeout=60000")
