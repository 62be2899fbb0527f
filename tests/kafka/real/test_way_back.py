"""Kafka's controllers start on a directory with everything that only YAKt writes, and YAKt goes on after them."""

import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path

import attrs
import pytest
import trio

from tests.kafka.lab.kafka_controller import AT_3_9, KafkaController
from tests.kafka.lab.releases import EACH_RELEASE, NEWEST
from tests.kafka.lab.tools import Tools
from tests.ops.backup.commands import restore, start, yakt
from tests.support.cluster import ask, ok
from tests.support.kafka_defaults import configs_like_kafka
from yakt.batch import LeaderChange
from yakt.ids import ZERO_UUID, Offset
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import Cluster, open_cluster
from yakt.storage import format as fmt
from yakt.storage.disk import FailStopDisk
from yakt.storage.files import OsFiles
from yakt.storage.replaced import keep_replaced
from yakt.wire import batch as wire

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
START_S = 180.0


@pytest.mark.parametrize("version", EACH_RELEASE)
async def test_a_controller_of_kafka_starts_on_the_directory_of_a_restored_node(
    kafka_tools: Callable[[str], Tools], version: str, tmp_path: Path
) -> None:
    tools = kafka_tools(version)
    [config] = [attrs.evolve(one, http=None) for one in configs_like_kafka(tmp_path, nodes=1, base_port=0)]
    assert config.kafka is not None
    data, address = config.node.data, config.kafka.listen
    async with open_cluster([config], tmp_path, lambda line: None) as cluster:
        node = cluster.node(1)
        await start(cluster, 1)
        await ok(node, "CONFIG SET broker/ log.retention.ms=777000 timeout=60000")
        await yakt("snapshot", "save", str(tmp_path / "backup"), "--server", str(node.line_address))
        await cluster.kill(1)
        await restore(node, tmp_path / "backup")
        await start(cluster, 1)
        await ok(node, "CONFIG SET broker/ message.max.bytes=888000 timeout=60000")
        with trio.fail_after(60):
            while not (data / fmt.INDEX).exists():  # noqa: ASYNC110
                await trio.sleep(0.1)
    segment = max((data / fmt.LOG_DIRECTORY).glob("*.log"))
    shutil.copy(segment, data / fmt.truncated_name(1, Offset(int(segment.stem))))  # a lone node never truncates
    replaced = [str(path.relative_to(data)) for path in (*data.glob("*/*.checkpoint"), segment)]
    keep_replaced(FailStopDisk(OsFiles(data)), replaced)
    assert (data / fmt.REPLACED_DIRECTORY / segment.name).exists()
    own_files = {"yakt.voters", "yakt.history", "yakt.high-watermark", "yakt.checked"}
    assert own_files <= {path.name for path in data.iterdir()}
    controls = [record for batch in wire.split(segment.read_bytes()) for record in batch.control]
    assert any(isinstance(record, LeaderChange) and record.lineage_id != ZERO_UUID for record in controls)
    history = (data / "yakt.history").read_bytes()

    controller = KafkaController(
        id=1, port=address.port, voters=[f"1@{address}"], data=data, release=tools.release,
        log_path=tmp_path / "kafka.log", report=lambda line: None,
    )  # fmt: skip
    configs = partial(
        tools, "configs", "--bootstrap-controller", str(address), "--entity-type", "brokers", "--entity-default"
    )
    async with trio.open_nursery() as nursery:
        try:
            controller.start(nursery)
            await processes.wait_serving([controller], START_S)
            described = await trio.to_thread.run_sync(configs, "--describe")
            assert "log.retention.ms=777000" in described
            assert "message.max.bytes=888000" in described
            await trio.to_thread.run_sync(configs, "--alter", "--add-config", "log.segment.bytes=9990000")
            await processes.stop([controller], 60, lambda line: None)
            await controller.wait_until("down")
        finally:
            processes.kill_all([controller])
    assert "ERROR" not in controller.log_path.read_text()

    async with open_cluster([config], tmp_path, lambda line: None) as cluster:
        await start(cluster, 1)
        rows, _ = await ask(cluster.node(1), "CONFIG GET broker/ timeout=60000")
        assert {row.pairs["key"] for row in rows} == {"log.retention.ms", "message.max.bytes", "log.segment.bytes"}
        await ok(cluster.node(1), "CONFIG DELETE broker/ log.segment.bytes timeout=60000")
    assert (data / "yakt.history").read_bytes() == history
    assert "no errors found" in await yakt("log", "--verify", str(data))


async def cluster_that_leaves_for_kafka(tools, tmp_path):
    """The configurations of three stopped nodes, and Kafka's controllers for their directories."""
    configs = [attrs.evolve(one, http=None) for one in configs_like_kafka(tmp_path, nodes=3, base_port=0)]
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        await start(cluster, 1, 2, 3)
        await ok(cluster.node(1), "CONFIG SET broker/ log.retention.ms=777000 timeout=60000")
        await wait_for_all_voters(cluster)
    voters = [f"{one.node.id}@{one.kafka.listen}" for one in configs]
    controllers = [
        KafkaController(
            id=one.node.id, port=one.kafka.listen.port, voters=voters, data=one.node.data, release=tools.release,
            log_path=tmp_path / f"kafka{one.node.id}.log", report=lambda line: None,
        )
        for one in configs
    ]  # fmt: skip
    return configs, controllers


def log_size(controller):
    return sum(segment.stat().st_size for segment in controller.data.glob("*/*.log"))


async def test_a_voter_that_missed_the_time_under_kafka_votes_again_by_the_manuals_steps(kafka_tools, tmp_path):
    configs, controllers = await cluster_that_leaves_for_kafka(kafka_tools(NEWEST), tmp_path)
    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        # A restore, as in the migration of combined servers, gives the lineage a name that Kafka does not keep.
        for config in configs:
            config.node.data.rename(tmp_path / f"old{config.node.id}")
        await restore(cluster.node(1), tmp_path / "old1", "--one-node")
        await start(cluster, 1, 2, 3)
        await wait_for_all_voters(cluster)

    majority = controllers[:2]
    size_before = max(map(log_size, majority))
    async with trio.open_nursery() as nursery:
        try:
            for controller in majority:
                controller.start(nursery)
            with trio.fail_after(START_S):
                while min(map(log_size, majority)) <= size_before:  # noqa: ASYNC110 - processes
                    await trio.sleep(0.1)
            await processes.stop(majority, 60, lambda line: None)
            for controller in majority:
                await controller.wait_until("down")
        finally:
            processes.kill_all(majority)

    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        await start(cluster, 1, 2)
        await ok(cluster.node(1), "CONFIG SET broker/ log.retention.ms=888000 timeout=60000")
        await start(cluster, 3)
        with trio.fail_after(60):
            while "other_lineage" not in str(await ask(cluster.node(3), "HEALTH")):  # noqa: ASYNC110 - a process
                await trio.sleep(0.1)

        await processes.stop([cluster.node(3)], 60, lambda line: None)
        await cluster.node(3).wait_until("down")
        configs[2].node.data.rename(tmp_path / "away")
        await start(cluster, 3)
        await ok(cluster.node(1), "QUORUM ENSURE id=3 timeout=60000")
        await wait_for_all_voters(cluster)


async def test_two_disks_that_are_replaced_under_kafka_vote_when_yakt_is_back(
    kafka_tools: Callable[[str], Tools], tmp_path: Path
) -> None:
    tools = kafka_tools(NEWEST)
    configs, controllers = await cluster_that_leaves_for_kafka(tools, tmp_path)
    async with trio.open_nursery() as nursery:
        try:
            for controller in controllers:
                controller.start(nursery)
            await processes.wait_serving(controllers, START_S)
            for controller in controllers[1:]:  # A controller serves when it has caught up.
                await processes.stop([controller], 60, lambda line: None)
                await controller.wait_until("down")
                shutil.rmtree(controller.data)
                await trio.to_thread.run_sync(controller.format, tools, configs[0].cluster.id, *AT_3_9)
                controller.start(nursery)
                await processes.wait_serving([controller], START_S)
            await processes.stop(controllers, 60, lambda line: None)
            for controller in controllers:
                await controller.wait_until("down")
        finally:
            processes.kill_all(controllers)

    async with open_cluster(configs, tmp_path, lambda line: None) as cluster:
        await start(cluster, 1, 2, 3)
        await wait_for_all_voters(cluster)
        rows, _ = await ask(cluster.node(3), "CONFIG GET broker/ timeout=60000")
        assert [row.pairs["value"] for row in rows] == ["777000"]
        assert "Kafka has led this log since this node last ran" in cluster.node(1).log_path.read_text()


async def wait_for_all_voters(cluster: Cluster) -> None:
    with trio.fail_after(60):
        while (await ask(cluster.node(1), "HEALTH"))[1].pairs.get("tolerates") != 1:  # noqa: ASYNC110 - a process
            await trio.sleep(0.1)
