"""What a leader has heard from Kafka's brokers, for the diagnoses of `yakt.queries.joining`. Nothing here decides
anything. The next leader starts anew, and knows the same after the brokers' next requests."""

from collections.abc import Callable, Mapping

import attrs

from yakt.ids import Epoch, Instant
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter
from yakt.node.replica.refused_brokers import BROKERS_MAX, LOG_KEYS
from yakt.queries.joining import REPORT_S, SILENT_S, Fetcher, SilentBroker

EXPIRIES_MIN = 3
"""A broker counts as fenced again and again after this number of ended sessions."""
RARE_EXPIRIES_MIN = 2
"""Fewer are enough if each of those sessions had only one heartbeat."""
CLOSING_S = 30.0
"""After its controlled shutdown, a broker fetches without heartbeats until it has closed its logs. If it connects anew
in that state, it looks like one that cannot register. So a broker that is already fenced gets this much more time."""
PAUSE_S = 5.0
"""A broker that has caught up fetches twice a second. After a longer gap, its silence counts anew."""


@attrs.define
class _Silence:
    fetcher: Fetcher
    noted_at: Instant
    since: float
    """From when the lack of a registration counts."""


@attrs.define
class _Expiries:
    """The ended sessions of one registration."""

    broker_epoch: int
    last_at: Instant
    count: int = 0
    count_after_one_heartbeat: int = 0
    """How many of the last sessions in a row had only one heartbeat. A long interval causes that, and so do pauses that
    follow one another closely."""
    heartbeats: int = 0
    """The heartbeats since the last session has ended."""
    address: str = ""


class BrokerContacts:
    """The fetches, heartbeats and ended sessions of brokers, as far as they can show a mistake."""

    def __init__(self, now: Callable[[], Instant]) -> None:
        self._now = now
        self._silent: dict[int, _Silence] = {}
        """The fetchers without a later registration or heartbeat, the oldest first."""
        self._expiries: dict[int, _Expiries] = {}
        self._log_limiter = LogLimiter()

    def note_activation(self, epoch: Epoch) -> None:
        """This node has become the active controller. Brokers can already have fetched in its epoch."""
        self._silent = {broker_id: one for broker_id, one in self._silent.items() if one.fetcher.epoch == epoch}
        self._expiries.clear()

    def note_fetcher(self, broker_id: int, fetcher: Fetcher, *, is_fenced: bool) -> None:
        """A broker has begun to fetch on a connection, or has caught up."""
        now = self._now()
        self._silent.pop(broker_id, None)
        self._silent[broker_id] = _Silence(fetcher, noted_at=now, since=now + (CLOSING_S if is_fenced else 0))
        if len(self._silent) > BROKERS_MAX:
            del self._silent[next(iter(self._silent))]

    def note_call(self, broker_id: int, address: str) -> None:
        """A registration or a heartbeat has arrived, whatever its answer will be."""
        self._silent.pop(broker_id, None)
        if (expiries := self._expiries.get(broker_id)) is not None:
            expiries.heartbeats += 1
            expiries.address = address

    def note_expiry(self, broker_id: int, broker_epoch: int, session_ms: int) -> None:
        """The session of an unfenced broker has ended."""
        now = self._now()
        event = "fencing a broker, because its session has timed out"
        if (suppressed := self._log_limiter.admit(str(broker_id % LOG_KEYS), now, broker_id)) is not None:
            more = {"suppressed": suppressed} if suppressed else {}
            logger.warning(event, broker=broker_id, session_ms=session_ms, **more)

        expiries = self._recent_expiries(broker_id, broker_epoch) or _Expiries(broker_epoch, now)
        expiries.count += 1
        expiries.count_after_one_heartbeat = expiries.count_after_one_heartbeat + 1 if expiries.heartbeats == 1 else 0
        expiries.heartbeats = 0
        expiries.last_at = now
        self._expiries.pop(broker_id, None)
        self._expiries[broker_id] = expiries
        if len(self._expiries) > BROKERS_MAX:
            del self._expiries[next(iter(self._expiries))]

    def _recent_expiries(self, broker_id: int, broker_epoch: int | None) -> _Expiries | None:
        expiries = self._expiries.get(broker_id)
        if expiries is None or expiries.broker_epoch != broker_epoch or self._now() - expiries.last_at > REPORT_S:
            return None
        return expiries

    def silent(self, epoch: Epoch, last_fetches: Callable[[], Mapping[int, float]]) -> dict[int, SilentBroker]:
        """The brokers that have only fetched in this epoch. `last_fetches` returns the time of each one's last."""
        if not self._silent:
            return {}
        now = self._now()
        fetched_at = last_fetches()
        found = {}
        for broker_id, silence in self._silent.items():
            fetcher = silence.fetcher
            last_at = fetched_at.get(broker_id, silence.noted_at)
            if fetcher.epoch != epoch or now - last_at >= REPORT_S:
                continue

            # A process that was paused has had no time to register either. The leader's log asks once a second.
            if now - last_at > PAUSE_S and last_at - silence.since < SILENT_S:
                silence.since = max(silence.since, now)
            followed_s = last_at - silence.since if fetcher.is_caught_up else 0.0
            found[broker_id] = SilentBroker(fetcher.address, fetcher.release, followed_s)
        return found

    def expiry_count(self, broker_id: int, broker_epoch: int | None) -> int:
        """How many sessions of this registration have ended lately."""
        expiries = self._recent_expiries(broker_id, broker_epoch)
        return 0 if expiries is None else expiries.count

    def with_rare_heartbeats(self, epoch_of: Callable[[int], int | None]) -> dict[int, str]:
        """The addresses of the brokers that are fenced after each heartbeat. `epoch_of` returns a broker's epoch."""
        return {
            broker_id: expiries.address
            for broker_id, expiries in self._expiries.items()
            if expiries.count_after_one_heartbeat >= RARE_EXPIRIES_MIN
            and expiries.heartbeats <= 1
            and self._recent_expiries(broker_id, epoch_of(broker_id)) is not None
        }
