"""All partitions of the cluster, kept in step with the metadata image and with the state of the brokers. Pure."""

from collections.abc import Collection, Iterable, Mapping
from functools import cache

import msgspec

from yakt.image.effective_configs import (
    MIN_INSYNC_REPLICAS,
    ConfigSource,
    EffectiveConfig,
    effective_topic_config,
)
from yakt.image.state import State
from yakt.lab.broker.batches import TopicRules
from yakt.lab.broker.log import RecordMemory
from yakt.lab.broker.partition import BrokerStates, Partition
from yakt.lab.broker.segments import CleanupPolicy
from yakt.metadata.broker_keys import BROKER_SYNONYMS
from yakt.metadata.config_keys import JAVA_BLANKS, TOPIC_KEYS, parse_double, split_list
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import PartitionKey


class Replicas:
    """Partitions are known by the id of their topic, so a topic that is created again begins empty."""

    def __init__(self, broker_ids: Collection[int], memory: int, settings: Mapping[str, str]) -> None:
        self._settings = settings
        """The settings that the brokers were started with."""
        self.brokers = BrokerStates(broker_ids)
        self.memory = RecordMemory(memory)
        self.partitions: dict[PartitionKey, Partition] = {}
        self.isr_changes: dict[Partition, tuple[int, ...]] = {}
        """The ISRs that leaders have to ask for."""

    def update(self, image: State, keys: Iterable[PartitionKey]) -> None:
        """Look at these partitions again: they, their configs or their brokers have changed."""
        policy_of = cache(lambda broker_id, topic: self._policy(image, broker_id, topic))
        for key in keys:
            row, partition = image.partitions.get(key), self.partitions.get(key)
            if row is None or row.is_deleted:
                if partition is not None:
                    self._remove(partition)
                continue
            min_isr = int(self.config(image, row.leader, row.topic, MIN_INSYNC_REPLICAS).value.strip(JAVA_BLANKS))
            if partition is None:
                partition = self.partitions[key] = Partition(row, min_isr, self.brokers, self.memory)
            else:
                partition.update(row, min_isr)
            partition.policy = policy_of(row.leader, row.topic)
            if (isr := partition.wanted_isr()) is None:
                self.isr_changes.pop(partition, None)
            else:
                self.isr_changes[partition] = isr

    def _remove(self, partition: Partition) -> None:
        row = partition.row
        del self.partitions[row.key]
        self.isr_changes.pop(partition, None)
        # This frees its logs, and answers the requests that wait for it.
        gone = msgspec.structs.replace(row, replicas=(), isr=(), leader=NO_LEADER, leader_epoch=row.leader_epoch + 1)
        partition.update(gone, 1)

    def config(self, image: State, broker_id: int, topic: str, key: str) -> EffectiveConfig:
        """The value of a topic's config at a broker.

        The controller does not check the configs of brokers, so a default that is not valid is ignored here.
        """
        found = effective_topic_config(image, broker_id, topic, key)
        if found.source is not ConfigSource.DEFAULT and TOPIC_KEYS[key].check(found.value) is None:
            return found
        if (value := self._settings.get(BROKER_SYNONYMS.get(key, ""))) is not None:
            return EffectiveConfig(value, ConfigSource.STATIC)
        return EffectiveConfig(TOPIC_KEYS[key].default, ConfigSource.DEFAULT)

    def rules(self, image: State, broker_id: int, topic: str) -> TopicRules:
        """What a broker asks of the batches for a topic."""

        def value(key: str) -> str:
            return self.config(image, broker_id, topic, key).value.strip(JAVA_BLANKS)

        return TopicRules(
            size_max=int(value("max.message.bytes")),
            segment_size=int(value("segment.bytes")),
            is_compacted="compact" in split_list(value("cleanup.policy")),
            has_append_time=value("message.timestamp.type") == "LogAppendTime",
            before_max_ms=int(value("message.timestamp.before.max.ms")),
            after_max_ms=int(value("message.timestamp.after.max.ms")),
            record_size_max=int(value("max.decompressed.message.bytes")),
        )

    def _policy(self, image: State, broker_id: int, topic: str) -> CleanupPolicy:
        def value(key: str) -> str:
            return self.config(image, broker_id, topic, key).value.strip(JAVA_BLANKS)

        cleanup = split_list(value("cleanup.policy"))
        return CleanupPolicy(
            segment_bytes=int(value("segment.bytes")),
            segment_ms=int(value("segment.ms")),
            retention_ms=int(value("retention.ms")) if "delete" in cleanup else -1,
            retention_bytes=int(value("retention.bytes")) if "delete" in cleanup else -1,
            is_compacted="compact" in cleanup,
            min_dirty_ratio=parse_double(value("min.cleanable.dirty.ratio")) or 0.0,
            min_lag_ms=int(value("min.compaction.lag.ms")),
            max_lag_ms=int(value("max.compaction.lag.ms")),
            delete_retention_ms=int(value("delete.retention.ms")),
        )
