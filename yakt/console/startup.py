"""Keeps the garbage collector out of a program's start, of which it would take a tenth."""

import gc
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def long_lived_objects() -> Iterator[None]:
    """Collect rarely during the block, and never collect what exists at its end, not even when the process exits.

    The block must therefore leave no file unflushed. Do not use this in the process of somebody else's program.
    """
    thresholds = gc.get_threshold()
    gc.set_threshold(200_000)
    try:
        yield
    finally:
        gc.freeze()
        gc.set_threshold(*thresholds)
