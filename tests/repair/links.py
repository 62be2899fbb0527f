"""The peer ports of the nodes of `tests.repair.disks`, connected in memory."""

import trio.testing

from tests.storage.directories import CLUSTER
from yakt.ids import ZERO_UUID
from yakt.peer.addresses import KnownNodes
from yakt.peer.connection import DEFAULT_LIMITS
from yakt.peer.local_end import HelloEnd
from yakt.peer.messages import Identity
from yakt.peer.repair_codec import REPAIR_PROTOCOL
from yakt.peer.repair_connection import RepairServer
from yakt.peer.repair_links import RepairLinks
from yakt.raft.messages import PeerState


class Ports(dict):
    """The links that listen at each address. `dial_text` replaces the function of that name."""

    def __init__(self, nursery):
        self._nursery = nursery
        self.dialled = []

    def listen(self, address, node, *, knows=None, logged=None, lineage=ZERO_UUID, disks=(), cluster=CLUSTER):
        """`knows` and `logged` are the addresses of the other nodes in this node's configuration and in its log."""
        me = Identity(
            protocol_min=REPAIR_PROTOCOL,
            protocol_max=REPAIR_PROTOCOL,
            cluster_id=cluster,
            node_id=node.id,
            directory_id=bytes([node.id]) * 16,
            peer=address,
        )
        members = KnownNodes(node.id, {other: self.dial_text(at) for other, at in (knows or {}).items()})
        members.name_voters(logged or {})
        end = HelloEnd(me, members, DEFAULT_LIMITS, None, lambda: PeerState(lineage, node.voters, -1, disks=disks))
        offer, source = node.supply()
        self[address] = RepairLinks(end, RepairServer(lambda: offer, source))
        return self[address]

    def dial_text(self, address):
        async def dial():
            self.dialled.append(address)
            if address not in self:
                raise ConnectionRefusedError("nothing listens there")
            ours, theirs = trio.testing.memory_stream_pair()
            if self[address] is not None:  # None stands for a node that hangs.
                self._nursery.start_soon(self[address]._serve_accepted, theirs)
            return ours

        return dial
