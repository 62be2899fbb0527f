"""A new broker that has to wait for a place gets empty responses. It stays on its connection, and then catches up.
Neither slow brokers nor a crowd of brokers that are behind make it exit or disconnect."""

import re
from contextlib import asynccontextmanager

import attrs
import pytest
import trio

from tests.kafka.lab.checks import check_words
from tests.kafka.lab.cluster import ask, running_cluster
from tests.kafka.lab.log_messages import ERROR, TIMEOUTS
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.trimming import fill_until_trimmed, with_small_log
from yakt.client.trio_client import open_client
from yakt.config.settings import QuorumConfig
from yakt.kafka import apis
from yakt.kafka.client import READING, ClientSettings, connect
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import brokers, fetch
from yakt.node.observers.catch_up_slots import SLOTS, UNUSED_S
from yakt.node.observers.fetches import BEHIND_RECORDS

pytestmark = [pytest.mark.processes, pytest.mark.slow]

WAITED_S = 5
"""More than twice the time after which a broker gives up a fetch. On a new connection, its wait would begin anew."""
CROWD = 520


async def hold_place(address, replica, epoch, task_status):
    partition = fetch.FetchPartition(current_leader_epoch=epoch, fetch_offset=0, last_fetched_epoch=0)
    topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,))
    request = fetch.FetchRequest(replica_state=fetch.FetchReplicaState(replica), max_bytes=1, topics=(topic,))
    async with connect(address, ClientSettings()) as connection:
        await connection.ask(apis.FETCH, request)
        task_status.started()
        while True:
            await trio.sleep(UNUSED_S / 5)
            await connection.ask(apis.FETCH, request)


@asynccontextmanager
async def all_places_held(node):
    """Yields a client of the node."""
    async with open_client(str(node.line_address)) as client, trio.open_nursery() as nursery:
        epoch = (await ask(client, "STATUS")).pairs["epoch"]
        for replica in range(1000, 1000 + SLOTS):
            await nursery.start(hold_place, node.config.kafka.advertised, replica, epoch)
        yield client
        nursery.cancel_scope.cancel()


async def keep_broker_waiting(cluster, leader):
    async with all_places_held(cluster.processes.nodes[leader]) as client:
        cluster.processes.start(11)
        with trio.fail_after(120):
            while True:
                reasons = str((await ask(client, "HEALTH")).pairs["reasons"])
                waited = re.search(r"waiting for a slot to catch up with the log, the oldest for ([\d.]+) s", reasons)
                if waited and float(waited[1]) >= WAITED_S:
                    break
                await trio.sleep(0.2)


def fill_log(cluster, needs_snapshot):
    """Leave a new broker far behind."""
    if needs_snapshot:
        cluster.call(fill_until_trimmed, cluster)
    else:
        cluster.ask("BROKER REGISTER 99 host=127.0.0.1 port=1 alive=true")
        for _ in range(2):
            cluster.ask(f"TOPIC CREATE filler partitions={BEHIND_RECORDS // 2}")
            cluster.ask("TOPIC DELETE filler")
        cluster.ask("BROKER UNREGISTER 99")


@pytest.mark.parametrize(
    ("version", "needs_snapshot"),
    [
        (NEWEST, True),
        pytest.param(OLDEST, False, marks=BEFORE_RELEASE),
        pytest.param(OLDEST, True, marks=BEFORE_RELEASE),
        pytest.param(NEWEST, False, marks=BEFORE_RELEASE),
    ],
)
def test_a_broker_waits_for_its_place(kafka_tools, version, needs_snapshot, tmp_path) -> None:
    change = with_small_log if needs_snapshot else lambda config: config
    with running_cluster([version], tmp_path, kafka_tools, change, has_brokers_up=False) as cluster:
        fill_log(cluster, needs_snapshot)
        cluster.call(keep_broker_waiting, cluster, cluster.leader())
        cluster.call(cluster.processes.wait_serving, 11)
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"] is False)
        assert ERROR not in cluster.broker(11).log_path.read_text()


async def start_behind_slow_brokers(cluster, leader):
    async with all_places_held(cluster.processes.nodes[leader]):
        cluster.processes.start(11)
        with trio.fail_after(120):
            await cluster.processes.wait_serving(11)


@pytest.mark.parametrize("needs_snapshot", [True, False])
@pytest.mark.parametrize("version", [NEWEST, OLDEST])
@BEFORE_RELEASE
def test_a_broker_with_only_bootstrap_servers_starts_while_slow_brokers_hold_all_places(
    kafka_tools, version, needs_snapshot, tmp_path
) -> None:
    def change(config):
        config = attrs.evolve(config, quorum=QuorumConfig(kraft_version=1))
        return with_small_log(config) if needs_snapshot else config

    with running_cluster([version], tmp_path, kafka_tools, change, has_brokers_up=False) as cluster:
        fill_log(cluster, needs_snapshot)
        broker = cluster.broker(11)
        broker.voters, broker.more = (), {**broker.more, "controller.quorum.bootstrap.servers": cluster.controllers}
        cluster.call(start_behind_slow_brokers, cluster, cluster.leader())
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"] is False)
        assert ERROR not in broker.log_path.read_text()


async def stay_behind(address, broker_id, epoch, task_status):
    """The node counts a broker as behind for as long as the connection of its last heartbeat is open."""
    async with connect(address, ClientSettings(sendable=(*READING, apis.BROKER_HEARTBEAT))) as connection:
        response = await connection.ask(apis.BROKER_HEARTBEAT, brokers.BrokerHeartbeatRequest(broker_id, epoch, -1))
        assert (response.error_code, response.is_caught_up) == (0, False)
        task_status.started()
        await trio.sleep_forever()


async def start_beside_brokers_that_are_behind(cluster, leader):
    address = cluster.processes.nodes[leader].config.kafka.advertised

    async def add_brokers(broker_ids):
        for broker_id in broker_ids:
            answer = await ask(cluster.client, f"BROKER REGISTER {broker_id} host=127.0.0.1 port=1")
            await crowd.start(stay_behind, address, broker_id, answer.pairs["epoch"])

    async with trio.open_nursery() as crowd:
        async with trio.open_nursery() as adding:
            for first in range(1000, 1000 + CROWD, 10):
                adding.start_soon(add_brokers, range(first, first + 10))
        async with all_places_held(cluster.processes.nodes[leader]):
            cluster.processes.start(11)
            await trio.to_thread.run_sync(cluster.wait, "BROKER LIST limit=1", lambda rows: rows[0]["id"] == 11)
            await trio.sleep(3)  # The broker stays behind for longer than its heartbeat interval.
            assert (await ask(cluster.client, "BROKER SHOW 11")).rows[0].pairs["fenced"]
        await cluster.processes.wait_serving(11)
        crowd.cancel_scope.cancel()


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
@BEFORE_RELEASE
def test_a_broker_that_is_behind_in_a_crowd_does_not_disconnect(kafka_tools, version, tmp_path) -> None:
    """The broker has Kafka's default heartbeat interval, so that a busy machine does not decide the outcome."""
    with running_cluster([version], tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        fill_log(cluster, needs_snapshot=False)
        broker = cluster.broker(11)
        broker.more = {**broker.more, "broker.heartbeat.interval.ms": "2000", "broker.session.timeout.ms": "9000"}
        cluster.call(start_beside_brokers_that_are_behind, cluster, cluster.leader())
        log = broker.log_path.read_text()
        assert not check_words(broker.name, log, (*TIMEOUTS, ERROR))
