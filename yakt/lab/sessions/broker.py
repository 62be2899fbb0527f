"""One simulated broker: what it sends next, and how its state changes with the results. Pure.

The broker does what a Kafka broker does (KIP-631): registers a new incarnation at each start, heartbeats with its epoch
and with how far it has read the log, stops by a controlled shutdown, and ends when another process has registered its
id.
"""

from enum import Enum

import attrs

from yakt.errors import RefusedError
from yakt.ids import NEVER, Instant, Uuid, format_uuid
from yakt.lab.sessions.orders import Order
from yakt.lab.sessions.settings import BrokerStep, RandomFloat, SwarmRequest, SwarmSettings
from yakt.metadata.answers import Answer, Result

TIMEOUT_MS = 3000
"""How long a node may take to answer: less than a session, so that there is time to ask a new leader."""
RETRY_S = 0.5
"""Seconds before a failed request is retried."""
CATCH_UP_S = 0.1
"""Seconds between heartbeats while the broker is fenced because it has not read its own registration yet."""
STOPPING_S = 5.0
"""How long a broker waits for the controller to let it shut down."""
FLAP_UP_S = (2.0, 8.0)
"""The minimum and maximum time for which a flapping broker sends heartbeats."""
FLAP_DOWN_SESSIONS = (1.1, 1.6)
"""How long a flapping broker is then silent, in session timeouts: long enough to be fenced."""


class BrokerPhase(Enum):
    """The phases of a broker's life."""

    DOWN = "down"
    REGISTERING = "registering"
    RUNNING = "running"
    STOPPING = "stopping"
    LEAVING = "leaving"
    """Down, and about to be unregistered."""
    GONE = "gone"


@attrs.define(eq=False)
class SimulatedBroker:
    """The state of one broker. `due`: when it sends its next request; NEVER while it waits for a result or an order."""

    id: int
    rack: str
    settings: SwarmSettings
    random: RandomFloat
    phase: BrokerPhase = BrokerPhase.DOWN
    due: Instant = NEVER
    epoch: int = -1
    is_fenced: bool = True
    """Whether the broker is fenced, according to the response to its last heartbeat."""
    is_lagging: bool = False
    is_flapping: bool = False
    is_silent: bool = False
    """Whether the broker sends nothing at the moment, because it is paused or flapping."""
    recovers_at: Instant = NEVER
    """When the broker is started again, if the last order was limited in time."""
    generation: int = 0
    """Counts the phases, so that the result of a request from an earlier one can be ignored."""
    incarnation: str = ""
    """Kafka's incarnation id: a new one for each start, the same when the registration is repeated."""
    reason: str = ""
    """Why the broker is down without an order, or not registered yet."""
    seen_offset: int = -1
    """How far the broker has read the log, while it is lagging."""
    _flaps_at: Instant = NEVER
    """When the broker falls silent or returns, while it is flapping."""
    _gives_up_at: Instant = NEVER

    @property
    def state(self) -> str:
        """One word for `status`."""
        if self.phase is BrokerPhase.RUNNING:
            if self.is_flapping:
                return "flapping"
            if self.is_lagging:
                return "lagging"
            return "starting" if self.is_fenced else "running"
        return str(self.phase.value)

    @property
    def can_lead(self) -> bool:
        """Whether the broker can change the ISRs of the partitions that it leads."""
        return self.phase in (BrokerPhase.RUNNING, BrokerPhase.STOPPING) and not self.is_fenced and not self.is_silent

    @property
    def is_in_sync(self) -> bool:
        """Whether the broker's replicas keep up with their leaders."""
        return self.phase is BrokerPhase.RUNNING and not (self.is_fenced or self.is_silent or self.is_lagging)

    # --- orders -------------------------------------------------------------------------------------------------------

    def obey(self, order: Order, now: Instant, seen_offset: int) -> None:
        """Carry out an order. `seen_offset` is how far the log has been read, where a broker that lags stays."""
        match order.action:
            case "kill":
                self.kill()
            case "stop":
                self.stop(now)
            case "start":
                self.start(now)
            case "lag":  # it heartbeats, but reads the log no further: its replicas leave the ISRs
                self.is_lagging, self.seen_offset = True, seen_offset
            case "flap":  # it is silent until it is fenced, comes back, and repeats this
                self.is_flapping, self.is_silent = True, False
                self._flaps_at, self.due = now, min(self.due, now)
            case "pause":  # whether it is fenced is unknown until it sends a heartbeat again
                self.is_silent = self.is_fenced = True
                self.generation += 1
                self.due = NEVER
            case "resume":  # this ends a pause, but not a lag
                is_lagging = self.is_lagging
                self.start(now)
                self.is_lagging = is_lagging
        if order.for_s is not None and order.action not in ("start", "resume"):
            self.recovers_at = Instant(now + order.for_s)

    def start(self, now: Instant) -> None:
        """Start the broker. A running broker that lags or flaps returns to normal."""
        self.recovers_at = NEVER
        if self.phase is BrokerPhase.RUNNING:
            self._return_to_normal(now)
        elif self.phase is not BrokerPhase.REGISTERING:
            self._become(BrokerPhase.REGISTERING, now)
            self.incarnation = _uuid(self.random)

    def kill(self) -> None:
        """Crash the broker: it sends nothing more, and is fenced when its session times out."""
        self._become(BrokerPhase.DOWN, NEVER)

    def stop(self, now: Instant) -> None:
        """Start a controlled shutdown: the controller first moves the leadership of its partitions."""
        if self.phase is BrokerPhase.RUNNING:
            self._become(BrokerPhase.STOPPING, now)
            self._gives_up_at = Instant(now + STOPPING_S)
        elif self.phase is not BrokerPhase.STOPPING:
            self._become(BrokerPhase.DOWN, NEVER)

    def leave(self, now: Instant) -> None:
        """Unregister the broker, which must be down."""
        if self.phase is not BrokerPhase.GONE:
            self._become(BrokerPhase.LEAVING, now)

    def _become(self, phase: BrokerPhase, due: Instant) -> None:
        self.phase, self.due = phase, due
        self.generation += 1
        self.epoch, self.is_fenced = (self.epoch, self.is_fenced) if phase is BrokerPhase.STOPPING else (-1, True)
        self.is_lagging = self.is_flapping = self.is_silent = False
        self.recovers_at = self._flaps_at = self._gives_up_at = NEVER
        self.reason = ""

    def _end_shutdown(self) -> None:
        recovers_at = self.recovers_at
        self._become(BrokerPhase.DOWN, NEVER)
        self.recovers_at = recovers_at

    def _return_to_normal(self, now: Instant) -> None:
        self.is_lagging = self.is_flapping = False
        self._flaps_at = NEVER
        if self.is_silent:
            self.is_silent, self.due = False, now

    # --- requests -----------------------------------------------------------------------------------------------------

    @property
    def wakes_at(self) -> Instant:
        """When to call `act` next."""
        return self.due if self.phase is BrokerPhase.STOPPING else min(self.due, self.recovers_at)

    def act(self, now: Instant, seen_offset: int) -> SwarmRequest | None:
        """The request that is due, if any; `seen_offset` is the last offset of the log that the swarm has read."""
        if now >= self.recovers_at and self.phase is not BrokerPhase.STOPPING:
            self.start(now)
        if now < self.due:
            return None
        self.due = NEVER
        match self.phase:
            case BrokerPhase.REGISTERING:
                return self._ask(
                    f"REGISTER {self.id} {self._whereabouts()} rack={self.rack} "
                    f"session={self.settings.session_ms} incarnation={self.incarnation}"
                )
            case BrokerPhase.RUNNING:
                if self.is_flapping and now >= self._flaps_at:
                    self._flap(now)
                if self.is_silent:
                    self.due = self._flaps_at
                    return None
                return self._ask(self._heartbeat(seen_offset))
            case BrokerPhase.STOPPING if now < self._gives_up_at:
                return self._ask(f"{self._heartbeat(seen_offset)} shutdown=true")
            case BrokerPhase.STOPPING:
                self._end_shutdown()
                return None
            case BrokerPhase.LEAVING:
                return self._ask(f"UNREGISTER {self.id}")
            case BrokerPhase.DOWN | BrokerPhase.GONE:
                return None

    def _ask(self, words: str) -> SwarmRequest:
        return SwarmRequest(f"BROKER {words} timeout={TIMEOUT_MS}", BrokerStep(self.id, self.generation), "heartbeats")

    def _whereabouts(self) -> str:
        return f"host=b{self.id}{self.settings.host_suffix} port=9092"

    def _heartbeat(self, seen_offset: int) -> str:
        return f"HEARTBEAT {self.id} epoch={self.epoch} at={self.seen_offset if self.is_lagging else seen_offset}"

    def _flap(self, now: Instant) -> None:
        """Fall silent, or return."""
        self.is_silent = not self.is_silent
        low, high = FLAP_UP_S
        if self.is_silent:
            low, high = (length * self.settings.session_ms / 1000 for length in FLAP_DOWN_SESSIONS)
        self._flaps_at = Instant(now + low + self.random() * (high - low))

    # --- results ------------------------------------------------------------------------------------------------------

    def complete(self, now: Instant, result: Result | None) -> None:
        """Take the result of the last request of this phase; None if the connection was lost."""
        match self.phase:
            case BrokerPhase.REGISTERING:
                self._complete_registration(now, result)
            case BrokerPhase.RUNNING:
                self._complete_heartbeat(now, result)
            case BrokerPhase.STOPPING:
                if is_replaced(result) or (isinstance(result, Answer) and result.pairs.get("shutdown") is True):
                    self._end_shutdown()
                else:
                    self.due = Instant(now + RETRY_S)
            case BrokerPhase.LEAVING:
                if is_replaced(result) or isinstance(result, Answer):
                    self._become(BrokerPhase.GONE, NEVER)
                else:
                    self.due = Instant(now + RETRY_S)
            case BrokerPhase.DOWN | BrokerPhase.GONE:
                pass

    def _complete_registration(self, now: Instant, result: Result | None) -> None:
        if isinstance(result, Answer):
            epoch = result.pairs["epoch"]
            assert isinstance(epoch, int)
            recovers_at = self.recovers_at
            self._become(BrokerPhase.RUNNING, now)
            self.epoch, self.recovers_at = epoch, recovers_at
            return
        self.reason = "" if result is None else f"{result.code}: {result.message}"
        if result is None or result.retry or result.code == "DUPLICATE_BROKER":  # its last session has not timed out
            self.due = Instant(now + RETRY_S)
        else:
            self._fail()

    def _complete_heartbeat(self, now: Instant, result: Result | None) -> None:
        if isinstance(result, Answer):
            was_fenced, self.is_fenced = self.is_fenced, result.pairs.get("fenced") is not False
            pause = self.settings.heartbeat_ms / 1000
            if self.is_fenced:
                pause = CATCH_UP_S
            elif was_fenced:
                pause *= self.random()  # spreads the heartbeats of brokers that started together
            self.due = Instant(now + pause)
        elif is_replaced(result):
            assert result is not None
            self.reason = f"{result.code}: {result.message}"
            self._fail()
        else:
            self.due = Instant(now + RETRY_S)

    def _fail(self) -> None:
        reason = self.reason
        self._become(BrokerPhase.DOWN, NEVER)
        self.reason = reason


def is_replaced(result: Result | None) -> bool:
    """Whether this broker is no longer registered, or another process has registered its id."""
    return isinstance(result, RefusedError) and result.code in ("UNKNOWN_BROKER", "STALE_BROKER_EPOCH")


def _uuid(random: RandomFloat) -> str:
    """A random uuid (version 4) in Kafka's form, which does not start with `-`."""
    made = bytearray(int(random() * 256) for _ in range(16))
    made[0] &= 0x7F
    made[6] = made[6] & 0x0F | 0x40
    made[8] = made[8] & 0x3F | 0x80
    return format_uuid(Uuid(bytes(made)))
