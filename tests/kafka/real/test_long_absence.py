"""Brokers that return to a node which has a week of log that they lack."""

import re
import shutil
import time
from types import SimpleNamespace

import attrs
import pytest
import trio

from tests.kafka.lab.one_controller import brokers_on, in_thread
from tests.kafka.lab.records import Records, segments_of
from tests.kafka.lab.releases import BEFORE_RELEASE, NEWEST, OLDEST
from tests.support.cluster import ask, find_leader, ok
from tests.support.kafka_defaults import configs_like_kafka
from tests.support.polling import until
from yakt.batch import RecordBatch
from yakt.lab.dev import processes
from yakt.lab.dev.cluster import open_cluster
from yakt.lab.dev.configs import for_brokers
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


def loaded_snapshots(broker):
    return set(re.findall(r"handleLoadSnapshot\(([\d-]+)\)", broker.log_path.read_text()))


def first_published_end(broker):
    """The end offset of the first state on which the broker's last process has acted."""
    return int(re.findall(r"Publishing initial metadata at offset \D+(\d+)", broker.log_path.read_text())[-1]) + 1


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
        assert loaded_snapshots(starting) == {newest.removesuffix(".checkpoint")}
        assert first_published_end(starting) >= int(newest.partition("-")[0])

        servers.start(running.id)
        await until(lambda: not segments_of(running, "deleted"), within_s=600)
        assert snapshots_in(running.data[0]) == set()


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
async def test_a_broker_that_meets_a_leader_before_its_first_commit_never_uses_an_old_retention(
    kafka_tools, tmp_path, version
):
    """A voter and the broker miss a week. Another voter fails, so commits wait until the first has caught up."""
    tools = kafka_tools(version)
    properties = {FIRST_CHECK: "3600000", "log.retention.check.interval.ms": "100"}
    configs, ports = for_brokers(configs_like_kafka(tmp_path, nodes=3, base_port=0), 1)
    async with open_cluster(configs, tmp_path, print) as servers:
        node = servers.node(1)
        broker = servers.add_broker(11, ports[11], tools.release, more=properties)
        for process_id in 1, 2, 3, 11:
            servers.start(process_id)
        await processes.wait_serving([*servers.nodes.values(), broker], 300)
        records = Records(SimpleNamespace(bootstrap=broker.address))
        for topic in "orders", "expiring":
            await ok(node, f"TOPIC CREATE {topic} assignment=[[11]] config.retention.ms=1000")
        await in_thread(records.produce, "orders", "expiring")

        broker.terminate()
        await broker.wait_until("down")
        node, _ = await find_leader(servers)
        failing, lagging = (other for other in servers.nodes.values() if other is not node)
        for server in lagging, failing:
            await server.kill()
        node.terminate()
        await node.wait_until("down")
        await in_thread(append_a_week_of_no_ops, node.config, last_epoch(node))
        for server in node, failing:
            servers.start(server.id)
        await servers.wait_serving(node.id, failing.id)
        await until(lambda: ask(node, "BROKER LIST"), lambda reply: reply[1].kind == "ok", within_s=600)
        raised = await ok(node, "CONFIG SET topic/orders retention.ms=-1 timeout=120000")
        await ok(node, "SNAPSHOT CREATE wait=true timeout=120000")
        for server in failing, node:
            await server.kill()

        # The broker is already looking for a leader when there is one.
        broker.more = properties | {FIRST_CHECK: "0", "initial.broker.registration.timeout.ms": "600000"}
        starts = broker.log_path.read_text().count("[BrokerServer id=11] Starting broker")
        servers.start(11)
        await until(lambda: broker.log_path.read_text().count("[BrokerServer id=11] Starting broker") > starts)
        for server in node, lagging:
            servers.start(server.id)
        with trio.fail_after(900):
            await broker.wait_until("serving")
        await until(lambda: all(int(path.stem) for path in segments_of(broker, "expiring")))
        surviving = await in_thread(records.read, "orders")
        print(f"{len(surviving)} of {len(records.acknowledged['orders'])} records survive")
        assert surviving == records.acknowledged["orders"]
        assert first_published_end(broker) > raised.pairs["offset"]


def last_epoch(node):
    return int((node.config.node.data / "__cluster_metadata-0/leader-epoch-checkpoint").read_text().split()[-2])


@pytest.mark.parametrize("version", [OLDEST, NEWEST])
async def test_a_starting_broker_that_has_begun_to_replay_gets_no_newer_snapshot(kafka_tools, tmp_path, version):
    """The broker loads the only snapshot. While it fetches a week of log, the node writes another, and restarts."""
    tools = kafka_tools(version)
    [config], ports = for_brokers(configs_like_kafka(tmp_path, nodes=1, base_port=0), 1)
    # Half of the retention is an upper limit for `snapshot_bytes`, and by default less than a week of log.
    on_request = attrs.evolve(config.log, snapshot_bytes=2**40, snapshot_interval_ms=2**40, retention_bytes=2**41)
    async with open_cluster([attrs.evolve(config, log=on_request)], tmp_path, print) as servers:
        node = servers.node(1)
        servers.start(1)
        await servers.wait_serving()
        await ok(node, "CONFIG SET broker/ log.retention.ms=1000000000")
        first = (await ok(node, "SNAPSHOT CREATE wait=true")).pairs["id"]
        await node.kill()
        await in_thread(append_a_week_of_no_ops, node.config, last_epoch(node))
        servers.start(1)
        await servers.wait_serving()

        more = {"metadata.log.max.record.bytes.between.snapshots": str(2**40)}
        broker = servers.add_broker(11, ports[11], tools.release, more=more)
        servers.start(11)
        await until(lambda: broker.log_path.exists() and "Publishing initial metadata" in broker.log_path.read_text())
        servers.pause(11)
        assert first_published_end(broker) < 24 * HOUR_RECORDS
        await ok(node, "SNAPSHOT CREATE wait=true timeout=120000")
        await node.kill()
        servers.start(1)
        await servers.wait_serving()
        servers.resume(11)

        with trio.fail_after(900):
            await broker.wait_until("serving")
        assert loaded_snapshots(broker) == {first}
