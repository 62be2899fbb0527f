"""A replicated partition with a cleaner, whose clock the test sets."""

from types import SimpleNamespace

from msgspec.structs import replace

from tests.lab.broker.records import NOW_MS, committed, keyed
from tests.lab.broker.scene import Scene
from yakt.lab.broker.batches import Marker, marker_batch, read_batch
from yakt.lab.broker.cleaner import Cleaner
from yakt.lab.broker.config import BrokerConfig
from yakt.lab.broker.partition import Partition
from yakt.lab.broker.segments import CleanupPolicy


class CleanedScene(Scene):
    def __init__(self, is_strict=True, **policy):
        super().__init__()
        self.partition.policy = CleanupPolicy(**policy)
        self.memory = self.partition._memory
        self.now_ms = NOW_MS
        self.partitions = {0: self.partition}
        replicas = SimpleNamespace(memory=self.memory, partitions=self.partitions)
        self.cleaner = Cleaner(replicas, BrokerConfig({}, 3, is_strict=is_strict), lambda: self.now_ms, lambda *_: None)

    def add_topic(self, name, partitions=1, **policy):
        """Returns the partitions of another topic in the same memory."""
        rows = [replace(self.row, topic=name, partition=number) for number in range(partitions)]
        added = [Partition(row, 1, self.brokers, self.memory) for row in rows]
        for partition in added:
            partition.policy = CleanupPolicy(**policy)
            self.partitions[name, partition.row.partition] = partition
        return added

    def write(self, *records, **options):
        return self.partition.append(read_batch(keyed(*records, **options), 2**20), needs_isr=False, now_ms=self.now_ms)

    def end(self, producer_id, is_commit):
        self.partition.append(marker_batch(producer_id, 0, Marker(is_commit, 0), NOW_MS), needs_isr=False)

    def visible(self):
        """The offsets that a consumer with read_committed gets."""
        log = self.partition.log
        data = b"".join(one.data for one in log.between(0, log.stable_offset))
        return [offset for offset, _ in committed(data, [one[:2] for one in log.producers.aborted(0, log.end_offset)])]
