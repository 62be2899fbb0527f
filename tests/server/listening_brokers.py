"""Brokers that are only sockets: they register, send heartbeats, fetch once and listen. Also a TCP proxy."""

import os
import socket
import sys
from contextlib import suppress

import trio
from msgspec.structs import replace

from tests.kafka.requests import fetching
from yakt.controller.registrations import FEATURES
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings, open_connection
from yakt.kafka.messages import brokers as wire
from yakt.kafka.messages.fetch import FetchReplicaState
from yakt.net.address import Address

CLIENT = ClientSettings(sendable=tuple(apis.APIS.values()), silence_s=60)


class Port:
    """A port that accepts or refuses connections. On Linux it stays bound, so that no other test can get it."""

    def __init__(self, stack, host="127.0.0.1"):
        self._stack, self.host, self.number = stack, host, 0
        reservation = self._bind()
        self.number = reservation.getsockname()[1]
        if sys.platform != "linux":  # On macOS, a bound port does not refuse connections.
            reservation.close()
        self.listen()

    def _bind(self):
        bound = self._stack.enter_context(socket.socket(socket.AF_INET6 if ":" in self.host else socket.AF_INET))
        bound.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        bound.bind((self.host, self.number))
        return bound

    def listen(self):
        self.listener = self._bind()
        self.listener.listen(1000)
        self.listener.setblocking(False)

    def refuse(self):
        self.listener.close()

    def received(self):
        """What each connection since the last call has sent."""
        found = []
        with suppress(BlockingIOError):
            while True:
                with self.listener.accept()[0] as client:
                    client.settimeout(60)
                    found.append(client.recv(100))
        return found


class ListeningBroker:
    """Sends a heartbeat only when a test says so."""

    def __init__(self, stack, broker_id, cluster_id, host):
        self._stack, self.id, self._cluster_id = stack, broker_id, cluster_id
        self.ports = [Port(stack, host), Port(stack, host)]
        self.heartbeats = self.fetches = self.epoch = self._first_epoch = None

    async def open(self, address):
        connection = await open_connection(address, CLIENT)
        self._stack.callback(connection.close)
        return connection

    async def connect(self, address):
        self.heartbeats, self.fetches = await self.open(address), await self.open(address)
        await self.fetch()

    async def fetch(self):
        """Once the broker has a record, it asks for the next: only a second process with its id would ask for 0."""
        if self._first_epoch is None:
            leader_epoch = (await self._fetch(0, 0, 0)).current_leader.leader_epoch
            if records := (await self._fetch(leader_epoch, 0, 0)).records:
                self._first_epoch = int.from_bytes(records[12:16])  # the batch's partition leader epoch
        else:
            await self._fetch(0, 1, self._first_epoch)

    async def _fetch(self, *position):
        request = replace(fetching(*position), cluster_id=self._cluster_id, replica_state=FetchReplicaState(self.id))
        response = await self.fetches.ask(apis.FETCH, replace(request, max_wait_ms=0))
        return response.responses[0].partitions[0]

    async def register(self):
        listeners = [wire.BrokerRegistrationListener(f"L{one.number}", one.host, one.number) for one in self.ports]
        features = [
            wire.BrokerRegistrationFeature(one.name, one.min_supported_version, one.max_supported_version)
            for one in FEATURES
        ]
        request = wire.BrokerRegistrationRequest(
            self.id, self._cluster_id, os.urandom(16), tuple(listeners), tuple(features), log_dirs=(os.urandom(16),)
        )
        response = await self.heartbeats.ask(apis.BROKER_REGISTRATION, request)
        assert response.error_code == 0
        self.epoch = response.broker_epoch

    async def beat(self):
        return await self.heartbeats.ask(apis.BROKER_HEARTBEAT, wire.BrokerHeartbeatRequest(self.id, self.epoch, 2**40))

    def refuse(self):
        for port in self.ports:
            port.refuse()

    def disconnect(self):
        self.heartbeats.close()
        self.fetches.close()

    def crash(self):
        self.disconnect()
        self.refuse()


async def run_proxy(target, task_status):
    """Forward connections to `target` until cancelled, which closes them all. Reports its address when it listens."""

    async def copy(source, sink, scope):
        with suppress(trio.BrokenResourceError):
            async for data in source:
                await sink.send_all(data)
        scope.cancel()

    async def forward(client):
        async with await trio.open_tcp_stream(target.host, target.port) as server, trio.open_nursery() as nursery:
            nursery.start_soon(copy, client, server, nursery.cancel_scope)
            nursery.start_soon(copy, server, client, nursery.cancel_scope)

    [listener] = await trio.open_tcp_listeners(0, host="127.0.0.1")
    task_status.started(Address(*listener.socket.getsockname()))
    await trio.serve_listeners(forward, [listener])
