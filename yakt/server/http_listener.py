"""The listener for HTTP, as a part of a running node."""

import socket

from yakt.config.settings import Config
from yakt.http import listener as http
from yakt.node.figures import NodeFigures
from yakt.server.listeners import OpenListener
from yakt.server.running_node import RunningNode


def connections_max() -> int:
    """See `ClientListener`."""
    return http.HttpLimits().connections


async def serve(node: RunningNode, listener: OpenListener, connections: int) -> None:
    """See `ClientListener`."""
    config, credentials = node.config, node.credentials
    assert config.http is not None
    assert node.environment.flusher is not None
    figures = NodeFigures(
        node.service.node.driver,
        node.environment.flusher,
        config.node.data,
        lambda: None if credentials is None else credentials.expires_at,
    )
    await http.serve(
        node.service,
        listener.sockets,
        figures,
        host_names(config),
        node.traffic,
        node.stop,
        http.HttpLimits(connections=connections),
        credentials if config.http.tls else None,
    )


def host_names(config: Config) -> frozenset[str]:
    """The host names of this node in lower case: those of the configuration, and the machine's."""
    listeners = (config.peer, config.line, config.http, config.kafka)
    hosts = [address.host for one in listeners if one is not None for address in (one.listen, one.advertised)]
    hosts += [voter.address.host for voter in config.cluster.voters if voter.id == config.node.id]
    hosts.append(socket.gethostname())
    return frozenset(host.removesuffix(".").lower() for host in hosts)
