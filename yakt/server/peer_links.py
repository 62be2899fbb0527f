"""The links to the other nodes, as a task of a running node that can be started again."""

import trio

from yakt.node.local_node import LocalNode
from yakt.peer.links import Links
from yakt.server.listeners import OpenListener, borrow_sockets
from yakt.tasks import start_supervised


def start_links(nursery: trio.Nursery, links: Links, listener: OpenListener, local: LocalNode) -> None:
    """Dial the other nodes and accept their connections. After a failure, all connections are made anew."""

    async def run() -> None:
        try:
            with borrow_sockets(listener) as borrowed:
                await links.run(borrowed.sockets)
        except Exception:
            _forget_connections(links, local)
            raise

    start_supervised(nursery, "peer links", run)


def _forget_connections(links: Links, local: LocalNode) -> None:
    """The tasks of all connections were cancelled, so none of them has reported its end."""
    links.members.start_dialling = None
    for node, member in list(links.members.items()):
        was_dialling, member.is_dialling, member.accepted = member.is_dialling, False, None
        if was_dialling:
            local.driver.link_lost(node)
            local.leadership.link_lost(node)
    local.driver.end_turn()
