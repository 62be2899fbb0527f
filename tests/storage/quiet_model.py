"""How many days of history the store keeps in a quiet cluster: `python -m tests.storage.quiet_model`.

The real store runs on simulated files, with the limits that a node derives from its configuration. To save time, one
batch stands for the NoOps of an hour, and a snapshot's file is tiny, but the store is told its true size.
"""

from pathlib import Path

import attrs
from msgspec.structs import replace

from tests.storage.directories import NOW_MS, SimulatedDirectory, clean_fully, fill, leader_change, take_snapshot
from yakt.batch import RecordBatch
from yakt.config.settings import LogConfig
from yakt.lab.dev.configs import dev_configs
from yakt.server.settings import log_limits
from yakt.wire import batch as wire

HOUR_MS = 3_600_000
DAY_MS = 24 * HOUR_MS
PARTITION_BYTES = 120
_HOUR_RECORDS = 7200
_HOUR = wire.seal([bytes(63)] * _HOUR_RECORDS, NOW_MS)
"""Each record takes 72 bytes, like the batch of a NoOp."""


def limits_of(free_bytes=1 << 40, **settings):
    [config] = dev_configs(Path("unused"), nodes=1, base_port=7000)
    limits = log_limits(attrs.evolve(config, log=LogConfig(**settings)))
    return replace(limits, tail_bytes=0, free_bytes=limits.free_bytes and (lambda: free_bytes))


def run_quietly(partitions, days, limits):
    """Yield the days of history, and the store's statistics, after the snapshot of each hour."""
    store = SimulatedDirectory().open(limits=limits)
    fill(store, [leader_change(0, 1)])
    for hour in range(1, days * 24 + 1):
        now_ms = NOW_MS + hour * HOUR_MS
        fill(store, [RecordBatch(store.end_offset, 1, _HOUR_RECORDS, *_HOUR)])
        snapshot_id = take_snapshot(store, store.end_offset, 1, now_ms=now_ms)
        store._snapshots._sizes[snapshot_id] = size = partitions * PARTITION_BYTES
        store._newest = store._snapshots._known[snapshot_id] = replace(store.newest_snapshot, size=size)
        clean_fully(store, now_ms)
        yield (store.end_offset - store.start_offset) / _HOUR_RECORDS / 24, store.statistics()


def main():
    for partitions in (1000, 10_000, 30_000, 55_000, 60_000, 200_000, 1_000_000):
        hours = list(run_quietly(partitions, 28, limits_of()))[7 * 24 :]
        days = [days for days, _ in hours]
        megabytes = max(used.log_bytes + used.snapshot_bytes for _, used in hours) / 1e6
        snapshots = max(used.snapshots for _, used in hours)
        print(f"{partitions} partitions: {min(days):.2f} to {max(days):.2f} days, {megabytes:.0f} MB, {snapshots=}")


if __name__ == "__main__":
    main()
