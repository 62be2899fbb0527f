"""The orders that simulated brokers obey, as values and as they are typed. Pure."""

import difflib
from collections.abc import Callable, Iterable, Sequence
from math import inf
from typing import Final, Literal, TypeAlias

import attrs

from yakt.kafka.apis import Api
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.apis import APIS
from yakt.lab.sessions.orders import Action, Order, OrderError, read_brokers
from yakt.lab.sessions.settings import RandomFloat, SwarmSettings

ACTIONS: tuple[Action, ...] = ("kill", "stop", "start", "pause", "resume", "lag")
DISCONNECT: Final = "disconnect"
Failure: TypeAlias = ErrorCode | Literal["disconnect"]
FAILURES_MAX = 1000
"""Orders to fail that are not used up yet."""

HELP = """\
Simulated brokers obey kill, stop, start, pause and resume too, and:

lag WHO     they answer but copy nothing, so they leave the ISRs; start ends that
fail WHO api=Produce error=NOT_ENOUGH_REPLICAS count=2
            the next two such requests have no effect and get this error; with error=disconnect
            they are carried out, and the connection closes instead of an answer; count=0 ends it

WHO is one or more of: an id (11), a range (11-13), all, rack=r2, any=2 (two random ones).
With for=SECONDS after it, the order ends after that time."""


@attrs.frozen
class FailOrder:
    """The next `count` requests of an API fail, at whichever of these brokers they arrive.

    With a count of 0, earlier orders for this API no longer apply to these brokers.
    """

    ids: tuple[int, ...]
    api: Api
    failure: Failure
    count: int = 1
    for_s: float | None = None


def fail_order(ids: Sequence[int], api: str, error: str, count: int, for_s: float | None = None) -> FailOrder:
    """The order for an API and an error that have Kafka's names, in any case. Raises OrderError."""
    by_name = {one.name: one for one in APIS.values()}
    errors = [DISCONNECT, *(code.name for code in ErrorCode if code)]
    if count < 0:
        raise OrderError(f"count={count} is negative; it is the number of requests that fail")
    found = by_name[_spelled(api, by_name, "API", "Produce")]
    error = _spelled(error, errors, "error", "NOT_ENOUGH_REPLICAS or disconnect")
    return FailOrder(tuple(ids), found, DISCONNECT if error == DISCONNECT else ErrorCode[error], count, for_s)


def _spelled(word: str, names: Iterable[str], noun: str, example: str) -> str:
    by_lower = {name.lower(): name for name in names}
    if word.lower() in by_lower:
        return by_lower[word.lower()]
    near = difflib.get_close_matches(word.lower(), by_lower, n=1)
    advice = f"did you mean {by_lower[near[0]]}?" if near else f"use Kafka's name, for instance {example}"
    raise OrderError(f"simulated brokers have no {noun} {word}; {advice}")


def read_order(text: str, settings: SwarmSettings, random: RandomFloat) -> Order | FailOrder | None:
    """A line as it was typed; None if it does not begin with the verb of an order. Raises OrderError."""
    first, *words = text.split() or [""]
    verb = first.lower()
    for action in ACTIONS:
        if verb == action:
            return Order(action, *read_brokers(verb, words, settings, random, has_positions=False))
    if verb != "fail":
        return None
    options = {"api": "", "error": "", "count": "1"}
    others = []
    for word in words:
        key, _, value = word.partition("=")
        if key.lower() in options:
            options[key.lower()] = value
        else:
            others.append(word)
    api, error, count = options.values()
    if not (others and api and error and count.isascii() and count.isdigit() and len(count) < 10):
        raise OrderError(
            "fail needs brokers, an API and an error, and may have a count; for instance: "
            "fail all api=Produce error=NOT_ENOUGH_REPLICAS count=2"
        )
    ids, for_s = read_brokers(verb, others, settings, random, has_positions=False)
    return fail_order(ids, api, error, int(count), for_s)


@attrs.define
class _Pending:
    ids: set[int]
    order: FailOrder
    left: int
    ends_at: float


@attrs.define
class Failures:
    """The orders to fail that are not used up yet. The oldest that fits a request is used first."""

    _clock: Callable[[], float]
    _pending: list[_Pending] = attrs.Factory(list)

    def add(self, order: FailOrder) -> None:
        """Raises OrderError if there are too many."""
        if not order.count:
            for pending in self._pending:
                if pending.order.api is order.api:
                    pending.ids -= set(order.ids)
        now = self._clock()
        self._pending = [one for one in self._pending if one.ids and one.ends_at > now]
        if order.count:
            if len(self._pending) >= FAILURES_MAX:
                raise OrderError(f"{FAILURES_MAX} orders to fail are not used up yet; count=0 ends those of an API")
            self._pending.append(_Pending(set(order.ids), order, order.count, now + (order.for_s or inf)))

    def take(self, broker_id: int, api: Api) -> Failure | None:
        """How a request that has just arrived is to fail, if it is."""
        for pending in self._pending:
            if pending.order.api is api and broker_id in pending.ids and pending.ends_at > self._clock():
                pending.left -= 1
                if not pending.left:
                    self._pending.remove(pending)
                return pending.order.failure
        return None
