"""The connections to the brokers of one cluster: which broker is asked, and what happens if it does not answer."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from typing import Any

import attrs
import trio

from yakt.console.exit_status import NOT_REACHED, UNKNOWN
from yakt.errors import YaktError
from yakt.kafka import apis
from yakt.kafka.apis import Api
from yakt.kafka.client import (
    ClientSettings,
    Connection,
    KafkaError,
    KafkaRefusalError,
    UnsupportedError,
    open_connection,
)
from yakt.kafka.messages.replicas import MetadataRequest, MetadataResponse
from yakt.metadata.certificates import Validity
from yakt.metadata.printable import printable
from yakt.net.address import Address

LIST_OFFSETS = attrs.evolve(apis.LIST_OFFSETS, min_version=7, max_version=7)
"""The first version that finds the record with the highest timestamp (KIP-734)."""
LIST_END_OFFSETS = attrs.evolve(LIST_OFFSETS, min_version=6)
"""For the end of a log, the version of Kafka 2.8 is enough."""
FETCH = attrs.evolve(apis.FETCH, min_version=12, max_version=12)
"""The only version that has both the names of topics and the check for a diverged log."""
DESCRIBE_CLUSTER = attrs.evolve(apis.DESCRIBE_CLUSTER, min_version=0)
"""Brokers before Kafka 3.7 have only version 0, which controllers do not offer."""
SENDABLE = (
    *apis.BEFORE_LOGIN,
    attrs.evolve(apis.METADATA, min_version=4),  # Earlier versions cannot forbid the creation of topics.
    DESCRIBE_CLUSTER,
    apis.DESCRIBE_QUORUM,
    apis.DESCRIBE_TOPIC_PARTITIONS,
    apis.DESCRIBE_LOG_DIRS,
    apis.ALTER_REPLICA_LOG_DIRS,
    apis.DESCRIBE_CONFIGS,
    apis.INCREMENTAL_ALTER_CONFIGS,
    apis.LIST_PARTITION_REASSIGNMENTS,
    apis.ALTER_PARTITION_REASSIGNMENTS,
    apis.ELECT_LEADERS,
    LIST_OFFSETS,
    LIST_END_OFFSETS,
    FETCH,
)
METADATA = SENDABLE[len(apis.BEFORE_LOGIN)]
SILENCE_S = 15.0
"""How long a broker may take to accept a connection, and to send the next bytes of a response."""
PATIENCE_S = 60.0
"""How long a request is repeated, at one broker after another, before ContactLost is raised."""
PAUSE_MIN_S, PAUSE_MAX_S = 0.1, 2.0
RESPONSE_SIZE_MAX = 256 << 20
"""Metadata needs about 42 bytes for a partition with three replicas."""
REASONS_MAX = 3


class Unreachable(YaktError):  # noqa: N818
    """No broker or node was reached, so nothing was changed."""

    exit_status = NOT_REACHED


class ContactLost(YaktError):  # noqa: N818
    """The cluster has stopped answering. The last request may or may not have been carried out."""

    exit_status = UNKNOWN


class OtherClusterError(KafkaRefusalError):
    """The broker at an address belongs to another cluster."""


class BrokerLinks:
    """At most one connection for each address. Tasks may share this object; requests to one broker take turns.

    Every new connection is first asked for its cluster's id. An address that leads to another cluster, because of a
    typo or because it was given to another machine, therefore never gets a request that changes something.
    """

    def __init__(
        self,
        bootstrap: Sequence[Address],
        settings: ClientSettings,
        cluster_id: str | None = None,
        patience_s: float = PATIENCE_S,
        client_id: str = "yakt-reassign",
    ) -> None:
        self.cluster_id = cluster_id
        self._bootstrap = tuple(bootstrap)
        self._settings = attrs.evolve(
            settings,
            client_id=client_id,
            sendable=SENDABLE,
            role="broker",
            silence_s=SILENCE_S,
            response_size_max=RESPONSE_SIZE_MAX,
        )
        self._patience_s = patience_s
        self._addresses: Mapping[int, Address] = {}
        """The addresses of the brokers that the last Metadata response has listed."""
        self._current = self._bootstrap[0]
        """The broker for requests that any broker can answer. Staying with one broker keeps answers from going back in
        time, because each broker applies the metadata log at its own pace.
        """
        self._connections: dict[Address, Connection] = {}
        self._locks: dict[Address, trio.Lock] = {}

    @property
    def addresses(self) -> list[Address]:
        """The addresses at which a broker may answer, starting with the one that answered last."""
        return list(dict.fromkeys((self._current, *self._addresses.values(), *self._bootstrap)))

    @property
    def awaited_server(self) -> str | None:
        """The KDC or token endpoint that holds up all logins now, if there is one."""
        return None if self._settings.user is None else self._settings.user.awaited_server

    def certificate_at(self, address: Address) -> Validity | None:
        """The validity of the certificate of a broker that has just answered. None without TLS."""
        return self._connections[address].certificate_validity()

    def version_at(self, address: Address, api: Api) -> int:
        """The version of an API that was agreed with a broker that has just answered."""
        return self._connections[address].version_of(api)

    def close(self) -> None:
        """End all connections."""
        while self._connections:
            self._connections.popitem()[1].close()

    async def connect(self) -> None:
        """Reach one of the bootstrap addresses, each of which is tried once.

        Raises Unreachable, or KafkaRefusalError if the trouble is a setting, such as a wrong password.
        """
        errors = []
        for address in self._bootstrap:
            try:
                await self.ask_at(address, METADATA, ONLY_BROKERS)
            except KafkaError as exc:
                errors.append(exc)
            else:
                self._current = address
                return
        for error in errors:
            if isinstance(error, KafkaRefusalError):
                raise error
        raise Unreachable(f"no broker was reached: {some_reasons([str(error) for error in errors])}")

    async def ask_any(self, api: Api, request: Any, trouble_of: Callable[[Any], str | None]) -> Any:
        """The response of the first broker that can answer. The request must be safe to repeat. Raises ContactLost.

        `trouble_of` says why a response is of no use yet, for example because the controller is being elected.
        Raises UnsupportedError at once if the API is unknown to all brokers that can be reached.
        """
        reasons: dict[Address, str] = {}
        pause_s = PAUSE_MIN_S
        deadline = trio.current_time() + self._patience_s
        while True:
            unsupported: UnsupportedError | None = None
            is_offered = False
            for address in self.addresses:
                try:
                    response = await self.ask_at(address, api, request)
                except KafkaError as exc:
                    reasons[address] = str(exc)
                    if isinstance(exc, UnsupportedError):
                        unsupported = exc
                else:
                    is_offered = True
                    if (trouble := trouble_of(response)) is None:
                        self._current = address
                        return response
                    reasons[address] = f"{address} answers {trouble}"
                if trio.current_time() >= deadline:
                    raise ContactLost(
                        f"no broker has answered {api.name} for {self._patience_s:g} s: "
                        f"{some_reasons([*reasons.values()])}"
                    )
            if unsupported is not None and not is_offered:
                raise unsupported
            await trio.sleep(pause_s)
            pause_s = min(2 * pause_s, PAUSE_MAX_S)

    async def offers(self, api: Api) -> bool:
        """Whether the broker that `ask_any` uses knows this API. Raises ContactLost."""
        await self.ask_any(METADATA, ONLY_BROKERS, lambda _: None)
        return self._connections[self._current].offers(api)

    def last_version_of(self, api: Api) -> int:
        """The version in which `ask_any` has just been answered."""
        return self._connections[self._current].version_of(api)

    async def ask_broker(self, broker_id: int, api: Api, request: Any) -> Any:
        """The response of this specific broker. The request must be safe to repeat. Raises KafkaError."""
        address = self._addresses.get(broker_id)
        if address is None:
            raise KafkaError(f"broker {broker_id} is fenced or not registered")
        return await self.ask_at(address, api, request)

    async def ask_at(self, address: Address, api: Api, request: Any) -> Any:
        """The response of the broker at this address. The request must be safe to repeat. Raises KafkaError."""
        async with self._locks.setdefault(address, trio.Lock()):
            # A kept connection may have been closed since its last use, because the broker has restarted or found it
            # idle. That fails at once and says nothing about the broker now, so a new connection gets a second try.
            if (kept := self._connections.pop(address, None)) is not None:
                began = trio.current_time()
                try:
                    return await self._ask_on(kept, api, request)
                except KafkaError:
                    if trio.current_time() - began >= SILENCE_S:
                        raise
            return await self._ask_on(await self._open(address), api, request)

    async def ask_controller(self, address: Address, api: Api, request: Any) -> Any:
        """The response of a controller, with the login for the brokers. Only for reads. Raises KafkaError."""
        if self._settings.user is not None:
            # Failed logins raise alerts, and a node then delays the other logins from this host.
            raise KafkaError(f"{address} is not asked, because a SASL login for the brokers may fail at a controller")
        sendable = (*SENDABLE, apis.FETCH_SNAPSHOT)  # The connection recognizes a controller by this request.
        settings = attrs.evolve(self._settings, role="controller", sendable=sendable)
        with closing(await open_connection(address, settings)) as connection:
            return await connection.ask(api, request)

    async def _ask_on(self, connection: Connection, api: Api, request: Any) -> Any:
        """Send a request. The connection is kept only if the request succeeds."""
        try:
            response = await connection.ask(api, request)
        except BaseException:
            connection.close()
            raise
        self._connections[connection.address] = connection
        if isinstance(response, MetadataResponse) and response.brokers:
            self._addresses = {one.node_id: Address(one.host, one.port) for one in response.brokers}
        return response

    async def _open(self, address: Address) -> Connection:
        connection = await open_connection(address, self._settings)
        try:
            found = (await connection.ask(METADATA, ONLY_BROKERS)).cluster_id
            if self.cluster_id is None:
                self.cluster_id = found
            elif found != self.cluster_id:
                raise OtherClusterError(
                    f"{address} is a broker of cluster {printable(str(found))}, not of {printable(self.cluster_id)}: "
                    "name the right brokers with --bootstrap-server"
                )
        except BaseException:
            connection.close()
            raise
        return connection


ONLY_BROKERS = MetadataRequest((), allow_auto_topic_creation=False)


def some_reasons(reasons: Sequence[str]) -> str:
    """The first few reasons as one text, with the number of the others."""
    more = len(reasons) - REASONS_MAX
    return "; ".join(reasons[:REASONS_MAX]) + (f"; and {more} more" if more > 0 else "")
