"""OffsetCommit, TxnOffsetCommit, OffsetFetch and OffsetDelete."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.lab.broker.messages.transactions import TopicErrors
from yakt.wire.schema import Int16, Int32, Int64, wire


class OffsetCommitRequestPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, wire(since=6)] = -1
    committed_metadata: str | None = None


class OffsetCommitRequestTopic(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=9)] = ""
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    partitions: tuple[OffsetCommitRequestPartition, ...] = ()


class OffsetCommitRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    generation_id_or_member_epoch: Int32 = -1
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=7)] = None
    retention_time_ms: Annotated[Int64, wire(until=4)] = -1
    topics: tuple[OffsetCommitRequestTopic, ...] = ()


class OffsetCommitResponsePartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0


class OffsetCommitResponseTopic(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=9)] = ""
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    partitions: tuple[OffsetCommitResponsePartition, ...] = ()


class OffsetCommitResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=3)] = 0
    topics: tuple[OffsetCommitResponseTopic, ...] = ()


class TxnOffsetCommitRequestPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, wire(since=2)] = -1
    committed_metadata: str | None = None


class TxnOffsetCommitRequestTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[TxnOffsetCommitRequestPartition, ...] = ()


class TxnOffsetCommitRequest(msgspec.Struct, frozen=True, gc=False):
    transactional_id: str = ""
    group_id: str = ""
    producer_id: Int64 = 0
    producer_epoch: Int16 = 0
    generation_id: Annotated[Int32, wire(since=3)] = -1
    member_id: Annotated[str, wire(since=3)] = ""
    group_instance_id: Annotated[str | None, wire(since=3)] = None
    topics: tuple[TxnOffsetCommitRequestTopic, ...] = ()


class TxnOffsetCommitResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    topics: tuple[TopicErrors, ...] = ()


class OffsetFetchRequestTopic(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=9)] = ""
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    partition_indexes: tuple[Int32, ...] = ()


class OffsetFetchRequestGroup(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    member_id: Annotated[str | None, wire(since=9)] = None
    member_epoch: Annotated[Int32, wire(since=9)] = -1
    topics: tuple[OffsetFetchRequestTopic, ...] | None = ()


class OffsetFetchRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: Annotated[str, wire(until=7)] = ""
    topics: Annotated[tuple[OffsetFetchRequestTopic, ...] | None, wire(until=7)] = ()
    groups: Annotated[tuple[OffsetFetchRequestGroup, ...], wire(since=8)] = ()
    require_stable: Annotated[bool, wire(since=7)] = False


class OffsetFetchResponsePartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    committed_offset: Int64 = 0
    committed_leader_epoch: Annotated[Int32, wire(since=5)] = -1
    metadata: str | None = None
    error_code: Int16 = 0


class OffsetFetchResponseTopic(msgspec.Struct, frozen=True, gc=False):
    name: Annotated[str, wire(until=9)] = ""
    topic_id: Annotated[Uuid, wire(since=10)] = ZERO_UUID
    partitions: tuple[OffsetFetchResponsePartition, ...] = ()


class OffsetFetchResponseGroup(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    topics: tuple[OffsetFetchResponseTopic, ...] = ()
    error_code: Int16 = 0


class OffsetFetchResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=3)] = 0
    topics: Annotated[tuple[OffsetFetchResponseTopic, ...], wire(until=7)] = ()
    error_code: Annotated[Int16, wire(since=2, until=7)] = 0
    groups: Annotated[tuple[OffsetFetchResponseGroup, ...], wire(since=8)] = ()


class OffsetDeleteRequestPartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0


class OffsetDeleteRequestTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[OffsetDeleteRequestPartition, ...] = ()


class OffsetDeleteRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    topics: tuple[OffsetDeleteRequestTopic, ...] = ()


class OffsetDeleteResponsePartition(msgspec.Struct, frozen=True, gc=False):
    partition_index: Int32 = 0
    error_code: Int16 = 0


class OffsetDeleteResponseTopic(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    partitions: tuple[OffsetDeleteResponsePartition, ...] = ()


class OffsetDeleteResponse(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    throttle_time_ms: Int32 = 0
    topics: tuple[OffsetDeleteResponseTopic, ...] = ()
