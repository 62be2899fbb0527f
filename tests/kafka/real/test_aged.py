"""`tests.support.aged` writes what running controllers write, and such a directory moves between YAKt and Kafka."""

from contextlib import ExitStack
from itertools import pairwise
from statistics import median

import attrs
import pytest
import trio

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.combined import HANGS_S, combined_servers
from tests.kafka.lab.kafka_controller import KafkaController
from tests.kafka.lab.releases import NEWEST
from tests.ops.backup.commands import start, yakt
from tests.support.aged import WEEK_HOURS, write_aged
from tests.support.cluster import ask, ok
from tests.support.follower import following
from tests.support.kafka_defaults import configs_like_kafka
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.logfiles.held_files import hold_files
from yakt.logfiles.stretches import Break, scan
from yakt.ops.log.snapshots import SnapshotImages
from yakt.wire.no_ops import NoOpRun

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
INTERVAL_MS = 30_000
SNAPSHOTS = 6
QUIET_SNAPSHOTS = 4
"""The broker has registered before the first of the last so many snapshots."""


def with_short_interval(config):
    return attrs.evolve(config, log=attrs.evolve(config.log, snapshot_interval_ms=INTERVAL_MS))


def shape_of(data):
    """What the directory has between its last snapshots."""
    with ExitStack() as closing:
        files = hold_files(data, closing)
        snapshots = files.snapshots[-QUIET_SNAPSHOTS:]
        first, last = snapshots[0][0].offset, snapshots[-1][0].offset
        found = [one[2] for one in scan(files.segments) if not isinstance(one, Break)]
        times_ms = [ms for run in found if isinstance(run, NoOpRun) for ms in run.between(first, last).timestamps_ms()]
        images = SnapshotImages()
        return {
            "share of records in runs": len(times_ms) / (last - first),
            "ms between NoOps": median(later - earlier for earlier, later in pairwise(times_ms)),
            "records between snapshots": (last - first) / (QUIET_SNAPSHOTS - 1),
            "different snapshots": len({images.load(file, snapshot_id)[0] for snapshot_id, file in snapshots}),
        }


def test_an_aged_directory_looks_like_those_of_a_node_and_of_kafka_with_a_broker(kafka_tools, tmp_path):
    async def watch(node_data):
        interval = {"metadata.log.max.snapshot.interval.ms": str(INTERVAL_MS)}
        async with combined_servers(kafka_tools(NEWEST), tmp_path, 1, 0, interval) as kafka:
            directories = {"YAKt": node_data, "Kafka": kafka.servers[0].data}
            with trio.fail_after(2 * HANGS_S):
                while any(len([*data.glob("*/0*.checkpoint")]) <= SNAPSHOTS for data in directories.values()):  # noqa: ASYNC110
                    await trio.sleep(1)  # No event tells of Kafka's snapshots.
            return {name: shape_of(data) for name, data in directories.items()}

    [config] = map(with_short_interval, configs_like_kafka(tmp_path / "aged", nodes=1, base_port=0))
    write_aged([config], SNAPSHOTS * INTERVAL_MS / 3_600_000)
    written = shape_of(config.node.data)
    with running_cluster([NEWEST], tmp_path, kafka_tools, with_short_interval) as cluster:
        shapes = trio.run(watch, cluster.processes.node(1).config.node.data)
    print({"written": written, **shapes})
    assert shapes == dict.fromkeys(shapes, pytest.approx(written, rel=0.1))


async def authors(node):
    rows, end = await ask(node, "HISTORY topic/old")
    assert end.kind == "ok", end
    return {row.pairs.get("by") for row in rows}


async def test_a_week_of_history_moves_to_kafka_is_followed_there_and_moves_back(kafka_tools, tmp_path):
    [config] = configs_like_kafka(tmp_path, nodes=1, base_port=0)
    end_offset = write_aged([config], WEEK_HOURS - 1).end_offset
    days = {f"day-{day}" for day in range(8)}
    address = config.kafka.listen
    controller = KafkaController(
        id=1, port=address.port, voters=[f"1@{address}"], data=config.node.data,
        release=kafka_tools(NEWEST).release, log_path=tmp_path / "kafka.log", report=print,
    )  # fmt: skip
    async with trio.open_nursery() as nursery:
        try:
            controller.start(nursery)
            await processes.wait_serving([controller], HANGS_S)
            async with following(tmp_path, str(address), "--data", str(tmp_path / "followed")) as follower:
                with trio.fail_after(HANGS_S):
                    while (await ok(follower, "STATUS")).pairs["applied"] < end_offset:  # noqa: ASYNC110
                        await trio.sleep(0.5)  # NoOps cause no event.
                assert await authors(follower) >= days
        finally:
            await processes.stop([controller], 20, print)

    assert "no errors found" in await yakt("log", "--verify", str(config.node.data), str(tmp_path / "followed"))
    async with open_cluster([config], tmp_path, print) as cluster:
        await yakt("check-config", str(cluster.node(1).config_path), "--from-kafka", str(controller.properties_path))
        await start(cluster, 1)
        assert await authors(cluster.node(1)) >= days
