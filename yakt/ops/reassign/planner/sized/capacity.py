"""The bytes and the capacity of each broker, from which its use follows."""

from collections import Counter
from collections.abc import Mapping
from statistics import median_low

from yakt.ops.reassign.model import Assignment, Storage
from yakt.ops.reassign.planner.goals import Goals
from yakt.ops.reassign.space import UNLIMITED

TOLERANCE = 0.05
"""How far from the mean use `--balance-bytes` may leave a broker, as a fraction of that mean."""
HEADROOM = 1.0
"""The percent of a disk that a plan leaves free below `--max-disk-use` if it can, since logs grow until `apply`."""


def stored_bytes(assignment: Assignment, storage: Storage) -> Counter[int]:
    """The bytes by broker id. A replica counts with the size of its partition, which it has once it is in sync."""
    stored: Counter[int] = Counter()
    for topic in assignment.topics:
        for number, replicas in topic.partitions.items():
            if size := storage.sizes.get((topic.name, number)):
                for broker in replicas:
                    stored[broker] += size
    described = {topic.name for topic in assignment.topics}
    for broker, directories in storage.log_dirs.items():
        stored[broker] += sum(
            size for one in directories for name, size in one.sizes.items() if name[0] not in described
        )
    return stored


def capacities(assignment: Assignment, storage: Storage) -> dict[int, int]:
    """The total size of each broker's working disks. A broker that reports none counts as a typical one."""
    totals = {broker: sum(one.total_bytes or 0 for one in own) for broker, own in storage.log_dirs.items()}
    typical = median_low([total for total in totals.values() if total] or [UNLIMITED])
    return {one.id: totals.get(one.id) or typical for one in assignment.brokers}


def balanced_brokers(
    assignment: Assignment, goals: Goals, stored: Mapping[int, int], capacity: Mapping[int, int]
) -> list[int]:
    """The ids of the brokers that `--balance-bytes` evens out. An avoided broker takes part only to give replicas."""
    usable = [one.id for one in assignment.brokers if not (one.is_fenced or one.is_cordoned or one.id in goals.drain)]
    mean = sum(stored[one] for one in (*usable, *goals.drain)) / max(sum(capacity[one] for one in usable), 1)
    return sorted(one for one in usable if one not in goals.avoid or stored[one] > mean * capacity[one])
