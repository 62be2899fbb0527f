"""Imitated brokers stay healthy while real nodes are killed, suspended and trimmed."""

import random
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import attrs
import pytest
import trio

from tests.kafka.fake.broker import FakeBroker
from tests.kafka.fake.health import BrokerHealth
from tests.kafka.fake.metadata_loader import MetadataLoader
from tests.kafka.fake.raft_client import RaftClient
from tests.support.cluster import steady
from tests.support.seeds import choose_seed
from yakt.client.trio_client import Client, open_client
from yakt.config.settings import LogConfig
from yakt.errors import NotReachedError, RefusedError
from yakt.ids import Uuid
from yakt.kafka import apis
from yakt.kafka.messages import topics
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.lab.dev.configs import dev_configs

pytestmark = pytest.mark.processes

ROUNDS = 6
TIMEOUT_S = 60.0
"""The timeout of every step. Most take a second or two."""
LONG_SESSION_MS = 30_000
"""The session timeout where nodes are suspended: a broker may ask the suspended one several times in a row."""


@attrs.define(eq=False)
class BrokerScenario:
    """Three nodes, a client, and brokers that run in `nursery`."""

    cluster: Cluster
    client: Client
    nursery: trio.Nursery
    brokers: dict[int, FakeBroker] = attrs.Factory(dict)
    scopes: dict[int, trio.CancelScope] = attrs.Factory(dict)

    async def start(self, number: int, *, version: int = 17, previous_epoch: int = -1) -> FakeBroker:
        """Start a broker, and wait until it is running."""
        nodes = self.cluster.nodes.values()
        raft_client = RaftClient(
            number,
            next(iter(nodes)).config.cluster.id,
            Uuid(bytes([number]) * 16),
            MetadataLoader(number, BrokerHealth()),
            static={node.id: node.config.kafka.advertised for node in nodes if node.config.kafka is not None},
            version=version,
        )
        broker = self.brokers[number] = FakeBroker(raft_client, previous_epoch=previous_epoch)
        self.scopes[number] = trio.CancelScope()

        async def run(scope: trio.CancelScope) -> None:
            with scope:
                await broker.run()

        self.nursery.start_soon(run, self.scopes[number])
        with trio.fail_after(TIMEOUT_S):
            await broker.wait_state("RUNNING")
        return broker

    def kill(self, number: int) -> None:
        """End a broker as SIGKILL does."""
        self.scopes[number].cancel()

    async def write(self) -> int:
        """Write a record, whoever leads. Returns the end offset of the log."""
        with trio.fail_after(TIMEOUT_S):
            while True:  # with a new connection each time, because the last one may be to a suspended node
                nodes = [node.line_address for node in self.cluster.nodes.values() if node.state == "serving"]
                try:
                    async with open_client(nodes, timeout=1.0) as client:
                        answer = await client.ask("CONFIG SET", "client-metrics/mark", values={"metrics": "x"})
                except (RefusedError, NotReachedError):
                    continue
                offset = answer.pairs["offset"]
                assert isinstance(offset, int)
                return offset + 1

    async def wait_all_caught_up(self) -> None:
        """Wait until every broker has applied all that is written."""
        end_offset = await self.write()
        for broker in self.brokers.values():
            if not broker.is_paused:
                with trio.fail_after(TIMEOUT_S):
                    await broker.wait_loaded(end_offset)

    async def leader(self) -> tuple[int, int]:
        """The leader and its epoch."""
        with trio.fail_after(TIMEOUT_S):
            while True:
                await self.client.ask("BROKER LIST")  # a node that was suspended learns the leader by this read
                shown = (await self.client.ask("QUORUM SHOW")).pairs
                leader, epoch = shown["leader"], shown["epoch"]
                if leader is not None:
                    assert isinstance(leader, int)
                    assert isinstance(epoch, int)
                    return leader, epoch

    async def wait_isr(self, topic: str, *members: int) -> None:
        """Wait until every partition of a topic has exactly these in-sync replicas."""
        with trio.fail_after(TIMEOUT_S):
            while True:
                rows = (await self.client.ask("TOPIC SHOW", topic, timeout=TIMEOUT_S)).rows
                if all(sorted(row.pairs["isr"]) == sorted(members) for row in rows):  # type: ignore[arg-type,type-var]
                    return
                await trio.sleep(0.05)  # no event tells when a broker has changed the ISR

    async def check(self) -> None:
        """Check that all brokers are healthy and have the same log."""
        for broker in self.brokers.values():
            with trio.move_on_after(TIMEOUT_S):
                while broker.health.stuck is not None:  # it may have asked a node that is behind
                    await broker.changed.wait()
        assert {number: broker.health.summary for number, broker in self.brokers.items()} == dict.fromkeys(
            self.brokers, "healthy"
        )
        logs = [
            {batch.base_offset: batch for batch in broker.raft_client.batches if batch.end_offset <= high}
            for broker in self.brokers.values()
            for high in (broker.raft_client.high_watermark,)
        ]
        for log in logs:
            for other in logs:
                assert all(other[at] == batch for at, batch in log.items() if at in other)


@asynccontextmanager
async def running_scenario(
    directory: Path, log: LogConfig | None = None, *, session_ms: int = 9000, is_steady: bool = True
) -> AsyncIterator[BrokerScenario]:
    """Start three nodes. With `is_steady`, their timeouts are so long that the leadership moves only if the test
    moves it."""
    configs = []
    for config in dev_configs(directory, nodes=3, base_port=0):
        controller = attrs.evolve(config.controller, broker_session_timeout_ms=session_ms)
        changed = attrs.evolve(config, http=None, controller=controller, log=log or config.log)
        configs.append(steady(changed) if is_steady else changed)
    async with open_cluster(configs, directory, lambda line: None) as cluster:
        for config in configs:
            cluster.start(config.node.id)
        await cluster.wait_serving()
        async with (
            open_client([node.line_address for node in cluster.nodes.values()], timeout=TIMEOUT_S) as client,
            trio.open_nursery() as nursery,
        ):
            scenario = BrokerScenario(cluster, client, nursery)
            yield scenario
            await scenario.check()
            nursery.cancel_scope.cancel()
    for node in cluster.nodes.values():
        assert "Traceback" not in node.log_path.read_text()


def create_topics_request(name: str, replicas: int = 3) -> topics.CreateTopicsRequest:
    return topics.CreateTopicsRequest((topics.CreatableTopic(name, 4, replicas),), 30_000)


@pytest.mark.slow
async def test_the_life_cycle_of_a_broker(tmp_path: Path) -> None:
    """Start, topics created through an Envelope, producer ids, a controlled shutdown, and a restart."""
    async with running_scenario(tmp_path) as scenario:
        one, two, three = [await scenario.start(number, version=17 + number % 2) for number in (11, 12, 13)]
        answer = await two.forward(apis.CREATE_TOPICS, 7, create_topics_request("orders"))
        assert [topic.error_code for topic in answer.topics] == [0]
        await scenario.wait_all_caught_up()
        assert set(one.raft_client.loader.topics.values()) == {"orders"}
        blocks = [await broker.allocate_producer_ids() for broker in (one, two, three, one)]
        assert len({number for block in blocks for number in block}) == 4000

        with trio.fail_after(TIMEOUT_S):
            await one.stop()
        rows = (await scenario.client.ask("TOPIC SHOW", "orders")).rows
        assert all(row.pairs["leader"] != 11 for row in rows)
        await scenario.wait_isr("orders", 12, 13)
        again = await scenario.start(11, previous_epoch=one.epoch)
        assert again.epoch > one.epoch
        assert again.errors == []  # its session ended with the controlled shutdown
        await scenario.wait_isr("orders", 11, 12, 13)
        await scenario.wait_all_caught_up()


@pytest.mark.slow
async def test_nodes_are_killed_and_restarted(tmp_path: Path) -> None:
    """One, two or all of them: no broker is fenced, and nothing is lost."""
    seed = choose_seed("YAKT_SCENARIO_SEED")
    print(f"seed {seed}")
    chance = random.Random(seed)
    async with running_scenario(tmp_path, session_ms=LONG_SESSION_MS, is_steady=False) as scenario:
        brokers = [await scenario.start(number, version=17 + number % 2) for number in (11, 12, 13)]
        made = []
        first = brokers[0].raft_client.epoch
        for number in range(ROUNDS):
            victims = chance.sample([1, 2, 3], chance.choices((1, 2, 3), (6, 2, 1))[0])
            if number == 0:
                victims = [(await scenario.leader())[0]]  # at least one round has to kill the leader
            async with trio.open_nursery() as nursery:
                for victim in victims:
                    nursery.start_soon(scenario.cluster.kill, victim)
            asking = chance.choice(brokers)

            async def create(name: str, asking: FakeBroker) -> None:
                answer = await asking.forward(apis.CREATE_TOPICS, 7, create_topics_request(name))
                assert answer.topics[0].error_code in (0, 36)  # 36: it was created, but the response was lost
                made.append(name)

            with trio.fail_after(TIMEOUT_S):
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(create, f"t{number}", asking)
                    await trio.sleep(chance.random())
                    for victim in victims:
                        scenario.cluster.start(victim)
                    await scenario.cluster.wait_serving(*victims)
            await scenario.wait_all_caught_up()
        assert all(set(broker.raft_client.loader.topics.values()) == set(made) for broker in brokers)
        assert [broker.times_fenced for broker in brokers] == [0, 0, 0]
        assert max(broker.raft_client.epoch for broker in brokers) > first


@pytest.mark.slow
async def test_the_leader_is_suspended(tmp_path: Path) -> None:
    """Brokers follow the next leader, and nobody hears of the old epoch when the old leader is resumed."""
    async with running_scenario(tmp_path, session_ms=LONG_SESSION_MS, is_steady=False) as scenario:
        brokers = [await scenario.start(number) for number in (11, 12)]
        for _ in range(2):
            suspended, epoch = await scenario.leader()
            scenario.cluster.pause(suspended)
            await scenario.wait_all_caught_up()
            assert all(broker.raft_client.epoch > epoch for broker in brokers)
            scenario.cluster.resume(suspended)
            await scenario.wait_all_caught_up()
        assert [broker.times_fenced for broker in brokers] == [0, 0]


@pytest.mark.slow
async def test_a_broker_is_killed_and_restarted(tmp_path: Path) -> None:
    """It cannot register until its old session has ended. Then it returns to every ISR."""
    async with running_scenario(tmp_path, session_ms=5000) as scenario:
        for number in (11, 12):
            await scenario.start(number)
        await scenario.brokers[12].forward(apis.CREATE_TOPICS, 7, create_topics_request("pairs", 2))
        scenario.kill(11)
        again = await scenario.start(11)
        assert set(again.errors) == {"BrokerRegistration: 101"}
        await scenario.wait_isr("pairs", 11, 12)
        await scenario.wait_all_caught_up()


@pytest.mark.slow
async def test_the_log_is_trimmed_under_brokers(tmp_path: Path) -> None:
    """A new broker and one that was suspended fetch the snapshot; one that follows the log does not need it."""
    # A snapshot is taken every second, and the log is kept from the last but one on: a broker may be a second behind.
    log = LogConfig(snapshot_bytes=8192, segment_bytes=4096, retention_ms=1500)
    async with running_scenario(tmp_path, log) as scenario:
        living, suspended = await scenario.start(11), await scenario.start(12, version=18)
        suspended.is_paused = True
        behind = suspended.raft_client.end_offset
        number = 0
        start = 0
        with trio.fail_after(3 * TIMEOUT_S):
            while start <= behind + 200:
                for _ in range(100):
                    number += 1
                    await scenario.client.ask_line(  # without a request id, since snapshots contain those
                        f"CONFIG SET group/g{number % 50} consumer.session.timeout.ms={45_000 + number % 1000}"
                    )
                starts = []
                for node in scenario.cluster.nodes.values():
                    async with open_client(str(node.line_address)) as client:
                        starts.append((await client.ask("STATUS")).pairs["log_start"])
                start = min(starts)  # type: ignore[assignment,type-var]
        new = await scenario.start(13)
        suspended.is_paused = False
        suspended.changed.set()
        await scenario.wait_all_caught_up()
        assert living.raft_client.snapshots_fetched == 0
        assert suspended.raft_client.snapshots_fetched >= 1
        assert new.raft_client.snapshots_fetched >= 1
        assert (
            suspended.raft_client.loader.brokers == living.raft_client.loader.brokers == new.raft_client.loader.brokers
        )
