"""The requests of groups with `group.protocol=consumer`. `yakt.lab.broker.consumer_group` has the protocol."""

import uuid
from collections.abc import Iterable

import trio

from yakt.ids import Uuid, format_uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.apis import MIXED_GROUPS, SHARE_GROUPS
from yakt.lab.broker.call import Call
from yakt.lab.broker.consumer_group import JOIN, LEAVE, PAUSE, ConsumerGroup, ConsumerRules, by_topic
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.group import Joiner
from yakt.lab.broker.handlers.groups import check_room
from yakt.lab.broker.messages import groups as wire
from yakt.lab.broker.permissions import GROUP, NOT_ASKED, TOPIC, authorized_operations
from yakt.metadata.rows import GROUP_CONFIG, PartitionKey

OWN_ID_SINCE = 1
"""From this version of ConsumerGroupHeartbeat on, a member chooses its id (KIP-1082)."""
CONSUMER_MEMBER = 1
"""A member type in ConsumerGroupDescribe."""


def consumer_group_heartbeat(
    request: wire.ConsumerGroupHeartbeatRequest, call: Call
) -> wire.ConsumerGroupHeartbeatResponse:
    """The first member creates the group, or takes over a classic one that has no members."""
    group_id, config, coordinators = request.group_id, call.shared.config, call.shared.coordinators
    session_ms, heartbeat_ms = (
        int(call.image.config(GROUP_CONFIG, group_id, key) or config.number(f"group.{key}"))
        for key in ("consumer.session.timeout.ms", "consumer.heartbeat.interval.ms")
    )
    assignors, members_max = config.names("group.consumer.assignors"), config.number("group.consumer.max.size")
    rules = ConsumerRules(session_ms, heartbeat_ms, assignors, members_max, call.viewer.sees_topic)
    new_id = format_uuid(Uuid(uuid.uuid4().bytes))
    joiner = Joiner(call.header.client_id or "", f"/{call.client.host}", call.version, new_id)
    try:
        call.check_failure()
        call.authorize(GROUP, group_id)
        for name in request.subscribed_topic_names or ():
            call.authorize(TOPIC, name)
        _check(request, call.version, rules)
        found = call.group(group_id)
        if found is None or not isinstance(found.group, ConsumerGroup):
            if found is not None and found.group.members:
                raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND, call.shared.leave_out(MIXED_GROUPS))
            if request.member_epoch != JOIN:
                raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND, f"Consumer group {group_id[:255]} not found.")
        if request.member_epoch == JOIN:
            check_room(call, ErrorCode.GROUP_MAX_SIZE_REACHED)
        if request.member_epoch <= JOIN:
            call.check_group_writable(group_id)
        with coordinators.changing(group_id) as stored:
            group = stored.group if isinstance(stored.group, ConsumerGroup) else ConsumerGroup(coordinators.topics)
            response = group.heartbeat(trio.current_time(), request, joiner, rules)
            stored.group = group
    except RequestError as exc:
        return wire.ConsumerGroupHeartbeatResponse(0, exc.code, exc.message)
    call.shared.on_deadline_change()
    return response


def _check(request: wire.ConsumerGroupHeartbeatRequest, version: int, rules: ConsumerRules) -> None:
    """Raise RequestError for a request that is wrong whatever state the group is in."""
    epoch, is_joining = request.member_epoch, request.member_epoch == JOIN
    needs_id = version >= OWN_ID_SINCE or epoch > JOIN or epoch == LEAVE
    texts = {"GroupId": request.group_id, "InstanceId": request.instance_id, "RackId": request.rack_id}
    has_subscription = request.subscribed_topic_names is not None or request.subscribed_topic_regex is not None
    for is_wrong, why in (
        (needs_id and not request.member_id.strip(), "MemberId can't be empty."),
        *((text is not None and not text.strip(), f"{name} can't be empty.") for name, text in texts.items()),
        (is_joining and request.rebalance_timeout_ms == -1, "RebalanceTimeoutMs must be provided in first request."),
        (is_joining and request.topic_partitions != (), "TopicPartitions must be empty when (re-)joining."),
        (is_joining and not has_subscription, "A member that joins needs SubscribedTopicNames or a regex."),
        (epoch == PAUSE and request.instance_id is None, "InstanceId can't be null."),
        (epoch < PAUSE, "MemberEpoch is invalid."),
    ):
        if is_wrong:
            raise RequestError(ErrorCode.INVALID_REQUEST, why)
    if request.server_assignor is not None and request.server_assignor not in rules.assignors:
        why = f"ServerAssignor {request.server_assignor[:100]} is not supported. Supported assignors: "
        raise RequestError(ErrorCode.UNSUPPORTED_ASSIGNOR, f"{why}{', '.join(rules.assignors)}.")


def _authorize_topics(group: ConsumerGroup, call: Call) -> None:
    """Raise RequestError if a member has, or is to get, a partition of a topic that the client may not describe."""
    assignments = (*(one.assigned for one in group.members.values()), *group.target.values())
    for topic_id in {topic_id for keys in assignments for topic_id, _ in keys}:
        if (name := call.image.topic_names.get(topic_id)) is not None and (code := call.denial(TOPIC, name)):
            raise RequestError(code, "The group reads a topic that the client is not authorized to describe.")


def consumer_group_describe(
    request: wire.ConsumerGroupDescribeRequest, call: Call
) -> wire.ConsumerGroupDescribeResponse:
    """A classic group is not found. Clients then try DescribeGroups."""

    def assignment(keys: Iterable[PartitionKey]) -> wire.NamedAssignment:
        named = ((key, call.image.topic_names.get(key), numbers) for key, numbers in by_topic(keys).items())
        return wire.NamedAssignment(
            tuple(wire.NamedTopicPartitions(key, name, numbers) for key, name, numbers in named if name is not None)
        )

    def describe(group_id: str) -> wire.DescribedConsumerGroup:
        try:
            call.authorize(GROUP, group_id)
            if not group_id:
                raise RequestError(ErrorCode.INVALID_GROUP_ID)
            stored = call.group(group_id)
            if stored is None or not isinstance(group := stored.group, ConsumerGroup):
                why = "not found" if stored is None else "is not a consumer group"
                raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND, f"Group {group_id[:255]} {why}.")
            _authorize_topics(group, call)
        except RequestError as exc:
            return wire.DescribedConsumerGroup(exc.code, exc.message, group_id)
        members = tuple(
            wire.DescribedConsumer(
                one.id, one.instance_id, one.rack_id, one.epoch, one.joiner.client_id, one.joiner.host,
                tuple(sorted(one.names)), one.pattern.text if one.pattern else "",
                assignment(one.assigned), assignment(group.target.get(one.id, ())), CONSUMER_MEMBER,
            )
            for one in group.members.values()
        )  # fmt: skip
        is_asked = request.include_authorized_operations
        operations = authorized_operations(call.viewer, GROUP, group_id) if is_asked else NOT_ASKED
        return wire.DescribedConsumerGroup(
            0, None, group_id, group.state_name, group.epoch, group.target_epoch, group.assignor, members, operations
        )

    return wire.ConsumerGroupDescribeResponse(groups=tuple(map(describe, dict.fromkeys(request.group_ids))))


def share_group_heartbeat(_request: wire.ShareGroupHeartbeatRequest, call: Call) -> wire.ShareGroupHeartbeatResponse:
    """Refuses every member, with the error of a Kafka cluster that has share groups turned off."""
    if call.failure is not None:
        return wire.ShareGroupHeartbeatResponse(error_code=call.failure)
    why = call.shared.leave_out(SHARE_GROUPS)
    return wire.ShareGroupHeartbeatResponse(error_code=ErrorCode.UNSUPPORTED_VERSION, error_message=why)
