"""WHATIF at a node: at every role, about the past, in slices, and only once for all its pages."""

from collections.abc import Iterator
from typing import Any

import pytest
import trio
import trio.testing

from tests.node.client import Client, make_client
from tests.node.cluster import CLUSTER_ID, Cluster
from tests.past.pauses import pause_after_each_piece
from yakt.ids import Uuid
from yakt.metadata.commands import RegisterKafkaBroker
from yakt.metadata.records import BrokerEndpoint
from yakt.metadata.request import Request
from yakt.queries.what_if import Forecast


async def fill(client: Client) -> None:
    replies = await client.say(
        "BROKER REGISTER 11 host=b port=1 rack=a session=600000 alive=true",
        "BROKER REGISTER 12 host=b port=2 rack=b session=600000 alive=true",
        "TOPIC CREATE alone assignment=[[11]]",
        f"TOPIC CREATE both assignment={[[11, 12]] * 200}".replace(", ", ","),
    )
    assert all(reply.startswith("OK") for reply in replies), replies


@pytest.fixture
async def client(nursery: trio.Nursery, autojump_clock: trio.testing.MockClock) -> Client:
    [node] = Cluster(size=1, trio_clock=True, settings={"min_insync_replicas": 1}).up()
    client = make_client(node, nursery)
    await fill(client)
    return client


@pytest.fixture
def runs(monkeypatch: pytest.MonkeyPatch) -> list[Forecast]:
    """The forecasts that were begun. Each lets other tasks run whenever it can."""
    begun, work_out = list[Forecast](), Forecast.work_out

    def noted(forecast: Forecast, *arguments: Any) -> Iterator[None]:
        begun.append(forecast)
        return work_out(forecast, *arguments)

    monkeypatch.setattr(Forecast, "work_out", noted)
    pause_after_each_piece(monkeypatch)
    return begun


async def test_the_present_and_the_past(client: Client) -> None:
    offset = client.service.applied_end_offset
    before = (
        "- partition topic=alone partition=0 effect=offline leader=-1 isr=[11] min_isr=1\n"
        "OK safe=false brokers=[11] offline=1 unclean=0 below_min_isr=0 moved=200 quorum=kept assumed_min_isr=1 "
        f"count=1 offset={offset}\n"
    )
    assert await client.text("WHATIF DOWN rack=a") == before
    await client.text("TOPIC DELETE alone")
    assert (await client.text("WHATIF DOWN rack=a")).startswith("OK safe=true")
    assert await client.text(f"WHATIF DOWN brokers=[11] at={offset}") == before
    assert "below_min_isr=200" in await client.text("WHATIF EACH rack min-isr=2 at=2999-01-01T00:00:00Z")


@pytest.mark.parametrize("setting", [1, 2])
async def test_a_node_does_not_take_its_default_for_the_minimum_of_kafkas_brokers(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock, setting: int
) -> None:
    [node] = Cluster(size=1, trio_clock=True, settings={"min_insync_replicas": setting}).up()
    client = make_client(node, nursery)
    await fill(client)
    listener, disk = BrokerEndpoint("PLAINTEXT", "b", 3, 0), Uuid(bytes(range(16)))
    features = node.driver.loader.image.brokers.get(11).features
    await client.service.submit(
        Request(RegisterKafkaBroker(13, CLUSTER_ID, disk, (listener,), features, None, (disk,)))
    )
    replies = await client.say(
        "BROKER HEARTBEAT 13",
        "TOPIC CREATE three assignment=[[11,12,13]]",
        "FEATURE SET eligible.leader.replicas.version=0 downgrade=safe",
        "CONFIG DELETE broker/ min.insync.replicas",
    )
    assert all(reply.startswith("OK") for reply in replies), replies
    pairs = (await client.ask("WHATIF DOWN brokers=[13]")).pairs
    assert (pairs["safe"], pairs.get("at_risk")) == ((False, 1) if setting == 1 else (True, None))
    assert (await client.ask("WHATIF DOWN brokers=[13] min-isr=1")).pairs["safe"]


@pytest.mark.parametrize(
    ("line", "refusal"),
    [
        ("DOWN brokers=[11,99]", "UNKNOWN_BROKER"),
        ("DOWN brokers=[11] at=1", "UNKNOWN_BROKER"),
        ("DOWN rack=c", 'BAD_ARGUMENT key=rack racks=["a","b"]'),
        ("DOWN brokers=[11] after=x", "BAD_ARGUMENT key=after"),
        ("EACH broker after=x", "BAD_ARGUMENT key=after"),
        ("EACH broker at=99999", "BAD_ARGUMENT key=at"),
    ],
)
async def test_refusals(client: Client, line: str, refusal: str) -> None:
    assert (await client.text(f"WHATIF {line}")).startswith(f"ERR {refusal}")


async def test_further_pages_are_not_worked_out_again(client: Client, runs: list[Forecast]) -> None:
    assert "next=both:8" in await client.text("WHATIF DOWN rack=a min-isr=2 limit=10")
    assert "count=191" in await client.text("WHATIF DOWN rack=a min-isr=2 after=both:8")
    assert len(runs) == 1
    await client.text("CONFIG SET topic/both min.insync.replicas=1")
    assert "count=0" in await client.text("WHATIF DOWN rack=a min-isr=2 after=both:8")


async def test_writes_go_on_meanwhile_and_do_not_change_the_answer(client: Client, runs: list[Forecast]) -> None:
    for number in range(10):
        await client.text(f"TOPIC CREATE more{number} partitions=200 replication=2")
    await client.text("TOPIC CREATE z assignment=[[11]]")
    replies = []

    async def ask() -> None:
        replies.append(await client.text("WHATIF DOWN rack=a"))

    async with trio.open_nursery() as nursery:
        nursery.start_soon(ask)
        while not runs:
            await trio.lowlevel.checkpoint()
        replies.append(await client.text("TOPIC DELETE z"))
    assert replies[0].startswith("OK offset=")
    assert "topic=z partition=0 effect=offline" in replies[1]
    assert client.service.image.partition_table.pins == []


async def test_without_a_leader_it_waits_no_longer_than_other_reads(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    cluster = Cluster(size=3, trio_clock=True)
    client = make_client(cluster.up()[0], nursery)
    began = trio.current_time()
    assert (await client.text("WHATIF EACH broker")).startswith("ERR NO_LEADER")
    assert trio.current_time() - began < 6
    assert "no leader confirms" in await client.text("WHATIF EACH broker read=local")


async def test_a_node_that_is_cut_off_calls_nothing_safe(
    nursery: trio.Nursery, autojump_clock: trio.testing.MockClock
) -> None:
    cluster = Cluster(size=3)
    leader = cluster.elect()
    written = leader.write("BROKER REGISTER 11 host=b port=1 session=600000 alive=true")
    cluster.settle()
    assert written.text.startswith("OK")
    cluster.run(1)
    autojump_clock.jump(cluster.time)
    cluster.clock = trio.current_time  # From here on, no message is delivered.
    client = make_client(cluster.others(leader)[0], nursery)
    reply = await client.text("WHATIF DOWN brokers=[11] read=local")
    assert reply.startswith("OK safe=false")
    assert 'reasons=["no leader confirms this state' in reply


async def test_a_topic_with_one_replica_can_be_left_out(client: Client) -> None:
    for option in ("except=alone,other", 'except=["alone"]', 'except="[alone]"', "except-unavoidable=true"):
        reply = (await client.text(f"WHATIF EACH broker {option}")).splitlines()[-1]
        assert reply.startswith("OK safe=true")
        assert reply.endswith(" left_out=1 left_out_topics=1")
