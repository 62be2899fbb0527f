"""`--newer`: what comes from the backup, and what from the later metadata."""

from tests.controller.cluster import Cluster
from tests.controller.features import controller
from tests.controller.kafka_commands import partition
from yakt.image.image import MetadataImage
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG
from yakt.ops.backup.newer import Merged, merge


def saved_cluster() -> tuple[Cluster, MetadataImage]:
    """Three brokers and a topic with a config; and a backup of that."""
    cluster = Cluster()
    for broker in (1, 2, 3):
        cluster.broker(broker)
    cluster.topic("t", (1, 2), (2, 3))
    configure(cluster, "topic", "t", "retention.ms", "1000")
    return cluster, cluster.reload()


def configure(cluster: Cluster, kind: str, name: str, key: str, value: str) -> None:
    cluster.do(c.SetConfigs(Entity(kind, name), ((key, value),)))


def placement(image: MetadataImage) -> list[tuple[object, ...]]:
    return sorted(
        (row.name, row.topic_id, row.replicas, row.isr, row.leader, row.leader_epoch, row.partition_epoch, row.elr)
        for row in image.partitions.rows()
    )


def differences(merged: Merged) -> tuple[list[str], list[str], list[str]]:
    return merged.kept_topics, merged.kept_partitions, merged.revived_topics


def test_nothing_has_changed() -> None:
    cluster, backup = saved_cluster()
    merged = merge(backup, cluster.image)
    assert merged.image.hash == backup.hash
    assert differences(merged) == ([], [], [])


def test_leaders_replicas_and_brokers_are_the_newer_ones_and_configs_the_backups() -> None:
    cluster, backup = saved_cluster()
    cluster.do(c.FenceBroker(1))
    epoch = cluster.broker(1)
    cluster.do(c.ReassignPartition("t", 1, (3, 1)))
    cluster.do(c.AllocateProducerIds(1, epoch))
    configure(cluster, "topic", "t", "retention.ms", "1")
    configure(cluster, "topic", "t", "max.message.bytes", "777")
    image = merge(backup, cluster.image).image
    assert placement(image) == placement(cluster.image) != placement(backup)
    assert image.brokers.get(1).epoch == epoch != backup.brokers.get(1).epoch
    assert image.next_producer_id.get(0).next == 1000
    assert image.configs_set(TOPIC_CONFIG, "t") == {"retention.ms": "1000"}


def test_what_the_backup_lacks_is_kept_with_its_configs() -> None:
    """With the default retention, the brokers would delete the records of the new topic."""
    cluster, backup = saved_cluster()
    cluster.broker(4)
    configure(cluster, "broker", "4", "log.retention.ms", "-1")
    configure(cluster, "broker", "1", "message.max.bytes", "777")
    cluster.topic("new", (4,))
    configure(cluster, "topic", "new", "retention.ms", "-1")
    cluster.do(c.AddPartitions("t", 3))
    merged = merge(backup, cluster.image)
    assert differences(merged) == (["new"], ["t:2"], [])
    assert merged.kept_settings == {}, "the backup has no settings of theirs to compare with"
    assert placement(merged.image) == placement(cluster.image)
    assert merged.image.configs_set(TOPIC_CONFIG, "new") == {"retention.ms": "-1"}
    assert [merged.image.configs_set(BROKER_CONFIG, name) for name in "14"] == [{}, {"log.retention.ms": "-1"}]


def test_a_topic_that_was_created_anew_keeps_its_records() -> None:
    cluster, backup = saved_cluster()
    cluster.do(c.DeleteTopic("t"))
    cluster.topic("t", (3,))
    merged = merge(backup, cluster.image)
    assert differences(merged) == (["t"], [], [])
    assert placement(merged.image) == placement(cluster.image)
    assert merged.image.configs_set(TOPIC_CONFIG, "t") == {}, "the short retention was that of another topic"


def test_a_deleted_topic_comes_back_and_is_led_by_no_broker_that_is_gone() -> None:
    cluster, backup = saved_cluster()
    cluster.do(c.DeleteTopic("t"))
    cluster.do(c.UnregisterBroker(2))
    cluster.do(c.FenceBroker(1))
    merged = merge(backup, cluster.image)
    assert differences(merged) == ([], [], ["t"])
    assert [(row.leader, row.isr) for row in merged.image.partitions.rows()] == [(NO_LEADER, (1, 2)), (3, (3,))]
    assert merged.image.configs_set(TOPIC_CONFIG, "t") == {"retention.ms": "1000"}


def test_a_broker_that_has_come_back_is_not_unregistered_too() -> None:
    cluster, _ = saved_cluster()
    cluster.do(c.UnregisterBroker(3))
    backup = cluster.reload()
    cluster.broker(3)
    image = merge(backup, cluster.image).image
    assert (image.broker_ids(), image.closed.get(3)) == ([1, 2, 3], None)


def test_eligible_leaders_keep_the_level_and_the_minimum_that_they_rest_on() -> None:
    cluster, backup = saved_cluster()
    for node in cluster.settings.controller_ids:
        controller(cluster, node)
    cluster.do(c.SetFeatures((c.FeatureChange(METADATA_VERSION, 25), c.FeatureChange(ELR_VERSION, 1))))
    configure(cluster, "topic", "t", "min.insync.replicas", "2")
    cluster.do(c.FenceBroker(1))
    assert partition(cluster).elr == (1,)
    image = merge(backup, cluster.image).image
    assert image.metadata_version == 25
    assert placement(image) == placement(cluster.image)
    assert image.configs_set(TOPIC_CONFIG, "t") == {"min.insync.replicas": "2", "retention.ms": "1000"}
    assert image.configs_set(BROKER_CONFIG, "") == {"min.insync.replicas": "1"}
