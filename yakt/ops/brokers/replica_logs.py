"""Asks the replicas of an offline partition what their logs hold. No record is transferred, and nothing is changed.

With the debugging replica id, every live replica answers ListOffsets, which needs the permission Describe on the topic.
That gives the start and the end of the log, and the leader epoch of the record with the highest timestamp. Clients
choose timestamps, so that record need not be the last one, and its epoch is only a lower bound.

The exact epoch comes from Fetch, which needs the permission Read. A Fetch beyond the end of the log that names an epoch
looks like that of a diverged follower, so the replica responds with the offset at which that epoch ends in its log
(KIP-595). OffsetForLeaderEpoch would say the same, but only leaders answer it.
"""

from collections.abc import Mapping

import trio
from msgspec.structs import replace

from yakt.kafka.client import KafkaError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import fetch, list_offsets
from yakt.metadata.entities import TopicPartition
from yakt.metadata.printable import printable
from yakt.metadata.records import NO_LEADER
from yakt.net.address import Address
from yakt.ops.brokers.broker_links import FETCH, LIST_OFFSETS, BrokerLinks
from yakt.ops.brokers.description import Description
from yakt.ops.brokers.liveness import ask_briefly, ask_each, check_error
from yakt.queries.replica_logs import ReplicaLog, ReplicaLogs

EPOCHS_MAX = 32
"""How many epochs of a log are looked up to find where it diverges from another. Each takes one request."""
EPOCHS_S = 20.0
"""How long all requests for the epochs of one log may take together."""


async def ask_replicas(links: BrokerLinks, description: Description, partition: TopicPartition) -> ReplicaLogs:
    """The logs of the replicas on unfenced brokers. Nobody is asked unless the partition is offline."""
    known: dict[int, ReplicaLog] = {}
    failures: dict[int, str] = {}

    async def ask(broker_id: int, address: Address) -> None:
        try:
            known[broker_id] = await _Replica(links, address, partition).describe()
        except KafkaError as exc:
            failures[broker_id] = printable(str(exc))

    await ask_each(_addresses(description, partition), ask)
    return ReplicaLogs(known, failures)


def _addresses(description: Description, partition: TopicPartition) -> Mapping[int, Address]:
    partitions = (one for topic in description.topics if topic.name == partition.topic for one in topic.partitions)
    found = next((one for one in partitions if one.partition_index == partition.partition), None)
    if found is None or found.leader_id != NO_LEADER:
        return {}
    brokers = map(description.brokers.get, found.replica_nodes)
    return {one.broker_id: Address(one.host, one.port) for one in brokers if one is not None and not one.is_fenced}


class _Replica:
    """The requests to one replica. The methods raise KafkaError."""

    def __init__(self, links: BrokerLinks, address: Address, partition: TopicPartition) -> None:
        self._links = links
        self._address = address
        self._partition = partition

    async def describe(self) -> ReplicaLog:
        start = await self._list_offset(list_offsets.EARLIEST)
        end = await self._list_offset(list_offsets.LATEST)  # Its epoch is the partition's present one, not a record's.
        if not 0 <= start.offset <= end.offset:
            raise KafkaError(f"{self._address} reports a log from offset {start.offset} to {end.offset}")
        first_epoch = start.leader_epoch if end.offset else -1
        log = ReplicaLog(start_offset=start.offset, end_offset=end.offset, epoch=first_epoch)
        if log.is_empty:
            return log
        newest = await self._list_offset(list_offsets.MAX_TIMESTAMP)
        log = replace(log, epoch=max(first_epoch, newest.leader_epoch), newest_ms=newest.timestamp)
        try:
            epoch_ends = await self._epoch_ends(log, end.leader_epoch)
        except KafkaError as exc:
            if newest.offset != log.end_offset - 1:
                return replace(log, epoch_doubt=printable(str(exc)))
            epoch_ends = {log.epoch: log.end_offset}
        return replace(log, epoch=max(epoch_ends), epoch_ends=epoch_ends)

    async def _list_offset(self, timestamp: int) -> list_offsets.ListOffsetsPartitionResponse:
        asked = list_offsets.ListOffsetsPartition(self._partition.partition, timestamp=timestamp)
        topic = list_offsets.ListOffsetsTopic(self._partition.topic, (asked,))
        request = list_offsets.ListOffsetsRequest(list_offsets.DEBUGGING_REPLICA_ID, topics=(topic,))
        response: list_offsets.ListOffsetsResponse = await ask_briefly(
            self._links, self._address, LIST_OFFSETS, request
        )
        if not response.topics or not response.topics[0].partitions:
            raise KafkaError(f"{self._address} has left the partition out of its response")
        result = response.topics[0].partitions[0]
        check_error(LIST_OFFSETS, result.error_code)
        return result

    async def _epoch_ends(self, log: ReplicaLog, present_epoch: int) -> dict[int, int]:
        """The end offsets of the epoch of the last record, and of some epochs before it."""
        with trio.move_on_after(EPOCHS_S):
            epoch = await self._last_epoch(log, present_epoch)
            ends = {epoch: log.end_offset}
            while epoch > 0 and len(ends) < EPOCHS_MAX:
                earlier = await self._end_of_epoch(epoch - 1)
                if earlier is None or earlier.end_offset <= log.start_offset:
                    break
                epoch = earlier.epoch
                ends[epoch] = earlier.end_offset
            return ends
        raise KafkaError(f"{self._address} has not reported its epochs within {EPOCHS_S:g} s")

    async def _last_epoch(self, log: ReplicaLog, present_epoch: int) -> int:
        """Bisect for the first epoch that ends where the log ends. A later one is a leadership without records."""
        low = max(log.epoch, 0)
        high = max(present_epoch, low)
        while low < high:
            middle = (low + high) // 2
            found = await self._end_of_epoch(middle)
            if found is None or found.end_offset >= log.end_offset:
                high = middle
            else:
                low = middle + 1
        if await self._end_of_epoch(low) != fetch.FetchDivergingEpoch(low, log.end_offset):
            raise KafkaError(f"the epochs that {self._address} reports do not match its log")
        return low

    async def _end_of_epoch(self, epoch: int) -> fetch.FetchDivergingEpoch | None:
        """The log's latest epoch up to this one, and its end. None if `epoch` is later than all epochs of the log."""
        beyond_any_end = 2**63 - 1
        asked = fetch.FetchPartition(self._partition.partition, fetch_offset=beyond_any_end, last_fetched_epoch=epoch)
        topic = fetch.FetchTopic(self._partition.topic, partitions=(asked,))
        request = fetch.FetchRequest(replica_id=list_offsets.DEBUGGING_REPLICA_ID, topics=(topic,))
        response: fetch.FetchResponse = await ask_briefly(self._links, self._address, FETCH, request)
        check_error(FETCH, response.error_code)
        if not response.responses or not response.responses[0].partitions:  # as when a quota throttles the client
            raise KafkaError(f"{self._address} has left the partition out of its response")
        result = response.responses[0].partitions[0]
        if result.error_code == ErrorCode.OFFSET_OUT_OF_RANGE:
            return None
        if result.error_code == ErrorCode.TOPIC_AUTHORIZATION_FAILED:
            raise KafkaError("the user in --command-config lacks the permission Read on the topic")
        check_error(FETCH, result.error_code)
        return result.diverging_epoch
