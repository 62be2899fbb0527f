"""If a node cannot tell two causes of a broker's trouble apart, it names both. mistakes/ has whole brokers."""

import pytest
import trio
from msgspec.structs import replace

from tests.controller.cluster import Cluster
from tests.kafka.live_quorum import ask, registration, running
from tests.kafka.requests import fetching
from tests.logs import capture_logs
from yakt.kafka import apis
from yakt.kafka.messages import connections, fetch
from yakt.metadata.records import ControllerEndpoint, RegisterControllerRecord
from yakt.node.observers.foreign_brokers import FIRST_FETCH_WAIT_S
from yakt.queries.joining import SILENT_S, SilentBroker, rare_heartbeat_reasons, silent_reasons

pytestmark = pytest.mark.usefixtures("autojump_clock")
REMEDY = "`advertised` in each node's table [kafka]"


async def connect(nodes, software="apache-kafka-java", at=1):
    client = await nodes.servers[at].connect()
    await client.ask(apis.API_VERSIONS, 3, connections.ApiVersionsRequest(software, "4.1.1"))
    return client


async def register(nodes, broker_id=11, **connection):
    client = await connect(nodes, **connection)
    return (await client.ask(apis.BROKER_REGISTRATION, 4, registration(broker_id))).error_code


async def fetch_after(seconds, nodes):
    await trio.sleep(seconds)
    driver = nodes.node(1).driver
    request = fetching(driver.core.epoch, driver.high_watermark, driver.core.epoch)
    client = await connect(nodes)
    await client.ask(apis.FETCH, 17, replace(request, replica_state=fetch.FetchReplicaState(11)))


def missing_fetches(logs):
    return [log for log in logs if "has not fetched" in log["event"]]


async def test_the_leader_logs_a_registration_that_has_waited_in_vain_for_a_fetch():
    async with running() as nodes:
        point = ControllerEndpoint("CONTROLLER", "behind-nat", 7401, 0)
        nodes.node(1).driver.register_controller(RegisterControllerRecord(1, bytes(16), False, (point,), ()))
        with capture_logs() as logs:
            assert await register(nodes) == 0
        [log] = missing_fetches(logs)
        assert (log["log_level"], log["broker"]) == ("warning", 11)
        for words in "(behind-nat:7401)", "slow or paused", REMEDY:
            assert words in log["hint"]


async def test_many_brokers_that_cannot_fetch_get_one_line():
    async with running() as nodes:
        with capture_logs() as logs:
            async with trio.open_nursery() as registering:
                for broker_id in range(11, 31):
                    registering.start_soon(register, nodes, broker_id)
        assert len(missing_fetches(logs)) == 1


@pytest.mark.parametrize("delay_s", [0, FIRST_FETCH_WAIT_S - 0.5])
async def test_a_registration_that_overtakes_the_first_fetch_is_not_logged(delay_s):
    async with running() as nodes:
        nodes.nursery.start_soon(fetch_after, delay_s, nodes)
        with capture_logs() as logs:
            assert await register(nodes) == 0
        assert missing_fetches(logs) == []


@pytest.mark.parametrize("connection", [{"software": "yakt"}, {"at": 2}], ids=["another program", "at a follower"])
async def test_a_registration_that_needs_no_fetch_is_not_logged(connection):
    async with running() as nodes:
        with capture_logs() as logs:
            await register(nodes, **connection)
        assert missing_fetches(logs) == []


async def test_a_registration_that_waits_during_a_failover_is_not_logged():
    async with running() as nodes:
        with capture_logs() as logs:
            async with trio.open_nursery() as registering:
                registering.start_soon(register, nodes)
                await trio.sleep(FIRST_FETCH_WAIT_S / 3)
                await ask(nodes, "QUORUM TRANSFER to=3")
        assert missing_fetches(logs) == []


@pytest.mark.parametrize(
    ("kraft_version", "setting"), [(0, "controller.quorum.voters="), (1, "controller.listener.names=CONTROLLER ")]
)
async def test_a_broker_that_only_fetches_is_told_of_its_own_file_and_of_the_nodes_addresses(kraft_version, setting):
    async with running(kraft_version=kraft_version) as nodes:
        await trio.sleep(SILENT_S)
        image = nodes.node(1).driver.loader.image
        [reason] = silent_reasons(image, (1, 2, 3), {11: SilentBroker("10.0.0.9:1", (4, 1), SILENT_S)})
        assert setting in reason.text
        assert REMEDY in reason.text
        if kraft_version:
            points = [voter.endpoints[0] for voter in image.voters.voters]
            assert len(points) == 3
            assert ", ".join(f"{point.host}:{point.port}" for point in points) in reason.text


async def test_a_broker_that_is_fenced_after_each_heartbeat_is_told_of_pauses_before_its_interval():
    [reason] = rare_heartbeat_reasons(Cluster().settings, {11: "10.0.0.9:1"})
    assert reason.text.index("pauses") < reason.text.index("broker.heartbeat.interval.ms=")
    assert "does not pause, but has a longer interval than" in reason.text
