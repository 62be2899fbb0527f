"""The shell checks a connection on which only watches are running."""

from contextlib import asynccontextmanager

import trio

from tests.client.answering_server import answering
from tests.client.listening_node import HANGS_S
from tests.support.polling import until
from yakt.net.address import Address
from yakt.shell.cluster import ShellConnection


@asynccontextmanager
async def watching(answers, shown, on_watch_lost):
    """A shell with a watch, and its server, which does not answer PING."""
    answers = {"WATCH": "OK watching=true\n", "PING": "", **answers}
    with answering(lambda line: answers.get(line, "OK\n")) as server, trio.fail_after(HANGS_S):
        servers = [Address.parse(server.address)]
        shell = ShellConnection(servers, "kv", lambda text, _line: shown.append(text), on_watch_lost=on_watch_lost)
        async with trio.open_nursery() as nursery:
            await shell.connect(nursery)
            try:
                await shell.ask("WATCH")
                yield shell, server
            finally:
                await shell.close()


async def test_a_watch_at_a_hung_node_is_reported_as_lost(monkeypatch):
    monkeypatch.setattr("yakt.shell.cluster.WATCH_PING_S", 0.01)
    monkeypatch.setattr("yakt.shell.cluster.ANSWER_S", 0.01)
    is_lost = trio.Event()
    async with watching({}, [], lambda _message: is_lost.set()) as (shell, _):
        await is_lost.wait()
        assert not shell.is_connected


async def test_the_reply_to_a_check_is_neither_shown_nor_taken_for_that_of_the_next_line(monkeypatch):
    monkeypatch.setattr("yakt.shell.cluster.WATCH_PING_S", 0.01)
    monkeypatch.setattr("yakt.shell.cluster.ANSWER_S", HANGS_S)
    shown, lost = [], []
    async with watching({"TOPIC LIST": "OK\nOK count=0\n"}, shown, lost.append) as (shell, server):
        await until(lambda: server.heard, lambda heard: "PING" in heard)
        assert "count" in (await shell.ask("TOPIC LIST")).pairs
    assert (shown, lost) == (["OK watching=true", "OK count=0"], [])
