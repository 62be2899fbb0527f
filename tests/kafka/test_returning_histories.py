"""Random histories of one broker that returns: what it first acts on, and when it gets a snapshot."""

from random import Random

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.kafka.harness import find_address
from tests.kafka.live_quorum import registration, running, write
from tests.node.cluster import CLUSTER_ID, Node
from tests.node.trimming import SMALL_LOG
from tests.support.polling import until
from tests.support.seeds import seeds
from yakt.kafka import apis, fetch
from yakt.kafka.messages import brokers
from yakt.node.observers import fetches, returning_brokers
from yakt.raft.messages import FetchResponse
from yakt.storage.store import LogLimits

BROKER = 11
BEHIND, OUTDATED = 10, 15


class History:
    """Three nodes and a broker. Each public method without arguments is a step."""

    def __init__(self, nodes, version, random):
        self.nodes, self.random = nodes, random
        addresses = {node_id: find_address(node_id) for node_id in nodes.cluster.members}
        loader = MetadataLoader(BROKER, BrokerHealth())
        self.raft = RaftClient(BROKER, CLUSTER_ID, bytes([BROKER]) * 16, loader, addresses, version=version)
        self.connections = {}
        self.starts = 0
        self.epoch = None
        self.end_at_start = 0
        self.is_fenced = True
        self.are_voters_lagging = False

    def _leader(self):
        return next((node.id for node in self.nodes.cluster.up() if node.driver.core.is_leader), None)

    async def _active(self):
        self.are_voters_lagging = False
        await until(self.nodes.cluster.leaders)
        return self.nodes.cluster.leaders()[0].id

    # --- The nodes

    async def write(self):
        await write(self.nodes, self.random.choice((1, 12, 40)), await self._active())

    async def snapshot(self):
        """In some histories, the retention is so small that the log is then trimmed past the broker's position."""
        snapshots = self.nodes.servers[await self._active()].service.node.snapshots
        await snapshots.take()
        snapshots.trim()

    async def elect(self):
        """Restart the leader. Its successor often cannot commit, until a later step needs that."""
        old = await self._active()
        self.are_voters_lagging = self.random.random() < 0.7
        self.nodes.kill(old)
        self.connections.pop(old, None)
        await self.nodes.start(old)
        await until(self._leader)

    async def let_the_session_end(self):
        await self._active()
        await trio.sleep(10)

    # --- The broker

    async def reconnect(self):
        while self.connections:
            await self.connections.popitem()[1].stream.aclose()

    async def restart(self):
        await self.reconnect()
        self.raft.high_watermark, self.raft.fetching = -1, None
        self.starts += 1
        self.epoch = None
        self.is_fenced = True
        self.end_at_start = max(node.driver.high_watermark for node in self.nodes.cluster.up())

    async def heartbeat(self):
        client = await self.nodes.servers[await self._active()].connect()
        if self.epoch is None:
            answer = await client.ask(apis.BROKER_REGISTRATION, 4, registration(BROKER, start=self.starts))
            self.epoch = None if answer.error_code else answer.broker_epoch
        else:
            applied = max(-1, self.raft.high_watermark - 1)
            request = brokers.BrokerHeartbeatRequest(BROKER, self.epoch, applied, applied < 0, False)
            answer = await client.ask(apis.BROKER_HEARTBEAT, 1, request)
            self.is_fenced = answer.is_fenced
        await client.stream.aclose()

    async def _exchange(self):
        await until(self._leader)
        leader = self._leader()
        if leader not in self.connections:
            self.connections[leader] = await self.nodes.servers[leader].connect()
        if self.raft.fetching is None:
            request = replace(self.raft.request(), max_bytes=self.random.choice((300, 1000)))
            return await self.connections[leader].ask(apis.FETCH, self.raft.version, request)
        return await self.connections[leader].ask(apis.FETCH_SNAPSHOT, 1, self.raft.request())

    async def lose_a_response(self):
        await self._exchange()
        await self.reconnect()

    async def fetch(self):
        raft = self.raft
        has_replayed = raft.high_watermark > 0
        answer = await self._exchange()
        if raft.fetching is not None:
            raft.on_fetch_snapshot(answer)
            return

        raft.on_fetch(answer)
        if raft.fetching is not None:
            leader = self.nodes.node(raft.leader_id)
            has_position = raft.end_offset > leader.store.start_offset
            assert not (has_replayed and has_position), "a snapshot would go on top of the broker's state"
            assert raft.fetching[0] == leader.store.newest_snapshot.id.offset
            assert leader.driver.core.leader_high_watermark, "the broker would get nothing after the snapshot"
        if not has_replayed and raft.high_watermark > 0:
            assert raft.high_watermark >= self.end_at_start - BEHIND, "the broker acts on old metadata"

    async def come_back_during_an_election(self):
        await self.restart()
        await self.elect()
        for _ in range(2):  # The first response only names the new epoch.
            await self.fetch()

    async def catch_up(self):
        await self._active()
        for _ in range(500):
            await self.fetch()
            await self.heartbeat()
            if not self.is_fenced:
                return
        raise AssertionError("the broker is never unfenced")


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("version", [17, 18])
@pytest.mark.parametrize("seed", seeds(quick=1, in_ci=4, total=150))
async def test_a_broker_neither_acts_on_old_metadata_nor_gets_a_snapshot_on_top_of_its_state(
    seed, version, autojump_clock, monkeypatch
):
    monkeypatch.setattr(fetches, "BEHIND_RECORDS", BEHIND)
    monkeypatch.setattr(returning_brokers, "OUTDATED_RECORDS", OUTDATED)
    monkeypatch.setattr(fetch, "RESPONSE_SIZE_MAX", 1000)
    random, send = Random(seed), Node.send

    def send_unless_lagging(node, to, message, correlation):
        if not (history.are_voters_lagging and isinstance(message, FetchResponse) and message.records):
            send(node, to, message, correlation)

    async with running(limits=SMALL_LOG if seed % 3 == 2 else LogLimits()) as nodes:
        history = History(nodes, version, random)
        monkeypatch.setattr(Node, "send", send_unless_lagging)
        await history.catch_up()
        weights = {
            history.fetch: 12, history.heartbeat: 5, history.write: 4, history.snapshot: 3, history.elect: 2,
            history.reconnect: 2, history.restart: 2, history.lose_a_response: 1, history.let_the_session_end: 1,
            history.come_back_during_an_election: 1,
        }  # fmt: skip
        for step in random.choices(list(weights), list(weights.values()), k=80):
            print(step.__name__)
            await step()
            await trio.sleep(0.001)

        await history.catch_up()
