"""The newest batches in memory."""

import tracemalloc

import pytest

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, Offset
from yakt.metadata.codec import encode
from yakt.metadata.records import ConfigRecord, NoOpRecord
from yakt.storage.store import LogLimits, open_store
from yakt.storage.tail import IDLE_BATCHES_MAX, Tail
from yakt.wire.batch import seal, seal_control


@pytest.mark.slow
def test_batches_beyond_the_limit_are_freed() -> None:
    tail = Tail(1_000_000)
    tracemalloc.start()
    try:
        for offset in range(200):
            tail.add(RecordBatch(Offset(offset), Epoch(1), 1, 0, bytes(99_000)))
        held, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert held < 1_500_000
    assert [batch.base_offset for batch in tail.read(Offset(190), Offset(200), 1 << 20)] == list(range(190, 200))


def test_batches_that_the_retention_has_deleted_are_freed(tmp_path) -> None:
    store = open_store(tmp_path, "c", 1, lambda: b"d" * 16, voters=[1], limits=LogLimits(segment_bytes=4096))
    store.save_election(1, None, None)
    opening = (LeaderChange(1, (1,), (1,)),)
    store.append([RecordBatch(0, 1, 1, *seal_control(opening, 1), opening)])
    store.append([RecordBatch(offset, 1, 1, *seal([bytes(1000)], 1)) for offset in range(1, 30)])
    store._log.trim(25)
    assert store._log.tail.size == store.statistics().log_bytes < 10_000
    assert [batch.base_offset for batch in store.read(25, 30, 1 << 20)] == list(range(25, 30))
    store.close()


def add_batches(tail, record, count):
    sealed = seal([encode(record)], 1)
    end_offset = (tail.start_offset or 0) + len(tail)
    for offset in range(end_offset, end_offset + count):
        tail.add(RecordBatch(offset, 1, 1, *sealed))


def test_an_idle_log_keeps_only_its_newest_batches():
    tail = Tail(LogLimits().tail_bytes)
    end_offset = 3 * IDLE_BATCHES_MAX
    add_batches(tail, NoOpRecord(), end_offset)
    kept = tail.read(tail.start_offset, end_offset, 1 << 30)
    assert [batch.base_offset for batch in kept] == list(range(end_offset - IDLE_BATCHES_MAX, end_offset))
    assert tail.size == sum(batch.size for batch in kept)


def test_a_burst_stays_while_replicas_catch_up_and_is_freed_later():
    tail = Tail(LogLimits().tail_bytes)
    add_batches(tail, ConfigRecord(2, "t", "retention.ms", "1"), 20_000)
    assert len(tail) == 20_000
    add_batches(tail, NoOpRecord(), 20)
    assert len(tail) > 19_000
    add_batches(tail, NoOpRecord(), 600)
    assert len(tail) == IDLE_BATCHES_MAX
