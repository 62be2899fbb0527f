"""Stands in for a broker's process beside real nodes. It has a session and a port, but no partitions."""

import itertools
import os
import socket
import ssl
import struct
import threading
from contextlib import suppress

import trio
from msgspec.structs import replace

from tests.kafka.harness import Client
from tests.kafka.live_quorum import registration
from tests.kafka.logins import log_in
from tests.kafka.requests import fetching
from tests.support.polling import until
from yakt.controller.registrations import FEATURES
from yakt.kafka import apis
from yakt.kafka.messages import brokers, fetch

_PAUSE_S = 0.3
_SHUTDOWN_S = 3
"""Without a controlled shutdown in this time, the next process has to wait for the end of the session."""
_FIRST_BATCH = struct.Struct(">12xi7xi")
"""The leader's epoch and the last offset, in the header of the batch at offset 0."""
_BROKEN = (OSError, EOFError, trio.BrokenResourceError)


class StandInBroker:
    """Runs in a thread until `stop`. As with Kafka, its key, its CAs and its password are those from its start.

    `keys` are the paths of its key store and of its CAs, and `login` is a user and a password.
    """

    def __init__(self, broker_id, cluster_id, controllers, address, *, keys=None, login=None):
        self._id = broker_id
        self._cluster_id = cluster_id
        self._controllers = controllers
        self._login = login
        self._client_tls = keys and _context(ssl.PROTOCOL_TLS_CLIENT, *keys)
        self._server_tls = keys and _context(ssl.PROTOCOL_TLS_SERVER, *keys)
        self._socket = socket.create_server(address)
        self._incarnation_id = os.urandom(16)
        self._epoch = None
        self._leader_epoch = 0
        self._log_end = (0, 0)
        """The offset after the only batch that the broker keeps, and the epoch of that batch."""
        self.is_connected = False
        """Whether the active controller has accepted a heartbeat on a connection that is still open."""
        self._stopping = threading.Event()
        self._thread = threading.Thread(target=trio.run, args=[self._run], daemon=True)
        self._thread.start()

    def stop(self):
        self._stopping.set()
        self._thread.join()

    async def _run(self):
        listener = trio.SocketListener(trio.socket.from_stdlib_socket(self._socket))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.serve_listeners, self._echo, [listener])
            nursery.start_soon(self._keep_session, listener.socket.getsockname())
            await trio.to_thread.run_sync(self._stopping.wait, abandon_on_cancel=True)
            with trio.move_on_after(_SHUTDOWN_S):
                await until(lambda: not self.is_connected)
            nursery.cancel_scope.cancel()

    async def _echo(self, stream):
        """Whoever probes the port gets an answer, unless TLS rejects its certificate."""
        if self._server_tls:
            stream = trio.SSLStream(stream, self._server_tls, server_side=True)
        with suppress(*_BROKEN):
            await stream.send_all(await stream.receive_some())

    async def _keep_session(self, address):
        for host, port in itertools.cycle(self._controllers):
            with suppress(*_BROKEN):
                async with await trio.open_tcp_stream(host, port) as stream:
                    secured = self._client_tls and trio.SSLStream(stream, self._client_tls, server_hostname=host)
                    await self._use_until_refused(Client(secured or stream), address)
            self.is_connected = False
            await trio.sleep(_PAUSE_S)

    async def _use_until_refused(self, client, address):
        if self._login and await log_in(client, *self._login):
            return

        # As with Kafka, the log comes first. A node takes a running broker that fetches from offset 0 for a copy.
        if self._log_end == (0, 0):
            await self._fetch(client)  # This tells the leader's epoch.
            await self._fetch(client)
            if self._log_end == (0, 0):
                return

        if self._epoch is None:
            listener = brokers.BrokerRegistrationListener("SSL", *address)
            request = registration(self._id, self._cluster_id)
            request = replace(request, incarnation_id=self._incarnation_id, listeners=(listener,), features=FEATURES)
            registered = await client.ask(apis.BROKER_REGISTRATION, 4, request)
            if registered.error_code:
                return
            self._epoch = registered.broker_epoch

        heartbeat = brokers.BrokerHeartbeatRequest(self._id, self._epoch, current_metadata_offset=self._epoch)
        while not (await client.ask(apis.BROKER_HEARTBEAT, 1, heartbeat)).error_code:
            self.is_connected = True
            if self._stopping.is_set():
                await client.ask(apis.BROKER_HEARTBEAT, 1, replace(heartbeat, want_shut_down=True))
                return
            await self._fetch(client)
            await trio.sleep(_PAUSE_S)

    async def _fetch(self, client):
        """A fetch makes the broker an observer of the quorum."""
        request = fetching(self._leader_epoch, *self._log_end)
        request = replace(request, cluster_id=self._cluster_id, replica_state=fetch.FetchReplicaState(self._id))
        response = await client.ask(apis.FETCH, 17, request)
        for partition in (partition for topic in response.responses for partition in topic.partitions):
            self._leader_epoch = max(self._leader_epoch, partition.current_leader.leader_epoch)
            if partition.records and self._log_end == (0, 0):
                epoch, last_offset = _FIRST_BATCH.unpack_from(partition.records)
                self._log_end = (last_offset + 1, epoch)


def _context(protocol, key_store, authorities):
    context = ssl.SSLContext(protocol)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(authorities)
    context.load_cert_chain(key_store)
    return context
