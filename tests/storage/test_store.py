"""The Store, on real files and on the simulator's disk."""

import os
import stat
from pathlib import Path

import pytest

from tests.storage.directories import (
    CLUSTER,
    DIRECTORY_ID,
    NODE,
    NOW_MS,
    SEGMENT_0,
    DirectoryUnderTest,
    RealDirectory,
    SimulatedDirectory,
    data,
    epoch_of,
    fill,
    flush,
    leader_change,
    read_all,
    replica,
    snapshot_bytes,
    take_snapshot,
)
from yakt.batch import RecordBatch
from yakt.errors import StorageError
from yakt.ids import Epoch, NodeId, Offset, ReplicaKey, Uuid
from yakt.storage import format as fmt
from yakt.storage.store import LogLimits, Store, open_store
from yakt.wire import batch as wire

OTHER_DIRECTORY = Uuid(bytes.fromhex("ffeeddccbbaa99887766554433221100"))
SMALL = LogLimits(segment_bytes=4096, tail_bytes=1000)


@pytest.fixture(params=["real", "fake"])
def directory(request: pytest.FixtureRequest, tmp_path: Path) -> DirectoryUnderTest:
    """An empty directory."""
    return RealDirectory(tmp_path) if request.param == "real" else SimulatedDirectory()


def reopened(
    directory: DirectoryUnderTest, store: Store, *, clean: bool = True, limits: LogLimits | None = None
) -> Store:
    """Stop or kill the node, and start it again."""
    if clean:
        store.close()
    else:
        directory.kill(store)
    return directory.open(limits=limits)


def test_the_first_start_creates_all_files(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    assert [name for name in directory.names() if name not in (fmt.LOCK, fmt.KAFKA_LOCK)] == [
        "__cluster_metadata-0/00000000000000000000.log",
        "__cluster_metadata-0/leader-epoch-checkpoint",
        "__cluster_metadata-0/partition.metadata",
        "meta.properties",
        "yakt.checked",
        "yakt.high-watermark",
        "yakt.recovery-point",
        "yakt.voters",
    ]
    found = store.recovered
    assert (found.directory_id, found.epoch, found.leader_id, found.voted) == (DIRECTORY_ID, 0, None, None)
    assert (found.start_offset, found.end_offset, found.epochs, found.snapshots) == (0, 0, (), ())
    assert found.notes == ()


def test_appended_batches_are_there_after_a_stop_and_after_a_kill(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    batches = epoch_of(0, 1, 3)
    fill(store, batches)
    assert directory.content(SEGMENT_0) == b"".join(map(wire.encode, batches))
    for clean in (True, False):
        store = reopened(directory, store, clean=clean)
        assert read_all(store) == batches
        assert store.recovered.epochs == (replica(1, 0),)
        assert store.recovered.end_offset == store.statistics().flushed_offset == 7
        assert store.recovered.notes == ()
    fill(store, epoch_of(7, 2, 1))
    store = reopened(directory, store)
    assert store.recovered.epochs == (replica(1, 0), replica(2, 7))


def test_the_election_state_is_kept(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    store.remember_voter(ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    store.save_election(Epoch(4), None, ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    store = reopened(directory, store, clean=False)
    found = store.recovered
    assert (found.epoch, found.leader_id, found.voted) == (4, None, ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    assert found.directories == {2: OTHER_DIRECTORY}
    store.save_election(Epoch(5), NodeId(3), None)
    found = reopened(directory, store).recovered
    assert (found.epoch, found.leader_id, found.voted) == (5, 3, None)


def test_a_flush_returns_the_durable_offset(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    store.save_election(Epoch(1), NODE, None)
    assert store.begin_flush() is None
    store.append(epoch_of(0, 1, 1))
    due = store.begin_flush()
    assert due is not None
    store.append([data(3, 1)])  # The flush is still in progress.
    due.run()
    assert store.finish_flush(due) == 3
    assert flush(store) == 5
    assert store.begin_flush() is None


def test_a_truncation_during_a_flush_lowers_the_durable_offset(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    store.save_election(Epoch(1), NODE, None)
    store.append(epoch_of(0, 1, 3))
    due = store.begin_flush()
    assert due is not None
    store.truncate(Offset(3))
    store.append([data(3, 1, count=7)])
    due.run()
    assert store.finish_flush(due) == 3
    assert flush(store) == 10


def test_a_segment_can_be_closed_or_deleted_during_its_flush(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=SMALL)
    store.save_election(Epoch(1), NODE, None)
    batches = epoch_of(0, 1, 6, size=200)
    store.append(batches)
    due = store.begin_flush()
    assert due is not None
    more = [data(13 + 2 * n, 1, size=200) for n in range(30)]
    store.append(more)  # This starts a new segment, so the one that is being flushed is closed.
    assert store.statistics().segments > 2
    due.run()
    rolled = store.statistics().flushed_offset
    assert store.finish_flush(due) == rolled > 13
    due = store.begin_flush()
    assert due is not None
    store.truncate(Offset(5))  # This deletes the segment that is being flushed.
    store.append([data(5, 1)])
    due.run()
    assert store.finish_flush(due) == 5
    assert flush(store) == 7
    assert read_all(reopened(directory, store, limits=SMALL)) == [*epoch_of(0, 1, 2, size=200), data(5, 1)]


def test_a_snapshot_can_replace_the_log_during_a_flush(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    store.save_election(Epoch(1), NODE, None)
    store.append(epoch_of(0, 1, 30))
    due = store.begin_flush()
    assert due is not None
    store.save_election(Epoch(2), None, None)
    snapshot_id = replica(2, 50)  # It is of another history, and ends before the offset that is being flushed.
    store.write_snapshot_part(snapshot_id, 0, snapshot_bytes(snapshot_id))
    store.install_snapshot(snapshot_id)
    store.append([data(50, 2)])
    due.run()
    assert store.finish_flush(due) == 50
    assert flush(store) == 52


def test_segments_start_at_batches_and_all_of_them_can_be_read(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=SMALL)
    batches = epoch_of(0, 1, 40, size=200)
    fill(store, batches)
    segments = [name for name in directory.names() if name.endswith(".log")]
    assert len(segments) == store.statistics().segments > 3
    assert all(len(directory.content(name)) <= SMALL.segment_bytes for name in segments)
    assert b"".join(map(directory.content, segments)) == b"".join(map(wire.encode, batches))
    for max_bytes in (1, 700, 3000, 1 << 20):
        assert read_all(store, max_bytes) == batches
    store = reopened(directory, store, limits=SMALL)
    assert read_all(store, 700) == batches
    assert store.statistics().segments == len(segments)


def test_a_batch_larger_than_a_segment_has_its_own_segment(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=SMALL)
    batches = [leader_change(0, 1), data(1, 1, size=9000), data(3, 1, size=150_000), data(5, 1)]
    for batch in batches:
        fill(store, [batch])
    assert store.statistics().segments == 4
    store = reopened(directory, store)
    assert read_all(store, 100) == batches


@pytest.mark.parametrize("tail_bytes", [0, 1000, 1 << 20])
def test_read_from_any_offset(directory: DirectoryUnderTest, tail_bytes: int) -> None:
    limits = LogLimits(segment_bytes=100_000, tail_bytes=tail_bytes)
    store = directory.open(limits=limits)
    batches = epoch_of(0, 1, 300, size=500)  # There must be several entries in the segment's index of positions.
    fill(store, batches)
    for start in (0, 1, 2, 77, 250, 399, 598):
        expected = [batch for batch in batches if batch.end_offset > start]
        assert store.read(Offset(start), store.end_offset, 1) == expected[:1]
        first_two = sum(batch.size for batch in expected[:2])
        assert store.read(Offset(start), store.end_offset, first_two - 1) == expected[:1]
        assert store.read(Offset(start), store.end_offset, first_two) == expected[:2]
        assert store.read(Offset(start), expected[0].end_offset, 1 << 20) == expected[:1]
    assert store.read(store.end_offset, store.end_offset, 100) == []
    assert read_all(store, 5000) == batches


def test_an_offered_batch_can_be_read_before_it_is_appended(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    fill(store, epoch_of(0, 1, 1))
    offered = data(3, 1)
    store.offer(offered)
    assert store.read(Offset(3), Offset(5), 100) == [offered]
    assert store.end_offset == 3
    other = data(3, 1, count=1)
    store.append([other])  # The offered batch was replaced by another one.
    assert store.read(Offset(3), Offset(9), 1000) == [other]
    assert read_all(store) == [*epoch_of(0, 1, 1), other]


def test_truncation(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=SMALL)
    batches = [*epoch_of(0, 1, 10, size=200), *epoch_of(21, 2, 10, size=200), *epoch_of(42, 4, 10, size=200)]
    fill(store, batches)
    assert store.statistics().segments > 2
    for end in (57, 42, 34, 21, 5):
        store.truncate(Offset(end))
        left = [batch for batch in batches if batch.end_offset <= end]
        assert read_all(store, 900) == left
        assert store.statistics().flushed_offset == end
        store = reopened(directory, store, clean=False, limits=SMALL)
        assert read_all(store, 900) == left
        epochs = tuple(entry for entry in (replica(1, 0), replica(2, 21), replica(4, 42)) if entry.offset < end)
        assert store.recovered.epochs == epochs
        assert store.recovered.notes == ()
    fill(store, epoch_of(5, 7, 2))
    assert reopened(directory, store).recovered.epochs == (replica(1, 0), replica(7, 5))


def test_a_truncation_inside_a_batch_is_refused(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    fill(store, epoch_of(0, 1, 2))
    with pytest.raises(StorageError, match="no batch starts at offset 2"):
        store.truncate(Offset(2))
    assert read_all(store) == epoch_of(0, 1, 2)
    assert read_all(reopened(directory, store)) == epoch_of(0, 1, 2)


def test_a_downloaded_snapshot_replaces_the_log(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=SMALL)
    fill(store, epoch_of(0, 1, 30, size=200))
    store.save_election(Epoch(3), NodeId(2), None)
    snapshot_id = replica(3, 500)
    content = snapshot_bytes(snapshot_id)
    store.write_snapshot_part(snapshot_id, 0, b"a first try, given up")
    store.write_snapshot_part(snapshot_id, 0, content[:50])
    store.write_snapshot_part(snapshot_id, 50, content[50:])
    store.install_snapshot(snapshot_id)
    assert (store.start_offset, store.end_offset) == (500, 500)
    assert store.snapshots == ((snapshot_id, len(content)),)
    assert store.newest_snapshot is not None
    assert store.newest_snapshot.timestamp_ms == NOW_MS
    assert [name for name in directory.names() if ".part" in name] == []
    more = data(500, 3)  # The snapshot ends in the middle of this epoch.
    store.append([more])
    flush(store)
    for clean in (False, True):
        store = reopened(directory, store, clean=clean, limits=SMALL)
        assert (store.recovered.start_offset, store.recovered.end_offset) == (500, 502)
        assert store.recovered.epochs == (replica(3, 500),)
        assert read_all(store) == [more]
        assert store.recovered.notes == ()
    assert b"".join(wire.encode(batch) for batch in store.snapshot_batches(snapshot_id)) == content
    assert store.read_snapshot(snapshot_id, 10, 20) == content[10:30]


def test_an_empty_log_after_a_snapshot_is_opened_again(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    fill(store, epoch_of(0, 1, 2))
    store.save_election(Epoch(3), None, None)
    snapshot_id = replica(3, 50)
    store.write_snapshot_part(snapshot_id, 0, snapshot_bytes(snapshot_id))
    store.install_snapshot(snapshot_id)
    for _ in range(2):
        store = reopened(directory, store, clean=False)
        assert (store.recovered.start_offset, store.recovered.end_offset, store.recovered.epochs) == (50, 50, ())
        assert store.recovered.notes == ()
    fill(store, epoch_of(50, 5, 1))
    assert reopened(directory, store).recovered.epochs == (replica(5, 50),)


def test_a_snapshot_without_quorum_state_is_refused(directory: DirectoryUnderTest) -> None:
    """The log after a downloaded snapshot is empty, but the node may have voted."""
    store = directory.open()
    store.save_election(Epoch(3), None, None)
    snapshot_id = replica(3, 50)
    store.write_snapshot_part(snapshot_id, 0, snapshot_bytes(snapshot_id))
    store.install_snapshot(snapshot_id)
    store.close()
    directory.remove("__cluster_metadata-0/quorum-state")
    with pytest.raises(StorageError, match="quorum-state: the file is missing"):
        directory.open()


@pytest.mark.parametrize(
    ("spoil", "reason"),
    [
        (lambda content: content[:-10], "of which the file has"),
        (lambda content: content[: len(content) // 2], "fewer than the header of a batch"),
        (lambda content: content[:-1] + b"\x01", "CRC"),
        (lambda content: content[1:], "."),
        (lambda content: content[content.index(b"\x02", 21) - 16 :], "."),
        (lambda content: b"", "has no footer"),
    ],
)
def test_an_incomplete_or_damaged_download_is_refused(
    directory: DirectoryUnderTest, spoil: object, reason: str
) -> None:
    store = directory.open()
    fill(store, epoch_of(0, 1, 1))
    snapshot_id = replica(1, 50)
    assert callable(spoil)
    store.write_snapshot_part(snapshot_id, 0, spoil(snapshot_bytes(snapshot_id)) or b"")
    with pytest.raises(StorageError, match=reason):
        store.install_snapshot(snapshot_id)
    assert not store.check_download(snapshot_id)
    assert (store.end_offset, store.snapshots) == (3, ())
    assert [name for name in directory.names() if ".part" in name] == []
    store.write_snapshot_part(snapshot_id, 0, snapshot_bytes(snapshot_id))
    assert store.check_download(snapshot_id)
    store.install_snapshot(snapshot_id)
    assert store.end_offset == 50


def test_own_snapshots_and_the_size_of_the_log_after_them(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    batches = epoch_of(0, 1, 10)
    fill(store, batches)
    assert store.bytes_since_snapshot == sum(batch.size for batch in batches)
    assert store.history_bytes == 0
    take_snapshot(store, 11, 1)
    past = sum(batch.size for batch in batches if batch.base_offset >= 11)
    assert store.bytes_since_snapshot == past
    assert store.history_bytes == sum(batch.size for batch in batches) - past
    fill(store, [data(21, 1)])
    assert store.bytes_since_snapshot == past + data(21, 1).size
    given_up = store.begin_snapshot(replica(1, 21))
    given_up.write(b"half")
    given_up.abort()
    store.begin_snapshot(replica(1, 23)).write(b"half")
    store = reopened(directory, store, clean=False)
    assert [snapshot_id for snapshot_id, _ in store.recovered.snapshots] == [replica(1, 11)]
    assert store.bytes_since_snapshot == past + data(21, 1).size
    assert [name for name in directory.names() if ".part" in name] == []


def test_cleaning_by_size_keeps_the_newest_snapshot_and_the_log_after_it(directory: DirectoryUnderTest) -> None:
    limits = LogLimits(segment_bytes=4096, retention_bytes=12_000, tail_bytes=0)
    store = directory.open(limits=limits)
    batches: list[RecordBatch] = []
    for round_ in range(5):
        more = epoch_of(round_ * 41, round_ + 1, 20, size=200)
        fill(store, more)
        batches += more
        take_snapshot(store, store.end_offset, round_ + 1, size=300)
    first = store.snapshots[0][0]
    kept = store.clean(NOW_MS)
    assert kept is not None
    assert kept > first
    assert store.snapshots[0][0] == kept
    assert store.start_offset == kept.offset
    total = sum(len(directory.content(name)) for name in directory.names() if name.endswith((".log", ".checkpoint")))
    assert total <= limits.retention_bytes
    assert read_all(store) == [batch for batch in batches if batch.base_offset >= kept.offset]
    assert store.clean(NOW_MS) is None
    assert store.read_snapshot(first, 0, 10)  # A follower may still be downloading it.
    assert any(name.endswith(".deleted") for name in directory.names())
    store.clean(NOW_MS + 60_000)
    assert any(name.endswith(".deleted") for name in directory.names())
    store.clean(NOW_MS + 180_000)
    assert not any(name.endswith(".deleted") for name in directory.names())
    with pytest.raises(LookupError):
        store.read_snapshot(first, 0, 10)
    start = store.start_offset
    store = reopened(directory, store, clean=False, limits=limits)
    assert store.recovered.start_offset == start
    assert store.recovered.notes == ()


def test_a_log_beyond_its_retention_does_not_wait_for_a_second_snapshot(directory: DirectoryUnderTest) -> None:
    limits = LogLimits(segment_bytes=4096, retention_bytes=12_000, tail_bytes=0)
    store = directory.open(limits=limits)
    fill(store, epoch_of(0, 1, 100, size=200))
    assert store.clean(NOW_MS) is None
    take_snapshot(store, 191, 1)
    assert store.clean(NOW_MS) == replica(1, 191)
    assert store.statistics().log_bytes <= limits.retention_bytes
    assert store.clean(NOW_MS) is None
    assert reopened(directory, store, clean=False, limits=limits).recovered.start_offset == 191


def test_cleaning_by_age(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=LogLimits(retention_ms=1000))
    fill(store, epoch_of(0, 1, 5))
    for offset, now_ms in ((3, NOW_MS), (5, NOW_MS + 900), (7, NOW_MS + 1800)):
        take_snapshot(store, offset, 1, now_ms=now_ms)
    assert store.clean(NOW_MS + 1900) is None  # The records before the second snapshot are not too old yet.
    assert store.clean(NOW_MS + 1901) == replica(1, 5)
    assert store.start_offset == 5
    assert store.clean(NOW_MS + 10**9) == replica(1, 7)  # The last snapshot is always kept.
    store = reopened(directory, store, clean=False)
    assert (store.recovered.start_offset, store.recovered.epochs) == (7, (replica(1, 7),))
    fill(store, epoch_of(11, 2, 1))
    assert reopened(directory, store).recovered.epochs == (replica(1, 7), replica(2, 11))


def test_a_log_that_is_trimmed_to_its_end(directory: DirectoryUnderTest) -> None:
    store = directory.open(limits=LogLimits(retention_bytes=1))
    fill(store, epoch_of(0, 1, 5))
    take_snapshot(store, 3, 1)
    take_snapshot(store, 11, 1)
    assert store.clean(NOW_MS) == replica(1, 11)
    for _ in range(2):
        store = reopened(directory, store, clean=False)
        assert (store.recovered.start_offset, store.recovered.end_offset, store.recovered.epochs) == (11, 11, ())
    fill(store, [data(11, 1)])
    store = reopened(directory, store, clean=False)
    assert store.recovered.epochs == (replica(1, 11),)
    assert store.recovered.notes == ()


def test_a_directory_is_used_by_one_process(tmp_path: Path) -> None:
    directory = RealDirectory(tmp_path)
    store = directory.open()
    with pytest.raises(StorageError, match=f"yakt.lock: process {os.getpid()} is using this data directory"):
        directory.open()
    store.close()
    directory.open().close()


def test_only_the_owner_can_read_the_files(tmp_path: Path) -> None:
    directory = RealDirectory(tmp_path)
    store = directory.open()
    fill(store, epoch_of(0, 1, 1))
    take_snapshot(store, 3, 1)
    for path in (directory.root, *directory.root.rglob("*")):
        mode = stat.S_IMODE(path.stat().st_mode)
        expected = 0o700 if path.is_dir() else 0o400 if path.suffix == ".checkpoint" else 0o600
        assert (path.name, oct(mode)) == (path.name, oct(expected))
    store.close()


@pytest.mark.parametrize(
    ("cluster_id", "node_id", "reason"),
    [
        ("another", NODE, f"meta.properties: this directory belongs to cluster {CLUSTER}, but cluster.id is another"),
        (CLUSTER, NodeId(2), "meta.properties: this directory belongs to node 1, but node.id is 2"),
    ],
)
def test_a_directory_of_another_cluster_or_node_is_refused(
    directory: DirectoryUnderTest, cluster_id: str, node_id: NodeId, reason: str
) -> None:
    directory.open().close()
    with pytest.raises(StorageError, match=reason) as caught:
        directory.open(cluster_id=cluster_id, node_id=node_id)
    assert "node.data" in str(caught.value)
    directory.open().close()  # The lock was released.


@pytest.mark.parametrize("name", ["meta.properties", "__cluster_metadata-0/quorum-state"])
def test_a_log_without_meta_properties_or_quorum_state_is_refused(directory: DirectoryUnderTest, name: str) -> None:
    store = directory.open()
    fill(store, epoch_of(0, 1, 1))
    store.close()
    directory.remove(name)
    with pytest.raises(StorageError, match=f"{name}: the file is missing"):
        directory.open()


@pytest.mark.parametrize("name", ["meta.properties", "__cluster_metadata-0/quorum-state", "yakt.voter-directories"])
@pytest.mark.parametrize("has_log", [True, False])
@pytest.mark.parametrize("left", [0, -9])
def test_a_damaged_small_file_is_refused(directory: DirectoryUnderTest, name: str, left: int, *, has_log: bool) -> None:
    """Also without a log: a node that took a damaged quorum-state for a missing one could vote twice in an epoch."""
    store = directory.open()
    store.remember_voter(ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    store.save_election(Epoch(1), None, ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    if has_log:
        fill(store, epoch_of(0, 1, 1))
    store.close()
    directory.put(name, directory.content(name)[:left])
    with pytest.raises(StorageError, match=f"{name}: "):
        directory.open()


def test_a_vote_without_meta_properties_is_refused(directory: DirectoryUnderTest) -> None:
    store = directory.open()
    store.save_election(Epoch(1), None, ReplicaKey(NodeId(2), OTHER_DIRECTORY))
    store.close()
    directory.remove("meta.properties")
    with pytest.raises(StorageError, match=r"meta\.properties: the file is missing"):
        directory.open()


def test_reserved_directory_ids_are_not_used(tmp_path: Path) -> None:
    ids = iter([Uuid(bytes(16)), Uuid(bytes(15) + b"\x63"), Uuid(b"\xf8" + bytes(15)), DIRECTORY_ID])
    store = open_store(tmp_path, CLUSTER, NODE, lambda: next(ids))
    assert store.directory_id == DIRECTORY_ID
    store.close()
