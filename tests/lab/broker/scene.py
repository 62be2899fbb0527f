"""One partition with a small model of the controller."""

from msgspec.structs import replace

from tests.lab.broker.records import batch
from yakt.ids import ZERO_UUID
from yakt.lab.broker.batches import ProducedBatch
from yakt.lab.broker.log import RecordMemory
from yakt.lab.broker.partition import BrokerStates, Partition
from yakt.metadata.rows import PartitionRow

IDS = (11, 12, 13)


class Scene:
    """A partition on three brokers that all run. `row` is the controller's; the brokers hear of it at `learn`."""

    def __init__(self, min_isr: int = 1) -> None:
        self.brokers = BrokerStates(IDS, set(IDS), set(), set(IDS))
        self.row = PartitionRow("t", ZERO_UUID, 0, IDS, IDS, (), (), 11, 0, 0, 0, (), 0)
        self.min_isr = min_isr
        self.partition = Partition(self.row, min_isr, self.brokers, RecordMemory(2**30))

    def decide(self, isr: tuple[int, ...], leader: int | None = None) -> None:
        row = self.row
        leader = row.leader if leader is None else leader
        epoch = row.leader_epoch + (leader != row.leader)
        self.row = replace(row, isr=isr, leader=leader, leader_epoch=epoch, partition_epoch=row.partition_epoch + 1)

    def learn(self) -> None:
        self.partition.update(self.row, self.min_isr)

    def brokers_changed(self) -> None:
        self.partition.update(self.partition.row, self.min_isr)

    def append(self, value: bytes = b"a") -> ProducedBatch:
        return self.partition.append(batch(value), needs_isr=False)
