"""Waits for something that no event announces, such as a file that another process writes."""

import inspect
import itertools
import time

import trio

HANGS_S = 120.0


def eventually(look, holds=bool, *, within_s=HANGS_S, pause_s=0.1, ignoring=()):
    """Call `look` until `holds` is true of its result, and return that result.

    An exception of the classes in `ignoring` counts as a result that does not hold.
    """
    deadline = time.monotonic() + within_s
    pauses = _pauses(pause_s)
    while True:
        try:
            if holds(seen := look()):
                return seen
        except ignoring as exc:
            seen = exc
        assert time.monotonic() < deadline, f"still {seen!r} after {within_s:g} s"
        time.sleep(next(pauses))


async def until(look, holds=bool, *, within_s=HANGS_S):
    """Poll as `eventually` does, in Trio. `look` may return an awaitable, which is cancelled at the deadline."""
    seen = "no result"
    with trio.move_on_after(within_s):
        for pause_s in _pauses(0.05):
            result = look()
            seen = await result if inspect.isawaitable(result) else result
            if holds(seen):
                return seen
            await trio.sleep(pause_s)
    raise AssertionError(f"still {seen!r} after {within_s:g} s")


def _pauses(longest_s):
    """The pauses grow, so that a short wait ends soon, and a long one costs little CPU time."""
    for tenths in itertools.count(1):
        yield longest_s * min(tenths / 10, 1)
