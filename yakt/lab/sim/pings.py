"""The pings by which a simulated node measures its round trips, as `yakt.peer.connection` does in a real one.

They travel like other messages: they wait behind large responses, in a partition, and at a node that is paused.
"""

from collections.abc import Callable
from typing import NamedTuple

import attrs

from yakt.ids import Instant, NodeId
from yakt.lab.sim.scheduler import Scheduler
from yakt.raft.distances import PING_EVERY_S, SAMPLES


class Ping(NamedTuple):
    """A ping, or its answer. `number` counts the pings on one connection."""

    number: int
    sent_at: Instant
    is_answer: bool = False


@attrs.define
class Pinger:
    """Pings each peer of one process once a second. `now` is the clock of that process."""

    scheduler: Scheduler
    now: Callable[[], Instant]
    send: Callable[[NodeId, Ping], None]
    _last: dict[NodeId, Ping] = attrs.Factory(dict)
    _answered_at: dict[NodeId, Instant] = attrs.Factory(dict)

    def start(self, peer: NodeId) -> None:
        """A connection has been opened."""
        self._ping(peer, 1)

    def stop(self) -> None:
        """The process has ended."""
        self._last.clear()
        self._answered_at.clear()

    def on_answer(self, peer: NodeId, answer: Ping) -> float | None:
        """Return the round trip; None if another answer has arrived since this ping was sent."""
        now = self.now()
        if answer.sent_at < self._answered_at.get(peer, answer.sent_at):
            return None
        self._answered_at[peer] = now
        if answer.number < SAMPLES:
            self.scheduler.after(0.0, self._ping_again, peer, answer._replace(is_answer=False))
        return now - answer.sent_at

    def _ping(self, peer: NodeId, number: int) -> None:
        ping = self._last[peer] = Ping(number, self.now())
        self.send(peer, ping)
        self.scheduler.after(PING_EVERY_S, self._ping_again, peer, ping)

    def _ping_again(self, peer: NodeId, previous: Ping) -> None:
        if self._last.get(peer) == previous:
            self._ping(peer, previous.number + 1)
