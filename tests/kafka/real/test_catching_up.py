"""A new broker that has to wait for a place gets empty responses. It stays on its connection, and then catches up."""

import re
from contextlib import AsyncExitStack

import pytest
import trio

from tests.kafka.lab.cluster import ask, running_cluster
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.trimming import fill_until_trimmed, with_small_log
from yakt.client.trio_client import open_client
from yakt.kafka import apis
from yakt.kafka.client import ClientSettings, connect
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.messages import fetch
from yakt.node.observers import BEHIND_RECORDS
from yakt.node.places import PLACES, UNUSED_S

pytestmark = [pytest.mark.processes, pytest.mark.slow]

WAITED_S = 5
"""More than twice the time after which a broker gives up a fetch. On a new connection, its wait would begin anew."""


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


async def keep_broker_waiting(cluster, leader):
    node = cluster.processes.nodes[leader]
    async with AsyncExitStack() as stack:
        client = await stack.enter_async_context(open_client(str(node.line_address)))
        nursery = await stack.enter_async_context(trio.open_nursery())
        epoch = (await ask(client, "STATUS")).pairs["epoch"]
        for replica in range(1000, 1000 + PLACES):
            await nursery.start(hold_place, node.config.kafka.advertised, replica, epoch)
        cluster.processes.start(11)
        with trio.fail_after(120):
            while True:
                reasons = str((await ask(client, "HEALTH")).pairs["reasons"])
                waited = re.search(r"wait for a place to catch up with the log, the first for ([\d.]+) s", reasons)
                if waited and float(waited[1]) >= WAITED_S:
                    break
                await trio.sleep(0.2)
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("version", "needs_snapshot"),
    [
        (OLDEST, False),
        (NEWEST, True),
        pytest.param(OLDEST, True, marks=BEFORE_RELEASE),
        pytest.param(NEWEST, False, marks=BEFORE_RELEASE),
    ],
)
def test_a_broker_waits_for_its_place(kafka_tools, version, needs_snapshot, tmp_path) -> None:
    change = with_small_log if needs_snapshot else lambda config: config
    with running_cluster([version], tmp_path, kafka_tools, change, has_brokers_up=False) as cluster:
        if needs_snapshot:
            cluster.call(fill_until_trimmed, cluster)
        else:
            cluster.ask("BROKER REGISTER 99 host=127.0.0.1 port=1 alive=true")
            for _ in range(2):
                cluster.ask(f"TOPIC CREATE filler partitions={BEHIND_RECORDS // 2}")
                cluster.ask("TOPIC DELETE filler")
            cluster.ask("BROKER UNREGISTER 99")
        cluster.call(keep_broker_waiting, cluster, cluster.leader())
        cluster.call(cluster.processes.wait_serving, 11)
        cluster.wait("BROKER SHOW 11", lambda rows: rows[0]["fenced"] is False)
        assert " ERROR " not in cluster.broker(11).log_path.read_text()
