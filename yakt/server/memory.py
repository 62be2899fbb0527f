"""When a node frees memory, so that clients never wait long for it."""

import gc
import sys

import trio

from yakt import budget
from yakt.past.history import Present

THRESHOLDS = (50_000, 2, 500)
"""Of the garbage collector. Tables reach its oldest generation while they are small, and that is seldom collected."""
FREE_S = 1.0
"""How often a node looks for images that nobody uses any more."""
COLLECT_S = 10.0
"""How often garbage is collected besides. The thresholds count objects, which a quiet node takes hours to reach, while
each failed attempt to connect leaves 15 KB in a reference cycle."""
SMALL_BLOCKS = 1_000_000
"""A process with fewer blocks of memory than this collects all generations then. That takes up to 0.1 s."""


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
    """Runs until it is cancelled. It leaves out its turn while clients wait: a collection cannot be done in pieces, and
    goes through the objects of each connection."""
    while True:
        await trio.sleep(COLLECT_S)
        await budget.wait(budget.BACKGROUND)
        if not budget.is_anybody_waiting():
            gc.collect(2 if sys.getallocatedblocks() < SMALL_BLOCKS else 0)
