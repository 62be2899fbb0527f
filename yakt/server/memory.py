"""When a node frees memory, so that clients never wait long for it."""

import gc

import trio

from yakt import budget
from yakt.image.old_images import OldImages

THRESHOLDS = (50_000, 2, 500)
"""Of the garbage collector. Tables reach its oldest generation while they are small, and that is seldom collected."""
FREE_S = 1.0
"""How often a node looks for images that nobody uses any more."""


def begin_serving() -> None:
    """Keep the garbage collector away from all that exists now, and let it look at newer objects.

    No collection comes first. It would stop tracking the large tables, and each would count as a new object after its
    next change, which the collector then goes through twice.
    """
    gc.freeze()
    gc.set_threshold(*THRESHOLDS)
    gc.enable()


async def free_old_images(old_images: OldImages) -> None:
    """Runs until it is cancelled."""
    while True:
        await trio.sleep(FREE_S)
        while old_images.free_slice():
            await budget.wait(budget.BACKGROUND)
