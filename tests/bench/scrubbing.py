"""Measures the CPU time of the scrubber alone, on real files: `python -m tests.bench.scrubbing`."""

import tempfile
import time
from pathlib import Path
from types import SimpleNamespace

import trio

from tests.storage.directories import RealDirectory, data, fill, leader_change, take_snapshot
from yakt.node.scrubber import PAUSE_S, Scrubber

SECONDS = 30
CASES = {
    "a nearly empty log": (10, 3, 0),
    "the smallest batches (one NoOp each)": (70_000, 3, 0),
    "batches of 200 bytes": (25_000, 130, 0),
    "batches of 10 kB": (500, 10_000, 0),
    "a week of small hourly snapshots": (200, 3, 168),
}
"""The number of batches, the size of the record in each, and the number of snapshots."""


async def share_of_a_core(store):
    async with trio.open_nursery() as nursery:
        nursery.start_soon(Scrubber(store, snapshots=SimpleNamespace()).run)
        await trio.sleep(PAUSE_S)
        before = time.process_time()
        await trio.sleep(SECONDS)
        nursery.cancel_scope.cancel()
    assert not store.damage.unrepaired
    return (time.process_time() - before) / SECONDS


def main():
    for name, (batches, size, snapshots) in CASES.items():
        with tempfile.TemporaryDirectory() as directory:
            store = RealDirectory(Path(directory)).open()
            fill(store, [leader_change(0, 1), *(data(offset, 1, 1, size) for offset in range(1, batches))])
            for offset in range(snapshots):
                take_snapshot(store, offset + 1, 1)
            print(f"{trio.run(share_of_a_core, store):.2%} of a core: {name}", flush=True)
            store.close()


if __name__ == "__main__":
    main()
