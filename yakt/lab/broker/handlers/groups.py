"""The requests about groups and their members. `yakt.lab.broker.group` has the protocol."""

import uuid
from collections.abc import Callable
from typing import TypeVar

import trio

from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.apis import MIXED_GROUPS, SHARE_GROUPS
from yakt.lab.broker.call import Call
from yakt.lab.broker.coordinator import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, hash_of
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import Group, GroupRules, GroupState, Joiner, refused_join
from yakt.lab.broker.handlers.metadata import create_missing, is_hidden
from yakt.lab.broker.messages import groups as wire
from yakt.lab.broker.permissions import GROUP, NOT_ASKED, TRANSACTIONAL_ID, authorized_operations

T = TypeVar("T")

GROUP_KEY = 0
COORDINATING_TOPICS = {GROUP_KEY: OFFSETS_TOPIC, 1: TRANSACTIONS_TOPIC}
"""By the type of key that FindCoordinator asks for."""
MANY_KEYS_SINCE = 4
"""A version of FindCoordinator."""
MANY_MEMBERS_SINCE = 3
"""A version of LeaveGroup."""
PROTOCOL_REQUIRED_SINCE = 5
"""A version of SyncGroup."""
NOT_FOUND_SINCE = 6
"""The first version of DescribeGroups in which a group that does not exist is an error."""


async def find_coordinator(request: wire.FindCoordinatorRequest, call: Call) -> wire.FindCoordinatorResponse:
    """The leader of the key's partition of an internal topic. The first request creates that topic."""
    topic = COORDINATING_TOPICS.get(request.key_type)
    resource = GROUP if topic == OFFSETS_TOPIC else TRANSACTIONAL_ID
    keys = request.coordinator_keys if call.version >= MANY_KEYS_SINCE else (request.key,)
    if topic is not None and call.failure is None and any(call.may(resource, key) for key in keys):
        await create_missing((topic,), call)

    def find(key: str) -> wire.Coordinator:
        injected = call.failure or call.group_failures.get(key)
        code, why = injected or ErrorCode.COORDINATOR_NOT_AVAILABLE, None
        if topic is None:
            code, why = ErrorCode.INVALID_REQUEST, call.shared.leave_out(SHARE_GROUPS)
        elif denied := call.denial(resource, key):
            code = denied
        elif injected is None and not is_hidden(topic, call) and (homes := call.shared.partitions_of(topic)):
            for broker_id, host, port, _ in call.endpoints((homes[hash_of(key) % len(homes)].row.leader,)):
                return wire.Coordinator(key, broker_id, host, port)
        return wire.Coordinator(key, -1, "", -1, code, why)

    if call.version >= MANY_KEYS_SINCE:
        return wire.FindCoordinatorResponse(coordinators=tuple(map(find, request.coordinator_keys)))
    found = find(request.key)
    return wire.FindCoordinatorResponse(0, found.error_code, found.error_message, found.node_id, found.host, found.port)


def check_room(call: Call, code: ErrorCode) -> None:
    """Raise RequestError with this code if the groups have used up their memory."""
    if call.shared.coordinators.is_full:
        call.shared.report_once("groups and offsets have filled their memory; delete some groups to make room")
        raise RequestError(code)


def fits_offsets_topic(size: int, call: Call) -> bool:
    """Whether Kafka could store a change of this many bytes, which has to be one batch in `__consumer_offsets`."""
    return size <= call.shared.replicas.rules(call.image, call.broker_id, OFFSETS_TOPIC).size_max


def _group_of_member(group_id: str, call: Call) -> Group:
    call.authorize(GROUP, group_id)
    if not group_id:
        raise RequestError(ErrorCode.INVALID_GROUP_ID)
    stored = call.group(group_id)
    if stored is None or not isinstance(stored.group, Group):
        raise RequestError(ErrorCode.UNKNOWN_MEMBER_ID)
    return stored.group


async def _response(group_id: str, call: Call, ask: Callable[[Group, Callable[[T], None]], None]) -> T:
    """Pass a request to a group, and wait for its response. Raises RequestError."""
    check_room(call, ErrorCode.GROUP_MAX_SIZE_REACHED)
    send, receive = trio.open_memory_channel[T](1)
    with call.shared.coordinators.changing(group_id) as stored:
        group = stored.group
        if not isinstance(group, Group):
            if group.members:
                raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL, call.shared.leave_out(MIXED_GROUPS))
            group = Group()
        ask(group, send.send_nowait)
        stored.group = group
    call.shared.on_deadline_change()
    return await receive.receive()


async def join_group(request: wire.JoinGroupRequest, call: Call) -> wire.JoinGroupResponse:
    """Answered when all members have joined. The first member creates the group."""
    client_id = call.header.client_id or ""
    new_id = f"{(request.group_instance_id or client_id)[:255]}-{uuid.uuid4()}"
    joiner, number = Joiner(client_id, f"/{call.client.host}", call.version, new_id), call.shared.config.number
    sessions = range(number("group.min.session.timeout.ms"), number("group.max.session.timeout.ms") + 1)
    rules = GroupRules(sessions, number("group.max.size"), number("group.initial.rebalance.delay.ms"))
    try:
        call.authorize(GROUP, request.group_id)
        if not request.group_id:
            raise RequestError(ErrorCode.INVALID_GROUP_ID)
        call.group(request.group_id)
        return await _response(
            request.group_id,
            call,
            lambda group, respond: group.join(trio.current_time(), request, joiner, respond, rules),
        )
    except RequestError as exc:
        return refused_join(exc.code, request.member_id)


async def sync_group(request: wire.SyncGroupRequest, call: Call) -> wire.SyncGroupResponse:
    """Answered when the leader has sent the assignments."""
    try:
        if call.version >= PROTOCOL_REQUIRED_SINCE and None in (request.protocol_type, request.protocol_name):
            raise RequestError(ErrorCode.INCONSISTENT_GROUP_PROTOCOL)
        members = _group_of_member(request.group_id, call).members.values()
        size = sum(len(one.member_id) + len(one.assignment) for one in request.assignments)
        size += sum(min(map(len, member.protocols.values())) for member in members)
        code = None if call.group_home(request.group_id).has_enough_replicas else ErrorCode.COORDINATOR_NOT_AVAILABLE
        if not fits_offsets_topic(size, call):
            code = ErrorCode.UNKNOWN_SERVER_ERROR
        return await _response(
            request.group_id, call, lambda group, respond: group.sync(trio.current_time(), request, respond, code)
        )
    except RequestError as exc:
        return wire.SyncGroupResponse(error_code=exc.code)


def heartbeat(request: wire.HeartbeatRequest, call: Call) -> wire.HeartbeatResponse:
    """Keeps a member in its group, and tells it of a rebalance."""
    try:
        code = _group_of_member(request.group_id, call).heartbeat(trio.current_time(), request)
    except RequestError as exc:
        code = exc.code
    return wire.HeartbeatResponse(error_code=code)


def leave_group(request: wire.LeaveGroupRequest, call: Call) -> wire.LeaveGroupResponse:
    """A member leaves, or an administrator removes some."""

    def leave(member: wire.MemberIdentity) -> wire.MemberResponse:
        try:
            with call.shared.coordinators.changing(request.group_id) as stored:
                stored.group.leave(trio.current_time(), member.member_id, member.group_instance_id)
        except RequestError as exc:
            return wire.MemberResponse(member.member_id, member.group_instance_id, exc.code)
        call.shared.on_deadline_change()
        return wire.MemberResponse(member.member_id, member.group_instance_id)

    try:
        call.authorize(GROUP, request.group_id)
        if not request.group_id:
            raise RequestError(ErrorCode.INVALID_GROUP_ID)
        call.group(request.group_id)
    except RequestError as exc:
        return wire.LeaveGroupResponse(error_code=exc.code)
    if call.version >= MANY_MEMBERS_SINCE:
        return wire.LeaveGroupResponse(members=tuple(map(leave, request.members)))
    return wire.LeaveGroupResponse(error_code=leave(wire.MemberIdentity(request.member_id)).error_code)


def list_groups(request: wire.ListGroupsRequest, call: Call) -> wire.ListGroupsResponse:
    """The groups that this broker coordinates."""
    coordinators = call.shared.coordinators
    states, types = (
        {word.strip().lower() for word in words} for words in (request.states_filter, request.types_filter)
    )
    return wire.ListGroupsResponse(
        groups=tuple(
            wire.ListedGroup(stored.id, stored.group.protocol_type, stored.group.state_name, stored.group.type)
            for stored in coordinators.groups.values()
            if coordinators.broker_of(stored.hash) == call.broker_id
            and (not states or stored.group.state_name.lower() in states)
            and (not types or stored.group.type in types)
            and call.may(GROUP, stored.id)
        )
    )


def describe_groups(request: wire.DescribeGroupsRequest, call: Call) -> wire.DescribeGroupsResponse:
    """The members of classic groups; their subscriptions and assignments only while a group is stable."""

    def describe(group_id: str) -> wire.DescribedGroup:
        try:
            stored = call.group(group_id)
        except RequestError as exc:
            return wire.DescribedGroup(exc.code, None, group_id)
        is_asked = request.include_authorized_operations
        operations = authorized_operations(call.viewer, GROUP, group_id) if is_asked else NOT_ASKED
        if stored is None or not isinstance(group := stored.group, Group):
            if call.version < NOT_FOUND_SINCE:
                return wire.DescribedGroup(group_id=group_id, group_state="Dead", authorized_operations=operations)
            why = f"Group {group_id[:255]} {'not found' if stored is None else 'is not a classic group'}."
            return wire.DescribedGroup(ErrorCode.GROUP_ID_NOT_FOUND, why, group_id, "Dead")
        is_stable = group.state is GroupState.STABLE
        members = tuple(
            wire.DescribedGroupMember(
                member.id,
                member.instance_id,
                member.joiner.client_id,
                member.joiner.host,
                member.protocols[group.protocol] if is_stable else b"",
                member.assignment if is_stable else b"",
            )
            for member in group.members.values()
        )
        protocol = group.protocol if is_stable else ""
        return wire.DescribedGroup(
            0, None, group_id, group.state.value, group.protocol_type, protocol, members, operations
        )

    return wire.DescribeGroupsResponse(groups=tuple(map(describe, dict.fromkeys(request.groups))))


def delete_groups(request: wire.DeleteGroupsRequest, call: Call) -> wire.DeleteGroupsResponse:
    """Removes groups without members, and their offsets."""

    def delete(group_id: str) -> wire.DeletableGroupResult:
        try:
            stored = call.group(group_id)
            if stored is None:
                raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND)
            call.check_group_writable(group_id)
            call.shared.coordinators.delete(stored)
        except RequestError as exc:
            return wire.DeletableGroupResult(group_id, exc.code)
        return wire.DeletableGroupResult(group_id)

    return wire.DeleteGroupsResponse(results=tuple(map(delete, dict.fromkeys(request.groups_names))))
