"""The links between nodes: which peers are reached or refused, what is logged, and what happens when a link is lost."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import attrs
import pytest
import trio
import trio.testing
from msgspec.structs import replace

from tests.logs import capture_logs
from tests.peer.network import Network
from tests.peer.nodes import ANSWER, ASK, Node, identity
from tests.support.loopback import refusing_address
from yakt.errors import StorageError
from yakt.ids import Epoch, NodeId, Offset, Uuid
from yakt.peer import addresses, codec, dialling
from yakt.peer.accepting import HANDSHAKES_MAX, HANDSHAKES_PER_HOST_MAX
from yakt.peer.codec import PeerApi
from yakt.peer.connection import receive_hello, receive_welcome, send_hello
from yakt.peer.dial import dial_tcp, dial_text
from yakt.peer.dialling import BACK_OFF_MAX_S, BACK_OFF_MIN_S, back_off
from yakt.peer.links import Links
from yakt.peer.messages import (
    Addresses,
    ForwardRequest,
    ForwardResponse,
    ForwardResult,
    Identity,
    PeerAddress,
    Refusal,
    Welcome,
)
from yakt.raft.messages import PeerState


@contextmanager
def captured_lines() -> Iterator[list[Any]]:
    with capture_logs() as lines:
        yield lines


def pair(network: Network, one: Identity, other: Identity) -> tuple[Node, Node]:
    """Two nodes that dial each other."""
    return (
        Node(one, {other.node_id: network.dial(other.node_id)}),
        Node(other, {one.node_id: network.dial(one.node_id)}),
    )


def start(nursery: trio.Nursery, network: Network, *nodes: Node) -> None:
    for node in nodes:
        nursery.start_soon(node.links.run, [network.listen(node.me.node_id)])


async def quiet() -> None:
    """Wait until every task waits for something."""
    await trio.testing.wait_all_tasks_blocked()


async def test_two_nodes_connect_and_exchange_messages(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        assert sorted(one.events) == [("link opened", 2, True), ("met", 2, True), ("met", 2, True)]
        assert one.links.addresses(NodeId(2)) == Addresses(line="127.0.0.1:7202")
        assert one.links.addresses(NodeId(1)) == Addresses(line="127.0.0.1:7201")
        assert one.links.addresses(NodeId(3)) is None
        [statistics] = one.links.statistics()
        assert (statistics.dialled, statistics.accepted, statistics.protocol, statistics.trouble) == (
            True,
            True,
            1,
            None,
        )

        assert one.links.send(NodeId(2), ASK, 11)
        await quiet()
        assert two.events[-1] == ("received", 1, ASK, 11)
        assert two.links.send(NodeId(1), ANSWER, 11)
        await quiet()
        assert one.events[-1] == ("received", 2, ANSWER, 11)
        assert not two.links.send(NodeId(1), ANSWER, 11), "its request was answered already"
        assert not one.links.send(NodeId(3), ASK, 1), "node 3 is not a member"
        nursery.cancel_scope.cancel()


async def test_commands_are_forwarded_and_answered_once_decided(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    request = ForwardRequest(client="shell", address="a", timeout_ms=5000, lines=(b"SET a b", b"PID ALLOC 1"))
    response = ForwardResponse((ForwardResult(b"OK", Offset(4), Epoch(1)), ForwardResult(b"ERR NOT_FOUND")))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        assert one.links.forward(NodeId(2), request, 1)
        await quiet()
        assert two.events[-1] == ("forwarded", 1, request)
        [reply] = two.replies
        reply(response)
        await quiet()
        assert one.events[-1] == ("answered", 2, response, 1)

        assert one.links.forward(NodeId(2), request, 2)
        await quiet()
        network.cut()
        await quiet()
        assert one.events.count(("link lost", 2)) == 1
        two.replies[1](response)  # too late: it is dropped
        await trio.sleep(2)
        assert ("answered", 2, response, 2) not in one.events
        nursery.cancel_scope.cancel()


async def test_the_link_is_closed_when_a_forwarded_commands_result_cannot_be_queued(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    request = ForwardRequest(client="shell", address="a", timeout_ms=5000, lines=(b"SET a b",))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        for correlation in range(3):
            assert one.links.forward(NodeId(2), request, correlation)
        await quiet()
        for reply in two.replies:  # no task sends in between, so this is more than the queue holds
            reply(ForwardResponse((ForwardResult(bytes(8 * 1024 * 1024 + 1)),)))
        await quiet()
        assert one.events[-1] == ("link lost", 2)
        nursery.cancel_scope.cancel()


async def test_a_response_with_fewer_results_than_lines_ends_the_link(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    request = ForwardRequest(client="shell", address="a", timeout_ms=5000, lines=(b"SET a b", b"PID ALLOC 1"))
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, one, two)
            await quiet()
            assert one.links.forward(NodeId(2), request, 1)
            await quiet()
            two.replies[0](ForwardResponse((ForwardResult(b"OK"),)))
            await quiet()
            assert one.events[-1] == ("link lost", 2)
            assert "1 results came for 2 forwarded lines" in lines[-2]["reason"]
            nursery.cancel_scope.cancel()


def test_the_size_of_a_forwarded_request_is_limited() -> None:
    node = Node(identity(1), {})
    with pytest.raises(ValueError, match="16385 lines"):
        node.links.forward(NodeId(2), ForwardRequest(client="", address="", timeout_ms=1, lines=(b"x",) * 16385), 1)
    with pytest.raises(ValueError, match="bytes in one request"):
        node.links.forward(NodeId(2), ForwardRequest(client="", address="", timeout_ms=1, lines=(bytes(2**20),)), 1)
    largest = ForwardRequest(client="c" * 1000, address="a" * 1000, timeout_ms=1, lines=(bytes(1040000),))
    assert not node.links.forward(NodeId(2), largest, 1), "there is no such member"
    assert sum(map(len, codec.encode(PeerApi.FORWARD, largest, 1, 1))) <= codec.REQUEST_SIZE_MAX


async def test_a_lost_link_is_reported_and_opened_again(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await trio.sleep(5)
        one.events.clear()
        network.cut()
        await quiet()
        assert one.events == [("link lost", 2)]
        assert not one.links.send(NodeId(2), ASK, 1)
        await trio.sleep(BACK_OFF_MIN_S * 2)
        assert ("link opened", 2, True) in one.events
        nursery.cancel_scope.cancel()


@pytest.mark.parametrize("is_dialler", [True, False], ids=["hello", "welcome"])
async def test_a_peer_learns_of_a_file_that_changes_while_hellos_are_under_way(autojump_clock, nursery, is_dialler):
    """At that moment, there is no connection yet that the node could close to exchange new hellos."""
    network = Network()
    before = PeerState(None, (1, 2), Offset(-1), named_in_file=(1, 2))
    dialler = Node(identity(1, standing=before), {2: network.dial(2)})
    acceptor = Node(identity(2, standing=before), {})
    edited, peer = (dialler, acceptor) if is_dialler else (acceptor, dialler)
    take_hello = acceptor.peer_met

    def edit_file(hello):
        edited.standing = replace(before, named_in_file=(1, 2, 3))
        return take_hello(hello)

    acceptor.peer_met = edit_file
    start(nursery, network, dialler, acceptor)
    await trio.sleep(5)

    assert peer.links.members.get(edited.me.node_id).known.standing.named_in_file == (1, 2, 3)
    assert dialler.links.send(NodeId(2), ASK, 1)


async def test_the_pause_between_attempts_doubles_up_to_a_limit_and_is_logged_once(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, node)
            await trio.sleep(60)
            nursery.cancel_scope.cancel()
    gaps = [after - before for (_, before), (_, after) in zip(network.dials, network.dials[1:], strict=False)]
    assert gaps[:5] == pytest.approx([BACK_OFF_MIN_S * 2**n * 0.75 for n in range(1, 6)])
    assert gaps[-1] == pytest.approx(BACK_OFF_MAX_S * 0.75)
    assert len(gaps) < 60 / (BACK_OFF_MAX_S * 0.75) + 10
    assert [line["event"] for line in lines] == ["peer cannot be reached"]
    assert "connection refused" in lines[0]["reason"]
    assert node.events == [], "there was no link that could be lost"


@pytest.mark.parametrize("failures", [1, 2, 5, 6, 100, 10**6])
def test_half_of_the_pause_is_random(failures: int) -> None:
    longest = min(BACK_OFF_MAX_S, BACK_OFF_MIN_S * 2 ** min(failures, 20))
    assert back_off(failures, 0.0) == pytest.approx(longest / 2)
    assert back_off(failures, 0.999999) == pytest.approx(longest, rel=0.001)


async def test_a_node_that_connects_to_us_is_dialled_at_once(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one)
        await trio.sleep(10.1)
        began = trio.current_time()
        start(nursery, network, two)
        await quiet()
        assert trio.current_time() == began
        assert ("link opened", 2, True) in one.events
        nursery.cancel_scope.cancel()


async def test_a_peer_that_closes_every_link_at_once_is_not_dialled_without_a_pause(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    listener = network.listen(2)

    async def greet_and_go(stream: trio.abc.Stream) -> None:
        async with stream:
            await stream.receive_some()
            await stream.send_all(codec.encode_welcome(codec.Welcome(protocol=1, identity=identity(2))))

    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.links.run, [network.listen(1)])
            nursery.start_soon(trio.serve_listeners, greet_and_go, [listener])
            await trio.sleep(60)
            nursery.cancel_scope.cancel()
    assert len(network.dials) < 100
    assert len(lines) < 20, "at most one line in ten seconds for each direction"


async def dial_as(network: Network, hello: Identity, node: int = 1) -> tuple[trio.abc.Stream, codec.Welcome]:
    stream = await network.connect(node)
    await send_hello(stream, hello)
    return stream, await receive_welcome(stream)


@pytest.mark.parametrize(
    ("hello", "refusal"),
    [
        (identity(2, cluster_id="other"), Refusal.CLUSTER),
        (identity(2, protocol_min=2, protocol_max=9), Refusal.PROTOCOL),
        (identity(1), Refusal.OWN_ID),
        (attrs.evolve(identity(7), node_id=NodeId(-1)), Refusal.NOT_A_MEMBER),
    ],
)
async def test_a_refused_node_is_told_why_and_logged_once(
    hello: Identity, refusal: Refusal, autojump_clock: trio.testing.MockClock
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, node)
            await quiet()
            lines.clear()
            for _ in range(5):
                stream, welcome = await dial_as(network, hello)
                assert welcome.refusal is refusal
                assert welcome.identity == node.me
                assert await stream.receive_some() == b""
            nursery.cancel_scope.cancel()
    assert [(line["event"], line["reason"]) for line in lines] == [("peer connection refused", welcome.message)]
    assert node.events == []


@pytest.mark.parametrize(
    ("data", "why"),
    [
        (b"GET / HTTP/1.1\r\n\r\n", "the first frame has 1195725856 bytes, a hello at most 4096"),
        (b"\x7f\xff\xff\xff", "the first frame has 2147483647 bytes"),
        (b"\0\0\0\x08" + bytes(8), "does not come from a YAKt node"),
        (b"", "no hello within 5 s"),
        (b"\0\0", "no hello within 5 s"),
        (codec.encode_hello(identity(2))[:-1], "no hello within 5 s"),
    ],
)
async def test_anything_but_a_hello_is_logged_once(
    data: bytes, why: str, autojump_clock: trio.testing.MockClock
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, node)
            await quiet()
            lines.clear()
            began = trio.current_time()
            stream = await network.connect(1)
            await stream.send_all(data)
            assert await stream.receive_some() == b"", "no answer"
            assert trio.current_time() - began <= 5.001
            nursery.cancel_scope.cancel()
    refused = [line for line in lines if line["event"] == "peer connection refused"]
    assert len(refused) == len(lines) == 1
    assert why in refused[0]["reason"]


async def test_garbage_after_the_hello_ends_only_that_connection(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    three = identity(3)
    one.links = Links(one.me, {NodeId(2): network.dial(2), NodeId(3): network.dial(3)}, one, random=lambda: 0.5)
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, one, two)
            await trio.sleep(1)
            lines.clear()
            stream, welcome = await dial_as(network, three)
            assert welcome.refusal is Refusal.NONE
            await stream.send_all(b"\x7f\xff\xff\xff")
            assert await stream.receive_some() == b""
            await quiet()
            assert [(line["event"], line["peer"]) for line in lines] == [("peer disconnected", 3)]
            assert "a frame of 2147483647 bytes" in lines[0]["reason"]
            assert one.links.send(NodeId(2), ASK, 1), "the other links go on"
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize(("in_all", "per_host"), [(HANDSHAKES_MAX, HANDSHAKES_PER_HOST_MAX), (4, 100)])
async def test_the_number_of_connections_without_a_hello_is_limited(
    in_all: int, per_host: int, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("yakt.peer.accepting.HANDSHAKES_MAX", in_all)
    monkeypatch.setattr("yakt.peer.accepting.HANDSHAKES_PER_HOST_MAX", per_host)
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    async with trio.open_nursery() as nursery:
        start(nursery, network, node)
        held = [await network.connect(1) for _ in range(min(in_all, per_host))]
        await quiet()
        one_more = await network.connect(1)
        began = trio.current_time()
        assert await one_more.receive_some() == b""
        assert trio.current_time() == began, "it is closed at once"
        for stream in held:
            assert await stream.receive_some() == b"", "the others are closed after the timeout"
        _, welcome = await dial_as(network, identity(2))
        assert welcome.refusal is Refusal.NONE
        nursery.cancel_scope.cancel()


async def test_a_node_with_another_data_directory_is_told_that_it_is_not_a_voter(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2, directory_id=Uuid(b"new disk" * 2)))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        assert ("met", 2, False) in one.events
        assert ("link opened", 1, False) in two.events
        assert ("link opened", 2, True) in one.events
        nursery.cancel_scope.cancel()


async def test_a_second_node_with_the_same_id_is_refused_while_the_known_one_is_connected(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        one.events.clear()
        _, welcome = await dial_as(network, identity(2, directory_id=Uuid(b"impostor" * 2)))
        assert welcome.refusal is Refusal.IMPOSTOR
        assert one.events == [], "the core is not told"
        assert one.links.send(NodeId(2), ASK, 1)
        nursery.cancel_scope.cancel()


async def test_the_known_replica_replaces_the_connection_of_another_with_its_id(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    async with trio.open_nursery() as nursery:
        start(nursery, network, node)
        other, welcome = await dial_as(network, identity(2, directory_id=Uuid(b"new disk" * 2)))
        assert (welcome.refusal, welcome.recognized_as_voter) == (Refusal.NONE, False)
        _, welcome = await dial_as(network, identity(2))
        assert (welcome.refusal, welcome.recognized_as_voter) == (Refusal.NONE, True)
        assert await other.receive_some() == b""
        nursery.cancel_scope.cancel()


async def test_a_new_connection_replaces_the_old_and_gets_none_of_its_responses(
    autojump_clock: trio.testing.MockClock,
) -> None:
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    async with trio.open_nursery() as nursery:
        start(nursery, network, node)
        old, _ = await dial_as(network, identity(2))
        await old.send_all(b"".join(codec.encode(PeerApi.READ_INDEX, ASK, 1, 1)))
        await quiet()
        assert node.events[-1] == ("received", 2, ASK, 1)
        new, _ = await dial_as(network, identity(2))
        assert await old.receive_some() == b""
        assert not node.links.send(NodeId(2), ANSWER, 1), "its request came over the old connection"
        await new.send_all(b"".join(codec.encode(PeerApi.READ_INDEX, ASK, 1, 1)))
        await quiet()
        assert node.links.send(NodeId(2), ANSWER, 1)
        assert await new.receive_some() == b"".join(codec.encode(PeerApi.READ_INDEX, ANSWER, 1, 1))
        [statistics] = node.links.statistics()
        assert statistics.accepted
        nursery.cancel_scope.cancel()


async def test_nodes_with_versions_1_to_2_and_2_to_3_speak_version_2(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1, protocol_max=2), identity(2, protocol_min=2, protocol_max=3))
    async with trio.open_nursery() as nursery:
        start(nursery, network, one, two)
        await quiet()
        assert [statistics.protocol for statistics in one.links.statistics()] == [2]
        assert one.links.send(NodeId(2), ASK, 1)
        await quiet()
        assert two.events[-1] == ("received", 1, ASK, 1)
        nursery.cancel_scope.cancel()


async def test_another_node_at_the_address_of_a_voter_is_named(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one = Node(identity(1), {2: network.dial(3)})
    three = Node(identity(3), {1: network.dial(1)})
    with captured_lines() as lines:
        async with trio.open_nursery() as nursery:
            start(nursery, network, one, three)
            await trio.sleep(30)
            nursery.cancel_scope.cancel()
    mistaken = [line for line in lines if line["event"] == "peer cannot be reached" and line["peer"] == 2]
    assert [line["reason"] for line in mistaken] == ["it is node 3, not 2: check the voters' addresses"]
    assert {event[1] for event in one.events} == {3}, "node 3 has connected, as an observer"


async def test_a_storage_error_ends_the_links(autojump_clock: trio.testing.MockClock) -> None:
    network = Network()
    one, two = pair(network, identity(1), identity(2))

    def peer_met(_peer: Identity) -> bool:
        raise StorageError("voter-directories: fsync: EIO")

    one.peer_met = peer_met  # type: ignore[method-assign]
    with pytest.raises(ExceptionGroup) as caught:
        async with trio.open_nursery() as nursery:
            start(nursery, network, one, two)
    assert caught.group_contains(StorageError)


async def test_three_nodes_on_real_sockets() -> None:
    listeners = {node: (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0] for node in (1, 2, 3)}
    dials = {node: dial_tcp("127.0.0.1", listener.socket.getsockname()[1]) for node, listener in listeners.items()}
    nodes = {
        node: Node(identity(node), {other: dial for other, dial in dials.items() if other != node}) for node in dials
    }
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            for node, listener in listeners.items():
                nursery.start_soon(nodes[node].links.run, [listener])
            while not all(
                link.dialled and link.accepted for node in nodes.values() for link in node.links.statistics()
            ):
                await trio.testing.wait_all_tasks_blocked(0.001)
            for to in (2, 3):
                assert nodes[1].links.send(NodeId(to), ASK, to)
                while ("received", 1, ASK, to) not in nodes[to].events:
                    await trio.testing.wait_all_tasks_blocked(0.001)
                assert nodes[to].links.send(NodeId(1), ANSWER, to)
                while ("received", to, ANSWER, to) not in nodes[1].events:
                    await trio.testing.wait_all_tasks_blocked(0.001)
            nursery.cancel_scope.cancel()


async def test_a_node_connects_to_a_peer_that_its_configuration_does_not_name() -> None:
    """Node 3 knows node 2 alone. Nodes 1 and 2 know each other, and node 1 has moved since node 2 was configured."""
    listeners = {node: (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0] for node in (1, 2, 3)}
    addresses = {node: f"127.0.0.1:{listener.socket.getsockname()[1]}" for node, listener in listeners.items()}

    async def nobody() -> trio.abc.Stream:
        raise OSError("nobody is there")

    knows = {1: {2: dial_text(addresses[2])}, 2: {1: nobody}, 3: {2: dial_text(addresses[2])}}
    nodes = {node: Node(identity(node, peer=addresses[node]), dials) for node, dials in knows.items()}
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            for node in (1, 2):
                nursery.start_soon(nodes[node].links.run, [listeners[node]])
            while ("link opened", 1, True) not in nodes[2].events:
                await trio.testing.wait_all_tasks_blocked(0.001)
            nursery.start_soon(nodes[3].links.run, [listeners[3]])
            while ("link opened", 1, True) not in nodes[3].events:
                await trio.testing.wait_all_tasks_blocked(0.001)
            nursery.cancel_scope.cancel()


async def test_a_node_whose_configured_peers_are_gone_dials_a_voter_that_connects_to_it() -> None:
    """It has lost its disk, and the voters of today are connected to it."""
    listeners = {node: (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0] for node in (1, 3)}
    addresses = {node: f"127.0.0.1:{listener.socket.getsockname()[1]}" for node, listener in listeners.items()}

    async def nobody() -> trio.abc.Stream:
        raise OSError("nobody is there")

    voter = Node(identity(1, peer=addresses[1]), {3: dial_text(addresses[3])})
    lost = Node(identity(3, peer=addresses[3]), {2: nobody})
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(voter.links.run, [listeners[1]])
            nursery.start_soon(lost.links.run, [listeners[3]])
            while ("link opened", 1, True) not in lost.events:
                await trio.testing.wait_all_tasks_blocked(0.001)
            nursery.cancel_scope.cancel()


async def test_moved_voters_that_connect_at_the_same_moment_are_introduced(autojump_clock):
    network = Network()
    node = Node(identity(1), {2: network.dial(2), 3: network.dial(3)})
    async with trio.open_nursery() as nursery:
        start(nursery, network, node)
        streams = {peer: await network.connect(1) for peer in (2, 3)}
        await quiet()
        for peer, stream in streams.items():
            nursery.start_soon(send_hello, stream, identity(peer, peer=f"new:{peer}"))
        told = [other.address for stream in streams.values() for other in (await receive_welcome(stream)).others]
        assert told in (["new:2"], ["new:3"]), "the second learns where the first is, and can then dial it"
        nursery.cancel_scope.cancel()


async def test_a_node_that_only_others_name_is_forgotten_when_it_is_gone(
    autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch
) -> None:
    network = Network()
    monkeypatch.setattr(addresses, "dial_text", lambda address: network.dial(int(address)))
    node = Node(identity(1), {2: network.dial(2)})
    async with trio.open_nursery() as nursery:
        start(nursery, network, node)
        accepted = network.listen(2)
        stream = await accepted.accept()
        await receive_hello(stream)
        others = tuple(PeerAddress(NodeId(other), str(other)) for other in (1, 3))
        await send_hello(stream, Welcome(protocol=1, identity=identity(2), others=others))
        await trio.sleep(BACK_OFF_MAX_S * 10)
        assert [link.peer for link in node.links.statistics()] == [2, 3]
        await trio.sleep(BACK_OFF_MAX_S * dialling.TOLD_FAILURES_MAX)
        assert [link.peer for link in node.links.statistics()] == [2]
        nursery.cancel_scope.cancel()


async def test_a_refused_tcp_connection_is_logged_in_one_line_with_its_address() -> None:
    with refusing_address() as nobody, captured_lines() as lines, trio.fail_after(60):
        port = nobody.port
        node = Node(identity(1), {2: dial_tcp("127.0.0.1", port)})
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.links.run, [Network().listen(1)])
            while not lines:
                await trio.testing.wait_all_tasks_blocked(0.001)
            nursery.cancel_scope.cancel()
    assert lines[0]["event"] == "peer cannot be reached"
    assert lines[0]["reason"] == f"127.0.0.1:{port}: Connection refused"


async def test_dialling_an_invalid_address_raises_an_os_error() -> None:
    """Only an OSError makes the node try again."""
    with pytest.raises(OSError, match="'nonsense' is not a valid address: "):
        await dial_text("nonsense")()


async def test_a_leader_that_removes_itself_still_answers_forwarded_commands() -> None:
    """The link was cancelled as soon as the log no longer named the node, and nobody was told."""
    listeners = {node: (await trio.open_tcp_listeners(0, host="127.0.0.1"))[0] for node in (1, 2)}
    one, two = Node(identity(1), {}), Node(identity(2), {})
    request = ForwardRequest(client="", address="", timeout_ms=1000, lines=(b"QUORUM REMOVE id=2",))
    response = ForwardResponse((ForwardResult(b"OK", Offset(4), Epoch(1)),))
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            for node, listener in ((one, listeners[1]), (two, listeners[2])):
                nursery.start_soon(node.links.run, [listener])
            await trio.testing.wait_all_tasks_blocked()
            one.links.members.name_voters({NodeId(2): f"127.0.0.1:{listeners[2].socket.getsockname()[1]}"})
            while not one.links.forward(NodeId(2), request, 1):
                await trio.lowlevel.checkpoint()
            one.links.members.name_voters({})
            while not two.replies:
                await trio.lowlevel.checkpoint()
            two.replies[0](response)
            while ("answered", 2, response, 1) not in one.events:
                await trio.lowlevel.checkpoint()
            nursery.cancel_scope.cancel()


@pytest.mark.parametrize(
    ("other", "progress"),
    [
        (None, ["STARTED", "FAILED"]),
        (identity(2), ["STARTED", "CONNECTED"]),
        (attrs.evolve(identity(2), cluster_id="another"), ["STARTED", "CONNECTED", "OTHER_CLUSTER", "FAILED"]),
    ],
)
async def test_the_core_learns_whether_a_peer_is_down_or_of_another_cluster(nursery, mock_clock, other, progress):
    network = Network()
    node = Node(identity(1), {2: network.dial(2)})
    start(nursery, network, node, *([] if other is None else [Node(other, {})]))
    await quiet()
    assert [(peer, step.name) for peer, step in node.dial_progress] == [(2, name) for name in progress]
