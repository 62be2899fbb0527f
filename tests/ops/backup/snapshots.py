"""The metadata of a small cluster, and the file of its snapshot."""

from tests.node.cluster import Cluster
from yakt.batch import KRaftVersion, Voters
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.image import snapshot
from yakt.image.image import MetadataImage
from yakt.wire.snapshot import SnapshotEncoder

SNAPSHOT_ID = OffsetAndEpoch(Epoch(4), Offset(1230))
NAME = "00000000000000001230-0000000004"


def small_image() -> MetadataImage:
    """Two brokers, a topic with three partitions, a config, a remembered request, and a block of producer ids."""
    cluster = Cluster(size=1)
    leader = cluster.elect()
    for line in (
        "BROKER REGISTER 1 host=a port=9092 session=600000",
        "BROKER HEARTBEAT 1",
        "TOPIC CREATE orders partitions=3",
        "CONFIG SET topic/orders retention.ms=5 request=r1",
        "PRODUCER REGISTER broker=1 epoch=%d",
        "BROKER REGISTER 2 host=b port=9092",
    ):
        registered = leader.driver.loader.image.brokers.get(1)
        leader.write(line % registered.epoch if "%d" in line else line)
        cluster.run(0.1)
    return leader.driver.loader.image


def snapshot_bytes(image: MetadataImage, *quorum: KRaftVersion | Voters) -> bytes:
    """The file of a snapshot with SNAPSHOT_ID."""
    encoder = SnapshotEncoder(SNAPSHOT_ID.epoch, image.timestamp_ms)
    data = map(encoder.data, snapshot.values_of(image))
    return b"".join((encoder.header(*quorum), *data, encoder.footer()))
