"""The simulated disk: what a crash loses, and what survives."""

from random import Random

import pytest

from yakt.batch import RecordBatch
from yakt.ids import ZERO_UUID, Epoch, NodeId, Offset, OffsetAndEpoch
from yakt.lab.sim.disk import SimulatedDisk, StoredSnapshot


def batch(base: int, epoch: int = 1, count: int = 1) -> RecordBatch:
    return RecordBatch(Offset(base), Epoch(epoch), count, base, b"x" * count)


def filled(*batches: RecordBatch) -> SimulatedDisk:
    disk = SimulatedDisk()
    disk.append(batches)
    return disk


def flush(disk: SimulatedDisk) -> None:
    assert disk.begin_flush()
    disk.finish_flush()


@pytest.mark.parametrize("seed", range(20))
def test_a_crash_loses_only_the_end_of_what_was_not_flushed(seed: int) -> None:
    disk = filled(batch(0), batch(1))
    flush(disk)
    disk.append([batch(2), batch(3), batch(4)])
    before = list(disk.batches)
    lost = disk.crash(Random(seed), lose_unsynced=True)
    assert disk.batches == before[: 5 - lost]
    assert len(disk.batches) >= 2
    assert disk.durable_end == disk.end_offset


def test_without_a_power_failure_nothing_is_lost() -> None:
    disk = filled(batch(0), batch(1))
    assert disk.crash(Random(1), lose_unsynced=False) == 0
    assert disk.end_offset == 2


def test_a_flush_covers_only_earlier_appends() -> None:
    disk = filled(batch(0))
    assert disk.begin_flush()
    disk.append([batch(1)])
    assert disk.finish_flush() == 1
    assert disk.durable_end == 1


def test_a_truncation_during_a_flush() -> None:
    disk = filled(batch(0), batch(1), batch(2))
    assert disk.begin_flush()
    disk.truncate(1)
    disk.append([batch(1, epoch=2), batch(2, epoch=2)])
    assert disk.finish_flush() == 1


def test_there_is_one_flush_at_a_time() -> None:
    disk = filled(batch(0))
    assert disk.begin_flush()
    disk.append([batch(1)])
    assert not disk.begin_flush()


def test_equal_logs_have_equal_hashes() -> None:
    one, same, other = (
        filled(batch(0), batch(1)),
        filled(batch(0), batch(1)),
        filled(batch(0, epoch=2), batch(1, epoch=2)),
    )
    assert one.hash_at(2) == same.hash_at(2)
    assert one.hash_at(2) != other.hash_at(2)
    assert one.hash_at(0) == other.hash_at(0)


def test_there_is_no_hash_within_a_batch() -> None:
    assert filled(batch(0, count=3)).hash_at(2) is None


def test_reads_return_whole_batches() -> None:
    disk = filled(batch(0, count=3), batch(3), batch(4))
    assert [each.base_offset for each in disk.read(1, 5, 2)] == [0, 3]
    assert [each.base_offset for each in disk.read(3, 4, 9)] == [3]


def test_trimming_keeps_the_hashes_of_the_rest() -> None:
    disk = filled(batch(0), batch(1), batch(2))
    flush(disk)
    whole = disk.hash_at(3)
    for end in (1, 2):
        log_hash = disk.hash_at(end)
        assert log_hash is not None
        disk.snapshots[OffsetAndEpoch(Epoch(1), Offset(end))] = StoredSnapshot(b"", log_hash)
    assert disk.trim(2) is None
    assert disk.trim(1) == OffsetAndEpoch(Epoch(1), Offset(2))
    assert (disk.start_offset, disk.end_offset, disk.hash_at(3)) == (2, 3, whole)


def test_a_snapshot_replaces_a_log_that_lost_its_end() -> None:
    disk = filled(batch(0), batch(1))
    log_hash = disk.hash_at(2)
    assert log_hash is not None
    disk.snapshots[OffsetAndEpoch(Epoch(1), Offset(2))] = StoredSnapshot(b"", log_hash)
    disk.crash(Random(3), lose_unsynced=True)
    disk.crash(Random(3), lose_unsynced=True)
    assert disk.end_offset == 2
    assert disk.hash_at(2) == log_hash


def test_an_append_leaves_no_gap() -> None:
    with pytest.raises(AssertionError):
        filled(batch(1))


def test_a_copy_does_not_change_with_the_disk() -> None:
    disk = SimulatedDisk()
    disk.append([RecordBatch(Offset(0), Epoch(1), 2, 0, b"")])
    copy = disk.copy()
    disk.append([RecordBatch(Offset(2), Epoch(1), 1, 0, b"")])
    disk.directories[NodeId(2)] = ZERO_UUID
    assert (copy.end_offset, copy.directories) == (2, {})
