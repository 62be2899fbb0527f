"""Returns free memory to the system.

Records stay for long, between receive buffers that come and go. So the heap gets more and more holes, and glibc by
itself returns only its end.
"""

import ctypes
import sys

import trio

RETURN_S = 5.0


async def return_free_memory() -> None:
    """Runs until it is cancelled."""
    while True:
        await trio.sleep(RETURN_S)
        trim_heap()


def trim_heap() -> None:
    """Return free memory now. Without glibc this does nothing."""
    trim = getattr(ctypes.CDLL(None), "malloc_trim", None) if sys.platform == "linux" else None
    if trim is not None:
        trim(ctypes.c_size_t(0))
