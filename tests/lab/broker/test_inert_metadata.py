"""The brokers log once what is stored in the metadata, but has no effect on them."""

import pytest

from tests.controller.cluster import Cluster
from tests.queries.clusters import configure
from yakt.lab.broker.inert_metadata import notes
from yakt.metadata.records import ClientQuotaRecord, EntityData
from yakt.testing import KafkaCluster

IGNORED = {
    "QUOTA SET user=ann producer_byte_rate=1000": "the quota producer_byte_rate",
    "QUOTA SET user=bob producer_byte_rate=2000": "the quota producer_byte_rate",
    "QUOTA SET ip=127.0.0.1 connection_creation_rate=1000": "the quota connection_creation_rate",
    "CONFIG SET topic/t compression.type=gzip": "the topic config compression.type",
    "CONFIG SET topic/t leader.replication.throttled.replicas=*": "a replication throttle",
    "CONFIG SET broker/11 follower.replication.throttled.rate=1000000": "a replication throttle",
    "CONFIG SET broker/ max.connections=1000": "the dynamic broker config max.connections",
    "CONFIG SET broker/ my.plugin=1": "a config for a single listener or with an unknown name",
    "CONFIG SET group/g share.auto.offset.reset=earliest": "the group config share.auto.offset.reset",
    "CONFIG SET client-metrics/m interval.ms=1000": "a subscription to client metrics",
    "FEATURE SET share.version=1": "the feature share.version",
    "FEATURE SET streams.version=1": "the feature streams.version",
    "FEATURE SET group.version=0 downgrade=safe": "group.version=0",
}
FOLLOWED = [
    "QUOTA SET user=ann controller_mutation_rate=10",
    "CONFIG SET topic/t compression.type=producer max.message.bytes=100000 min.insync.replicas=1",
    "CONFIG SET broker/ compression.type=producer message.max.bytes=100000",
    "CONFIG SET group/g consumer.session.timeout.ms=50000",
]


def subjects(lines):
    return sorted(line.partition(" is stored, but")[0].strip() for line in lines if "no effect on simulated" in line)


@pytest.mark.slow
@pytest.mark.processes
def test_only_what_has_no_effect_is_logged_and_only_once():
    with KafkaCluster(1, topics=["t"]) as cluster:
        for commands, expected in (FOLLOWED, []), (IGNORED, sorted(set(IGNORED.values()))):
            for command in commands:
                cluster.client.ask_line(command)
            cluster.clean_logs()  # waits until the brokers have the latest metadata
            assert subjects(cluster.logs().splitlines()) == expected


def test_a_snapshot_is_searched_as_a_whole():
    cluster = Cluster()
    configure(cluster, "broker/", "max.connections", 1000)
    cluster.write(ClientQuotaRecord((EntityData("user", "ann"),), "consumer_byte_rate", 1000.0, remove=False))
    assert subjects(notes(cluster.reload(), None)) == [
        "the dynamic broker config max.connections",
        "the quota consumer_byte_rate",
    ]
