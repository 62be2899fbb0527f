"""Asks a restarted broker what metadata cannot show: whether it has kept its records, and whether they get committed.

A broker that returns with an empty disk is elected again where it had the only replica. The metadata then
looks healthy, so the roll asks the broker itself. Sizes would not do, because retention and compaction shrink them.

A log has lost records if it ends earlier than before. Producers may already have refilled it beyond that offset, but
then its first record has a leader epoch that did not exist before the restart.
"""

from collections.abc import Iterable, Mapping
from typing import NamedTuple, TypeAlias

import trio

from yakt.ids import format_uuid
from yakt.kafka.messages import list_offsets as wire
from yakt.ops.brokers.admin import CONSUMER_ID, list_offsets_requests
from yakt.ops.brokers.broker_links import LIST_OFFSETS, BrokerLinks
from yakt.ops.brokers.description import Description
from yakt.ops.brokers.liveness import check_error
from yakt.ops.brokers.model import PartitionName

POLL_S = 0.5


class Position(NamedTuple):
    """An offset in a log, and the leader epoch there, which is -1 if the broker does not know it."""

    offset: int
    epoch: int


LogEnds: TypeAlias = Mapping[str, Mapping[int, Position]]
"""By topic id and partition number. A topic that is deleted and created again has another id."""


async def read_log_ends(links: BrokerLinks, description: Description, broker_id: int) -> LogEnds:
    """The ends of the logs that only this broker has, unless they never had a record. Raises KafkaError."""
    topic_ids = _single_replicas(description, broker_id)
    found: dict[str, dict[int, Position]] = {}
    for name, end in (await _positions(links, broker_id, topic_ids, wire.LATEST)).items():
        if end.offset > 0:
            found.setdefault(topic_ids[name], {})[name[1]] = end
    return found


async def find_losses(
    links: BrokerLinks, description: Description, broker_id: int, before: LogEnds
) -> list[PartitionName]:
    """The partitions that have lost records since `read_log_ends` returned `before`. Raises KafkaError."""
    topic_ids = _single_replicas(description, broker_id)
    old_ends = {name: end for name, one in topic_ids.items() if (end := before.get(one, {}).get(name[1]))}
    ends = await _positions(links, broker_id, old_ends, wire.LATEST)
    starts = await _positions(links, broker_id, old_ends, wire.EARLIEST)
    shorter = {name for name, end in ends.items() if end.offset < old_ends[name].offset}
    refilled = {
        name
        for name, start in starts.items()
        if start.offset < old_ends[name].offset and start.epoch > old_ends[name].epoch >= 0
    }
    return sorted(shorter | refilled)


async def find_uncommitted(
    links: BrokerLinks, leader: int, names: Iterable[PartitionName], limit_s: float
) -> list[PartitionName]:
    """The partitions whose high watermark does not reach their present log end in time. Raises KafkaError."""
    ends = await _positions(links, leader, names, wire.LATEST)
    deadline = trio.current_time() + limit_s
    while True:
        committed = await _positions(links, leader, ends, wire.LATEST, CONSUMER_ID)
        ends = {name: ends[name] for name, mark in committed.items() if mark.offset < ends[name].offset}
        if not ends or trio.current_time() >= deadline:
            return sorted(ends)
        await trio.sleep(POLL_S)


def _single_replicas(description: Description, broker_id: int) -> dict[PartitionName, str]:
    """The online partitions whose only replica is on this broker, with the ids of their topics."""
    return {
        (topic.name or "", one.partition_index): format_uuid(topic.topic_id)
        for topic in description.topics
        for one in topic.partitions
        if one.leader_id == broker_id and len(one.replica_nodes) == 1
    }


async def _positions(
    links: BrokerLinks,
    broker_id: int,
    names: Iterable[PartitionName],
    timestamp: int,
    replica_id: int = wire.DEBUGGING_REPLICA_ID,
) -> dict[PartitionName, Position]:
    found = {}
    for request in list_offsets_requests(names, timestamp, replica_id):
        response: wire.ListOffsetsResponse = await links.ask_broker(broker_id, LIST_OFFSETS, request)
        for topic in response.topics:
            for one in topic.partitions:
                check_error(LIST_OFFSETS, one.error_code)
                found[topic.name, one.partition_index] = Position(one.offset, one.leader_epoch)
    return found
