"""A controller in memory whose cluster has min ISR 2 and eligible leader replicas, for the tests of reassignments."""

import attrs

from tests.controller.cluster import DEFAULTS, Cluster
from tests.controller.kafka_commands import FOREVER_MS, WITH_ELR, isr_change, partition, register
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION
from yakt.metadata.rows import BROKER_CONFIG, TOPIC_CONFIG

MIN_ISR = "min.insync.replicas"
BROKERS = range(11, 16)


def moving_cluster(min_isr=2, *, simulated=False, **settings):
    """Five brokers whose sessions outlast the test. With `min_isr` None, the log has no value and no ELR."""
    given = {"is_formatted": True, "min_insync_replicas": 1, "broker_session_timeout_ms": FOREVER_MS, **settings}
    cluster = Cluster(attrs.evolve(DEFAULTS, **given))
    cluster.write(r.ConfigRecord(BROKER_CONFIG, "", MIN_ISR, None if min_isr is None else str(min_isr)))
    if min_isr is not None:
        cluster.write(r.FeatureLevelRecord(METADATA_VERSION, ELR_LEVEL), r.FeatureLevelRecord(ELR_VERSION, 1))
    for broker_id in BROKERS:
        if simulated:
            cluster.broker(broker_id, incarnation=Uuid(bytes([broker_id]) * 16), session_ms=FOREVER_MS)
        else:
            register(cluster, broker_id, (Uuid(bytes([broker_id + 100]) * 16),), features=WITH_ELR)
    return cluster


def move(cluster, *replicas, topic="t", number=0):
    return cluster.do(c.ReassignPartition(topic, number, replicas))


def set_isr(cluster, *isr, topic="t", number=0):
    """The leader, which has fetched all metadata, changes the ISR."""
    row = partition(cluster, topic, number)
    cluster.do(c.HeartbeatBroker(row.leader, at=cluster.image.end_offset - 1))
    epoch = cluster.image.brokers.get(row.leader).epoch
    [answer] = cluster.do(c.AlterPartitions(row.leader, epoch, (isr_change(row, *isr),)))["partitions"]
    assert answer["error"] in (0, 108)  # The second means that the move has deposed the leader.


def own_min_isr(cluster, topic="t"):
    return cluster.image.config(TOPIC_CONFIG, topic, MIN_ISR)
