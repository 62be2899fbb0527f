"""The simulated brokers of `yakt dev --simulated`: the messages about them, and the commands that control them."""

import random
from collections import Counter
from collections.abc import Collection

import attrs
import trio

from yakt.lab.broker.cluster import SimulatedBrokers
from yakt.lab.broker.orders import FailOrder, read_order
from yakt.lab.dev.brokers import describe_clients
from yakt.lab.dev.listeners import ClientListeners
from yakt.lab.dev.processes import ProcessError, Report
from yakt.lab.dev.secure import describe_login
from yakt.lab.sessions.orders import OrderError, named

START_S = 120.0
LISTED_MAX = 9
"""With more brokers than this, only those that are not serving normally get their own line."""
UNUSUAL_MAX = 20


@attrs.frozen
class SimulatedRun:
    """`say` prints text unchanged, and `report` prints a line with a timestamp."""

    brokers: SimulatedBrokers
    say: Report
    report: Report

    async def start(self, *, is_new: bool) -> None:
        """Start the brokers, and print their state. Raises ProcessError."""
        with trio.move_on_after(START_S) as limit:
            await self.brokers.start(is_new=is_new)
        if limit.cancelled_caught:
            raise ProcessError(f"the simulated brokers did not start within {START_S:g} s\n{self.describe()}")
        if not is_new:
            self.say("The records and offsets of simulated brokers are not kept: all topics are empty again.")
        self.say(self.describe())

    async def wait_settled(self) -> None:
        """Wait until clients see everything that the controller has decided. Raises ProcessError."""
        with trio.move_on_after(START_S) as limit:
            await self.brokers.wait_settled()
        if limit.cancelled_caught:
            raise ProcessError(f"the simulated brokers did not receive the new metadata within {START_S:g} s")

    def describe_clients(self, listeners: ClientListeners, topics: Collection[str]) -> str:
        """How clients connect to each listener of the first broker. `topics` are those of `--topic`."""
        first = next(iter(self.brokers.brokers))
        lines, local = [], {}
        for listener, addresses in self.brokers.addresses.items():
            if not listener.is_external:
                local[listener.protocol] = addresses[first]
                continue
            protocol = "" if listeners.is_default else f" for {listener.protocol}"
            needs_login = listener.has_sasl or (
                listener.has_tls and self.brokers.layout.config.values["ssl.client.auth"] == "required"
            )
            warning = "" if needs_login else "; anybody who can reach this machine can use that port, without a login"
            lines.append(f"Containers and other machines use {addresses[first]}{protocol}{warning}.")
        at = str(local[listeners.protocols[0]])
        if not listeners.is_default:
            lines.append(listeners.describe(local))
        else:
            lines.append(describe_login(at, listeners.certs) if listeners.is_secure else describe_clients(at, topics))
        return "\n".join(lines)

    def describe(self) -> str:
        """The state of the brokers."""
        sessions = [broker.session for broker in self.brokers.brokers.values()]
        lines = []
        if len(sessions) > LISTED_MAX:
            states = ", ".join(f"{count} {state}" for state, count in Counter(one.state for one in sessions).items())
            first, last = sessions[0], sessions[-1]
            lines.append(f"brokers {first.id} at {first.address} to {last.id} at {last.address}: {states}")
            sessions = [one for one in sessions if one.state != "serving"][:UNUSUAL_MAX]
        for one in sessions:
            reason = f" ({one.reason})" if one.reason else ""
            has_several = len(self.brokers.layout.access.protocols) > 1
            at = " and ".join(
                f"{listener.protocol}://{addresses[one.id]}" if has_several else str(addresses[one.id])
                for listener, addresses in self.brokers.addresses.items()
            )
            lines.append(f"broker {one.id} is {one.state}{reason}, at {at}, in rack {one.rack}")
        return "\n".join(lines)

    async def obey(self, text: str) -> bool:
        """Execute a typed line if it is a command for brokers, and return whether it was. Raises ProcessError."""
        if text.lower().split() == ["clean", "logs"]:
            await self.brokers.clean_logs()
            self.report("the logs were cleaned")
            return True
        try:
            if text.lower().split()[:1] == ["coordinator"]:
                await self._show_coordinator(text)
                return True
            order = read_order(text, self.brokers.settings, random.random)
            if order is None:
                return False
            self.brokers.obey(order)
        except OrderError as exc:
            raise ProcessError(str(exc)) from None
        what = f"fail {order.options}" if isinstance(order, FailOrder) else order.action
        duration = "" if order.for_s is None else f" for {order.for_s:g} s"
        self.report(f"{what}{duration}: {named(order.ids)}")
        return True

    async def _show_coordinator(self, text: str) -> None:
        """Execute `coordinator GROUP`. Raises OrderError."""
        words = text.strip().split(maxsplit=1)
        if len(words) < 2:
            raise OrderError("coordinator needs the id of a consumer group, for instance: coordinator billing")
        group_id = words[1].removeprefix("group=")
        broker_id = await self.brokers.coordinator(group_id)
        if broker_id < 0:
            self.say(f"group {group_id} has no coordinator; start the brokers that are down")
        else:
            self.say(f"the coordinator of group {group_id} is broker {broker_id}")
