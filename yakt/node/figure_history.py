"""Per-second statistics of the leader's recent commits, so that the live page can draw its charts at once."""

from collections import deque
from collections.abc import Sequence

import msgspec
import trio

from yakt.metadata.answers import Row
from yakt.node.replica.driver import Driver

SECONDS_KEPT = 300


class Second(msgspec.Struct, frozen=True, gc=False):
    """The leader's statistics for one second: when it ended, its commits by latency bucket, and each voter's lag."""

    time_ms: int
    commit_counts: Sequence[int]
    lags: Sequence[tuple[int, int | None]]


class FigureHistory:
    """The last five minutes of this node's leadership. While another node leads, nothing is added."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._seconds: deque[Second] = deque(maxlen=SECONDS_KEPT)
        self._counts_before = list(driver.proposals.commit_seconds.counts)

    async def run(self) -> None:
        """Add an entry each second."""
        while True:
            await trio.sleep(1)
            self.add()

    def add(self) -> None:
        """Add what was committed since the last call, if this node leads."""
        driver = self._driver
        counts = list(driver.proposals.commit_seconds.counts)
        before, self._counts_before = self._counts_before, counts
        if not driver.core.is_leader:
            return
        statistics = driver.core.statistics(driver.environment.now())
        self._seconds.append(
            Second(
                driver.environment.wall_ms(),
                tuple(now - then for now, then in zip(counts, before, strict=True)),
                tuple(
                    (
                        voter.id,
                        None if voter.end_offset is None else max(0, statistics.log_end_offset - voter.end_offset),
                    )
                    for voter in statistics.voters
                ),
            )
        )

    def rows(self) -> list[Row]:
        """A data line for each second, oldest first."""
        return [
            Row(
                "second",
                {
                    "time": second.time_ms,
                    "counts": list(second.commit_counts),
                    "lags": {str(voter): lag for voter, lag in second.lags},
                },
            )
            for second in self._seconds
        ]
