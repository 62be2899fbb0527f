"""The nodes report running brokers that advertise the same address, and no broker that may share one."""

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.live_quorum import registration, running, write
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.kafka import apis
from yakt.kafka.messages import brokers
from yakt.node.quorum.leader_log import LeaderLog

pytestmark = pytest.mark.usefixtures("autojump_clock")

SHARED = "broker_address_shared"


async def ask(nodes, line, at=1):
    return await nodes.servers[at].service.submit(parse(line))


async def send(nodes, api, version, request):
    client = await nodes.servers[1].connect()
    async with client.stream:
        response = await client.ask(api, version, request, "broker")
    assert response.error_code == 0
    return response


async def beat(nodes, *broker_ids):
    for broker_id in broker_ids:
        epoch = nodes.servers[1].service.image.brokers.get(broker_id).epoch
        heartbeat = brokers.BrokerHeartbeatRequest(broker_id, epoch, nodes.node(1).driver.high_watermark - 1)
        await send(nodes, apis.BROKER_HEARTBEAT, 1, heartbeat)


async def join(nodes, broker_id, start=1, **hosts):
    """Register with a listener of each of these names at port 9092, and become unfenced."""
    listeners = tuple(brokers.BrokerRegistrationListener(name, host, 9092) for name, host in hosts.items())
    await send(nodes, apis.BROKER_REGISTRATION, 4, replace(registration(broker_id, start=start), listeners=listeners))
    await beat(nodes, broker_id)


async def codes(nodes):
    return (await ask(nodes, "HEALTH")).pairs.get("codes", [])


async def test_health_check_explain_and_the_log_name_the_setting_until_it_is_corrected():
    async with running() as nodes:
        await write(nodes)
        await join(nodes, 11, INSIDE="b11", OUTSIDE="b11")
        await join(nodes, 12, INSIDE="B11", OUTSIDE="b11")
        await join(nodes, 13, INSIDE="b13")
        await beat(nodes, 11, 12, 13)
        for at in (1, 3):
            health = (await ask(nodes, "HEALTH", at)).pairs
            assert (health["ready"], health["codes"]) == (True, [SHARED])
            assert "brokers 11 and 12 advertise the same address, b11:9092" in health["reasons"][0]
            assert "set advertised.listeners" in str(await ask(nodes, "EXPLAIN broker/12", at))
        assert "same address" not in str(await ask(nodes, "EXPLAIN broker/13"))
        rows = [row.pairs for row in (await ask(nodes, "CHECK")).rows]
        assert "advertised.listeners" in next(row["advice"] for row in rows if row["code"] == SHARED)

        log = LeaderLog(nodes.node(1).driver, nodes.node(1).explainer)
        with capture_logs() as lines:
            log.check(trio.current_time())
            log.check(trio.current_time())
        assert [line["code"] for line in lines if "advertised.listeners" in line["event"]] == [SHARED]

        while not nodes.servers[1].service.image.brokers.get(12).fenced:
            await trio.sleep(2)
            await beat(nodes, 11)
        await join(nodes, 12, start=2, INSIDE="b12", OUTSIDE="b12")
        await beat(nodes, 11, 12)
        assert await codes(nodes) == []


@pytest.mark.parametrize(
    ("first", "second"),
    [({"A": "host"}, {"B": "host"}), ({"INSIDE": "b11", "OUTSIDE": "proxy"}, {"INSIDE": "b12", "OUTSIDE": "proxy"})],
)
async def test_listeners_of_different_names_or_behind_a_proxy_may_share_an_address(first, second):
    async with running() as nodes:
        await write(nodes)
        await join(nodes, 11, **first)
        await join(nodes, 12, **second)
        await beat(nodes, 11, 12)
        assert await codes(nodes) == []


async def test_brokers_behind_a_proxy_are_not_reported_with_a_killed_broker_that_had_only_the_proxys_address():
    async with running() as nodes:
        await write(nodes)
        await join(nodes, 13, OUTSIDE="proxy")
        await join(nodes, 11, INSIDE="b11", OUTSIDE="proxy")
        await join(nodes, 12, INSIDE="b12", OUTSIDE="proxy")
        await beat(nodes, 11, 12)
        assert not nodes.servers[1].service.image.brokers.get(13).fenced
        assert await codes(nodes) == []
        await beat(nodes, 13)
        assert await codes(nodes) == [SHARED]


async def test_a_broker_may_take_over_the_address_of_a_killed_one_that_is_not_fenced_yet():
    async with running() as nodes:
        await write(nodes)
        await join(nodes, 11, SSL="host")
        await beat(nodes, 11)
        await join(nodes, 12, SSL="host")
        await beat(nodes, 12)
        assert not nodes.servers[1].service.image.brokers.get(11).fenced
        assert await codes(nodes) == []
        await beat(nodes, 11)
        assert await codes(nodes) == [SHARED]


async def test_brokers_that_were_registered_by_hand_may_share_an_address():
    async with running() as nodes:
        for broker_id in (11, 12):
            await ask(nodes, f"BROKER REGISTER {broker_id} host=h port=1 alive=true")
        await beat(nodes, 11, 12)
        assert await codes(nodes) == []


async def test_the_reasons_stay_few_and_short_among_many_brokers():
    async with running() as nodes:
        await write(nodes)
        ids = range(11, 35)
        for broker_id in ids:
            await join(nodes, broker_id, SSL="localhost" if broker_id < 21 else f"pair{(broker_id - 1) // 2}")
        await beat(nodes, *ids)
        reasons = (await ask(nodes, "HEALTH")).pairs["reasons"]
        assert len(reasons) == 5
        assert reasons[0].startswith("brokers 11, 12, 13, 14, 15 and 5 more advertise")
