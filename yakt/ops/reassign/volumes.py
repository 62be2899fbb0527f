"""Finds the log directories that share a volume, so that its capacity and its free space count once. Pure.

Kafka does not name volumes. Directories on one volume report the same total and free bytes, but so do equal disks that
are equally full. Mistaking those for one would halve a broker's capacity, so equal figures are not enough: the sizes of
the logs must also show that the used space of one directory includes the logs of the other.

A new broker has no logs that could show this. It is taken to be set up like the other brokers with the same paths.

A plan has one measurement to go by (`volumes_of`). `apply` measures again and again, and adds up what the same rule
says each time (`SharedVolumes`).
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
_APART, _SETTLED = -2, 5
"""The score at which two directories count as separate disks, and the bound of scores in both directions."""

_Pair = frozenset[str]


def volumes_of(log_dirs: Mapping[int, Sequence[LogDir]]) -> dict[int, list[list[LogDir]]]:
    """The directories of each broker, grouped by volume. `log_dirs` must have the sizes of all replicas."""
    verdicts = {broker: _verdicts(own) for broker, own in log_dirs.items()}
    usual = {pair for own in verdicts.values() for pair, verdict in own.items() if verdict}
    usual -= {pair for own in verdicts.values() for pair, verdict in own.items() if verdict is False}
    return {
        broker: _grouped(own, [pair for pair, verdict in verdicts[broker].items() if verdict or pair in usual])
        for broker, own in log_dirs.items()
    }


class SharedVolumes:
    """The volumes of one broker, as repeated measurements show them.

    A single measurement can mislead while replicas are copied. A fast copy changes the free space of a volume between
    the figures of two directories, and the free space of two disks is equal at the moment when one overtakes the other.
    So each pair of directories has a score, which a verdict raises or lowers by one.

    The change of equal figures tells more than they do alone: on one volume, the free space of each directory falls by
    the growth of both. Until then, a doubtful pair delays the start of a move, but is no reason to cancel one.
    """

    def __init__(self) -> None:
        self._scores: dict[_Pair, int] = {}
        self._baselines: dict[_Pair, tuple[int, int]] = {}
        """The bytes of both directories' logs, and the free bytes, from which a change is measured."""

    @property
    def is_settled(self) -> bool:
        """Whether the next measurement can do without the sizes of all replicas."""
        return all(abs(score) == _SETTLED for score in self._scores.values())

    def measure(self, directories: Sequence[LogDir], *, has_all_sizes: bool) -> None:
        """Take in a measurement. Without the sizes of all replicas, it can only show that disks are separate."""
        by_path = {one.path: one for one in directories}
        earlier, self._scores = self._scores, {}
        for pair, verdict in _verdicts(directories).items():
            first, second = (by_path[path] for path in pair)
            if first.total_bytes == second.total_bytes:
                if verdict is not False and has_all_sizes:
                    verdict = self._verdict_of_change(pair, first, second, verdict)
                vote = -1 if verdict is False else int(bool(verdict) and has_all_sizes)
                self._scores[pair] = max(-_SETTLED, min(earlier.get(pair, 0) + vote, _SETTLED))

    def group(self, directories: Sequence[LogDir], *, joins_doubtful: bool = True) -> list[list[LogDir]]:
        """The directories of the last measurement, grouped by volume."""
        threshold = _APART if joins_doubtful else 0
        return _grouped(directories, [pair for pair, score in self._scores.items() if score > threshold])

    def _verdict_of_change(self, pair: _Pair, first: LogDir, second: LogDir, verdict: bool | None) -> bool | None:
        """What the change of the figures shows. Until they have changed enough, `verdict` stands."""
        logs = sum(first.sizes.values()) + sum(second.sizes.values())
        free = max(first.usable_bytes or 0, second.usable_bytes or 0)
        logs_before, free_before = self._baselines.setdefault(pair, (logs, free))
        growth = logs - logs_before
        if 0 <= growth <= 4 * _DRIFT * (first.total_bytes or 0):
            return verdict
        self._baselines[pair] = logs, free
        # Each of two disks would have lost half of the growth, and one volume all of it.
        return verdict if growth < 0 else free_before - free > 0.75 * growth


def as_one_directory(volume: Sequence[LogDir]) -> LogDir:
    """A directory that stands for a whole volume. It takes replicas if any directory on that volume does."""
    if len(volume) == 1:
        return volume[0]
    sizes = {name: size for one in volume for name, size in one.sizes.items()}
    return max(volume, key=lambda one: one.takes_replicas)._replace(sizes=sizes)


def _verdicts(directories: Sequence[LogDir]) -> dict[_Pair, bool | None]:
    pairs = combinations([one for one in directories if one.total_bytes], 2)
    return {frozenset((first.path, second.path)): _are_on_one_volume(first, second) for first, second in pairs}


def _grouped(directories: Sequence[LogDir], sharing: Sequence[_Pair]) -> list[list[LogDir]]:
    groups = {one.path: frozenset([one.path]) for one in directories}
    for pair in sharing:
        joined = frozenset(member for path in pair for member in groups[path])
        groups.update(dict.fromkeys(joined, joined))
    return [[one for one in directories if one.path in paths] for paths in dict.fromkeys(groups.values())]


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
