"""Rolls and reassignments keep the records that a leader has accepted with acks=1 while it was under min ISR."""

import json
from contextlib import suppress
from functools import partial
from random import Random

import pytest
import trio
from confluent_kafka import Producer

from tests.kafka.lab.cluster import running_cluster
from tests.kafka.lab.load import read_all
from tests.kafka.lab.one_controller import START_S, brokers_on, create_topic, in_thread, wait_for_isr
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.ops.roll.rolls import Rolls
from yakt.lab.dev.configs import dev_configs, for_brokers
from yakt.lab.dev.own_command import yakt_command

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
RECORDS = 400
# Each fetch waits for half a second and brings one batch, so a small backlog takes as long as a large one.
SLOW_FETCHES = {"replica.fetch.min.bytes": "1000000", "replica.fetch.max.bytes": "12000"}
BATCH_RECORDS = 10


def write(broker, topics, count, acks):
    settings = {"acks": acks, "batch.num.messages": BATCH_RECORDS, "queue.buffering.max.messages": 0, "log_level": 0}
    producer = Producer({"bootstrap.servers": broker.address, **settings})
    errors = []
    for topic in topics:
        for _ in range(count):
            producer.produce(topic, "x" * 1000, on_delivery=lambda error, _: errors.append(error))
    assert (producer.flush(START_S), set(errors)) == (0, {None})


async def restart(servers, topics, broker_id):
    """Broker 11 misses `RECORDS` records of each topic."""
    servers.terminate(broker_id)
    await servers.process(broker_id).wait_until("down")
    if broker_id == 11:
        await in_thread(write, servers.brokers[12], topics, RECORDS, 1)
    servers.start(broker_id)


async def count_kept(broker, topics):
    await in_thread(write, broker, topics, 1, "all")  # The high watermark has then passed all earlier records.
    return {topic: len(await in_thread(read_all, broker.address, topic)) - 1 for topic in topics}


async def roll(servers, directory):
    """Broker 11 gets one topic by the roll's election, and the other by the next restart. The roll is resumed once."""
    topics = {"elected": [11, 12], "inherited": [12, 11]}
    for topic, replicas in topics.items():
        await create_topic(servers.brokers[12], topic, replicas)
    options = ("--only", "brokers", "--except-unavoidable", "--canary", "0")
    with Rolls(directory, servers.brokers, "--bootstrap-server", servers.brokers[12].address, *options) as rolls:
        rolls.start()
        assert (await in_thread(rolls.until, "command"))["id"] == 11
        await restart(servers, topics, 11)
        rolls.answer(11)
        await servers.wait_serving(11)
        await wait_for_isr(servers.brokers[12], "elected", [11, 12])
        token = trio.lowlevel.current_trio_token()
        status = await in_thread(rolls.run, partial(trio.from_thread.run, restart, servers, topics, trio_token=token))
        assert (status, set(rolls.values("restarted", "unelected"))) == (0, {0}), rolls.errors
    return await count_kept(servers.brokers[11], topics)


async def reassign(servers, directory):
    """Broker 11 becomes the preferred leader just after it has joined the ISR."""
    leader = servers.brokers[12]
    await create_topic(leader, "reordered", [12, 11])
    plan = directory / "plan.json"
    entry = {"topic": "reordered", "partition": 0, "replicas": [11, 12]}
    plan.write_text(json.dumps({"version": 1, "partitions": [entry]}))
    await restart(servers, ["reordered"], 11)
    await servers.wait_serving(11)
    options = ("--throttle", "none", "--bootstrap-server", leader.address)
    await trio.run_process(yakt_command("reassign", "apply", str(plan), *options))
    kept = await count_kept(leader, ["reordered"])
    assert await wait_for_isr(leader, "reordered", [11, 12]) == 11
    return kept


@pytest.mark.parametrize(("controller", "version"), [("yakt", NEWEST), ("kafka", OLDEST)])
async def test_a_follower_that_joins_with_its_first_fetch_leads_only_with_all_records(
    kafka_tools, tmp_path, controller, version
):
    properties = {**SLOW_FETCHES, "auto.leader.rebalance.enable": "false"}
    async with brokers_on(controller, kafka_tools(version), tmp_path, 2, properties) as servers:
        kept = await roll(servers, tmp_path) | await reassign(servers, tmp_path)
    assert kept == {"elected": RECORDS, "inherited": RECORDS, "reordered": RECORDS}


# --- a steady lag

PARTITIONS = 30
DELAY_S = 3


async def relay_late(port, follower):
    """Relay a follower's connection to its leader, whose responses arrive `DELAY_S` late."""

    async def copy(source, target, delay_s):
        with suppress(trio.BrokenResourceError):
            while data := await source.receive_some(2**22):
                await trio.sleep(delay_s)
                await target.send_all(data)
        nursery.cancel_scope.cancel()

    async with await trio.open_tcp_stream("127.0.0.1", port) as leader, trio.open_nursery() as nursery:
        nursery.start_soon(copy, follower, leader, 0)
        nursery.start_soon(copy, leader, follower, DELAY_S)


async def write_unevenly(broker, task_status):
    """The first partition gets five bursts a second, and the last one about three a minute."""
    producer = Producer({"bootstrap.servers": broker.address, "acks": 1, "log_level": 0})
    random = Random(0)
    producer.produce("orders", "x")
    assert await in_thread(producer.flush, START_S) == 0
    task_status.started()
    while True:
        for number in range(PARTITIONS):
            if random.random() < 0.85**number:
                for _ in range(random.choice((1, 3, 20))):
                    producer.produce("orders", "x", partition=number)
        producer.poll(0)
        await trio.sleep(0.2)


async def start_roll_behind_slow_link(cluster, directory):
    """Returns the roll's warnings, and the partitions at the moment of its first restart command."""
    _, ports = for_brokers(dev_configs(directory, nodes=1, base_port=0), 2)
    async with trio.open_nursery() as nursery:
        for broker_id, port in ports.items():
            [relay] = await nursery.start(partial(trio.serve_tcp, partial(relay_late, port), 0, host="127.0.0.1"))
            broker = cluster.broker(broker_id)
            listeners = f"PLAINTEXT://{broker.address},REPLICATION://127.0.0.1"
            broker.more = {
                "listeners": f"{listeners}:{port}",
                "advertised.listeners": f"{listeners}:{relay.socket.getsockname()[1]}",
                "inter.broker.listener.name": "REPLICATION",
                "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,REPLICATION:PLAINTEXT,CONTROLLER:PLAINTEXT",
            }
        await in_thread(cluster.start, 11, 12)
        await in_thread(cluster.ask, f"TOPIC CREATE orders assignment=[{','.join(['[11,12]'] * PARTITIONS)}]")
        await in_thread(cluster.ask, "CONFIG SET topic/orders min.insync.replicas=1")
        for broker_id in ports:
            await wait_for_isr(cluster.broker(broker_id), "orders", [11, 12])
        await nursery.start(write_unevenly, cluster.broker(11))

        with Rolls(directory, [11], "--bootstrap-server", cluster.bootstrap, "--only", "11") as rolls:
            rolls.start("--timeout", "10min")
            await in_thread(rolls.until, "command")
            shown = await in_thread(cluster.ask, "TOPIC SHOW orders")
        nursery.cancel_scope.cancel()
    return rolls.errors, [row.pairs for row in shown.rows]


def test_a_roll_starts_while_a_follower_in_the_isr_stays_some_seconds_behind(kafka_tools, tmp_path):
    with running_cluster([NEWEST] * 2, tmp_path, kafka_tools, has_brokers_up=False) as cluster:
        warnings, partitions = cluster.call(start_roll_behind_slow_link, cluster, tmp_path)
    assert "from broker 11 does not keep up" in warnings
    assert [partition["isr"] for partition in partitions] == [[11, 12]] * PARTITIONS
