"""Schedules garbage collection and the freeing of old images, so that neither delays clients for long."""

import gc
import sys

import trio

from yakt import budget
from yakt.past.history import Present

THRESHOLDS = (50_000, 2, 100_000)
"""The garbage collector's thresholds. Tables reach the oldest generation while they are small, and that generation is
rarely collected.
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
    while True:
        await trio.sleep(YOUNG_S)
        if budget.is_anybody_waiting():
            gc.collect(1)
            due_at = max(due_at, trio.current_time() + 4 * YOUNG_S)
        elif trio.current_time() >= due_at:
            gc.collect(2 if sys.getallocatedblocks() < SMALL_BLOCKS else 0)
            due_at = trio.current_time() + COLLECT_S
