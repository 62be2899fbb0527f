"""BrokerRegistration, BrokerHeartbeat, UnregisterBroker, AllocateProducerIds, AlterPartition and
AssignReplicasToDirs."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int8, Int16, Int32, Int64, UInt16, wire


class BrokerRegistrationListener(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    host: str = ""
    port: UInt16 = 0
    security_protocol: Int16 = 0


class BrokerRegistrationFeature(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    min_supported_version: Int16 = 0
    max_supported_version: Int16 = 0


class BrokerRegistrationRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    cluster_id: str = ""
    incarnation_id: Uuid = ZERO_UUID
    listeners: tuple[BrokerRegistrationListener, ...] = ()
    features: tuple[BrokerRegistrationFeature, ...] = ()
    rack: str | None = None
    is_migrating_zk_broker: Annotated[bool, wire(since=1)] = False
    log_dirs: Annotated[tuple[Uuid, ...], wire(since=2)] = ()
    previous_broker_epoch: Annotated[Int64, wire(since=3)] = -1


class BrokerRegistrationResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    broker_epoch: Int64 = -1


class BrokerHeartbeatRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    broker_epoch: Int64 = -1
    current_metadata_offset: Int64 = 0
    want_fence: bool = False
    want_shut_down: bool = False
    offline_log_dirs: Annotated[tuple[Uuid, ...], wire(since=1, tag=0)] = ()
    cordoned_log_dirs: Annotated[tuple[Uuid, ...] | None, wire(since=2, tag=1)] = None


class BrokerHeartbeatResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    is_caught_up: bool = False
    is_fenced: bool = True
    should_shut_down: bool = False


class UnregisterBrokerRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0


class UnregisterBrokerResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None


class AllocateProducerIdsRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    broker_epoch: Int64 = -1


class AllocateProducerIdsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    producer_id_start: Int64 = 0
    producer_id_len: Int32 = 0


class AlterPartitionBrokerState(msgspec.Struct, frozen=True, gc=False):
    broker_id: Annotated[Int32, wire(since=3)] = 0
    broker_epoch: Annotated[Int64, wire(since=3)] = -1


class AlterPartitionPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    leader_epoch: Int32 = 0
    new_isr: Annotated[tuple[Int32, ...], wire(until=2)] = ()
    new_isr_with_epochs: Annotated[tuple[AlterPartitionBrokerState, ...], wire(since=3)] = ()
    leader_recovery_state: Int8 = 0
    partition_epoch: Int32 = 0


class AlterPartitionTopic(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    partitions: tuple[AlterPartitionPartition, ...] = ()


class AlterPartitionRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    broker_epoch: Int64 = -1
    topics: tuple[AlterPartitionTopic, ...] = ()


class AlterPartitionPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0
    leader_id: Int32 = 0
    leader_epoch: Int32 = 0
    isr: tuple[Int32, ...] = ()
    leader_recovery_state: Int8 = 0
    partition_epoch: Int32 = 0


class AlterPartitionTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    partitions: tuple[AlterPartitionPartitionResult, ...] = ()


class AlterPartitionResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    topics: tuple[AlterPartitionTopicResult, ...] = ()


class AssignReplicasToDirsPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0


class AssignReplicasToDirsTopic(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    partitions: tuple[AssignReplicasToDirsPartition, ...] = ()


class AssignReplicasToDirsDirectory(msgspec.Struct, frozen=True, gc=False):
    id: Uuid = ZERO_UUID
    topics: tuple[AssignReplicasToDirsTopic, ...] = ()


class AssignReplicasToDirsRequest(msgspec.Struct, frozen=True, gc=False):
    broker_id: Int32 = 0
    broker_epoch: Int64 = -1
    directories: tuple[AssignReplicasToDirsDirectory, ...] = ()


class AssignReplicasToDirsPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0


class AssignReplicasToDirsTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    partitions: tuple[AssignReplicasToDirsPartitionResult, ...] = ()


class AssignReplicasToDirsDirectoryResult(msgspec.Struct, frozen=True, gc=False):
    id: Uuid = ZERO_UUID
    topics: tuple[AssignReplicasToDirsTopicResult, ...] = ()


class AssignReplicasToDirsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    directories: tuple[AssignReplicasToDirsDirectoryResult, ...] = ()
