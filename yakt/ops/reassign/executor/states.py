"""How far an entry of a plan is, judged by one observation of the cluster."""

from collections.abc import Mapping
from enum import Enum
from typing import NamedTuple

import msgspec

from yakt.metadata.answers import Row
from yakt.ops.brokers.admin import Metadata, PartitionName, PartitionState, Reassignment
from yakt.ops.reassign.model import Entry, Plan, Replicas, name_of, new_brokers


class Observation(NamedTuple):
    """The reassignments come from the controller, and are read first. The metadata is a broker's copy, and may lag."""

    reassignments: Mapping[PartitionName, Reassignment]
    metadata: Metadata

    def partition(self, entry: Entry) -> PartitionState:
        """The partition of an entry that is not skipped."""
        return self.metadata.topics[entry.topic].partitions[entry.partition]


class State(Enum):
    """The states of an entry that can still be carried out, or has been."""

    WAITING = "waiting"
    MOVING = "moving"
    SETTLING = "settling"
    """The controller lists no reassignment, but the metadata looks as if one were running. Probably it lags."""
    DONE = "done"


class Skipped(NamedTuple):
    """The entry no longer fits the cluster, and is left alone."""

    reason: str


def copying_brokers(entry: Entry, seen: Observation) -> Replicas:
    """The new brokers that are not in sync yet."""
    return tuple(broker for broker in new_brokers(entry) if broker not in seen.partition(entry).isr)


def lagging_brokers(entry: Entry, seen: Observation) -> Replicas:
    """The brokers that keep their replica, but are not in sync."""
    staying = (broker for broker in entry.replicas if broker in (entry.was or ()))
    return tuple(broker for broker in staying if broker not in seen.partition(entry).isr)


def row_about(kind: str, entry: Entry, reason: str) -> Row:
    """A line of output about one entry."""
    return Row(kind, {"topic": entry.topic, "partition": entry.partition, "reason": reason})


def state_of(entry: Entry, seen: Observation, *, is_settled: bool = False) -> State | Skipped:
    """The state of an entry whose topic was asked for. `is_settled` says that the metadata has had time to catch up."""
    topic = seen.metadata.topics.get(entry.topic)
    if topic is None:
        return Skipped("the topic does not exist")
    if entry.topic_id is not None and topic.id not in (None, entry.topic_id):
        return Skipped("the topic has another id: it was deleted and created again")
    partition = topic.partitions.get(entry.partition)
    if partition is None or entry.was is None:
        return Skipped("the topic has no such partition")
    running = seen.reassignments.get(name_of(entry))
    if running is not None:
        if set(running.target) == set(entry.replicas):
            return State.MOVING
        return Skipped(f"somebody else is moving it to {list(running.target)}")
    now, was = set(partition.replicas), set(entry.was)
    is_union = now != was and now == was.union(entry.replicas)
    if partition.replicas == entry.replicas:
        # A move that only adds replicas shows its target from the start, and still does just after a cancellation.
        is_doubtful = is_union and not is_settled and not now - was <= set(partition.isr)
        return State.SETTLING if is_doubtful else State.DONE
    if now == was:
        return State.WAITING
    if is_union and not is_settled:
        return State.SETTLING
    return Skipped(f"somebody else has changed its replicas from {list(entry.was)} to {list(partition.replicas)}")


def obstacle_to_copying(entry: Entry, seen: Observation) -> str | None:
    """Why the new brokers of an entry cannot copy the partition now."""
    if seen.partition(entry).leader not in seen.metadata.brokers:
        return "the partition has no leader"
    dead = next((broker for broker in new_brokers(entry) if broker not in seen.metadata.brokers), None)
    return None if dead is None else f"broker {dead} is not alive"


def obstacle_to_starting(entry: Entry, seen: Observation) -> str | None:
    """Why a waiting entry must not be started now.

    A replica that stays may be out of sync: each replica that leaves is replaced by one that is in sync, so the ISR
    does not shrink. That does not hold if the replication factor is lowered.
    """
    if (obstacle := obstacle_to_copying(entry, seen)) is not None:
        return obstacle
    if len(entry.replicas) < len(entry.was or ()) and (behind := lagging_brokers(entry, seen)):
        return f"the replica on broker {behind[0]} stays, but is not in sync"
    return None


def completed(plan: Plan, seen: Observation) -> Plan:
    """The plan with the cluster id, and with `was` and `topic_id` in each entry whose partition exists.

    Kafka's own files have none of these. They let a later run tell our changes from those of somebody else.
    """

    def complete(entry: Entry) -> Entry:
        topic = seen.metadata.topics.get(entry.topic)
        if topic is None or entry.partition not in topic.partitions or (entry.was and entry.topic_id):
            return entry
        was = topic.partitions[entry.partition].replicas
        if (running := seen.reassignments.get(name_of(entry))) is not None:
            was = tuple(broker for broker in running.replicas if broker not in running.adding)
        return msgspec.structs.replace(entry, was=entry.was or was, topic_id=entry.topic_id or topic.id)

    entries = [complete(entry) for entry in plan.entries]
    return plan._replace(entries=entries, cluster_id=plan.cluster_id or seen.metadata.cluster_id)
