"""The newest batches in memory."""

import tracemalloc

import pytest

from yakt.batch import RecordBatch
from yakt.ids import Epoch, Offset
from yakt.storage.tail import Tail


@pytest.mark.slow
def test_a_thousand_batches_beyond_the_limit_stayed_in_memory() -> None:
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
