"""OffsetCommit, OffsetFetch and OffsetDelete: the offsets that groups have committed."""

from collections import defaultdict

import trio

from yakt.ids import ZERO_UUID, Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.call import Call
from yakt.lab.broker.coordinator import Committed, StoredGroup
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.handlers.groups import check_room
from yakt.lab.broker.messages import offsets as wire
from yakt.metadata.rows import PartitionKey

METADATA_SIZE_MAX = 4096
"""Kafka's offset.metadata.max.bytes."""
NOT_FOUND_SINCE = 9
"""The first version of OffsetCommit that knows GROUP_ID_NOT_FOUND."""
GROUP_ERROR_SINCE, MANY_GROUPS_SINCE, TOPIC_IDS_SINCE = 2, 8, 10
"""Versions of OffsetFetch."""


def _key(name: str, topic_id: Uuid, number: int, call: Call) -> PartitionKey:
    """The key of a partition that exists. Raises RequestError."""
    topic = call.topic(name, topic_id)
    if not 0 <= number < topic.partitions:
        raise RequestError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    return topic.id, number


def offset_commit(request: wire.OffsetCommitRequest, call: Call) -> wire.OffsetCommitResponse:
    """A client that is no member, such as a tool, creates the group if need be."""
    generation = request.generation_id_or_member_epoch

    def commit(
        stored: StoredGroup, topic: wire.OffsetCommitRequestTopic, one: wire.OffsetCommitRequestPartition
    ) -> int:
        metadata = one.committed_metadata or ""
        if len(metadata) > METADATA_SIZE_MAX:
            return ErrorCode.OFFSET_METADATA_TOO_LARGE
        try:
            key = _key(topic.name, topic.topic_id, one.partition_index, call)
        except RequestError as exc:
            return exc.code
        stored.commit(key, Committed(one.committed_offset, one.committed_leader_epoch, metadata))
        return ErrorCode.NONE

    try:
        if call.group(request.group_id) is None and generation >= 0:
            is_known = call.version >= NOT_FOUND_SINCE
            raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND if is_known else ErrorCode.ILLEGAL_GENERATION)
        check_room(call, ErrorCode.INVALID_COMMIT_OFFSET_SIZE)
        with call.shared.coordinators.changing(request.group_id) as stored:
            stored.group.check_commit(trio.current_time(), request.member_id, request.group_instance_id, generation)
            codes = iter([commit(stored, topic, one) for topic in request.topics for one in topic.partitions])
    except RequestError as exc:
        codes = iter([exc.code for topic in request.topics for _ in topic.partitions])
    return wire.OffsetCommitResponse(
        topics=tuple(
            wire.OffsetCommitResponseTopic(
                topic.name,
                topic.topic_id,
                tuple(wire.OffsetCommitResponsePartition(one.partition_index, next(codes)) for one in topic.partitions),
            )
            for topic in request.topics
        )
    )


def offset_fetch(request: wire.OffsetFetchRequest, call: Call) -> wire.OffsetFetchResponse:
    """The offsets of the partitions that are named, else all. A partition without one has -1."""
    if call.version >= MANY_GROUPS_SINCE:
        once = {group.group_id: group for group in request.groups}
        return wire.OffsetFetchResponse(groups=tuple(_fetch(group, call) for group in once.values()))
    found = _fetch(wire.OffsetFetchRequestGroup(request.group_id, topics=request.topics), call)
    return wire.OffsetFetchResponse(topics=found.topics, error_code=found.error_code)


def _fetch(asked: wire.OffsetFetchRequestGroup, call: Call) -> wire.OffsetFetchResponseGroup:
    refusal = ErrorCode.NONE
    try:
        stored = call.group(asked.group_id)
    except RequestError as exc:
        if call.version >= GROUP_ERROR_SINCE:
            return wire.OffsetFetchResponseGroup(asked.group_id, error_code=exc.code)
        stored, refusal = None, exc.code
    offsets = {} if stored is None else stored.offsets

    def fetch(topic: wire.OffsetFetchRequestTopic) -> wire.OffsetFetchResponseTopic:
        row = call.image.topics.get(topic.name) or call.image.topic_by_id(topic.topic_id)
        code = refusal or (ErrorCode.UNKNOWN_TOPIC_ID if row is None and not topic.name else ErrorCode.NONE)
        topic_id = ZERO_UUID if row is None else row.id
        partitions = tuple(
            wire.OffsetFetchResponsePartition(number, *offsets.get((topic_id, number), Committed()), code)
            for number in topic.partition_indexes
        )
        return wire.OffsetFetchResponseTopic(topic.name, topic.topic_id, partitions)

    topics = asked.topics
    if topics is None:
        numbers = defaultdict(list)
        for topic_id, number in sorted(offsets):
            numbers[topic_id].append(number)
        topics = tuple(
            wire.OffsetFetchRequestTopic(
                "" if call.version >= TOPIC_IDS_SINCE else call.topic("", topic_id).name, topic_id, tuple(partitions)
            )
            for topic_id, partitions in numbers.items()
        )
    return wire.OffsetFetchResponseGroup(asked.group_id, tuple(map(fetch, topics)))


def offset_delete(request: wire.OffsetDeleteRequest, call: Call) -> wire.OffsetDeleteResponse:
    """Removes offsets, except those of topics that the group reads."""

    def delete(stored: StoredGroup, topic: wire.OffsetDeleteRequestTopic) -> wire.OffsetDeleteResponseTopic:
        is_subscribed = stored.group.is_subscribed(topic.name)
        results = []
        for one in topic.partitions:
            try:
                key = _key(topic.name, ZERO_UUID, one.partition_index, call)
                if is_subscribed:
                    raise RequestError(ErrorCode.GROUP_SUBSCRIBED_TO_TOPIC)
                stored.forget(key)
                results.append(wire.OffsetDeleteResponsePartition(one.partition_index))
            except RequestError as exc:
                results.append(wire.OffsetDeleteResponsePartition(one.partition_index, exc.code))
        return wire.OffsetDeleteResponseTopic(topic.name, tuple(results))

    try:
        found = call.group(request.group_id)
        if found is None:
            raise RequestError(ErrorCode.GROUP_ID_NOT_FOUND)
        if found.group.members and found.group.protocol_type != "consumer":
            raise RequestError(ErrorCode.NON_EMPTY_GROUP)
    except RequestError as exc:
        return wire.OffsetDeleteResponse(exc.code)
    with call.shared.coordinators.changing(request.group_id) as stored:
        return wire.OffsetDeleteResponse(topics=tuple(delete(stored, topic) for topic in request.topics))
