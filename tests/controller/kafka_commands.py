"""Commands as Kafka's brokers send them."""

from typing import Any

from tests.controller.cluster import Cluster
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.features import ELR_VERSION
from yakt.metadata.rows import PartitionRow

A, B, D = Uuid(b"a" * 16), Uuid(b"b" * 16), Uuid(b"d" * 16)
FOREVER_MS = 7 * 24 * 3600 * 1000
FEATURES = (r.BrokerFeature("metadata.version", 1, 25),)
WITH_ELR = (*FEATURES, r.BrokerFeature(ELR_VERSION, 0, 1))


def register(
    cluster: Cluster,
    broker_id: int,
    directories: tuple[Uuid, ...],
    incarnation: Uuid | None = None,
    features: tuple[r.BrokerFeature, ...] = FEATURES,
) -> int:
    """As a broker of Kafka's does, and a first heartbeat; its epoch."""
    answer = cluster.do(
        c.RegisterKafkaBroker(
            id=broker_id,
            cluster_id=cluster.settings.cluster_id,
            incarnation=incarnation or Uuid(bytes([broker_id]) * 16),
            end_points=(r.BrokerEndpoint("PLAINTEXT", "h", 9092, 0), r.BrokerEndpoint("TLS", "h", 9093, 1)),
            features=features,
            rack="r",
            log_dirs=directories,
        )
    )
    cluster.do(c.HeartbeatBroker(broker_id))
    return int(answer["epoch"])


def partition(cluster: Cluster, topic: str = "t", number: int = 0) -> PartitionRow:
    of = cluster.image.topics.get(topic)
    assert of is not None
    row = cluster.image.partitions.get((of.id, number))
    assert row is not None
    return row


def isr_change(row: PartitionRow, *isr: int, **other: Any) -> c.IsrChange:
    fields: dict[str, Any] = {
        "topic_id": row.topic_id,
        "partition": row.partition,
        "leader_epoch": row.leader_epoch,
        "partition_epoch": row.partition_epoch,
        "isr": tuple((member, -1) for member in isr),
    }
    return c.IsrChange(**fields | other)
