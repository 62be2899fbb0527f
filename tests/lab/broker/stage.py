"""Three simulated or three real brokers behind one interface, so that the same tests run on both."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import Any

from tests.kafka.lab import cluster as lab
from tests.lab.broker.wire import Wire
from tests.support.polling import eventually
from yakt.lab.broker.coordinator import INTERNAL_TOPICS
from yakt.lab.broker.messages.descriptions import MetadataResponsePartition
from yakt.testing import KafkaCluster

BROKERS = (11, 12, 13)


class Stage(ABC):
    """`kill` lets sessions run out; `fence` ends them."""

    def __init__(self) -> None:
        self.down: set[int] = set()

    @abstractmethod
    def address(self, broker_id: int) -> str: ...

    @abstractmethod
    def ask(self, line: str) -> Any:
        """The controller's answer to a line."""

    @abstractmethod
    def _order(self, action: str, ids: Sequence[int]) -> None: ...

    @property
    def bootstrap(self) -> str:
        return ",".join(map(self.address, BROKERS))

    def wire(self, broker_id: int) -> Wire:
        return Wire(self.address(broker_id))

    def coordinator(self, group: str) -> Wire:
        """A connection to the coordinator of a group, once that is ready."""
        with self.wire(min(set(BROKERS) - self.down)) as any_broker:
            wire = self.wire(eventually(lambda: any_broker.coordinator(group), lambda one: one not in self.down))
        eventually(lambda: wire.group(group, 0).error_code == 0)  # a real one loads its groups first
        return wire

    def heal(self) -> None:
        """Start the brokers that are down, and wait until all replicas are in sync."""
        self.start(*self.down)
        with self.wire(BROKERS[0]) as wire:
            eventually(
                lambda: [one for topic in wire.metadata(*INTERNAL_TOPICS).topics for one in topic.partitions],
                lambda found: all(len(one.isr_nodes) == len(BROKERS) for one in found),
            )

    def kill(self, *ids: int) -> None:
        self._order("kill", ids)
        self.down.update(ids)

    def fence(self, *ids: int) -> None:
        for broker_id in ids:

            def is_fenced(broker_id: int = broker_id) -> bool:
                self.ask(f"BROKER FENCE {broker_id}")  # a last heartbeat may still be on its way, and unfence it
                return self.ask(f"BROKER SHOW {broker_id}").rows[0].pairs["fenced"]

            eventually(is_fenced)

    def stop(self, *ids: int) -> None:
        self._order("stop", ids)
        self.down.update(ids)

    def start(self, *ids: int) -> None:
        if ids:
            self._order("start", ids)
        self.down -= set(ids)

    def create_topics(self, names: Sequence[str], replicas: Sequence[int] = BROKERS, configs: str = "") -> None:
        """Topics of one partition, which its first replica leads. Returns when they are ready for records."""
        for name in names:
            self.ask(f"TOPIC CREATE {name} assignment=[[{','.join(map(str, replicas))}]] {configs}")
        self.wait(names, lambda partition: partition.leader_id == replicas[0])

    def wait(self, topics: Sequence[str], holds: Callable[[MetadataResponsePartition], object]) -> None:
        """Wait until every broker that runs shows all these partitions in such a state, and their leaders lead."""
        for broker_id in sorted(set(BROKERS) - self.down):
            with self.wire(broker_id) as wire:
                found = eventually(
                    lambda: wire.metadata(*topics).topics,
                    lambda seen: all(topic.partitions and holds(topic.partitions[0]) for topic in seen),
                )
                for topic in found:
                    if topic.partitions[0].leader_id == broker_id:
                        eventually(lambda name=topic.name: wire.list_offset(name, -2).error_code == 0)


class SimulatedStage(Stage):
    def __init__(self, cluster: KafkaCluster) -> None:
        super().__init__()
        self._cluster = cluster

    def address(self, broker_id: int) -> str:
        return self._cluster.address(broker_id)

    def ask(self, line: str) -> Any:
        return self._cluster.client.ask_line(line)

    def _order(self, action: str, ids: Sequence[int]) -> None:
        getattr(self._cluster, action)(*ids, **({"wait": False} if action == "kill" else {}))


class RealStage(Stage):
    def __init__(self, cluster: lab.KafkaCluster) -> None:
        super().__init__()
        self._cluster = cluster

    def address(self, broker_id: int) -> str:
        return self._cluster.broker(broker_id).address

    def ask(self, line: str) -> Any:
        return self._cluster.ask(line)

    def _order(self, action: str, ids: Sequence[int]) -> None:
        if action == "start":
            self._cluster.start(*ids)
        else:
            for broker_id in ids:
                (self._cluster.kill if action == "kill" else self._cluster.terminate)(broker_id)
