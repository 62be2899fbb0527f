"""One partition in an image of its own, and changes to it."""

from typing import Any

from yakt.controller.leader_election import ElectionType
from yakt.ids import Uuid
from yakt.image.image import MetadataImage
from yakt.metadata import records as r
from yakt.metadata.directories import MIGRATING
from yakt.metadata.records import PartitionChangeRecord
from yakt.metadata.rows import PartitionRow

TOPIC = Uuid(b"t" * 16)
DIRS = {broker_id: Uuid(bytes([broker_id]) * 16) for broker_id in range(1, 8)}


def image_of(*, fenced: tuple[int, ...] = (), shutting_down: tuple[int, ...] = (), brokers: int = 5) -> MetadataImage:
    image = MetadataImage()
    records: list[r.Record] = [
        r.RegisterBrokerRecord(
            broker_id,
            DIRS[broker_id],
            broker_id,
            (),
            (),
            None,
            fenced=broker_id in fenced,
            in_controlled_shutdown=broker_id in shutting_down,
            log_dirs=(DIRS[broker_id],),
        )
        for broker_id in range(1, brokers + 1)
    ]
    image.replay(0, 1, 0, [*records, r.TopicRecord("t", TOPIC)])
    return image


def partition_of(**fields: Any) -> PartitionRow:
    values: dict[str, Any] = {
        "topic": "t",
        "topic_id": TOPIC,
        "partition": 0,
        "replicas": (1, 2, 3),
        "isr": (1, 2, 3),
        "removing": (),
        "adding": (),
        "leader": 1,
        "recovery": 0,
        "leader_epoch": 4,
        "partition_epoch": 9,
        "offset": 0,
    }
    values |= fields
    values.setdefault("directories", tuple(DIRS.get(one, MIGRATING) for one in values["replicas"]))
    return PartitionRow(**values)


def change(**fields: Any) -> PartitionChangeRecord:
    return PartitionChangeRecord(0, TOPIC, **fields)


ONLINE, UNCLEAN, PREFERRED = ElectionType.ONLINE, ElectionType.UNCLEAN, ElectionType.PREFERRED
