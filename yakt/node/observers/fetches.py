"""Observers that fetch the log through an adapter, such as Kafka's brokers. There may be thousands of them.

Theory of operation. They get committed records only, so one response tells them both the records and their commit, and
all observers at the same offset can get the same response. Their fetches wait here, and not in the core:

    parked ---- a commit, a new leader, or the end of its time ----> the budget for fetches ----> answered
    far behind ---- a place (`catch_up_slots`) --------------------> the budget for downloads --> answered

So observers that catch up do not hold up those that have. One that is far behind, and has not had its turn in time,
gets an empty response before it would give up, and asks again. An observer has one request at a time, and sends the
next when it has read the response: one that is slow just gets fewer and larger responses.

What a broker that has caught up will ask next is known. So it is parked before its request is read, and its task runs
once for each response, not twice.
"""

from collections.abc import Coroutine
from typing import Any, cast

import trio
from msgspec.structs import replace

from yakt import budget
from yakt.errors import RefusedError
from yakt.ids import NEVER
from yakt.node.interface import SharedResult
from yakt.node.leadership import Leadership
from yakt.node.observers.catch_up_slots import SLOTS, WAIT_MAX_S, CatchUpSlots
from yakt.node.observers.shared_responses import SharedResponses
from yakt.node.replica.driver import Driver
from yakt.raft.messages import FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse
from yakt.tasks import start_supervised

BEHIND_RECORDS = 10_000
"""A new observer that lacks more committed records than this is catching up. It must be more than a busy leader commits
between two of its fetches, or it would keep its place for as long as the load lasts."""
WAIT_MAX_MS = 500
"""The longest that a fetch is parked. Kafka's brokers ask for the same."""
UNREAD_S = 0.05
"""The longest that an observer's next request stays unread while there are no new records."""
BEHIND_WAIT_S = 1.0
"""The longest that a fetch waits for its turn to catch up. Kafka's brokers give up after 2 s."""
CROWD_SIZE_MAX = 256 * 1024
"""Bytes in a response to an observer without a place, unless one batch is larger, if many may get one at a time."""
LATE_PIECE_SIZE = 4096
"""Bytes of a snapshot for a broker that has not had its turn within BEHIND_WAIT_S. The broker asks for the rest."""
SEARCH_PAUSE_S = 0.02
"""Between two searches for parked fetches whose time is over, so that one search finds many."""
KEPT_S = 5.0
"""Shared responses are dropped when nobody has fetched for this long."""


class Observers:
    """All observers of one node that are not peers. No parked fetch is answered unless `run` is running."""

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self.count = 0
        """How many are open."""
        self.parked: list[tuple[float, budget.Ticket]] = []
        """Each with the time until which it is parked."""
        self.slots = CatchUpSlots()
        self.current = SharedResponses(driver.answer_observer)
        self.behind = SharedResponses(driver.answer_observer)
        self._parked_until = trio.CancelScope()

    def open(self) -> "LogObserver":
        """A new observer. Raises RefusedError (OVERLOADED) if there are too many."""
        limit = self._driver.core.quorum.config.observers_max
        if self.count >= limit:
            message = f"{limit} observers fetch from this node already; raise observers in [limits]"
            raise RefusedError("OVERLOADED", message, retry=True, details={"limit": "observers"})
        self.count += 1
        return LogObserver(self)

    async def run(self, leadership: Leadership) -> None:
        """Release parked fetches until cancelled."""
        async with trio.open_nursery() as nursery:
            start_supervised(nursery, "fetch timeouts", self._release_in_time)
            start_supervised(nursery, "shared responses", self._drop_unused)
            start_supervised(nursery, "fetches at a leader change", self._release_at_leader_change, leadership)

    async def _release_at_leader_change(self, leadership: Leadership) -> None:
        while True:
            await leadership.wait_change()
            self.slots.clear()  # Brokers go to the next leader, and may leave their connections open.
            self.release_all()

    async def fetch(self, observer: "LogObserver", request: FetchRequest) -> SharedResult[FetchResponse]:
        """See `Observer.fetch`."""
        core, observer.sent_until = self._driver.core, None
        if not self._admit(request):
            return await self._redirect(observer, request)
        committed = core.leader_high_watermark or 0
        if not observer.was_current:  # Otherwise it serves clients, and needs no place when a burst leaves it behind.
            if committed - request.fetch_offset > BEHIND_RECORDS:
                return await self._catch_up(observer, request)
            observer.was_current = True
            self.slots.leave(observer)
        known = request.fetch_offset if request.high_watermark is None else request.high_watermark
        if committed > request.fetch_offset or committed > known or request.max_wait_ms == 0:
            await budget.wait(budget.FETCHES)
        else:
            await self._park(min(request.max_wait_ms, WAIT_MAX_MS) / 1000).wait()
        return self._respond(observer, request)

    async def wait_for_records(self, observer: "LogObserver") -> None:
        """See `Observer.wait_for_records`."""
        if self._driver.high_watermark > (observer.sent_until or 0):
            ticket = budget.Ticket(budget.FETCHES)
            ticket.enqueue()  # even if there is time left: the observer needs a moment to send its request
        else:
            ticket = self._park(UNREAD_S)
        await ticket.wait()

    def fetch_new(self, observer: "LogObserver", request: FetchRequest) -> SharedResult[FetchResponse] | None:
        """See `Observer.fetch_new`."""
        has_news = (self._driver.core.leader_high_watermark or 0) > request.fetch_offset
        return self._respond(observer, request) if has_news and self._admit(request) else None

    def _admit(self, request: FetchRequest) -> bool:
        driver = self._driver
        now = driver.environment.now()
        if driver.loader.active is not None:
            driver.loader.active.note_observer(now)
        return driver.core.admit_observer(now, request)

    def _park(self, seconds: float) -> budget.Ticket:
        deadline, ticket = trio.current_time() + seconds, budget.Ticket(budget.FETCHES)
        self.parked.append((deadline, ticket))
        if deadline < self._parked_until.deadline:
            self._parked_until.deadline = deadline
        return ticket

    def _respond(self, observer: "LogObserver", request: FetchRequest) -> SharedResult[FetchResponse]:
        size_max = CROWD_SIZE_MAX if self.count > SLOTS else request.max_bytes
        shared = self.current.get(request, self._driver.core, size_max)
        records = shared.message.records
        is_following = records and request.replica is not None and request.max_wait_ms
        observer.sent_until = records[-1].end_offset if is_following else None
        return shared

    async def _catch_up(self, observer: "LogObserver", request: FetchRequest) -> SharedResult[FetchResponse]:
        """Tools, which have no node id, need no place. They would take an empty response for the end of the log."""
        core = self._driver.core
        with trio.move_on_after(NEVER if request.replica is None else BEHIND_WAIT_S):
            if request.replica is not None:
                await self._wait_for_slot(observer, request.replica.id)
            await budget.wait(budget.CATCHING_UP)
            size_max = CROWD_SIZE_MAX if request.replica is None else self.slots.size_for(observer, request.max_bytes)
            return self.behind.get(request, core, size_max)
        await budget.wait(budget.FETCHES, is_begun=True)
        return self.current.get_empty(request, core)

    async def _wait_for_slot(self, observer: "LogObserver", broker_id: int) -> None:
        await self.slots.wait(observer, has_deadline=not self._has_reached_controller(broker_id))

    def _has_reached_controller(self, broker_id: int) -> bool:
        """Whether the broker has registered or sent a heartbeat within WAIT_MAX_S.

        A registration in the image does not say so: it may be that of the broker's previous process. But the last
        heartbeat of that process is older than the wait of this one.
        """
        active = self._driver.loader.active
        row = None if active is None else active.image.brokers.get(broker_id)
        if active is None or row is None or (session := active.sessions.get(row.id, row.epoch)) is None:
            return False
        left_s = active.sessions.left_s(row.id, row.epoch, self._driver.environment.now())
        return left_s > 0 and session.length_s - left_s < WAIT_MAX_S

    async def _redirect(self, observer: "LogObserver", request: FetchRequest) -> SharedResult[FetchResponse]:
        """Name the leader, the point where the logs diverge, or a snapshot. The last of these needs a place."""
        await trio.lowlevel.checkpoint()
        await budget.wait(budget.FETCH_REQUESTS, is_begun=True)
        response = cast(FetchResponse, self._driver.answer_observer(request))
        if request.replica is not None and response.snapshot_id is not None:
            observer.was_current = False
            with trio.move_on_after(BEHIND_WAIT_S) as waiting:
                await self._wait_for_slot(observer, request.replica.id)
            await budget.wait(budget.FETCHES, is_begun=True)
            response = cast(
                FetchResponse, self._driver.answer_observer(request)
            )  # The leader or the snapshot may be another by now.
            if waiting.cancelled_caught and response.snapshot_id is not None:
                # No high watermark: the observer would take it to cover records of its own that nobody has compared.
                response = replace(response, snapshot_id=None, high_watermark=None)
        return SharedResult(response)

    async def fetch_snapshot(
        self, observer: "LogObserver", request: FetchSnapshotRequest
    ) -> SharedResult[FetchSnapshotResponse]:
        """See `Observer.fetch_snapshot`."""
        if request.replica is not None:
            self.slots.use(observer)
        with trio.move_on_after(NEVER if request.replica is None else BEHIND_WAIT_S):
            await budget.wait(budget.CATCHING_UP)
            return self.behind.get(request, self._driver.core, self.slots.size_for(observer, request.max_bytes))
        await budget.wait(budget.FETCHES, is_begun=True)
        return self.behind.get(request, self._driver.core, LATE_PIECE_SIZE)

    def release_all(self) -> None:
        """Let all parked fetches be answered, because records were committed or the leader has changed."""
        parked, self.parked = self.parked, []
        for _, ticket in parked:
            ticket.enqueue()

    async def _release_in_time(self) -> None:
        while True:
            first = min((deadline for deadline, _ in self.parked), default=NEVER)
            with trio.CancelScope(deadline=first) as self._parked_until:
                await trio.sleep_forever()
            until = trio.current_time()
            for deadline, ticket in self.parked:
                if deadline <= until:
                    ticket.enqueue()
            self.parked = [one for one in self.parked if one[0] > until]
            await trio.sleep(SEARCH_PAUSE_S)

    async def _drop_unused(self) -> None:
        while True:
            await trio.sleep(KEPT_S)
            self.current.drop_if_unused()
            self.behind.drop_if_unused()


class LogObserver:
    """Implements `yakt.node.interface.Observer`."""

    def __init__(self, observers: Observers) -> None:
        self.was_current = False
        """Whether it has been close to the end of the log."""
        self.sent_until: int | None = None
        """The end of the records in its last response, while it `is_following`."""
        self._observers = observers

    @property
    def is_following(self) -> bool:
        """See `Observer.is_following`."""
        return self.sent_until is not None

    def fetch(self, request: FetchRequest) -> Coroutine[Any, Any, SharedResult[FetchResponse]]:
        return self._observers.fetch(self, request)

    def wait_for_records(self) -> Coroutine[Any, Any, None]:
        return self._observers.wait_for_records(self)

    def fetch_new(self, request: FetchRequest) -> SharedResult[FetchResponse] | None:
        return self._observers.fetch_new(self, request)

    def fetch_snapshot(self, request: FetchSnapshotRequest) -> Coroutine[Any, Any, SharedResult[FetchSnapshotResponse]]:
        return self._observers.fetch_snapshot(self, request)

    def close(self) -> None:
        """See `Observer.close`."""
        self._observers.count -= 1
        self._observers.slots.leave(self)
