"""A failover, a restart and pauses do not hide a real broker whose listener is blocked."""

import attrs
import pytest
import trio

from tests.bench.crashes.cluster import TOPIC
from tests.bench.degraded.cluster import YAKT, degradable_cluster, with_short_timeouts
from tests.bench.degraded.faults import Fault
from tests.kafka.lab.releases import NEWEST

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]
# With so short a demotion, any gap in the evidence would end it.
SETTINGS = {"demote_brokers_on": ("stalled", "unreachable"), "demotion_ms": 1000}
SETUP = attrs.evolve(with_short_timeouts(YAKT), releases=[NEWEST] * 3, controller_settings=SETTINGS)


async def check_demoted(cluster, moment):
    await cluster.wait("BROKER SHOW 11", lambda rows: "unreachable" in rows[0].get("signs", ()))
    await cluster.wait(f"TOPIC SHOW {TOPIC}", lambda rows: all(row["leader"] in (12, 13) for row in rows))
    audit = await cluster.audit(without=11)  # This waits until the producers write again.
    print(moment, audit, cluster.suspicions(), flush=True)
    assert not audit.lost, audit


async def pause_until_fenced(cluster, *broker_ids):
    for broker_id in broker_ids:
        cluster.load.servers.pause(broker_id)
    await cluster.wait("BROKER LIST", lambda rows: {row["id"] for row in rows if row["fenced"]} == {*broker_ids})
    partitions = await cluster.rows(f"TOPIC SHOW {TOPIC}")
    for broker_id in broker_ids:
        cluster.load.servers.start(broker_id)
    return partitions


async def play(directory):
    async with degradable_cluster(SETUP, directory) as cluster:
        servers = cluster.load.servers
        await cluster.rows("CONFIG SET broker/ min.insync.replicas=1")
        await cluster.rows("FEATURE SET metadata.version=25 eligible.leader.replicas.version=1")
        controller = await cluster.active_controller()
        cluster.degrade(11, Fault.LISTENER)
        await trio.sleep(3)
        await servers.kill(controller)
        servers.start(controller)
        await check_demoted(cluster, "after a failover")

        await cluster.restart(11)
        await servers.wait_serving(11)
        await check_demoted(cluster, "after a restart")

        await pause_until_fenced(cluster, 11)
        await check_demoted(cluster, "after a pause")

        await cluster.wait(f"TOPIC SHOW {TOPIC}", lambda rows: all(len(row["isr"]) == 3 for row in rows))
        inherited = await pause_until_fenced(cluster, 12, 13)
        assert all(row["leader"] == 11 and row["elr"] for row in inherited), inherited
        await check_demoted(cluster, "after a pause of the others")
        assert cluster.suspicions().demoted == [11], "the demotion was interrupted"


def test_an_unreachable_broker_stays_demoted_and_gives_back_what_it_inherits(isolated):
    isolated(play)
