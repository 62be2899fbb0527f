"""Produce, OffsetForLeaderEpoch, DeleteRecords and InitProducerId.

The messages of ListOffsets and DescribeLogDirs can be imported from here too.
"""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.kafka.messages.list_offsets import ListOffsetsPartition as ListOffsetsPartition
from yakt.kafka.messages.list_offsets import ListOffsetsPartitionResponse as ListOffsetsPartitionResponse
from yakt.kafka.messages.list_offsets import ListOffsetsRequest as ListOffsetsRequest
from yakt.kafka.messages.list_offsets import ListOffsetsResponse as ListOffsetsResponse
from yakt.kafka.messages.list_offsets import ListOffsetsTopic as ListOffsetsTopic
from yakt.kafka.messages.list_offsets import ListOffsetsTopicResponse as ListOffsetsTopicResponse
from yakt.kafka.messages.replicas import DescribableLogDirTopic as DescribableLogDirTopic
from yakt.kafka.messages.replicas import DescribeLogDirsPartition as DescribeLogDirsPartition
from yakt.kafka.messages.replicas import DescribeLogDirsRequest as DescribeLogDirsRequest
from yakt.kafka.messages.replicas import DescribeLogDirsResponse as DescribeLogDirsResponse
from yakt.kafka.messages.replicas import DescribeLogDirsResult as DescribeLogDirsResult
from yakt.kafka.messages.replicas import DescribeLogDirsTopic as DescribeLogDirsTopic
from yakt.wire.schema import Int16, Int32, Int64, wire


class ProducePartition(msgspec.Struct, frozen=True, gc=False):
    index: Int32 = 0
    records: bytes | None = None


class ProduceTopic(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=12)] = ""
    topic_id: Annotated[Uuid, wire(since=13)] = ZERO_UUID
    partition_data: tuple[ProducePartition, ...] = ()


class ProduceRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str | None = None
    acks: Int16 = 0
    timeout_ms: Int32 = 0
    topic_data: tuple[ProduceTopic, ...] = ()


class ProduceRecordError(msgspec.Struct, frozen=True, gc=False):
    batch_index: Int32 = 0
    batch_index_error_message: str | None = None


class ProduceLeader(msgspec.Struct, frozen=True, gc=False):
    leader_id: Int32 = -1
    leader_epoch: Int32 = -1


class ProducePartitionResult(msgspec.Struct, frozen=True, gc=False):
    index: Int32 = 0
    error_code: Int16 = 0
    base_offset: Int64 = 0
    log_append_time_ms: Int64 = -1
    log_start_offset: Annotated[Int64, wire(since=5)] = -1
    record_errors: Annotated[tuple[ProduceRecordError, ...], wire(since=8)] = ()
    error_message: Annotated[str | None, wire(since=8)] = None
    current_leader: Annotated[ProduceLeader, wire(since=10, tag=0)] = ProduceLeader()


class ProduceTopicResult(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=12)] = ""
    topic_id: Annotated[Uuid, wire(since=13)] = ZERO_UUID
    partition_responses: tuple[ProducePartitionResult, ...] = ()


class ProduceNodeEndpoint(msgspec.Struct, frozen=True, gc=False):
    node_id: Int32 = 0
    host: str = ""
    port: Int32 = 0
    rack: str | None = None


class ProduceResponse(msgspec.Struct, frozen=True, gc=False):
    responses: tuple[ProduceTopicResult, ...] = ()
    throttle_time_ms: Int32 = 0
    node_endpoints: Annotated[tuple[ProduceNodeEndpoint, ...], wire(since=10, tag=0)] = ()


class OffsetForLeaderPartition(msgspec.Struct, frozen=True, gc=False):
    partition: Int32 = 0
    current_leader_epoch: Int32 = -1
    leader_epoch: Int32 = 0


class OffsetForLeaderTopic(msgspec.Struct, frozen=True, gc=False):
    topic: str = ""
    partitions: tuple[OffsetForLeaderPartition, ...] = ()


class OffsetForLeaderEpochRequest(msgspec.Struct, frozen=True, gc=False):
    replica_id: Annotated[Int32, wire(since=3)] = -2
    topics: tuple[OffsetForLeaderTopic, ...] = ()


class EpochEndOffset(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    partition: Int32 = 0
    leader_epoch: Int32 = -1
    end_offset: Int64 = -1


class OffsetForLeaderTopicResult(msgspec.Struct, frozen=True, gc=False):
    topic: str = ""
    partitions: tuple[EpochEndOffset, ...] = ()


class OffsetForLeaderEpochResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[OffsetForLeaderTopicResult, ...] = ()


class DeleteRecordsPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    offset: Int64 = 0


class DeleteRecordsTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[DeleteRecordsPartition, ...] = ()


class DeleteRecordsRequest(msgspec.Struct, frozen=True, gc=False):
    topics: tuple[DeleteRecordsTopic, ...] = ()
    timeout_ms: Int32 = 0


class DeleteRecordsPartitionResult(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    low_watermark: Int64 = 0
    error_code: Int16 = 0


class DeleteRecordsTopicResult(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[DeleteRecordsPartitionResult, ...] = ()


class DeleteRecordsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[DeleteRecordsTopicResult, ...] = ()


class InitProducerIdRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str | None = None
    transaction_timeout_ms: Int32 = 0
    producer_id: Annotated[Int64, wire(since=3)] = -1
    producer_epoch: Annotated[Int16, wire(since=3)] = -1


class InitProducerIdResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    producer_id: Int64 = -1
    producer_epoch: Int16 = 0
