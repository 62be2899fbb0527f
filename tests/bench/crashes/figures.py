"""Turns the output of the producers into pauses, and the results into a table. Pure."""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from itertools import pairwise
from statistics import median

import attrs

PAUSE_S = 5
COLUMNS = (
    "controllers",
    "crash: Java producer",
    "crash: librdkafka",
    f"a broker pauses for {PAUSE_S} s",
    "a follower hangs: Java; librdkafka",
    "the leader hangs: Java; librdkafka",
    "load's CPU",
    "records acknowledged / read back / failed",
)
HEADER = f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|"
_ACKNOWLEDGED = re.compile(r"acknowledged (\d+) (\w+-(\d+)) (\d+)")


@attrs.frozen
class Pause:
    """A time without acknowledgements. If the pause had not ended when it was measured, `seconds` is a lower bound."""

    seconds: float
    has_ended: bool = True

    def __str__(self) -> str:
        return f"{'' if self.has_ended else 'over '}{_rounded(self.seconds)} s"


class Acknowledgements:
    """What one producer has reported. Times are seconds since 1970."""

    def __init__(self) -> None:
        self.records: set[tuple[int, str]] = set()
        self.failed = 0
        self._times: dict[int, list[float]] = defaultdict(list)
        self._last_sent: dict[int, float] = defaultdict(float)

    def add(self, line: str) -> None:
        """Take a line of the producer's output, which also contains its log."""
        self.failed += line.startswith("failed ")
        if found := _ACKNOWLEDGED.fullmatch(line):
            partition = int(found[1])
            self.records.add((partition, found[2]))
            self._last_sent[partition] = max(self._last_sent[partition], int(found[3]) / 1000)
            self._times[partition].append(int(found[4]) / 1000)

    def has_written_since(self, partitions: Iterable[int], since: float) -> bool:
        """Whether each partition has acknowledged a record that was *sent* after this time.

        The time of the acknowledgement would prove nothing, because a response can be under way when its broker dies.
        """
        return all(self._last_sent[partition] > since for partition in partitions)

    def longest_pause(self, partitions: Iterable[int], since: float, now: float) -> Pause:
        """The longest pause of any of these partitions, leaving out the pauses that had ended by `since`."""
        pauses = []
        for partition in partitions:
            times = self._times[partition]
            pauses += [Pause(end - start) for start, end in pairwise(times) if end > since]
            if not self.has_written_since([partition], since):
                pauses.append(Pause(now - times[-1], has_ended=False))
        return max(pauses, key=lambda pause: pause.seconds)


@attrs.define
class Result:
    """One row of the table. Each sequence of pauses has that of the Java producer, and then that of librdkafka."""

    title: str
    crashes: list[Sequence[Pause]] = attrs.Factory(list)
    is_fenced_by_pause: bool | None = None
    follower_hangs: Sequence[Pause] = ()
    leader_hangs: Sequence[Pause] = ()
    load_cores: float | None = None
    acknowledged: int = 0
    read_back: int | None = None
    failed: int = 0

    def __str__(self) -> str:
        cells = (
            self.title,
            *(median_and_range([crash[client].seconds for crash in self.crashes]) for client in (0, 1)),
            {None: "", True: "it is fenced", False: "it stays the leader"}[self.is_fenced_by_pause],
            *("; ".join(map(str, pauses)) for pauses in (self.follower_hangs, self.leader_hangs)),
            "" if self.load_cores is None else f"{self.load_cores:.2f} cores",
            "" if self.read_back is None else f"{self.acknowledged:,} / {self.read_back:,} / {self.failed:,}",
        )
        return f"| {' | '.join(cell or 'not measured' for cell in cells)} |"


def median_and_range(seconds: Sequence[float]) -> str:
    if not seconds:
        return ""
    return f"{_rounded(median(seconds))} s ({_rounded(min(seconds))} to {_rounded(max(seconds))})"


def _rounded(seconds: float) -> str:
    return f"{seconds:.2f}" if seconds < 1 else f"{seconds:.1f}"
