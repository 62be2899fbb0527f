"""The listener for the line protocol, as a part of a running node."""

from yakt.line.port import listener as lines
from yakt.line.port.accept import ClientLimits
from yakt.server.listeners import OpenListener
from yakt.server.running_node import RunningNode


async def serve(node: RunningNode, listener: OpenListener, connections: int) -> None:
    """See `ClientListener`."""
    local = node.service.view
    await lines.serve(
        node.service,
        [each.socket for each in listener.sockets],
        lines.ServerInfo(node=local.node_id, cluster=local.settings.cluster_id, server=f"yakt/{local.version}"),
        ClientLimits(
            connections=connections,
            connections_an_address=max(connections * 11 // 12, 1),
            is_private=listener.is_private,
        ),
        traffic=node.traffic["line"],
        tls=node.credentials if node.config.line.tls else None,
    )
