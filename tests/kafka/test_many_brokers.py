"""What many brokers and writers share. The tests count reads, encodings, batches and passes of the event loop."""

from collections import Counter
from typing import Any

import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, KafkaServer, running_quorum
from tests.node.cluster import parse
from tests.support.passes import crowd_of_lists, longest_pass
from yakt import budget
from yakt.ids import Offset
from yakt.kafka import apis, codec
from yakt.kafka import fetch as translation
from yakt.kafka.dispatch import Dispatcher, DispatcherSettings
from yakt.kafka.messages import brokers, connections, fetch
from yakt.metadata.answers import Answer
from yakt.node.observers import catch_up_slots, fetches, shared_responses
from yakt.node.replica.gathering import GATHER_S
from yakt.wire.batch import split
from yakt.wire.frame import encode_frame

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


@pytest.fixture(autouse=True)
def short_way_behind(monkeypatch: pytest.MonkeyPatch) -> None:
    """A broker that lacks the records of `fill` is far behind."""
    monkeypatch.setattr(fetches, "BEHIND_RECORDS", 1000)


async def fill(server: KafkaServer) -> None:
    """Write 1,500 records, 415 KB in all. Registrations would take far longer: each looks at all brokers."""
    for first in range(1000, 2500, 100):
        lines = [f"CONFIG SET client-metrics/m{one} metrics={'m' * 235}" for one in range(first, first + 100)]
        results = await server.service.submit_all(list(map(parse, lines)))
        assert all(isinstance(result, Answer) for result in results)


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


@pytest.fixture
def slow_responses(monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock) -> None:
    """Each response takes a millisecond."""
    pieces = codec.response_pieces

    def slowly(*arguments: Any) -> Any:
        autojump_clock.jump(0.001)
        return pieces(*arguments)

    monkeypatch.setattr(codec, "response_pieces", slowly)


async def catch_up(server: KafkaServer, client: Client, broker: int, seen: list[Any]) -> None:
    """Fetch the whole log, and note for each response the broker, whether it had records, and how long it took."""
    offset = 0
    while offset < server.node.driver.high_watermark:
        began, answers = trio.current_time(), []
        await fetch_into(answers, client, broker, offset)
        assert answers[0].error_code == 0
        seen.append((broker, bool(answers[0].records), trio.current_time() - began))
        if answers[0].records:
            offset = server.node.store.read(Offset(offset), server.node.driver.high_watermark, SIZE)[-1].end_offset


@pytest.mark.slow
async def test_brokers_that_read_the_whole_log_do_not_stall_the_leader(
    server: KafkaServer, work: Counter[str], slow_responses: None
) -> None:
    """They share the reads, no pass is long, nobody waits until it gives up, and a write does not wait for them."""
    await fill(server)
    seen: list[Any] = []
    clients = [await server.connect() for _ in range(500)]
    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for broker, client in enumerate(clients):
            nursery.start_soon(catch_up, server, client, broker, seen)
        await trio.sleep(0.2)
        began = trio.current_time()
        await register(server, 11)
        assert trio.current_time() - began < 0.1
        assert len(seen) < 500
    assert passes.seconds < 0.05
    assert max(seconds for _, _, seconds in seen) < 2, "a broker gives up a fetch after that"
    assert work["reads"] - sum(has_records for _, has_records, _ in seen) < 30, "`catch_up` reads once for each of them"


async def test_only_so_many_brokers_catch_up_at_a_time_and_the_others_keep_their_place_in_line(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock
) -> None:
    await fill(server)
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    first, second, third, tool = [await server.connect() for _ in range(4)]
    answers: list[Any] = []
    for _ in range(3):
        await fetch_into(answers, first, 1, 0)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(fetch_into, answers, second, 2, 0)
            await trio.sleep(0.01)
            nursery.start_soon(fetch_into, answers, third, 3, 0)
    await fetch_into(answers, tool, -1, 0)
    assert [bool(one.records) for one in answers] == [True, False, False] * 3 + [True]
    assert all(one.error_code == 0 for one in answers)
    assert [one.high_watermark for one in answers] == [-1] * 9 + [server.node.driver.high_watermark]
    [health] = await server.service.submit_all([parse("HEALTH")])
    assert "2 brokers are waiting for a slot to catch up with the log, the oldest for 3" in str(health.pairs["reasons"])
    await fetch_into([], first, 1, server.node.driver.high_watermark - 1)
    answers.clear()
    await fetch_into(answers, third, 3, 0)
    await fetch_into(answers, second, 2, 0)
    await fetch_into(answers, first, 1, 0)
    assert [bool(one.records) for one in answers] == [False, True, True], "one that was current needs no slot"
    await trio.sleep(catch_up_slots.UNUSED_S + 0.1)
    await fetch_into(answers, third, 3, 0)
    assert answers[-1].records, "the second has stopped fetching"


@pytest.mark.slow
async def test_a_heartbeat_does_not_wait_for_a_crowd_of_requests(server: KafkaServer, slow_responses: None) -> None:
    await register(server, 11)
    broker, clients = await server.connect(), [await server.connect() for _ in range(1000)]
    request = brokers.BrokerHeartbeatRequest(11, server.service.image.brokers.get(11).epoch, 1 << 40)
    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(client.ask, apis.API_VERSIONS, 3, connections.ApiVersionsRequest("a", "1"))
        await trio.sleep(0.1)
        began = trio.current_time()
        await broker.ask(apis.BROKER_HEARTBEAT, 1, request)
        assert trio.current_time() - began < 0.25
        assert {one.work for one in budget.backlogs() if one.waiting} == {"connections"}
    assert passes.seconds < 0.05


@pytest.mark.slow
async def test_a_known_client_does_not_wait_behind_the_first_requests_of_many_others(
    server: KafkaServer, slow_responses: None
) -> None:
    known, clients = await server.connect(), [await server.connect() for _ in range(1000)]
    request = connections.ApiVersionsRequest("a", "1")
    await known.ask(apis.API_VERSIONS, 3, request)
    async with trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(client.ask, apis.API_VERSIONS, 3, request)
        await trio.sleep(0.1)
        began = trio.current_time()
        await known.ask(apis.API_VERSIONS, 3, request)
        assert trio.current_time() - began < 0.25


@pytest.mark.slow
async def test_a_request_does_not_wait_behind_the_fetches_of_all_brokers(server, monkeypatch, autojump_clock) -> None:
    read_fetch, request = translation.read_fetch, connections.ApiVersionsRequest("a", "1")
    monkeypatch.setattr(translation, "read_fetch", lambda *given: autojump_clock.jump(0.001) or read_fetch(*given))
    known, clients = await server.connect(), [await server.connect() for _ in range(1000)]
    await known.ask(apis.API_VERSIONS, 3, request)
    async with trio.open_nursery() as nursery:
        for broker, client in enumerate(clients):
            nursery.start_soon(fetch_into, [], client, broker, 0)
        await trio.sleep(0.1)
        began = trio.current_time()
        await known.ask(apis.API_VERSIONS, 3, request)
        assert trio.current_time() - began < 0.25


@pytest.mark.parametrize("others", [0, catch_up_slots.SLOTS])
async def test_fetch_responses_are_made_smaller_only_if_there_are_many_brokers(server, monkeypatch, others) -> None:
    """Only a crowd gets small responses."""
    monkeypatch.setattr(fetches, "CROWD_SIZE_MAX", 1)
    start, answers = server.node.driver.high_watermark, []
    for broker in range(5):
        await register(server, broker)
    for _ in range(others):
        server.service.open_observer()
    await fetch_into(answers, await server.connect(), 11, start)
    assert len(split(answers[0].records)) == (1 if others else 5)


async def test_an_encoded_piece_of_the_log_is_reused_after_later_commits(server, work, autojump_clock) -> None:
    """Only a tool needs the high watermark of this moment."""
    await fill(server)
    answers: list[Any] = []
    first_high_watermark = server.node.driver.high_watermark
    for broker in (1, 2, 3):
        await fetch_into(answers, await server.connect(), broker, 0)
        await register(server, broker)
    assert work == {"reads": 1, "encodings": 1}
    await fetch_into(answers, await server.connect(), -1, 0)
    assert answers[-1].high_watermark == server.node.driver.high_watermark == first_high_watermark + 3


@pytest.mark.parametrize(
    ("client_id", "piece", "lines"), [("c", 10, 0), ("c" * 32_000, 4000, 1)], ids=["small", "large"]
)
async def test_a_request_that_arrives_in_pieces_waits_behind_lists_at_most_once(
    server, autojump_clock, client_id, piece, lines
) -> None:
    """A small request never stands in their line, and a large one once."""
    await register(server, 11)
    broker = await server.connect(is_lockstep=True)
    request = brokers.BrokerHeartbeatRequest(11, server.service.image.brokers.get(11).epoch, 1 << 40)
    frame = b"".join(encode_frame([codec.encode_request(apis.BROKER_HEARTBEAT, 1, 1, client_id, request)]))
    async with crowd_of_lists(autojump_clock):
        began = trio.current_time()
        for start in range(0, len(frame), piece):
            await broker.stream.send_all(frame[start : start + piece])
        await broker.receive()
        assert trio.current_time() - began < 2 + 10 * lines


async def test_no_broker_counts_as_waiting_for_a_slot_after_a_change_of_leader(server, monkeypatch, autojump_clock):
    """They go to the next leader, and leave their connections open."""
    await fill(server)
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    for broker in (1, 2, 3):
        await fetch_into([], await server.connect(), broker, 0)
    assert server.service.observers.slots.waiting[0]
    server.node.driver.on_leader_change()
    await trio.sleep(2)
    assert server.service.observers.slots.waiting == (0, 0)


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
    monkeypatch.setattr(shared_responses, "KEPT_BYTES", 3 * SIZE)
    client, responses = await server.connect(), server.service.observers.behind
    for offset in range(10):
        await fetch_into([], client, 100, offset)
    assert 0 < responses.size <= 3 * SIZE
    await trio.sleep(2 * fetches.KEPT_S + 1)
    assert not responses.size


async def test_writes_of_one_pass_share_a_batch(server: KafkaServer, autojump_clock: trio.testing.MockClock) -> None:
    start = server.node.driver.core.log_end_offset
    async with trio.open_nursery() as nursery:
        for broker in range(100, 164):
            nursery.start_soon(register, server, broker)
    assert [batch.count for batch in server.node.store.read(start, Offset(start + 64), 1 << 20)] == [64]


async def test_heartbeats_of_starting_brokers_are_delayed_up_to_a_limit(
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
    assert (waits[0], waits[10]) == (0, pytest.approx(0.04))
    assert max(waits) == pytest.approx(0.05), "a tenth of a short heartbeat interval, after which a broker disconnects"
    assert await waited(199, 1 << 40) == 0


async def test_a_heartbeat_is_held_longer_only_for_a_broker_that_has_waited_longer_before(server, monkeypatch) -> None:
    await register(server, 11)
    server.catching_up.update(range(500))
    request = brokers.BrokerHeartbeatRequest(11, server.service.image.brokers.get(11).epoch, -1)
    patient, submit_all = await server.connect(), server.service.submit_all

    async def waited(client: Client) -> float:
        began = trio.current_time()
        await client.ask(apis.BROKER_HEARTBEAT, 1, request)
        return trio.current_time() - began

    async def overloaded(*arguments: Any) -> Any:
        await trio.sleep(0.9)
        return await submit_all(*arguments)

    assert [await waited(patient) for _ in range(5)] == pytest.approx([0.05] * 5)
    with monkeypatch.context() as patched:
        patched.setattr(server.service, "submit_all", overloaded)
        assert await waited(patient) == pytest.approx(0.9)
    assert [await waited(patient) for _ in range(5)] == pytest.approx([0.6] * 5)
    assert await waited(await server.connect()) == pytest.approx(0.05)


@pytest.mark.parametrize(("hangs_up", "expected"), [(False, [1, 1]), (True, [1, 0.05])])
async def test_heartbeats_are_held_for_handshakes_unless_the_broker_hangs_up(server, monkeypatch, hangs_up, expected):
    await register(server, 11)
    monkeypatch.setattr(budget, "is_favoured", lambda _: True)
    settings = DispatcherSettings(node_id=1, cluster_id=server.cluster_id, find_address=server.find_address)
    settings.catching_up.update(range(500))
    request = brokers.BrokerHeartbeatRequest(11, server.service.image.brokers.get(11).epoch, -1)
    header = codec.decode_header(codec.encode_request(apis.BROKER_HEARTBEAT, 1, 1, "", request))
    for seconds in expected:
        dispatcher = Dispatcher(server.service, settings, "127.0.0.1:5", print)
        dispatcher.has_given_up = lambda: hangs_up
        await dispatcher.answer(header, request)
        assert trio.current_time() - dispatcher.received_at == pytest.approx(seconds)


async def test_a_snapshot_is_named_only_to_a_broker_that_has_a_place(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch, autojump_clock: trio.testing.MockClock
) -> None:
    await fill(server)
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    [snapshot] = await server.service.submit_all([parse("SNAPSHOT CREATE wait=true")])
    answers: list[Any] = []
    for replica in (11, 12):
        await fetch_into(answers, await server.connect(), replica, 0)
    assert [(one.error_code, one.snapshot_id.end_offset, one.high_watermark > 0) for one in answers] == [
        (0, snapshot.pairs["offset"], True),
        (0, -1, False),
    ]


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("needs_snapshot", [False, True], ids=["log", "snapshot"])
@pytest.mark.parametrize("broker_is", ["new", "restarted", "sending heartbeats"])
async def test_a_broker_that_cannot_register_without_the_log_waits_only_briefly_for_a_slot(
    server, monkeypatch, autojump_clock, needs_snapshot, broker_is
) -> None:
    """A broker with only bootstrap servers exits after 60 s. One that has reached the controller can wait."""
    await fill(server)
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    if broker_is != "new":
        await server.service.submit_all([parse("BROKER REGISTER 11 host=h port=1 session=600000")])
    if needs_snapshot:
        await server.service.submit_all([parse("SNAPSHOT CREATE wait=true")])
    slow, broker, answers = await server.connect(), await server.connect(), []
    began = trio.current_time()
    while trio.current_time() - began < 60:
        await fetch_into([], slow, 1, 0)
        if broker_is == "sending heartbeats":
            await server.service.submit_all([parse("BROKER HEARTBEAT 11 at=0")])
        await fetch_into(answers, broker, 11, 0)
        if answers[-1].records or answers[-1].snapshot_id.end_offset > 0:
            break
    assert trio.current_time() - began == pytest.approx(60 if broker_is == "sending heartbeats" else 11, abs=1.1)


async def test_a_snapshot_request_is_answered_before_the_broker_gives_up(server, autojump_clock) -> None:
    """The downloads of others would take 5 s. The pieces that the broker gets meanwhile add up to the snapshot."""

    async def download_of_another() -> None:
        await budget.wait(budget.CATCHING_UP)
        autojump_clock.jump(0.01)

    async def piece_at(position: int, broker_id: int = 11) -> Any:
        asked = fetch.FetchSnapshotPartition(
            current_leader_epoch=1,
            snapshot_id=fetch.FetchedSnapshotId(named.end_offset, named.epoch),
            position=position,
        )
        topics = (fetch.FetchSnapshotTopic(translation.METADATA_TOPIC, (asked,)),)
        request = fetch.FetchSnapshotRequest(replica_id=broker_id, max_bytes=1 << 20, topics=topics)
        return (await broker.ask(apis.FETCH_SNAPSHOT, 1, request)).topics[0].partitions[0].unaligned_records

    await fill(server)
    await server.service.submit_all([parse("SNAPSHOT CREATE wait=true")])
    broker, answers = await server.connect(), []
    await fetch_into(answers, broker, 11, 0)
    named = answers[0].snapshot_id
    async with trio.open_nursery() as nursery:
        for _ in range(500):
            nursery.start_soon(download_of_another)
        await trio.sleep(0.1)
        with trio.fail_after(1.5):
            first = await piece_at(0)
    assert len(first) == fetches.LATE_PIECE_SIZE
    assert first + await piece_at(len(first)) == await piece_at(0, broker_id=12)


async def test_a_heartbeat_that_cannot_be_committed_is_answered_before_the_broker_disconnects(autojump_clock) -> None:
    async with running_quorum(1, 2, 3) as quorum:
        client = await quorum.servers[1].connect()
        quorum.nursery.start_soon(register, quorum.servers[1], 11)
        await quorum.run_until(lambda: quorum.servers[1].service.image.brokers.get(11) is not None)
        request = brokers.BrokerHeartbeatRequest(11, quorum.servers[1].service.image.brokers.get(11).epoch, 1 << 40)
        with trio.fail_after(1.8):  # The followers get no more messages.
            assert (await client.ask(apis.BROKER_HEARTBEAT, 1, request)).error_code


async def test_clients_whose_writes_arrive_in_successive_passes_share_a_batch(server, autojump_clock) -> None:
    """Each pass takes a millisecond and brings four writes. No write waits for longer than the limit."""
    start, waits = server.node.driver.core.log_end_offset, []

    async def write(broker: int) -> None:
        await budget.wait(budget.REQUESTS)
        began = trio.current_time()
        await register(server, broker)
        waits.append(trio.current_time() - began)

    async with trio.open_nursery() as nursery:
        for first in range(100, 260, 4):
            for broker in range(first, first + 4):
                nursery.start_soon(write, broker)
            autojump_clock.jump(0.001)
            await trio.lowlevel.checkpoint()
    assert 3 <= len(server.node.store.read(start, Offset(start + 160), 1 << 20)) <= 5
    assert max(waits) < GATHER_S + 0.005


async def test_a_lone_writer_never_waits_for_others(server, autojump_clock) -> None:
    client, busy = await server.connect(is_direct=True), []
    is_busy = server.node.driver.gathering.are_clients_busy
    server.node.driver.gathering.are_clients_busy = lambda: busy.append(is_busy()) or busy[-1]
    for broker in range(100, 120):
        await client.ask(apis.UNREGISTER_BROKER, 0, brokers.UnregisterBrokerRequest(broker))
    assert busy == [False] * 20


@pytest.mark.parametrize("needs_snapshot", [False, True], ids=["log", "snapshot"])
async def test_the_wait_for_a_slot_includes_the_time_before_the_request_was_read(server, monkeypatch, needs_snapshot):
    """The request waits for 1.5 s behind those of others, and a broker gives up after 2 s."""

    async def request_of_another() -> None:
        await budget.wait(budget.FETCH_REQUESTS)
        trio.lowlevel.current_clock().jump(0.01)

    await fill(server)
    monkeypatch.setattr(catch_up_slots, "SLOTS", 1)
    monkeypatch.setattr(catch_up_slots, "UNUSED_S", 60)
    if needs_snapshot:
        await server.service.submit_all([parse("SNAPSHOT CREATE wait=true")])
    await fetch_into([], await server.connect(), 1, 0)
    async with trio.open_nursery() as nursery:
        for _ in range(150):
            nursery.start_soon(request_of_another)
        await trio.lowlevel.checkpoint()
        began = trio.current_time()
        await fetch_into([], await server.connect(), 2, 0)
        assert 1.2 < trio.current_time() - began < 1.8
