"""With all signs enabled, real brokers are not demoted for anything that only resembles a fault of one broker."""

import json
from functools import partial

import pytest
import trio
from confluent_kafka import KafkaException, Producer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource

from tests.bench.crashes.cluster import TOPIC
from tests.bench.degraded.cluster import YAKT, degradable_cluster, with_short_timeouts
from tests.bench.degraded.faults import Fault
from tests.kafka.lab.cluster import WAIT_S
from tests.kafka.lab.records import segments_of
from tests.ops.roll.rolls import Rolls
from tests.support.polling import until
from yakt.controller.crashes import Outcome
from yakt.lab.dev.own_command import yakt_command
from yakt.server.crash_detection import probe_port

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
EXTRA_PORT = 9092
OBSERVATION_S = 25
"""With the short timeouts, every real fault leads to a demotion within this time."""


async def write(cluster, topic, partition, values):
    producer = Producer({"bootstrap.servers": cluster.load.bootstrap(), "topic.metadata.propagation.max.ms": 120_000})
    results = []
    for value in values:
        producer.produce(
            topic, value, partition=partition, on_delivery=lambda error, _: results.append(error and str(error))
        )
    await trio.to_thread.run_sync(producer.flush, WAIT_S)
    assert results == [None] * len(values), results


async def create_3000_partitions_on_one_broker(cluster):
    await cluster.rows(f"TOPIC CREATE large assignment=[{','.join(['[13]'] * 3000)}]")
    # The broker starts to follow these partitions only after it has created the others, so it may be dropped.
    await cluster.rows("TOPIC CREATE later assignment=[[11,12,13],[12,11,13]]")
    # Until then, the broker also tells every producer that asks it that the topic does not exist.
    await until(lambda: segments_of(cluster.load.servers.brokers[13], "later"), within_s=600)
    for partition in range(2):
        await write(cluster, "later", partition, [b"first"])
    await cluster.wait("TOPIC SHOW later", lambda rows: all(13 in row["isr"] for row in rows))


async def pause_each_broker_for_5_s(cluster):
    for broker in cluster.load.servers.brokers.values():
        broker.pause()
        await trio.sleep(5)
        broker.resume()
        await cluster.heal()


async def remove_a_listener(cluster):
    """Remove the listener that `roll_to_add_a_listener` has added. For an advertised one, Kafka needs a restart."""
    servers = cluster.load.servers
    for broker in (servers.brokers[11], servers.brokers[13]):
        await cluster.wait(f"EXPLAIN broker/{broker.id}", lambda rows: "at ports" in str(rows))
        kept = f"PLAINTEXT://{broker.address}"
        entry = ConfigEntry("listeners", kept, incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource("broker", str(broker.id), incremental_configs=[entry])
        admin = cluster.load.admin()
        with pytest.raises(KafkaException, match="Advertised listeners"):
            await trio.to_thread.run_sync(admin.incremental_alter_configs([resource])[resource].result)

        broker.more = {**broker.more, "listeners": kept}
        await cluster.restart(broker.id)
        await servers.wait_serving(broker.id)
        await cluster.heal()
        assert await probe_port(broker.host, EXTRA_PORT) is Outcome.REFUSED, f"{broker.name} still listens"


async def hang_both_followers(cluster):
    for fault in (Fault.DISK, Fault.DATA_DISK):
        for broker_id in (12, 13):
            cluster.degrade(broker_id, fault)
        await cluster.wait(f"TOPIC SHOW {TOPIC}", lambda rows: list(rows[0]["isr"]) == [11])
        await trio.sleep(OBSERVATION_S)
        await cluster.heal()


async def reassign_with_a_throttle(cluster):
    await cluster.rows("TOPIC CREATE moved assignment=[[11,12],[12,11]]")
    moves = []
    for partition, replicas in enumerate(([11, 12, 13], [12, 11, 13])):
        await write(cluster, "moved", partition, [bytes(100_000)] * 250)
        moves.append({"topic": "moved", "partition": partition, "replicas": replicas})
    plan = cluster.directory / "plan.json"
    plan.write_text(json.dumps({"version": 1, "partitions": moves}))
    words = ("apply", str(plan), "--throttle", "1MiB", "--bootstrap-server", cluster.load.bootstrap())
    await trio.run_process(yakt_command("reassign", *words))
    await cluster.wait("TOPIC SHOW moved", lambda rows: all(13 in row["isr"] for row in rows))


async def roll_to_add_a_listener(cluster):
    servers = cluster.load.servers
    for broker in servers.brokers.values():
        broker.more = {
            **broker.more,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTRA:PLAINTEXT",
            "listeners": f"PLAINTEXT://{broker.address},EXTRA://{broker.host}:{EXTRA_PORT}",
            "advertised.listeners": "",  # The default follows `listeners`.
        }
    in_trio = partial(trio.from_thread.run, cluster.restart, trio_token=trio.lowlevel.current_trio_token())
    with Rolls(
        cluster.directory, [*servers.brokers, *servers.nodes], "--bootstrap-server", cluster.load.bootstrap()
    ) as rolls:
        assert await trio.to_thread.run_sync(rolls.run, in_trio) == 0, rolls.errors
        assert len(rolls.values("round", "ids")) == 6, rolls.rows


async def kill_and_suspend_the_active_controller(cluster):
    servers = cluster.load.servers
    for is_killed in (True, False):
        leader = await cluster.active_controller()
        if is_killed:
            await servers.kill(leader)
        else:
            servers.pause(leader)
        await trio.sleep(OBSERVATION_S)
        await cluster.heal()


async def play(directory, scenarios, may_show_signs=()):
    """Run scenarios in one cluster. Signs are checked too, because one scenario could prevent the next's demotion."""
    async with degradable_cluster(with_short_timeouts(YAKT), directory) as cluster:

        async def check(moment):
            await cluster.heal()
            found = cluster.suspicions()
            print(moment, found, flush=True)
            assert not found.demoted, found
            assert all(broker_id in may_show_signs for broker_id, _ in found.signs), found

        for scenario in scenarios:
            await scenario(cluster)
            await check(scenario.__name__)
        await trio.sleep(OBSERVATION_S)
        await check("at the end")
        audit = await cluster.audit()
        assert not audit.lost, audit


def test_pauses_and_failovers_cause_no_sign(isolated):
    isolated(play, [pause_each_broker_for_5_s, kill_and_suspend_the_active_controller])


def test_a_roll_and_a_removed_listener_cause_no_sign(isolated):
    isolated(play, [roll_to_add_a_listener, remove_a_listener])


def test_a_throttled_reassignment_and_3000_new_partitions_cause_no_sign(isolated):
    isolated(play, [reassign_with_a_throttle, create_3000_partitions_on_one_broker])


def test_nobody_is_demoted_when_both_followers_hang(isolated):
    isolated(play, [hang_both_followers], (12, 13))
