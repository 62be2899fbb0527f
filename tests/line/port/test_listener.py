"""The listener on loopback, in front of a fake service: order, tags, bounds, hints, slow readers, watches."""

import contextlib
import errno
import json
import os
import re
import socket
import tracemalloc
from collections.abc import AsyncIterator
from pathlib import Path
from random import Random
from typing import Any, cast

import pytest
import trio
import trio.testing

from tests.line.service import FakeService, Server, Typist, commands_of, serving
from tests.logs import capture_logs
from yakt.errors import RefusedError
from yakt.line.port.accept import ClientLimits
from yakt.line.port.connection import EVENTS_SIZE_MAX
from yakt.metadata import commands as c
from yakt.metadata import queries as q
from yakt.metadata.answers import Answer, Result, Row
from yakt.metadata.request import Request
from yakt.net import readiness

PATIENT = ClientLimits(rows_time=3600)


@pytest.fixture(params=["plain", "tls", "selectors"])
async def server(request: pytest.FixtureRequest, certs: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Server]:
    if request.param == "selectors":  # as on systems without epoll
        monkeypatch.setattr(readiness, "best_readiness", readiness.SelectorReadiness)
    async with serving(certs=certs if request.param == "tls" else None) as server:
        yield server


@pytest.mark.slow_variants
async def test_ping_as_netcat_does(server: Server) -> None:
    assert await server.say("PING\n") == "OK\n"
    assert await server.say("") == ""
    assert await server.say("PING\nQUIT\nPING\n") == "OK\nOK\n"
    assert (await server.say("PING\nPING")).startswith("OK\nERR BAD_SYNTAX col=5 ")


async def test_a_pipeline_is_one_submission_and_answered_in_order(server: Server) -> None:
    text = "@a CONFIG SET topic/x a=1\n\nPING\n@b TOPIC SHOW y\nNOPE\n@c CONFIG GET topic/x\n"
    assert (await server.say(text)).splitlines() == [
        "@a OK offset=1",
        "OK",
        '@b ERR UNKNOWN_TOPIC kafka=3 topic=y msg="no topic y" retry=false applied=no',
        'ERR UNKNOWN_COMMAND command=NOPE msg="there is no command NOPE" hint=HELP retry=false applied=no',
        '@c - config entity=topic/x key=a value="1"',
        "@c OK count=1 offset=1",
    ]
    assert len(server.service.seen) == 1


async def test_byte_by_byte(server: Server) -> None:
    text = "HELLO 1 client=me\r\n@a CONFIG SET topic/x a=1\n\nPING\n@b TOPIC SHOW y\n# no\nNOPE\nQUIT\n"
    whole = await server.say(text)
    server.service.offset = 0
    typist = await server.connect()
    for character in text:
        await typist.type(character)
        await trio.lowlevel.checkpoint()
    assert await typist.rest() == whole


@pytest.mark.slow
async def test_noise_of_all_kinds_leaves_the_listener_serving(server: Server) -> None:
    random = Random(7)
    for _ in range(60):
        noise = bytes(random.choice(b'ab @="[]{}\\\n\n\r\t\x00\xff\x16,') for _ in range(random.randrange(1, 400)))
        typist = await server.connect()
        await typist.type(random.choice([b"", b"PING\n", b"HELLO format=json\n", b"@w WATCH\n"]) + noise)
        if random.random() < 0.5:
            await typist.stream.send_eof()
            await typist.rest()
        await typist.stream.aclose()
    assert await server.say("PING\n") == "OK\n"


async def test_one_submission_a_connection_under_way(server: Server) -> None:
    server.service.held = True
    typist = await server.connect()
    asked = server.service.asked_for
    await typist.type("TOPIC DELETE a\n")
    await asked.wait()
    other = await server.connect()
    asked = server.service.asked_for
    await other.type("TOPIC DELETE z\n")
    await asked.wait()
    await typist.type("TOPIC DELETE b\nPING\nTOPIC DELETE c\n")
    assert await server.say("PING\n") == "OK\n"
    assert commands_of(server.service.seen) == [[c.DeleteTopic("a")], [c.DeleteTopic("z")]]
    asked = server.service.asked_for
    server.service.release()
    await asked.wait()
    server.service.release()
    assert await typist.lines(4) == ["OK offset=1", "OK offset=3", "OK", "OK offset=4"]
    assert commands_of(server.service.seen)[2:] == [[c.DeleteTopic("b"), c.DeleteTopic("c")]]


async def test_what_may_wait_long_does_not_hold_up_replies_before_it(server: Server) -> None:
    server.service.held = True
    typist = await server.connect()
    asked = server.service.asked_for
    await typist.type("TOPIC DELETE a\nFETCH since=9 wait=60000\nTOPIC DELETE b\n")
    await asked.wait()
    asked = server.service.asked_for
    server.service.release()
    assert await typist.line() == "OK offset=1"
    await asked.wait()
    assert commands_of(server.service.seen) == [[c.DeleteTopic("a")], [q.FetchChanges(9, wait_ms=60000)]]


async def test_a_client_that_ends_its_input_still_gets_its_replies(server: Server) -> None:
    server.service.held = True
    typist = await server.connect()
    asked = server.service.asked_for
    await typist.type("TOPIC DELETE a\nPING\n")
    await typist.stream.send_eof()
    await asked.wait()
    server.service.release()
    assert await typist.rest() == "OK offset=1\nOK\n"


async def test_an_answer_to_a_client_that_is_gone_is_dropped(server: Server) -> None:
    server.service.held = True
    typist = await server.connect()
    asked = server.service.asked_for
    await typist.type("TOPIC DELETE a\n" * 3)
    await asked.wait()
    await typist.stream.aclose()
    await server.say("PING\n")
    server.service.release()
    assert await server.say("PING\n") == "OK\n"


async def test_hello(server: Server) -> None:
    text = await server.say(
        "HELLO 1 client=me format=json\nTOPIC DELETE a\n@t PING\nNOPE\nHELP PING\nHELLO format=kv\n"
    )
    *lines, last = text.splitlines()
    first, *others = [json.loads(line) for line in lines]
    assert first == {
        "_": "ok", "version": 1, "node": 1, "cluster": "test", "server": "yakt/0", "leader": 1, "epoch": 3,
        "format": "json", "max_line": 65536,
    }  # fmt: skip
    assert others[0] == {"_": "ok", "offset": 1}
    assert others[1] == {"_": "ok", "tag": "t"}
    assert (others[2]["_"], others[2]["code"], others[2]["retry"]) == ("err", "UNKNOWN_COMMAND", False)
    assert others[3] == {"_": "text", "text": "PING"}
    assert others[-1] == {"_": "ok"}
    assert last == "OK version=1 node=1 cluster=test server=yakt/0 leader=1 epoch=3 format=kv max_line=65536"
    assert server.service.seen[1][0].origin.client == "me"


async def test_replies_before_a_hello_keep_their_form(server: Server) -> None:
    first, second, third = (await server.say("TOPIC DELETE a\nHELLO format=json\nTOPIC DELETE b\n")).splitlines()
    assert first == "OK offset=1"
    assert json.loads(second)["format"] == "json"
    assert json.loads(third) == {"_": "ok", "offset": 2}


async def test_zookeepers_health_check(server: Server) -> None:
    assert await server.say("ruok") == "imok"
    assert await server.say("ruok\n") == "imok"
    assert await server.say("isro") == "rw"
    server.service.reply = lambda asked: Answer({"ready": False, "reasons": ["no leader\nimok"]})
    assert await server.say("ruok\n") == "not ready: no leader\\nimok\n"
    assert await server.say("isro") == "ro"


async def test_telegraf_can_read_mntr(server: Server) -> None:
    """It stops at a line whose key does not begin with zk_. Other monitors take every value for a number."""
    values = {}
    for line in (await server.say("mntr")).splitlines():
        match = re.match(r"^zk_(\w[\w.\-]*)\s+([\w.\-]+)", line)
        assert match is not None, line
        values[match[1]] = match[2]
    assert values.pop("server_state") == "leader"
    assert values.pop("version") == "3.9.2-yakt-0"
    assert all(float(value) >= 0 for value in values.values())
    assert int(values["packets_received"]) >= 1


async def test_datadog_can_read_stat(server: Server) -> None:
    await server.say("TOPIC DELETE a\n")
    version, clients, blank, latency, *pairs = (await server.say("stat")).splitlines()
    found = re.search("Zookeeper version: ([^,]+)", version)
    assert found is not None
    assert [int(part) for part in found[1].split("-")[0].split(".")] > [3, 4, 4]
    assert (clients, blank) == ("Clients:", "")
    least, mean, most = (float(part) for part in latency.split(":")[1].split("/"))
    assert 0 < least <= mean <= most
    values = dict(pair.split(": ") for pair in pairs)
    assert list(values) == ["Received", "Sent", "Connections", "Outstanding", "Zxid", "Mode", "Node count"]
    assert (int(values["Zxid"], 16), values["Mode"]) == ((3 << 32) + 7, "leader")


async def test_zookeepers_monitors_are_told_of_a_node_that_does_not_serve(server: Server) -> None:
    server.service.reply = lambda asked: Answer({"role": "unattached"})
    for word in ("srvr", "stat", "mntr"):
        assert await server.say(word) == "This ZooKeeper instance is not currently serving requests\n"


@pytest.mark.parametrize("first", [b"GET / HTTP/1.1\r\n\r\nTOPIC DELETE x\n", b"\x16\x03\x01\x00\x05"])
async def test_another_protocol_gets_one_hint_and_is_closed(server: Server, first: bytes) -> None:
    typist = await server.connect()
    await typist.type(first)
    text = await typist.rest()
    assert text.startswith("ERR BAD_SYNTAX ")
    assert text.count("\n") == 1
    assert server.service.seen == []


async def test_a_broker_that_was_given_the_line_port_does_not_run_out_of_memory(server: Server) -> None:
    """It took `ERR ` for the length of an answer. The log says what is wrong, once for many attempts."""
    with capture_logs() as logs:
        for _ in range(3):
            broker = await server.connect()
            await broker.type(b"\x00\x00\x00\x05\x00\x12")
            assert await broker.rest() == ""
    assert len(logs) == 1
    assert "in the table [kafka]" in logs[0]["event"]
    assert server.service.seen == []


async def test_an_endless_line_is_closed(server: Server) -> None:
    typist = await server.connect()
    with pytest.raises(trio.BrokenResourceError):
        await typist.type_until_refused(b"x" * 65536)
    assert await server.say("PING\n") == "OK\n"


async def test_an_overlong_line_does_not_put_the_session_out_of_step(server: Server) -> None:
    first, second = (await server.say(b"x" * 100_000 + b"\n@t PING\n")).splitlines()
    assert first.startswith("ERR LINE_TOO_LONG ")
    assert second == "@t OK"


@pytest.mark.slow_variants
async def test_five_thousand_requests_at_once(server: Server) -> None:
    typist = await server.connect()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(typist.type, b"".join(b"@%d CONFIG SET topic/x a=%d\n" % (n, n) for n in range(5000)))
        assert await typist.lines(5000) == [f"@{n} OK offset={n + 1}" for n in range(5000)]
    assert max(len(turn) for turn in server.service.seen) <= 1024


@pytest.mark.slow_variants
async def test_a_client_of_nonsense_does_not_hold_up_others(server: Server) -> None:
    """A PING waited for seconds, until each line of another client had got its refusal."""
    noisy, honest = await server.connect(), await server.connect()
    await noisy.type("NONSENSE\n" * 5000)
    await honest.type("PING\n")
    assert await honest.lines(1) == ["OK"]
    with socket.socket(fileno=os.dup(noisy.stream.socket.fileno())) as peeking:
        assert peeking.recv(1024 * 1024, socket.MSG_PEEK | socket.MSG_DONTWAIT).count(b"\n") < 1000
    assert len(await noisy.lines(5000)) == 5000


@pytest.mark.slow
async def test_a_slow_reader_is_not_formatted_ahead_of_nor_read_from() -> None:
    answered = 0

    def reply(asked: Request) -> Result:
        nonlocal answered
        answered += 1
        return Answer({"count": 2500}, [Row("topic", {"name": "x" * 100, "n": n}) for n in range(2500)])

    service = FakeService(reply=reply)
    async with serving(service, ClientLimits(send_buffer=8192)) as server:
        typist = await server.connect(receive_buffer=8192)
        await typist.type("TOPIC LIST limit=2500\n" * 30)
        first = await typist.line()
        for _ in range(20):
            assert await server.say("PING\n") == "OK\n"
        assert answered == 4  # of 30: the rows that may be asked for together
        lines = [first, *await typist.lines(30 * 2501 - 1)]
        assert answered == 30
    assert lines[2500::2501] == ["OK count=2500"] * 30
    assert all(line.startswith("- topic name=xxxx") for line in lines[:2500])


@pytest.mark.parametrize("option", ["", " min=6"], ids=["first page", "later page"])
async def test_a_large_request_that_had_to_wait_starts_without_further_input(option, monkeypatch) -> None:
    monkeypatch.setattr(FakeService, "applied_end_offset", 7)
    service = FakeService(held=True, reply=lambda _: Answer({"count": 0}))
    async with serving(service, PATIENT) as server:
        typists = [await server.connect() for _ in range(2)]
        asked = service.asked_for
        for typist in typists:
            await typist.type(f"TOPIC LIST limit=6000{option}\n")
        await asked.wait()
        assert await server.say("PING\n") == "OK\n"
        assert len(service.seen) == 1
        asked = service.asked_for
        service.release()
        await asked.wait()
        service.release()
        assert [await typist.line() for typist in typists] == ["OK count=0"] * 2


@pytest.mark.parametrize("line", ["FETCH since=9 wait=60000", "TOPIC LIST min=99", "FETCH broker=1"])
async def test_requests_that_wait_do_not_hold_up_a_list(line: str) -> None:
    service = FakeService(held=True)
    async with serving(service, PATIENT) as server:
        for asking in [line] * 12 + ["TOPIC LIST"]:
            asked = service.asked_for
            await (await server.connect()).type(f"{asking}\n")
            await asked.wait()
        assert commands_of(service.seen)[-1] == [q.ListTopics()]


async def test_a_list_that_waits_for_other_lists_is_answered_within_its_timeout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("yakt.line.port.listener.BLOCKING_S", 0.01)
    service = FakeService(held=True)
    async with serving(service, PATIENT) as server:
        first, late, patient = [await server.connect() for _ in range(3)]
        asked = service.asked_for
        await first.type("TOPIC LIST limit=10000\n")
        await asked.wait()
        await patient.type("TOPIC LIST timeout=60000\n")
        assert await server.say("PING\n") == "OK\n"
        [reply] = await late.ask("TOPIC LIST timeout=300")
        assert (reply.split()[:2], reply.split()[-1]) == (["ERR", "TIMEOUT"], "applied=no")
        asked = service.asked_for
        service.release()
        await asked.wait()
        _, [started] = service.seen
        assert 0 < started.options.timeout_ms <= 60_000 - 290, "the time in the queue counts"


async def test_a_request_that_waits_for_a_leader_holds_up_local_lists_only_for_a_moment() -> None:
    service = FakeService(held=True)
    async with serving(service, ClientLimits(rows_time=0.01)) as server:
        for line in ("TOPIC CREATE t check=true", "TOPIC LIST limit=10000", "TOPIC LIST read=local timeout=60000"):
            asked = service.asked_for
            await (await server.connect()).type(f"{line}\n")
            await asked.wait()
        assert service.seen[-1][0].options.read == "local"


async def test_a_line_that_the_node_does_not_read_is_not_late(mock_clock: trio.testing.MockClock) -> None:
    service = FakeService(held=True)
    async with serving(service, ClientLimits(line_time=0.01)) as server:
        typist, late = await server.connect(), await server.connect()
        asked = service.asked_for
        await typist.type("TOPIC DELETE a\n" * 1024 + "PI")
        await asked.wait()
        await trio.testing.wait_all_tasks_blocked()
        await typist.type("NG\n")
        await late.type("PI")
        await trio.testing.wait_all_tasks_blocked()
        mock_clock.jump(1)
        assert "did not arrive in time" in await late.line()
        service.release()
        assert (await typist.lines(1025))[-1] == "OK"


HOARDED = {
    "refused": b"TOPIC SHOW " + b"a" * 60_000,
    "wide letters": b"CONFIG SET broker/ a=" + "\U0001f600".encode() + b"a" * 30_000,
    "lists": b"TOPIC CREATE t assignment=[" + b"[999]," * 10_000 + b"[1]]",
    "words": b"CONFIG SET broker/ " + b" ".join(b"k%d=vv" % number for number in range(4000)),
}


@pytest.mark.slow
@pytest.mark.parametrize("line", HOARDED.values(), ids=HOARDED)
@pytest.mark.parametrize(("clients", "mib_max"), [(1, 20), (20, 100)])
async def test_clients_that_wait_and_send_long_lines_do_not_fill_the_memory(
    line: bytes, clients: int, mib_max: int
) -> None:
    """One took 68 MiB: a refusal counted as nothing, and kept its line through its traceback."""

    async def hoard(typist: Typist) -> None:
        with contextlib.suppress(trio.BrokenResourceError):
            await typist.type("FETCH since=9 wait=20000\n")
            for _ in range(1024):
                await typist.type(line + b"\n")

    tracemalloc.start()
    try:
        async with serving(FakeService(held=True)) as server, trio.open_nursery() as nursery:
            for _ in range(clients):
                nursery.start_soon(hoard, await server.connect())
            await trio.testing.wait_all_tasks_blocked(0.1)
            assert await server.say("PING\n") == "OK\n"
            _, peak = tracemalloc.get_traced_memory()
            nursery.cancel_scope.cancel()
    finally:
        tracemalloc.stop()
    assert len(server.service.waiting) == clients
    assert peak < mib_max * 2**20


@pytest.mark.slow
async def test_many_clients_that_send_a_long_script_are_slowed_down_and_not_disconnected() -> None:
    service = FakeService(held=True)
    async with serving(service, ClientLimits(held_size=3_000_000)) as server:
        typists = [await server.connect() for _ in range(20)]
        for typist in typists:
            asked = service.asked_for
            await typist.type("TOPIC DELETE a\n" * 1000)
            await asked.wait()
        service.held = False
        service.release()
        for typist in typists:
            assert all(line.startswith("OK ") for line in await typist.lines(1000))


async def test_a_watch_that_fails_ends_its_connection_and_not_the_node(server: Server) -> None:
    typist = await server.connect()
    await typist.ask("WATCH")
    with capture_logs() as logs:
        server.service.events.append(cast(Any, None))
        server.service.tell("topic", "a")
        assert await typist.rest() == ""
    assert [log["log_level"] for log in logs] == ["error"]
    assert await server.say("PING\n") == "OK\n"


async def test_a_reader_that_stalls_is_closed() -> None:
    service = FakeService()
    async with serving(service, ClientLimits(stall=0.05, send_buffer=8192)) as server:
        typist = await server.connect(receive_buffer=8192)
        await typist.type("TOPIC LIST limit=10000\n" * 10)
        with pytest.raises(trio.BrokenResourceError):
            await typist.type_until_refused(b"PING\n")
        assert await server.say("PING\n") == "OK\n"


async def test_too_many_connections_are_turned_away() -> None:
    async with serving(FakeService(), ClientLimits(connections=5, connections_an_address=3)) as server:
        typists = [await server.connect() for _ in range(3)]
        for typist in typists:
            assert await typist.ask("PING") == ["OK"]
        assert (await (await server.connect()).rest()).startswith("ERR OVERLOADED ")
        await typists[0].type("QUIT\n")
        assert await typists[0].rest() == "OK\n"
        await typists[0].stream.aclose()
        while server.traffic.connections > 2:  # whoever is turned away, having spoken, may hear a reset and no reason
            await trio.testing.wait_all_tasks_blocked(0.001)
        assert await server.say("PING\n") == "OK\n"


@pytest.mark.parametrize(
    "server", ["plain", "selectors"], indirect=True
)  # with TLS, a client waits until it is accepted
async def test_out_of_file_descriptors_nobody_is_lost(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """They wait, and the listener does not spin: it tries again when its pause is over."""
    monkeypatch.setattr("yakt.line.port.accept.PAUSE_S", 0.05)
    first = await server.connect()
    assert await first.ask("PING") == ["OK"]
    tried: list[float] = []

    def accept(sock: socket.socket) -> object:
        tried.append(trio.current_time())
        raise OSError(errno.EMFILE, "Too many open files")

    with monkeypatch.context() as broken:
        broken.setattr(socket.socket, "accept", accept)
        waiting = await server.connect()
        while len(tried) < 2:
            await first.ask("PING")
        assert tried[1] - tried[0] > 0.049
    assert await waiting.ask("PING") == ["OK"]


@pytest.mark.parametrize("number", [errno.EPERM, errno.EPROTO, errno.ENETDOWN, errno.EHOSTUNREACH, errno.ECONNABORTED])
async def test_the_listener_survives_network_errors_in_accept(
    server: Server, monkeypatch: pytest.MonkeyPatch, number: int
) -> None:
    accept = socket.socket.accept
    failures = [OSError(number, "")] * 3

    def accept_later(sock: socket.socket) -> object:
        if failures:
            raise failures.pop()
        return accept(sock)

    monkeypatch.setattr(socket.socket, "accept", accept_later)
    assert await server.say("PING\n") == "OK\n"
    assert not failures


async def test_the_input_of_all_clients_together_is_bounded() -> None:
    """Some thirty clients that sent long lines and waited for their replies filled the memory of a node."""
    service = FakeService(held=True)
    with trio.fail_after(30):
        async with serving(service, ClientLimits(held_size=1_000_000)) as server:
            modest = await server.connect()
            await modest.type("TOPIC DELETE a\n")
            greedy = [await server.connect() for _ in range(60)]
            for typist in greedy:
                with contextlib.suppress(trio.BrokenResourceError):
                    await typist.type((b"TOPIC DELETE x reason=" + b"y" * 900 + b"\n") * 50)
            while server.traffic.connections >= 1 + len(greedy):
                await trio.testing.wait_all_tasks_blocked(0.001)
            service.held = False
            assert await modest.ask("PING") == ["OK offset=1"]
            assert await server.say("PING\n") == "OK\n"


async def test_watch_events_come_between_replies(server: Server) -> None:
    service = server.service
    typist = await server.connect()
    assert await typist.ask("@w WATCH say=true") == ["@w OK watching=true since=1"]
    assert await typist.ask("@v WATCH since=0 kind=broker format=kv") != []
    assert await typist.ask("@v WATCH since=0 kind=broker") == ["@v OK watching=true since=0"]
    service.tell("topic", "a b")
    assert await typist.line() == '@w * topic offset=1 name="a b" say="topic a b changed"'
    service.tell("broker", "1")
    assert sorted(await typist.lines(2)) == [
        '@v * broker offset=2 name="1"',
        '@w * broker offset=2 name="1" say="broker 1 changed"',
    ]
    assert await typist.ask("@u UNWATCH w") == ["@u OK count=1"]
    service.tell("broker", "2")
    assert await typist.line() == '@v * broker offset=3 name="2"'
    assert (await typist.ask("UNWATCH nope"))[0].startswith("ERR BAD_ARGUMENT key=tag ")
    assert await typist.ask("UNWATCH") == ["OK count=1"]
    await typist.ask("PING")
    assert service.watching == 0


async def test_whoever_resumes_at_a_node_that_is_behind_is_served(server: Server) -> None:
    service = server.service
    typist = await server.connect()
    service.catches_up_to = 6
    assert await typist.ask("@w WATCH since=7") == ["@w OK watching=true since=7"]
    service.tell("topic", "a")
    assert await typist.line() == "@w * topic offset=7 name=a"
    assert (await typist.ask("WATCH since=99"))[0].startswith("ERR BAD_ARGUMENT key=since ")
    service.catches_up_to = None
    assert (await typist.ask("WATCH since=99"))[0].startswith("ERR NO_LEADER ")
    assert service.watching == 1


async def test_many_events_at_once(server: Server) -> None:
    typist = await server.connect()
    assert await typist.ask("@w WATCH since=0") == ["@w OK watching=true since=0"]
    for number in range(3000):
        server.service.tell("topic", f"t-{number}")
    assert await typist.lines(3000) == [f"@w * topic offset={n + 1} name=t-{n}" for n in range(3000)]


async def test_nothing_is_heard_of_a_watch_after_its_end(server: Server) -> None:
    typist = await server.connect()
    await typist.ask("@w WATCH since=0")
    for number in range(500):
        server.service.tell("topic", f"t-{number}")
    await typist.type("UNWATCH w\nPING\n")
    for number in range(500):
        server.service.tell("topic", f"u-{number}")
    lines = []
    while "OK" not in lines:
        lines.append(await typist.line())
    assert lines[-2:] == ["OK count=1", "OK"]
    assert all(line.startswith("@w * topic ") for line in lines[:-2])


async def test_watch_in_json(server: Server) -> None:
    typist = await server.connect()
    await typist.type("HELLO format=json\n@w WATCH\n")
    await typist.line()
    assert json.loads(await typist.line()) == {"_": "ok", "tag": "w", "watching": True, "since": 1}
    server.service.tell("topic", "a")
    event = {"_": "topic", "tag": "w", "event": True, "offset": 1, "name": "a"}
    assert json.loads(await typist.line()) == event


async def test_watch_from_a_past_that_is_gone(server: Server) -> None:
    server.service.oldest = 5
    typist = await server.connect()
    [reply] = await typist.ask("@w WATCH since=3")
    assert reply.startswith("@w ERR OFFSET_COMPACTED oldest=5 ")
    server.service.oldest = 0
    assert (await typist.ask("@w WATCH"))[0].startswith("@w OK "), "its tag is free again"


async def test_a_watcher_that_is_lost_is_told(server: Server) -> None:
    typist = await server.connect()
    await typist.ask("@w WATCH")
    server.service.lose(9)
    assert (await typist.line()).startswith("@w * lost since=9")
    assert await typist.ask("@w WATCH since=9") != []


async def test_the_ninth_watch_is_refused(server: Server) -> None:
    typist = await server.connect()
    for number in range(8):
        assert (await typist.ask(f"@w{number} WATCH"))[0].startswith(f"@w{number} OK ")
    assert (await typist.ask("WATCH"))[0].startswith("ERR OVERLOADED ")
    assert (await typist.ask("@w1 WATCH"))[0].startswith("@w1 ERR OVERLOADED ")
    await typist.ask("UNWATCH w2")
    assert (await typist.ask("@w1 WATCH"))[0].startswith("@w1 ERR CONFLICT ")


async def test_watches_end_with_their_connection(server: Server) -> None:
    typist = await server.connect()
    await typist.ask("WATCH")
    assert server.service.watching == 1
    await typist.stream.aclose()
    while server.service.watching:
        await server.say("PING\n")
    assert await server.say("WATCH\nPING\n") == "OK watching=true since=1\nOK\n"


async def test_events_wait_for_a_long_reply() -> None:
    service = FakeService()
    async with serving(service, ClientLimits(send_buffer=8192)) as server:
        typist = await server.connect(receive_buffer=8192)
        await typist.ask("@w WATCH")
        await typist.type("TOPIC LIST limit=10000\n")
        assert await typist.line() == "- topic name=t-0 id=xxxxxxxxxxxxxxxxxxxxxx"
        service.tell("topic", "x")
        lines = await typist.lines(10_001)
        assert lines[-2] == "OK count=10000 offset=0"
        assert lines[-1].startswith("@w * topic")


@pytest.mark.slow
async def test_events_do_not_pile_up_for_a_client_that_does_not_read() -> None:
    service = FakeService()
    async with serving(service, ClientLimits(send_buffer=8192)) as server:
        typist = await server.connect(receive_buffer=8192)
        await typist.ask("@w WATCH")
        for number in range(5000):
            service.tell("topic", f"{number:01000}")
        [watcher] = service.watchers
        taken = -1
        while watcher.place > taken:  # until no more is taken from the service
            taken = watcher.place
            await trio.testing.wait_all_tasks_blocked(0.01)
        assert 0 < taken * 1000 < EVENTS_SIZE_MAX + 200_000  # and what fits into the buffers of both sockets
        assert len(await typist.lines(5000)) == 5000


async def test_a_refused_status_is_a_refused_hello(server: Server) -> None:
    server.service.reply = lambda asked: RefusedError("OVERLOADED", "no")
    assert (await server.say("HELLO\n")).startswith("ERR OVERLOADED ")


async def test_lines_after_auth_wait_for_the_password_and_are_those_of_the_user() -> None:
    service = FakeService()
    async with serving(service) as server:
        typist = await server.connect()
        await typist.type("TOPIC DELETE a\nAUTH alice password=right\nTOPIC DELETE b\nAUTH eve password=x\n")
        await typist.type("TOPIC DELETE c\n")
        await typist.stream.send_eof()
        assert await typist.line() == "OK offset=1"
        await trio.testing.wait_all_tasks_blocked(0.01)
        assert len(service.seen) == 1, "nothing is carried out before it is known for whom"
        service.may_check.set()
        assert (await typist.rest()).splitlines() == [
            "OK principal=User:alice",
            "OK offset=2",
            "ERR UNAUTHENTICATED msg=wrong retry=false applied=no",
            "OK offset=3",
        ]
    assert [turn[0].origin.principal for turn in service.seen] == ["", "User:alice", "User:alice"]


async def test_a_client_that_ends_after_auth_gets_its_reply() -> None:
    service = FakeService()
    service.may_check.set()
    async with serving(service) as server:
        assert await server.say("AUTH alice password=right\n") == "OK principal=User:alice\n"
