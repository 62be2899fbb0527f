"""Brokers whose registration was refused. Such a broker only logs an error code, and exits a minute later."""

from collections.abc import Callable

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.logger import logger
from yakt.net.log_limiter import LogLimiter
from yakt.queries.joining import RefusedBroker

BROKERS_MAX = 1000
"""The number of brokers whose last refusal is kept. A limit is needed because any client can claim any broker id."""
RETRY_MAX_S = 15.0
"""A broker repeats a refused registration within this time."""
LOG_KEYS = 64
"""Brokers share this many entries of the log limiter, so that a client cannot flood the log by changing its id."""


class RefusedBrokers:
    """Logs each refusal at a limited rate, and keeps the last one of each broker for EXPLAIN."""

    def __init__(self, now: Callable[[], Instant]) -> None:
        self.last: dict[int, RefusedBroker] = {}
        self._now = now
        self._log_limiter = LogLimiter()

    def note(self, broker_id: int, address: str, refusal: RefusedError, end_offset: int) -> None:
        """A broker was refused while the log ended at `end_offset`."""
        now = self._now()
        earlier = self.last.pop(broker_id, None)
        lasted_s = 0.0
        if earlier is not None and earlier.refusal.code == refusal.code and now - earlier.at < RETRY_MAX_S:
            lasted_s = earlier.lasted_s + now - earlier.at
        self.last[broker_id] = RefusedBroker(refusal.with_traceback(None), address, now, end_offset, lasted_s)
        if len(self.last) > BROKERS_MAX:
            del self.last[next(iter(self.last))]
        suppressed = self._log_limiter.admit(str(broker_id % LOG_KEYS), now, (broker_id, refusal.code))
        if suppressed is not None:
            more = {"suppressed": suppressed} if suppressed else {}
            details = {"broker": broker_id, "address": address, "code": refusal.code, "reason": refusal.message}
            logger.warning("broker registration refused", **details, **more)
