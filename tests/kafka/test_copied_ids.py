"""A process with an empty metadata log gets no metadata while its id is that of a running broker, and only then."""

from contextlib import asynccontextmanager

import pytest
import trio
from msgspec.structs import replace

from tests.kafka.live_quorum import ask, registration, restart, running, write
from tests.kafka.requests import fetching
from tests.logs import capture_logs
from tests.node.cluster import parse
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.fetch import read_fetch
from yakt.kafka.messages import brokers, connections, fetch
from yakt.metadata.commands import AssignDirectories
from yakt.metadata.request import Options, Origin, Request
from yakt.net.log_limiter import QUIET_S
from yakt.raft.core import RaftCore

pytestmark = pytest.mark.usefixtures("autojump_clock")
SESSION_S = 9
CAUGHT_UP = 1 << 40


class Process:
    """A process of Kafka with an empty metadata log. It talks to the node that leads."""

    def __init__(self, nodes, broker_id=11):
        self.nodes = nodes
        self.id = broker_id
        self.epoch = None
        self._clients = {}

    @property
    def leader(self):
        return next((node for node in self.nodes.cluster.up() if node.driver.core.is_leader), None)

    async def ask(self, api, version, request):
        await self.nodes.run_until(lambda: self.leader)
        key = (api.name, self.leader.id)
        if key not in self._clients:
            self._clients[key] = await self.nodes.servers[self.leader.id].connect()
            await self._clients[key].ask(
                apis.API_VERSIONS, 3, connections.ApiVersionsRequest("apache-kafka-java", "4.1.1")
            )
        return await self._clients[key].ask(api, version, request)

    async def fetch(self, offset=0, epoch=None):
        await self.nodes.run_until(lambda: self.leader)
        present = self.leader.driver.core.epoch
        request = fetching(present if epoch is None else epoch, offset, present if offset else 0)
        response = await self.ask(apis.FETCH, 17, replace(request, replica_state=fetch.FetchReplicaState(self.id)))
        return response.responses[0].partitions[0]

    async def gets_metadata(self, offset=0):
        answer = await self.fetch(offset)
        return bool(answer.records) or answer.snapshot_id.end_offset > 0 or answer.high_watermark > 0

    async def wait_for_metadata(self, at_most_s):
        """The seconds until the process gets metadata; None if it gets none."""
        start = trio.current_time()
        while trio.current_time() - start < at_most_s:
            if await self.gets_metadata():
                return trio.current_time() - start
        return None

    async def register(self, start=1):
        request = registration(self.id, start=start)
        answer = await self.ask(apis.BROKER_REGISTRATION, 4, request)
        if answer.error_code == ErrorCode.NOT_CONTROLLER:  # The leader has handed over meanwhile.
            answer = await self.ask(apis.BROKER_REGISTRATION, 4, request)
        self.epoch = answer.broker_epoch
        return answer.error_code

    async def heartbeat(self, applied=CAUGHT_UP, *, fence=False, shut_down=False):
        request = brokers.BrokerHeartbeatRequest(self.id, self.epoch, applied, fence, shut_down)
        return await self.ask(apis.BROKER_HEARTBEAT, 1, request)

    async def join(self, start=1):
        assert await self.gets_metadata()
        assert await self.register(start) == 0
        assert not (await self.heartbeat()).is_fenced

    @asynccontextmanager
    async def alive(self):
        async def keep_alive():
            while True:
                await self.heartbeat()
                await trio.sleep(2)

        async with trio.open_nursery() as nursery:
            nursery.start_soon(keep_alive)
            yield
            nursery.cancel_scope.cancel()


@asynccontextmanager
async def broker_and_copy(size=3, **settings):
    async with running(size, **settings) as nodes:
        broker = Process(nodes)
        await broker.join()
        yield nodes, broker, Process(nodes)


async def said(nodes, line):
    answer = await nodes.servers[2].service.submit(parse(line))
    return f"{answer.pairs} {answer.rows}"


async def test_a_copy_gets_no_metadata_for_as_long_as_the_broker_runs_also_across_a_failover():
    async with broker_and_copy() as (nodes, broker, copy), broker.alive():
        assert await copy.wait_for_metadata(2 * SESSION_S) is None
        nodes.nursery.start_soon(ask, nodes, "QUORUM TRANSFER to=3")
        assert await copy.wait_for_metadata(2 * SESSION_S) is None
        assert copy.leader.id == 3


async def test_a_copy_is_offered_no_snapshot():
    async with broker_and_copy(1) as (nodes, _, copy):
        await write(nodes, 3)
        await ask(nodes, "SNAPSHOT CREATE wait=true")
        assert (await Process(nodes, 12).fetch()).snapshot_id.end_offset > 0
        assert not await copy.gets_metadata()


async def test_a_leader_that_has_not_replayed_its_log_yet_gives_no_empty_process_metadata(monkeypatch):
    async with running(1) as nodes:
        process = Process(nodes)
        with monkeypatch.context() as patch:
            patch.setattr(RaftCore, "can_activate", False)
            nodes.kill(1)
            await nodes.start(1)
            await nodes.run_until(lambda: nodes.node(1).driver.core.leader_high_watermark)
            assert not await process.gets_metadata()
            assert await Process(nodes, -1).gets_metadata()


async def test_the_fan_out_does_not_admit_the_fetch_of_a_copy():
    async with broker_and_copy(1) as (nodes, _, copy):
        observer = nodes.servers[1].service.open_observer()
        request = read_fetch(fetching(copy.leader.driver.core.epoch, 0, 0), None)
        assert not observer.admit(request)
        await ask(nodes, "BROKER FENCE 11")
        assert observer.admit(request)


async def test_a_copy_learns_the_leader_at_once_and_then_does_not_spin():
    async with broker_and_copy() as (_, _, copy):
        start = trio.current_time()
        answer = await copy.fetch(epoch=0)
        assert (answer.error_code, answer.current_leader.leader_epoch) == (ErrorCode.FENCED_LEADER_EPOCH, 1)
        assert trio.current_time() - start < 0.1
        for _ in range(10):
            assert (await copy.fetch()).error_code == 0
        assert trio.current_time() - start > 2


async def test_a_copy_gets_no_metadata_while_the_broker_recovers_its_logs():
    async with running(1) as nodes:
        broker = Process(nodes)
        await broker.gets_metadata()
        await broker.register()
        await broker.heartbeat(-1, fence=True)
        assert await broker.gets_metadata()  # Its first response may have been lost.
        assert (await broker.heartbeat(fence=True)).is_fenced
        assert not await Process(nodes).gets_metadata()


async def test_the_broker_itself_other_ids_and_tools_get_metadata_beside_a_copy():
    async with broker_and_copy(1) as (nodes, broker, copy):
        assert not await copy.gets_metadata()
        offset, _ = await write(nodes)
        assert await broker.gets_metadata(offset)
        assert await Process(nodes, 12).gets_metadata()
        assert await Process(nodes, -1).gets_metadata()


async def test_a_process_with_the_id_of_a_made_up_broker_gets_as_far_as_its_registration():
    async with running(1) as nodes:
        await ask(nodes, "BROKER REGISTER 11 host=localhost port=9092 session=3600000 alive=true")
        process = Process(nodes)
        assert await process.gets_metadata()
        assert await process.register() == ErrorCode.DUPLICATE_BROKER_REGISTRATION


async def test_a_broker_that_was_shut_down_gets_metadata_at_once_with_an_empty_disk():
    async with broker_and_copy(1) as (_, broker, restarted):
        await broker.heartbeat(shut_down=True)
        await restarted.join(start=2)


@pytest.mark.parametrize("event", ["nothing", "failover", "restart of the nodes", "crash of all brokers"])
async def test_a_broker_that_restarts_with_an_empty_disk_waits_no_longer_than_its_registration_must(event):
    """The process sends no registration meanwhile, as in a dynamic quorum. So the leaders hand over to one another."""
    async with broker_and_copy() as (nodes, _, restarted):
        if event == "failover":
            await ask(nodes, "QUORUM TRANSFER to=3")
        elif event == "restart of the nodes":
            await restart(nodes)
        elif event == "crash of all brokers":
            await Process(nodes, 12).join()
        waited_s = await restarted.wait_for_metadata(60)
        assert SESSION_S - 2 < waited_s < SESSION_S + 1
        assert await restarted.register(start=2) == 0


async def test_the_fetches_of_a_copy_do_not_hide_that_the_broker_has_stalled():
    async with broker_and_copy() as (nodes, broker, copy):
        neighbour = Process(nodes, 12)
        await neighbour.join()
        async with broker.alive(), neighbour.alive():
            for _ in range(6 * SESSION_S):
                await neighbour.fetch(neighbour.leader.driver.high_watermark)
                await copy.fetch()
            assert "stalled" in await said(nodes, "BROKER SHOW 11")


async def test_the_log_explain_and_health_say_why_a_copy_waits_and_their_advice_works():
    async with broker_and_copy() as (nodes, broker, copy), broker.alive():
        with capture_logs() as logs:
            await copy.wait_for_metadata(SESSION_S)
            assert "two processes have the same node.id" in await said(nodes, "EXPLAIN broker/11")
            assert "broker_refused" not in await said(nodes, "HEALTH")  # It may still be a restart.
            await copy.wait_for_metadata(2.5 * QUIET_S - SESSION_S)
        lines = [log for log in logs if "gets no metadata" in log["event"]]
        assert [(line["broker"], line["code"]) for line in lines] == [(11, "DUPLICATE_BROKER")] * 3
        assert "unused node.id" in lines[0]["hint"]
        assert lines[0]["address"]
        assert "two processes have the same node.id" in await said(nodes, "HEALTH")
        await Process(nodes, 12).join()


async def test_explain_forgets_the_wait_of_a_process_that_has_got_metadata():
    async with broker_and_copy() as (nodes, _, restarted):
        await restarted.wait_for_metadata(60)
        assert "DUPLICATE_BROKER" not in await said(nodes, "EXPLAIN broker/11")


async def test_a_node_logs_at_a_limited_rate_why_it_refuses_a_report_of_directories():
    async with broker_and_copy(1) as (nodes, broker, _):
        with capture_logs() as logs:
            for number in range(20):
                command = AssignDirectories(11, broker.epoch, ((b"unknown disk %3d" % number, b"t" * 16, 0),))
                refusal = await nodes.servers[1].service.submit(Request(command, Origin(), Options()))
                assert refusal.code == "STALE_BROKER_EPOCH"
        [line] = [log for log in logs if "report of its log directories" in log["event"]]
        assert (line["broker"], line["log_level"]) == (11, "warning")
        assert "has not named the log directory" in line["reason"]
