"""A node neither starts nor leads with a log whose features are at levels that this release does not know."""

import pytest

from tests.node.cluster import CLUSTER_ID, Cluster, Node
from yakt.batch import RecordBatch
from yakt.errors import StorageError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.metadata.codec import encode
from yakt.metadata.records import FeatureLevelRecord, Record
from yakt.storage.store import open_store
from yakt.wire.batch import seal
from yakt.wire.snapshot import SnapshotEncoder

LEVEL_35 = FeatureLevelRecord("metadata.version", 35)
LEVEL_34 = FeatureLevelRecord("metadata.version", 34)
AT_LEVEL_35 = "metadata.version is at level 35, but this release of YAKt supports only levels up to"


def append(node: Node, *records: Record) -> None:
    """Write records to the log of a node that does not run, as a newer release would have."""
    store = open_store(node.files, CLUSTER_ID, node.id, node.cluster.new_uuid)
    found = store.recovered
    crc, body = seal([encode(record) for record in records], 1_700_000_000_000)
    store.append([RecordBatch(Offset(found.end_offset), found.epochs[-1].epoch, len(records), crc, body)])
    flush = store.begin_flush()
    assert flush is not None
    flush.run()
    store.finish_flush(flush)
    store.close()


@pytest.mark.parametrize(
    ("name", "level", "reason"),
    [
        (
            "metadata.version",
            35,
            f"{AT_LEVEL_35} .*, or use a release of YAKt that supports Kafka after 4.4 \\(metadata.version 35\\)",
        ),
        (
            "new.version",
            1,
            "new.version is at level 1, but this release of YAKt does not support this feature: .*, or use a release "
            "of YAKt that supports new.version 1",
        ),
    ],
)
def test_a_node_refuses_to_start_with_a_log_at_an_unknown_level(name: str, level: int, reason: str) -> None:
    """Such a node must neither vote nor lead."""
    cluster = Cluster(size=1)
    [node] = cluster.up()
    cluster.kill(node)
    append(node, FeatureLevelRecord(name, level))
    with pytest.raises(StorageError, match=reason):
        node.boot()
    cluster.kill(node)
    store = open_store(node.files, CLUSTER_ID, node.id, cluster.new_uuid)
    assert store.recovered.epoch == 1
    store.close()


def test_all_unknown_levels_are_named_with_the_way_out() -> None:
    cluster = Cluster(size=1)
    [node] = cluster.up()
    cluster.kill(node)
    append(node, LEVEL_34, FeatureLevelRecord("share.version", 3))
    with pytest.raises(StorageError) as refused:
        node.boot()
    first, second = str(refused.value).splitlines()
    assert "(kafka-features.sh downgrade --feature metadata.version=33)" in first
    assert "(kafka-features.sh downgrade --feature share.version=2)" in second


def test_a_log_is_accepted_if_its_unknown_level_was_lowered_again() -> None:
    cluster = Cluster(size=1)
    [node] = cluster.up()
    cluster.kill(node)
    append(node, FeatureLevelRecord("share.version", 3), LEVEL_34)
    append(node, FeatureLevelRecord("share.version", 0), FeatureLevelRecord("metadata.version", 21))
    node.boot()
    cluster.run(2)
    assert node.driver.loader.active is not None


def test_a_snapshot_at_an_unknown_level_is_refused_at_the_start() -> None:
    cluster = Cluster(size=1)
    [node] = cluster.up()
    cluster.kill(node)
    store = open_store(node.files, CLUSTER_ID, node.id, cluster.new_uuid)
    snapshot_id = OffsetAndEpoch(store.recovered.epochs[-1].epoch, store.recovered.end_offset)
    writer = store.begin_snapshot(snapshot_id)
    encoder = SnapshotEncoder(snapshot_id.epoch, 1_700_000_000_000)
    writer.write(encoder.header())
    writer.write(encoder.data([encode(LEVEL_35)]))
    writer.write(encoder.footer())
    writer.sync()
    writer.finish()
    store.close()
    with pytest.raises(StorageError, match=AT_LEVEL_35):
        node.boot()


def test_a_follower_stops_when_its_leader_raises_a_level_that_it_does_not_know() -> None:
    cluster = Cluster(size=1)
    [node] = cluster.up()
    loader = node.driver.loader
    loader.deactivate()
    crc, body = seal([encode(LEVEL_35)], 1_700_000_000_000)
    with pytest.raises(StorageError, match=AT_LEVEL_35):
        loader._replay(RecordBatch(loader.end_offset, Epoch(2), 1, crc, body))
