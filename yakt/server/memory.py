"""When a node frees memory, so that clients never wait long for it."""

import gc
import sys

import trio

from yakt import budget
from yakt.past.history import Present

THRESHOLDS = (50_000, 2, 100_000)
"""Of the garbage collector. Tables reach its oldest generation while they are small, and that is seldom collected."""
FREE_S = 1.0
"""How often a node looks for images that nobody uses any more."""
COLLECT_S = 10.0
"""How often garbage is collected besides. The thresholds count objects, which a quiet node takes hours to reach, while
each failed attempt to connect leaves 15 KB in a reference cycle."""
YOUNG_S = 0.5
"""How often the young generations are collected while clients wait. The thresholds count only the growth, so in a crowd
they would hold the objects of thousands of connections, and one collection would take longer than the fetch timeout."""
SMALL_BLOCKS = 1_000_000
"""A process with fewer blocks of memory than this collects all generations then. That takes up to 0.2 s."""


def begin_serving() -> None:
    """Keep the garbage collector away from all that exists now, and let it look at newer objects.

    No collection comes first. It would stop tracking the large tables, and each would count as a new object after its
    next change, which the collector then goes through twice.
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
    """Runs until it is cancelled. A collection cannot be done in pieces, so a busy node makes only small ones."""
    due_at = trio.current_time() + COLLECT_S
    while True:
        await trio.sleep(YOUNG_S)
        if budget.is_anybody_waiting():
            gc.collect(1)
            due_at = max(due_at, trio.current_time() + 4 * YOUNG_S)
        elif trio.current_time() >= due_at:
            gc.collect(2 if sys.getallocatedblocks() < SMALL_BLOCKS else 0)
            due_at = trio.current_time() + COLLECT_S
