"""What the Kafka port sends to a broker whose fetches time out, and what operators are told about it."""

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.following import fetching, follow, write
from tests.kafka.harness import running_quorum
from tests.node.cluster import parse
from yakt.kafka import apis
from yakt.kafka.fetch import METADATA_TOPIC
from yakt.kafka.messages import fetch
from yakt.node.observers import fetches

pytestmark = pytest.mark.usefixtures("autojump_clock")
KIB = 1024
REMEDY = "controller.quorum.request.timeout.ms=15000 and controller.quorum.fetch.timeout.ms=15000"


def large_write(number, size):
    return f"CONFIG SET client-metrics/m{number} metrics={'x' * size}"


async def write_200_kib(server):
    for number in range(50):
        await write(server, large_write(number, 4000))


async def fetch_log(client, offset, broker_id=11):
    request = replace(fetching(17, offset), replica_state=fetch.FetchReplicaState(broker_id))
    return (await client.ask(apis.FETCH, 17, request)).responses[0].partitions[0]


@pytest.mark.parametrize("way", ["fan-out", "new connections", "far behind"])
async def test_only_the_broker_that_repeats_an_offset_gets_a_quarter_of_the_log(server, monkeypatch, way):
    client = await server.connect(is_direct=True)
    offset = await follow(server, client)
    await write_200_kib(server)
    if way == "far behind":
        monkeypatch.setattr(fetches, "BEHIND_RECORDS", 10)

    for limit in (256 * KIB, 64 * KIB, 16 * KIB):
        assert limit / 2 < len((await fetch_log(client, offset)).records) <= limit
        client = client if way == "fan-out" else await server.connect()
    for other_id in (12, -1, -1):
        assert len((await fetch_log(await server.connect(), offset, other_id)).records) > 128 * KIB


async def test_a_lost_response_counts_even_if_it_was_cached_before_the_last_commit(server, monkeypatch):
    client = await server.connect()
    offset = await follow(server, client)
    await write_200_kib(server)
    monkeypatch.setattr(fetches, "BEHIND_RECORDS", 10)
    for limit in (256 * KIB, 64 * KIB, 16 * KIB):
        await fetch_log(client, offset, broker_id=12)
        await write(server, large_write(limit, 10))
        assert len((await fetch_log(client, offset)).records) <= limit


async def test_a_broker_that_repeats_a_position_gets_a_quarter_of_the_snapshot_and_then_more(server):
    await write_200_kib(server)
    end = (await server.service.submit(parse("SNAPSHOT CREATE wait=true"))).pairs["offset"]

    async def size_at(position):
        asked = fetch.FetchSnapshotPartition(0, 1, fetch.FetchedSnapshotId(end, 1), position)
        request = fetch.FetchSnapshotRequest(
            replica_id=11, topics=(fetch.FetchSnapshotTopic(METADATA_TOPIC, (asked,)),)
        )
        response = await (await server.connect()).ask(apis.FETCH_SNAPSHOT, 1, request)
        return len(response.topics[0].partitions[0].unaligned_records)

    assert await size_at(0) > 128 * KIB
    assert [await size_at(kib * KIB) // KIB for kib in (0, 0, 16, 48)] == [64, 16, 32, 64]


async def test_a_broker_that_waits_at_the_end_of_the_log_is_not_watched(server):
    client = await server.connect(is_direct=True)
    offset = await follow(server, client)
    for _ in range(5):
        await fetch_log(client, offset)
        assert not server.node.driver.loader.active.downloads.watched


@pytest.mark.parametrize("is_registered", [True, False])
async def test_every_node_names_a_broker_that_cannot_fetch_one_batch_until_it_has_it(is_registered):
    async with running_quorum(1, 2, 3) as quorum:
        leader = quorum.servers[1]

        async def ask(node_id, line):
            answers = []

            async def submit():
                answers.append(await quorum.servers[node_id].service.submit(parse(line)))

            quorum.nursery.start_soon(submit)
            await quorum.run_until(lambda: bool(answers))
            return answers[0]

        if is_registered:
            await ask(1, "BROKER REGISTER 11 host=h port=1 session=600000")
            await ask(1, "BROKER HEARTBEAT 11")
            await ask(1, "TOPIC CREATE t")
        offset = (await ask(1, large_write(0, 30_000))).pairs["offset"]
        for _ in range(4):
            assert not (await ask(1, "HEALTH")).pairs["reasons"]
            await quorum.ask(await leader.connect(), apis.FETCH, 17, fetching(17, offset))
            timeout_at = trio.current_time() + 2
            await quorum.run_until(lambda at=timeout_at: trio.current_time() >= at)

        for node_id in (1, 2):
            health = (await ask(node_id, "HEALTH")).pairs
            assert (health["ready"], health["codes"]) == (True, ["broker_link_slow"])
            assert "broker 11 gets no new metadata" in health["reasons"][0]
            assert REMEDY in health["reasons"][0]
            assert REMEDY in str((await ask(node_id, "EXPLAIN broker/11")).rows)
        if is_registered:
            assert REMEDY in str((await ask(1, "EXPLAIN t:0")).rows)

        await quorum.ask(await leader.connect(), apis.FETCH, 17, fetching(17, offset + 1))
        assert not (await ask(2, "HEALTH")).pairs["reasons"]
