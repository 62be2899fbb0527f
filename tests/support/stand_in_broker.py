"""Stands in for a broker's process beside real nodes: a `FakeBroker` in a thread, with a port but no partitions."""

import socket
import ssl
import threading
from contextlib import suppress

import trio

from tests.kafka.fake.broker import FakeBroker
from tests.kafka.fake.channels import LOST, Greeting
from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from yakt.ids import Uuid
from yakt.kafka.client import SaslUser
from yakt.lab.dev.releases import DEFAULT
from yakt.metadata.features import SUPPORTED
from yakt.net.address import Address

_PAUSE_S = 0.3
_SHUTDOWN_S = 3
"""Without a controlled shutdown in this time, the next process has to wait for the end of the session."""


class _RaftClientWithoutVoters(RaftClient):
    """Needs only the addresses of the controllers, also at kraft.version 0, where the log does not name the voters."""

    @property
    def controller(self):
        return self.leader_address


class StandInBroker:
    """Runs in a thread until `stop`. As with Kafka, its key, its CAs and its password are those from its start.

    `keys` are the paths of its key store and of its CAs, and `login` is a user and a password.
    """

    def __init__(self, broker_id, cluster_id, controllers, address, *, keys=None, login=None):
        self._server_tls = keys and _context(ssl.PROTOCOL_TLS_SERVER, *keys)
        self._socket = socket.create_server(address)
        host, port = self._socket.getsockname()

        lowest_level, highest_level = SUPPORTED["metadata.version"]
        loader = MetadataLoader(broker_id, BrokerHealth(), levels=range(lowest_level, highest_level + 1))
        directory_id = Uuid(bytes([broker_id]) * 16)
        bootstrap = tuple(Address(*controller) for controller in controllers)
        self._broker = FakeBroker(
            _RaftClientWithoutVoters(broker_id, cluster_id, directory_id, loader, bootstrap=bootstrap),
            heartbeat_interval_s=_PAUSE_S,
            retry_s=_PAUSE_S,
            listener_name="SSL",
            host=host,
            port=port,
            tls=keys and _context(ssl.PROTOCOL_TLS_CLIENT, *keys),
            greeting=Greeting(DEFAULT, login and SaslUser("PLAIN", *login)),
            has_levels_of_4_1=True,
        )

        self._stopping = threading.Event()
        self._thread = threading.Thread(target=trio.run, args=[self._run], daemon=True)
        self._thread.start()

    @property
    def is_connected(self):
        """Whether the broker has been unfenced, and its connection for heartbeats is open."""
        return self._broker.state == "RUNNING" and self._broker.heartbeat_channel.is_open

    def stop(self):
        self._stopping.set()
        self._thread.join()

    async def _run(self):
        listener = trio.SocketListener(trio.socket.from_stdlib_socket(self._socket))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(trio.serve_listeners, self._echo, [listener])
            nursery.start_soon(self._broker.run)
            await trio.to_thread.run_sync(self._stopping.wait, abandon_on_cancel=True)
            if self.is_connected:
                with trio.move_on_after(_SHUTDOWN_S):
                    await self._broker.stop()
            nursery.cancel_scope.cancel()

    async def _echo(self, stream):
        """Whoever probes the port gets an answer, unless TLS rejects its certificate."""
        if self._server_tls:
            stream = trio.SSLStream(stream, self._server_tls, server_side=True)
        with suppress(*LOST):
            await stream.send_all(await stream.receive_some())


def _context(protocol, key_store, authorities):
    context = ssl.SSLContext(protocol)
    context.verify_mode = ssl.CERT_REQUIRED
    context.load_verify_locations(authorities)
    context.load_cert_chain(key_store)
    return context
