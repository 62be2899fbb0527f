"""Nodes on empty disks admit no broker that would lose records there. real/test_empty_cluster.py has real brokers."""

import attrs
import pytest
import trio
from msgspec.structs import replace

from tests.kafka.live_quorum import ask, registration, restart, running, write
from tests.kafka.requests import fetching
from tests.node.cluster import CLUSTER_ID
from tests.node.trimming import SMALL_LOG
from tests.storage.fake_files import FakeFiles
from tests.support.polling import until
from yakt.ids import OffsetAndEpoch
from yakt.kafka import apis
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import brokers, connections, fetch
from yakt.node.observers.foreign_brokers import REPORT_S
from yakt.ops.backup.one_node import one_node_state
from yakt.ops.backup.restore import write_directory

pytestmark = pytest.mark.usefixtures("autojump_clock")
EMPTY = (0, 0)
REAL = (100_000, 1)
"""The end offset and the last epoch of a log from the real cluster."""


@attrs.frozen
class Broker:
    """A broker's process. Its connections stay open, as those of a real one do."""

    nodes: object
    id: int
    disk: bytes = b"a"
    _clients: dict = attrs.Factory(dict)

    async def is_served(self, end, at=None):
        """Whether a node, by default the leader, tells the broker anything."""
        server = self.nodes.servers[at or await leader_of(self.nodes)]
        if id(server) not in self._clients:
            self._clients[id(server)] = server, await server.connect()
        offset, epoch = end
        request = fetching(max(epoch, server.node.driver.core.epoch), offset, epoch)
        [topic] = request.topics
        partition = replace(topic.partitions[0], replica_directory_id=self.directory)
        request = replace(request, topics=(replace(topic, partitions=(partition,)),))
        request = replace(request, replica_state=fetch.FetchReplicaState(self.id))
        response = await self._clients[id(server)][1].ask(apis.FETCH, 17, request)
        return response.responses[0].partitions[0].error_code != ErrorCode.BROKER_NOT_AVAILABLE

    async def registers(self):
        client = await self.nodes.servers[await leader_of(self.nodes)].connect()
        await client.ask(apis.API_VERSIONS, 4, connections.ApiVersionsRequest("apache-kafka-java", "4.4.0"))
        request = registration(self.id)
        features = (*request.features, brokers.BrokerRegistrationFeature("kraft.version", 0, 1))
        request = replace(request, features=features, log_dirs=(self.directory,))
        error = (await client.ask(apis.BROKER_REGISTRATION, 4, request)).error_code
        assert error in (ErrorCode.NONE, ErrorCode.INVALID_REGISTRATION)
        return error == ErrorCode.NONE

    async def joins(self, end=EMPTY):
        """Whether the broker is served and registered. It never gets only one of the two."""
        is_served = await self.is_served(end)
        assert await self.registers() == is_served
        return is_served

    @property
    def directory(self):
        return self.disk * 15 + bytes([self.id])


async def leader_of(nodes):
    await until(lambda: any(node.driver.loader.active for node in nodes.cluster.leaders()))
    return max(nodes.cluster.leaders(), key=lambda node: node.driver.core.epoch).id


async def reason_of(nodes):
    """The leader's reason about foreign logs, or "". No other reason gives a refused broker other advice."""
    health = await ask(nodes, "HEALTH", await leader_of(nodes))
    assert "broker_refused" not in health.get("codes", ())
    return "".join(reason for reason in health["reasons"] if "never committed" in reason)


async def nothing(nodes):
    pass


async def transfer(nodes):
    await ask(nodes, "QUORUM TRANSFER")


async def kill_leader(nodes):
    nodes.kill(await leader_of(nodes))


async def trim(nodes):
    start = min(node.store.start_offset for node in nodes.cluster.up())
    await write(nodes, 80)
    for node in nodes.cluster.up():
        nodes.servers[node.id].nursery.start_soon(node.service.node.snapshots.run)
        await ask(nodes, "SNAPSHOT CREATE wait=true", node.id)
    await until(lambda: all(node.store.start_offset > start for node in nodes.cluster.up()))


async def restore(nodes):
    """Restore node 1 from its own metadata, and start it together with the other nodes, which are emptied."""
    image = nodes.node(1).driver.loader.image
    members = tuple(nodes.cluster.members)
    now_ms = nodes.node(1).driver.environment.wall_ms() + 3_600_000
    for node_id in members:
        nodes.kill(node_id)
        nodes.node(node_id).files = FakeFiles()
    state = one_node_state(image, OffsetAndEpoch(image.epoch, image.end_offset), members, b"chance", now_ms)
    write_directory(nodes.node(1).files, image, state, CLUSTER_ID, 1, members)
    for node_id in members:
        await nodes.start(node_id)


EVENTS = pytest.mark.parametrize("event", [nothing, transfer, kill_leader, restart, trim])


# --- A refused broker loses its metadata log


@EVENTS
async def test_a_refused_disk_stays_refused_without_its_metadata_log(event):
    async with running(limits=SMALL_LOG) as nodes:
        assert not await Broker(nodes, 11).is_served(REAL)
        await trio.sleep(REPORT_S + 1)
        await event(nodes)

        restarted = Broker(nodes, 11)
        assert not await restarted.registers()
        assert not await restarted.joins()
        for node_id in nodes.servers:
            assert not await restarted.is_served(EMPTY, node_id)
        assert "new meta.properties" in await reason_of(nodes)
        assert await Broker(nodes, 11, disk=b"b").joins()


@pytest.mark.parametrize("is_by_hand", [False, True])
async def test_only_a_cluster_that_has_registered_the_broker_itself_admits_that_disk(is_by_hand):
    async with running(1) as nodes:
        broker = Broker(nodes, 11)
        if is_by_hand:
            await ask(nodes, "BROKER REGISTER 11 host=h port=1")
        else:
            assert await broker.joins()
        assert not await broker.is_served(REAL)
        assert await broker.is_served(EMPTY) != is_by_hand


# --- A broker with a new disk


@EVENTS
async def test_a_new_broker_waits_while_an_empty_cluster_refuses_another(event):
    async with running(limits=SMALL_LOG) as nodes:
        for _ in range(3):  # Only the first leader ever sees this broker.
            await trio.sleep(REPORT_S / 2)
            assert not await Broker(nodes, 11).is_served(REAL)
        await event(nodes)

        assert not await Broker(nodes, 12).joins()
        assert not await Broker(nodes, 13).joins()
        reason = await reason_of(nodes)
        assert reason.startswith("broker 11 has")
        assert "brokers 12, 13 have no such metadata, but must wait" in reason


async def test_a_new_broker_waits_although_only_a_follower_has_seen_the_other():
    async with running() as nodes:
        await trio.sleep(REPORT_S + 1)
        assert not await Broker(nodes, 11).is_served(REAL, at=2)
        await trio.sleep(1)
        assert not await Broker(nodes, 12).joins()


async def test_a_new_broker_that_got_the_log_first_does_not_register():
    async with running() as nodes:
        new = Broker(nodes, 12)
        assert await new.is_served(EMPTY)
        assert not await Broker(nodes, 11).is_served(REAL)
        assert not await new.registers()
        assert "broker 12 has no such metadata" in await reason_of(nodes)


async def test_a_new_broker_waits_while_the_refused_one_is_restarted_after_growing_pauses():
    async with running(1) as nodes:
        for pause_s in (10, 20, 40, 80, 160, 300, 300):
            assert not await Broker(nodes, 11).is_served(REAL)
            await trio.sleep(pause_s + 10)
            assert not await Broker(nodes, 12).joins()


async def test_a_new_broker_joins_once_the_refused_one_is_stopped():
    async with running() as nodes:
        assert not await Broker(nodes, 11).is_served(REAL)
        assert not await Broker(nodes, 12).joins()
        await trio.sleep(REPORT_S + 1)
        assert await reason_of(nodes) == ""
        assert await Broker(nodes, 12).joins()
        assert not await Broker(nodes, 11).joins()


async def test_brokers_that_are_formatted_one_by_one_join_with_the_last():
    async with running() as nodes:
        for broker_id in (11, 12, 13):
            assert not await Broker(nodes, broker_id).is_served(REAL)
        formatted = [Broker(nodes, broker_id, disk=b"b") for broker_id in (11, 12, 13)]
        assert [await broker.joins() for broker in formatted[:2]] == [False, False]
        assert "brokers 11, 12 have no such metadata" in await reason_of(nodes)
        assert [await broker.joins() for broker in reversed(formatted)] == [True] * 3
        assert await reason_of(nodes) == ""


@pytest.mark.parametrize("use", ["broker", "topic"])
async def test_a_leftover_keeps_no_new_broker_out_of_a_cluster_that_is_in_use(use):
    async with running(1) as nodes:
        if use == "broker":
            assert await Broker(nodes, 13).joins()
        else:
            await ask(nodes, "BROKER REGISTER 13 host=h port=1 alive=true")
            await ask(nodes, "TOPIC CREATE t assignment=[[13]]")
        assert not await Broker(nodes, 11).is_served(REAL)
        assert await Broker(nodes, 12).joins()
        assert "must wait" not in await reason_of(nodes)


# --- The empty cluster is restored


@EVENTS
async def test_a_restored_empty_cluster_refuses_the_logs_from_before(event):
    async with running(limits=SMALL_LOG) as nodes:
        await restore(nodes)
        for node_id in nodes.servers:  # Not even before the first election does a node name its epoch.
            assert not await Broker(nodes, 11).is_served(REAL, node_id)
        await write(nodes)
        await event(nodes)

        assert not await Broker(nodes, 12).joins(REAL)
        assert "restored a backup without topics" in await reason_of(nodes)
        assert not await Broker(nodes, 12).joins(EMPTY)
        assert not await Broker(nodes, 13).joins()


async def test_a_restored_empty_cluster_refuses_a_log_from_a_restore_with_higher_counters():
    async with running(1) as nodes:
        await restore(nodes)
        offset, epoch = await write(nodes)
        assert not await Broker(nodes, 11).joins((2 * offset, 2 * epoch))


async def test_a_new_broker_that_comes_first_does_not_open_a_restored_empty_cluster_to_the_others():
    async with running() as nodes:
        await restore(nodes)
        assert await Broker(nodes, 13).joins()
        assert not await Broker(nodes, 11).joins(REAL)
        await ask(nodes, "BROKER REGISTER 14 host=h port=1 alive=true")
        await ask(nodes, "TOPIC CREATE t assignment=[[14]]")
        await restart(nodes)
        assert not await Broker(nodes, 11).joins(REAL)
        assert not await Broker(nodes, 12).joins(REAL)


async def test_a_restored_empty_cluster_admits_a_broker_that_has_its_log():
    async with running(limits=SMALL_LOG) as nodes:
        await restore(nodes)
        end = await write(nodes)
        await trim(nodes)
        assert await Broker(nodes, 11).joins(end)


@pytest.mark.parametrize("has_topic", [False, True])
async def test_a_restored_cluster_admits_its_brokers_and_accuses_none_while_it_starts(has_topic):
    async with running() as nodes:
        assert await Broker(nodes, 11).joins()
        if has_topic:
            await ask(nodes, "BROKER REGISTER 13 host=h port=1 alive=true")
            await ask(nodes, "TOPIC CREATE t assignment=[[13]]")
        await restore(nodes)

        # A broker that the backup lacks is admitted only if the backup is evidently not that of an empty cluster.
        for broker in [Broker(nodes, 11), Broker(nodes, 12)][: 1 + has_topic]:
            for node_id in nodes.servers:
                await broker.is_served(REAL, node_id)
            await write(nodes)
            for node_id in nodes.servers:
                await ask(nodes, "TOPIC LIST", node_id)
                assert await broker.is_served(REAL, node_id)
        assert not any(node.store.foreign_logs.load() for node in nodes.cluster.up())


@pytest.mark.parametrize("is_formatted", [False, True])
@pytest.mark.parametrize("events", [(trim,), (transfer, trim), (restart, trim, restart), (trim, kill_leader)])
async def test_a_healthy_new_cluster_locks_no_broker_out(events, is_formatted):
    async with running(limits=SMALL_LOG, is_formatted=is_formatted) as nodes:
        end = await write(nodes)
        for event in events:
            await event(nodes)
        ends = {11: end, 12: EMPTY}
        for broker_id, log_end in ends.items():
            for node_id in nodes.servers:
                assert await Broker(nodes, broker_id).is_served(log_end, node_id)
        assert [await Broker(nodes, broker_id).joins(log_end) for broker_id, log_end in ends.items()] == [True] * 2
