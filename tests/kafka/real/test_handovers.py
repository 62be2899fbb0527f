"""Rolls and reassignments keep the records that a leader has accepted with acks=1 while it was under min ISR."""

import json
from functools import partial

import pytest
import trio
from confluent_kafka import Producer

from tests.kafka.lab.load import read_all
from tests.kafka.lab.one_controller import START_S, brokers_on, create_topic, in_thread, wait_for_isr
from tests.kafka.lab.releases import NEWEST, OLDEST
from tests.ops.roll.rolls import Rolls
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
