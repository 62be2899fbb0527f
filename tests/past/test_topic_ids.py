"""Questions about the past find a topic by its id, also after it was deleted and its name was used again."""

import pytest
from msgspec.structs import replace

from tests.node.client import make_client
from tests.node.cluster import Cluster, parse
from yakt.image.access import AccessRules
from yakt.metadata.request import Origin

AT = ["TOPIC SHOW {} at={}", "PARTITION LIST topic={} at={}", "CONFIG GET topic/{} at={}", "EXPLAIN {}:0 at={}"]
HISTORIES = ["HISTORY topic/{}", "HISTORY topic/{} newest=true", "HISTORY {}:1", "BLAME topic/{}", "BLAME {}:0"]


@pytest.fixture
async def client(nursery, autojump_clock):
    [node] = Cluster(size=1, trio_clock=True).up()
    client = make_client(node, nursery)
    await client.ask("BROKER REGISTER 11 host=h port=9092 session=600000 alive=true")
    return client


async def create(client, partitions):
    """The id of the new topic t, and an offset at which it exists."""
    pairs = (await client.ask(f"TOPIC CREATE t partitions={partitions} config.retention.ms={partitions}")).pairs
    return pairs["id"], pairs["offset"] + 1


@pytest.mark.parametrize("with_snapshot", [False, True])
async def test_the_id_of_a_deleted_topic_is_found_wherever_its_name_was(client, with_snapshot):
    topic_id, at = await create(client, 2)
    if with_snapshot:
        assert (await client.ask("SNAPSHOT CREATE wait=true")).pairs["records"]
        at = (await client.ask("CONFIG SET topic/t segment.ms=99999")).pairs["offset"] + 1
    await client.ask("TOPIC DELETE t")
    by_name = [(await client.ask(line.format("t", at))).rows for line in AT + HISTORIES]
    assert all(by_name)
    await create(client, 3)
    assert [(await client.ask(line.format(topic_id, at))).rows for line in AT + HISTORIES] == by_name


async def test_an_id_does_not_find_another_topic_of_the_same_name(client):
    first, first_at = await create(client, 2)
    deleted = (await client.ask("TOPIC DELETE t")).pairs["offset"]
    second, second_at = await create(client, 3)
    for topic_id, at in ((first, second_at), (first, deleted + 1), (second, first_at)):
        assert (await client.ask(f"TOPIC SHOW {topic_id} at={at}")).code == "UNKNOWN_TOPIC"
    assert len((await client.ask(f"TOPIC SHOW {first} at={deleted}")).rows) == 2
    assert min(row.pairs["offset"] for row in (await client.ask(f"HISTORY topic/{second}")).rows) > deleted


async def test_a_name_that_looks_like_an_id_is_still_a_name(client):
    name = "A" * 21 + "w"
    await client.say(f"TOPIC CREATE {name}", f"TOPIC DELETE {name}")
    assert (await client.ask(f"BLAME topic/{name}")).rows[0].pairs["deleted"] is True


async def test_a_permission_for_the_id_does_not_show_the_topic(client):
    topic_id, at = await create(client, 2)
    await client.say("TOPIC DELETE t", f"ACL ADD topic/{topic_id} principal=User:bob operation=ALL")
    client.service.submissions.access = AccessRules(frozenset())
    for line in AT + HISTORIES:
        asked = replace(parse(line.format(topic_id, at)), origin=Origin(principal="User:bob"))
        refusal = await client.service.submit(asked)
        assert (refusal.code, refusal.details) == ("UNKNOWN_TOPIC", {"topic": topic_id})
