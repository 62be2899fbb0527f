"""Repeated log messages about the same address."""

from yakt.ids import Instant
from yakt.net.log_limiter import ADDRESSES_MAX, QUIET_S, REASONS_MAX, LogLimiter


def at(seconds: float) -> Instant:
    return Instant(seconds)


def test_repeated_messages_are_suppressed_and_counted() -> None:
    limiter = LogLimiter()
    assert limiter.admit("a", at(0)) == 0
    assert limiter.admit("a", at(1)) is None
    assert limiter.admit("a", at(QUIET_S - 0.1)) is None
    assert limiter.admit("b", at(1)) == 0, "each address has a limit of its own"
    assert limiter.admit("a", at(QUIET_S)) == 2
    assert limiter.admit("a", at(QUIET_S + 1)) is None


def test_the_next_message_says_how_many_were_suppressed() -> None:
    limiter = LogLimiter()
    logged: list[tuple[str, dict[str, object]]] = []

    def write(event: str, **details: object) -> None:
        logged.append((event, details))

    for seconds in (0, 1, 2, QUIET_S):
        limiter.log(write, "a", at(seconds), "refused", port=1)
    assert logged == [("refused", {"port": 1}), ("refused", {"port": 1, "suppressed": 2})]


def test_the_oldest_address_is_forgotten_first() -> None:
    limiter = LogLimiter()
    for number in range(ADDRESSES_MAX + 1):
        assert limiter.admit(str(number), at(0)) == 0
    assert limiter.admit(str(ADDRESSES_MAX), at(1)) is None
    assert limiter.admit("0", at(1)) == 0


def test_each_reason_is_logged_once_up_to_a_limit() -> None:
    limiter = LogLimiter()
    logged: list[object] = []
    for reason in ("foreign", "expired", "foreign", "expired", *range(100)):
        limiter.log(lambda event, **details: logged.append(details["reason"]), "a", at(0), "refused", reason=reason)
    assert logged == ["foreign", "expired", *range(REASONS_MAX - 2)]
