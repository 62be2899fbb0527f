"""A broker that has a voter's id is served and reported, and is never taken for that voter's new disk."""

import re
from contextlib import asynccontextmanager

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.live_quorum import registration, running, write
from tests.kafka.requests import fetching
from tests.logs import capture_logs
from tests.node.cluster import Node, parse
from tests.storage.fake_files import FakeFiles
from tests.support.polling import until
from yakt.errors import RefusedError
from yakt.ids import NodeId
from yakt.kafka import apis
from yakt.kafka.fetch import read_fetch
from yakt.kafka.messages import brokers, fetch, voters
from yakt.node.quorum import health
from yakt.node.quorum.leader_log import LeaderLog
from yakt.queries.voter_ids import RECENT_S

pytestmark = pytest.mark.usefixtures("autojump_clock")


@asynccontextmanager
async def dynamic_quorum():
    async with running(kraft_version=1) as nodes:
        await until(lambda: nodes.node(1).driver.core.voters.kraft_version == 1)
        await write(nodes)
        yield nodes


async def ask(nodes, line, at=1):
    return await nodes.servers[at].service.submit(parse(line))


async def send(nodes, api, version, request, client_id="broker"):
    client = await nodes.servers[1].connect()
    async with client.stream:
        return await client.ask(api, version, request, client_id)


async def fetch_as(nodes, broker_id):
    """Fetch at the end of the log, so that the broker has caught up, and has fetched later than any node."""
    driver = nodes.node(1).driver
    await trio.sleep(0.01)
    request = fetching(driver.core.epoch, driver.high_watermark, driver.core.epoch)
    request = replace(request, replica_state=fetch.FetchReplicaState(broker_id), max_wait_ms=0)
    assert (await send(nodes, apis.FETCH, 17, request)).responses[0].partitions[0].error_code == 0


async def join(nodes, broker_id):
    """Register, fetch and send a heartbeat. Returns the response to the heartbeat."""
    request = registration(broker_id)
    request = replace(request, features=(*request.features, brokers.BrokerRegistrationFeature("kraft.version", 0, 1)))
    registered = await send(nodes, apis.BROKER_REGISTRATION, 4, request)
    assert registered.error_code == 0
    await fetch_as(nodes, broker_id)
    heartbeat = brokers.BrokerHeartbeatRequest(broker_id, registered.broker_epoch, nodes.node(1).driver.high_watermark)
    return await send(nodes, apis.BROKER_HEARTBEAT, 1, heartbeat)


async def start_empty(nodes, node_id):
    node = nodes.cluster.nodes[NodeId(node_id)] = Node(nodes.cluster, NodeId(node_id), FakeFiles(), is_up=False)
    nodes.cluster.eager += () if node_id in nodes.cluster.eager else (node_id,)
    await nodes.start(node_id)
    await until(lambda: node.driver.high_watermark > 0)


def voter_keys(nodes):
    voters = nodes.node(1).driver.core.voters
    return [voters.key(voter) for voter in voters.ids]


async def codes(nodes, at=1):
    return (await ask(nodes, "HEALTH", at)).pairs.get("codes", [])


@pytest.mark.parametrize("broker_id", [1, 2])
async def test_the_broker_is_served_and_shown_as_a_broker(broker_id):
    async with dynamic_quorum() as nodes:
        heartbeat = await join(nodes, broker_id)
        assert (heartbeat.error_code, heartbeat.is_fenced) == (0, False)
        assert not isinstance(await ask(nodes, "TOPIC CREATE orders replication=1"), RefusedError)
        await fetch_as(nodes, broker_id)
        shown = await ask(nodes, "QUORUM SHOW")
    assert "hint" not in shown.pairs
    assert shown.pairs["tolerates"] == 1
    [row] = [row.pairs for row in shown.rows if row.kind == "observer"]
    assert (row["id"], row["role"], row["address"]) == (broker_id, "broker", None)


@pytest.mark.parametrize("appear", [fetch_as, join])
async def test_health_check_explain_and_the_log_name_the_node_id(appear):
    async with dynamic_quorum() as nodes:
        await appear(nodes, 2)
        for at in (1, 3):
            await fetch_as(nodes, 2)
            found = (await ask(nodes, "HEALTH", at)).pairs
            assert (found["ready"], found["tolerates"], found["codes"]) == (True, 1, ["broker_has_voter_id"])
            assert "broker 2 has the node.id of voter 2" in found["reasons"][0]
            assert "node.id of voter 2" in str(await ask(nodes, "EXPLAIN broker/2", at))
        rows = [row.pairs for row in (await ask(nodes, "CHECK")).rows]
        assert "node.id" in next(row["advice"] for row in rows if row["code"] == "broker_has_voter_id")

        log = LeaderLog(nodes.node(1).driver, nodes.node(1).explainer)
        with capture_logs() as lines:
            log.check(trio.current_time())
            log.check(trio.current_time())
        assert [line["code"] for line in lines if "node.id" in line["event"]] == ["broker_has_voter_id"]


async def test_a_broker_whose_log_has_diverged_is_no_node_either():
    """Unlike the usual fetch, this one reaches the core with the broker's id."""
    async with dynamic_quorum() as nodes:
        driver = nodes.node(1).driver
        await fetch_as(nodes, 2)
        diverged = fetching(driver.core.epoch, driver.high_watermark + 5, driver.core.epoch)
        driver.answer_observer(read_fetch(replace(diverged, replica_state=fetch.FetchReplicaState(2)), None))
        assert await codes(nodes) == ["broker_has_voter_id"]


async def test_an_unfenced_broker_is_reported_by_a_leader_from_which_it_has_not_fetched():
    async with dynamic_quorum() as nodes:
        await join(nodes, 2)
        await ask(nodes, "QUORUM TRANSFER to=3")
        assert "broker_has_voter_id" in await codes(nodes, at=3)


async def test_the_warning_ends_when_the_broker_has_another_id():
    async with dynamic_quorum() as nodes:
        await fetch_as(nodes, 2)
        await trio.sleep(RECENT_S + 1)
        await fetch_as(nodes, 12)
        assert await codes(nodes) == []


@pytest.mark.slow_variants(quick=1)
@pytest.mark.parametrize("adviser", ["HEALTH", "the refusal"])
async def test_a_lost_disk_can_be_replaced_after_the_broker_was_given_another_id_as_advised(adviser):
    async with dynamic_quorum() as nodes:
        await join(nodes, 2)
        [advice] = (await ask(nodes, "HEALTH")).pairs["reasons"]
        await trio.sleep(60)
        nodes.kill(2)
        await start_empty(nodes, 2)
        await trio.sleep(3)
        if adviser == "the refusal":
            advice = (await ask(nodes, "QUORUM REPLACE id=2")).message
        await ask(nodes, re.search(r"BROKER UNREGISTER \d+", advice)[0])
        assert (await ask(nodes, "QUORUM REPLACE id=2")).pairs["voters"] == [1, 2, 3]


async def test_the_warning_ends_when_the_voter_is_exchanged_as_advised():
    async with dynamic_quorum() as nodes:
        await join(nodes, 2)
        [reason] = (await ask(nodes, "HEALTH")).pairs["reasons"]
        await start_empty(nodes, 4)
        await ask(nodes, "QUORUM ADD id=4")
        assert (await ask(nodes, reason.rpartition("run ")[2])).pairs["voters"] == [1, 3, 4]
        await fetch_as(nodes, 2)
        assert "broker_has_voter_id" not in await codes(nodes)
        assert not nodes.servers[1].service.image.brokers.get(2).fenced


async def test_a_new_disk_a_reader_without_an_id_and_a_broker_by_hand_are_no_false_alarm():
    async with dynamic_quorum() as nodes:
        await fetch_as(nodes, -1)  # `yakt follow` and Kafka's tools
        await ask(nodes, "BROKER REGISTER 2 host=h port=1 alive=true")
        assert await codes(nodes) == []
        nodes.kill(3)
        await start_empty(nodes, 3)
        assert await codes(nodes) == ["voter_other_disk", "no_spare_voter"]


@pytest.mark.slow_variants(quick=3)
@pytest.mark.parametrize("appear", [fetch_as, join])
@pytest.mark.parametrize("command", ["REPLACE", "ENSURE", "ADD"])
async def test_no_command_removes_the_healthy_voter(command, appear):
    async with dynamic_quorum() as nodes:
        before = voter_keys(nodes)
        await appear(nodes, 2)
        await fetch_as(nodes, 2)
        result = await ask(nodes, f"QUORUM {command} id=2")
        assert voter_keys(nodes) == before
    assert not result.maybe if isinstance(result, RefusedError) else result.pairs["changed"] is False


async def test_a_stopped_voter_is_not_said_to_have_a_new_disk_and_is_not_replaced_by_the_broker():
    async with dynamic_quorum() as nodes:
        nodes.kill(2)
        await trio.sleep(5)
        await fetch_as(nodes, 2)
        assert health.assess((await ask(nodes, "QUORUM SHOW")).rows, 1000).to_replace == ()
        assert "has not seen node 2 with a new data directory" in (await ask(nodes, "QUORUM REPLACE id=2")).message


@pytest.mark.parametrize("is_half_done", [False, True])
async def test_the_new_disk_is_chosen_although_the_broker_has_fetched_later(is_half_done):
    async with dynamic_quorum() as nodes:
        nodes.kill(2)
        await start_empty(nodes, 2)
        if is_half_done:
            await ask(nodes, "QUORUM REMOVE id=2")
        await fetch_as(nodes, 2)
        assert (await ask(nodes, "QUORUM REPLACE id=2")).pairs["voters"] == [1, 2, 3]
        assert nodes.node(2).driver.core.me in voter_keys(nodes)


@pytest.mark.parametrize("at", [1, 3])
async def test_a_lost_disk_is_not_removed_if_the_new_one_would_be_refused(at):
    async with dynamic_quorum() as nodes:
        before = voter_keys(nodes)
        await join(nodes, 2)
        nodes.kill(2)
        await start_empty(nodes, 2)
        for line in ("QUORUM REPLACE id=2 check=true", "QUORUM REPLACE id=2"):
            refusal = await ask(nodes, line, at)
            assert (refusal.code, refusal.maybe) == ("CONFLICT", False)
            assert "id 2 is taken by a broker" in refusal.message
        assert voter_keys(nodes) == before


async def test_a_controller_of_kafka_that_joins_by_itself_cannot_remove_the_voter_with_its_id():
    async with dynamic_quorum() as nodes:
        request = voters.RemoveRaftVoterRequest(None, 2, nodes.node(2).driver.core.me.directory_id)
        refused = await send(nodes, apis.REMOVE_RAFT_VOTER, 0, request, "raft-client-2")
        assert "node.id" in refused.error_message
        assert len(voter_keys(nodes)) == 3
        assert (await send(nodes, apis.REMOVE_RAFT_VOTER, 0, request, "adminclient-1")).error_code == 0
