"""Limits how often a problem with the same address is logged. Pure: the time is passed in."""

from collections import OrderedDict
from collections.abc import Callable, Hashable

from yakt.ids import Instant

QUIET_S = 10.0
"""After a message about an address, others about it with the same reason are suppressed for this long."""
REASONS_MAX = 8
"""The maximum number of distinct reasons logged per address in that time. A peer can influence the text of a reason."""
ADDRESSES_MAX = 256
KAFKA_CLIENT_AT_WRONG_PORT = (
    "a Kafka client connected to this port; the port for Kafka is in the table [kafka], and a broker needs that one in "
    "controller.quorum.voters or controller.quorum.bootstrap.servers"
)


class LogLimiter:
    """Remembers which addresses were logged recently, and how many messages were suppressed since."""

    def __init__(self) -> None:
        self._recent: OrderedDict[str, tuple[dict[Hashable, Instant], int]] = OrderedDict()

    def log(self, write: Callable[..., object], address: str, now: Instant, event: str, /, **details: object) -> None:
        """Call `write`, unless this event was logged about this address recently, with the same detail `reason`.

        `suppressed` counts the messages about the address that were left out since the last one.
        """
        suppressed = self.admit(address, now, (event, str(details.get("reason"))))
        if suppressed is not None:
            write(event, **details, **({"suppressed": suppressed} if suppressed else {}))

    def admit(self, address: str, now: Instant, reason: Hashable = None) -> int | None:
        """Whether to log a message about this address now. Returns None if not.

        Otherwise returns how many messages were suppressed since the last one. At most ADDRESSES_MAX addresses are
        remembered; the oldest is forgotten first.
        """
        logged, suppressed = self._recent.get(address, ({}, 0))
        logged = {one: since for one, since in logged.items() if now - since < QUIET_S}
        if reason in logged or len(logged) >= REASONS_MAX:
            self._recent[address] = (logged, suppressed + 1)
            return None
        self._recent[address] = ({**logged, reason: now}, 0)
        self._recent.move_to_end(address)
        if len(self._recent) > ADDRESSES_MAX:
            self._recent.popitem(last=False)
        return suppressed
