"""A quorum in memory whose messages take time, on Trio's clock. Tests of it need the fixture `autojump_clock`."""

import math
from collections import deque

import trio

from tests.node.client import Client, make_client
from tests.node.cluster import Cluster, Node
from tests.storage.fake_files import FakeFiles
from yakt.raft import events
from yakt.raft.distances import PING_EVERY_S


class _Mail(deque):
    """Passes each message to a channel, with the time at which it was sent."""

    def __init__(self):
        super().__init__()
        self._sender, self.sent = trio.open_memory_channel(math.inf)

    def append(self, entry):
        self._sender.send_nowait((trio.current_time(), entry))


class DistantQuorum:
    """Three nodes, of which node 1 leads."""

    def __init__(self, nursery, round_trip_s, **settings):
        self.round_trip_s = round_trip_s
        self.cluster = Cluster(eager=(1, 2, 3), trio_clock=True, mail=_Mail(), **settings)
        self.clients: dict[int, Client] = {node.id: make_client(node, nursery) for node in self.cluster.up()}
        self._nursery = nursery
        self._restarted_at = {}
        nursery.start_soon(self._deliver)
        nursery.start_soon(self._ping)

    @classmethod
    async def start(cls, nursery, round_trip_s, **settings):
        quorum = cls(nursery, round_trip_s, **settings)
        for client in quorum.clients.values():
            assert (await client.text("SUMMARY timeout=60000")).startswith("OK")
        assert quorum.clients[1].service.is_controller
        quorum.cluster.eager = ()  # Otherwise an observer that looks for the leader would always ask one node.
        return quorum

    def replace_disk(self, node_id):
        """Restart a node with an empty disk."""
        lost = self.cluster.nodes[node_id]
        lost.cluster = Cluster(trio_clock=True)  # Its tasks go on, but their messages reach nobody.
        node = self.cluster.nodes[node_id] = Node(self.cluster, node_id, FakeFiles(), is_up=False)
        self._restarted_at[node_id] = trio.current_time()
        for other in self.cluster.up():
            other.driver.link_lost(node_id)
        node.boot()
        self.clients[node_id] = make_client(node, self._nursery)

    async def _ping(self):
        while True:
            for node in self.cluster.up():
                for peer in self.cluster.others(node):
                    node.driver.take(events.RoundTripMeasured(peer.id, self.round_trip_s))
                node.driver.end_turn()
            await trio.sleep(PING_EVERY_S)

    async def _deliver(self):
        async for sent_at, (sender, to, message) in self.cluster.mail.sent:
            await trio.sleep_until(sent_at + self.round_trip_s / 2)
            is_outdated = any(sent_at < self._restarted_at.get(node, 0) for node in (sender, to))
            if (sender, to) not in self.cluster.cut and not is_outdated:
                driver = self.cluster.nodes[to].driver
                message(driver)
                driver.end_turn()
