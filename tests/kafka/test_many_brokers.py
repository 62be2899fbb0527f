"""What many brokers and writers share. The tests count reads, encodings, batches and passes of the event loop."""

from collections import Counter
from typing import Any

import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, KafkaServer
from tests.node.cluster import parse
from yakt.ids import Offset
from yakt.kafka import apis, codec
from yakt.kafka import fetch as translation
from yakt.kafka.messages import brokers, fetch
from yakt.metadata.answers import Answer
from yakt.node import fetch_rounds

SIZE = 77_777


def fetching(broker: int, offset: int) -> fetch.FetchRequest:
    partition = fetch.FetchPartition(current_leader_epoch=1, fetch_offset=offset, last_fetched_epoch=min(offset, 1))
    topic = fetch.FetchTopic(topic_id=translation.METADATA_TOPIC_ID, partitions=(partition,))
    return fetch.FetchRequest(
        replica_state=fetch.FetchReplicaState(broker), max_wait_ms=500, max_bytes=SIZE, topics=(topic,)
    )


async def register(server: KafkaServer, *brokers: int) -> None:
    results = await server.service.submit_all([parse(f"BROKER REGISTER {one} host=h port=1") for one in brokers])
    assert all(isinstance(result, Answer) for result in results)


async def fill(server: KafkaServer) -> None:
    for first in range(1000, 2500, 100):
        await register(server, *range(first, first + 100))


async def fetch_into(answers: list[Any], client: Client, broker: int, offset: int) -> None:
    answers.append((await client.ask(apis.FETCH, 17, fetching(broker, offset))).responses[0].partitions[0])


@pytest.fixture
def work(server: KafkaServer, monkeypatch: pytest.MonkeyPatch) -> Counter[str]:
    """How often the log was read for a broker, and a response encoded."""
    counts: Counter[str] = Counter()
    read, answer_fetch = server.node.driver.disk.read, translation.answer_fetch

    def counted_read(start_offset: Offset, end_offset: Offset, max_bytes: int) -> Any:
        counts["reads"] += max_bytes == SIZE
        return read(start_offset, end_offset, max_bytes)

    def counted_answer(*arguments: Any) -> Any:
        counts["encodings"] += 1
        return answer_fetch(*arguments)

    monkeypatch.setattr(server.node.driver.disk, "read", counted_read)
    monkeypatch.setattr(translation, "answer_fetch", counted_answer)
    return counts


async def test_parked_brokers_share_one_response_and_are_each_listed(
    server: KafkaServer, work: Counter[str], autojump_clock: trio.testing.MockClock
) -> None:
    answers: list[Any] = []
    end = server.node.driver.core.log_end_offset
    async with trio.open_nursery() as nursery:
        for broker in range(100, 200):
            nursery.start_soon(fetch_into, answers, await server.connect(), broker, end)
        await trio.testing.wait_all_tasks_blocked()
        began = trio.current_time()
        await register(server, 11)
    assert trio.current_time() - began < 0.1  # on the mock clock: no fetch has waited for its time to end
    assert work == {"reads": 1, "encodings": 1}
    assert {(bool(one.records), one.high_watermark) for one in answers} == {(True, end + 1)}
    assert [(one.id, one.end_offset) for one in server.service.statistics().observers] == [
        (broker, end) for broker in range(100, 200)
    ]


async def test_brokers_that_read_the_whole_log_made_the_leader_lose_its_leadership(
    server: KafkaServer, work: Counter[str], autojump_clock: trio.testing.MockClock
) -> None:
    """They share a read, are answered in slices, and a write does not wait for all of them."""
    await fill(server)
    answers: list[Any] = []
    clients = [await server.connect() for _ in range(500)]
    async with trio.open_nursery() as nursery:
        for broker, client in enumerate(clients):
            nursery.start_soon(fetch_into, answers, client, broker, 0)
        while not server.node.observers.behind.queue:
            await trio.lowlevel.checkpoint()
        await register(server, 11)
        assert server.node.observers.behind.queue
    assert work["reads"] == 1
    assert work["encodings"] <= 2  # one for each high watermark
    assert len({one.records for one in answers}) == 1
    assert answers[-1].high_watermark == server.node.driver.high_watermark


async def test_a_broker_that_does_not_read_holds_up_no_other(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    slow, answers = await server.connect(is_lockstep=True), []
    end = server.node.driver.core.log_end_offset
    await slow.send(codec.encode_request(apis.FETCH, 17, 1, "c", fetching(100, end)))
    client = await server.connect()
    for step in range(5):
        await register(server, 11 + step)
        await fetch_into(answers, client, 101, end + step)
    assert [one.high_watermark for one in answers] == list(range(end + 1, end + 6))


async def test_the_responses_that_are_kept_are_bounded(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock
) -> None:
    await fill(server)
    monkeypatch.setattr(fetch_rounds, "KEPT_BYTES", 3 * SIZE)
    client, rounds = await server.connect(), server.node.observers.behind
    for offset in range(10):
        await fetch_into([], client, 100, offset)
    assert 0 < rounds._kept_bytes <= 3 * SIZE
    await trio.sleep(fetch_rounds.KEPT_S + 1)
    assert not rounds._kept


async def test_writes_of_one_pass_share_a_batch(server: KafkaServer) -> None:
    start = server.node.driver.core.log_end_offset
    async with trio.open_nursery() as nursery:
        for broker in range(100, 164):
            nursery.start_soon(register, server, broker)
    assert [batch.count for batch in server.node.store.read(start, Offset(start + 64), 1 << 20)] == [64]


async def test_heartbeats_of_starting_brokers_kept_them_from_catching_up(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    """Each asks again 10 ms after it hears that it is behind. The more there are, the later they hear it."""
    await register(server, *range(100, 200))

    async def waited(broker: int, offset: int) -> float:
        client, began = await server.connect(), trio.current_time()
        request = brokers.BrokerHeartbeatRequest(broker, server.service.image.brokers.get(broker).epoch, offset)
        assert (await client.ask(apis.BROKER_HEARTBEAT, 1, request)).is_caught_up == (offset > 0)
        return trio.current_time() - began  # on the mock clock

    waits = [await waited(broker, -1) for broker in range(100, 199)]
    assert (waits[0], waits[-1]) == (0, pytest.approx(0.098))
    assert await waited(199, 1 << 40) == 0
