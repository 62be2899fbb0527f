"""A node frees what nobody uses, however quiet it is."""

import gc
import weakref

import pytest
import trio

from tests.support.passes import crowd_of_lists
from yakt.server import memory


class Cycle:
    def __init__(self):
        self.itself = self


@pytest.mark.slow
@pytest.mark.parametrize(("small_blocks", "is_old_freed"), [(1 << 40, True), (0, False)])
async def test_a_quiet_node_collects_its_garbage(small_blocks, is_old_freed, autojump_clock, monkeypatch):
    """A large node leaves its old generations alone: to go through its tables would keep clients waiting."""
    monkeypatch.setattr(memory, "SMALL_BLOCKS", small_blocks)
    gc.disable()
    try:
        kept = Cycle()
        gc.collect(1)
        old, young = weakref.ref(kept), weakref.ref(Cycle())
        del kept
        with trio.move_on_after(memory.COLLECT_S * 1.5):
            await memory.collect_garbage()
        assert young() is None
        assert (old() is None) == is_old_freed
    finally:
        gc.enable()


async def test_a_large_node_frees_what_was_in_use_during_an_earlier_collection(autojump_clock, monkeypatch):
    monkeypatch.setattr(memory, "SMALL_BLOCKS", 0)
    monkeypatch.setattr(memory, "MIDDLE_EVERY", 3)
    gc.disable()
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(memory.collect_garbage)
            in_use = Cycle()
            reference = weakref.ref(in_use)
            await trio.sleep(memory.COLLECT_S * 1.5)
            del in_use
            await trio.sleep(memory.COLLECT_S * 2)
            nursery.cancel_scope.cancel()
        assert reference() is None
    finally:
        gc.enable()


async def test_a_busy_node_postpones_the_collection_of_old_generations(autojump_clock, monkeypatch):
    collections = []
    monkeypatch.setattr(gc, "collect", collections.append)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(memory.collect_garbage)
        async with crowd_of_lists(autojump_clock):
            await trio.sleep(memory.COLLECT_S * 3)
        assert set(collections) == {1}
        assert len(collections) > 30
        await trio.sleep(memory.COLLECT_S * 1.5)
        assert set(collections) > {1}
        nursery.cancel_scope.cancel()
