"""The orders that simulated brokers obey, as values and as they are typed. Pure."""

import difflib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from math import inf
from typing import Final, Literal, TypeAlias

import attrs

from yakt.kafka.apis import Api
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker import apis
from yakt.lab.broker.options import checked_topics
from yakt.lab.sessions.orders import Action, Order, OrderError, read_brokers
from yakt.lab.sessions.settings import RandomFloat, SwarmSettings

ACTIONS: tuple[Action, ...] = ("kill", "stop", "start", "pause", "resume", "lag")
DISCONNECT: Final = "disconnect"
Failure: TypeAlias = ErrorCode | Literal["disconnect"]
FAILURES_MAX = 1000
"""Orders to fail that are not used up yet."""
DELAY_MAX_S = 3600
INJECTED = "The simulated broker was ordered to fail this request."
TOPIC_FIELDS = {
    apis.PRODUCE: ("topic_data", "name"),
    apis.FETCH: ("topics", "topic"),
    apis.METADATA: ("topics", "name"),
    apis.LIST_OFFSETS: ("topics", "name"),
    apis.OFFSET_FOR_LEADER_EPOCH: ("topics", "topic"),
    apis.OFFSET_COMMIT: ("topics", "name"),
    apis.OFFSET_DELETE: ("topics", "name"),
    apis.TXN_OFFSET_COMMIT: ("topics", "name"),
    apis.ADD_PARTITIONS_TO_TXN: ("topics", "name"),
    apis.DELETE_RECORDS: ("topics", "name"),
    apis.DESCRIBE_PRODUCERS: ("topics", "name"),
    apis.CREATE_TOPICS: ("topics", "name"),
}
"""The APIs that can fail for one topic: the field of a request that lists topics, and the field with each name."""
ONE_GROUP_APIS = (
    apis.JOIN_GROUP,
    apis.SYNC_GROUP,
    apis.HEARTBEAT,
    apis.LEAVE_GROUP,
    apis.CONSUMER_GROUP_HEARTBEAT,
    apis.OFFSET_COMMIT,
    apis.OFFSET_DELETE,
    apis.ADD_OFFSETS_TO_TXN,
    apis.TXN_OFFSET_COMMIT,
)
"""The APIs whose requests are about one group, which the field `group_id` names."""
GROUP_LIST_APIS = (
    apis.FIND_COORDINATOR,
    apis.OFFSET_FETCH,
    apis.DESCRIBE_GROUPS,
    apis.CONSUMER_GROUP_DESCRIBE,
    apis.DELETE_GROUPS,
)
"""The APIs whose requests can list several groups, each of which gets an error code of its own."""

_HELP = """\
Simulated brokers obey kill, stop, start, pause and resume too, and:

lag WHO     they answer but copy nothing, so they leave the ISRs; start ends that
fail WHO api=Produce error=NOT_ENOUGH_REPLICAS count=2
            the next two such requests are refused with this error; with error=disconnect
            they are carried out, and the connection closes instead of an answer; count=0 ends it;
            topic=NAME fails only that topic, and group=NAME only that consumer group;
            delay=SECONDS answers late, with or without an error
coordinator GROUP
            shows which broker coordinates this consumer group
clean logs  rolls all segments, and runs retention and compaction once

WHO is one or more of: an id ({first}), a range ({first}-{last}), all, rack=r2, any=2 (two random ones).
With for=SECONDS after it, the order ends after that time."""


def describe_orders(settings: SwarmSettings) -> str:
    """The help text, with the ids of these brokers in its examples."""
    return _HELP.format(first=settings.ids[0], last=settings.ids[:3][-1])


@attrs.frozen
class FailOrder:
    """The next `count` requests of an API fail, at whichever of these brokers they arrive.

    With a `topic`, only requests about that topic count, and their other topics get no error. The same holds for a
    `group`. The response is held back for `delay_s`. With a count of 0, earlier orders for this API (and topic and
    group, if given) no longer apply to the brokers.
    """

    ids: tuple[int, ...]
    api: Api
    failure: Failure | None
    count: int = 1
    for_s: float | None = None
    topic: str | None = None
    delay_s: float = 0
    group: str | None = None

    @property
    def item(self) -> str | None:
        """The topic or group that fails among those that a request lists. None stands for all of them."""
        return self.group if self.api in GROUP_LIST_APIS else self.topic

    @property
    def options(self) -> str:
        """What fails and how, as it is typed."""
        values = {
            "api": self.api.name,
            "error": getattr(self.failure, "name", self.failure),
            "count": self.count,
            "topic": self.topic,
            "group": self.group,
            "delay": f"{self.delay_s:g}" if self.delay_s else None,
        }
        return " ".join(f"{key}={value}" for key, value in values.items() if value is not None)


def fail_order(
    ids: Sequence[int],
    api: str,
    error: str | None,
    count: int,
    for_s: float | None = None,
    *,
    topic: str | None = None,
    delay_s: float = 0,
    group: str | None = None,
) -> FailOrder:
    """The order for an API and an error that have Kafka's names, in any case. Raises OrderError."""
    if count < 0:
        raise OrderError(f"count={count} is negative; it is the number of requests that fail")
    if not 0 <= delay_s <= DELAY_MAX_S:
        raise OrderError(f"delay={delay_s} is not a number of seconds from 0 to {DELAY_MAX_S}")
    if count and error is None and not delay_s:
        raise OrderError("fail needs an error or a delay, such as error=NOT_ENOUGH_REPLICAS or delay=2.5")
    by_name = {one.name: one for one in apis.APIS.values()}
    found = by_name[_spelled(api, by_name, "API", "Produce")]
    if topic is not None:
        _check_topic(topic, found)
    if group is not None:
        check_group_id(group)
        _check_names_groups(found)
    failure = None if error is None else _failure(error)
    return FailOrder(tuple(ids), found, failure, count, for_s, topic, delay_s, group)


def check_group_id(group: object) -> None:
    """Raise OrderError unless this can be the id of a group."""
    if not isinstance(group, str) or not group:
        raise OrderError(f"group={group!r} is not the id of a group; give the consumers' group.id")


def _check_names_groups(api: Api) -> None:
    supported = ONE_GROUP_APIS + GROUP_LIST_APIS
    if api not in supported:
        names = ", ".join(one.name for one in supported)
        raise OrderError(f"{api.name} cannot fail for one group; leave out group=, or choose one of {names}")


def _failure(error: str) -> Failure:
    errors = [DISCONNECT, *(code.name for code in ErrorCode if code)]
    error = _spelled(error, errors, "error", "NOT_ENOUGH_REPLICAS or disconnect")
    return DISCONNECT if error == DISCONNECT else ErrorCode[error]


def _check_topic(topic: str, api: Api) -> None:
    if api not in TOPIC_FIELDS:
        names = ", ".join(one.name for one in TOPIC_FIELDS)
        raise OrderError(f"{api.name} cannot fail for one topic; leave out topic=, or choose one of {names}")
    try:
        checked_topics([topic])
    except ValueError as exc:
        raise OrderError(f"topic: {exc}") from None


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
    options = {}
    others = []
    for word in words:
        key, _, value = word.partition("=")
        if key.lower() in ("api", "error", "count", "topic", "group", "delay"):
            options[key.lower()] = value
        else:
            others.append(word)
    count = options.get("count", "1")
    has_effect = options.get("error") or "delay" in options or count == "0"
    if not (others and options.get("api") and has_effect and count.isascii() and count.isdigit() and len(count) < 10):
        raise OrderError(
            "fail needs brokers, an API and an error or a delay, and may have a count, a topic and a group; "
            "for instance: fail all api=Produce error=NOT_ENOUGH_REPLICAS count=2"
        )
    try:
        delay_s = float(options.get("delay", 0))
    except ValueError:
        raise OrderError(f"delay={options['delay']} is not a number of seconds, such as delay=2.5") from None
    ids, for_s = read_brokers(verb, others, settings, random, has_positions=False)
    return fail_order(
        ids,
        options["api"],
        options.get("error"),
        int(count),
        for_s,
        topic=options.get("topic"),
        delay_s=delay_s,
        group=options.get("group"),
    )


@attrs.define
class _Pending:
    ids: set[int]
    order: FailOrder
    left: int
    ends_at: float
    number: int


@attrs.define
class Failures:
    """The orders to fail that are not used up yet. Each item of a request gets the oldest one that fits it.

    The items of a request are the topics or the groups that it lists. The argument `group` is the group of a request
    that is about one group as a whole.
    """

    _clock: Callable[[], float]
    _pending: list[_Pending] = attrs.Factory(list)
    last_number: int = 0
    """Orders are numbered from 1."""

    def add(self, order: FailOrder) -> None:
        """Raises OrderError if there are too many."""
        if not order.count:
            for pending in self._pending:
                earlier = pending.order
                is_covered = order.topic in (None, earlier.topic) and order.group in (None, earlier.group)
                if earlier.api is order.api and is_covered:
                    pending.ids -= set(order.ids)
        now = self._clock()
        self._pending = [one for one in self._pending if one.ids and one.ends_at > now]
        if order.count:
            if len(self._pending) >= FAILURES_MAX:
                raise OrderError(f"{FAILURES_MAX} orders to fail are not used up yet; count=0 ends those of an API")
            self.last_number += 1
            ends_at = now + (order.for_s or inf)
            self._pending.append(_Pending(set(order.ids), order, order.count, ends_at, self.last_number))

    def find(
        self, broker_id: int, api: Api, items: Collection[str], after: int = 0, group: str | None = None
    ) -> dict[str | None, FailOrder]:
        """The orders for a request by their items, oldest first, among those with a number above `after`."""
        found: dict[str | None, FailOrder] = {}
        for pending in self._fitting(broker_id, api, items, group):
            if pending.number > after:
                found.setdefault(pending.order.item, pending.order)
                if None in found or len(found) == len(items):
                    break
        return found

    def take(self, broker_id: int, api: Api, item: str | None = None, group: str | None = None) -> Failure | None:
        """Count a request against the order for this item or for all items, and return how it is to fail."""
        pending = next(self._fitting(broker_id, api, [item], group), None)
        if pending is None:
            return None
        pending.left -= 1
        if not pending.left:
            self._pending.remove(pending)
        return pending.order.failure

    def _fitting(
        self, broker_id: int, api: Api, items: Collection[str | None], group: str | None
    ) -> Iterator[_Pending]:
        for pending in self._pending:
            order = pending.order
            applies = order.api is api and broker_id in pending.ids and pending.ends_at > self._clock()
            fits_group = api in GROUP_LIST_APIS or order.group in (None, group)
            if applies and fits_group and (order.item is None or order.item in items):
                yield pending
