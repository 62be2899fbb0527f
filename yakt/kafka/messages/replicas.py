"""The APIs that locate replicas, report their sizes, and choose their log directories. Only brokers answer them."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int16, Int32, Int64, wire


class MetadataRequestTopic(msgspec.Struct, frozen=True, gc=False):
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    name: str | None = None


class MetadataRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[MetadataRequestTopic, ...] | None = ()
    allow_auto_topic_creation: Annotated[bool, wire(since=4)] = True
    include_cluster_authorized_operations: Annotated[bool, wire(since=8, until=10)] = False
    include_topic_authorized_operations: Annotated[bool, wire(since=8)] = False


class MetadataResponseBroker(msgspec.Struct, frozen=True, gc=False):
    node_id: Int32 = 0
    host: str = ""
    port: Int32 = 0
    rack: Annotated[str | None, wire(since=1)] = None


class MetadataResponsePartition(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    partition_index: Int32 = 0
    leader_id: Int32 = 0
    leader_epoch: Annotated[Int32, wire(since=7)] = -1
    replica_nodes: tuple[Int32, ...] = ()
    isr_nodes: tuple[Int32, ...] = ()
    offline_replicas: Annotated[tuple[Int32, ...], wire(since=5)] = ()


class MetadataResponseTopic(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    name: str | None = None
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    is_internal: Annotated[bool, wire(since=1)] = False
    partitions: tuple[MetadataResponsePartition, ...] = ()
    topic_authorized_operations: Annotated[Int32, wire(since=8)] = -2147483648


class MetadataResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=3)] = 0
    brokers: tuple[MetadataResponseBroker, ...] = ()
    cluster_id: Annotated[str | None, wire(since=2)] = None
    controller_id: Annotated[Int32, wire(since=1)] = -1
    topics: tuple[MetadataResponseTopic, ...] = ()
    cluster_authorized_operations: Annotated[Int32, wire(since=8, until=10)] = -2147483648
    error_code: Annotated[Int16, wire(since=13)] = 0


class DescribableLogDirTopic(msgspec.Struct, frozen=True, gc=False):
    topic: str = ""
    partitions: tuple[Int32, ...] = ()


class DescribeLogDirsRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[DescribableLogDirTopic, ...] | None = ()


class DescribeLogDirsPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    partition_size: Int64 = 0
    offset_lag: Int64 = 0
    is_future_key: bool = False


class DescribeLogDirsTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[DescribeLogDirsPartition, ...] = ()


class DescribeLogDirsResult(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    log_dir: str = ""
    topics: tuple[DescribeLogDirsTopic, ...] = ()
    total_bytes: Annotated[Int64, wire(since=4)] = -1
    usable_bytes: Annotated[Int64, wire(since=4)] = -1
    is_cordoned: Annotated[bool, wire(since=5)] = False


class DescribeLogDirsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Annotated[Int16, wire(since=3)] = 0
    results: tuple[DescribeLogDirsResult, ...] = ()


class AlterReplicaLogDirTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[Int32, ...] = ()


class AlterReplicaLogDir(msgspec.Struct, frozen=True, gc=False):
    path: str = ""
    topics: tuple[AlterReplicaLogDirTopic, ...] = ()


class AlterReplicaLogDirsRequest(msgspec.Struct, frozen=True, gc=False):
    dirs: tuple[AlterReplicaLogDir, ...] = ()


class AlterReplicaLogDirPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0


class AlterReplicaLogDirTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic_name: str = ""
    partitions: tuple[AlterReplicaLogDirPartitionResult, ...] = ()


class AlterReplicaLogDirsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    results: tuple[AlterReplicaLogDirTopicResult, ...] = ()


class TopicRequest(msgspec.Struct, frozen=True, gc=False):
    name: str = ""


class Cursor(msgspec.Struct, frozen=True, gc=False):
    topic_name: str = ""
    partition_index: Int32 = 0


class DescribeTopicPartitionsRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[TopicRequest, ...] = ()
    response_partition_limit: Int32 = 2000
    cursor: Cursor | None = None


class DescribeTopicPartitionsResponsePartition(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    partition_index: Int32 = 0
    leader_id: Int32 = 0
    leader_epoch: Int32 = -1
    replica_nodes: tuple[Int32, ...] = ()
    isr_nodes: tuple[Int32, ...] = ()
    eligible_leader_replicas: tuple[Int32, ...] | None = None
    last_known_elr: tuple[Int32, ...] | None = None
    offline_replicas: tuple[Int32, ...] = ()


class DescribeTopicPartitionsResponseTopic(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    name: str | None = None
    topic_id: Uuid = ZERO_UUID
    is_internal: bool = False
    partitions: tuple[DescribeTopicPartitionsResponsePartition, ...] = ()
    topic_authorized_operations: Int32 = -2147483648


class DescribeTopicPartitionsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[DescribeTopicPartitionsResponseTopic, ...] = ()
    next_cursor: Cursor | None = None
