"""A broker leaves a controller that still answers but cannot serve. The nodes and the clock are simulated."""

from contextlib import asynccontextmanager

import pytest
import trio

from tests.kafka.fake.broker import FakeBroker
from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.kafka.harness import error_codes, find_address, make_server, running_quorum
from tests.node.cluster import CLUSTER_ID, Cluster
from tests.repair.disks import Disk
from tests.support.polling import until
from yakt.kafka import apis
from yakt.kafka.dispatch import FETCH_LEADER_TIMEOUT_S
from yakt.kafka.error_codes import ErrorCode
from yakt.raft import events

SESSION_S = 9
DELIVERY_S = 0.01
ADDRESSES = {node_id: find_address(node_id) for node_id in (1, 2, 3)}


def raft_client(broker_id=11, **state):
    loader = MetadataLoader(broker_id, BrokerHealth())
    return RaftClient(broker_id, CLUSTER_ID, bytes([11]) * 16, loader, static=ADDRESSES, **state)


@pytest.fixture
def running(autojump_clock, monkeypatch):
    """Yields three nodes and a running broker. Node 1 leads in epoch 3, so that other lineages can have lower ones."""

    @asynccontextmanager
    async def run():
        async def connect(_host, port):
            if (server := nodes.servers.get(port - 7400)) is None:
                raise ConnectionRefusedError
            return (await server.connect(is_direct=True)).stream

        async def deliver():
            while True:
                nodes.cluster.settle()
                await trio.sleep(DELIVERY_S)

        monkeypatch.setattr(trio, "open_tcp_stream", connect)
        async with running_quorum(1, 2, 3) as nodes:
            nodes.nursery.start_soon(deliver)
            for old, new in ((1, 2), (2, 1)):
                tell(nodes.node(old), events.TransferRequested(new))
                await successor(nodes, old)
            broker = FakeBroker(raft_client(), heartbeat_interval_s=2)
            nodes.nursery.start_soon(broker.run)
            await broker.wait_state("RUNNING")
            assert (broker.raft_client.leader_id, broker.raft_client.epoch) == (1, 3)
            yield nodes, broker

    return run


def tell(node, event):
    node.driver.take(event)
    node.driver.end_turn()


async def successor(nodes, old=1):
    [leader] = await until(lambda: [node for node in nodes.cluster.leaders() if node.id != old], within_s=10)
    return leader


# --- What happens to node 1


async def hung_disk(nodes):
    nodes.node(1).holds_flushes = True


async def cut_off_from_its_peers(nodes):
    nodes.cluster.cut |= {(1, 2), (1, 3), (2, 1), (3, 1)}


async def deaf_to_its_peers(nodes):
    nodes.cluster.cut |= {(2, 1), (3, 1)}


async def hung_disk_and_shutting_down(nodes):
    await hung_disk(nodes)
    await until(lambda: not nodes.node(1).driver.core.is_leader)
    tell(nodes.node(1), events.ShutdownRequested())


async def full_disk_and_cut_off(nodes):
    tell(nodes.node(1), events.RoomChanged(False))
    await cut_off_from_its_peers(nodes)


async def removed_and_cut_off(nodes):
    nodes.node(1).write("QUORUM REMOVE id=1")
    while nodes.node(1).driver.core.is_leader:
        nodes.cluster.deliver_next()
    await cut_off_from_its_peers(nodes)


@asynccontextmanager
async def back_before_the_election(nodes):
    """Otherwise the broker would find the next leader while its connection to node 1 is closed."""
    await cut_off_from_its_peers(nodes)
    nodes.cluster.cut.add((2, 3))
    nodes.kill(1)
    yield
    await trio.sleep(1)
    nodes.cluster.cut.remove((2, 3))


async def restarted_and_cut_off(nodes):
    async with back_before_the_election(nodes):
        await nodes.start(1)


async def emptied_and_cut_off(nodes):
    async with back_before_the_election(nodes):
        nodes.node(1).files = Disk()
        await nodes.start(1)


async def leading_another_lineage(nodes):
    async with back_before_the_election(nodes):
        [stranger] = Cluster(size=1, trio_clock=True).leaders()
        nodes.servers[1] = make_server(stranger, nodes.nursery)


async def killed(nodes):
    nodes.kill(1)


async def stopped(nodes):
    nodes.stop(1)


async def transferred(nodes):
    tell(nodes.node(1), events.TransferRequested(2))


CANNOT_SERVE = [
    hung_disk,
    hung_disk_and_shutting_down,
    cut_off_from_its_peers,
    deaf_to_its_peers,
    full_disk_and_cut_off,
    removed_and_cut_off,
    restarted_and_cut_off,
    emptied_and_cut_off,
    leading_another_lineage,
]


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("fault", CANNOT_SERVE)
async def test_a_broker_finds_the_next_leader_and_is_not_fenced(running, fault):
    async with running() as (nodes, broker):
        await fault(nodes)
        leader = await successor(nodes)
        await until(lambda: broker.raft_client.leader_id == leader.id, within_s=1.5)
        await trio.sleep(SESSION_S + 1)
        assert nodes.cluster.leaders() == [leader]
        assert not leader.driver.loader.image.brokers.get(11).fenced
        assert (broker.times_fenced, broker.health.summary) == (0, "healthy")


@pytest.mark.slow_variants
@pytest.mark.parametrize("fault", [hung_disk, cut_off_from_its_peers, emptied_and_cut_off])
async def test_every_fetch_of_a_broker_fails_there_and_teaches_it_nothing(running, fault):
    """The broker may be behind the node or ahead of it, and may be downloading a snapshot.

    A node that remembers having led epoch 3 tells the brokers of that epoch that it is over.
    """
    async with running() as (nodes, _):
        await fault(nodes)
        await successor(nodes)
        await trio.sleep(2)
        client = await nodes.servers[1].connect()
        for epoch in (0, 2, 3, 4, 9) if fault is emptied_and_cut_off else (0, 2, 4, 9):
            asker = raft_client(12, epoch=epoch)
            log = await client.ask(apis.FETCH, 17, asker.request())
            asker.fetching = (5, epoch)
            snapshot = await client.ask(apis.FETCH_SNAPSHOT, 1, asker.request())
            assert error_codes(log) == error_codes(snapshot) == {ErrorCode.BROKER_NOT_AVAILABLE}
            assert not asker.on_fetch(log)
            assert not asker.on_fetch_snapshot(snapshot)
            assert (asker.epoch, asker.leader_id) == (epoch, None)


async def test_a_tool_is_still_told_the_precise_error(running):
    async with running() as (nodes, _):
        client = await nodes.servers[1].connect()
        answer = await client.ask(apis.FETCH, 17, raft_client(-1, epoch=9).request())
        [found] = answer.responses[0].partitions
        assert (found.error_code, found.current_leader.leader_epoch) == (ErrorCode.UNKNOWN_LEADER_EPOCH, 3)


@pytest.mark.parametrize("event", [killed, stopped, transferred])
async def test_no_held_fetch_delays_an_ordinary_failover(running, event):
    async with running() as (nodes, broker):
        await event(nodes)
        leader = await successor(nodes)
        await trio.sleep(2 * DELIVERY_S)
        assert broker.raft_client.leader_id == leader.id


@pytest.mark.slow_variants
@pytest.mark.parametrize("fault", [killed, cut_off_from_its_peers, emptied_and_cut_off, leading_another_lineage])
async def test_a_broker_does_not_spin_while_there_is_no_majority(running, fault):
    async with running() as (nodes, broker):
        nodes.kill(3)
        await fault(nodes)
        await trio.sleep(2)
        before = broker.fetches
        await trio.sleep(10 * FETCH_LEADER_TIMEOUT_S)
        assert broker.fetches - before <= 11 * len(ADDRESSES)
        await nodes.start(3)
        leader = await successor(nodes)
        await until(lambda: broker.raft_client.leader_id == leader.id, within_s=1.5)


@pytest.mark.parametrize("is_restarted", [False, True])
async def test_a_broker_stops_waiting_for_a_leader_that_has_lost_its_majority(running, is_restarted):
    async with running() as (nodes, broker):
        nodes.kill(2)
        nodes.kill(3)
        if is_restarted:
            nodes.kill(1)
            await nodes.start(1)
        await until(lambda: (broker.raft_client.epoch, broker.raft_client.leader_id) == (4, None), within_s=5)
        before = broker.fetches
        await trio.sleep(10 * FETCH_LEADER_TIMEOUT_S)
        assert broker.fetches - before <= 11 * len(ADDRESSES)

        # The other two nodes have never heard of epoch 4.
        nodes.kill(1)
        await nodes.start(2)
        await nodes.start(3)
        leader = await successor(nodes)
        await until(lambda: broker.raft_client.leader_id == leader.id, within_s=1.5)
