"""Observers that fetch the log through an adapter, such as Kafka's brokers. There may be thousands of them.

Theory of operation. They get committed records only, so one response tells them both the records and their commit, and
all observers at the same offset can get the same response. Their fetches wait here, and not in the core:

    parked ---- a commit, a new leader, or the end of its time ----> current ----> answered
                               far behind, or fetching a snapshot:   behind -----> answered

`current` and `behind` are each answered in rounds (`yakt.node.fetch_rounds`), so observers that catch up do not hold up
those that have. An observer has one request at a time, and sends the next when it has read the response: one that is
slow just takes part in fewer rounds.
"""

from typing import cast

import trio

from yakt.errors import RefusedError
from yakt.ids import NEVER
from yakt.node.fetch_rounds import FetchRounds, Request, WaitingFetch
from yakt.node.interface import Shared
from yakt.node.leadership import Leadership
from yakt.node.replica.driver import Driver
from yakt.raft.events import ObserverId, Received
from yakt.raft.messages import FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, Message

BEHIND_RECORDS = 1000
"""An observer that lacks more committed records than this is catching up."""
WAIT_MAX_MS = 500
"""The longest that a fetch is parked. Kafka's brokers ask for the same."""
SEARCH_PAUSE_S = 0.02
"""Between two searches for parked fetches whose time is over, so that one search finds many."""


class Observers:
    """All observers of one node that are not peers. Nothing is answered unless `run` is running."""

    _driver: Driver

    def __init__(self) -> None:
        self.count = 0
        """How many are open."""
        self.parked: list[WaitingFetch] = []
        self.current = FetchRounds(self._ask_core, rests=True)
        self.behind = FetchRounds(self._ask_core, rests=False)
        self._parked_until = trio.CancelScope()
        self._response: Message | None = None

    def open(self, driver: Driver) -> "LogObserver":
        """A new observer. Raises RefusedError (OVERLOADED) if there are too many."""
        self._driver = driver
        limit = driver.core.quorum.config.observers_max
        if self.count >= limit:
            message = f"{limit} observers fetch from this node already; raise observers in [limits]"
            raise RefusedError("OVERLOADED", message, retry=True, details={"limit": "observers"})
        self.count += 1
        return LogObserver(self)

    async def run(self, driver: Driver, leadership: Leadership) -> None:
        """Answer fetches until cancelled."""
        driver.on_commit = self._release_all
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self.current.run, driver.core)
            nursery.start_soon(self.behind.run, driver.core)
            nursery.start_soon(self._release_in_time)
            while True:
                await leadership.wait_change()
                self._release_all()

    async def fetch(self, request: FetchRequest) -> Shared[FetchResponse]:
        """See `Observer.fetch`."""
        driver = self._driver
        now = driver.environment.now()
        if driver.loader.active is not None:
            driver.loader.active.note_observer(now)
        if not driver.core.admit_observer(now, request):
            await trio.lowlevel.checkpoint()
            return Shared(cast(FetchResponse, self._ask_core(request)))
        waiting = WaitingFetch(request)
        committed = driver.core.leader_high_watermark or 0
        known = request.fetch_offset if request.high_watermark is None else request.high_watermark
        if committed - request.fetch_offset > BEHIND_RECORDS:
            self.behind.add((waiting,))
            return await self.behind.response_to(waiting)
        if committed > request.fetch_offset or committed > known or request.max_wait_ms == 0:
            self.current.add((waiting,))
        else:
            waiting.deadline = trio.current_time() + min(request.max_wait_ms, WAIT_MAX_MS) / 1000
            self.parked.append(waiting)
            if waiting.deadline < self._parked_until.deadline:
                self._parked_until.deadline = waiting.deadline
        return await self.current.response_to(waiting)

    async def fetch_snapshot(self, request: FetchSnapshotRequest) -> Shared[FetchSnapshotResponse]:
        """See `Observer.fetch_snapshot`."""
        waiting = WaitingFetch(request)
        self.behind.add((waiting,))
        return await self.behind.response_to(waiting)

    def _release_all(self) -> None:
        if self.parked:
            self.current.add(self.parked)
            self.parked = []

    async def _release_in_time(self) -> None:
        while True:
            first = min((waiting.deadline for waiting in self.parked), default=NEVER)
            with trio.CancelScope(deadline=first) as self._parked_until:
                await trio.sleep_forever()
            until = trio.current_time()
            self.current.add([waiting for waiting in self.parked if waiting.deadline <= until])
            self.parked = [waiting for waiting in self.parked if waiting.deadline > until]
            await trio.sleep(SEARCH_PAUSE_S)

    def _ask_core(self, request: Request) -> Message:
        self._driver.take(Received(ObserverId(0), request, 0))
        response, self._response = self._response, None
        assert response is not None, "the core answers an observer at once"
        return response

    def deliver(self, observer_id: ObserverId, message: Message, correlation: int) -> None:
        """The environment hands over the core's response to an observer."""
        self._response = message


class LogObserver:
    """Implements `yakt.node.interface.Observer`."""

    def __init__(self, observers: Observers) -> None:
        self._observers = observers
        self.fetch = observers.fetch
        self.fetch_snapshot = observers.fetch_snapshot

    def close(self) -> None:
        """See `Observer.close`."""
        self._observers.count -= 1
