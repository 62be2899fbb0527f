"""People paste the hints of refusals, so each is typed here: it changes nothing, or it helps."""

import pytest
from msgspec.structs import replace

from tests.node.client import make_client
from tests.node.cluster import Cluster, parse
from yakt.errors import RefusedError
from yakt.image.access import AccessRules
from yakt.metadata.answers import Answer
from yakt.metadata.properties import CHANGING
from yakt.metadata.request import Origin


@pytest.fixture
async def client(nursery, autojump_clock):
    [node] = Cluster(size=1, trio_clock=True).up()
    client = make_client(node, nursery)
    for number in (11, 12):
        await client.ask(f"BROKER REGISTER {number} host=h port=9092 session=600000 alive=true")
    await client.ask("TOPIC CREATE t assignment=[[11,12]]")
    return client


async def ask_as(client, user, line):
    return await client.service.submit(replace(parse(line), origin=Origin(principal=f"User:{user}")))


@pytest.mark.parametrize(
    "lines",
    [
        ["BROKER SHOW 13"],
        ["BROKER UNREGISTER 12", "BROKER HEARTBEAT 12"],
        ["CONFIG SET broker/13 log.retention.ms=1"],
        ["BROKER REGISTER 11 host=other port=1"],
        ["BROKER FENCE 11", "BROKER FENCE 12", "TOPIC CREATE u"],
        ["BROKER FENCE 12", "BROKER HEARTBEAT 12", "PARTITION LEADER t:0 to=12"],
    ],
)
async def test_no_hint_registers_unfences_fences_or_elects_a_broker(client, lines):
    refusal = [await client.ask(line) for line in lines][-1]
    assert isinstance(refusal, RefusedError)
    assert type(parse(refusal.hint).command) not in CHANGING
    assert isinstance(await client.ask(refusal.hint), Answer)


async def test_the_hint_for_a_missing_permission_grants_it(client):
    client.service.submissions.access = AccessRules(frozenset({"User:admin"}))
    refusal = await ask_as(client, "bob", "PARTITION ADD t count=2")
    assert "warning" not in (await ask_as(client, "admin", refusal.hint)).pairs
    assert isinstance(await ask_as(client, "bob", "PARTITION ADD t count=2"), Answer)


@pytest.mark.parametrize(
    ("resource", "line"), [("topic/*", "PARTITION ADD t count=2"), ("cluster/", "BROKER FENCE 11")]
)
async def test_the_hint_for_a_denied_permission_finds_the_denial(client, resource, line):
    await client.ask(f"ACL ADD {resource} principal=User:bob operation=ALL permission=DENY")
    client.service.submissions.access = AccessRules(frozenset({"User:admin"}))
    refusal = await ask_as(client, "bob", line)
    [denial] = (await ask_as(client, "admin", refusal.hint)).rows
    assert denial.pairs["permission"] == "DENY"


async def test_the_hint_for_a_missing_snapshot_creates_one(client, nursery):
    nursery.start_soon(client.snapshots.run)
    refusal = await client.ask("SNAPSHOT READ 00000000000000000001-0000000099")
    created = await client.ask(refusal.hint)
    assert isinstance(await client.ask(f"SNAPSHOT READ {created.pairs['id']}"), Answer)
