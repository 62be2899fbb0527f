"""Decisions that failed because of a bug in YAKt. They are logged and shown by HEALTH, and do not stop the node."""

from collections.abc import Callable

from yakt.errors import RefusedError
from yakt.ids import Instant
from yakt.logger import logger
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.net.log_limiter import LogLimiter

SHOWN_S = 600.0
"""For how many seconds HEALTH reports a failed decision."""


class DecisionFaults:
    """Tracks failed decisions. `count` is how many have failed since this node started."""

    def __init__(self, now: Callable[[], Instant]) -> None:
        self.count = 0
        self._now = now
        self._last: tuple[Instant, Reason] | None = None
        self._log_limiter = LogLimiter()

    def note(self, work: str, exc: Exception) -> None:
        """See `ActiveController.on_fault`."""
        self.count += 1
        # The text of any other exception may hold what a user has sent, and everybody may ask for HEALTH.
        why = exc.code if isinstance(exc, RefusedError) else type(exc).__name__
        text = f"this node failed to decide {work} ({why}): please report this bug with the details from its log"
        self._last = self._now(), Reason(ReasonCode.DECISION_FAILED, text)
        self._log_limiter.log(logger.error, "", self._now(), "a decision failed", work=work, exc_info=exc)

    def troubles(self) -> list[Reason]:
        """The last fault, if it is recent."""
        return [] if self._last is None or self._now() - self._last[0] > SHOWN_S else [self._last[1]]
