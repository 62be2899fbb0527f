"""Brokers that return to a node which has a week of log that they lack."""

import re
import shutil
import time
from types import SimpleNamespace

import pytest
import trio

from tests.kafka.lab.one_controller import brokers_on, in_thread
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support.cluster import ask, ok
from tests.support.polling import until
from yakt.batch import RecordBatch
from yakt.metadata.codec import encode
from yakt.metadata.records import NoOpRecord
from yakt.server.parts import new_uuid
from yakt.server.settings import log_limits
from yakt.storage.store import open_store
from yakt.wire.batch import seal

pytestmark = [pytest.mark.processes, pytest.mark.slow, BEFORE_RELEASE]
HOUR_RECORDS = 7200
FIRST_CHECK = "log.initial.task.delay.ms"


def append_a_week_of_no_ops(config, epoch):
    voters = {voter.id: str(voter.address) for voter in config.cluster.voters}
    node = config.node
    store = open_store(node.data, config.cluster.id, node.id, new_uuid, voters=voters, limits=log_limits(config))
    sealed = seal([encode(NoOpRecord())], int(time.time() * 1000))
    for _ in range(7 * 24):
        store.append([RecordBatch(store.end_offset + number, epoch, 1, *sealed) for number in range(HOUR_RECORDS)])
        store.note_committed(store.end_offset)
        flush = store.begin_flush()
        flush.run()
        store.finish_flush(flush)
    store.close()


async def is_fenced(node, broker):
    rows, _ = await ask(node, f"BROKER SHOW {broker.id}")
    return rows[0].pairs["fenced"]


def snapshots_in(directory):
    return {path.name for path in directory.glob("__cluster_metadata-0/0*.checkpoint")}


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
async def test_only_a_starting_broker_gets_the_snapshot_and_it_never_uses_an_old_retention(
    kafka_tools, tmp_path, version
):
    properties = {
        FIRST_CHECK: "3600000",
        "log.retention.check.interval.ms": "100",
        "metadata.log.max.record.bytes.between.snapshots": str(2**40),  # So any snapshot is a downloaded one.
    }
    async with brokers_on("yakt", kafka_tools(version), tmp_path, 2, properties) as servers:
        node = servers.node(1)
        starting, running = servers.brokers.values()
        records = Records(SimpleNamespace(bootstrap=starting.address))
        for topic in "orders", "expiring":
            await ok(node, f"TOPIC CREATE {topic} assignment=[[11]] config.retention.ms=1000")
        await ok(node, "TOPIC CREATE deleted assignment=[[12]]")
        await ok(node, "SNAPSHOT CREATE wait=true")
        await in_thread(records.produce, "orders", "expiring", "deleted")

        servers.pause(running.id)
        starting.terminate()
        await starting.wait_until("down")
        older = max(node.config.node.data.glob("__cluster_metadata-0/0*.checkpoint"))
        shutil.copy(older, starting.data[0] / "__cluster_metadata-0")
        await until(lambda: is_fenced(node, running))
        epoch = (await ok(node, "QUORUM SHOW")).pairs["epoch"]
        await node.kill()
        await in_thread(append_a_week_of_no_ops, node.config, epoch)
        servers.start(node.id)
        await servers.wait_serving(node.id)
        for line in "CONFIG SET topic/orders retention.ms=-1", "TOPIC DELETE deleted", "SNAPSHOT CREATE wait=true":
            await ok(node, f"{line} timeout=120000")

        starting.more = properties | {FIRST_CHECK: "0"}
        servers.start(starting.id)
        with trio.fail_after(600):
            await starting.wait_until("serving")
        await until(lambda: all(int(path.stem) for path in segments_of(starting, "expiring")))
        assert await in_thread(records.read, "orders") == records.acknowledged["orders"]
        newest = max(snapshots_in(node.config.node.data))
        # If Kafka loaded this snapshot on top of the broker's own, it could lose SCRAM users.
        loaded = re.findall(r"handleLoadSnapshot\(([\d-]+)\)", starting.log_path.read_text())
        assert set(loaded) == {newest.removesuffix(".checkpoint")}
        published = re.findall(r"Publishing initial metadata at offset \D+(\d+)", starting.log_path.read_text())
        assert int(published[-1]) + 1 >= int(newest.partition("-")[0])

        servers.start(running.id)
        await until(lambda: not segments_of(running, "deleted"), within_s=600)
        assert snapshots_in(running.data[0]) == set()
