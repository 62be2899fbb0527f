"""The machine's record of a log: what counts as one, and when a node writes it."""

import errno
from pathlib import Path

import pytest
import trio

from tests.logs import capture_logs
from tests.node.cluster import Cluster
from yakt.server.machine_record import CHECK_WITH_LOG_S, CLUSTERS_MAX, MachineRecord, keep_record


@pytest.fixture
def record(tmp_path):
    return MachineRecord(tmp_path / "node-1.cluster-id", "production")


@pytest.fixture
def without_threads(monkeypatch, autojump_clock):
    """The clock would jump while a thread works."""

    async def run_here(call, **_options):
        return call()

    monkeypatch.setattr(trio.to_thread, "run_sync", run_here)


def test_another_cluster_id_neither_counts_nor_erases_the_record(record):
    other = MachineRecord(record.path, "product")
    assert not record.had_log()
    record.write()
    assert not other.had_log()
    other.write()
    record.write()
    assert record.had_log()
    assert record.path.read_text() == "production\nproduct\n"


def test_only_the_latest_clusters_are_kept(record):
    record.path.write_text("".join(f"old{number}\n" for number in range(CLUSTERS_MAX)))
    record.write()
    assert record.path.read_text().split() == [*(f"old{number}" for number in range(1, CLUSTERS_MAX)), "production"]


@pytest.mark.parametrize("contents", [b"", b"\n", b"\0" * 11, b"\xef\xbb\xbfproduction\n", b"production\r\n"])
def test_a_damaged_record_still_counts(record, contents):
    record.path.write_bytes(contents)
    assert record.had_log()


@pytest.mark.parametrize(("code", "counts"), [(errno.EIO, True), (errno.EACCES, False)])
def test_a_failing_disk_may_have_a_record_and_a_forbidden_place_has_none(record, monkeypatch, code, counts):
    def fail(_path):
        raise OSError(code, "injected")

    monkeypatch.setattr(Path, "lstat", fail)
    assert record.had_log() == counts


def test_a_place_that_is_no_directory_has_no_record(record):
    record.write()
    assert not MachineRecord(record.path / "node-1.cluster-id", "production").had_log()


async def test_the_record_follows_the_first_commit_and_returns_if_it_is_deleted(record, nursery, without_threads):
    cluster = Cluster()
    nursery.start_soon(keep_record, record, cluster.nodes[1].driver)
    await trio.sleep(5)
    assert not record.had_log()

    cluster.elect()
    cluster.run(1)
    await trio.sleep(1)
    assert record.had_log()

    record.path.unlink()
    await trio.sleep(CHECK_WITH_LOG_S)
    assert record.had_log()


async def test_a_place_that_cannot_be_written_gives_one_warning_until_it_can(tmp_path, nursery, without_threads):
    record = MachineRecord(tmp_path / "absent" / "node-1.cluster-id", "production")
    leader = Cluster().elect()
    with capture_logs() as lines:
        nursery.start_soon(keep_record, record, leader.driver)
        await trio.sleep(3.5 * CHECK_WITH_LOG_S)
    [warning] = lines
    assert "YAKT_MACHINE_DIR writable" in warning["event"]

    record.path.parent.mkdir()
    await trio.sleep(CHECK_WITH_LOG_S)
    assert record.had_log()


@pytest.mark.parametrize(("slow_disks", "is_committed"), [((1,), True), ((2, 3), False)])
async def test_neither_a_commit_nor_a_sync_alone_is_recorded(
    record, nursery, without_threads, slow_disks, is_committed
):
    cluster = Cluster(eager=(1, 2, 3))
    for node_id in slow_disks:
        cluster.nodes[node_id].holds_flushes = True
    driver = cluster.nodes[1].driver
    quorum = driver.core.quorum
    cluster.run(10, until=lambda: quorum.log.end_offset > 0)
    assert (quorum.high_watermark > 0, quorum.log.flushed_end > 0) == (is_committed, not is_committed)

    nursery.start_soon(keep_record, record, driver)
    await trio.sleep(5)
    assert not record.had_log()
