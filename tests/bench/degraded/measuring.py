"""Causes one fault after another in one cluster, and measures the outages."""

import random
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

import trio

from tests.bench.crashes.cluster import Setup, say
from tests.bench.crashes.figures import Pause
from tests.bench.degraded.cluster import Audit, DegradableCluster, degradable_cluster
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.figures import Outage, format_row
from yakt.controller.auto_demotion import QUIET_S

REST_S = 3.0
"""The least time that the producers write before a fault, and again before it is healed."""


async def measure(
    directory: Path,
    setup: Setup,
    faults: Sequence[Fault],
    rounds: int,
    limit_s: float,
    kill_after_s: float | None = None,
) -> None:
    """Print a row for each fault. Fails if a record with acks=all is lost, or if a healthy broker is demoted."""
    outages = defaultdict(list)
    audit = Audit()
    earlier_demotions = 0
    async with degradable_cluster(setup, directory) as cluster:
        brokers = list(cluster.load.servers.brokers)
        started = time.monotonic()
        cpu_s = cluster.load.load_cpu_s()
        for round_index in range(rounds):
            for index, fault in enumerate(faults):
                broker_id = brokers[(round_index + index) % len(brokers)]
                if outages and not setup.is_kafka:
                    await trio.sleep(QUIET_S)  # Until then, YAKt would count the last broker as degraded too.
                await trio.sleep(REST_S + random.uniform(0, setup.heartbeat_ms / 1000))
                java, librdkafka = await pauses_during(cluster, broker_id, fault, limit_s, kill_after_s)
                await cluster.heal()
                demoted = cluster.suspicions().demoted[earlier_demotions:]
                earlier_demotions += len(demoted)
                assert demoted in ([], [broker_id]), f"broker {broker_id} is degraded, but {demoted} were demoted"
                lost_before = audit.lost_with_acks_1
                audit = await cluster.audit()
                assert not audit.lost, f"{audit.lost} records with acks=all were lost"
                outage = Outage(java, librdkafka, bool(demoted), audit.lost_with_acks_1 - lost_before)
                outages[fault].append(outage)
                say(f"{time.strftime('%X')} broker {broker_id}: {format_row(setup.title, fault, [outage])}")
        cores = (cluster.load.load_cpu_s() - cpu_s) / (time.monotonic() - started)
    say(f"{setup.title}: all {audit.acknowledged:,} records with acks=all were read back")
    say(f"{setup.title}: their producers used {cores:.2f} cores")
    for fault in faults:
        print(format_row(setup.title, fault, outages[fault]), flush=True)


async def pauses_during(
    cluster: DegradableCluster, broker_id: int, fault: Fault, limit_s: float, kill_after_s: float | None
) -> list[Pause]:
    """Degrade a broker, and return the longest pause of each producer with acks=all. The fault stays in place."""
    controller = None if kill_after_s is None else await cluster.active_controller()
    cluster.degrade(broker_id, fault)
    since = time.time()
    with trio.move_on_after(limit_s) as limit:
        if controller is not None:
            await trio.sleep(kill_after_s)
            await cluster.load.servers.kill(controller)
        await cluster.load.wait_writes()
    if not limit.cancelled_caught:
        await trio.sleep(REST_S)  # A partition that stops again has not recovered.
        await cluster.load.wait_writes()
    return cluster.load.pauses(since)
