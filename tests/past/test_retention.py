"""The default retention grows with the size of a snapshot, within the room on the disk."""

import pytest
import trio
import trio.testing

from tests.node.client import make_client
from tests.node.cluster import Cluster
from yakt.storage.retention import RETAINED_SNAPSHOTS
from yakt.storage.store import LogLimits


@pytest.mark.parametrize(
    ("free", "rounds", "is_whole"), [(None, 3, False), (1 << 30, 3, True), (0, 3, False), (1 << 30, 40, False)]
)
async def test_history_survives_broker_restarts_within_the_limits_of_disk_and_snapshots(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock, free: int | None, rounds: int, is_whole: bool
) -> None:
    limits = LogLimits(segment_bytes=4096, retention_bytes=4096, free_bytes=None if free is None else lambda: free)
    client = make_client(Cluster(size=1, trio_clock=True, limits=limits).up()[0], nursery)
    for broker in (1, 2, 3):
        await client.say(f"BROKER REGISTER {broker} host=b port=9092 session=600000", f"BROKER HEARTBEAT {broker}")
    await client.ask("TOPIC CREATE t partitions=100 replication=3")
    for number in range(rounds):
        await client.say(f"BROKER FENCE {number % 3 + 1}", f"BROKER HEARTBEAT {number % 3 + 1}")
        await client.ask("SNAPSHOT CREATE wait=true")
        client.snapshots.trim()
    store = client.node.store
    assert (store.start_offset == 0) == is_whole
    assert len(store.snapshots) <= RETAINED_SNAPSHOTS
