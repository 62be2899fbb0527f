"""A follower disconnects a broker that it redirects without end, and no other. The nodes and the clock are simulated.

real/test_exchanged_addresses.py shows that a real broker then finds the leader.
"""

import pytest
import trio

from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.kafka.harness import error_codes, find_address
from tests.kafka.live_quorum import running, write
from tests.kafka.requests import DIRECTORY
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID
from tests.support.polling import until
from yakt.kafka import apis, dispatch
from yakt.kafka.dispatch import REDIRECTIONS_MAX
from yakt.kafka.error_codes import ErrorCode
from yakt.raft import events

pytestmark = pytest.mark.usefixtures("autojump_clock")
ADDRESSES = {node_id: find_address(node_id) for node_id in (1, 2, 3)}
REDIRECTED = {ErrorCode.NOT_LEADER_OR_FOLLOWER}
FEW = 20
"""A limit that short tests can reach."""


def raft_client(broker_id=11, **state):
    loader = MetadataLoader(broker_id, BrokerHealth())
    return RaftClient(broker_id, CLUSTER_ID, DIRECTORY, loader, static=ADDRESSES, **state)


async def fetch(client, epoch, broker_id=11):
    return error_codes(await client.ask(apis.FETCH, 17, raft_client(broker_id, epoch=epoch).request()))


async def fetch_snapshot(client, epoch):
    request = raft_client(epoch=epoch, fetching=(1, epoch)).request()
    return error_codes(await client.ask(apis.FETCH_SNAPSHOT, 1, request))


def epoch_of(nodes, node_id=3):
    return nodes.node(node_id).driver.core.epoch


async def transfer(nodes, old, new):
    driver = nodes.node(old).driver
    driver.take(events.TransferRequested(new))
    driver.end_turn()
    await until(lambda: nodes.cluster.leaders() == [nodes.node(new)])
    await write(nodes, at=new)
    await until(lambda: nodes.servers[3].service.leader_id == new)


@pytest.mark.parametrize("ask", [fetch, fetch_snapshot])
async def test_a_broker_that_keeps_asking_a_follower_is_disconnected(ask):
    async with running() as nodes:
        client = await nodes.servers[3].connect()
        for _ in range(REDIRECTIONS_MAX - 1):
            assert await ask(client, epoch_of(nodes)) == REDIRECTED
        with capture_logs() as logs, pytest.raises(EOFError):
            await ask(client, epoch_of(nodes))
        [reason] = [log["reason"] for log in logs if log["event"] == "Kafka client disconnected"]
        assert reason.startswith("broker 11 keeps fetching from this follower")
        assert await ask(await nodes.servers[3].connect(), epoch_of(nodes)) == REDIRECTED


async def test_the_redirections_of_many_failovers_do_not_add_up(monkeypatch):
    monkeypatch.setattr(dispatch, "REDIRECTIONS_MAX", FEW)
    async with running() as nodes:
        client = await nodes.servers[3].connect()
        for old, new in [(1, 2), (2, 1)] * 2:
            for _ in range(FEW - 1):
                assert await fetch(client, epoch_of(nodes)) == REDIRECTED
            await transfer(nodes, old, new)


async def test_a_broker_that_pauses_between_redirections_stays_connected():
    async with running() as nodes:
        client = await nodes.servers[3].connect()
        for _ in range(3):
            assert await fetch(client, epoch_of(nodes)) == REDIRECTED
            await trio.sleep(30)


async def test_fetches_do_not_count_during_a_long_election(monkeypatch):
    monkeypatch.setattr(dispatch, "REDIRECTIONS_MAX", FEW)
    async with running() as nodes:
        client = await nodes.servers[3].connect()
        epoch = epoch_of(nodes)
        nodes.kill(1)
        nodes.kill(2)
        await until(lambda: nodes.servers[3].service.leader_id is None)
        for _ in range(2 * FEW):
            assert await fetch(client, epoch) == {ErrorCode.BROKER_NOT_AVAILABLE}


async def test_fetches_do_not_count_at_the_leader_or_without_a_node_id(monkeypatch):
    monkeypatch.setattr(dispatch, "REDIRECTIONS_MAX", FEW)
    async with running() as nodes:
        broker = await nodes.servers[1].connect()
        tool = await nodes.servers[3].connect()
        for _ in range(2 * FEW):
            assert await fetch(broker, epoch_of(nodes)) == set()
            assert await fetch(tool, epoch_of(nodes), broker_id=-1) == REDIRECTED


@pytest.mark.slow
async def test_a_thousand_brokers_that_are_redirected_after_failovers_stay_connected():
    async with running() as nodes:
        clients = {broker_id: await nodes.servers[3].connect() for broker_id in range(11, 1011)}
        for old, new in [(1, 2), (2, 1)]:
            await transfer(nodes, old, new)
            for broker_id, client in [*clients.items()] * 2:
                assert await fetch(client, epoch_of(nodes), broker_id) == REDIRECTED
