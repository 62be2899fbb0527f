"""What Kafka changes in its snapshots stops no node and no restore, and every other difference still does."""

import pytest
from msgspec.structs import replace

from tests.controller.cluster import Cluster
from yakt.controller.delta import MetadataDelta
from yakt.controller.image_hashes import PIECE_ROWS, ImageHashes, differing_configs
from yakt.errors import ReplayError
from yakt.image import snapshot
from yakt.metadata import records as r
from yakt.metadata.codec import decode_batch, encode
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.metadata.tags import ImageHashTag, image_hash_record

REMOVED = r.ConfigRecord(TOPIC_CONFIG, "t", "message.downconversion.enable", "false")
ADDED = r.ConfigRecord(32, "g", "streams.num.warmup.replicas", "3")
RETENTION = r.ConfigRecord(TOPIC_CONFIG, "t", "retention.ms", "5")
OF_PLUGIN = r.ConfigRecord(BROKER_CONFIG, "", "of.a.plugin", "1")
QUOTA = r.ClientQuotaRecord(
    (r.EntityData("user", "a"), r.EntityData("client-id", "b")), "request_percentage", 5.0, False
)


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.broker(1)
    cluster.topic("t", [1])
    cluster.write(REMOVED, ADDED, RETENTION, OF_PLUGIN, QUOTA)
    return cluster


def from_snapshot(image, *without, by_kafka=True):
    """The image after a snapshot. Kafka's have no tags, and sort the entities of quotas."""
    records = [one for one in snapshot.records(image) if one not in without]
    if by_kafka:
        records = [
            replace(QUOTA, entity=QUOTA.entity[::-1]) if one == QUOTA else replace(one, tags=()) for one in records
        ]
    loader = snapshot.SnapshotLoader(image.end_offset, image.epoch)
    loader.add(records, [encode(record) for record in records])
    return loader.finish()


def replay(record, *images):
    for image in images:
        image.replay(image.end_offset, image.epoch, 0, [record], [encode(record)])


def compare(leader, follower, is_released=False):
    """Let the leader store its hash, as this release does or as 0.4.0 does."""
    optional = None if is_released else leader.optional_hash
    replay(image_hash_record(ImageHashTag(2, follower.end_offset, leader.hash, optional)), follower)


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("dropped", [(), (REMOVED,), (ADDED,), (REMOVED, ADDED)])
def test_a_log_continues_a_snapshot_of_kafkas_while_the_dropped_configs_change(cluster, dropped, is_released):
    leader, follower = cluster.image, from_snapshot(cluster.image, *dropped)
    deletion = r.RemoveTopicRecord(leader.topics.get("t").id)
    for record in (replace(RETENTION, value="6"), r.NoOpRecord(), replace(ADDED, value="4"), deletion, QUOTA):
        replay(record, leader, follower)
        compare(leader, follower, is_released)
        assert bool(differing_configs(follower, 2)) == (record is not QUOTA)


@pytest.mark.parametrize("is_released", [False, True])
def test_a_follower_with_all_configs_follows_a_leader_that_lacks_some(cluster, is_released):
    compare(from_snapshot(cluster.image, REMOVED, ADDED), cluster.follower, is_released)
    assert "QUORUM TRANSFER to=2" in differing_configs(cluster.follower, 2)[0].text


@pytest.mark.parametrize("lost", [RETENTION, OF_PLUGIN, QUOTA])
@pytest.mark.parametrize(("by_kafka", "is_released"), [(True, False), (False, False), (False, True)])
def test_any_other_loss_is_found(cluster, lost, by_kafka, is_released):
    with pytest.raises(ReplayError, match="differs from the leader's"):
        compare(cluster.image, from_snapshot(cluster.image, REMOVED, lost, by_kafka=by_kafka), is_released)


@pytest.mark.parametrize("is_released", [False, True])
@pytest.mark.parametrize("changed", [RETENTION, REMOVED])
def test_a_difference_that_arises_after_the_snapshot_is_found(cluster, changed, is_released):
    follower = from_snapshot(cluster.image, REMOVED) if changed is RETENTION else cluster.follower
    compare(cluster.image, follower, is_released)
    replay(replace(changed, value=None), cluster.image)
    with pytest.raises(ReplayError, match="differs from the leader's"):
        compare(cluster.image, follower, is_released)


def test_group_configs_get_back_the_type_that_kafka_3_9_has_lost(cluster):
    records = [replace(one, tags=()) for one in snapshot.records(cluster.image)]
    records[records.index(ADDED)] = replace(ADDED, resource_type=0)
    assert snapshot.load([records], cluster.image.end_offset, cluster.epoch).hash == cluster.image.hash


def lead(cluster, leader, follower):
    """Let a node with this image lead until it has stored its hash. Returns the number of configs that it wrote."""
    cluster.image, cluster.follower, written = leader, follower, 0
    cluster.lead()
    for _ in range(5):
        cluster.now += 1
        cluster.active.on_deadline(cluster.now, cluster.now_ms)
        cluster.seal()
    for end_offset, time_ms, body in cluster.uncommitted:
        records = decode_batch(body)
        cluster.active.commit(end_offset, cluster.epoch, time_ms)
        follower.replay(end_offset - len(records), cluster.epoch, time_ms, records)
        written += sum(type(record) is r.ConfigRecord for record in records)
    return written


def test_nodes_end_up_with_all_configs_once_each_that_reports_a_difference_has_led(cluster):
    cluster.write(*(replace(ADDED, resource_name=f"g{number}") for number in range(PIECE_ROWS)))
    one, other = from_snapshot(cluster.image, ADDED), cluster.follower
    assert lead(cluster, one, other) == PIECE_ROWS + 1
    assert differing_configs(other, 2)
    assert lead(cluster, other, one) == PIECE_ROWS + 2
    assert one.hash == other.hash
    assert differing_configs(one, 1) == differing_configs(other, 2) == []
    assert lead(cluster, one, other) == 0


def test_a_config_that_is_changed_between_two_pieces_is_not_set_back(cluster, monkeypatch):
    monkeypatch.setattr("yakt.controller.image_hashes.PIECE_ROWS", 1)
    cluster.write(*(added := [replace(ADDED, resource_name=f"g{number}") for number in range(3)]))
    delta = MetadataDelta(from_snapshot(cluster.image))
    hashes = ImageHashes(delta, 0.0)
    hashes.share_piece()
    delta.replay(delta.end_offset, [replace(record, value="9") for record in (ADDED, *added)])
    shared = []
    while hashes.is_sharing:
        shared += hashes.share_piece()
    assert {record.value for record in shared if getattr(record, "name", "") == ADDED.name} == {"9"}
