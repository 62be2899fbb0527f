"""Measures the passes of the event loop on Trio's clock: a voter's fetch waits for as long as one takes."""

import sys
from contextlib import asynccontextmanager, contextmanager

import trio

from yakt import budget


class LongestPass(trio.abc.Instrument):
    def __init__(self) -> None:
        self.seconds = 0.0
        self._began_at = trio.current_time()

    def before_task_step(self, task) -> None:
        if self._began_at is None:
            self._began_at = trio.current_time()

    def before_io_wait(self, timeout) -> None:
        if self._began_at is not None:
            self.seconds, self._began_at = max(self.seconds, trio.current_time() - self._began_at), None


@asynccontextmanager
async def longest_pass():
    """Afterwards, `seconds` of what this yields is how long the longest pass in the block took."""
    passes = LongestPass()
    trio.lowlevel.add_instrument(passes)
    try:
        yield passes
        await trio.lowlevel.checkpoint()
    finally:
        trio.lowlevel.remove_instrument(passes)


@contextmanager
def time_by_calls(clock, seconds_a_call=0.5e-6):
    """During the block, this virtual clock advances with the calls of functions, about as fast as a real one would.

    Work then takes the same time on every machine. Even CPU time does not: a virtual machine counts its pauses in it.
    """
    calls = 0

    def count(frame, event, argument) -> None:
        nonlocal calls
        if event in ("call", "c_call"):
            calls += 1
            if calls % 100 == 0:
                clock.jump(100 * seconds_a_call)

    earlier = sys.getprofile()
    sys.setprofile(count)
    try:
        yield
    finally:
        sys.setprofile(earlier)


@asynccontextmanager
async def crowd_of_lists(clock, kind=budget.BULK):
    """During the block, whoever stands in the budget's line of this kind waits for seconds on this virtual clock."""

    async def make_lists() -> None:
        while True:
            await budget.wait(kind)
            clock.jump(0.02)

    async with trio.open_nursery() as nursery:
        for _ in range(400):
            nursery.start_soon(make_lists)
        await trio.sleep(0.5)
        yield
        nursery.cancel_scope.cancel()
