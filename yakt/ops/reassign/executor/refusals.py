"""The reasons for which `apply` does not start. Each check raises YaktError, before anything has been changed.

Only entries that still wait are checked, so that what has been done already never prevents resuming.
"""

from collections import Counter
from collections.abc import Collection, Iterable

from yakt.errors import YaktError
from yakt.metadata.printable import printable
from yakt.ops.brokers.admin import Failure, PartitionName, Resource
from yakt.ops.reassign.executor.ledger import Configs
from yakt.ops.reassign.executor.meter import LogDirs, Meter
from yakt.ops.reassign.executor.states import Observation, name_of, new_brokers
from yakt.ops.reassign.model import Entry, Plan

MIN_ISR = "min.insync.replicas"


def check_cluster(plan: Plan, cluster_id: str | None) -> None:
    """Refuse a plan that was made for another cluster."""
    if plan.cluster_id is not None and plan.cluster_id != cluster_id:
        raise YaktError(
            f"the plan is for cluster {printable(plan.cluster_id[:100])}, but the brokers belong to cluster "
            f"{printable(str(cluster_id))}: give the address of the right cluster, or create a new plan"
        )


def check_directories(named_directory: str | None) -> None:
    """Refuse a plan that moves replicas between disks."""
    if named_directory is not None:
        raise YaktError(
            f'partition {named_directory} has "log_dirs" other than "any", but yakt reassign does not choose disks: '
            'remove "log_dirs" from the file, or use kafka-reassign-partitions.sh'
        )


def check_other_reassignments(seen: Observation, ours: Iterable[Entry]) -> None:
    """Refuse to compete with other moves, whose throttles and load are not under our control."""
    others = sorted(seen.reassignments.keys() - map(name_of, ours))
    if others:
        raise YaktError(
            f"other reassignments are in progress ({_some(others)}): wait until they are finished, or cancel them"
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
                f"but the topic has {MIN_ISR}={least}: lower that setting first, or keep more replicas"
            )


def check_targets(waiting: Iterable[Entry], log_dirs: LogDirs, meter: Meter) -> list[str]:
    """Refuse new brokers that are cordoned, or that would be full at the end. Returns what could not be checked.

    The space that a broker gains by giving replicas away counts. If it needs that space first, the schedule waits.
    """
    targets: set[int] = set()
    growth: Counter[int] = Counter()
    for entry in waiting:
        size = meter.size_of(name_of(entry))
        for broker in new_brokers(entry):
            targets.add(broker)
            growth[broker] += size
        for broker in set(entry.was or ()).difference(entry.replicas):
            growth[broker] -= size
    unchecked = []
    for broker in sorted(targets):
        directories = log_dirs.get(broker)
        if directories is None or isinstance(directories, Failure):
            why = "it is not alive" if directories is None else str(directories)
            unchecked.append(f"the disk space and cordons of broker {broker} could not be checked: {why}")
            continue
        free = [one.usable_bytes for one in directories if not one.is_cordoned]
        if directories and not free:
            raise YaktError(
                f"broker {broker} is to get replicas, but all its log directories are cordoned: clear its "
                "cordoned.log.dirs, or create a new plan"
            )
        if not free or None in free:
            unchecked.append(f"the disk space of broker {broker} could not be checked: it reports none")
        elif growth[broker] > (total := sum(filter(None, free))):
            raise YaktError(
                f"broker {broker} lacks disk space: it would grow by {growth[broker]:,} bytes, and has {total:,} "
                f"free; free some space, or create a new plan with --avoid {broker}"
            )
    return unchecked


def _some(names: list[PartitionName]) -> str:
    shown = ", ".join(f"{topic}:{partition}" for topic, partition in names[:3])
    return shown if len(names) <= 3 else f"{shown} and {len(names) - 3} more"
