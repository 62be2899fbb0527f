"""Asks the controller for the ISRs that leaders want, with AlterPartition."""

from collections import defaultdict
from collections.abc import Callable, Sequence

import trio

from yakt.kafka.apis import ALTER_PARTITION
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import brokers as wire
from yakt.lab.broker.controller import Controller
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.replicas import Replicas

PARTITIONS_MAX = 2000
"""Of one request."""
REQUESTS_MAX = 16
"""At one time. The controller commits them together."""
RETRY_S = 0.1


async def request_isr_changes(controller: Controller, replicas: Replicas, epoch_of: Callable[[int], int]) -> None:
    """One round, with a request for each leader. What is refused stays in `replicas.isr_changes` for the next one.

    `epoch_of` returns the epoch of a broker, or -1 for one that does not run.
    """
    changes = replicas.isr_changes
    by_leader = defaultdict(list)
    for partition in changes:
        by_leader[partition.row.leader].append(partition)
    answered: list[Partition] = []

    async def request_in_turn() -> None:
        while by_leader:
            leader, partitions = by_leader.popitem()
            wanted = [(one, changes[one]) for one in partitions if one in changes and one.row.leader == leader]
            if wanted := wanted[:PARTITIONS_MAX]:
                for partition, isr in wanted:
                    partition.begin_isr_change(isr)
                response = await controller.ask(ALTER_PARTITION, _request(leader, wanted, epoch_of))
                if response.error_code != ErrorCode.REQUEST_TIMED_OUT:  # which leaves the outcome unknown
                    answered.extend(partition for partition, _ in wanted)

    async with trio.open_nursery() as nursery:
        for _ in range(min(len(by_leader), REQUESTS_MAX)):
            nursery.start_soon(request_in_turn)
    await controller.catch_up()
    for partition in answered:
        partition.end_isr_change()
    if not answered or any(partition in changes for partition in answered):
        await trio.sleep(RETRY_S)


def _request(
    leader: int, wanted: Sequence[tuple[Partition, tuple[int, ...]]], epoch_of: Callable[[int], int]
) -> wire.AlterPartitionRequest:
    topics = defaultdict(list)
    for partition, isr in wanted:
        row = partition.row
        members = tuple(wire.AlterPartitionBrokerState(one, epoch_of(one)) for one in isr)
        topics[row.topic_id].append(
            wire.AlterPartitionPartition(
                row.partition, row.leader_epoch, new_isr_with_epochs=members, partition_epoch=row.partition_epoch
            )
        )
    asked = tuple(wire.AlterPartitionTopic(topic_id, tuple(partitions)) for topic_id, partitions in topics.items())
    return wire.AlterPartitionRequest(leader, epoch_of(leader), asked)
