"""The real controller with the replicas of the simulated brokers, which hold records and lose them as Kafka's do.

There are no sockets and no time: a broker that is killed is fenced at once, and copying takes no time.
"""

import random

from tests.controller.cluster import Cluster
from tests.controller.kafka_commands import FOREVER_MS, isr_change
from tests.lab.broker.records import batch
from yakt.controller.registrations import FEATURES
from yakt.errors import RefusedError
from yakt.ids import Instant, Uuid
from yakt.kafka.error_codes import ErrorCode
from yakt.lab.broker.errors import RequestError
from yakt.lab.broker.replicas import Replicas
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import NO_LEADER, BrokerEndpoint, FeatureLevelRecord
from yakt.queries.explain import ExplainContext
from yakt.queries.isr_history import IsrHistory

PROCESSES = (11, 12, 13, 14, 15)
BY_HAND = 50


class TroubledCluster:
    """The seed decides whether the brokers register as Kafka's or as simulated ones do, and whether ELR is on."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.controller = Cluster(seed=seed)
        self.image = self.controller.image
        self.is_kafka = self.random.random() < 0.5
        self.replicas = Replicas(PROCESSES, 2**30, {})
        self.brokers = self.replicas.brokers
        self.directories = {one: (self._uuid(), self._uuid()) for one in PROCESSES}
        self.failed = set()
        """The brokers whose first directory has failed. It holds all their replicas."""
        self.clean_epochs = {}
        self.acknowledged = {}
        """By partition, the batches that were acknowledged with acks=all, and that no election has lost so far."""
        self.steps = []
        if self.random.random() < 0.4:
            self.controller.write(FeatureLevelRecord(METADATA_VERSION, 25), FeatureLevelRecord(ELR_VERSION, 1))
        for broker_id in PROCESSES:
            self.start(broker_id)
        for name, count in (("three", 3), ("four", 4), ("one", 1)):
            self.do(c.CreateTopic(name, assignment=(tuple(self.random.sample(PROCESSES, count)),)))
            self.set_config(name, "min.insync.replicas", self.random.choice("112"))
        if self.random.random() < 0.3:
            self.controller.broker(BY_HAND, session_ms=FOREVER_MS)
            self.do(c.CreateTopic("by-hand", assignment=((BY_HAND,),)))

    def _uuid(self):
        return Uuid(self.random.randbytes(16))

    def rows(self):
        return [self.image.partitions.get((topic.id, 0)) for _, topic in self.image.topics.each()]

    def context(self, row=None):
        history = None if row is None else IsrHistory(row.key)
        for change in self.controller.told if history else ():
            history.take(change, 0)
        return ExplainContext(
            settings=self.controller.settings,
            sessions=self.controller.active.sessions,
            now=Instant(self.controller.now),
            leader="node 1",
            describe_offset="at offset {}".format,
            isr_history=history,
        )

    # --- the brokers

    def do(self, command):
        """Have the controller decide a command, and let the brokers react. Raises RefusedError."""
        self.steps.append(command)
        answer = self.controller.do(command)
        self._settle()
        return answer

    def _settle(self):
        self.brokers.active = {row.id for row in self.image.brokers.rows() if row.active}
        for _ in range(20):
            self._assign_directories()
            self.replicas.update(self.image, [row.key for row in self.rows()])
            if not self.replicas.isr_changes:
                return
            partition, isr = next(iter(self.replicas.isr_changes.items()))
            leader = self.image.brokers.get(partition.row.leader)
            self.controller.do(c.AlterPartitions(leader.id, leader.epoch, (isr_change(partition.row, *isr),)))
        raise AssertionError(f"the ISR does not settle: {self.replicas.isr_changes}")

    def _assign_directories(self):
        for broker_id in sorted(self.brokers.running - self.failed) if self.is_kafka else ():
            first, rows = self.directories[broker_id][0], [row for row in self.rows() if broker_id in row.replicas]
            if wrong := [(first, *row.key) for row in rows if row.directory_on(broker_id) != first]:
                epoch = self.image.brokers.get(broker_id).epoch
                self.controller.do(c.AssignDirectories(broker_id, epoch, tuple(wrong)))

    def start(self, broker_id, *, is_lagging=False):
        """Restart a broker. A failed directory is either repaired, or replaced by an empty disk."""
        self.kill(broker_id)
        if broker_id in self.failed and self.random.random() < 0.5:
            self.directories[broker_id] = (self._uuid(), self.directories[broker_id][1])
            for partition in self.replicas.partitions.values():
                if broker_id in partition.logs:
                    partition.logs[broker_id].clear()
                    partition.logs[broker_id].start_offset = partition.logs[broker_id].end_offset = 0
        self.failed.discard(broker_id)
        previous = self.clean_epochs.pop(broker_id, -1)
        if self.is_kafka:
            points = (BrokerEndpoint("PLAINTEXT", "h", 9092, 0),)
            cluster_id, directories = self.controller.settings.cluster_id, self.directories[broker_id]
            command = c.RegisterKafkaBroker(
                broker_id, cluster_id, self._uuid(), points, FEATURES, None, directories, previous_epoch=previous
            )
        else:
            command = c.RegisterBroker(broker_id, "h", 9092, incarnation=self._uuid(), previous_epoch=previous)
        self.do(command)
        self.brokers.running.add(broker_id)
        (self.brokers.lagging.add if is_lagging else self.brokers.lagging.discard)(broker_id)
        self.do(c.HeartbeatBroker(broker_id))

    def kill(self, broker_id):
        self.brokers.running.discard(broker_id)
        if self.image.brokers.get(broker_id) is not None:
            self.do(c.FenceBroker(broker_id))

    def set_config(self, topic, key, value):
        self.do(c.SetConfigs(Entity("topic", topic), ((key, value),)))

    def make_trouble(self):
        """One random thing happens. An operator's command may be refused."""
        choose, broker_id = self.random.choice, self.random.choice(PROCESSES)
        row = choose([row for row in self.rows() if row.topic != "by-hand"])
        is_running = broker_id in self.brokers.running
        kind = choose(
            ["lag"] * 6 + ["kill leader"] * 3 + ["start"] * 3 + ["reassign"] * 2
            + ["kill", "stop", "start slow", "unregister", "fail", "minimum", "unclean", "delete", "fence by hand"]
        )  # fmt: skip
        self.steps.append((kind, broker_id))
        try:
            if kind == "lag":
                self.brokers.lagging.add(broker_id)
                self._settle()
            elif kind in ("kill", "stop", "unregister"):
                if kind == "stop" and is_running:
                    self.clean_epochs[broker_id] = self.image.brokers.get(broker_id).epoch
                self.kill(broker_id)
                if kind == "unregister":
                    self.do(c.UnregisterBroker(broker_id))
            elif kind == "kill leader" and row.leader in PROCESSES:
                self.kill(row.leader)
            elif kind.startswith("start"):
                self.start(broker_id, is_lagging=kind == "start slow")
            elif kind == "fail" and self.is_kafka and is_running:
                self.failed.add(broker_id)
                self.brokers.lagging.add(broker_id)
                self.do(c.HeartbeatBroker(broker_id, offline=self.directories[broker_id][:1]))
            elif kind == "reassign":
                self.do(c.ReassignPartition(row.topic, 0, tuple(self.random.sample(PROCESSES, choose((2, 3, 3))))))
            elif kind == "minimum":
                self.set_config(row.topic, "min.insync.replicas", choose("123"))
            elif kind == "unclean":
                self.set_config(row.topic, "unclean.leader.election.enable", choose(("true", "false", "false")))
            elif kind == "delete" and self.random.random() < 0.2:
                self.do(c.DeletePartition(row.topic, 0))
            elif kind == "fence by hand":
                self.do(choose((c.FenceBroker, c.UnregisterBroker))(BY_HAND))
        except RefusedError:
            pass

    # --- the records

    def produce(self, row):
        """Write with acks=all. True if that is acknowledged, False if it is refused, None if no broker serves."""
        partition = self.replicas.partitions.get(row.key)
        if partition is None or not partition.is_served:
            return None
        try:
            written = partition.append(batch(b"record"), needs_isr=True)
        except RequestError:
            return False
        assert partition.acknowledgement(written, row.leader_epoch) is ErrorCode.NONE
        self.acknowledged.setdefault(row.key, []).append(written)
        return True

    def lacking(self, row, broker_id):
        """How many acknowledged batches the replica on this broker lacks."""
        log = self.replicas.partitions[row.key].logs[broker_id]
        return sum(not log.has(one) for one in self.acknowledged.get(row.key, ()))

    def count_losses(self):
        """How many acknowledged batches the leaders have lost since the last call."""
        lost = 0
        for row in self.rows():
            before = self.acknowledged.get(row.key, [])
            if row.is_deleted:
                self.acknowledged[row.key] = []
            elif row.leader != NO_LEADER:
                self.acknowledged[row.key] = [one for one in before if self.replicas.partitions[row.key].log.has(one)]
            lost += len(before) - len(self.acknowledged.get(row.key, ()))
        return lost
