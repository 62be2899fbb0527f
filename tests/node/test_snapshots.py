"""What a node's snapshots do with the things that only Kafka's controllers write."""

import pytest
import trio
import trio.testing

from tests.node.cluster import Cluster, Node, at_once
from yakt.batch import RecordBatch
from yakt.config.settings import LogConfig
from yakt.errors import RefusedError
from yakt.ids import Uuid
from yakt.metadata import records as r
from yakt.metadata.codec import decode_values, encode_version
from yakt.node.snapshots import CHECK_S, Snapshots
from yakt.raft import events
from yakt.wire import batch as wire


def commit(node: Node, *records: r.Record) -> None:
    """Append records past the node's own controller, and let it replay them as a follower would."""
    driver = node.driver
    offset = driver.core.log_end_offset
    crc, body = wire.seal([encode_version(record, 0) for record in records], node.wall_ms())
    node.store.offer(RecordBatch(offset, driver.core.epoch, len(records), crc, body))
    driver.take(events.Proposed(offset, len(records), crc, body))
    driver.loader.deactivate()
    driver.loader.advance(driver.core.log_end_offset)


def newest_records(node: Node) -> list[r.Record]:
    batches = node.store.snapshot_batches(node.store.snapshots[-1][0])
    return [record for batch in batches if not batch.control for record in decode_values(batch.body)[0]]


async def test_no_snapshot_is_written_inside_a_transaction(autojump_clock: trio.testing.MockClock) -> None:
    """A node could not start from it: the end of the transaction would fit nothing."""
    node = Cluster(size=1).elect()
    snapshots = Snapshots(node.store, node.driver, LogConfig(snapshot_bytes=1), at_once)
    topic = r.TopicRecord("from-zookeeper", Uuid(b"t" * 16))
    commit(node, r.BeginTransactionRecord("ZK Migration"), topic)
    with pytest.raises(RefusedError, match="inside a transaction") as refused:
        snapshots.request()
    assert refused.value.retry
    with trio.move_on_after(5 * CHECK_S):
        await snapshots.run()
    assert node.store.snapshots == ()
    commit(node, r.EndTransactionRecord())
    node.driver.end_turn()
    with trio.move_on_after(5 * CHECK_S):
        await snapshots.run()
    assert topic in newest_records(node)


async def test_a_snapshot_keeps_the_state_of_a_migration_and_its_hash_stays() -> None:
    node = Cluster(size=1).elect()
    before = node.driver.loader.image.hash
    commit(node, r.ZkMigrationStateRecord(1), r.ZkMigrationStateRecord(3))
    assert node.driver.loader.image.hash == before, "nodes of earlier releases compare it"
    node.driver.end_turn()
    await Snapshots(node.store, node.driver, LogConfig(), at_once).take()
    assert r.ZkMigrationStateRecord(3) in newest_records(node)


async def test_no_snapshot_is_begun_far_behind_the_end_of_the_log(autojump_clock: trio.testing.MockClock) -> None:
    node = Cluster(size=1).elect()
    snapshots = Snapshots(node.store, node.driver, LogConfig(snapshot_bytes=1), at_once)
    for behind, count in ((1, 0), (0, 1)):
        node.driver.loader.image.reported_from = node.driver.loader.end_offset + behind
        with trio.move_on_after(5 * CHECK_S):
            await snapshots.run()
        assert len(node.store.snapshots) == count


@pytest.mark.parametrize("skipped", [0, 1])
async def test_nothing_is_trimmed_after_a_skip(skipped: int, monkeypatch: pytest.MonkeyPatch) -> None:
    node = Cluster().elect()
    cleaned_at: list[int] = []
    monkeypatch.setattr(type(node.store), "clean", lambda _store, now_ms: cleaned_at.append(now_ms))
    node.driver.loader.image.skipped_records.count = skipped
    Snapshots(node.store, node.driver, LogConfig(), at_once).trim()
    assert bool(cleaned_at) is not bool(skipped)


async def test_removals_are_forgotten_once_the_retention_has_deleted_their_records(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    node = Cluster(size=1).elect()
    image, removed_at = node.driver.loader.image, []
    for name in "abc":
        commit(node, r.TopicRecord(name, Uuid(b"t" * 16)), r.RemoveTopicRecord(Uuid(b"t" * 16)))
        removed_at.append(image.end_offset - 1)
    monkeypatch.setattr(type(node.store), "start_offset", removed_at[2])
    snapshots = Snapshots(node.store, node.driver, LogConfig(), at_once)
    snapshots.trim()
    assert [image.topic_changed_offset(name) for name in "abc"] == removed_at, "FETCH needs those of recent changes"
    image.recent_changes.begin_at(image.end_offset)
    snapshots.trim()
    assert [image.topic_changed_offset(name) for name in "abc"] == [None, None, removed_at[2]]
    assert image.topics.base.removals_from == removed_at[1] + 1
