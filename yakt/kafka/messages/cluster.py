"""DescribeCluster, DescribeQuorum, UpdateFeatures, ControllerRegistration and UnregisterController."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int8, Int16, Int32, Int64, UInt16, wire


class DescribeClusterRequest(msgspec.Struct, frozen=True, gc=False):
    include_cluster_authorized_operations: bool = False
    endpoint_type: Annotated[Int8, wire(since=1)] = 1
    include_fenced_brokers: Annotated[bool, wire(since=2)] = False


class DescribeClusterBroker(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    host: str = ""
    port: Int32 = 0
    rack: str | None = None
    is_fenced: Annotated[bool, wire(since=2)] = False


class DescribeClusterResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    endpoint_type: Annotated[Int8, wire(since=1)] = 1
    cluster_id: str = ""
    controller_id: Int32 = -1
    brokers: tuple[DescribeClusterBroker, ...] = ()
    cluster_authorized_operations: Int32 = -2147483648


class DescribeQuorumPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0


class DescribeQuorumTopic(msgspec.Struct, frozen=True, gc=False):
    topic_name: str = ""
    partitions: tuple[DescribeQuorumPartition, ...] = ()


class DescribeQuorumRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[DescribeQuorumTopic, ...] = ()


class DescribeQuorumReplicaState(msgspec.Struct, frozen=True, gc=False):
    replica_id: Int32 = 0
    replica_directory_id: Annotated[Uuid, wire(since=2)] = ZERO_UUID
    log_end_offset: Int64 = 0
    last_fetch_timestamp: Annotated[Int64, wire(since=1)] = -1
    last_caught_up_timestamp: Annotated[Int64, wire(since=1)] = -1


class DescribeQuorumPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    error_message: Annotated[str | None, wire(since=2)] = None
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0
    high_watermark: Int64 = 0
    current_voters: tuple[DescribeQuorumReplicaState, ...] = ()
    observers: tuple[DescribeQuorumReplicaState, ...] = ()


class DescribeQuorumTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic_name: str = ""
    partitions: tuple[DescribeQuorumPartitionResult, ...] = ()


class DescribeQuorumListener(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(since=2)] = ""
    host: Annotated[str, wire(since=2)] = ""
    port: Annotated[UInt16, wire(since=2)] = 0


class DescribeQuorumNode(msgspec.Struct, frozen=True, gc=False):
    node_id: Annotated[Int32, wire(since=2)] = 0
    listeners: Annotated[tuple[DescribeQuorumListener, ...], wire(since=2)] = ()


class DescribeQuorumResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: Annotated[str | None, wire(since=2)] = None
    topics: tuple[DescribeQuorumTopicResult, ...] = ()
    nodes: Annotated[tuple[DescribeQuorumNode, ...], wire(since=2)] = ()


class FeatureUpdate(msgspec.Struct, frozen=True, gc=False):
    feature: str = ""
    max_version_level: Int16 = 0
    allow_downgrade: Annotated[bool, wire(until=0)] = False
    upgrade_type: Annotated[Int8, wire(since=1)] = 1


class UpdateFeaturesRequest(msgspec.Struct, frozen=True, gc=False):
    timeout_ms: Int32 = 60000
    feature_updates: tuple[FeatureUpdate, ...] = ()
    validate_only: Annotated[bool, wire(since=1)] = False


class UpdatableFeatureResult(msgspec.Struct, frozen=True, gc=False):
    feature: str = ""
    error_code: Int16 = 0
    error_message: str | None = None


class UpdateFeaturesResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    results: Annotated[tuple[UpdatableFeatureResult, ...], wire(until=1)] = ()


class ControllerRegistrationListener(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    host: str = ""
    port: UInt16 = 0
    security_protocol: Int16 = 0


class ControllerRegistrationFeature(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    min_supported_version: Int16 = 0
    max_supported_version: Int16 = 0


class ControllerRegistrationRequest(msgspec.Struct, frozen=True, gc=False):
    controller_id: Int32 = 0
    incarnation_id: Uuid = ZERO_UUID
    zk_migration_ready: bool = False
    listeners: tuple[ControllerRegistrationListener, ...] = ()
    features: tuple[ControllerRegistrationFeature, ...] = ()


class ControllerRegistrationResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = ""


class UnregisterControllerRequest(msgspec.Struct, frozen=True, gc=False):
    controller_id: Int32 = 0


class UnregisterControllerResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = ""
