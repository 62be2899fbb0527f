"""The process of the brokers returns what it has freed."""

import os
import platform

import pytest
import trio

from tests.soak import figures
from yakt.lab.broker.free_memory import RETURN_S, return_free_memory


def resident_mib():
    return figures.of_process("this", os.getpid())[figures.MEMORY, "this"]


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc can be asked for it")
async def test_memory_grew_with_the_holes_between_records(autojump_clock):
    pieces = [b"x" * size for _ in range(1000) for size in (60_000, 1000)]
    del pieces[::2]
    before = resident_mib()
    with trio.move_on_after(RETURN_S * 1.5):
        await return_free_memory()
    assert resident_mib() < before - 20
