"""The session of a broker that serves clients. Extends a swarm's broker with an address and pausing. Pure."""

import attrs

from yakt.ids import NEVER, Instant
from yakt.lab.sessions.broker import BrokerPhase, SimulatedBroker
from yakt.metadata.answers import Result
from yakt.net.address import Address


@attrs.define(eq=False)
class Session(SimulatedBroker):
    """`previous_epoch` is the broker epoch of the last clean shutdown (KIP-966), or None after a crash."""

    address: Address = attrs.field(kw_only=True)  # on the class, attrs before 25.4 applies it to inherited fields too
    previous_epoch: int | None = None

    @property
    def state(self) -> str:
        """The broker's state in one word, as `status` shows it."""
        word = "paused" if self.is_silent else super().state
        return {"running": "serving", "registering": "starting"}.get(word, word)

    @property
    def is_starting(self) -> bool:
        """Whether the broker was told to start or resume, and has neither been unfenced nor failed since."""
        if self.phase in (BrokerPhase.DOWN, BrokerPhase.STOPPING):
            return self.recovers_at < NEVER
        return self.is_fenced

    def start(self, now: Instant) -> None:
        """Start the broker, or end its pause and its lag. A broker that is shutting down finishes that first."""
        if self.phase is BrokerPhase.STOPPING:
            self.recovers_at = now
        else:
            super().start(now)

    def stop(self, now: Instant) -> None:
        """Start a controlled shutdown. A lagging broker does not catch up during it."""
        is_lagging = self.is_lagging
        super().stop(now)
        self.is_lagging = is_lagging

    def complete(self, now: Instant, result: Result | None) -> None:
        """Process the result of the last request, and record the epoch of a clean shutdown."""
        phase, epoch = self.phase, self.epoch
        super().complete(now, result)
        if (phase, self.phase) == (BrokerPhase.STOPPING, BrokerPhase.DOWN):
            self.previous_epoch = epoch
        elif self.phase is BrokerPhase.RUNNING:
            self.previous_epoch = None

    def _whereabouts(self) -> str:
        previous = "" if self.previous_epoch is None else f" previous-epoch={self.previous_epoch}"
        return f"host={self.address.host} port={self.address.port}{previous}"

    def _heartbeat(self, seen_offset: int) -> str:
        """The heartbeat has no offset: all brokers share one image, so none waits for others to read the log."""
        return f"HEARTBEAT {self.id} epoch={self.epoch}"
