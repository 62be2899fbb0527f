"""The shell checks a connection on which only watches are running."""

import trio

from tests.client.answering_server import answering
from tests.client.listening_node import HANGS_S
from tests.support.polling import until
from yakt.net.address import Address
from yakt.shell.cluster import ShellConnection


def shell_of(server, shown, on_watch_lost):
    address = Address("127.0.0.1", int(server.address.rpartition(":")[2]))
    return ShellConnection([address], "kv", lambda text, _line: shown.append(text), on_watch_lost=on_watch_lost)


async def test_a_watch_at_a_hung_node_is_reported_as_lost(monkeypatch):
    monkeypatch.setattr("yakt.shell.cluster.WATCH_PING_S", 0.01)
    monkeypatch.setattr("yakt.shell.cluster.ANSWER_S", 0.01)
    answers = {"WATCH": "OK watching=true\n", "PING": ""}
    is_lost = trio.Event()
    with answering(lambda line: answers.get(line, "OK\n")) as server, trio.fail_after(HANGS_S):
        shell = shell_of(server, [], lambda _message: is_lost.set())
        async with trio.open_nursery() as nursery:
            await shell.connect(nursery)
            await shell.ask("WATCH")
            await is_lost.wait()
    assert not shell.is_connected


async def test_the_reply_to_a_check_is_neither_shown_nor_taken_for_that_of_the_next_line(monkeypatch):
    monkeypatch.setattr("yakt.shell.cluster.WATCH_PING_S", 0.01)
    monkeypatch.setattr("yakt.shell.cluster.ANSWER_S", HANGS_S)
    answers = {"WATCH": "OK watching=true\n", "PING": "", "TOPIC LIST": "OK\nOK count=0\n"}
    shown, lost = [], []
    with answering(lambda line: answers.get(line, "OK\n")) as server, trio.fail_after(HANGS_S):
        shell = shell_of(server, shown, lost.append)
        async with trio.open_nursery() as nursery:
            await shell.connect(nursery)
            await shell.ask("WATCH")
            await until(lambda: server.heard, lambda heard: "PING" in heard)
            assert "count" in (await shell.ask("TOPIC LIST")).pairs
            await shell.close()
    assert (shown, lost) == (["OK watching=true", "OK count=0"], [])
