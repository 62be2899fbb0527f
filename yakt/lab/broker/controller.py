"""The brokers' side of the nodes' Kafka listener: one metadata image for all, and requests to the controller."""

import socket
from collections.abc import Callable, Sequence
from contextlib import closing
from itertools import cycle
from math import inf
from ssl import SSLContext
from typing import Any

import attrs
import trio

from yakt.batch import RecordBatch
from yakt.errors import CodecError, RemoteProtocolError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.image.from_log import load_image, replay
from yakt.image.image import MetadataImage
from yakt.image.tables import Change
from yakt.kafka import apis, codec
from yakt.kafka.apis import Api
from yakt.kafka.client import ClientSettings, Connection, KafkaError, SaslUser, open_connection
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import METADATA_TOPIC, METADATA_TOPIC_ID
from yakt.kafka.messages import cluster, connections, fetch
from yakt.net.address import Address
from yakt.wire.batch import split
from yakt.wire.codec import codec_of
from yakt.wire.schema import schema_of

CLIENT_ID = "simulated-brokers"
ANONYMOUS = "User:ANONYMOUS"
FETCH_WAIT_MS = 500
FETCH_S = 2.5
"""A node that does not answer a Fetch in this time may be paused, so the next one is asked."""
RETRY_S = 0.05
REQUESTS_MAX = 32
"""The most concurrent requests to the controller. Each has its own connection."""

_SETTINGS = ClientSettings(client_id=CLIENT_ID, sendable=tuple(apis.APIS.values()), silence_s=inf)
_LOST = (KafkaError, trio.TooSlowError, RemoteProtocolError)
_PRINCIPAL = codec_of(schema_of(connections.Principal))


class Controller:
    """A client of the active controller. Requests are retried until there is one, so callers must set timeouts."""

    def __init__(
        self,
        nodes: Sequence[Address],
        tls: SSLContext | None = None,
        user: SaslUser | None = None,
        principal: str = ANONYMOUS,
    ) -> None:
        """Brokers that do not log in as a `user` make their own requests in the name of `principal`."""
        self._settings = attrs.evolve(_SETTINGS, tls=tls, user=user)
        self._principal = principal if user is None else f"User:{user.name}"
        self.image = MetadataImage()
        """The committed metadata. Loading a snapshot replaces the object, so do not keep it across an `await`."""
        self._nodes = cycle(nodes)
        self._leader = next(self._nodes)
        """The address of the active controller if it is known, otherwise that of the next node to try."""
        self._epoch = 0
        self._high_watermark = -1
        self._uncommitted: list[RecordBatch] = []
        self._advanced = trio.Event()
        self._idle: list[Connection] = []
        self._requests: set[trio.CancelScope] = set()
        self._limiter = trio.Semaphore(REQUESTS_MAX)

    # --- requests

    async def ask(self, api: Api, body: Any) -> Any:
        """Return the active controller's response, for an API whose responses have a top-level error code."""
        async with self._limiter:
            while True:
                connection = self._idle.pop() if self._idle else None
                response = None
                with trio.CancelScope() as scope:
                    self._requests.add(scope)
                    try:
                        connection = connection or await open_connection(self._leader, self._settings)
                        response = await connection.ask(api, body)
                    except _LOST:
                        pass
                    finally:
                        self._requests.remove(scope)
                        if connection is not None and response is not None and connection.address == self._leader:
                            self._idle.append(connection)
                        elif connection is not None:
                            connection.close()
                if response is not None and response.error_code != ErrorCode.NOT_CONTROLLER:
                    return response
                await trio.sleep(RETRY_S)

    async def forward(self, frame: bytes, principal: str = "", host: str = "") -> bytes:
        """Forward a client's request, and return the response once `image` has its effect. Raises CodecError."""
        response = await self._envelop(frame, principal, host)
        await self.catch_up()
        return response

    async def administer(self, api: Api, body: Any) -> Any:
        """Like `forward`, but for a request that the brokers make on their own behalf."""
        response = await self.forward(codec.encode_request(api, api.max_version, 0, CLIENT_ID, body))
        return codec.decode_response(api, api.max_version, response)[1]

    async def catch_up(self) -> None:
        """Wait until `image` has everything that is committed now."""
        api = apis.DESCRIBE_QUORUM
        topic = cluster.DescribeQuorumTopic(METADATA_TOPIC, (cluster.DescribeQuorumPartition(0),))
        frame = codec.encode_request(api, api.max_version, 0, CLIENT_ID, cluster.DescribeQuorumRequest((topic,)))
        _, quorum = codec.decode_response(api, api.max_version, await self._envelop(frame))
        while self.image.end_offset < quorum.topics[0].partitions[0].high_watermark:
            await self._advanced.wait()

    async def _envelop(self, frame: bytes, principal: str = "", host: str = "") -> bytes:
        """Send a request in an Envelope. Without a principal and a host, it is sent on the brokers' own behalf."""
        kind, _, name = (principal or self._principal).partition(":")
        who = connections.Principal(kind, name)
        envelope = connections.EnvelopeRequest(
            frame, bytes(2) + _PRINCIPAL.encode(who), socket.inet_aton(host or "127.0.0.1")
        )
        response: connections.EnvelopeResponse = await self.ask(apis.ENVELOPE, envelope)
        if response.error_code or response.response_data is None:
            raise CodecError(f"the controller cannot read the request: {ErrorCode(response.error_code).name}")
        return response.response_data

    # --- the metadata log

    async def follow(self, on_change: Callable[[Sequence[Change] | None], None]) -> None:
        """Keep `image` up to date until cancelled. `on_change` gets what has changed, or None after a snapshot."""
        try:
            while True:
                try:
                    with trio.fail_after(FETCH_S):
                        connection = await open_connection(self._leader, self._settings)
                    with closing(connection):
                        while connection.address == self._leader:
                            await self._fetch(connection, on_change)
                except _LOST:
                    self._turn_to(next(self._nodes))
                    await trio.sleep(RETRY_S)
        finally:
            self._close_idle()

    def _turn_to(self, address: Address) -> None:
        """Switch to this node, and resend the requests that still wait for the previous one, which may be paused."""
        if address != self._leader:
            self._leader = address
            self._close_idle()
            for scope in self._requests:
                scope.cancel()

    def _close_idle(self) -> None:
        while self._idle:
            self._idle.pop().close()

    async def _fetch(self, connection: Connection, on_change: Callable[[Sequence[Change] | None], None]) -> None:
        last = self._uncommitted[-1] if self._uncommitted else None
        position = fetch.FetchPartition(
            current_leader_epoch=self._epoch,
            fetch_offset=self.image.end_offset if last is None else last.end_offset,
            last_fetched_epoch=self.image.epoch if last is None else last.leader_epoch,
            high_watermark=self._high_watermark,
        )
        topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(position,))
        with trio.fail_after(FETCH_S):
            response = await connection.ask(apis.FETCH, fetch.FetchRequest(max_wait_ms=FETCH_WAIT_MS, topics=(topic,)))
        found: fetch.FetchPartitionResult = response.responses[0].partitions[0]
        self._epoch = max(self._epoch, found.current_leader.leader_epoch)
        if found.error_code:
            if not response.node_endpoints or found.current_leader.leader_epoch < self._epoch:
                raise RemoteProtocolError(f"{connection.address} does not know the leader")
            self._turn_to(Address(response.node_endpoints[0].host, response.node_endpoints[0].port))
            await trio.sleep(RETRY_S / 10)
        elif found.diverging_epoch.end_offset >= 0:
            self._uncommitted.clear()
        elif found.snapshot_id.end_offset >= 0:
            self.image = await self._fetch_snapshot(connection, found.snapshot_id)
            self._uncommitted.clear()
            on_change(None)
        else:
            self._high_watermark = found.high_watermark
            self._uncommitted += split(found.records or b"")
            if changes := self._replay():
                on_change(changes)
        self._advanced.set()
        self._advanced = trio.Event()

    def _replay(self) -> list[Change]:
        """Apply the batches that the high watermark has passed."""
        committed = [batch for batch in self._uncommitted if batch.end_offset <= self._high_watermark]
        del self._uncommitted[: len(committed)]
        image = self.image
        changes = [change for batch in committed for change in replay(image, batch)]
        # Brokers never query the history of the image, so do not let it accumulate.
        image.recent_changes.begin_at(image.end_offset)
        image.forget_removals(image.end_offset)
        return changes

    async def _fetch_snapshot(self, connection: Connection, named: fetch.FetchSnapshotReference) -> MetadataImage:
        snapshot_id = fetch.FetchedSnapshotId(named.end_offset, named.epoch)
        data, size = bytearray(), 1
        while len(data) < size:
            topic = fetch.FetchSnapshotTopic(
                METADATA_TOPIC, (fetch.FetchSnapshotPartition(0, self._epoch, snapshot_id, len(data)),)
            )
            with trio.fail_after(FETCH_S):
                response = await connection.ask(apis.FETCH_SNAPSHOT, fetch.FetchSnapshotRequest(topics=(topic,)))
            piece: fetch.FetchSnapshotPartitionResult = response.topics[0].partitions[0]
            if piece.error_code:
                raise RemoteProtocolError(f"{connection.address} no longer offers the snapshot")
            data += piece.unaligned_records
            size = piece.size
        return load_image(OffsetAndEpoch(Epoch(named.epoch), Offset(named.end_offset)), split(bytes(data)))
