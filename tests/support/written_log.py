"""A data directory that holds the log of a simulated leader."""

from collections.abc import Callable
from pathlib import Path

from tests.node.cluster import CLUSTER_ID, Cluster, Node
from yakt.ids import NodeId, OffsetAndEpoch, Uuid
from yakt.image import snapshot
from yakt.storage.store import Store, open_store
from yakt.wire.snapshot import SnapshotEncoder

WRITES = [
    "BROKER REGISTER 1 host=a.local port=9092 session=600000",
    "BROKER HEARTBEAT 1",
    "TOPIC CREATE orders partitions=3 by=ann reason=trial request=r1",
    "CONFIG SET topic/orders retention.ms=5",
    "PID ALLOC broker=1 epoch=1",
    "BROKER REGISTER 2 host=b.local port=9092",
    "BROKER UNREGISTER 2",
]


def write_log(directory: Path, *, after: Callable[[Node], None] = lambda leader: None) -> Store:
    """Write the log of a simulated leader, with a snapshot in the middle, to a directory. Returns the open store."""
    cluster = Cluster()
    leader = cluster.elect()
    store = open_store(directory, CLUSTER_ID, NodeId(1), lambda: Uuid(bytes(range(1, 17))))
    for number, line in enumerate(WRITES):
        leader.write(
            line.replace("epoch=1", f"epoch={leader.driver.loader.image.brokers.get(1).epoch}" if number else "")
        )
        cluster.run(1.1)
        if number == 3:
            _copy(leader, store)
            _take_snapshot(leader, store)
    after(leader)
    cluster.run(1.1)
    _copy(leader, store)
    return store


def _copy(leader: Node, store: Store) -> None:
    store.save_election(leader.driver.core.epoch, leader.id, None)
    end = leader.driver.high_watermark
    while store.end_offset < end:
        store.append(leader.store.read(store.end_offset, end, 1 << 20))
    flush = store.begin_flush()
    if flush is not None:
        flush.run()
        store.finish_flush(flush)


def _take_snapshot(leader: Node, store: Store) -> None:
    image = leader.driver.loader.image
    writer = store.begin_snapshot(OffsetAndEpoch(leader.driver.loader.epoch, leader.driver.loader.end_offset))
    encoder = SnapshotEncoder(writer.id.epoch, image.timestamp_ms)
    for piece in (encoder.header(), *map(encoder.data, snapshot.values_of(image)), encoder.footer()):
        writer.write(piece)
    writer.finish()
