"""With the recommended configuration, a degraded real broker keeps its leaderships for as long as it takes records."""

import pytest
import trio
from confluent_kafka import Producer

from tests.bench.crashes.cluster import TOPIC
from tests.bench.degraded.cluster import INTERVAL_MS, RECOMMENDED, degradable_cluster
from tests.bench.degraded.faults import Fault
from tests.bench.degraded.measuring import outage_of
from tests.kafka.lab.cluster import WAIT_S, ask
from yakt.controller.auto_demotion import QUIET_S

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]


async def hang_the_metadata_disk_and_follow_the_advice(cluster):
    cluster.degrade(11, Fault.METADATA_DISK)
    await cluster.wait("BROKER SHOW 11", lambda rows: "stalled" in rows[0].get("signs", ()))

    # The broker learns neither of the topic nor of the new leader, so it is dropped from both ISRs.
    await cluster.rows("TOPIC CREATE later assignment=[[12,13,11]]")
    await cluster.rows("PARTITION LEADER earlier:0 to=13")
    producer = Producer({"bootstrap.servers": cluster.load.bootstrap(without=11), "acks": 1})
    producer.produce("earlier", b"first")
    await trio.to_thread.run_sync(producer.flush, WAIT_S)
    for topic in ("later", "earlier"):
        await cluster.wait(f"TOPIC SHOW {topic}", lambda rows: 11 not in rows[0]["isr"])
    await trio.sleep(QUIET_S)
    await cluster.wait_writes()
    assert not cluster.suspicions().demoted, cluster.suspicions()

    advice = str(await cluster.rows(f"EXPLAIN {TOPIC}:0"))
    assert "WHATIF DOWN brokers=[11] and kill its process" in advice, advice
    print(await ask(cluster.client, "WHATIF DOWN brokers=[11]"))
    await cluster.load.servers.kill(11)
    audit = await cluster.audit(without=11)
    print(audit)
    assert not audit.lost, audit
    assert audit.lost_with_acks_1 < 1000 / INTERVAL_MS, f"more than the records in flight were lost: {audit}"


async def play(directory):
    async with degradable_cluster(RECOMMENDED, directory) as cluster:
        await cluster.rows("TOPIC CREATE earlier assignment=[[12,13,11]]")

        # Both faults show *dropped*, and the controller cannot tell that only the first leaves the broker serving.
        for broker_id, fault in ((12, Fault.CUT_OFF), (13, Fault.DATA_DISK)):
            outage = await outage_of(cluster, broker_id, fault, limit_s=40)
            assert (broker_id, "dropped") in cluster.suspicions().signs, cluster.suspicions()
            assert (outage.is_demoted, outage.lost_with_acks_1.lost) == (False, 0), outage

        await hang_the_metadata_disk_and_follow_the_advice(cluster)
        await cluster.heal()

        outage = await outage_of(cluster, 12, Fault.DISK, limit_s=WAIT_S)
        assert (outage.is_demoted, outage.java.has_ended) == (True, True), outage


def test_only_a_broker_that_is_known_not_to_serve_is_demoted(isolated):
    isolated(play)
