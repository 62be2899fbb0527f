"""Finds the log directories that share a volume, so that a plan counts its capacity and its free space once. Pure.

Kafka does not name volumes. Directories on one volume report the same total and free bytes, but so do equal disks that
are equally full. Mistaking those for one would halve a broker's capacity, so equal figures are not enough: the sizes of
the logs must also show that the used space of one directory includes the logs of the other.

A new broker has no logs that could show this. It is taken to be set up like the other brokers with the same paths.
"""

from collections.abc import Mapping, Sequence
from itertools import combinations

from yakt.ops.reassign.model import LogDir

_DRIFT = 0.001
"""The fraction of a volume that may be written or freed while a broker describes its directories."""
_RESERVED = 0.1
"""The fraction of a disk that may be unusable even without logs. By default, ext4 reserves half of this."""
_ROUNDING_BYTES = 1 << 20
"""Logs that differ by less than this may occupy the same number of blocks."""


def volumes_of(log_dirs: Mapping[int, Sequence[LogDir]]) -> dict[int, list[list[LogDir]]]:
    """The directories of each broker, grouped by volume. `log_dirs` must have the sizes of all replicas."""
    verdicts = {
        (broker, frozenset((first.path, second.path))): _are_on_one_volume(first, second)
        for broker, own in log_dirs.items()
        for first, second in combinations(own, 2)
        if first.total_bytes and second.total_bytes
    }
    usual = {paths for (_, paths), verdict in verdicts.items() if verdict}
    usual -= {paths for (_, paths), verdict in verdicts.items() if verdict is False}
    groups = {broker: {one.path: frozenset([one.path]) for one in own} for broker, own in log_dirs.items()}
    for (broker, paths), verdict in verdicts.items():
        if verdict or paths in usual:
            joined = frozenset(member for path in paths for member in groups[broker][path])
            groups[broker].update(dict.fromkeys(joined, joined))
    return {
        broker: [[one for one in own if one.path in paths] for paths in dict.fromkeys(groups[broker].values())]
        for broker, own in log_dirs.items()
    }


def as_one_directory(volume: Sequence[LogDir]) -> LogDir:
    """A directory that stands for a whole volume. It takes replicas if any directory on that volume does."""
    if len(volume) == 1:
        return volume[0]
    sizes = {name: size for one in volume for name, size in one.sizes.items()}
    return max(volume, key=lambda one: one.takes_replicas)._replace(sizes=sizes)


def _are_on_one_volume(first: LogDir, second: LogDir) -> bool | None:
    """Returns None if the figures fit one volume as well as two."""
    total = first.total_bytes
    if total is None or total != second.total_bytes or first.usable_bytes is None or second.usable_bytes is None:
        return False
    difference = abs(first.usable_bytes - second.usable_bytes)
    if difference > _DRIFT * total:
        return False
    smaller, larger = sorted(sum(one.sizes.values()) for one in (first, second))
    if smaller + larger > total - first.usable_bytes + _DRIFT * total:
        return False
    # On two disks, the free space would differ about as much as the logs do.
    differs_too_little = larger - smaller > 1000 * difference + _ROUNDING_BYTES
    return True if differs_too_little or smaller > _RESERVED * total else None
