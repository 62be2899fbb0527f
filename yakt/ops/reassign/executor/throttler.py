"""Sets and removes replication throttles in the cluster. The `Ledger` decides which changes are needed.

Each change takes three steps: read the current configs, save in the plan file how to undo the change, and send it.
Because of that order, a later run can remove the throttles even if this process is killed.
"""

from collections.abc import Collection

import trio

from yakt.kafka.error_codes import ErrorCode
from yakt.metadata.answers import Row
from yakt.ops.brokers.admin import Admin, Resource
from yakt.ops.brokers.model import LIST_KEYS, RATE_KEYS
from yakt.ops.reassign.executor.ledger import Ledger, empty_lists
from yakt.ops.reassign.model import Entry
from yakt.ops.reassign.plan_file import LockedPlan
from yakt.ops.reassign.planner.brokers import listed

SMALL_PLAN = 2000
"""The maximum number of entries for which the plan file is rewritten whenever a throttle changes. Rewriting a larger
file that often would be too slow, so a large plan records all replicas that it will throttle once, at the start.
"""
REMOVAL_ATTEMPTS, REMOVAL_PAUSE_S = 10, 0.2


class Throttler:
    """Manages the throttles for one run of `apply` or `cancel`.

    `rate` is in bytes per second, or None for a run without a throttle. In all methods, `live` contains the ids of the
    brokers that are currently alive.
    """

    def __init__(self, admin: Admin, file: LockedPlan, rate: int | None) -> None:
        self._admin = admin
        self._file = file
        self._is_small = len(file.plan.entries) <= SMALL_PLAN
        self.ledger = Ledger(file.throttles, rate)

    async def prepare(self, moving: Collection[Entry], waiting: Collection[Entry], live: Collection[int]) -> None:
        """Record in advance which replicas a large plan will throttle. Does nothing for a small plan.

        `moving` are the entries whose reassignments are in progress, and `waiting` are the entries not yet started.

        An earlier, interrupted run may have left throttles on the waiting entries. Those throttles are removed first,
        because the ledger would otherwise assume that the operator had set them, and would never remove them.
        """
        if self._is_small or self.ledger.rate is None:
            return
        await self.throttle_only(moving, live)
        topics = {Resource.topic(entry.topic) for entry in waiting}
        self.ledger.reserve(waiting, await self._admin.describe_configs(topics, LIST_KEYS))

    async def look_for_erased(self, moves: Collection[Entry], live: Collection[int]) -> None:
        """Check whether another tool has deleted the throttles of these moves. `throttle_only` then sets them again."""
        if resources := self.ledger.in_use(moves, live):
            self.ledger.notice_erased(moves, await self._admin.describe_configs(resources, (*RATE_KEYS, *LIST_KEYS)))

    def warnings(self) -> list[Row]:
        """Return a warning if `remove_all` did not restore some brokers' rates because somebody else changed them."""
        if not self.ledger.replaced:
            return []
        text = (
            f"the throttle rates of broker {listed(self.ledger.replaced)} were not restored, because somebody else has "
            "changed them; if that was apply with another plan, it will leave this plan's rate behind, so delete "
            f"{' and '.join(RATE_KEYS)} on those brokers after it has finished"
        )
        return [Row("warning", {"msg": text})]

    async def throttle_only(self, moves: Collection[Entry], live: Collection[int]) -> None:
        """Throttle these moves, and remove this plan's throttles from all other partitions.

        If a broker or topic cannot be changed, the error is stored in `ledger.failures`, and the next call tries again.
        """
        ledger = self.ledger
        due = ledger.due(moves, live)
        while due:
            changes = ledger.decide(moves, await self._admin.describe_configs(due, (*RATE_KEYS, *LIST_KEYS)))
            if ledger.must_record:
                self._file.record(ledger.throttles())
                ledger.must_record = False
            ledger.confirm(changes, await self._admin.alter_configs(changes))
            # A request can either add entries to a topic's list of throttled replicas or remove entries from it, and
            # only a limited number of them. A topic may therefore need several requests. The loop terminates, because
            # each successful request leaves fewer changes, and a topic whose request has failed is not retried.
            topics = {one for one in due if one == Resource.topic(one.name) and one not in ledger.failures}
            due = [resource for resource in ledger.due(moves, live) if resource in topics]
        if self._is_small:
            self._save_if_changed()

    async def remove_all(self) -> list[Row]:
        """Remove this plan's throttles. Returns a row for each broker or topic that may still have a throttle."""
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
        await self._admin.alter_configs(empty_lists(cleaned))  # Errors are ignored: an empty list throttles nothing.
        return self._remaining(live)

    def close(self) -> None:
        """Update the plan file, so that it no longer lists throttles that were never set or have been removed."""
        self.ledger.drop_unneeded()
        self._save_if_changed()

    def _save_if_changed(self) -> None:
        if (throttles := self.ledger.throttles()) != self._file.throttles:
            self._file.record(throttles)

    def _remaining(self, live: Collection[int]) -> list[Row]:
        """Return a row for each broker and topic whose throttle is still in the plan file, with the reason why."""

        def reason(resource: Resource) -> str:
            failure = self.ledger.failures.get(resource, ErrorCode.REQUEST_TIMED_OUT.name)
            return f"this plan's throttle could not be removed: {failure}; run the same command again"

        dead_reason = (
            "this plan's throttle rates remain, because the broker is not alive: run the same command again when it "
            "is back; they cannot be removed once it is unregistered"
        )
        brokers = [record.broker for record in self._file.throttles.rates]
        topics = dict.fromkeys(record.topic for record in self._file.throttles.lists)
        return [
            *(
                Row("throttle", {"broker": one, "reason": reason(Resource.broker(one)) if one in live else dead_reason})
                for one in brokers
            ),
            *(Row("throttle", {"topic": one, "reason": reason(Resource.topic(one))}) for one in topics),
        ]
