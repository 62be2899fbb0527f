"""The Trio client with listeners on loopback: it follows the leader, repeats requests and resumes watches."""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import aclosing

import pytest
import trio
import trio.testing

from tests.line.service import FakeService, Server, serving
from yakt.client.requests import ANSWER_S, find_command, format_command
from yakt.client.trio_client import Client, open_client
from yakt.errors import NotLeaderError, NotReachedError, RefusedError
from yakt.ids import NodeId
from yakt.line.grammar import parse
from yakt.metadata import commands as c
from yakt.metadata.answers import Answer, Result
from yakt.metadata.queries import ShowStatus
from yakt.metadata.request import Origin, Request

pytestmark = pytest.mark.processes


@pytest.fixture
async def server() -> AsyncIterator[Server]:
    async with serving() as server:
        yield server


def at(server: Server) -> str:
    return f"127.0.0.1:{server.address[1]}"


def requests(server: Server) -> list[Request]:
    """The requests that the server received, without those for the answer to HELLO."""
    return [request for turn in server.service.seen for request in turn if not isinstance(request.command, ShowStatus)]


async def wait_asked(server: Server, count: int) -> None:
    """Wait until the server has received this number of requests."""
    while len(requests(server)) < count:
        await server.service.asked_for.wait()


def answer_with(server: Server, reply: Callable[[Request], Result]) -> None:
    """Have the server answer in this way, except to HELLO."""
    status = Answer({"node": 1, "leader": 1, "epoch": 1})
    server.service.reply = lambda asked: status if isinstance(asked.command, ShowStatus) else reply(asked)


async def test_requests_and_their_replies(server: Server) -> None:
    async with open_client(at(server), name="tests") as client:
        assert (await client.ask("TOPIC DELETE", "a b")).pairs == {"offset": 1}
        assert [row.pairs["key"] for row in (await client.ask("CONFIG GET", "topic/x")).rows] == ["a"]
        assert (await client.ask_line("PING")).pairs == {}
        with pytest.raises(RefusedError, match="no topic y"):
            await client.ask("TOPIC SHOW", "y")
        with pytest.raises(RefusedError, match=r"no command TOPIC CRAETE; did you mean TOPIC CREATE\?"):
            await client.ask("TOPIC CRAETE")
    first = requests(server)[0]
    assert first.command == c.DeleteTopic("a b")
    assert first.origin.client == "tests"
    assert len(first.origin.request) == 24
    assert not first.options.forward


@pytest.mark.parametrize("line", ["TOPIC DELETE b", "health voter=true", "SCRAM SET ops password=secret"])
async def test_a_whole_line_given_to_ask_is_explained_and_not_sent(server: Server, line: str) -> None:
    async with open_client(at(server)) as client:
        with pytest.raises(RefusedError, match=r"arguments are passed separately.*ask_line") as refused:
            await client.ask(line)
    assert refused.value.code == "UNKNOWN_COMMAND"
    assert "secret" not in str(refused.value).lower()
    assert requests(server) == []


async def test_many_tasks_share_one_connection(server: Server) -> None:
    offsets: list[object] = []
    async with open_client(at(server)) as client:

        async def work(number: int) -> None:
            offsets.append((await client.ask("TOPIC DELETE", f"t{number}")).pairs["offset"])

        async with trio.open_nursery() as nursery:
            for number in range(50):
                nursery.start_soon(work, number)
    assert sorted(map(str, offsets)) == sorted(str(number) for number in range(1, 51))


async def test_writes_go_to_the_leader_at_once_when_it_is_known(server: Server) -> None:
    async with serving() as follower:
        answer_with(
            follower,
            lambda asked: (
                NotLeaderError(NodeId(1), at(server)) if not asked.options.forward else Answer({"offset": 99})
            ),
        )
        async with open_client(at(follower)) as client:
            for offset in (1, 2):
                assert (await client.ask("TOPIC DELETE", "x")).pairs == {"offset": offset}
        assert len(requests(follower)) == 1
        ids = {request.origin.request for request in requests(follower) + requests(server)[:1]}
        assert len(ids) == 1


async def test_other_nodes_forward_to_a_leader_that_is_not_reachable(server: Server) -> None:
    answer_with(
        server,
        lambda asked: NotLeaderError(NodeId(2), "127.0.0.1:1") if not asked.options.forward else Answer({"offset": 99}),
    )
    async with open_client(at(server)) as client:
        assert (await client.ask("TOPIC DELETE", "x")).pairs == {"offset": 99}


async def test_a_lost_connection_is_followed_by_the_same_request_elsewhere(server: Server) -> None:
    async with serving(FakeService(held=True)) as dying:
        async with open_client(f"{at(dying)},{at(server)}") as client, trio.open_nursery() as nursery:

            async def ask() -> None:
                assert (await client.ask("TOPIC DELETE", "x", by="ann")).pairs == {"offset": 1}

            nursery.start_soon(ask)
            await wait_asked(dying, 1)
            dying.stop()
        [lost], [repeated] = requests(dying), requests(server)
        assert lost.origin == Origin("", lost.origin.address, repeated.origin.request, "ann")


async def test_a_request_without_a_leader_is_repeated_until_there_is_one(server: Server) -> None:
    answers: list[Result] = [
        RefusedError("NO_LEADER", "none", retry=True),
        RefusedError("TIMEOUT", "late", retry=True, maybe=True),
        Answer({"offset": 5}),
    ]
    answer_with(server, lambda asked: answers.pop(0))
    async with open_client(at(server)) as client:
        assert (await client.ask("TOPIC DELETE", "x")).pairs == {"offset": 5}
    assert len({request.origin.request for request in requests(server)}) == 1


async def refused_in_time(server: Server, clock: trio.testing.MockClock, command: str, *words: str) -> Exception:
    """The error of a request that was sent once before its timeout."""
    told: list[Exception] = []
    asked = len(requests(server)) + 1

    async def ask(client: Client) -> None:
        with pytest.raises((RefusedError, NotReachedError)) as caught:
            await client.ask(command, *words)
        told.append(caught.value)

    async with open_client(at(server), timeout=1.0) as client, trio.open_nursery() as nursery:
        nursery.start_soon(ask, client)
        await wait_asked(server, asked)
        await trio.testing.wait_all_tasks_blocked(0.05)  # the client has read the answer, if there is one
        clock.jump(2.0)
    return told[0]


async def test_the_errors_when_the_time_is_up(server: Server, mock_clock: trio.testing.MockClock) -> None:
    answer_with(server, lambda asked: RefusedError("NO_LEADER", "none", retry=True))
    told = await refused_in_time(server, mock_clock, "TOPIC DELETE", "x")
    assert isinstance(told, RefusedError)
    assert (told.code, told.maybe) == ("NO_LEADER", False)
    server.service.held = True
    told = await refused_in_time(server, mock_clock, "TOPIC DELETE", "x")
    assert isinstance(told, RefusedError)
    assert (told.code, told.maybe) == ("TIMEOUT", True)
    assert isinstance(await refused_in_time(server, mock_clock, "TOPIC LIST"), NotReachedError)


@pytest.mark.parametrize("timeout", [0.0, 0.2])
async def test_without_a_connection_the_error_names_the_reason(timeout: float) -> None:
    async with open_client("127.0.0.1:1", timeout=timeout) as client:
        with pytest.raises(NotReachedError, match=r"no server answers; 127\.0\.0\.1:1: "):
            await client.ask("TOPIC DELETE", "x")


async def test_a_node_that_hangs_is_left_before_the_timeout(server: Server, mock_clock: trio.testing.MockClock) -> None:
    [hanging] = await trio.open_tcp_listeners(0, host="127.0.0.1")
    servers = f"127.0.0.1:{hanging.socket.getsockname()[1]},{at(server)}"
    answered = trio.Event()

    async def ask(client: Client) -> None:
        for offset, topic in enumerate(("a", "b"), 1):  # the second does not try the hanging node again
            assert (await client.ask("TOPIC DELETE", topic, timeout=20)).pairs == {"offset": offset}
        answered.set()

    async with hanging, open_client(servers) as client, trio.open_nursery() as nursery:
        nursery.start_soon(ask, client)
        async with await hanging.accept() as stream:
            assert await stream.receive_some()
            mock_clock.jump(ANSWER_S)
            await answered.wait()
    asked = [request.command for request in requests(server)]
    assert asked == [c.DeleteTopic("a"), c.DeleteTopic("b")]


async def test_a_watch_continues_at_another_node(server: Server) -> None:
    async with serving() as other:
        other.service.tell("topic", "a")
        other.service.tell("topic", "b")
        server.service.tell("topic", "a")
        async with (
            open_client(f"{at(server)},{at(other)}") as client,
            aclosing(client.watch(since=0)) as events,
        ):
            event = await anext(events)
            assert (event.kind, event.offset, event.pairs["name"]) == ("topic", 1, "a")
            server.stop()
            event = await anext(events)
            assert (event.offset, event.pairs["name"]) == (2, "b")


@pytest.mark.slow
@pytest.mark.parametrize("answers", [False, True])
async def test_a_watch_leaves_a_node_that_hangs(server: Server, monkeypatch: pytest.MonkeyPatch, answers: bool) -> None:
    """One that never answers, and one that stops during a watch, as a suspended process does."""
    monkeypatch.setattr("yakt.client.trio_connection.ANSWER_S", 0.2)
    monkeypatch.setattr("yakt.client.trio_connection.WATCH_PING_S", 0.1)
    server.service.tell("topic", "a")

    async def hang(stream: trio.SocketStream) -> None:
        await stream.receive_some()
        if answers:
            await stream.send_all(b"OK watching=true since=0\n")
        await trio.sleep_forever()

    async with trio.open_nursery() as nursery:
        [hanging] = await trio.open_tcp_listeners(0, host="127.0.0.1")
        nursery.start_soon(trio.serve_listeners, hang, [hanging])
        servers = f"127.0.0.1:{hanging.socket.getsockname()[1]},{at(server)}"
        with trio.fail_after(30):
            async with open_client(servers) as client, aclosing(client.watch(since=0)) as events:
                assert (await anext(events)).pairs["name"] == "a"
        nursery.cancel_scope.cancel()


async def test_a_watch_skips_a_node_that_lags(server: Server) -> None:
    async with serving() as lagging:
        lagging.service.behind = True
        server.service.tell("topic", "a")
        async with (
            open_client(f"{at(lagging)},{at(server)}") as client,
            aclosing(client.watch(since=1)) as events,
        ):
            assert (await anext(events)).offset == 1


async def test_a_watch_of_compacted_changes_is_refused(server: Server) -> None:
    server.service.oldest = 5
    async with open_client(at(server)) as client, aclosing(client.watch(since=1)) as events:
        with pytest.raises(RefusedError) as caught:
            await anext(events)
        assert (caught.value.code, caught.value.details["oldest"]) == ("OFFSET_COMPACTED", 5)


@pytest.mark.parametrize(
    ("command", "words", "keys", "line"),
    [
        ("TOPIC CREATE", ["a b"], {"partitions": 3, "config": {"retention.ms": 5}, "rack": None},
         'TOPIC CREATE "a b" partitions=3 config.retention.ms=5'),
        ("TOPIC CREATE", ["x"], {"assignment": [[1]], "if_offset": 7}, "TOPIC CREATE x assignment=[[1]] if-offset=7"),
        ("CONFIG SET", ["topic/x"], {"values": {"a": "b c", "d": True}}, 'CONFIG SET topic/x a="b c" d=true'),
        ("PARTITION LIST", [], {"under_replicated": True}, "PARTITION LIST under-replicated=true"),
        ("LOG", [], {"from_": 3}, "LOG from=3"),
        ("BROKER CHANGE", [1], {"host": "", "port": 2, "rack": "a\nb"}, 'BROKER CHANGE 1 host="" port=2 rack="a\\nb"'),
    ],
)  # fmt: skip
def test_calls_become_lines(command: str, words: list[object], keys: dict[str, object], line: str) -> None:
    made = format_command(find_command(command), words, keys)  # type: ignore[arg-type]
    assert made == line
    assert parse(made.encode()) is not None


def test_under_asyncio_it_names_the_other_client() -> None:
    """It was an AttributeError inside Trio."""

    async def main() -> None:
        async with open_client("127.0.0.1:1"):
            pass

    with pytest.raises(RuntimeError, match=r"runs under Trio; elsewhere use yakt\.client\.BlockingClient"):
        asyncio.run(main())
