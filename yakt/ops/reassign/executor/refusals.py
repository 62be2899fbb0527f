"""The reasons for which `apply` does not start. Each check raises YaktError, before anything has been changed.

Only entries that still wait are checked, so that what has been done already never prevents resuming.
"""

from collections.abc import Collection, Iterable, Iterator

from yakt.errors import YaktError
from yakt.metadata.printable import printable
from yakt.ops.brokers.admin import Failure, PartitionName, Resource
from yakt.ops.brokers.model import some_partitions
from yakt.ops.reassign.executor.ledger import Configs
from yakt.ops.reassign.executor.meter import LogDirs
from yakt.ops.reassign.executor.states import Observation
from yakt.ops.reassign.model import Entry, Plan, name_of, named_directory, new_brokers
from yakt.ops.reassign.space import directories_for

MIN_ISR = "min.insync.replicas"
HOW_TO_LOWER = "on the topic itself, and only while none of its partitions is offline"
"""A stored broker default can reset the retention before Kafka 3.9 (KAFKA-17584). And with each change of min ISR,
Kafka's controllers clear the eligible leader replicas, which an offline partition needs to get a leader."""


def check_cluster(plan: Plan, cluster_id: str | None) -> None:
    """Refuse a plan that was made for another cluster."""
    if plan.cluster_id is not None and plan.cluster_id != cluster_id:
        raise YaktError(
            f"the plan is for cluster {printable(plan.cluster_id[:100])}, but the brokers belong to cluster "
            f"{printable(str(cluster_id))}: give the address of the right cluster, or create a new plan"
        )


def named_replicas(entries: Iterable[Entry]) -> dict[int, list[PartitionName]]:
    """The replicas for which the plan names a log directory, by broker."""
    found: dict[int, list[PartitionName]] = {}
    for entry, broker, _ in _named(entries):
        found.setdefault(broker, []).append(name_of(entry))
    return found


def misplaced_replicas(entries: Iterable[Entry], log_dirs: LogDirs) -> Iterator[str]:
    """A message for each replica that exists in another directory than the plan names."""
    for entry, broker, path in _named(entries):
        found = log_dirs[broker]
        for one in () if isinstance(found, Failure) else found:
            if name_of(entry) in one.sizes and one.path != path:
                yield printable(
                    f'broker {broker} has {entry.topic}:{entry.partition} in {one.path}, but "log_dirs" names '
                    f'{path[:200]}, and yakt reassign does not move replicas between disks: write "any" there, or use '
                    "kafka-reassign-partitions.sh"
                )


def check_directories(unstarted: Collection[Entry], log_dirs: LogDirs) -> list[str]:
    """Refuse a named directory, unless it holds its replica or can take a new one. Returns what was not checked."""
    for fault in misplaced_replicas(unstarted, log_dirs):
        raise YaktError(fault)
    unchecked = {}
    for entry, broker, path in _named(unstarted):
        if isinstance(found := log_dirs[broker], Failure):
            unchecked[broker] = f'the "log_dirs" of broker {broker} could not be checked: {found}'
        elif broker in new_brokers(entry) and not directories_for(entry, broker, found):
            usable = ", ".join(one.path for one in found if one.takes_replicas) or "none"
            raise YaktError(
                printable(
                    f'"log_dirs" of {entry.topic}:{entry.partition} names {path[:200]}, but the usable '
                    f'log directories of broker {broker} are {usable}: name one of those, or write "any"'
                )
            )
    return list(unchecked.values())


def _named(entries: Iterable[Entry]) -> Iterator[tuple[Entry, int, str]]:
    for entry in entries:
        for broker in entry.replicas if entry.log_dirs else ():
            if (path := named_directory(entry, broker)) is not None:
                yield entry, broker, path


def check_other_reassignments(seen: Observation, ours: Iterable[Entry]) -> None:
    """Refuse to compete with other moves, whose throttles and load are not under our control."""
    others = sorted(seen.reassignments.keys() - map(name_of, ours))
    if others:
        raise YaktError(
            f"other reassignments are in progress ({some_partitions(others)}): wait until they are finished, or "
            "cancel them"
        )


def check_brokers(waiting: Iterable[Entry], known: Collection[int]) -> None:
    """Refuse a broker that the cluster does not have, because an entry would wait for it forever."""
    for entry in waiting:
        for broker in new_brokers(entry):
            if broker not in known:
                raise YaktError(
                    f"partition {entry.topic}:{entry.partition} is to move to broker {broker}, which the cluster does "
                    "not list: start that broker, or correct the plan"
                )


def shrinking(entries: Iterable[Entry]) -> list[Entry]:
    """The entries that lower the replication factor."""
    return [entry for entry in entries if len(entry.replicas) < len(entry.was or ())]


def check_min_isr(waiting: Iterable[Entry], configs: Configs) -> None:
    """Refuse to leave a partition with fewer replicas than its topic's min.insync.replicas."""
    for entry in shrinking(waiting):
        found = configs[Resource.topic(entry.topic)]
        if isinstance(found, Failure):
            raise YaktError(
                f"the plan lowers the replication factor of {entry.topic}, whose {MIN_ISR} cannot be read: {found}"
            )
        least = int(found[MIN_ISR].value or 1) if MIN_ISR in found else 1
        if len(entry.replicas) < least:
            raise YaktError(
                f"the plan lowers the replication factor of {entry.topic}:{entry.partition} to {len(entry.replicas)}, "
                f"but the topic has {MIN_ISR}={least}: lower that setting first ({HOW_TO_LOWER}), or keep more replicas"
            )


def check_targets(waiting: Iterable[Entry], log_dirs: LogDirs) -> list[str]:
    """Refuse new brokers that have no usable log directory. Returns what could not be checked."""
    unchecked = []
    for broker in sorted({broker for entry in waiting for broker in new_brokers(entry)}):
        directories = log_dirs.get(broker)
        if directories is None or isinstance(directories, Failure):
            why = "it is not alive" if directories is None else str(directories)
            unchecked.append(f"the disk space and cordons of broker {broker} could not be checked: {why}")
            continue
        free = [one.usable_bytes for one in directories if one.takes_replicas]
        if not free and (failed := [one.path for one in directories if one.is_failed]):
            raise YaktError(
                f"broker {broker} is to get replicas, but its log directory {printable(failed[0])} has failed, and no "
                "other is usable: replace that disk, or create a new plan"
            )
        if directories and not free:
            raise YaktError(
                f"broker {broker} is to get replicas, but all its log directories are cordoned: clear its "
                "cordoned.log.dirs, or create a new plan"
            )
        if not free or None in free:
            unchecked.append(f"the disk space of broker {broker} could not be checked: it reports none")
    return unchecked
