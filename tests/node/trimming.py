"""Takes snapshots of nodes in memory, and trims their logs."""

from tests.node.cluster import Cluster, Node
from yakt.ids import OffsetAndEpoch
from yakt.image import snapshot
from yakt.raft import events
from yakt.storage.store import LogLimits
from yakt.wire.snapshot import SnapshotEncoder

SMALL_LOG = LogLimits(segment_bytes=4096, retention_bytes=4096)


def take_snapshot(node: Node) -> OffsetAndEpoch:
    """Write a snapshot of what a node has applied."""
    image = node.driver.loader.image
    snapshot_id = OffsetAndEpoch(node.driver.loader.epoch, node.driver.loader.end_offset)
    writer = node.store.begin_snapshot(snapshot_id)
    encoder = SnapshotEncoder(snapshot_id.epoch, image.timestamp_ms)
    writer.write(encoder.header(*node.driver.loader.image.quorum_records))
    for group in snapshot.values_of(image):
        writer.write(encoder.data(group))
    writer.write(encoder.footer())
    writer.sync()
    taken = writer.finish()
    node.driver.take(events.SnapshotCreated(snapshot_id, taken.size))
    node.driver.end_turn()
    return snapshot_id


def fill_and_trim(cluster: Cluster, leader: Node) -> OffsetAndEpoch:
    """Write 200 configs and two snapshots, and drop the log before the second; the snapshot's id."""
    for name in "km":
        leader.write(*[f"CONFIG SET client-metrics/{name}{n} metrics={n}" for n in range(100)])
        cluster.run(0.2)
        newest = take_snapshot(leader)
    oldest = leader.store.clean(leader.wall_ms())
    assert oldest == newest, "more than the limit is kept: the older snapshot and the log below it are deleted"
    leader.driver.take(events.LogTrimmed(oldest))
    return newest
