"""Finds the running brokers that advertise no address of their own, and says what to do about them. Pure.

Brokers behind a proxy may share the address of one listener, so a broker is reported only if it shares all of them.
Listeners of different names are not compared. Brokers that were registered with BROKER REGISTER may have any address.
"""

from collections import defaultdict
from typing import NamedTuple

from yakt.controller.sessions import BrokerSessions
from yakt.image.state import State
from yakt.metadata.by_hand import is_kafka_broker
from yakt.metadata.printable import printable
from yakt.metadata.reasons import Reason, ReasonCode
from yakt.metadata.rows import BrokerRow
from yakt.net.address import Address
from yakt.queries.degraded import BROKERS_MAX
from yakt.queries.in_words import numbers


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
    advertisers: defaultdict[tuple[str, Address], list[BrokerRow]] = defaultdict(list)
    for broker in state.brokers.rows():
        if broker.active:
            for listener in _listeners(broker):
                advertisers[listener].append(broker)

    shared = {}
    for listener, brokers in advertisers.items():
        if len(brokers) > 1 and len(running := _running_together(brokers, sessions, cluster_id)) > 1:
            shared[listener] = running

    # Brokers that share several listeners are reported once.
    found: dict[tuple[int, ...], Address] = {}
    for (_, address), brokers in shared.items():
        if any(all(listener in shared for listener in _listeners(broker)) for broker in brokers):
            found.setdefault(tuple(sorted(broker.id for broker in brokers)), address)
    return [SharedAddress(address, list(broker_ids)) for broker_ids, address in sorted(found.items())]


def _listeners(broker: BrokerRow) -> list[tuple[str, Address]]:
    return [(point.name, Address(point.host.lower(), point.port)) for point in broker.end_points]


def _running_together(brokers: list[BrokerRow], sessions: BrokerSessions, cluster_id: str) -> list[BrokerRow]:
    """Those of the brokers that have reported, in a heartbeat, that they have applied the registrations of all.

    A killed broker stays unfenced until its session ends, and another broker may take over its address before that.
    """
    processes = [broker for broker in brokers if is_kafka_broker(broker, cluster_id)]
    last_change = max((broker.offset for broker in processes), default=0)
    return [
        broker
        for broker in processes
        if (session := sessions.get(broker.id, broker.epoch)) is not None and session.applied_offset >= last_change
    ]
