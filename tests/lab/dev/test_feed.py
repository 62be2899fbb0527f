"""The feed of `yakt dev` reports each change once, and survives whatever ends its watch."""

from types import SimpleNamespace

import pytest

from tests.client.answering_server import CLOSE, answering
from yakt.lab.dev.feed import Feed
from yakt.net.address import Address

EVENTS = (
    "* topic offset=5 deleted=true more=true say=deleted\n* partition offset=5 deleted=true say=implied\n"
    "* topic offset=6 say=created\n"
)


@pytest.fixture(autouse=True)
def _give_up_soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("yakt.client.trio_client.choose_timeout", lambda *_: 0)


async def test_the_feed_outlives_a_node_without_a_quorum_and_starts_again_in_a_new_log() -> None:
    def answer(line: str) -> str:
        if line == "HELLO":
            return f"{server.hello}\n"
        if line.startswith("WATCH since=0"):
            return f"OK watching=true since=0\n{EVENTS}{CLOSE}"
        return "ERR NO_LEADER msg=none retry=true applied=no\n"

    told: list[str] = []
    feed = Feed(SimpleNamespace(nodes={}), told.append)
    with answering(answer) as server:
        node = SimpleNamespace(line_address=Address.parse(server.address))
        await feed._watch(node)
        await feed._watch(node)
        assert told == ["offset 5: deleted", "offset 6: created"]

        server.hello = "OK cluster=a lineage=two"
        await feed._watch(node)
        assert len(told) == 4
