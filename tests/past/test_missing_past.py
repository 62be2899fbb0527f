"""Answers about the past say from which time on the node knows the changes."""

import re

import pytest
import trio

from tests.node.client import make_client
from tests.node.cluster import Cluster
from tests.node.trimming import SMALL_LOG, fill_and_trim
from yakt.metadata.moments import Time
from yakt.past.history import History
from yakt.storage.store import LogLimits


@pytest.fixture
async def client(nursery, autojump_clock):
    client = make_client(Cluster(size=1, trio_clock=True, limits=LogLimits(retention_ms=1000)).up()[0], nursery)
    await client.ask("BROKER REGISTER 11 host=b port=9092 session=600000 alive=true")
    for line in ("TOPIC CREATE old", "TOPIC CREATE gone", "SNAPSHOT CREATE wait=true", "TOPIC DELETE gone"):
        await client.ask(line)
    return client


async def trim(client):
    """Returns the words that name the start of the history."""
    await client.ask("SNAPSHOT CREATE wait=true")
    await trio.sleep(0.1)
    time = Time(client.node.wall_ms())
    await client.ask("TOPIC CREATE new")
    await trio.sleep(5)
    await client.ask("TOPIC CREATE newer")
    client.snapshots.trim()
    return f"only the changes since {time} (offset {client.node.store.start_offset}). To keep more"


async def test_each_question_about_a_deleted_past_is_told_where_the_history_starts(client):
    words = await trim(client)
    for line, start in {
        "HISTORY topic/old": "OK count=0",
        "HISTORY topic/old newest=true": "OK count=0",
        "HISTORY topic/new limit=1": "OK count=1",
        "HISTORY user/alice": "OK count=0",
        "HISTORY cluster": "OK",
        "TIMELINE": "OK",
        "TIMELINE since=2020-01-01": "OK",
        "HISTORY topic/gone": "ERR UNKNOWN_TOPIC kafka=3",
        "BLAME gone:0": "ERR UNKNOWN_TOPIC kafka=3",
        "BLAME topic/old": "ERR OFFSET_COMPACTED oldest=",
        "TOPIC LIST at=1": "ERR OFFSET_COMPACTED",
        "TOPIC LIST at=2020-01-01": "ERR OFFSET_COMPACTED",
        "EXPLAIN old:0 at=1": "ERR OFFSET_COMPACTED",
        "DIFF 2020-01-01 2040-01-01": "ERR OFFSET_COMPACTED",
        "LOG from=0": "ERR OFFSET_COMPACTED",
    }.items():
        end = (await client.text(line)).splitlines()[-1]
        assert (end.startswith(start), end.count(words), "FETCH" in end) == (True, 1, False), (line, end)

    named_time = re.search(r"since (\S+)", words)[1]
    assert [row.pairs["name"] for row in (await client.ask(f"TOPIC LIST at={named_time}")).rows] == ["old"]


async def test_an_answer_that_lacks_nothing_has_no_note(client):
    for line in ("HISTORY topic/old", "HISTORY topic/never", "TIMELINE", "BLAME user/alice"):
        assert "only the changes" not in await client.text(line)
    assert "reaches back to the start of the cluster" in await client.text("BLAME user/alice")
    await trim(client)
    for line in ("HISTORY cluster limit=1", "BLAME topic/new", f"TIMELINE since={client.node.store.end_offset - 1}"):
        assert "note" not in (await client.ask(line)).pairs


def test_a_node_that_has_downloaded_a_snapshot_says_that_others_may_know_more():
    def refers_to_others(node):
        return "other nodes may know more" in History(node.store, node.driver.loader).describe_start()

    cluster = Cluster(limits=SMALL_LOG)
    leader = cluster.elect()
    away = cluster.others(leader)[0]
    cluster.kill(away)
    fill_and_trim(cluster, leader)
    assert not refers_to_others(leader)
    for _ in range(2):
        away.boot()
        cluster.run(3)
        assert refers_to_others(away)
        cluster.kill(away)
