"""Finds out which brokers and voters are alive, and which broker has current metadata. No topic is read.

Each broker answers from its own copy of the metadata, which may be arbitrarily old. A broker is *current* if it has
applied the log up to the high watermark that the active controller has just reported. ApiVersions tells how far a
broker has got: its `finalized_features_epoch` is the last offset that it has applied.

A broker that has died stays unfenced and in its ISRs until its session expires. So every unfenced broker must answer a
request. That happens *before* the high watermark is read. Otherwise a broker that was killed and restarted could
answer as its new process, while the metadata still shows the ISRs of the old one.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, NamedTuple

import trio

from yakt import __version__
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.client import KafkaError, KafkaRefusalError, UnsupportedError
from yakt.kafka.messages import cluster
from yakt.kafka.messages.connections import ApiVersionsRequest, ApiVersionsResponse
from yakt.metadata.features import METADATA_VERSION
from yakt.metadata.records import BrokerFeature
from yakt.net.address import Address
from yakt.ops.brokers.admin import QUORUM_REQUEST, Failure, for_each_broker
from yakt.ops.brokers.broker_links import METADATA, ONLY_BROKERS, BrokerLinks, ContactLost, some_reasons
from yakt.ops.brokers.description import PERMISSIONS, Doubt, Quorum

ANSWER_S = 4.0
"""How long a broker may take to answer a small request. This is well below Kafka's session timeout of 9 s."""
CATCH_UP_S, CATCH_UP_POLL_S = 2.0, 0.05
SEARCH_S = 15.0
"""After this time, the search for a current broker tries no further address."""
TRIES_MAX = 3
"""How many brokers may answer without being current before the search gives up."""
NO_KRAFT = Doubt(
    "the cluster runs in ZooKeeper mode, or is not Apache Kafka: its brokers describe no KRaft quorum, so their "
    "metadata may be out of date. WHATIF and yakt roll need KRaft mode",
    is_lasting=True,
)

_VERSIONS = ApiVersionsRequest("yakt", __version__)


class Liveness(NamedTuple):
    """What the broker at `source` reports. That broker is current unless there is a `doubt`."""

    source: Address
    versions: ApiVersionsResponse
    quorum: Quorum | None
    doubt: Doubt | None
    unfenced: Mapping[int, Address]
    silent: Mapping[int, Doubt]
    """The unfenced brokers that have not answered."""


def check_error(api: Api, code: int) -> None:
    """Raise KafkaError for an error code, or KafkaRefusalError if repeating the request cannot help."""
    if not code:
        return
    name = Failure(code).name
    if name.endswith("AUTHORIZATION_FAILED"):
        raise KafkaRefusalError(f"{api.name} is denied ({name}): {PERMISSIONS}")
    if name == "UNSUPPORTED_VERSION":
        raise KafkaRefusalError(f"{api.name} is not supported: see docs/beside-kafka.md for the releases that work")
    raise KafkaError(f"{api.name} has failed with {name}")


async def ask_briefly(links: BrokerLinks, address: Address, api: Api, request: Any) -> Any:
    """Send a request whose response is small. Raises KafkaError, also after `ANSWER_S`."""
    with trio.move_on_after(ANSWER_S):
        return await links.ask_at(address, api, request)
    if server := links.awaited_server:
        raise KafkaError(f"logins are waiting for {server}, which has not answered: check that before {address}")
    raise KafkaError(f"{address} has not answered {api.name} within {ANSWER_S:g} s")


async def ask_each(
    brokers: Mapping[int, Address], ask: Callable[[int, Address], Awaitable[object]]
) -> dict[int, Doubt]:
    """Call `ask` for all brokers concurrently. Returns a doubt for each broker for which it has raised KafkaError."""
    doubts: dict[int, Doubt] = {}

    async def ask_one(broker_id: int) -> None:
        try:
            await ask(broker_id, brokers[broker_id])
        except KafkaRefusalError as exc:
            doubts[broker_id] = Doubt(str(exc), is_lasting=True)
        except KafkaError as exc:
            doubts[broker_id] = Doubt(f"broker {broker_id} is not fenced, but does not answer: {exc}", broker=broker_id)

    await for_each_broker(brokers, ask_one)
    return dict(sorted(doubts.items()))


def _with_address_hint(doubt: Doubt, broker_id: int) -> Doubt:
    """The doubt about a broker that was not found at its address, with the setting that gives this address."""
    return doubt._replace(text=f"{doubt.text}; if broker {broker_id} is running, check its advertised.listeners")


async def applied_end_offset(links: BrokerLinks, address: Address) -> int:
    """The offset below which a broker has applied the metadata log. Raises KafkaError."""
    response: ApiVersionsResponse = await ask_briefly(links, address, apis.API_VERSIONS, _VERSIONS)
    return response.finalized_features_epoch + 1


async def supported_features(links: BrokerLinks, brokers: Mapping[int, Address]) -> dict[int, list[BrokerFeature]]:
    """The feature levels that each broker supports. A broker that does not answer, or names no release, is left out."""
    found = {}

    async def ask(broker_id: int, address: Address) -> None:
        response: ApiVersionsResponse = await ask_briefly(links, address, apis.API_VERSIONS, _VERSIONS)
        features = [BrokerFeature(one.name, one.min_version, one.max_version) for one in response.supported_features]
        if any(feature.name == METADATA_VERSION for feature in features):
            found[broker_id] = features

    await ask_each(brokers, ask)
    return found


class Prober:
    """Probes one cluster repeatedly. It remembers every broker's address, because bootstrap brokers restart too."""

    def __init__(self, links: BrokerLinks) -> None:
        self.links = links
        self._addresses: dict[Address, None] = {}
        """The addresses in the order in which they are tried."""

    async def probe(self, *, asks_each_broker: bool = True) -> Liveness:
        """Ask a current broker if there is one, otherwise the most advanced. Raises ContactLost if none answers.

        Without `asks_each_broker`, no time is spent on waiting for dead brokers, and `silent` is empty.
        """
        doubtful: list[Liveness] = []
        errors: dict[Address, str] = {}
        deadline = trio.current_time() + SEARCH_S
        self._addresses |= dict.fromkeys(self.links.addresses)
        for address in list(self._addresses):
            try:
                found = await self._probe_at(address, asks_each_broker)
            except KafkaError as exc:
                errors[address] = str(exc)
            else:
                if found.doubt is None or found.doubt.is_lasting:
                    return found
                doubtful.append(found)
            self.try_last(address)
            if len(doubtful) >= TRIES_MAX or trio.current_time() >= deadline:
                break
        if not doubtful:
            raise ContactLost(f"no broker answers: {some_reasons([errors[one] for one in sorted(errors)])}")
        return max(doubtful, key=lambda one: one.versions.finalized_features_epoch)

    def try_last(self, address: Address) -> None:
        """Prefer all other brokers to this one from now on."""
        self._addresses[address] = self._addresses.pop(address)

    async def _probe_at(self, source: Address, asks_each_broker: bool) -> Liveness:
        links = self.links
        asked = await self._unfenced(source) if asks_each_broker else {}
        silent = await ask_each(asked, lambda _, address: ask_briefly(links, address, METADATA, ONLY_BROKERS))
        silent = {broker_id: _with_address_hint(doubt, broker_id) for broker_id, doubt in silent.items()}
        quorum, doubt = None, None
        try:
            quorum = await self._quorum(source)
        except UnsupportedError:
            doubt = NO_KRAFT
        except KafkaRefusalError as exc:
            doubt = Doubt(str(exc), is_lasting=True)
        except KafkaError:
            doubt = Doubt("no active controller answers: check that a majority of the controllers is running")
        deadline = trio.current_time() + CATCH_UP_S
        while True:
            versions: ApiVersionsResponse = await ask_briefly(links, source, apis.API_VERSIONS, _VERSIONS)
            if quorum is None or versions.finalized_features_epoch + 1 >= quorum.high_watermark:
                break
            if trio.current_time() >= deadline:
                doubt = Doubt("no broker that was asked has caught up with the metadata log: see QUORUM SHOW")
                break
            await trio.sleep(CATCH_UP_POLL_S)
        unfenced = await self._unfenced(source)
        return Liveness(source, versions, quorum, doubt, unfenced, {n: silent[n] for n in silent if n in unfenced})

    async def _unfenced(self, source: Address) -> dict[int, Address]:
        response = await ask_briefly(self.links, source, METADATA, ONLY_BROKERS)
        check_error(METADATA, response.error_code)
        if not response.brokers:
            raise KafkaError(f"{source} knows no live broker")
        found = {one.node_id: Address(one.host, one.port) for one in response.brokers}
        self._addresses |= dict.fromkeys(found.values())
        return found

    async def _quorum(self, source: Address) -> Quorum:
        response: cluster.DescribeQuorumResponse = await ask_briefly(
            self.links, source, apis.DESCRIBE_QUORUM, QUORUM_REQUEST
        )
        states = [state for topic in response.topics[:1] for state in topic.partitions[:1]]
        for code in (response.error_code, *(state.error_code for state in states)):
            check_error(apis.DESCRIBE_QUORUM, code)
        if not states or states[0].high_watermark < 0:
            raise KafkaError("the leader has not committed anything in its epoch yet")
        return Quorum(response)
