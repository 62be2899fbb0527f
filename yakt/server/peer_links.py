"""The links to the other nodes, as a task of a running node that can be started again."""

import trio

from yakt.ids import NodeId
from yakt.node.local_node import LocalNode
from yakt.node.replica.driver import Driver
from yakt.peer.links import Links
from yakt.server.listeners import OpenListener, borrow_sockets
from yakt.tasks import start_supervised


def start_links(nursery: trio.Nursery, links: Links, listener: OpenListener, local: LocalNode) -> None:
    """Dial the other nodes and accept their connections. After a failure, all connections are re-established."""

    async def run() -> None:
        try:
            with borrow_sockets(listener) as borrowed:
                await links.run(borrowed.sockets)
        except Exception:
            _forget_connections(links, local)
            raise

    start_supervised(nursery, "peer links", run)


def renew_hello(links: Links, driver: Driver, peer: NodeId) -> None:
    """Close one of the two connections with a peer. When it is re-established, both nodes send a new hello over it.

    The connection that a voter has dialled to its leader is kept, because it carries the voter's fetches and forwarded
    commands: without it the voter would start an election, and could not tell its clients what became of their writes.
    An observer may have no other connection.
    """
    member = links.members.get(peer)
    if member is None:
        return
    is_own_leader = peer == driver.leader_id and driver.core.me.id in driver.core.voter_ids
    connection = member.accepted if is_own_leader or not member.is_named else member.dialled
    if connection is not None:  # Otherwise the connection is being established, and will carry the new hello.
        connection.close("the two nodes have to exchange new hellos")


def _forget_connections(links: Links, local: LocalNode) -> None:
    """Report all connections as lost. Their tasks were cancelled, so none of them has reported that itself."""
    links.members.start_dialling = None
    for node, member in list(links.members.items()):
        was_dialling, member.is_dialling, member.accepted = member.is_dialling, False, None
        if was_dialling:
            local.driver.link_lost(node)
            local.leadership.link_lost(node)
    local.driver.end_turn()
