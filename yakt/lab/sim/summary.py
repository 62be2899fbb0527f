"""Adds up the results of many seeds: what they have found, and how much they prove."""

from collections import Counter

import attrs

from yakt.lab.sim.simulation import Outcome

MANY_LEADERS = 4
"""Some bugs of Raft need this many leaders in a row, such as the one in figure 8 of the Raft paper."""


@attrs.define
class Summary:
    """The sums over all outcomes so far. The README of this package explains the keys of the closing line."""

    seeds: int = 0
    events: int = 0
    failures: int = 0
    committed: int = 0
    reads: int = 0
    excuses: Counter[str] = attrs.Factory(Counter)
    seeds_by_excuse: Counter[str] = attrs.Factory(Counter)
    fully_checked: int = 0
    without_writes: int = 0
    # The next three leave out the runs about the bootstrap, which are not meant to reach a failover.
    not_about_bootstrap: int = 0
    with_writes: int = 0
    with_many_leaders: int = 0

    def add(self, outcome: Outcome) -> None:
        """Count the result of one seed."""
        self.seeds += 1
        self.events += outcome.events
        self.failures += outcome.check is not None
        self.committed += outcome.committed
        self.reads += outcome.reads
        self.excuses.update(outcome.excuses)
        self.seeds_by_excuse.update(set(outcome.excuses))
        self.fully_checked += not outcome.excuses

        has_writes = outcome.acknowledged_during_faults > 0
        self.without_writes += not has_writes
        if not outcome.parameters.is_about_bootstrap:
            self.not_about_bootstrap += 1
            self.with_writes += has_writes
            self.with_many_leaders += has_writes and outcome.leaders_during_faults >= MANY_LEADERS

    def progress(self, seconds: float) -> str:
        """A line for somebody who waits."""
        return (
            f"{self.seeds} seeds, {self.events} events, {self.failures} failures, {self.events / seconds:,.0f} events/s"
        )

    def lines(self, seconds: float) -> list[str]:
        """A line for each reason of an excuse, and the closing line."""
        excused = [
            f"excused {count:>5}: {reason} (in {self.seeds_by_excuse[reason]} of {self.seeds} seeds)"
            for reason, count in self.excuses.most_common()
        ]
        fields = self._fields(seconds) | {"excuses": self.excuses.total()}
        return [*excused, "  ".join(f"{key}={value}" for key, value in fields.items())]

    def as_json(self, seconds: float) -> dict[str, object]:
        """The fields of the closing line, with the excuses by reason, and the number of seeds that had each."""
        seeds_by_excuse = {reason: self.seeds_by_excuse[reason] for reason, _ in self.excuses.most_common()}
        return self._fields(seconds) | {"seeds_by_excuse": seeds_by_excuse}

    def _fields(self, seconds: float) -> dict[str, object]:
        return {
            "seeds": self.seeds,
            "events": self.events,
            "failures": self.failures,
            "committed": self.committed,
            "reads": self.reads,
            "seconds": round(seconds, 2),
            "events_per_second": round(self.events / seconds) if seconds else 0,
            "excuses": dict(self.excuses.most_common()),
            "seeds_fully_checked": self.fully_checked,
            "seeds_without_writes": self.without_writes,
            "percent_with_writes": self._percent(self.with_writes),
            "percent_with_writes_and_four_leaders": self._percent(self.with_many_leaders),
        }

    def _percent(self, count: int) -> int:
        return 100 * count // self.not_about_bootstrap if self.not_about_bootstrap else 0
