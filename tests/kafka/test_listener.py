"""Invalid requests, timeouts and limits. A client that exceeds them must not affect others."""

import contextlib
import select
import ssl

import msgspec
import pytest
import trio
import trio.testing

from tests.kafka.harness import Client, KafkaServer, find_address, running_server
from tests.kafka.live_quorum import registration
from tests.kafka.probes import PRINCIPAL, VERSIONS, is_alive, is_closed
from tests.logs import capture_logs
from tests.node.cluster import CLUSTER_ID, parse
from tests.support.company import new_root
from tests.support.passes import crowd_of_lists
from tests.support.polling import until
from yakt import budget
from yakt.ids import NodeId
from yakt.kafka import apis, codec, listener
from yakt.kafka.dispatch import DispatcherSettings
from yakt.kafka.fetch import METADATA_TOPIC_ID
from yakt.kafka.handlers import HANDLERS
from yakt.kafka.listener import UNCOUNTED_SIZE, KafkaLimits, serve
from yakt.kafka.messages import configs, connections, fetch, topics
from yakt.metadata.answers import Answer
from yakt.net.credentials import Credentials
from yakt.node.interface import Traffic

OVER_MEMORY = "the requests and responses of all clients exceed {} bytes, and this client has the largest part"


async def test_an_incomplete_request_times_out(server: KafkaServer, autojump_clock: trio.testing.MockClock) -> None:
    client = await server.connect()
    began = trio.current_time()
    await client.stream.send_all(b"\x00\x00\x00\x50\x00\x12")
    assert await is_closed(client)
    assert trio.current_time() - began == pytest.approx(KafkaLimits().stall_timeout, abs=1)


async def test_an_idle_connection_is_closed(server: KafkaServer, autojump_clock: trio.testing.MockClock) -> None:
    client = await server.connect()
    began = trio.current_time()
    assert await is_closed(client)
    assert trio.current_time() - began == pytest.approx(KafkaLimits().idle_timeout, abs=1)


async def test_a_parked_fetch_is_forgotten_with_its_connection(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    client = await server.connect()
    end = server.node.driver.core.log_end_offset
    partition = fetch.FetchPartition(current_leader_epoch=1, fetch_offset=end, last_fetched_epoch=1)
    topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,))
    await client.send(
        codec.encode_request(apis.FETCH, 17, 1, "c", fetch.FetchRequest(max_wait_ms=400, topics=(topic,)))
    )
    await trio.testing.wait_all_tasks_blocked()
    assert len(server.service.observers.parked) == 1
    await client.stream.aclose()
    await trio.sleep(1)
    assert not server.service.observers.parked
    assert server.service.observers.count == 0


async def test_the_number_of_observers_is_limited(server: KafkaServer) -> None:
    opened = [server.service.open_observer() for _ in range(server.node.driver.core.quorum.config.observers_max - 1)]
    client = await server.connect()
    partition = fetch.FetchPartition(current_leader_epoch=0, last_fetched_epoch=0)
    topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=(partition,))
    for _ in range(2):  # a connection is one observer, however often it fetches
        assert (await client.ask(apis.FETCH, 17, fetch.FetchRequest(topics=(topic,)))).error_code == 0
    client = await server.connect()
    await client.send(codec.encode_request(apis.FETCH, 17, 1, "c", fetch.FetchRequest(topics=(topic,))))
    assert await is_closed(client)
    assert server.connections is not None
    assert server.connections.limits_reached == {"observers": 1}
    for observer in opened:
        observer.close()
    assert await is_alive(server)


async def test_the_number_of_connections_is_limited() -> None:
    listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
    about = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address)
    traffic = Traffic()
    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, listeners, about, KafkaLimits(connections=2), traffic)
        clients = [Client(await trio.testing.open_stream_to_socket_listener(listeners[0])) for _ in range(2)]
        for client in clients:
            assert (await client.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0
        third = Client(await trio.testing.open_stream_to_socket_listener(listeners[0]))
        assert await is_closed(third)
        assert traffic.limits_reached == {"kafka_connections": 1}
        assert (traffic.connections, dict(traffic.requests)) == (2, {("ApiVersions", "OK"): 2})
        await clients[0].stream.aclose()
        await until(lambda: traffic.connections == 1)
        fourth = Client(await trio.testing.open_stream_to_socket_listener(listeners[0]))
        assert (await fourth.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0
        for client in (clients[1], third, fourth):
            await client.stream.aclose()
        await until(lambda: traffic.connections == 0)
        assert traffic.requests["ApiVersions", "OK"] == 3
        nursery.cancel_scope.cancel()


async def test_a_broker_registers_although_python_cannot_decode_its_certificate(tmp_path):
    root = new_root(tmp_path)
    points = b"http://ca.example/M\xfcller.crl"  # Latin-1, which OpenSSL accepts
    for tag in (0x86, 0xA0, 0xA0, 0x30, 0x30):  # from the URI outwards, as in RFC 5280, section 4.2.1.13
        points = bytes([tag, len(points)]) + points
    issued = root._issue("broker", f"crlDistributionPoints = DER:{points.hex()}", days=50)
    context = ssl.create_default_context(cafile=root.pem)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    context.load_cert_chain(issued.chain, issued.key)

    credentials = Credentials(*root.issue("127.0.0.1").files())
    listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
    about = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address)
    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(serve, server.service, listeners, about, KafkaLimits(), Traffic(), credentials)
        address = listeners[0].socket.getsockname()
        async with await trio.open_ssl_over_tcp_stream(*address, ssl_context=context) as stream:
            response = await Client(stream).ask(apis.BROKER_REGISTRATION, 4, registration(11))
        nursery.cancel_scope.cancel()
    assert response.error_code == 0


@pytest.mark.skipif(not hasattr(select, "POLLRDHUP"), reason="only Linux has POLLRDHUP")
async def test_no_connection_is_set_up_for_a_client_that_has_disconnected(server, autojump_clock, monkeypatch):
    served = []
    monkeypatch.setattr(listener, "DirectStream", served.append)
    listeners, traffic = await trio.open_tcp_listeners(0, host="127.0.0.1"), Traffic()
    about = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address)
    async with trio.open_nursery() as nursery, crowd_of_lists(autojump_clock, budget.CONNECTIONS):
        nursery.start_soon(serve, server.service, listeners, about, KafkaLimits(), traffic)
        stream = await trio.testing.open_stream_to_socket_listener(listeners[0])
        await stream.send_eof()
        assert await stream.receive_some() == b""
        await stream.aclose()
        nursery.cancel_scope.cancel()
    assert not served


async def test_isr_changes_do_not_wait_behind_the_requests_of_clients(server, autojump_clock):
    client = await server.connect()
    await client.ask(apis.API_VERSIONS, 4, VERSIONS)
    async with crowd_of_lists(autojump_clock, budget.REQUESTS):
        began = trio.current_time()
        await client.ask(apis.ALTER_PARTITION, 3, apis.ALTER_PARTITION.request.cls())
        assert trio.current_time() - began < 1


async def test_single_bytes_do_not_extend_the_timeout_of_a_request(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    client = await server.connect()
    began = trio.current_time()
    await client.stream.send_all(b"\x00\x00\x00\x50\x00\x12")
    with contextlib.suppress(trio.BrokenResourceError):
        for _ in range(60):
            await trio.sleep(1)
            await client.stream.send_all(b"\x00")
    assert trio.current_time() - began == pytest.approx(KafkaLimits().stall_timeout, abs=2)


async def test_a_request_that_arrives_with_the_end_of_another_has_its_own_timeout(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    client = await server.connect()
    frame = codec.encode_request(apis.API_VERSIONS, 4, 1, "c", VERSIONS)
    whole = len(frame).to_bytes(4) + frame
    await client.stream.send_all(whole[:9])
    await trio.sleep(20)
    await client.stream.send_all(whole[9:] + whole[:9])
    assert (await client.receive())[:4] == b"\0\0\0\1"
    await trio.sleep(20)
    await client.stream.send_all(whole[9:])
    assert (await client.receive())[:4] == b"\0\0\0\1"


async def test_a_connection_counts_towards_the_memory_only_while_it_holds_more_than_a_little(
    server: KafkaServer,
) -> None:
    client = await server.connect()
    request = codec.encode_request(apis.API_VERSIONS, 0, 1, "x" * 2 * UNCOUNTED_SIZE, apis.API_VERSIONS.request.cls())
    frame = len(request).to_bytes(4) + request
    counted = []
    for part in (frame[:UNCOUNTED_SIZE], frame[UNCOUNTED_SIZE:-1], frame[-1:]):
        await client.stream.send_all(part)
        await trio.testing.wait_all_tasks_blocked()
        counted.append(server.connections.memory)
    assert counted == [0, len(frame) - 1, 0]


async def test_incomplete_requests_of_many_clients_use_limited_memory(server: KafkaServer) -> None:
    server.limits = KafkaLimits(memory=100_000)
    half = b"\x00\x01\x00\x00" + bytes(40_000)
    clients = [await server.connect() for _ in range(3)]
    with capture_logs() as logs:
        for client in clients:
            await client.stream.send_all(half)
            await trio.testing.wait_all_tasks_blocked()
        assert await is_closed(clients[2])
    [log] = logs
    assert log["reason"] == OVER_MEMORY.format(100_000)
    assert server.connections is not None
    assert server.connections.memory == 2 * len(half)
    assert server.connections.limits_reached == {"kafka_memory_bytes": 1}
    assert await is_alive(server)
    await clients[0].stream.aclose()
    await clients[1].stream.aclose()
    await trio.testing.wait_all_tasks_blocked()
    assert server.connections.memory == 0


async def test_unread_responses_use_limited_memory(server: KafkaServer) -> None:
    """The responses are much larger than the requests."""
    server.limits = KafkaLimits(memory=50_000)
    names = tuple(configs.DescribeConfigsResource(2, f"t{number}") for number in range(1000))
    frame = codec.encode_request(apis.DESCRIBE_CONFIGS, 4, 1, "c", configs.DescribeConfigsRequest(names))
    clients = [await server.connect(is_lockstep=True) for _ in range(20)]
    for client in clients:
        await client.send(frame)
        await trio.testing.wait_all_tasks_blocked()
    assert server.connections is not None
    assert 0 < server.connections.memory <= 50_000
    for client in clients:
        await client.stream.aclose()
    await trio.testing.wait_all_tasks_blocked()
    assert server.connections.memory == 0


async def test_idle_connections_are_closed_for_new_clients() -> None:
    listeners = await trio.open_tcp_listeners(0, host="127.0.0.1")
    about = DispatcherSettings(node_id=NodeId(1), cluster_id=CLUSTER_ID, find_address=find_address)
    traffic = Traffic()
    async with running_server() as server, trio.open_nursery() as nursery:
        nursery.start_soon(
            serve, server.service, listeners, about, KafkaLimits(connections=2, replaceable_after=0.0), traffic
        )
        broker = Client(await trio.testing.open_stream_to_socket_listener(listeners[0]))
        await until(lambda: traffic.connections == 1)  # connected first, but not idle for the longest time
        silent = await trio.testing.open_stream_to_socket_listener(listeners[0])
        await until(lambda: traffic.connections == 2)
        assert (await broker.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0
        another = Client(await trio.testing.open_stream_to_socket_listener(listeners[0]))
        assert (await another.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0
        assert await silent.receive_some() == b"", "the idle connection was not closed"
        assert (await broker.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0, "the broker's connection was closed"
        for stream in (silent, broker.stream, another.stream):
            await stream.aclose()
        nursery.cancel_scope.cancel()


async def test_many_invalid_requests_are_logged_at_a_limited_rate(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    with capture_logs() as logs:
        for _ in range(50):
            client = await server.connect()
            await client.stream.send_all(b"\x7f\xff\xff\xff")
            assert await is_closed(client)
        assert len(logs) == 1
        await trio.sleep(11)
        client = await server.connect()
        await client.stream.send_all(b"\x7f\xff\xff\xff")
        assert await is_closed(client)
    assert [log.get("suppressed") for log in logs] == [None, 49]


def metadata_fetch(server: KafkaServer, max_bytes: int = 8 << 20, **asked: int) -> fetch.FetchRequest:
    """A Fetch from the beginning of the log, which is not parked. `asked` are other fields of the partition."""
    partition = fetch.FetchPartition(current_leader_epoch=server.node.driver.core.epoch, last_fetched_epoch=0)
    partitions = (msgspec.structs.replace(partition, **asked),)
    topic = fetch.FetchTopic(topic_id=METADATA_TOPIC_ID, partitions=partitions)
    return fetch.FetchRequest(max_wait_ms=0, max_bytes=max_bytes, topics=(topic,))


async def fill(server: KafkaServer, records: int) -> None:
    """Write records to the log."""
    asked = [parse(f"BROKER REGISTER {number} host=h port=1") for number in range(100, 100 + records)]
    for start in range(0, records, 500):
        for result in await server.service.submit_all(asked[start : start + 500]):
            assert isinstance(result, Answer)


@pytest.mark.slow
async def test_heartbeats_are_answered_while_other_clients_use_all_memory(
    server: KafkaServer, autojump_clock: trio.testing.MockClock
) -> None:
    """The connection that uses most memory is closed."""
    await fill(server, 700)
    server.limits = KafkaLimits(memory=200_000)
    frame = codec.encode_request(apis.FETCH, 17, 1, "c", metadata_fetch(server))
    observers = [await server.connect(is_lockstep=True) for _ in range(20)]
    with capture_logs() as logs:
        for observer in observers:
            await observer.send(frame)
            await trio.sleep(0.1)  # longer than the pause between two slices
            assert await is_alive(server)
    assert server.connections is not None
    assert 100_000 < server.connections.memory <= 200_000
    assert logs[0]["reason"] == OVER_MEMORY.format(200_000)
    for observer in observers:
        await observer.stream.aclose()
    await trio.testing.wait_all_tasks_blocked()
    assert server.connections.memory == 0


async def test_a_broker_of_another_cluster_is_logged(server: KafkaServer) -> None:
    """Only the broker logged it, in thousands of lines."""
    client = await server.connect()
    request = msgspec.structs.replace(metadata_fetch(server), cluster_id="another")
    with capture_logs() as logs:
        for _ in range(3):
            assert (await client.ask(apis.FETCH, 17, request)).error_code == 104
    [log] = logs
    assert "belongs to another cluster" in log["event"]
    assert (log["client_cluster"], log["cluster"]) == ("another", CLUSTER_ID)


@pytest.mark.parametrize("api", [apis.CREATE_TOPICS, apis.BROKER_HEARTBEAT, apis.ENVELOPE], ids=lambda api: api.name)
async def test_a_fault_in_answering_a_client_fails_only_that_request(
    server: KafkaServer, monkeypatch: pytest.MonkeyPatch, api: apis.Api
) -> None:
    """The client gets an error, and the connection stays open: a broker would repeat the request on a new one."""

    def fail(*_: object) -> None:
        raise ZeroDivisionError

    for key in HANDLERS:
        monkeypatch.setitem(HANDLERS, key, fail)
    client = await server.connect()
    forwarded = codec.encode_request(apis.CREATE_TOPICS, 7, 1, "admin", topics.CreateTopicsRequest())
    body = connections.EnvelopeRequest(forwarded, PRINCIPAL, bytes(4)) if api is apis.ENVELOPE else api.request.cls()
    with capture_logs() as logs:
        answer = await client.ask(api, api.max_version, body)
    assert getattr(answer, "error_code", -1) == -1
    assert [(log["api"], type(log["exc_info"])) for log in logs] == [(api.name, ZeroDivisionError)]
    assert (await client.ask(apis.API_VERSIONS, 4, VERSIONS)).error_code == 0


async def test_tls_at_a_plain_kafka_port_is_logged_as_such(server: KafkaServer) -> None:
    client = await server.connect()
    with capture_logs() as logs:
        await client.stream.send_all(b"\x16\x03\x01\x02\x00\x01")
        assert await is_closed(client)
    assert [log["reason"].partition(",")[0] for log in logs] == ["the client uses TLS"]


@pytest.mark.parametrize("said", [b"HELLO 1\n", b"GET / HTTP/1.1\r\n\r\n"])
async def test_text_at_the_kafka_port_is_logged_as_such(server: KafkaServer, said: bytes) -> None:
    """It was logged as "a frame of 1212501068 bytes announced"."""
    client = await server.connect()
    with capture_logs() as logs:
        await client.stream.send_all(said)
        assert await is_closed(client)
    assert [log["reason"] for log in logs] == [
        "the client sends text; commands are accepted at the address in [line], HTTP at that in [http]"
    ]
