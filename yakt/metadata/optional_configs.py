"""Tells which configs a snapshot of Kafka's may lack.

Kafka's brokers and controllers drop each config of a topic, a group or client metrics that their own release does not
know, and write no record about it (KAFKA-19851). A config is *optional* unless all supported releases keep it. So the
configs that were removed in Kafka 4.0 are optional, and so are those that were added later.

The list is part of the stored format of image hashes (TAGS.md): it must not follow the tables of `config_keys`.
"""

from yakt.metadata.rows import BROKER_CONFIG

_KEPT_BY_ALL = """
cleanup.policy compression.gzip.level compression.lz4.level compression.type compression.zstd.level delete.retention.ms
file.delete.delay.ms flush.messages flush.ms follower.replication.throttled.replicas index.interval.bytes
leader.replication.throttled.replicas local.retention.bytes local.retention.ms max.compaction.lag.ms max.message.bytes
message.timestamp.after.max.ms message.timestamp.before.max.ms message.timestamp.type min.cleanable.dirty.ratio
min.compaction.lag.ms min.insync.replicas preallocate remote.log.copy.disable remote.log.delete.on.disable
remote.storage.enable retention.bytes retention.ms segment.bytes segment.index.bytes segment.jitter.ms segment.ms
unclean.leader.election.enable

consumer.heartbeat.interval.ms consumer.session.timeout.ms

interval.ms match metrics
"""
KEPT_BY_ALL = frozenset(_KEPT_BY_ALL.split())


def is_optional(resource_type: int, key: str) -> bool:
    """Whether a release of Kafka may leave this config out of its snapshots."""
    return key not in KEPT_BY_ALL and resource_type != BROKER_CONFIG
