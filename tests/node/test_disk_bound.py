"""A node that never rests keeps its files within the bound in operations.md. tests/cluster/ has a real node."""

import pytest
import trio

from tests.node.cluster import Cluster
from yakt import budget
from yakt.config.settings import LogConfig
from yakt.node.snapshots import Snapshots
from yakt.storage import cleaner
from yakt.storage.store import LogLimits

pytestmark = pytest.mark.usefixtures("autojump_clock")
KB = 1024
"""All sizes are a thousandth of those of a real node with 80,000 partitions."""
RETENTION_BYTES = 100 * KB
WRITE_S = 0.1
SNAPSHOT_S = 4


@pytest.fixture
async def snapshots(monkeypatch):
    """Those of a node whose snapshots have 10 KB, and take seconds."""

    async def slowly(work):
        await trio.sleep(SNAPSHOT_S)
        work()

    monkeypatch.setattr(cleaner, "DELETED_BYTES", 16 * KB)
    limits = LogLimits(segment_bytes=RETENTION_BYTES // 4, retention_bytes=RETENTION_BYTES, tail_bytes=KB)
    [node] = Cluster(size=1, trio_clock=True, limits=limits).up()
    node.write(f"CONFIG SET client-metrics/large metrics={'m' * 9 * KB}")
    return Snapshots(node.store, node.driver, LogConfig(snapshot_bytes=20 * KB), slowly)


def write(snapshots):
    node = snapshots.driver.environment
    assert node.write(f"CONFIG SET client-metrics/m metrics={node.store.end_offset:0800}").answer


def disk_bytes(snapshots):
    files = snapshots.driver.environment.files
    return sum(len(files.content(name)) for name in files.names())


@pytest.mark.slow
@pytest.mark.parametrize("has_requests", [False, True], ids=["periodic snapshots", "backups without a pause"])
async def test_lasting_writes_keep_the_files_within_the_bound_and_snapshots_are_still_written(
    snapshots, nursery, has_requests
):
    async def keep_requesting():
        while True:
            snapshots.request()
            wanted = snapshots.applied_id()
            await snapshots.wait_written(wanted)
            for position in 0, 6 * KB:
                snapshots.store.read_snapshot(wanted, position, 6 * KB)
            await trio.sleep(WRITE_S)

    nursery.start_soon(snapshots.run)
    for _ in range(2 * has_requests):
        nursery.start_soon(keep_requesting)
        write(snapshots)
        await trio.sleep(WRITE_S)

    written, largest = set(), 0
    for _ in range(1500):
        write(snapshots)
        await trio.sleep(WRITE_S)
        written.add(snapshots.store.newest_snapshot)
        largest = max(largest, disk_bytes(snapshots))

    assert largest <= 2 * RETENTION_BYTES + 3 * snapshots.store.newest_snapshot.size + 64 * KB
    assert len(written) >= 1500 * WRITE_S / (SNAPSHOT_S + 1)


async def test_a_snapshot_that_is_due_does_not_wait_for_a_long_cleaning(snapshots, nursery, monkeypatch):
    monkeypatch.setattr(type(snapshots.store), "is_cleaning", True)
    for _ in range(40):
        write(snapshots)
    nursery.start_soon(snapshots.run)
    await trio.sleep(SNAPSHOT_S + 2)
    assert snapshots.store.newest_snapshot is not None


async def test_the_recovery_point_is_saved_while_a_snapshot_is_written(snapshots, nursery, monkeypatch):
    saved_at = []
    monkeypatch.setattr(type(snapshots.store), "save_recovery_point", lambda _: saved_at.append(trio.current_time()))
    snapshots.request()
    nursery.start_soon(snapshots.run)
    await trio.sleep(SNAPSHOT_S - 0.5)
    assert (len(saved_at), snapshots.store.newest_snapshot) == (SNAPSHOT_S - 1, None)


async def test_a_deleted_snapshot_stays_readable_for_its_download_however_many_are_deleted(snapshots, nursery):
    await snapshots.take()
    wanted = snapshots.store.newest_snapshot
    nursery.start_soon(snapshots.run)
    downloaded = b""
    while len(downloaded) < wanted.size:
        downloaded += snapshots.store.read_snapshot(wanted.id, len(downloaded), wanted.size // 2 + 1)
        for _ in range(450):
            write(snapshots)
            await trio.sleep(WRITE_S)
        assert wanted.id not in dict(snapshots.store.snapshots)


@pytest.mark.parametrize(("writes", "work"), [(30, budget.BACKGROUND), (60, budget.BULK)])
async def test_a_snapshot_takes_no_rests_when_the_log_before_it_has_half_of_the_limit(
    snapshots, writes, work, monkeypatch
):
    async def wait(kind):
        kinds.append(kind)

    kinds = []
    for _ in range(writes):
        write(snapshots)
    monkeypatch.setattr(budget, "wait", wait)
    await snapshots.take()
    assert kinds[0] is work
