"""A controller, and brokers, that support certain levels of features."""

from tests.controller.cluster import Cluster
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.features import SUPPORTED

Ranges = dict[str, tuple[int, int]]
OURS: Ranges = {name: (levels.least, levels.most) for name, levels in SUPPORTED.items()}


def controller(cluster: Cluster, number: int, ranges: Ranges = OURS, incarnation: int = 1) -> list[r.Record]:
    """A node says what it is; what is written of it."""
    start = cluster.active.end_offset
    record = r.RegisterControllerRecord(
        number,
        Uuid(bytes([incarnation]) * 16),
        False,
        (r.ControllerEndpoint("CONTROLLER", "127.0.0.1", 7400 + number, 0),),
        tuple(r.ControllerFeature(name, *levels) for name, levels in ranges.items()),
    )
    cluster.active.register_controllers((record,), cluster.now, cluster.now_ms)  # type: ignore[arg-type]
    cluster.commit()
    return [record for offset, record in cluster.committed if offset >= start]


def kafka_broker(cluster: Cluster, broker_id: int, ranges: Ranges) -> None:
    cluster.do(
        c.RegisterKafkaBroker(
            broker_id,
            cluster.settings.cluster_id,
            Uuid(bytes([broker_id]) * 16),
            (r.BrokerEndpoint("PLAINTEXT", "b", 9092, 0),),
            tuple(r.BrokerFeature(name, *levels) for name, levels in ranges.items()),
            None,
            (Uuid(bytes([100 + broker_id]) * 16),),
        )
    )
