"""The swarm's watch waits for its cluster, and does not continue an offset in another log."""

from types import SimpleNamespace

import pytest
import trio

from tests.client.answering_server import CLOSE, answering
from tests.support.polling import until
from yakt.lab.swarm.machine import ChangesMissed
from yakt.lab.swarm.run import SwarmRun
from yakt.net.address import Address


async def test_the_swarm_outlasts_an_outage_and_starts_again_in_a_new_log(monkeypatch: pytest.MonkeyPatch) -> None:
    def answer(line: str) -> str:
        if not line.startswith("WATCH"):
            return "OK\n"
        starts.append(line)
        if len(starts) == 1:
            return f"OK watching=true since=3\n* topic offset=5 more=true\n{CLOSE}"
        if len(starts) == 4:
            server.hello = "OK cluster=a lineage=two"
        return "ERR NO_LEADER msg=none retry=true applied=no\n"

    monkeypatch.setattr("yakt.client.requests.TIMEOUT_S", 0)
    starts: list[str] = []
    steps: list[object] = []
    with answering(answer) as server:
        run = SimpleNamespace(
            _servers=[Address.parse(server.address)], _swarm=SimpleNamespace(settings=SimpleNamespace(name="")),
            _since=3, _changes=[], _woken=trio.Event(), _step=steps.append,
        )  # fmt: skip
        async with trio.open_nursery() as nursery:
            nursery.start_soon(SwarmRun._watch, run)
            await until(lambda: len(starts) >= 5)
            nursery.cancel_scope.cancel()
    assert starts[:5] == ["WATCH since=3", *["WATCH since=5"] * 3, "WATCH since=0"]
    assert [type(step) for step in steps] == [ChangesMissed]
