"""Makes a roll wait before elections and restarts that would delete records, as `brokers.catch_up` finds them."""

from collections.abc import Collection

import trio

from yakt.ops.brokers.admin import Admin, Failure
from yakt.ops.brokers.catch_up import Handover, Lag, find_lags
from yakt.ops.brokers.model import some_partitions
from yakt.ops.brokers.overloads import Overloads, describe_overload
from yakt.ops.roll.report import Report
from yakt.ops.roll.rounds import Check


class Handovers:
    """The checks during one wait of the roll."""

    def __init__(self, admin: Admin, report: Report) -> None:
        self._admin = admin
        self._report = report
        self._overloads = Overloads()

    async def why_wait_for_followers(self, check: Check, ids: Collection[int]) -> str | None:
        """Why these brokers could not take over all partitions in whose ISRs they are, or None."""
        handovers = [
            Handover((row.topic, row.partition), row.leader, broker_id)
            for broker_id in ids
            for row in check.online_partitions_of(broker_id)
            if broker_id in row.isr and broker_id != row.leader
        ]
        return await self._why_wait(check, handovers)

    async def why_wait_for_leaders(self, check: Check, ids: Collection[int]) -> str | None:
        """Why these brokers must not give up their leaderships yet, or None."""
        led = (row for broker_id in ids for row in check.online_partitions_of(broker_id) if row.leader == broker_id)
        handovers = []
        for row in led:
            name = (row.topic, row.partition)
            # The controller's choice depends on its release and on demotions, so every candidate counts.
            if followers := [member for member in row.isr if member != row.leader]:
                handovers += [Handover(name, row.leader, follower) for follower in followers]
            elif not all(map(check.is_down, row.elr)):
                handovers.append(Handover(name, row.leader, None))
        return await self._why_wait(check, handovers)

    async def _why_wait(self, check: Check, handovers: Collection[Handover]) -> str | None:
        lags = await find_lags(self._admin, handovers)
        self._overloads.note(handovers, lags, trio.current_time())

        warnings = []
        for handover in sorted(lags, key=lambda handover: handover.name):
            topic, _ = handover.name
            reason = _describe_lag(handover, lags[handover])
            if handover.successor is None:
                # WHATIF allows this only with --except, and no follower may be able to fetch until this restart.
                warnings.append(f"the restart of broker {handover.leader} can delete uncommitted records of {topic}")
            elif isinstance(lags[handover], Failure) or not self._overloads.is_overloaded(handover):
                return reason
            elif check.has_spare_replica(handover.name):
                # The roll has not caused this lag, and any other election would lose as much.
                warnings.append(describe_overload(handover))
            else:
                return f"{reason}. It copies no faster than the producers write, so slow them down"
        for warning in warnings:
            self._report.warn_once(warning)
        return None


def _describe_lag(handover: Handover, lag: Lag | Failure) -> str:
    """Why a handover to a member of the ISR has to wait. The details that keep changing come after a colon."""
    name = some_partitions([handover.name])
    if isinstance(lag, Failure):
        return f"the logs of {name} cannot be compared: {lag}"
    return (
        f"broker {handover.successor} is in the ISR, but has not caught up: it lacks {lag.records} records of {name}, "
        f"which broker {handover.leader} leads"
    )
