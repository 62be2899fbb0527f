"""Tiered storage for real brokers. The archive is a directory, which all brokers of a cluster share.

A test uses it like this:

    with running_cluster([TIERED_RELEASE], path, kafka_tools, allow_tiered_storage, has_brokers_up=False) as cluster:
        archive = start_with_tiered_storage(cluster, path / "archive")
        cluster.ask("TOPIC CREATE orders partitions=1")
        cluster.ask(f"CONFIG SET topic/orders {ARCHIVE_AT_ONCE}")
        fill_archive(cluster, Records(cluster), archive, "orders")
"""

from pathlib import Path

import attrs

from tests.kafka.lab.cluster import KafkaCluster
from tests.kafka.lab.extra_jars import CONNECT_RELEASE, find_tiered_storage
from tests.kafka.lab.records import Records, segments_of
from tests.support.polling import eventually
from yakt.config.settings import Config

TIERED_RELEASE = CONNECT_RELEASE
"""One release serves both tiered storage and MirrorMaker."""
ARCHIVE_AT_ONCE = "remote.storage.enable=true local.retention.ms=1 segment.ms=500 file.delete.delay.ms=0"
"""The configs of a topic whose segments leave the brokers' disks within seconds."""
QUICK_RETENTION = {"log.initial.task.delay.ms": "500", "log.retention.check.interval.ms": "500"}
"""Without these properties, a broker applies retentions 30 seconds after its start, and then every five minutes."""


def allow_tiered_storage(config: Config) -> Config:
    """The configuration of a node that lets topics have `remote.storage.enable=true`."""
    return attrs.evolve(config, controller=attrs.evolve(config.controller, tiered_storage=True))


def tiered_properties(jar, directory, *, listener="PLAINTEXT", replication=1) -> dict[str, str]:
    """The properties that give a broker tiered storage. Both paths are those on the broker's host."""
    return {
        "remote.log.storage.system.enable": "true",
        "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
        "remote.log.storage.manager.class.path": str(jar),
        "remote.log.metadata.manager.listener.name": listener,
        "remote.log.manager.task.interval.ms": "500",
        "rsm.config.dir": str(directory),
        "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
        "rlmm.config.remote.log.metadata.topic.replication.factor": str(replication),
        "rlmm.config.remote.log.metadata.topic.min.isr": "1",
        **QUICK_RETENTION,
    }


@attrs.frozen
class Archive:
    """The directory in which LocalTieredStorage keeps the remote segments."""

    directory: Path

    def segments(self, topic: str) -> list[Path]:
        """The remote log segments of the topic's first partition."""
        return sorted(self.directory.glob(f"*/{topic}-0-*/*.log"))


def start_with_tiered_storage(cluster: KafkaCluster, directory: Path) -> Archive:
    """Start the brokers, which must be down, with an archive in this directory. They keep it when they restart."""
    directory.mkdir(parents=True, exist_ok=True)
    brokers = cluster.processes.brokers
    for broker in brokers.values():
        jar = find_tiered_storage(broker.release.version)
        broker.more = {**tiered_properties(jar, directory, replication=len(brokers)), **broker.more}
    cluster.start(*brokers)
    return Archive(directory)


def fill_archive(cluster: KafkaCluster, records: Records, archive: Archive, topic: str) -> None:
    """Write records to a topic with ARCHIVE_AT_ONCE, and wait until no broker has the first ones on its own disk."""
    records.produce(topic)
    eventually(lambda: archive.segments(topic))
    wait_until_first_segment_is_deleted(cluster, topic)


def wait_until_first_segment_is_deleted(cluster: KafkaCluster, topic: str) -> None:
    """Wait until no broker has the local segment with the offset 0 of the topic's first partition."""

    def base_offsets():
        return [int(path.stem) for broker in cluster.processes.brokers.values() for path in segments_of(broker, topic)]

    eventually(base_offsets, lambda offsets: offsets and 0 not in offsets)
