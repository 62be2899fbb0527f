"""The listener for HTTP, as a part of a running node."""

import socket

import attrs

from yakt.config.settings import Config
from yakt.http import listener as http
from yakt.net.certificates import covers
from yakt.net.credentials import Credentials
from yakt.node.figures import NodeFigures
from yakt.server.listeners import OpenListener
from yakt.server.running_node import RunningNode


async def serve(node: RunningNode, listener: OpenListener, connections: int) -> None:
    """See `ClientListener`."""
    config, credentials = node.config, node.credentials
    assert config.http is not None
    figures = NodeFigures(
        node.service.view,
        node.flusher,
        config.node.data,
        lambda: None if credentials is None else credentials.expires_at,
    )
    await http.serve(
        node.service,
        listener.sockets,
        figures,
        HostNames(host_names(config), credentials),
        node.traffic,
        node.stop,
        http.HttpLimits(connections=connections),
        credentials if config.http.tls else None,
    )


@attrs.frozen
class HostNames:
    """The host names that a node accepts in HTTP requests: the given ones, and those in its current certificate."""

    configured: frozenset[str]
    credentials: Credentials | None

    def __contains__(self, host: object) -> bool:
        certified = () if self.credentials is None else self.credentials.dns_names
        return any(covers(name, str(host)) for name in (*self.configured, *certified))


def host_names(config: Config) -> frozenset[str]:
    """The host names of this node in lower case: those of the configuration, and the machine's."""
    listeners = (config.peer, config.line, config.http, config.kafka)
    hosts = [address.host for one in listeners if one is not None for address in (one.listen, one.advertised)]
    hosts += [voter.address.host for voter in config.cluster.voters if voter.id == config.node.id]
    hosts += [socket.gethostname(), *(() if config.http is None else config.http.names)]
    return frozenset(host.removesuffix(".").lower() for host in hosts)
