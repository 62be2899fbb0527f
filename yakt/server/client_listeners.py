"""The listeners for clients. A node imports the modules of those that its configuration names.

The modules for HTTP and Kafka's protocol would otherwise be a third of a node's imports.
"""

from collections.abc import Mapping
from typing import Protocol

import trio

from yakt.config.settings import Config
from yakt.logger import logger
from yakt.net import open_files
from yakt.server import line_listener
from yakt.server.garbled_names import GarbledNames
from yakt.server.listeners import OpenListener, borrow_sockets
from yakt.server.running_node import RunningNode
from yakt.tasks import start_supervised


class ClientListener(Protocol):
    """The interface that the module of each client listener implements."""

    async def serve(self, node: RunningNode, listener: OpenListener, connections: int) -> None:
        """Serve clients until cancelled. A listener that must notify its clients returns once `node.stop` is set and
        all requests are answered.
        """


def client_listeners(config: Config) -> Mapping[str, ClientListener]:
    """The client listeners that this configuration enables, by the names of their tables."""
    found: dict[str, ClientListener] = {"line": line_listener}
    if config.http is not None:
        from yakt.server import http_listener

        found["http"] = http_listener
    if config.kafka is not None:
        from yakt.server import kafka_listener

        found["kafka"] = kafka_listener
    return found


def start_listeners(
    node: RunningNode, clients: Mapping[str, ClientListener], opened: Mapping[str, OpenListener], nursery: trio.Nursery
) -> Mapping[str, trio.Event]:
    """Serve clients at each listener. Returns, by name, the events that are set when they have returned."""
    if node.credentials is not None:
        node.credentials.on_renamed = GarbledNames(node).warn
    done = {name: trio.Event() for name in clients}

    async def serve_clients(name: str, connections: int) -> None:
        if not node.stop.is_set():
            with borrow_sockets(opened[name]) as borrowed:
                await clients[name].serve(node, borrowed, connections)
        done[name].set()

    async def close_at_stop() -> None:
        try:
            await node.stop.wait()
        finally:
            for listener in opened.values():
                listener.close()

    for name, connections in _share_connections(clients, node.config).items():
        start_supervised(nursery, f"{name} listener", serve_clients, name, connections)
    nursery.start_soon(close_at_stop)
    return done


def _share_connections(clients: Mapping[str, ClientListener], config: Config) -> dict[str, int]:
    """How many connections each listener may have; fewer than usual if this process may open only few files."""
    wanted = {name: getattr(config.limits, f"{name}_connections") for name in clients}
    files = open_files.raise_limit()
    shared = open_files.share(files, wanted)
    if shared != wanted:
        needed = sum(wanted.values()) + open_files.OWN
        logger.warning(
            "open-file limit is low (ulimit -n): accepting fewer clients", limit=files, wanted=needed, **shared
        )
    return shared
