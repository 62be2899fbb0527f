"""`yakt reassign` on Kafka's own brokers, under YAKt and under Kafka's own controller, while a producer writes.

Starting a cluster costs more than everything else, so each cluster goes through all tasks in one test.
"""

import json
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, asynccontextmanager
from functools import partial
from pathlib import Path
from typing import Any

import attrs
import pytest
import trio

from tests.kafka.lab import checks, load
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.kafka.lab.tools import Tools
from tests.kafka.real.reassigning import EARLIER_THROTTLES, SESSION_MS, TOPIC, WAIT_S, Scene, writing
from tests.ops.reassign.clusters import arguments
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import until
from yakt.lab.dev import processes
from yakt.lab.dev.brokers import BrokerProcess
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers
from yakt.ops.brokers.admin import Config, ConfigChange, Operation, Resource
from yakt.ops.brokers.cluster_arguments import open_admin
from yakt.ops.reassign.executor.refusals import MIN_ISR
from yakt.ops.reassign.sources import assignment_of_cluster, assignment_of_files

pytestmark = [pytest.mark.processes, pytest.mark.slow]

FIRST = "11:12,12:11,11:12,12:11,11:12,12:11"
"""Broker 13 is the new one."""


@asynccontextmanager
async def running(controller: str, tools: Tools, directory: Path) -> AsyncIterator[Scene]:
    """One controller, which is "yakt" or "kafka", and the brokers 11, 12 and 13."""
    [config], ports = for_brokers(configs_like_kafka(directory, nodes=1, base_port=0), 3)
    settings = attrs.evolve(config.controller, broker_session_timeout_ms=SESSION_MS)
    config = attrs.evolve(config, http=None, controller=settings)
    voters = [f"{config.node.id}@{config.kafka.listen}"]
    common: dict[str, Any] = {"voters": voters, "release": tools.release, "report": lambda _line: None}
    brokers = {
        broker_id: BrokerProcess(
            id=broker_id, port=port, cluster_id=config.cluster.id, directory=directory,
            log_path=directory / f"broker{broker_id}.log", **common,
            more={"initial.broker.registration.timeout.ms": "600000", "log.cleaner.enable": "false"},
        )
        for broker_id, port in ports.items()
    }  # fmt: skip
    servers: list[processes.Process] = [*brokers.values()]
    async with AsyncExitStack() as stack:
        if controller == "yakt":
            (await stack.enter_async_context(open_cluster([config], directory, lambda _line: None))).start(1)
        else:
            kafka = KafkaController(
                id=config.node.id, port=config.kafka.listen.port, data=directory / "kafka",
                log_path=directory / "kafka.log", more={"broker.session.timeout.ms": str(SESSION_MS)}, **common,
            )  # fmt: skip
            await trio.to_thread.run_sync(kafka.format, tools, config.cluster.id)
            servers.insert(0, kafka)
        nursery = await stack.enter_async_context(trio.open_nursery())
        stack.callback(processes.kill_all, servers)
        for server in servers:
            server.start(nursery)
        await processes.wait_serving(servers, WAIT_S)
        admin = await stack.enter_async_context(open_admin(arguments("--bootstrap-server", brokers[12].address)))
        yield Scene(brokers, tools, admin, directory, config if controller == "yakt" else None)


def count(replicas: dict[int, tuple[int, ...]]) -> list[int]:
    """The number of replicas on the brokers 11, 12 and 13."""
    return [sum(broker_id in one for one in replicas.values()) for broker_id in (11, 12, 13)]


async def fill_the_new_broker(scene: Scene) -> None:
    assert "moves=4 " in await scene.reassign("plan", "fill.json", "--balance")
    assert "skipped=0 remaining=0" in await scene.reassign("apply", "fill.json", "--throttle", "10MiB")
    await scene.wait_applied("fill.json")
    await scene.wait_replicas(lambda replicas: count(replicas) == [4, 4, 4])

    async def all_preferred_leaders_lead() -> bool:
        partitions = (await scene.admin.metadata([TOPIC])).topics[TOPIC].partitions
        return sorted(one.leader for one in partitions.values()) == [11, 11, 12, 12, 13, 13]

    await until(all_preferred_leaders_lead)


async def drain_a_broker(scene: Scene) -> None:
    assert "OK partitions=4 moves=4 " in await scene.reassign("plan", "drain.json", "--drain", "11")
    said = await scene.reassign("apply", "drain.json", "--throttle", "10MiB")
    assert "broker 11 is empty" in said
    assert "OK done=4 skipped=0 remaining=0" in said
    await scene.wait_applied("drain.json")
    await scene.wait_replicas(lambda replicas: count(replicas) == [0, 6, 6])


async def exchange_files_with_kafkas_tool(scene: Scene) -> None:
    await scene.reassign("plan", "ours.json", "--balance")
    said = await scene.tool(
        "reassign-partitions", "--execute", "--reassignment-json-file", str(scene.directory / "ours.json")
    )
    assert "Successfully started partition reassignments" in said
    await scene.wait_applied("ours.json")

    (topics := scene.directory / "topics.json").write_text(json.dumps({"version": 1, "topics": [{"topic": TOPIC}]}))
    said = await scene.tool(
        "reassign-partitions", "--generate", "--topics-to-move-json-file", str(topics), "--broker-list", "11,13"
    )
    _current, proposed = (line for line in said.splitlines() if line.startswith("{"))
    (scene.directory / "theirs.json").write_text(proposed)
    assert "OK done=6 skipped=0" in await scene.reassign("apply", "theirs.json", "--throttle", "10MiB")
    await scene.wait_applied("theirs.json")
    await scene.wait_replicas(lambda replicas: count(replicas) == [6, 0, 6])


async def notice_a_cordon(scene: Scene) -> None:
    change = ConfigChange("cordoned.log.dirs", Operation.SET, "*")
    assert await scene.admin.alter_configs({Resource.broker(13): [change]}) == {}

    async def is_shown() -> bool:
        [directory] = (await scene.admin.describe_log_dirs({13: ()}))[13]
        return directory.is_cordoned

    await until(is_shown)
    assert "broker 13 is cordoned" in await scene.reassign("plan", "unused.json", "--balance")

    async def shows_the_cordon(source: Callable[[Any], Any], place: object) -> bool:
        found = await trio.to_thread.run_sync(source, place)
        return [broker.id for broker in found.brokers if broker.is_cordoned] == [13]

    if scene.node is not None:
        await until(partial(shows_the_cordon, assignment_of_cluster, arguments("--server", scene.node.line.listen)))
        await until(partial(shows_the_cordon, assignment_of_files, scene.node.node.data))


async def replace_a_stopped_broker(scene: Scene) -> None:
    """Kafka 3.9 does not list a fenced broker at all."""
    await processes.stop([scene.brokers[13]], WAIT_S, print)

    async def is_fenced() -> bool:
        async with open_admin(arguments("--bootstrap-server", scene.bootstrap)) as admin:
            return 13 not in (await admin.metadata(())).brokers

    await until(is_fenced)
    assert "moves=0 " in await scene.reassign("plan", "leaders.json", "--leaders")
    assert "moves=6 " in await scene.reassign("plan", "dead.json", "--drain", "13")
    await scene.reassign("apply", "dead.json", "--throttle", "10MiB")
    await scene.wait_applied("dead.json")


@pytest.mark.parametrize(
    ("controller", "version"), [("yakt", NEWEST), ("yakt", OLDEST), ("kafka", OLDEST), ("kafka", NEWEST)]
)
@BEFORE_RELEASE
async def test_replicas_move_and_every_acknowledged_record_stays(
    kafka_tools: Callable[[str], Tools], controller: str, version: str, tmp_path: Path
) -> None:
    async with running(controller, kafka_tools(version), tmp_path) as scene:
        if (controller, version) == ("yakt", NEWEST):  # The node has the level of 3.9, without cordons.
            defaults = "--entity-type", "brokers", "--entity-default"
            await scene.tool("configs", "--alter", *defaults, "--add-config", "min.insync.replicas=1")
            await scene.tool("features", "upgrade", "--release-version", version.rpartition(".")[0])
        await scene.tool("topics", "--create", "--topic", TOPIC, "--replica-assignment", FIRST)
        await scene.wait_replicas(lambda replicas: count(replicas) == [6, 6, 0])
        earlier = {
            resource: [ConfigChange(key, Operation.SET, value) for key, value in values.items()]
            for resource, values in EARLIER_THROTTLES.items()
        }
        assert await scene.admin.alter_configs(earlier) == {}
        await until(scene.has_only_earlier_throttles)
        async with writing(scene):
            await fill_the_new_broker(scene)
            await drain_a_broker(scene)
            await exchange_files_with_kafkas_tool(scene)
            if version == NEWEST:
                await notice_a_cordon(scene)
            await until(scene.has_only_earlier_throttles)
            await replace_a_stopped_broker(scene)
        await until(scene.has_only_earlier_throttles)
        assert list((await scene.admin.metadata()).topics) == [TOPIC]
        read = await trio.to_thread.run_sync(load.read_all, scene.bootstrap, TOPIC)
    print(f"{len(scene.results.acknowledged)} records were acknowledged, and {len(read)} read back")
    assert checks.check_results(scene.results, read) == []
    assert scene.results.refused == {}


@pytest.mark.parametrize("version", [NEWEST, OLDEST])
@BEFORE_RELEASE
async def test_a_broker_with_single_replicas_is_drained_under_the_clusters_min_isr_of_two(
    kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path
) -> None:
    async def has_clusters_min_isr() -> bool:
        topic = Resource.topic(TOPIC)
        found = await scene.admin.describe_configs([topic], (MIN_ISR,))
        return found[topic] == {MIN_ISR: Config("2", is_own=False)}

    async with running("yakt", kafka_tools(version), tmp_path) as scene:
        defaults = "--entity-type", "brokers", "--entity-default"
        await scene.tool("configs", "--alter", *defaults, "--add-config", f"{MIN_ISR}=2")
        await scene.tool("topics", "--create", "--topic", TOPIC, "--replica-assignment", "11,11")
        await until(has_clusters_min_isr)
        async with writing(scene):
            await scene.wait_written(2000)
            await scene.reassign("plan", "drain.json", "--drain", "11")
            said = await scene.reassign("apply", "drain.json", "--throttle", "20KiB")
            assert "broker 11 is empty" in said
            assert "min ISR" not in said
            await scene.wait_applied("drain.json")
        await until(has_clusters_min_isr)
        read = await trio.to_thread.run_sync(load.read_all, scene.bootstrap, TOPIC)
    assert checks.check_results(scene.results, read) == []
    assert scene.results.refused == {}
