"""The pings by which a simulated node measures its round trips, as `yakt.peer.connection` does in a real one.

They travel like other messages: they wait behind large responses, in a partition, and at a node that is paused.
"""

from collections.abc import Callable
from typing import NamedTuple

import attrs

from yakt.ids import Instant, NodeId
from yakt.lab.sim.scheduler import Scheduler
from yakt.raft.distances import PING_EVERY_S, SAMPLES

GIVE_UP_S = 10.0


class Ping(NamedTuple):
    """A ping, or its answer. `number` counts the pings on one connection."""

    number: int
    sent_at: Instant
    is_answer: bool = False


@attrs.define
class Pinger:
    """Keeps at most one ping in flight to each peer of one process. `now` is the clock of that process."""

    scheduler: Scheduler
    now: Callable[[], Instant]
    send: Callable[[NodeId, Ping], None]
    _last: dict[NodeId, Ping] = attrs.Factory(dict)

    def start(self, peer: NodeId) -> None:
        """A connection has been opened."""
        self._ping(peer, 1)

    def stop(self) -> None:
        """The process has ended."""
        self._last.clear()

    def on_answer(self, peer: NodeId, answer: Ping) -> float:
        """Return the round trip, and plan the next ping."""
        seconds = self.now() - answer.sent_at
        pause = 0.0 if answer.number < SAMPLES else max(0.0, PING_EVERY_S - seconds)
        self.scheduler.after(pause, self._ping_again, peer, answer._replace(is_answer=False))
        return seconds

    def _ping(self, peer: NodeId, number: int) -> None:
        ping = self._last[peer] = Ping(number, self.now())
        self.send(peer, ping)
        self.scheduler.after(GIVE_UP_S, self._ping_again, peer, ping)

    def _ping_again(self, peer: NodeId, previous: Ping) -> None:
        if self._last.get(peer) == previous:
            self._ping(peer, previous.number + 1)
