"""Finds the running brokers that advertise no address of their own, and says what to do about them. Pure.

Brokers behind a proxy may share the address of one listener, so a broker is reported only if it shares all of them.
Listeners of different names are not compared. Brokers that were registered with BROKER REGISTER may have any address.
"""

from collections import Counter, defaultdict
from typing import NamedTuple, TypeAlias

from yakt.controller.sessions import BrokerSessions
from yakt.image.state import State
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.printable import printable
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.rows import BrokerRow
from yakt.net.address import Address
from yakt.queries.degraded import BROKERS_MAX
from yakt.queries.in_words import numbers

_Listener: TypeAlias = tuple[str, str, int]
"""The name, host and port of a listener."""


class SharedAddress(NamedTuple):
    """An address, and the ids of the running brokers that advertise it, in ascending order."""

    address: Address
    broker_ids: list[int]

    @property
    def reason(self) -> Reason:
        """The reason of HEALTH about these brokers."""
        named = numbers(self.broker_ids)
        if (others := len(self.broker_ids) - BROKERS_MAX) > 0:
            named = f"{', '.join(map(str, self.broker_ids[:BROKERS_MAX]))} and {others} more"
        return Reason(
            ReasonCode.BROKER_ADDRESS_SHARED,
            f"brokers {named} advertise the same address, {printable(str(self.address))}, so clients and followers "
            "reach the wrong broker: set advertised.listeners in each broker's file to that broker's own host and "
            "port, and restart the brokers whose files you have changed",
        )


def shared_addresses(state: State, sessions: BrokerSessions, cluster_id: str) -> list[SharedAddress]:
    """The addresses of the brokers that have none of their own. `sessions` are those of the active controller."""
    active = [(broker, _listeners(broker)) for broker in state.brokers.rows() if broker.active]
    counts = Counter(listener for _, listeners in active for listener in listeners)
    unique = {listener for listener, count in counts.items() if count == 1}

    # The leader calls this every second. Usually each broker has an address of its own, and nothing is left to do.
    suspect = {listener for _, listeners in active if unique.isdisjoint(listeners) for listener in listeners}
    if not suspect:
        return []

    advertisers: defaultdict[_Listener, list[BrokerRow]] = defaultdict(list)
    for broker, listeners in active:
        for listener in listeners:
            if listener in suspect:
                advertisers[listener].append(broker)
    shared = {}
    for listener, brokers in advertisers.items():
        if len(running := _running_together(brokers, sessions, cluster_id)) > 1:
            shared[listener] = running

    # Brokers that share several listeners are reported once.
    found: dict[tuple[int, ...], Address] = {}
    for (_, host, port), brokers in shared.items():
        if any(all(listener in shared for listener in _listeners(broker)) for broker in brokers):
            found.setdefault(tuple(sorted(broker.id for broker in brokers)), Address(host, port))
    return [SharedAddress(address, list(broker_ids)) for broker_ids, address in sorted(found.items())]


def _listeners(broker: BrokerRow) -> list[_Listener]:
    return [(point.name, point.host.lower(), point.port) for point in broker.end_points]


def _running_together(brokers: list[BrokerRow], sessions: BrokerSessions, cluster_id: str) -> list[BrokerRow]:
    """The brokers among these that have reported, in a heartbeat, that they have applied the registrations of all.

    A killed broker stays unfenced until its session ends, and another broker may take over its address before that.
    """
    processes = [broker for broker in brokers if is_kafka_broker(broker, cluster_id)]
    last_change = max((broker.offset for broker in processes), default=0)
    return [
        broker
        for broker in processes
        if (session := sessions.get(broker.id, broker.epoch)) is not None and session.applied_offset >= last_change
    ]
