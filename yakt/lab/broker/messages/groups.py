"""FindCoordinator, JoinGroup, SyncGroup, Heartbeat, LeaveGroup, ListGroups, DescribeGroups, DeleteGroups,
ConsumerGroupHeartbeat and ConsumerGroupDescribe."""

from typing import Annotated

import msgspec

from yakt.ids import ZERO_UUID, Uuid
from yakt.wire.schema import Int8, Int16, Int32, wire


class FindCoordinatorRequest(msgspec.Struct, frozen=True, gc=False):
    key: Annotated[str, wire(until=3)] = ""
    key_type: Annotated[Int8, wire(since=1)] = 0
    coordinator_keys: Annotated[tuple[str, ...], wire(since=4)] = ()


class Coordinator(msgspec.Struct, frozen=True, gc=False):
    key: str = ""
    node_id: Int32 = 0
    host: str = ""
    port: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None


class FindCoordinatorResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    error_code: Annotated[Int16, wire(until=3)] = 0
    error_message: Annotated[str | None, wire(since=1, until=3)] = None
    node_id: Annotated[Int32, wire(until=3)] = 0
    host: Annotated[str, wire(until=3)] = ""
    port: Annotated[Int32, wire(until=3)] = 0
    coordinators: Annotated[tuple[Coordinator, ...], wire(since=4)] = ()


class JoinGroupRequestProtocol(msgspec.Struct, frozen=True, gc=False):
    name: str = ""
    metadata: bytes = b""


class JoinGroupRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    session_timeout_ms: Int32 = 0
    rebalance_timeout_ms: Annotated[Int32, wire(since=1)] = -1
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=5)] = None
    protocol_type: str = ""
    protocols: tuple[JoinGroupRequestProtocol, ...] = ()
    reason: Annotated[str | None, wire(since=8)] = None


class JoinGroupResponseMember(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=5)] = None
    metadata: bytes = b""


class JoinGroupResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=2)] = 0
    error_code: Int16 = 0
    generation_id: Int32 = -1
    protocol_type: Annotated[str | None, wire(since=7)] = None
    protocol_name: str | None = None
    leader: str = ""
    skip_assignment: Annotated[bool, wire(since=9)] = False
    member_id: str = ""
    members: tuple[JoinGroupResponseMember, ...] = ()


class SyncGroupRequestAssignment(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    assignment: bytes = b""


class SyncGroupRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    generation_id: Int32 = 0
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=3)] = None
    protocol_type: Annotated[str | None, wire(since=5)] = None
    protocol_name: Annotated[str | None, wire(since=5)] = None
    assignments: tuple[SyncGroupRequestAssignment, ...] = ()


class SyncGroupResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    error_code: Int16 = 0
    protocol_type: Annotated[str | None, wire(since=5)] = None
    protocol_name: Annotated[str | None, wire(since=5)] = None
    assignment: bytes = b""


class HeartbeatRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    generation_id: Int32 = 0
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=3)] = None


class HeartbeatResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    error_code: Int16 = 0


class MemberIdentity(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    group_instance_id: str | None = None
    reason: Annotated[str | None, wire(since=5)] = None


class LeaveGroupRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    member_id: Annotated[str, wire(until=2)] = ""
    members: Annotated[tuple[MemberIdentity, ...], wire(since=3)] = ()


class MemberResponse(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    group_instance_id: str | None = None
    error_code: Int16 = 0


class LeaveGroupResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    error_code: Int16 = 0
    members: Annotated[tuple[MemberResponse, ...], wire(since=3)] = ()


class ListGroupsRequest(msgspec.Struct, frozen=True, gc=False):
    states_filter: Annotated[tuple[str, ...], wire(since=4)] = ()
    types_filter: Annotated[tuple[str, ...], wire(since=5)] = ()


class ListedGroup(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    protocol_type: str = ""
    group_state: Annotated[str, wire(since=4)] = ""
    group_type: Annotated[str, wire(since=5)] = ""


class ListGroupsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    error_code: Int16 = 0
    groups: tuple[ListedGroup, ...] = ()


class DescribeGroupsRequest(msgspec.Struct, frozen=True, gc=False):
    groups: tuple[str, ...] = ()
    include_authorized_operations: Annotated[bool, wire(since=3)] = False


class DescribedGroupMember(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    group_instance_id: Annotated[str | None, wire(since=4)] = None
    client_id: str = ""
    client_host: str = ""
    member_metadata: bytes = b""
    member_assignment: bytes = b""


class DescribedGroup(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: Annotated[str | None, wire(since=6)] = None
    group_id: str = ""
    group_state: str = ""
    protocol_type: str = ""
    protocol_data: str = ""
    members: tuple[DescribedGroupMember, ...] = ()
    authorized_operations: Annotated[Int32, wire(since=3)] = -2147483648


class DescribeGroupsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Annotated[Int32, wire(since=1)] = 0
    groups: tuple[DescribedGroup, ...] = ()


class DeleteGroupsRequest(msgspec.Struct, frozen=True, gc=False):
    groups_names: tuple[str, ...] = ()


class DeletableGroupResult(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    error_code: Int16 = 0


class DeleteGroupsResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    results: tuple[DeletableGroupResult, ...] = ()


class TopicPartitions(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    partitions: tuple[Int32, ...] = ()


class ConsumerGroupHeartbeatRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    member_id: str = ""
    member_epoch: Int32 = 0
    instance_id: str | None = None
    rack_id: str | None = None
    rebalance_timeout_ms: Int32 = -1
    subscribed_topic_names: tuple[str, ...] | None = None
    subscribed_topic_regex: Annotated[str | None, wire(since=1)] = None
    server_assignor: str | None = None
    topic_partitions: tuple[TopicPartitions, ...] | None = None


class Assignment(msgspec.Struct, frozen=True, gc=False):
    topic_partitions: tuple[TopicPartitions, ...] = ()


class ConsumerGroupHeartbeatResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    error_code: Int16 = 0
    error_message: str | None = None
    member_id: str | None = None
    member_epoch: Int32 = 0
    heartbeat_interval_ms: Int32 = 0
    assignment: Assignment | None = None


class ShareGroupHeartbeatRequest(msgspec.Struct, frozen=True, gc=False):
    group_id: str = ""
    member_id: str = ""
    member_epoch: Int32 = 0
    rack_id: str | None = None
    subscribed_topic_names: tuple[str, ...] | None = None


ShareGroupHeartbeatResponse = ConsumerGroupHeartbeatResponse


class ConsumerGroupDescribeRequest(msgspec.Struct, frozen=True, gc=False):
    group_ids: tuple[str, ...] = ()
    include_authorized_operations: bool = False


class NamedTopicPartitions(msgspec.Struct, frozen=True, gc=False):
    topic_id: Uuid = ZERO_UUID
    topic_name: str = ""
    partitions: tuple[Int32, ...] = ()


class NamedAssignment(msgspec.Struct, frozen=True, gc=False):
    topic_partitions: tuple[NamedTopicPartitions, ...] = ()


class DescribedConsumer(msgspec.Struct, frozen=True, gc=False):
    member_id: str = ""
    instance_id: str | None = None
    rack_id: str | None = None
    member_epoch: Int32 = 0
    client_id: str = ""
    client_host: str = ""
    subscribed_topic_names: tuple[str, ...] = ()
    subscribed_topic_regex: str | None = None
    assignment: NamedAssignment = NamedAssignment()
    target_assignment: NamedAssignment = NamedAssignment()
    member_type: Annotated[Int8, wire(since=1)] = -1


class DescribedConsumerGroup(msgspec.Struct, frozen=True, gc=False):
    error_code: Int16 = 0
    error_message: str | None = None
    group_id: str = ""
    group_state: str = ""
    group_epoch: Int32 = 0
    assignment_epoch: Int32 = 0
    assignor_name: str = ""
    members: tuple[DescribedConsumer, ...] = ()
    authorized_operations: Int32 = -2147483648


class ConsumerGroupDescribeResponse(msgspec.Struct, frozen=True, gc=False):
    throttle_time_ms: Int32 = 0
    groups: tuple[DescribedConsumerGroup, ...] = ()
