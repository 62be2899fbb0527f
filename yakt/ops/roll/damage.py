"""Finds what restarts have done to partitions, and says why replicas are out of sync. Pure.

A broker that has rejoined its ISRs has only shown that it can fetch from others. Two kinds of damage remain possible:

- **Nobody can fetch from it**, for example because its new certificate has the wrong host name. Once it leads, it drops
  all followers from its ISRs, and writes with acks=all fail. The followers look guilty, although they are healthy.
- **It has lost a disk** with the last in-sync replica of a partition. The partition then stays offline. If the disk is
  merely empty, the partition may instead start again without records, which `log_ends` detects.

The roll waits until `--timeout` only for replicas that are not in sync. It stops after 60 s of other unbroken damage,
or if a canary still fails, or fails again, 60 s after its first failure. The canary needs no writes, because a new
leader also drops the followers of idle partitions if they never fetch.

A broker is watched as a canary for 1.5 times replica.lag.time.max.ms and up to two more seconds, and a voter for 47 s
(0.4 s in the test cluster). One watch of a combined server counts for both. With tiered storage, a broker is watched
for at least 135 s.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import NamedTuple

from yakt.kafka.messages.replicas import MetadataResponsePartition
from yakt.metadata.config_keys import split_list
from yakt.metadata.records import NO_LEADER
from yakt.ops.brokers.description import Description
from yakt.ops.brokers.model import LIST_KEYS, RATE_KEYS, PartitionName, some_partitions
from yakt.queries.in_words import brokers
from yakt.quoting import shell_option

_UNTHROTTLED = str(2**63 - 1)


class _Short(NamedTuple):
    """A partition that has a leader, with its replicas on live brokers that should be in the ISR but are not."""

    name: PartitionName
    state: MetadataResponsePartition
    behind: frozenset[int]


class Replication:
    """The partitions in one description of the cluster. Damage to the `excepted` topics is accepted."""

    def __init__(self, description: Description, excepted: Collection[str]) -> None:
        self._description = description
        self._excepted = frozenset(excepted)
        self._live = frozenset(one for one, broker in description.brokers.items() if not broker.is_fenced)
        self._short: list[_Short] = []
        self._offline: dict[PartitionName, MetadataResponsePartition] = {}
        for name, state in self._partitions():
            if state.leader_id == NO_LEADER:
                self._offline[name] = state
            elif len(state.isr_nodes) < len(state.replica_nodes):
                move = description.reassignments.get(name)
                adding = () if move is None else move.adding_replicas
                behind = self._live.intersection(state.replica_nodes).difference(state.isr_nodes, adding)
                self._short.append(_Short(name, state, behind))
        self._short.sort(key=lambda one: one.name)

    def _partitions(self) -> Iterator[tuple[PartitionName, MetadataResponsePartition]]:
        for topic in self._description.topics:
            for state in topic.partitions:
                yield (topic.name or "", state.partition_index), state

    def followed(self, leaders: Collection[int]) -> dict[int, set[PartitionName]]:
        """The partitions that these brokers lead with an in-sync follower. Brokers without any are left out."""
        found: dict[int, set[PartitionName]] = {}
        for name, state in self._partitions():
            if state.leader_id in leaders and len(state.isr_nodes) > 1 and name[0] not in self._excepted:
                found.setdefault(state.leader_id, set()).add(name)
        return found

    def is_alone_somewhere(self, leader: int) -> bool:
        """Whether a leader has lost all live followers of a partition, whoever is to blame."""
        return any(
            behind and state.isr_nodes == (leader,) and name[0] not in self._excepted
            for name, state, behind in self._short
        )

    def fully_replicated(self, names: set[PartitionName]) -> set[PartitionName]:
        """The partitions among `names`, which must be online, whose replicas are all in sync."""
        return names.difference(one.name for one in self._short)

    # --- a leader without followers

    def why_unfollowed(self, restarted: Collection[int], catching_up: Collection[int]) -> str | None:
        """Name a restarted leader that has lost all its live followers in some partition, or return None.

        The absence of a follower says nothing about the leader if that follower is `catching_up` after its own restart,
        or if its disk has failed.
        """
        lost_by: dict[int, dict[PartitionName, frozenset[int]]] = {}
        for name, state, behind in self._short:
            is_alone = len(state.isr_nodes) == 1 and name[0] not in self._excepted
            lost = behind.difference(state.offline_replicas, catching_up)
            if is_alone and lost and state.leader_id in restarted:
                lost_by.setdefault(state.leader_id, {})[name] = lost
        for leader, partitions in sorted(lost_by.items()):
            followers = sorted({one for lost in partitions.values() for one in lost})
            if len(followers) > 1 or not self._is_slow(followers[0], leader, restarted):
                return (
                    f"broker {leader} has lost all its followers since its restart: {brokers(followers)} left the ISR "
                    f"of {some_partitions(list(partitions))}. Check the certificate and the inter-broker listener of "
                    f"broker {leader}, undo the change there, and restart it by hand"
                )
        return None

    def _is_slow(self, follower: int, leader: int, restarted: Collection[int]) -> bool:
        """Whether the only follower that a leader has lost is itself to blame.

        With two replicas, one slow follower is enough to leave a leader alone. The leader is cleared if it has a
        different follower elsewhere, or if the follower also lags behind a leader that is above suspicion.
        """
        lags_elsewhere = any(
            follower in behind and (state.leader_id not in restarted or len(state.isr_nodes) > 1)
            for _, state, behind in self._short
        )
        kept = {one for _, state in self._partitions() if state.leader_id == leader for one in state.isr_nodes}
        return lags_elsewhere or bool(kept - {leader, follower})

    # --- offline partitions

    def offline_on(self, broker_id: int) -> list[PartitionName]:
        """The offline partitions that have a replica on this broker."""
        return sorted(name for name, state in self._offline.items() if broker_id in state.replica_nodes)

    def why_offline(self, offline_before: Mapping[int, Collection[PartitionName]]) -> str | None:
        """Name partitions that stay offline although a restarted broker is back, or return None.

        `offline_before` has, for each restarted broker, the result of `offline_on` from before its restart.
        """
        for broker_id in sorted(self._live.intersection(offline_before)):
            new = set(self.offline_on(broker_id)).difference(offline_before[broker_id])
            names = sorted(name for name in new if name[0] not in self._excepted and self._awaits(name, broker_id))
            if names:
                return (
                    f"broker {broker_id} is back, but has offline partitions: {some_partitions(names)}. "
                    f"{advice_for_disks(names)}"
                )
        return None

    def _awaits(self, name: PartitionName, broker_id: int) -> bool:
        """Whether this broker can be the reason why a partition is offline, and not just another one that is down."""
        state = self._offline[name]
        return broker_id in state.offline_replicas or self._live.issuperset(state.replica_nodes)

    # --- followers that are behind

    def behind_in(self, name: PartitionName) -> frozenset[int]:
        """The live brokers whose replicas of this partition are out of sync."""
        return next((one.behind for one in self._short if one.name == name), frozenset())

    def lag_of(self, broker_id: int) -> str | None:
        """The number of a broker's replicas that are out of sync, with an example and known causes; None if none is."""
        lagging = [one for one in self._short if broker_id in one.behind]
        if not lagging:
            return None
        causes = ((one, self._cause_of_lag(one, broker_id)) for one in lagging)
        example, cause = next((found for found in causes if found[1]), (lagging[0], ""))
        name = some_partitions([example.name])
        return f"{len(lagging)} in all, such as {name}, which broker {example.state.leader_id} leads{cause}"

    def _cause_of_lag(self, partition: _Short, follower: int) -> str:
        description = self._description
        if follower in partition.state.offline_replicas and follower not in description.refilling:
            return f"; its log directory on broker {follower} is offline"
        topic, number = partition.name
        throttles = []
        sides = partition.state.leader_id, follower
        for broker_id, rate_key, list_key in zip(sides, RATE_KEYS, LIST_KEYS, strict=True):
            rate = description.replication_configs.get(broker_id, {}).get(rate_key, _UNTHROTTLED)
            listed = split_list(description.topic_configs.get(topic, {}).get(list_key) or "")
            if rate != _UNTHROTTLED and not {"*", f"{number}:{broker_id}"}.isdisjoint(listed):
                throttles.append(f"{rate_key}={rate} on broker {broker_id}")
        if not throttles:
            return ""
        return f"; it is throttled by {' and '.join(throttles)}: raise that, or delete it if no reassignment needs it"


def advice_for_disks(names: Sequence[PartitionName]) -> str:
    """What to do about partitions that a broker has come back without."""
    topics = list(dict.fromkeys(topic for topic, _ in names))[:10]
    return (
        "Check its log.dirs and its disks, and restart it by hand; or accept the loss by adding "
        f"{shell_option('--except', ','.join(topics))}"
    )
