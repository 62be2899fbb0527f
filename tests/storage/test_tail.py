"""The newest batches in memory."""

import tracemalloc

import pytest

from yakt.batch import LeaderChange, RecordBatch
from yakt.ids import Epoch, Offset
from yakt.storage.store import LogLimits, open_store
from yakt.storage.tail import Tail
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
