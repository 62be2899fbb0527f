"""Reassignments on real brokers, with a throttle under which a copy goes on until the test lifts it."""

from collections import defaultdict
from collections.abc import Sequence

from tests.kafka.lab.admin_and_producers import AdminAndProducers, Partition
from tests.kafka.lab.cluster import KafkaCluster
from yakt.metadata.answers import Pairs

FILL_MEGABYTES = 8
"""However low its rate is, a throttled follower fetches a megabyte every 11 s. So a copy takes over a minute."""
_RATE = "follower.replication.throttled.rate"
_REPLICAS = "follower.replication.throttled.replicas"


def original_replicas(row: Pairs) -> list[int]:
    """The replicas of a partition, without those that a reassignment is adding."""
    return [replica for replica in row["replicas"] if replica not in row["adding"]]


def is_moving(row: Pairs) -> bool:
    return bool(row["adding"] or row["removing"])


class ThrottledMoves:
    """Sets and removes throttles as kafka-reassign-partitions.sh does, but only on the followers' side."""

    def __init__(self, cluster: KafkaCluster, clients: AdminAndProducers) -> None:
        self.throttled: dict[Partition, set[int]] = defaultdict(set)
        """The brokers whose copy of a partition is throttled."""
        self._cluster = cluster
        self._clients = clients
        self._filled: set[Partition] = set()
        self._brokers_with_rate: set[int] = set()

    def rows(self) -> dict[Partition, Pairs]:
        """What the nodes say of each partition."""
        rows = [row.pairs for row in self._cluster.ask("PARTITION LIST").rows]
        return {Partition(row["topic"], row["partition"]): row for row in rows}

    def is_copying(self, partition: Partition) -> bool:
        """Whether a reassignment is adding a replica that is not in sync yet."""
        row = self.rows()[partition]
        return not set(row["adding"]) <= set(row["isr"])

    def begin(self, partition: Partition, replicas: Sequence[int]) -> None:
        """Begin or replace a reassignment, and wait until the brokers know of it."""
        new_replicas = set(replicas) - set(original_replicas(self.rows()[partition]))
        if new_replicas:
            self._throttle(partition, new_replicas)
        self._clients.ask("reassign", *partition, *replicas)
        self._wait_at_brokers(partition)

    def cancel(self, partition: Partition) -> None:
        """Cancel a reassignment. Its throttle stays until `lift_throttle`."""
        self._clients.ask("reassign", *partition)
        self._wait_at_brokers(partition)

    def finish(self, partition: Partition) -> None:
        """Let a reassignment copy at full speed, and wait for its end."""
        self.lift_throttle(partition)
        self._cluster.wait(f"TOPIC SHOW {partition.topic}", lambda rows: not is_moving(rows[partition.number]))
        self._wait_at_brokers(partition)

    def lift_throttle(self, partition: Partition) -> None:
        if self.throttled.pop(partition, None):
            self._store_throttled_replicas(partition.topic)

    def _throttle(self, partition: Partition, brokers: set[int]) -> None:
        for broker_id in sorted(brokers - self._brokers_with_rate):
            self._clients.ask("set-config", f"broker/{broker_id}", _RATE, 1024)
            self._brokers_with_rate.add(broker_id)
        self.throttled[partition] |= brokers
        self._store_throttled_replicas(partition.topic)

        # The brokers apply the throttle while the records are written.
        if partition not in self._filled:
            self._clients.ask("fill", *partition, FILL_MEGABYTES)
            self._filled.add(partition)

    def _store_throttled_replicas(self, topic: str) -> None:
        replicas = [
            f"{partition.number}:{broker_id}"
            for partition, brokers in self.throttled.items()
            if partition.topic == topic
            for broker_id in brokers
        ]
        if replicas:
            self._clients.ask("set-config", f"topic/{topic}", _REPLICAS, ",".join(replicas))
        else:
            self._clients.ask("delete-config", f"topic/{topic}", _REPLICAS)

    def _wait_at_brokers(self, partition: Partition) -> None:
        def has_the_nodes_replicas(metadata) -> bool:
            [topic] = [topic for topic in metadata.topics if topic.name == partition.topic]
            [listed] = [listed for listed in topic.partitions if listed.partition_index == partition.number]
            return list(listed.replica_nodes) == list(self.rows()[partition]["replicas"])

        self._cluster.wait_at_brokers(has_the_nodes_replicas)
