"""Files that a node can do without do not take the room that its log needs."""

import os
import shutil

import pytest
import trio

from tests.logs import capture_logs
from tests.node.client import make_client
from tests.node.cluster import Cluster
from yakt.config.settings import LogConfig
from yakt.past import history
from yakt.storage import format as fmt
from yakt.storage.disk import Space
from yakt.storage.files import OsFiles
from yakt.storage.room import FREE_BYTES_MIN, can_spare

GIB = 1 << 30
AMPLE = Space(10 * GIB, GIB, 100_000, 50_000)


async def write_and_let_the_index_grow(client, round_number):
    await client.say(*(f"CONFIG SET client-metrics/m{number} metrics={round_number}" for number in range(600)))
    await trio.sleep(4 * history.QUIET_S)


@pytest.mark.parametrize(
    "after_deletion", [AMPLE._replace(free_bytes=2 * FREE_BYTES_MIN), AMPLE._replace(free_inodes=1)]
)
@pytest.mark.parametrize("is_restarted", [False, True])
async def test_an_index_that_was_deleted_to_make_room_is_written_again_only_when_there_is_room(
    autojump_clock, monkeypatch, after_deletion, is_restarted
):
    monkeypatch.setattr(history, "RETRY_S", 20)
    cluster = Cluster(size=1, trio_clock=True)
    [node] = cluster.up()

    def serve(nursery):
        client = make_client(node, nursery)
        nursery.start_soon(client.service.node.history.run)
        return client

    async def check_index_waits_for_room(client):
        with capture_logs() as logs:
            await write_and_let_the_index_grow(client, 2)
        assert fmt.INDEX not in node.files.names()
        assert any("nearly full" in log.get("reason", "") for log in logs)
        assert len((await client.ask("HISTORY client-metrics/m7")).rows) == 2
        node.files.reported_space = AMPLE
        await trio.sleep(2 * history.RETRY_S)
        assert fmt.INDEX in node.files.names()

    node.files.reported_space = AMPLE
    async with trio.open_nursery() as nursery:
        client = serve(nursery)
        await write_and_let_the_index_grow(client, 1)
        node.files.unlink(fmt.INDEX)  # as docs/troubleshooting.md advises for disk_full
        node.files.sync_directory("")
        node.files.reported_space = after_deletion
        if not is_restarted:
            await check_index_waits_for_room(client)
        nursery.cancel_scope.cancel()
    if is_restarted:
        cluster.kill(node)
        node.boot()
        async with trio.open_nursery() as nursery:
            await check_index_waits_for_room(serve(nursery))
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    "space", [AMPLE, Space(0, 0), Space(10 * GIB, 100 << 20), Space(6_000_000, 3_000_000, 100, 50)]
)
def test_small_disks_and_those_that_tell_no_size_keep_their_index(space):
    assert can_spare(space, 100_000)


def test_real_files_report_their_file_system(tmp_path):
    space = OsFiles(tmp_path).space()
    assert space.total_bytes == shutil.disk_usage(tmp_path).total
    assert space.free_inodes <= space.total_inodes == pytest.approx(os.statvfs(tmp_path).f_files, rel=0.5)


async def test_a_snapshot_that_is_due_waits_until_it_fits(nursery, autojump_clock):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    snapshots, store = client.snapshots, client.node.store
    await client.ask("CONFIG SET client-metrics/m metrics=1")
    await snapshots.take()
    await client.ask("CONFIG SET client-metrics/m metrics=2")
    free = FREE_BYTES_MIN + store.newest_snapshot.size - 1
    snapshots.disk_bytes = lambda: (GIB, free)
    snapshots.settings = LogConfig(snapshot_interval_ms=100)
    with capture_logs() as logs:
        nursery.start_soon(snapshots.run)
        await trio.sleep(5)
    assert len(store.snapshots) == 1
    assert [log["event"] for log in logs] == ["snapshot postponed: the disk has no room for it"]
    free += 1
    await trio.sleep(1.5)
    assert len(store.snapshots) > 1


@pytest.mark.parametrize("wait", ["true", "false"])
async def test_a_snapshot_for_a_backup_is_refused_while_it_does_not_fit(nursery, autojump_clock, wait):
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await client.ask("CONFIG SET client-metrics/m metrics=1")
    client.snapshots.disk_bytes = lambda: (GIB, 10)
    assert "has no room" in (await client.ask(f"SNAPSHOT CREATE wait={wait}")).message
    client.snapshots.disk_bytes = lambda: (GIB, GIB)
    assert (await client.ask("SNAPSHOT CREATE wait=true")).pairs["records"] > 0
