"""Holds back the elections and moves that would delete records, as `brokers.catch_up` finds them.

A move that removes the leader is an election too: the controller picks another leader as soon as the new replicas have
reached the high watermark. Nothing can delay that, so the check comes before the move starts. If the partition is under
min ISR during the copy, the high watermark stands still, and the move is cancelled as soon as records pile up above it.

Min ISR is limited to the number of replicas, including the new ones. So the move itself can put a healthy partition
under min ISR, such as one with a single replica and min.insync.replicas=2.
"""

from collections.abc import Collection, Iterable, Mapping

import trio

from yakt.ops.brokers.admin import Admin, Failure, PartitionState, Resource
from yakt.ops.brokers.catch_up import Handover, Lag, Lags, Overloads, describe_overload, find_lags, read_lags
from yakt.ops.brokers.model import PartitionName, some_partitions
from yakt.ops.reassign.executor.refusals import MIN_ISR
from yakt.ops.reassign.executor.report import Report
from yakt.ops.reassign.executor.states import Observation
from yakt.ops.reassign.model import Entry, name_of, new_brokers

UNKNOWN_S = 10.0
"""How long to wait for logs that cannot be compared. A plan may be meant to rescue partitions from a silent broker."""
_ADVICE = f"stop such producers, or lower {MIN_ISR}"


class Handovers:
    """The checks of one run. They return a reason for each partition that has to wait, and print their own warnings."""

    def __init__(self, admin: Admin, report: Report) -> None:
        self._admin = admin
        self._report = report
        self._overloads = Overloads()
        self._unknown_since: dict[Handover, float] = {}
        self._min_isr: dict[str, int] = {}
        """The values at the start of the run, for the topics that have something to copy."""
        self._uncommitted: Lags = {}
        """What `find_endangered` has seen in the last round."""
        self._harmless: dict[Handover, int] = {}
        """For each running move under min ISR, the number of uncommitted records at the first look."""
        self._warnings: set[str] = set()

    async def check_elections(self, partitions: Mapping[PartitionName, PartitionState]) -> dict[PartitionName, str]:
        """Check the elections of these partitions' preferred leaders."""
        online = {name: state for name, state in partitions.items() if state.leader >= 0}
        return await self._check([Handover(name, state.leader, state.replicas[0]) for name, state in online.items()])

    async def check_moves(self, entries: Iterable[Entry], seen: Observation) -> dict[PartitionName, str]:
        """Check moves that are about to start."""
        removing = _removing_leader(entries, seen)
        return await self._check([_handover_of(entry, seen) for entry in removing])

    async def begin(self, entries: Collection[Entry], seen: Observation) -> None:
        """Read the min ISR of the unfinished entries, and warn of the moves that it makes risky."""
        topics = {Resource.topic(entry.topic) for entry in entries if new_brokers(entry)}
        for topic, found in (await self._admin.describe_configs(topics, (MIN_ISR,))).items():
            # Without a throttle, the user needs no permission to read configs.
            if not isinstance(found, Failure) and MIN_ISR in found:
                self._min_isr[topic.name] = int(found[MIN_ISR].value or 1)

        if exposed := [name_of(entry) for entry in self._exposed(entries, seen)]:
            self._warn_once(
                f"{some_partitions(exposed)} will be under min ISR while the leader's replica is moved, so records "
                f"that are written with acks=1 meanwhile can be lost: {_ADVICE}"
            )

    async def find_endangered(self, copying: Iterable[Entry], seen: Observation) -> dict[Entry, str]:
        """The running moves whose completion would delete records, with the reason. Call this once in each round."""
        entries = {_handover_of(entry, seen): entry for entry in self._exposed(copying, seen)}
        earlier = self._uncommitted
        self._uncommitted = await read_lags(self._admin, entries)

        # Writes with acks=all leave a few uncommitted records when a follower fails, but are refused from then on. So
        # only the records after the first look prove that somebody writes with acks=1.
        self._harmless = {handover: count for handover, count in self._harmless.items() if handover in entries}
        for handover in entries:
            first = self._uncommitted.get(handover)
            if not isinstance(first, Failure):
                self._harmless.setdefault(handover, 0 if first is None else first.records)

        reasons = {}
        for handover, lag in self._uncommitted.items():
            before = earlier.get(handover)
            if not isinstance(lag, Lag) or not isinstance(before, Lag):
                continue
            does_watermark_stand_still = lag.successor_end == before.successor_end
            has_new_records = lag.leader_end > before.leader_end or lag.records > self._harmless[handover]
            if does_watermark_stand_still and has_new_records:
                reasons[entries[handover]] = (
                    f"it would delete the records that are being written with acks=1 under min ISR: {_ADVICE}, and run "
                    "apply again"
                )
        return reasons

    def _exposed(self, entries: Iterable[Entry], seen: Observation) -> list[Entry]:
        """The moves that remove the leader, and that are under min ISR while they copy."""
        copying = filter(new_brokers, _removing_leader(entries, seen))
        return [entry for entry in copying if len(seen.partition(entry).isr) < self._min_isr.get(entry.topic, 1)]

    async def _check(self, handovers: Collection[Handover]) -> dict[PartitionName, str]:
        asked_at = trio.current_time()
        lags = await find_lags(self._admin, handovers)
        self._overloads.note(handovers, lags)

        reasons = {}
        for handover in handovers:
            lag = lags.get(handover)
            unknown_since = self._unknown_since.pop(handover, asked_at)
            if lag is None:
                continue
            if isinstance(lag, Failure):
                self._unknown_since[handover] = unknown_since
                if self._overloads.was_behind(handover) or trio.current_time() - unknown_since < UNKNOWN_S:
                    reasons[handover.name] = f"the logs of its replicas cannot be compared: {lag}"
                else:
                    self._warn_once(
                        f"the logs of broker {handover.leader} and its followers cannot be compared, so the change of "
                        f"the leader may lose records that were written with acks=1: {lag}"
                    )
            elif self._overloads.is_overloaded(handover):
                self._warn_once(describe_overload(handover))
            else:
                reasons[handover.name] = _why_held(handover)
        return reasons

    def _warn_once(self, text: str) -> None:
        if text not in self._warnings:
            self._warnings.add(text)
            self._report.warnings([text])


def _handover_of(move: Entry, seen: Observation) -> Handover:
    return Handover(name_of(move), seen.partition(move).leader, None)


def _removing_leader(entries: Iterable[Entry], seen: Observation) -> list[Entry]:
    online = (entry for entry in entries if seen.partition(entry).leader >= 0)
    return [entry for entry in online if seen.partition(entry).leader not in entry.replicas]


def _why_held(handover: Handover) -> str:
    """The reason has no count of records, because a row is printed whenever it changes."""
    if handover.successor is not None:
        return f"its new preferred leader, broker {handover.successor}, is in the ISR, but has not caught up"
    return (
        f"the move could delete the records of broker {handover.leader} that are not committed: if the partition is "
        f"under min ISR, start its other brokers, or first replace them with a plan that keeps broker {handover.leader}"
    )
