"""`at=`, `since=` and DIFF with times, and EXPLAIN of a past state."""

from contextlib import aclosing
from datetime import UTC, datetime

import pytest
import trio
import trio.testing

from tests.node.client import Client, make_client
from tests.node.cluster import Cluster
from yakt.errors import RefusedError
from yakt.line.arguments import OffsetOrTime
from yakt.line.requests import format_line
from yakt.metadata.answers import Answer
from yakt.metadata.moments import Time
from yakt.storage.store import LogLimits

MARCH_MS = 1_772_373_900_000


async def answer(client: Client, line: str) -> Answer:
    result = await client.ask(line)
    assert isinstance(result, Answer), result
    return result


async def names(client: Client, line: str) -> list[object]:
    return [row.pairs["name"] for row in (await answer(client, line)).rows if row.kind == "topic"]


async def three_topics(nursery: trio.Nursery, cluster: Cluster) -> tuple[Client, list[Time]]:
    """A node at which the topics a, b and c were created, and the time of each."""
    client, times = make_client(cluster.up()[0], nursery), []
    await answer(client, "BROKER REGISTER 1 host=b1 port=9092 session=600000")
    await answer(client, "BROKER HEARTBEAT 1")
    for name in "abc":
        await trio.sleep(2)
        times.append(Time(client.node.wall_ms()))
        await answer(client, f"TOPIC CREATE {name}")
    return client, times


@pytest.mark.parametrize(
    "text",
    [
        "2026-03-01T14:05:00Z",
        "2026-03-01t14:05z",
        "2026-03-01 14:05",
        "2026-03-01T15:05+01:00",
        "2026-03-01T15:05 01:00",
    ],
)
def test_the_ways_to_write_a_time(text: str) -> None:
    assert OffsetOrTime().read(text) == Time(MARCH_MS)


@pytest.mark.parametrize(
    "text", ["yesterday", "14:05", "2026-02-30", "1969-12-31", "2026-03-01+01:00", "-1", "1.5", ""]
)
def test_what_is_neither_an_offset_nor_a_time_is_refused(text: str) -> None:
    with pytest.raises(ValueError, match="must be"):
        OffsetOrTime().read(text)


def test_the_clients_send_a_datetime_as_a_time() -> None:
    line = format_line("SUMMARY", (), [("at", datetime(2026, 3, 1, 14, 5, tzinfo=UTC))])
    assert OffsetOrTime().read(line.removeprefix("SUMMARY at=")) == Time(MARCH_MS)


async def test_a_time_stands_for_the_first_record_at_or_after_it(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    client, (a, b, c) = await three_topics(nursery, Cluster(size=1, trio_clock=True))
    assert await names(client, f"TOPIC LIST at={b}") == ["a"]
    assert await names(client, f"TOPIC LIST at={Time(b.ms + 1)}") == ["a", "b"]
    assert await names(client, "TOPIC LIST at=1970-01-01") == []
    assert await names(client, "TOPIC LIST at=9999-01-01") == ["a", "b", "c"]
    assert await names(client, f"DIFF {a} {c}") == ["a", "b"]
    assert await names(client, f"FETCH since={b}") == ["b", "c"]
    assert await names(client, f"VIEW since={b} at={c}") == ["b"]
    assert await names(client, f"HISTORY topic/b at={b}") == []
    async with aclosing(client.service.watch(c, "topic", None)) as events:
        assert (await anext(events)).pairs["name"] == "c"
    refusal = await client.ask(f"DIFF {c} {a}")
    assert isinstance(refusal, RefusedError)
    assert refusal.hint == f"DIFF {a} {c}"


async def test_a_time_before_the_kept_log_is_not_taken_for_its_start(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    cluster = Cluster(size=1, trio_clock=True, limits=LogLimits(segment_bytes=4096, retention_bytes=1))
    client, (_, b, c) = await three_topics(nursery, cluster)
    await answer(client, "SNAPSHOT CREATE wait=true")
    await answer(client, "CONFIG SET topic/a retention.ms=1")
    await answer(client, "SNAPSHOT CREATE wait=true")
    client.node.store.clean(client.node.wall_ms())
    refusal = await client.ask(f"TOPIC LIST at={b}")
    assert isinstance(refusal, RefusedError)
    assert (refusal.code, str(b) in refusal.message) == ("OFFSET_COMPACTED", True)
    assert (await answer(client, f"FETCH since={b}")).pairs["reason"] == "compacted"
    assert await names(client, f"TOPIC LIST at={Time(c.ms + 1)}") == ["a", "b", "c"]


async def test_explain_of_a_past_state_offers_only_reads_of_that_state(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    client, _ = await three_topics(nursery, Cluster(size=1, trio_clock=True))
    await answer(client, "BROKER FENCE 1")
    at = (await answer(client, "SUMMARY")).pairs["offset"]
    await answer(client, "BROKER HEARTBEAT 1")
    for subject, said in (("a:0", "a:0 has no leader"), ("broker/1", "Broker 1 (b1:9092) is fenced")):
        lines = [str(row.pairs["text"]) for row in (await answer(client, f"EXPLAIN {subject} at={at}")).rows]
        assert lines[1].startswith(said)
        assert not any("session" in line or "HEARTBEAT" in line for line in lines)
        offered = [line.removeprefix("Type: ") for line in lines if line.startswith("Type: ")]
        assert {(await answer(client, line)).pairs["offset"] for line in offered} == {at}
    assert isinstance(await client.ask(f"EXPLAIN write at={at}"), RefusedError)
