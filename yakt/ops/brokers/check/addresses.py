"""Finds the running brokers that cannot be reached at the address in their `advertised.listeners`.

An unfenced broker that does not answer has usually just been killed, and another broker may have taken over its
address. A dead broker does not fetch the metadata log. A broker that was restarted at once does fetch, and does not
listen yet, but its old session then ends. So a broker is reported only if it goes on fetching, stays unfenced for
longer than a session, and still cannot be reached after that. A slow broker accepts connections, and is not reported.

If a broker fetches the metadata log but is not found at its address, the command watches it for 11 seconds, which is
longer than the default session timeout. A broker that is fenced or stops fetching in that time was merely killed or
restarted, and gives `state_unknown` instead.
"""

from collections.abc import Iterable, Mapping

import trio

from yakt.kafka import apis
from yakt.kafka.client import KafkaError, UnreachedError
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import configs
from yakt.metadata.findings import Risk
from yakt.metadata.rows import BROKER_CONFIG
from yakt.net.address import Address
from yakt.ops.brokers.admin import for_each_broker
from yakt.ops.brokers.broker_links import BrokerLinks, ContactLost, OtherClusterError
from yakt.ops.brokers.description import AUTHORIZER, Description, Misaddressed
from yakt.ops.brokers.liveness import Prober

WATCH_S = 11.0
"""How long a broker must stay unfenced. The default session timeout is 9 s."""
POLL_S = 1.0
CONNECT_S = 2.0
FETCH_PAUSE_MAX_MS = 2000
"""A running broker fetches the metadata log at least every 500 ms."""


async def find_misaddressed(prober: Prober, description: Description) -> dict[int, Misaddressed]:
    """Takes `WATCH_S` if such a broker exists, and sends no request if all unfenced brokers have answered."""
    if description.quorum is None:
        return {}
    fetching = description.quorum.fetched_within(FETCH_PAUSE_MAX_MS)
    unfenced = {
        broker_id: Address(broker.host, broker.port)
        for broker_id, broker in description.brokers.items()
        if not broker.is_fenced
    }
    suspects = {one: unfenced[one] for one in (unfenced.keys() & fetching) - description.broker_configs.keys()}
    # A user who may not read configs gets none from any broker, and need not wait for that reason.
    silent = {doubt.broker for doubt in description.doubts}
    refusing = {one: address for one, address in suspects.items() if one not in silent}
    for broker_id in refusing.keys() - (await _ask_all(prober.links, refusing, unfenced)).keys():
        del suspects[broker_id]

    running = await _stay_running(prober, suspects)
    return await _ask_all(prober.links, running, unfenced)


async def try_addresses(addresses: Iterable[Address]) -> dict[Address, bool]:
    """Whether each address accepts a connection, on which nothing is sent. One that times out is left out."""
    accepts = {}

    async def connect(address: Address) -> None:
        with trio.move_on_after(CONNECT_S):
            try:
                stream = await trio.open_tcp_stream(address.host, address.port)
            except (OSError, UnicodeError):
                accepts[address] = False
            else:
                stream.socket.close()
                accepts[address] = True

    numbered = sorted(addresses)
    await for_each_broker(range(len(numbered)), lambda number: connect(numbered[number]))
    return accepts


async def _stay_running(prober: Prober, brokers: Mapping[int, Address]) -> Mapping[int, Address]:
    """The brokers among these that are unfenced at the same address, and fetch the log, throughout `WATCH_S`."""
    deadline = trio.current_time() + WATCH_S
    while brokers and trio.current_time() < deadline:
        await trio.sleep(POLL_S)
        try:
            seen = await prober.probe(asks_each_broker=False)
        except ContactLost:
            return {}
        if seen.quorum is None or seen.doubt is not None:
            return {}  # The description already has a doubt about each of these brokers.
        fetching = seen.quorum.fetched_within(FETCH_PAUSE_MAX_MS)
        brokers = {one: at for one, at in brokers.items() if one in fetching and seen.unfenced.get(one) == at}
    return brokers


async def _ask_all(
    links: BrokerLinks, brokers: Mapping[int, Address], unfenced: Mapping[int, Address]
) -> dict[int, Misaddressed]:
    """The brokers at whose addresses nothing accepts connections, or another broker answers."""

    async def ask(broker_id: int) -> Misaddressed | None:
        address = brokers[broker_id]
        resource = configs.DescribeConfigsResource(BROKER_CONFIG, str(broker_id), (AUTHORIZER,))
        try:
            response = await links.ask_at(address, apis.DESCRIBE_CONFIGS, configs.DescribeConfigsRequest((resource,)))
        except UnreachedError as exc:
            return Misaddressed(Risk.BROKER_ADDRESS_UNREACHABLE, address, f"which cannot be reached ({exc.reason})")
        except OtherClusterError:
            return Misaddressed(Risk.BROKER_ADDRESS_WRONG, address, "where a broker of another cluster answers")
        except KafkaError:
            return None

        # A broker describes only its own configs.
        if all(result.error_code != ErrorCode.INVALID_REQUEST for result in response.results):
            return None
        if others := [other for other, at in unfenced.items() if at == address and other != broker_id]:
            return Misaddressed(Risk.BROKER_ADDRESS_SHARED, address, f"as broker {min(others)} does")
        return Misaddressed(Risk.BROKER_ADDRESS_WRONG, address, "where another broker answers")

    answers = await for_each_broker(brokers, ask)
    return {broker_id: found for broker_id, found in sorted(answers.items()) if found is not None}
