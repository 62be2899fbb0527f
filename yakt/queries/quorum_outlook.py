"""For WHATIF: who the voters are, which of them can be counted on, and whether a majority survives an outage.

A voter counts only if something shows that it works. For the present of a running cluster that is the leader's report.
For files and for the past it is the log, which has information only on the voters that are brokers too.

A voter counts towards the surviving majority only if the active controller reports that the voter is fetching and has
caught up. If the voter is a combined server, its broker must also be neither fenced nor in a controlled shutdown. The
log does not say whether a dedicated controller is running. So if only the log is available, the outage includes a
voter, and the remaining majority would depend on a dedicated controller, the fate of the quorum is unknown.

If nothing else names the voters, the registered controllers are taken for the voters. That would overlook a voter that
has never registered. So if any of the assumed voters is also a broker, no broker is reported as safe to stop.
"""

from collections.abc import Collection, Mapping
from typing import Literal, TypeAlias

import msgspec

from yakt.image.state import State
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.queries.in_words import numbers

Fate: TypeAlias = Literal["kept", "lost", "unknown"]
Reports: TypeAlias = Mapping[int, Reason | None]
"""What the leader says of each voter: why it does not count, or None if it does."""

NO_VOTERS = (
    "the voters are unknown here, and any broker could be one: open a directory that has the log, or ask "
    "yakt follow, whose user needs Describe on the cluster"
)
ASSUMED_VOTERS = (
    "the voters are unknown here, and a voter that has never started is missing from the registered "
    "controllers: open a directory that has the log and quorum-state, or ask yakt follow, whose user "
    "needs Describe on the cluster"
)


class Outlook(msgspec.Struct, frozen=True):
    """What is known about the voters. `voters` is empty if they are unknown. There is a sentence for each voter that
    is known not to count (`absent`), or of which nothing is known (`unheard`). `is_assumed`: the voters are the
    registered controllers. `may_be_any`: some of those are brokers too, so another broker may be a voter that has
    failed to register.
    """

    voters: tuple[int, ...] = ()
    absent: Mapping[int, str] = {}
    unheard: Mapping[int, str] = {}
    is_assumed: bool = False
    may_be_any: bool = False

    def fate(self, away: Collection[int]) -> Fate:
        """Whether a majority remains while the servers with these ids are down."""
        if not self.voters:
            return "unknown"
        left = self._left(away)
        if len(left) < self._majority:
            return "lost"
        is_touched = self.may_be_any or any(voter in away for voter in self.voters)
        is_shown = not self.is_assumed and len(left - self.unheard.keys()) >= self._majority
        return "unknown" if is_touched and not is_shown else "kept"

    def reasons(self, away: Collection[int]) -> list[str]:
        """Why the fate is not "kept"; nothing if it is."""
        fate = self.fate(away)
        if fate == "kept":
            return []
        if not self.voters:
            return [NO_VOTERS]
        found = [reason for voter, reason in self.absent.items() if voter not in away]
        if fate == "unknown" and self.is_assumed:
            return [*found, ASSUMED_VOTERS]
        if fate == "unknown":
            return found + [reason for voter, reason in self.unheard.items() if voter not in away]
        left = sorted(self._left(away))
        rest = f"only voter{'s'[: len(left) > 1]} {numbers(left)}" if left else "none"
        return [*found, f"the quorum needs {self._majority} of {len(self.voters)} voters, and {rest} would be left"]

    @property
    def _majority(self) -> int:
        return len(self.voters) // 2 + 1

    def _left(self, away: Collection[int]) -> set[int]:
        return {voter for voter in self.voters if voter not in away and voter not in self.absent}


def survey(state: State, named: Collection[int] | None, reports: Reports | None, *, is_present: bool) -> Outlook:
    """The outlook at a state. `named` are the voters as far as they are known apart from the state.

    `is_present`: the state is that of a running cluster now. Then `reports` is None if its leader did not report.
    """
    in_log = () if state.voters is None else [voter.id for voter in state.voters.voters]
    known = reports or in_log or named
    voters = tuple(sorted(known or state.controllers.all_keys()))
    absent, unheard = {}, {}
    for voter in voters:
        broker = state.brokers.get(voter)
        if reports and (problem := reports[voter]) is not None:
            absent[voter] = problem.text
        elif broker is not None and not broker.active:
            absent[voter] = (
                f"voter {voter} does not count, because its broker is {'fenced' if broker.fenced else 'shutting down'}"
                ": start that server, or wait until it has started"
            )
        elif is_present and not reports:
            unheard[voter] = (
                f"the active controller has not reported whether voter {voter} follows it: see HEALTH, and "
                "then ask again"
            )
        elif not is_present and broker is None:
            unheard[voter] = f"the log does not show whether voter {voter} was running: ask a running node, without at="
    is_assumed = not known and bool(voters)
    may_be_any = is_assumed and any(state.brokers.get(voter) is not None for voter in voters)
    return Outlook(voters, absent, unheard, is_assumed, may_be_any)


def tolerance(reports: Reports) -> tuple[int, list[Reason]]:
    """How many more voters may be lost before writes stop, and the reasons for HEALTH."""
    problems = [problem for problem in reports.values() if problem is not None]
    majority = len(reports) // 2 + 1
    spare = len(reports) - len(problems) - majority
    if problems and spare <= 0:
        problems.append(no_spare_voter(len(reports)))
    return max(0, spare), problems


def no_spare_voter(voters: int) -> Reason:
    """The HEALTH reason that losing one more of this many voters would stop writes."""
    text = f"losing another voter would mean quorum loss: writes need {voters // 2 + 1} of {voters} voters"
    return Reason(ReasonCode.NO_SPARE_VOTER, text)
