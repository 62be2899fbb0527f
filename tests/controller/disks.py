"""Brokers that report their log directories to the controller, as Kafka's do."""

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.kafka_commands import isr_change, partition
from tests.node.cluster import parse
from yakt.controller.registrations import FEATURES
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.queries.explain import ExplainContext
from yakt.queries.explain.advice import format_advice
from yakt.queries.explain.brokers import explain_broker
from yakt.queries.explain.partitions import explain_partition

ALL = (11, 12, 13)
ALLOW_UNCLEAN = "CONFIG SET topic/t unclean.leader.election.enable=true"


class Brokers:
    """Three brokers with two disks each. A broker keeps its replica of t:0 on its first disk, and stops cleanly."""

    def __init__(self, has_elr):
        self.cluster = Cluster()
        if has_elr:
            self.cluster.write(r.FeatureLevelRecord(METADATA_VERSION, 25), r.FeatureLevelRecord(ELR_VERSION, 1))
        self.disks = {one: [self.cluster.new_uuid(), self.cluster.new_uuid()] for one in ALL}
        self.epochs, self.running = {}, set()
        self.start(*ALL)

    @property
    def row(self):
        return partition(self.cluster)

    def do(self, line):
        answer = self.cluster.do(parse(line).command)
        self.report()
        return answer

    def create(self, replicas, least=1):
        self.do(f"TOPIC CREATE t assignment=[[{replicas}]] config.min.insync.replicas={least}")

    def report(self):
        """Each broker reports its directory twice, because another broker's report can change it."""
        for one in sorted(self.running) * 2 if self.cluster.image.topics.get("t") else ():
            if not self.is_believed(one, self.disks[one][0]):
                self.cluster.do(c.HeartbeatBroker(one, self.epochs[one]))
                assert self.is_believed(one, self.disks[one][0])

    def is_believed(self, broker_id, directory):
        """Report that t:0 is in this directory, with the registered epoch. Kafka repeats a report that is refused."""
        try:
            self.cluster.do(c.AssignDirectories(broker_id, self.epochs[broker_id], ((directory, *self.row.key),)))
        except RefusedError as refusal:
            if refusal.code != "STALE_BROKER_EPOCH":
                raise
            return False
        return True

    def start(self, *broker_ids):
        for one in broker_ids:
            registration = c.RegisterKafkaBroker(
                one, SETTINGS.cluster_id, self.cluster.new_uuid(), (), FEATURES, None, tuple(self.disks[one]),
                previous_epoch=self.epochs.get(one, -1),
            )  # fmt: skip
            self.epochs[one] = self.cluster.do(registration)["epoch"]
            self.running.add(one)
            self.do(f"BROKER HEARTBEAT {one}")

    def stop(self, *broker_ids):
        for one in broker_ids:
            self.running.discard(one)
            self.do(f"BROKER FENCE {one}")

    def replace(self, broker_id):
        self.stop(broker_id)
        self.disks[broker_id][0] = self.cluster.new_uuid()
        self.start(broker_id)

    def catch_up(self, broker_id):
        row = self.row
        self.cluster.do(c.AlterPartitions(row.leader, self.epochs[row.leader], (isr_change(row, *row.isr, broker_id),)))
        self.report()

    def explain(self, broker_id=None):
        image = self.cluster.reload()
        context = ExplainContext(settings=SETTINGS, sessions=None, now=0, leader="", describe_offset=str)
        advice = explain_broker(image, context, broker_id) if broker_id else explain_partition(image, context, "t", 0)
        return "\n".join(format_advice(advice, at=None, takes_writes=True))
