"""Schedules garbage collection and the freeing of old images, so that neither delays clients for long."""

import gc
import sys

import trio

from yakt import budget
from yakt.past.history import Present

THRESHOLDS = (2000, 75, 100_000)
"""The garbage collector's thresholds. Tables reach the oldest generation while they are small, and that generation is
rarely collected. With a first threshold of 50,000, one collection during a bulk request took 50 ms instead of 4 ms.
"""
FREE_S = 1.0
"""How often a node looks for images that nobody uses any more."""
COLLECT_S = 10.0
"""Seconds between additional, timed collections. The thresholds count objects, which a quiet node takes hours to reach,
while each failed attempt to connect leaves 15 KB in a reference cycle.
"""
YOUNG_S = 0.5
"""How often the young generations are collected while clients wait. The thresholds count only the growth, so under
heavy load the young generations would hold the objects of thousands of connections, and one collection would take
longer than the fetch timeout.
"""
SMALL_BLOCKS = 1_000_000
"""In a timed collection, a process with fewer allocated blocks than this collects all generations, which takes up to
0.2 s.
"""
MIDDLE_EVERY = 360
"""A larger process collects only the youngest generation, and the middle one in every so many timed collections.
Whatever is in use during a collection moves there, such as an attempt to connect that fails a moment later. Each
collection of the middle generation moves a few such objects beyond reach, so it must be rare.
"""


def begin_serving() -> None:
    """Exclude all existing objects from garbage collection, and enable it for newer ones.

    No collection is run first, because it would stop tracking the large tables, and each would count as a new object
    after its next change, which the collector then goes through twice.
    """
    gc.freeze()
    gc.set_threshold(*THRESHOLDS)
    gc.enable()


async def free_unused(present: Present) -> None:
    """Free old images, and the keys of deleted partitions. Runs until it is cancelled."""
    while True:
        await trio.sleep(FREE_S)
        while present.old_images.free_slice() or present.image.partition_table.sweep():
            await budget.wait(budget.BACKGROUND)


async def collect_garbage() -> None:
    """Collect garbage periodically, until cancelled. A collection cannot be done in pieces, so a busy node runs only
    small ones.
    """
    due_at = trio.current_time() + COLLECT_S
    timed_count = 0
    while True:
        await trio.sleep(YOUNG_S)
        if budget.is_anybody_waiting():
            gc.collect(1)
            due_at = max(due_at, trio.current_time() + 4 * YOUNG_S)
        elif trio.current_time() >= due_at:
            timed_count += 1
            gc.collect(_oldest_generation(timed_count))
            due_at = trio.current_time() + COLLECT_S


def _oldest_generation(timed_count: int) -> int:
    """The oldest generation that the timed collection with this number includes."""
    if sys.getallocatedblocks() < SMALL_BLOCKS:
        return 2
    return 1 if timed_count % MIDDLE_EVERY == 0 else 0
