"""Fetch, ListOffsets, OffsetForLeaderEpoch and DescribeLogDirs: the requests that read logs."""

from collections import defaultdict

import msgspec

from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import fetch as wire
from yakt.lab.broker.call import Call, wait_for
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.log import UNKNOWN_EPOCH
from yakt.lab.broker.messages import logs
from yakt.lab.broker.partition import Partition

RESPONSE_SIZE_MAX = 55 * 1024 * 1024
"""Kafka's fetch.max.bytes."""
LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL = -1, -2, -3, -4
"""Timestamps that have a meaning of their own in ListOffsets. Lower ones ask about tiered storage."""
LEADER_HINT_SINCE = 16
"""Earlier versions of Fetch have a field for the leader, but none for its address."""
OFFSET_NOT_AVAILABLE_SINCE = 5
"""A version of ListOffsets."""


async def fetch(request: wire.FetchRequest, call: Call) -> wire.FetchResponse:
    """Waits for `min_bytes`, unless a partition has an error. No fetch session (KIP-227) is ever created."""
    if request.session_epoch > 0:
        return wire.FetchResponse(error_code=ErrorCode.FETCH_SESSION_ID_NOT_FOUND)
    reading = _Reading(request, call)
    if not reading.is_enough:

        def read_again() -> bool:
            nonlocal reading
            reading = _Reading(request, call)
            return reading.is_enough

        await wait_for(reading.partitions, read_again, request.max_wait_ms)
    leaders = {one.current_leader.leader_id for topic in reading.topics for one in topic.partitions}
    endpoints = tuple(wire.FetchNodeEndpoint(*one) for one in call.endpoints(leaders))
    return wire.FetchResponse(responses=reading.topics, node_endpoints=endpoints)


class _Reading:
    """What a Fetch would return now: whole batches, and the first one whatever the limits are (KIP-74)."""

    def __init__(self, request: wire.FetchRequest, call: Call) -> None:
        self._call = call
        self._size_max = min(request.max_bytes, RESPONSE_SIZE_MAX)
        self._size = 0
        self._is_urgent = False
        self.partitions: list[Partition] = []
        self.topics = tuple(
            wire.FetchTopicResult(one.topic, one.topic_id, tuple(self._read(one, asked) for asked in one.partitions))
            for one in request.topics
        )
        self.is_enough = self._is_urgent or self._size >= request.min_bytes or not self.partitions

    def _read(self, topic: wire.FetchTopic, asked: wire.FetchPartition) -> wire.FetchPartitionResult:
        number, offset = asked.partition, asked.fetch_offset
        try:
            partition = self._call.partition(
                topic.topic, number, topic_id=topic.topic_id, leader_epoch=asked.current_leader_epoch
            )
            log = partition.log
            result = wire.FetchPartitionResult(
                number, ErrorCode.NONE, log.high_watermark, log.high_watermark, log.start_offset, records=b""
            )
            if asked.last_fetched_epoch >= 0 and offset >= log.start_offset:
                epoch, end_offset = log.end_of_epoch(asked.last_fetched_epoch)
                if (epoch, end_offset) == UNKNOWN_EPOCH:
                    raise RequestError(ErrorCode.OFFSET_OUT_OF_RANGE)
                if epoch < asked.last_fetched_epoch or end_offset < offset:
                    self._is_urgent = True
                    return msgspec.structs.replace(result, diverging_epoch=wire.FetchDivergingEpoch(epoch, end_offset))
            if not log.start_offset <= offset <= log.end_offset:
                raise RequestError(ErrorCode.OFFSET_OUT_OF_RANGE)
        except RequestError as exc:
            self._is_urgent = True
            leader = wire.FetchLeader()
            if self._call.version >= LEADER_HINT_SINCE:
                leader = wire.FetchLeader(*self._call.leader_hint(exc.code, topic.topic, topic.topic_id, number))
            return wire.FetchPartitionResult(number, exc.code, -1, current_leader=leader, records=b"")
        self.partitions.append(partition)
        size_max = min(self._size_max, self._size + asked.partition_max_bytes)
        records = []
        for batch in log.committed(offset):
            if self._size and self._size + len(batch.data) > size_max:
                self._is_urgent = True  # waiting would not make the response larger
                break
            records.append(batch.data)
            self._size += len(batch.data)
        return msgspec.structs.replace(result, records=b"".join(records)) if records else result


def list_offsets(request: logs.ListOffsetsRequest, call: Call) -> logs.ListOffsetsResponse:
    """The offset of the start of a log, of its high watermark, or of the first record from some time on."""

    def find(name: str, asked: logs.ListOffsetsPartition) -> logs.ListOffsetsPartitionResponse:
        number = asked.partition_index
        try:
            partition = call.partition(name, number, leader_epoch=asked.current_leader_epoch)
        except RequestError as exc:
            return logs.ListOffsetsPartitionResponse(number, exc.code)
        log, found = partition.log, None
        if asked.timestamp == LATEST:
            if log.high_watermark < partition.epoch_start_offset:  # the last leader may have named a higher one
                is_known = call.version >= OFFSET_NOT_AVAILABLE_SINCE  # KIP-207
                code = ErrorCode.OFFSET_NOT_AVAILABLE if is_known else ErrorCode.LEADER_NOT_AVAILABLE
                return logs.ListOffsetsPartitionResponse(number, code)
            found = log.high_watermark, -1
        elif asked.timestamp in (EARLIEST, EARLIEST_LOCAL):
            found = log.start_offset, -1
        elif asked.timestamp == MAX_TIMESTAMP:
            found = log.find_time(max((batch.max_timestamp for batch in log.committed(log.start_offset)), default=0))
        elif asked.timestamp >= 0:
            found = log.find_time(asked.timestamp)
        if found is None:
            return logs.ListOffsetsPartitionResponse(number)
        offset, timestamp = found
        epoch = partition.row.leader_epoch if asked.timestamp == LATEST else log.epoch_at(offset)
        return logs.ListOffsetsPartitionResponse(number, ErrorCode.NONE, timestamp, offset, epoch)

    return logs.ListOffsetsResponse(
        topics=tuple(
            logs.ListOffsetsTopicResponse(topic.name, tuple(find(topic.name, one) for one in topic.partitions))
            for topic in request.topics
        )
    )


def offset_for_leader_epoch(request: logs.OffsetForLeaderEpochRequest, call: Call) -> logs.OffsetForLeaderEpochResponse:
    """Where an epoch ends in the leader's log. A consumer that has read further has read records that were lost."""

    def find(name: str, asked: logs.OffsetForLeaderPartition) -> logs.EpochEndOffset:
        try:
            log = call.partition(name, asked.partition, leader_epoch=asked.current_leader_epoch).log
        except RequestError as exc:
            return logs.EpochEndOffset(exc.code, asked.partition)
        return logs.EpochEndOffset(ErrorCode.NONE, asked.partition, *log.end_of_epoch(asked.leader_epoch))

    return logs.OffsetForLeaderEpochResponse(
        topics=tuple(
            logs.OffsetForLeaderTopicResult(topic.topic, tuple(find(topic.topic, one) for one in topic.partitions))
            for topic in request.topics
        )
    )


def describe_log_dirs(request: logs.DescribeLogDirsRequest, call: Call) -> logs.DescribeLogDirsResponse:
    """Each broker has one directory, whose size is the memory for records."""
    replicas = call.shared.replicas
    wanted = {(topic.topic, number) for topic in request.topics or () for number in topic.partitions}
    topics = defaultdict(list)
    for row in call.image.partitions.of_broker(call.broker_id):
        if request.topics is None or (row.topic, row.partition) in wanted:
            size = replicas.partitions[row.key].logs[call.broker_id].size
            topics[row.topic].append(logs.DescribeLogDirsPartition(row.partition, size))
    directory = logs.DescribeLogDirsResult(
        log_dir=log_directory(call.broker_id),
        topics=tuple(logs.DescribeLogDirsTopic(name, tuple(partitions)) for name, partitions in topics.items()),
        total_bytes=replicas.memory.limit,
        usable_bytes=replicas.memory.limit - replicas.memory.used,
    )
    return logs.DescribeLogDirsResponse(results=(directory,))


def log_directory(broker_id: int) -> str:
    """The name under which tools show the memory of a broker."""
    return f"/simulated/broker{broker_id}"
