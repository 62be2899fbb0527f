"""A quorum in memory whose messages take time, on Trio's clock. Tests of it need the fixture `autojump_clock`."""

import math
from collections import deque

import trio

from tests.node.client import Client, make_client
from tests.node.cluster import Cluster


class _Mail(deque):
    """Passes each message to a channel, with the time at which it was sent."""

    def __init__(self):
        super().__init__()
        self._sender, self.sent = trio.open_memory_channel(math.inf)

    def append(self, entry):
        self._sender.send_nowait((trio.current_time(), entry))


class DistantQuorum:
    """Three nodes, of which node 1 leads. `round_trip_s` may be changed at any time."""

    def __init__(self, nursery, round_trip_s, **settings):
        self.round_trip_s = round_trip_s
        self.cluster = Cluster(eager=(1, 2, 3), trio_clock=True, mail=_Mail(), **settings)
        self.clients: dict[int, Client] = {node.id: make_client(node, nursery) for node in self.cluster.up()}
        nursery.start_soon(self._deliver)

    @classmethod
    async def start(cls, nursery, round_trip_s, **settings):
        quorum = cls(nursery, 0.002, **settings)
        for client in quorum.clients.values():
            assert (await client.text("SUMMARY")).startswith("OK")
        assert quorum.clients[1].service.is_controller
        quorum.round_trip_s = round_trip_s
        return quorum

    async def _deliver(self):
        async for sent_at, (sender, to, message) in self.cluster.mail.sent:
            await trio.sleep_until(sent_at + self.round_trip_s / 2)
            if (sender, to) not in self.cluster.cut:
                driver = self.cluster.nodes[to].driver
                message(driver)
                driver.end_turn()
