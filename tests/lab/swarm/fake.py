"""A swarm on a real controller, without sockets: lines are parsed, decided and committed at once, in simulated time."""

import random
from collections import Counter
from collections.abc import Callable
from typing import Any

from tests.controller.cluster import Cluster
from yakt.client.replies import Event
from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.image.describe import describe
from yakt.image.tables import Change
from yakt.lab.sessions.orders import Order, read_order
from yakt.lab.sessions.settings import Completed, Notice, SwarmRequest, SwarmSettings
from yakt.lab.swarm.machine import ChangesMissed, MetadataChanged, Stage, Swarm, SwarmEvent, SwarmTimerFired
from yakt.line.grammar import parse
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import ListPartitions
from yakt.metadata.request import Request
from yakt.metadata.rows import PartitionRow
from yakt.queries.answer import answer

SETTINGS: dict[str, Any] = {
    "name": "t", "brokers": 6, "base_id": 1001, "racks": 3, "topics": 2, "partitions": 4, "replication": 3,
    "session_ms": 9000, "heartbeat_ms": 2000, "chaos_s": None,
}  # fmt: skip


def _event(change: Change) -> Event:
    return Event(change.kind, change.offset, describe(change))


class SimulatedSwarm:
    """A swarm and its controller. `loses` says of each request whether its result is lost."""

    def __init__(
        self,
        seed: str = "1",
        loses: Callable[[SwarmRequest], bool] = lambda _: False,
        cluster: Cluster | None = None,
        **changes: Any,
    ) -> None:
        self.settings = SwarmSettings(**{**SETTINGS, **changes})
        self.cluster = cluster or Cluster()
        self.loses = loses
        self.lines: list[tuple[float, str]] = []
        self.told: list[Notice] = []
        self.requests: list[SwarmRequest] = []
        self._shown = len(self.cluster.told)
        self._orders = random.Random(seed).random
        self.machine = Swarm(self.settings, lambda name: random.Random(f"{seed}/{name}").random, self.now)

    @property
    def now(self) -> Instant:
        return Instant(self.cluster.now)

    def run(self, seconds: float) -> None:
        """Let this time pass."""
        end = self.cluster.now + seconds
        while True:
            due = min(float(self.machine.deadline), end)
            if due > self.cluster.now:
                self.cluster.wait(due - self.cluster.now)
                self._watch()
                self._answer_all()
            if self.machine.deadline > end:
                return
            self.step(SwarmTimerFired())

    def until(self, stage: Stage, seconds: float = 60) -> None:
        """Run until the swarm has reached this stage."""
        end = self.cluster.now + seconds
        while self.machine.stage is not stage:
            assert self.cluster.now < end, f"still {self.machine.stage}: {self.machine.status()}"
            self.run(0.1)

    def order(self, text: str) -> None:
        order = read_order(text, self.settings, self._orders)
        assert isinstance(order, Order)
        self.step(order)

    def step(self, event: SwarmEvent) -> None:
        """Give the swarm an event, and answer all requests that follow from it."""
        self._take(self.machine.step(self.now, event))
        self._answer_all()

    def miss_changes(self) -> None:
        """The swarm only learns that it has missed the changes since its last step."""
        self._shown = len(self.cluster.told)
        self.step(ChangesMissed())

    def _answer_all(self) -> None:
        while self.requests:
            requests, self.requests = self.requests, []
            for request in requests:
                self.lines.append((self.cluster.now, request.line))
                result = self._answer(request.line)
                self._watch()
                self._take(self.machine.step(self.now, Completed(request, None if self.loses(request) else result)))

    def _take(self, effects: list[SwarmRequest | Notice]) -> None:
        self.requests += [effect for effect in effects if isinstance(effect, SwarmRequest)]
        self.told += [effect for effect in effects if isinstance(effect, Notice)]

    def _answer(self, line: str) -> Result:
        parsed = parse(line.encode())
        assert parsed is not None
        asked = parsed.request
        assert isinstance(asked, Request), f"{line}: {asked}"
        try:
            if isinstance(asked.command, ListPartitions):
                return answer(self.cluster.image, asked.command)
            return Answer(self.cluster.do(asked.command))
        except RefusedError as refusal:
            return refusal

    def _watch(self) -> None:
        fresh = [change for change in self.cluster.told[self._shown :] if not change.implied]
        if self._shown < len(self.cluster.told):
            self._shown = len(self.cluster.told)
            self._take(
                self.machine.step(self.now, MetadataChanged(list(map(_event, fresh)), self.cluster.image.end_offset))
            )

    # --- results ------------------------------------------------------------------------------------------------------

    def fenced(self) -> set[int]:
        return {row.id for row in self.cluster.image.brokers.rows() if row.fenced}

    def partitions(self) -> list[PartitionRow]:
        return [row for row in self.cluster.image.partitions.rows() if row.replicas]

    def shrunk(self) -> list[PartitionRow]:
        return [row for row in self.partitions() if len(row.isr) < len(row.replicas)]

    def reason(self, beginning: str, since: float = 0) -> int:
        """How many requests began with this text."""
        return Counter(at >= since and line.startswith(beginning) for at, line in self.lines)[True]
