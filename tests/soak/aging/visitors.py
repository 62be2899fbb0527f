"""Clients and brokers that come and go. Each has a new name or id, so that whatever is kept by name grows."""

import itertools
import random
import socket
import ssl
import struct
from collections import Counter
from contextlib import asynccontextmanager

import trio

from tests.kafka.fake.broker import FakeBroker
from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.server.tls_nodes import HOST
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.messages import topics

_RESET_AT_CLOSE = struct.pack("ii", 1, 0)


class Visitors:
    """Visits the nodes with these configurations. `write` sends a line until it succeeds."""

    def __init__(self, configs, certs, write):
        self.done = Counter()
        self._configs = configs
        self._write = write
        self._numbers = itertools.count(1000)
        self._tls = ssl.create_default_context(cafile=certs / "ca.pem")
        self._tls.load_cert_chain(certs / "admin.pem", certs / "admin.key")

    async def visit(self):
        """Let one visitor of each kind come and go, all at once."""
        async with trio.open_nursery() as nursery:
            for visit in (self.check_ports, self.watch, self.read, self.run_broker):
                nursery.start_soon(visit)

    async def check_ports(self):
        """Connect and leave, as load balancers do: with a FIN, and with a reset."""
        listeners = [listener for config in self._configs for listener in config.listeners.values()]
        for listener, resets in itertools.product(listeners, (False, True)):
            async with await trio.open_tcp_stream(HOST, listener.listen.port) as stream:
                if resets:
                    stream.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, _RESET_AT_CLOSE)
            self.done["port checks"] += 1

    async def watch(self):
        """At each node, see one change in a watch and in an event stream, and leave both without a goodbye."""
        for config in self._configs:
            name = f"visitor{next(self._numbers)}"
            async with (
                self._request(config.line, f"HELLO client={name}\nWATCH say=true\n") as watch,
                self._request(config.http, _get("/v1/watch")) as events,
            ):
                await _read_until(watch, "\nOK")
                await _read_until(events, "HTTP/1.1 200")
                await self._write(f"CONFIG SET client-metrics/{name} metrics=a request={name}")
                await _read_until(watch, name)
                await _read_until(events, name)
            await self._write(f"CONFIG DELETE client-metrics/{name} metrics")
            self.done.update(("watches", "event streams"))

    async def read(self):
        """Scrape the metrics, and ask about the present and the past."""
        for config in self._configs:
            async with self._request(config.http, _get("/metrics")) as stream:
                await _read_until(stream, "HTTP/1.1 200")
            lines = "HEALTH\nQUORUM SHOW\nSNAPSHOT LIST\nHISTORY client-metrics/aging\nTIMELINE\nSTATUS\n"
            async with self._request(config.line, lines) as stream:
                await _read_until(stream, "log_start=")
            self.done["readers"] += 1

    async def run_broker(self):
        """A broker with a new id starts, stops, starts again, gets a topic, is killed, and is unregistered."""
        broker_id = next(self._numbers)
        directory = Uuid(random.randbytes(16))
        with socket.socket() as claim:  # Crash detection connects to the broker's port, so nobody else may have it.
            claim.bind((HOST, 0))
            port = claim.getsockname()[1]
            async with self._broker(broker_id, directory, port) as broker:
                await broker.stop()
            async with self._broker(broker_id, directory, port) as broker:
                await broker.allocate_producer_ids()
                request = topics.CreateTopicsRequest((topics.CreatableTopic(f"topic{broker_id}", 2, 1),), 30_000)
                await broker.forward(apis.CREATE_TOPICS, 7, request)
            await self._write(f"TOPIC DELETE topic{broker_id}", done_if="UNKNOWN_TOPIC")
            await self._write(f"BROKER UNREGISTER {broker_id}", done_if="UNKNOWN_BROKER")
        self.done["broker ids"] += 1

    @asynccontextmanager
    async def _broker(self, broker_id, directory, port):
        loader = MetadataLoader(broker_id, BrokerHealth())
        servers = tuple(config.kafka.listen for config in self._configs)
        raft_client = RaftClient(broker_id, self._configs[0].cluster.id, directory, loader, bootstrap=servers)
        broker = FakeBroker(raft_client, heartbeat_interval_s=0.05, port=port, tls=self._tls)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(broker.run)
            await broker.wait_state("RUNNING")
            self.done["broker starts"] += 1
            yield broker
            nursery.cancel_scope.cancel()

    @asynccontextmanager
    async def _request(self, listener, text):
        async with await trio.open_tcp_stream(HOST, listener.listen.port) as transport:
            stream = trio.SSLStream(transport, self._tls, server_hostname=HOST)
            await stream.send_all(text.encode())
            yield stream


def _get(path):
    return f"GET {path} HTTP/1.1\r\nhost: {HOST}\r\n\r\n"


async def _read_until(stream, text):
    received = b""
    with trio.move_on_after(30):
        async for data in stream:
            received += data
            if text.encode() in received:
                return
    raise AssertionError(f"{text!r} is not in {received!r}")
