"""The listeners for clients. A node imports the modules of those that its configuration names.

What HTTP and Kafka's protocol need is a third of what a node would import otherwise.
"""

from collections.abc import Mapping
from typing import Protocol

from yakt.config.settings import Config
from yakt.server import line_listener
from yakt.server.listeners import OpenListener
from yakt.server.running_node import RunningNode


class ClientListener(Protocol):
    """The functions that the module of such a listener has."""

    def connections_max(self) -> int:
        """How many connections it accepts if the process may open enough files."""

    async def serve(self, node: RunningNode, listener: OpenListener, connections: int) -> None:
        """Serve clients until cancelled, or, if they have to be told, until `node.stop` is set and all is answered."""


def client_listeners(config: Config) -> Mapping[str, ClientListener]:
    """Those of this configuration, by the names of their tables."""
    found: dict[str, ClientListener] = {"line": line_listener}
    if config.http is not None:
        from yakt.server import http_listener

        found["http"] = http_listener
    if config.kafka is not None:
        from yakt.server import kafka_listener

        found["kafka"] = kafka_listener
    return found
