"""TIMELINE counts changes by time, and names offsets at which the state of each time can be read."""

from typing import Any

import pytest
import trio
import trio.testing

from tests.node.client import make_client
from tests.node.cluster import Cluster
from yakt.past import timeline


@pytest.mark.parametrize("marks_max", [timeline.MARKS_MAX, 12])
async def test_each_change_is_in_its_span(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock, monkeypatch: pytest.MonkeyPatch, marks_max: int
) -> None:
    monkeypatch.setattr(timeline, "MARKS_MAX", marks_max)
    monkeypatch.setattr(timeline, "STRIDE_RECORDS", 5)
    client = make_client(Cluster(size=1, trio_clock=True).up()[0], nursery)
    await client.text("CONFIG SET group/g consumer.session.timeout.ms=45000")
    for number in range(20):
        await client.text(f"BROKER REGISTER {10 + number} host=b port=1")
    registered = client.service.applied_end_offset
    await client.text("TIMELINE")  # the next one has to read on
    await trio.sleep(100)
    before_last = client.service.applied_end_offset
    await client.text("CONFIG SET group/g consumer.session.timeout.ms=46000")
    found: Any = await client.ask("TIMELINE parts=3")
    # The first span also has the config, and the first records: metadata.version and min ISR.
    assert [(row.pairs["changes"], row.pairs["brokers"]) for row in found.rows] == [(23, 20), (0, 0), (1, 0)]
    assert [row.pairs["offset"] for row in found.rows] == [registered, registered, found.pairs["offset"]]
    assert found.pairs["before_last"] == before_last
    assert "count=0" in await client.text("TIMELINE at=0")
    assert (await client.text("TIMELINE since=5 at=2")).startswith("ERR BAD_ARGUMENT key=since")
