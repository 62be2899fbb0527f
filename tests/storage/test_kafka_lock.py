"""Where a store holds Kafka's lock. tests/kafka/real/test_shared_directory.py has Kafka's own controllers."""

import os
import stat
import sys
from contextlib import closing

import attrs
import pytest
import trio

from tests.ops.backup.snapshots import SNAPSHOT_ID, small_image, snapshot_bytes
from tests.storage.directories import CLUSTER, DIRECTORY_ID
from tests.support.kafka_lock import REFUSAL, kafka_started, keeps_kafka_out, state_of
from tests.support.polling import until
from yakt.batch import LeaderChange, RecordBatch
from yakt.errors import DamagedDirectoryError, StorageError
from yakt.ids import ZERO_UUID
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import dev_configs
from yakt.repair.start import lock_for_repair
from yakt.storage import format as fmt
from yakt.storage import kafka_lock
from yakt.storage.files import OsFiles
from yakt.storage.store import open_store
from yakt.wire.batch import seal_control

OF_YAKT, RESTORED = b"new-" + bytes(12), b"from" + bytes(12)


def opened(directory, node_id=1):
    return closing(open_store(directory, CLUSTER, node_id, lambda: DIRECTORY_ID, voters=[1]))


def begin_epoch(store, epoch=1, **tags):
    """Without tags, the record is one of Kafka's."""
    control = (LeaderChange(1, (1,), (1,), **tags),)
    store.save_election(epoch, None, None)
    store.append([RecordBatch(store.end_offset, epoch, 1, *seal_control(control, 1), control)])


def bootstrap(store):
    store.save_lineage_id(OF_YAKT)
    begin_epoch(store, lineage_id=OF_YAKT, mark=7)


def download(store):
    store.save_election(SNAPSHOT_ID.epoch, None, None)
    store.write_snapshot_part(SNAPSHOT_ID, 0, snapshot_bytes(small_image()))
    store.install_snapshot(SNAPSHOT_ID)


@pytest.mark.parametrize("fill", [begin_epoch, bootstrap])
def test_neither_a_start_nor_a_repair_changes_anything_while_kafka_runs(tmp_path, fill):
    with opened(tmp_path) as store:
        fill(store)
    (tmp_path / fmt.LOCK).unlink()
    with kafka_started(tmp_path):
        before = state_of(tmp_path)
        with pytest.raises(StorageError, match=REFUSAL):
            opened(tmp_path)
        repair = lock_for_repair(OsFiles(tmp_path), DamagedDirectoryError("corrupt"), CLUSTER, 1)
        with pytest.raises(StorageError, match=REFUSAL), repair:
            pass
        assert state_of(tmp_path) == before
    for _ in range(2):
        with opened(tmp_path):
            assert keeps_kafka_out(tmp_path)


JOINS = {
    "migrated, from the log": (ZERO_UUID, begin_epoch),
    "migrated, from a snapshot": (ZERO_UUID, download),
    "moved to Kafka and back": (ZERO_UUID, lambda store: begin_epoch(store, lineage_id=OF_YAKT, mark=7)),
    "restored": (RESTORED, download),
}


@pytest.mark.slow_variants
@pytest.mark.parametrize(("lineage_id", "fill"), JOINS.values(), ids=JOINS)
def test_a_replaced_disk_keeps_kafka_out_from_its_first_start_on(tmp_path, lineage_id, fill):
    with opened(tmp_path) as store:
        assert keeps_kafka_out(tmp_path)
        store.save_lineage_id(lineage_id)
        fill(store)
        begin_epoch(store, 1000, mark=7)
        assert keeps_kafka_out(tmp_path)
    assert not (tmp_path / ".lock").exists()
    with opened(tmp_path):
        assert keeps_kafka_out(tmp_path)
    with lock_for_repair(OsFiles(tmp_path), DamagedDirectoryError("corrupt"), CLUSTER, 1):
        assert keeps_kafka_out(tmp_path)
    assert not keeps_kafka_out(tmp_path)


@pytest.mark.parametrize("lineage_id", [OF_YAKT, ZERO_UUID], ids=["static", "formatted with voters"])
def test_a_cluster_that_yakt_bootstrapped_has_no_file_for_the_metadata_shell_to_lock(tmp_path, lineage_id):
    (tmp_path / "bootstrap.checkpoint").touch()
    (tmp_path / ".lock").touch()  # The node was killed before the first election.
    with opened(tmp_path) as store:
        store.save_lineage_id(lineage_id)
        begin_epoch(store, lineage_id=lineage_id, mark=7)
        assert store.files.system.keep_lock() is None
        assert not (tmp_path / ".lock").exists()
        download(store)  # The first record is gone.
    with opened(tmp_path):
        assert not (tmp_path / ".lock").exists()


@pytest.mark.parametrize(("node_id", "lineage_id"), [(1, OF_YAKT), (-1, ZERO_UUID)], ids=["new node", "yakt follow"])
def test_a_download_ends_a_needless_lock(tmp_path, node_id, lineage_id):
    with opened(tmp_path, node_id) as store:
        store.save_lineage_id(lineage_id)
        download(store)
        assert not (tmp_path / ".lock").exists()


def test_a_directory_of_yakt_is_locked_once_kafka_has_used_it(tmp_path):
    with opened(tmp_path) as store:
        bootstrap(store)
    (tmp_path / fmt.LOG_DIRECTORY / f"{1:020}.snapshot").touch()
    with opened(tmp_path):
        assert keeps_kafka_out(tmp_path)


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux locks open file descriptions")
def test_the_lock_outlasts_other_descriptors_of_its_file_and_a_second_start(tmp_path):
    with opened(tmp_path):
        (tmp_path / ".lock").read_bytes()
        with pytest.raises(StorageError, match=r"yakt\.lock: process"):
            opened(tmp_path)
        assert keeps_kafka_out(tmp_path)


def test_a_plain_posix_lock_is_used_where_the_kernel_has_no_other(tmp_path, monkeypatch):
    monkeypatch.setattr(kafka_lock, "_F_OFD_SETLK", 9999)
    with opened(tmp_path) as store:
        begin_epoch(store)
        assert store.files.system.keep_lock() is None
        assert keeps_kafka_out(tmp_path)


def test_a_deleted_file_is_locked_again(tmp_path):
    with opened(tmp_path) as store:
        (tmp_path / ".lock").unlink()
        assert store.files.system.keep_lock() is None
        assert keeps_kafka_out(tmp_path)


@pytest.mark.parametrize("fill", [begin_epoch, bootstrap])
def test_a_store_writes_no_more_if_kafka_has_got_in(tmp_path, fill):
    store = opened(tmp_path).thing
    fill(store)
    (tmp_path / ".lock").unlink(missing_ok=True)
    with kafka_started(tmp_path):
        before = state_of(tmp_path)
        assert "stop Kafka" in store.files.system.keep_lock()
        with pytest.raises(StorageError, match="Kafka has locked the data directory"):
            begin_epoch(store, 2)
        store.close(clean=False)
        assert state_of(tmp_path) == before


@pytest.mark.slow
@pytest.mark.processes
async def test_an_idle_node_stops_if_kafka_has_got_in(tmp_path):
    [config] = dev_configs(tmp_path, nodes=1, base_port=0)
    async with open_cluster([attrs.evolve(config, http=None)], tmp_path, print) as cluster:
        cluster.start(1)
        await cluster.wait_serving()
        await until(lambda: not (config.node.data / ".lock").exists())
        cluster.pause(1)  # Otherwise the node could lock the new file first.
        with kafka_started(config.node.data), trio.fail_after(60):
            cluster.nodes[1].resume()
            await cluster.nodes[1].wait_until("down")
    assert "Kafka has locked the data directory" in cluster.nodes[1].log_path.read_text()


def test_a_file_that_cannot_be_locked_is_not_taken_for_a_free_one(tmp_path):
    (tmp_path / ".lock").symlink_to(".lock")
    with pytest.raises(StorageError, match="cannot check whether Kafka is using this directory"):
        opened(tmp_path)


@pytest.mark.parametrize(("directory_mode", "file_mode"), [(0o755, 0o600), (0o770, 0o660)])
def test_whoever_may_write_to_the_directory_can_lock_the_file_after_a_crash(tmp_path, directory_mode, file_mode):
    owner = (4321, 4322) if os.geteuid() == 0 else (os.geteuid(), os.getegid())
    os.chown(tmp_path, *owner)
    tmp_path.chmod(directory_mode)
    with opened(tmp_path):
        found = (tmp_path / ".lock").stat()
    assert (found.st_uid, found.st_gid, stat.S_IMODE(found.st_mode)) == (*owner, file_mode)
