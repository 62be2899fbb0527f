"""A node of the tree in the working directory, which reports on its cleaning: python -c "this text" FILE MODE.

The node cleans at once, and as of the time of the newest snapshot that it has found, so that a kept directory does not
expire. With the mode `hourly`, it deletes nothing. With `index`, it indexes its log without rests.
"""

import math
import sys
import time
from pathlib import Path
from types import SimpleNamespace

from yakt import budget
from yakt.node import snapshots
from yakt.past.history import History
from yakt.server import serve
from yakt.storage.store import Store


def main():
    file, mode = sys.argv[1:]
    seen = SimpleNamespace(now_ms=0, cpu_s=0.0, wall_s=0.0, is_clean=False)
    clean, trim, grow_index = Store.clean, snapshots.Snapshots.trim, History.grow_index

    def clean_as_then(store, _now_ms):
        seen.now_ms = seen.now_ms or store.newest_snapshot.timestamp_ms - time.monotonic() * 1000
        return None if mode == "hourly" else clean(store, int(seen.now_ms + time.monotonic() * 1000))

    def timed_trim(self):
        cpu_s, wall_s = time.thread_time(), time.monotonic()
        trim(self)
        seen.cpu_s = max(seen.cpu_s, time.thread_time() - cpu_s)
        seen.wall_s = max(seen.wall_s, time.monotonic() - wall_s)
        if mode == "hourly" or not self.store.is_cleaning:
            snapshots.CLEAN_REST_S = math.inf
            seen.is_clean = True
            print("cleaned:", seen.cpu_s, seen.wall_s, len(self.store.snapshots), self.store.start_offset, flush=True)

    async def grow_and_report(history):
        if mode != "index":
            return False
        has_more = await grow_index(history)
        if seen.is_clean and not has_more:
            print("indexed:", flush=True)
        return has_more

    Store.clean, snapshots.Snapshots.trim, History.grow_index = clean_as_then, timed_trim, grow_and_report
    snapshots.Snapshots._is_due = lambda _self: False
    snapshots.CLEAN_S = 0
    budget.BACKGROUND = budget.BULK
    serve.run(SimpleNamespace(config=Path(file), id=None, log_format="text", log_level="error"))


if __name__ == "__main__":
    main()
