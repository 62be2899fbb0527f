"""Brokers that have caught up get each commit without delay, and everything unusual returns to their connections."""

import os

import pytest
import trio
import trio.testing

from tests.kafka.following import fetching, follow, write
from tests.kafka.harness import running_quorum
from tests.kafka.probes import is_closed
from tests.node.cluster import parse
from tests.support.passes import longest_pass
from yakt import budget
from yakt.image.access import AccessRules
from yakt.kafka import apis, codec, fan_out
from yakt.kafka.authorization import Authorizer
from yakt.kafka.dispatch import Dispatcher
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.listener import KafkaLimits
from yakt.kafka.messages import connections
from yakt.kafka.sockets import DirectStream
from yakt.net import readiness
from yakt.wire.batch import split
from yakt.wire.frame import encode_frame

RESPONSE_S = 0.0005


async def ask_for(client, offset):
    return (await client.ask(apis.FETCH, 18, fetching(18, offset))).responses[0].partitions[0]


async def caught_up(server, count, *, is_direct=True):
    """Brokers that each have had one response with the newest record."""
    offset, clients = server.node.driver.high_watermark - 1, []
    for _ in range(count):
        clients.append(await server.connect(is_direct=is_direct))
        await ask_for(clients[-1], offset)
    return clients


@pytest.fixture
def slow_responses(monkeypatch, autojump_clock):
    """Each response takes RESPONSE_S on the virtual clock, and nothing else takes any time."""
    encode = Dispatcher._encode_fetch
    monkeypatch.setattr(Dispatcher, "_encode_fetch", lambda *given: autojump_clock.jump(RESPONSE_S) or encode(*given))


@pytest.mark.slow
@pytest.mark.parametrize("is_direct", [True, False], ids=["fan-out", "a task each"])
async def test_an_idle_leader_never_makes_a_broker_wait(server, slow_responses, is_direct):
    """The responses need many slices. The last broker has its record as soon as the leader has done that work."""
    clients = await caught_up(server, 200, is_direct=is_direct)
    for _ in range(3):
        await write(server)  # No NoOp is due during a round.
        for client in clients:
            await ask_for(client, server.node.driver.high_watermark - 1)
        end = server.node.driver.high_watermark
        async with longest_pass() as passes, trio.open_nursery() as nursery:
            for client in clients:
                nursery.start_soon(ask_for, client, end)
            await trio.testing.wait_all_tasks_blocked()
            began = trio.current_time()
            await write(server)
        assert trio.current_time() - began == pytest.approx(len(clients) * RESPONSE_S, abs=0.001)
        assert passes.seconds < 0.03


async def test_a_commit_neither_wakes_the_tasks_of_brokers_nor_reads_their_sockets(server, monkeypatch):
    class Steps(trio.abc.Instrument):
        count = 0

        def before_task_step(self, task):
            self.count += task.name.endswith("connect.<locals>.serve")

    steps, reads, receive = Steps(), [], DirectStream.receive_nowait
    trio.lowlevel.add_instrument(steps)
    clients, end = await caught_up(server, 20), server.node.driver.high_watermark
    async with trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(ask_for, client, end)
        await trio.testing.wait_all_tasks_blocked()
        steps_before = steps.count
        monkeypatch.setattr(DirectStream, "receive_nowait", lambda *given: reads.append(1) or receive(*given))
        await write(server)
    assert steps.count == steps_before > 0
    assert not reads


async def test_a_fetch_without_news_is_answered_when_its_time_is_over(server, monkeypatch):
    monkeypatch.setattr(fan_out, "WAIT_S", 0.1)  # That is before the next NoOp.
    client = await server.connect(is_direct=True)
    end = await follow(server, client, 18)
    for _ in range(3):
        began = trio.current_time()
        answer = await ask_for(client, end)
        assert (answer.records, answer.high_watermark) == (b"", end)
        assert trio.current_time() - began == pytest.approx(0.1)


async def test_a_request_behind_a_parked_fetch_is_answered_after_it(server):
    client = await server.connect(is_direct=True)
    end = await follow(server, client)
    await client.send(codec.encode_request(apis.FETCH, 17, 1, "11", fetching(17, end)))
    await trio.testing.wait_all_tasks_blocked()
    await client.send(codec.encode_request(apis.API_VERSIONS, 3, 2, "11", connections.ApiVersionsRequest("a", "1")))
    assert [int.from_bytes((await client.receive())[:4]) for _ in range(2)] == [1, 2]


async def test_a_response_that_the_kernel_takes_only_in_part_is_completed(server, monkeypatch):
    clients, start = await caught_up(server, 2), server.node.driver.high_watermark
    send = DirectStream.send_nowait
    monkeypatch.setattr(DirectStream, "send_nowait", lambda self, pieces: send(self, [b"".join(pieces)[:7]]))
    for offset in range(start, start + 3):
        await write(server)
        for client in clients:
            assert [one.base_offset for one in split((await ask_for(client, offset)).records)] == [offset]


async def test_a_parked_broker_does_not_get_the_record_that_takes_its_permission_away(server):
    server.authorizer = Authorizer(AccessRules(frozenset()), is_required=True)
    acl = "principal=User:b operation=CLUSTER_ACTION"
    await write(server, f"ACL ADD cluster/kafka-cluster {acl}")
    client = await server.connect(is_direct=True, principal="User:b")
    end = await follow(server, client)

    async def delete():
        await trio.testing.wait_all_tasks_blocked()
        await write(server, f"ACL DELETE cluster/kafka-cluster {acl}")

    server.nursery.start_soon(delete)
    answer = await client.ask(apis.FETCH, 17, fetching(17, end))
    assert (answer.error_code, answer.responses) == (ErrorCode.CLUSTER_AUTHORIZATION_FAILED, ())


@pytest.mark.parametrize("has_sasl", [False, True])
async def test_a_broker_is_disconnected_only_when_it_has_been_idle(server, has_sasl):
    server.limits, server.has_sasl = KafkaLimits(idle_timeout=5), has_sasl
    await write(server, "SCRAM SET b password=secret")
    client = await server.connect(is_direct=True)
    if has_sasl:
        await client.ask(apis.SASL_HANDSHAKE, 1, connections.SaslHandshakeRequest("PLAIN"))
        await client.ask(apis.SASL_AUTHENTICATE, 2, connections.SaslAuthenticateRequest(b"\0b\0secret"))
    offset, began = await follow(server, client, 18), trio.current_time()
    while trio.current_time() - began < 20:
        offset = (await ask_for(client, offset)).high_watermark
    silent_since = trio.current_time()
    assert await is_closed(client)
    assert trio.current_time() - silent_since == pytest.approx(5, abs=0.1)
    assert server.service.observers.count == 0


async def test_a_parked_broker_is_told_of_a_new_leader_at_once(autojump_clock):
    async with running_quorum(1, 2, 3) as quorum:
        server = quorum.servers[1]
        await quorum.run_until(lambda: server.service.leader_high_watermark and not quorum.cluster.mail)
        [client], answers = await caught_up(server, 1), []

        async def fetch_until_refused():
            offset = server.node.driver.high_watermark
            while not (answer := await ask_for(client, offset)).error_code:
                offset = answer.high_watermark
            answers.append(answer)

        quorum.nursery.start_soon(fetch_until_refused)
        await trio.testing.wait_all_tasks_blocked()
        began = trio.current_time()
        quorum.nursery.start_soon(server.service.submit, parse("QUORUM TRANSFER to=2"))
        await quorum.run_until(lambda: bool(answers))
        assert answers[0].error_code in (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)
        assert trio.current_time() - began < fan_out.WAIT_S / 2


async def test_large_responses_do_not_overrun_the_slice_by_a_whole_piece(server, monkeypatch, autojump_clock):
    clients, encode = await caught_up(server, 40), Dispatcher._encode_fetch
    monkeypatch.setattr(fan_out, "PIECE_BYTES", 10)
    monkeypatch.setattr(Dispatcher, "_encode_fetch", lambda *given: autojump_clock.jump(0.005) or encode(*given))
    async with longest_pass() as passes, trio.open_nursery() as nursery:
        for client in clients:
            nursery.start_soon(ask_for, client, server.node.driver.high_watermark)
        await trio.testing.wait_all_tasks_blocked()
        await write(server)
    assert passes.seconds < 0.03


async def test_requests_that_wait_to_be_read_count_as_a_backlog(server, slow_responses, autojump_clock, monkeypatch):
    """More requests have arrived than a poll returns by default. The last one has waited for all the others."""
    monkeypatch.setattr(readiness.best_readiness.poll, "__defaults__", (20,))
    clients, oldest = await caught_up(server, 200), []
    start = server.node.driver.high_watermark - 1
    for client in clients:
        frame = codec.encode_request(apis.FETCH, 18, 1, "11", fetching(18, start))
        os.write(client.stream.socket.fileno(), b"".join(encode_frame((frame,))))
    for client in clients:
        await client.receive()
        oldest += [one.seconds for one in budget.backlogs() if one.work == "fan-out"]
    assert max(oldest) > len(clients) * RESPONSE_S / 4


@pytest.mark.slow
async def test_the_slice_grows_while_brokers_are_late(server, slow_responses, autojump_clock):
    """Other work takes 80 ms of each pass. With a fixed slice, the last broker would wait for 2 s and give up."""

    async def other_work():
        while True:
            autojump_clock.jump(0.08)
            await trio.lowlevel.checkpoint()

    clients = await caught_up(server, 300)
    await write(server)
    for client in clients:
        await ask_for(client, server.node.driver.high_watermark - 1)
    end = server.node.driver.high_watermark
    async with trio.open_nursery() as busy:
        async with trio.open_nursery() as nursery:
            for client in clients:
                nursery.start_soon(ask_for, client, end)
            await trio.testing.wait_all_tasks_blocked()
            await write(server)
            began = trio.current_time()
            busy.start_soon(other_work)
        assert trio.current_time() - began < 1.5
        busy.cancel_scope.cancel()
