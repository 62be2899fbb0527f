"""A broker that is cut off from the controllers does not learn that it is fenced, and keeps acknowledging acks=1.

Run this with `-s` to see the lost records of each producer.
"""

from collections import Counter

import pytest
import trio

from tests.bench.crashes.cluster import Producer
from tests.bench.degraded.cluster import RECOMMENDED, degradable_cluster
from yakt.lab.dev.processes import kill_all

pytestmark = [pytest.mark.processes, pytest.mark.slow, pytest.mark.before_release]

FENCED_S = 40
REFRESHES = {"java": "metadata.max.age.ms=2000", "librdkafka": "topic.metadata.refresh.interval.ms=2000"}


def producers_with_acks_1(cluster):
    """Each client with its default interval between two Metadata requests, and with the one that the manual advises."""
    producers = {}
    for (client, refresh), model in zip(REFRESHES.items(), cluster.load.producers, strict=True):
        for name, settings in ((client, []), (f"{client}_refreshing", [refresh])):
            words = [*model.words, "acks=1", f"client.id=acks1_{name}", *settings]
            log_path = cluster.directory / f"{name}.log"
            producers[name] = Producer(id=10 + len(producers), words=words, log_path=log_path, report=model.report)
    return producers


async def lose_records(cluster, broker_id, producers):
    """Returns how many acknowledged records each producer has lost since its start."""
    await cluster.load.wait_writes(producers=list(producers.values()))
    cluster.cut_off_from_controllers(broker_id)
    await cluster.wait(f"BROKER SHOW {broker_id}", lambda rows: rows[0]["fenced"])
    await trio.sleep(FENCED_S)
    await cluster.heal()

    acknowledged = {name: set(producer.acknowledgements.records) for name, producer in producers.items()}
    stored = await cluster.stored_records()
    return Counter({name: len(records - stored) for name, records in acknowledged.items()})


async def play(directory):
    async with degradable_cluster(RECOMMENDED, directory) as cluster, trio.open_nursery() as nursery:
        producers = producers_with_acks_1(cluster)
        lost = Counter()
        try:
            for producer in producers.values():
                producer.start(nursery)
            for broker_id in cluster.load.servers.brokers:
                lost_before = lost
                lost = await lose_records(cluster, broker_id, producers)
                print(f"lost at broker {broker_id}: {dict(lost - lost_before)}", flush=True)
        finally:
            kill_all(producers.values())
        audit = await cluster.audit()

    assert not audit.lost, audit
    for client in REFRESHES:
        assert lost[f"{client}_refreshing"] < lost[client], lost


def test_a_producer_that_often_refreshes_its_metadata_loses_fewer_records_to_a_fenced_leader(isolated):
    isolated(play)
