"""Carries out what the `Ledger` decides: reads the configs, writes the plan file, and only then changes the configs."""

from collections.abc import Collection

import trio

from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.answers import Row
from yakt.ops.brokers.admin import Admin, Resource
from yakt.ops.reassign.executor.ledger import LIST_KEYS, RATE_KEYS, Ledger, empty_lists
from yakt.ops.reassign.model import Entry
from yakt.ops.reassign.plan_file import LockedPlan
from yakt.ops.reassign.planner.brokers import listed

SMALL_PLAN = 2000
"""Up to this many entries, the file is rewritten for each change of a throttle. `ledger` explains larger plans."""
REMOVAL_ATTEMPTS, REMOVAL_PAUSE_S = 10, 0.2


class Throttler:
    """The throttles of one run."""

    def __init__(self, admin: Admin, file: LockedPlan, rate: int | None) -> None:
        self._admin = admin
        self._file = file
        self._is_small = len(file.plan.entries) <= SMALL_PLAN
        self.ledger = Ledger(file.throttles, rate)

    async def prepare(self, moving: Collection[Entry], waiting: Collection[Entry], live: Collection[int]) -> None:
        """For a large plan, replace what an earlier run has reserved by the list entries that this run will need."""
        if self._is_small or self.ledger.rate is None:
            return
        await self.throttle_only(moving, live)
        topics = {Resource.topic(entry.topic) for entry in waiting}
        self.ledger.reserve(waiting, await self._admin.describe_configs(topics, LIST_KEYS))

    async def look_for_erased(self, moves: Collection[Entry], live: Collection[int]) -> None:
        """Have the next `throttle_only` set again what somebody else has taken from these moves."""
        if resources := self.ledger.in_use(moves, live):
            self.ledger.notice_erased(moves, await self._admin.describe_configs(resources, (*RATE_KEYS, *LIST_KEYS)))

    def warnings(self) -> list[Row]:
        """What the operator should know after `remove_all`, although nothing of ours is set now."""
        if not self.ledger.replaced:
            return []
        text = (
            f"somebody else has changed the throttle rates of broker {listed(self.ledger.replaced)}, so they stay; if "
            "that was apply with another plan, it restores our rate when it ends: then delete "
            f"{' and '.join(RATE_KEYS)} there"
        )
        return [Row("warning", {"msg": text})]

    async def throttle_only(self, moves: Collection[Entry], live: Collection[int]) -> None:
        """Throttle these moves and no others. A resource that fails is in `ledger.failures`, and is due next time."""
        ledger = self.ledger
        due = ledger.due(moves, live)
        while due:
            changes = ledger.decide(moves, await self._admin.describe_configs(due, (*RATE_KEYS, *LIST_KEYS)))
            if ledger.must_record:
                self._file.record(ledger.throttles())
                ledger.must_record = False
            ledger.confirm(changes, await self._admin.alter_configs(changes))
            # A topic with many or mixed changes needs more requests. Each of them brings it closer to the end.
            again = {one for one in due if one == Resource.topic(one.name) and one not in ledger.failures}
            due = [resource for resource in ledger.due(moves, live) if resource in again]
        if self._is_small:
            self._tidy_file()

    async def remove_all(self) -> list[Row]:
        """Remove our throttles. Returns a row for each broker or topic on which one may remain."""
        self.ledger.rate = None
        live: Collection[int] = ()
        for attempt in range(REMOVAL_ATTEMPTS):
            live = (await self._admin.metadata(())).brokers
            if not self.ledger.due((), live):
                break
            await trio.sleep(REMOVAL_PAUSE_S * attempt)
            await self.throttle_only((), live)
        self.close()
        cleaned = await self._admin.describe_configs(self.ledger.cleaned_topics(), LIST_KEYS)
        await self._admin.alter_configs(empty_lists(cleaned))  # An empty list throttles nothing, so this may fail.
        return self._remaining(live)

    def close(self) -> None:
        """Leave in the file only what may be set in the cluster."""
        self.ledger.drop_unneeded()
        self._tidy_file()

    def _tidy_file(self) -> None:
        if (throttles := self.ledger.throttles()) != self._file.throttles:
            self._file.record(throttles)

    def _remaining(self, live: Collection[int]) -> list[Row]:
        def reason(resource: Resource) -> str:
            failure = self.ledger.failures.get(resource, ErrorCode.REQUEST_TIMED_OUT.name)
            return f"this plan's throttle could not be removed: {failure}; run the same command again"

        dead = (
            "this plan's throttle rates remain, because the broker is not alive: run the same command again when it "
            "is back; they cannot be removed once it is unregistered"
        )
        brokers = [record.broker for record in self._file.throttles.rates]
        topics = dict.fromkeys(record.topic for record in self._file.throttles.lists)
        return [
            *(
                Row("throttle", {"broker": one, "reason": reason(Resource.broker(one)) if one in live else dead})
                for one in brokers
            ),
            *(Row("throttle", {"topic": one, "reason": reason(Resource.topic(one))}) for one in topics),
        ]
