"""Causes one fault after another in one cluster, and measures the outages."""

import random
import time
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

import trio

from tests.bench.crashes.cluster import Setup, say
from tests.bench.crashes.figures import Pause
from tests.bench.degraded.cluster import DegradableCluster, degradable_cluster
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.figures import Loss, Outage, format_row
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
                outage = await outage_of(cluster, broker_id, fault, limit_s, kill_after_s)
                outages[fault].append(outage)
                say(f"{time.strftime('%X')} broker {broker_id}: {format_row(setup.title, fault, [outage])}")
        audit = await cluster.audit()
        assert not audit.lost, audit
        cores = (cluster.load.load_cpu_s() - cpu_s) / (time.monotonic() - started)
    say(f"{setup.title}: all {audit.acknowledged:,} records with acks=all were read back")
    say(f"{setup.title}: their producers used {cores:.2f} cores")
    for fault in faults:
        print(format_row(setup.title, fault, outages[fault]), flush=True)


async def outage_of(
    cluster: DegradableCluster, broker_id: int, fault: Fault, limit_s: float, kill_after_s: float | None = None
) -> Outage:
    """Cause one fault, measure what it costs, and heal the cluster."""
    earlier_demotions = len(cluster.suspicions().demoted)
    earlier = await cluster.audit()
    acks_all_before, acks_1_before = cluster.count_acknowledged()
    pauses = await pauses_during(cluster, broker_id, fault, limit_s, kill_after_s)
    acks_all, acks_1 = cluster.count_acknowledged()

    # The election that returns the leaderships can lose records with acks=1 too, so the audit comes before it.
    await cluster.end_faults()
    audit = await cluster.audit()
    assert not audit.lost, f"{audit.lost} records with acks=all were lost"
    await cluster.heal()

    demoted = cluster.suspicions().demoted[earlier_demotions:]
    assert demoted in ([], [broker_id]), f"broker {broker_id} is degraded, but {demoted} were demoted"
    return Outage(
        *pauses,
        is_demoted=bool(demoted),
        lost_with_acks_all=Loss(audit.lost, acks_all - acks_all_before),
        lost_with_acks_1=Loss(audit.lost_with_acks_1 - earlier.lost_with_acks_1, acks_1 - acks_1_before),
    )


async def pauses_during(
    cluster: DegradableCluster, broker_id: int, fault: Fault, limit_s: float, kill_after_s: float | None
) -> list[Pause]:
    """Degrade a broker, and return the longest pause of each producer. The fault stays in place."""
    controller = None if kill_after_s is None else await cluster.active_controller()
    cluster.degrade(broker_id, fault)
    since = time.time()
    with trio.move_on_after(limit_s) as limit:
        if controller is not None:
            await trio.sleep(kill_after_s)
            await cluster.load.servers.kill(controller)
        if fault is Fault.METADATA_DISK:
            await trio.sleep_forever()  # The writes go on, and the question is whether the controller does harm.
        await cluster.wait_writes()
    if not limit.cancelled_caught:
        await trio.sleep(REST_S)  # A partition that stops again has not recovered.
        await cluster.wait_writes()
    return cluster.pauses(since)
