"""With eligible leader replicas, a clean election loses no record that was acknowledged to producers with acks=all.

The model has one partition and brokers with logs. Brokers shut down, are cut off, or lose power and with it their
newest records. The leader changes the ISR, and the controller decides who leads.
"""

import random
import re

import attrs
import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.kafka_commands import isr_change, partition
from tests.node.cluster import parse
from yakt.controller.eligible_leaders import min_insync_replicas
from yakt.controller.registrations import FEATURES
from yakt.ids import Uuid
from yakt.metadata import commands as c
from yakt.metadata.entities import Entity
from yakt.metadata.features import ELR_LEVEL, ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import NO_LEADER
from yakt.metadata.rows import RECOVERED, RECOVERING
from yakt.queries import explain

ALL = (1, 2, 3, 4)
REPLICAS = ((1,), (1, 2), (2, 3), (1, 2, 3), (3, 4, 1), (4, 2, 3), ALL)
SEEDS = range(80)
STEPS = 60


class Model:
    """One partition with a producer, and four brokers."""

    def __init__(self, replicas: tuple[int, ...], least: int) -> None:
        self.cluster = Cluster(attrs.evolve(SETTINGS, controller_ids=frozenset((SETTINGS.node_id,))))
        on = (c.FeatureChange(METADATA_VERSION, ELR_LEVEL), c.FeatureChange(ELR_VERSION, 1))
        self.cluster.do(c.SetFeatures(on))
        self.logs: dict[int, list[int]] = {broker_id: [] for broker_id in ALL}
        self.running: set[int] = set()
        self.clean_epochs: dict[int, int] = {}
        """Epochs in which brokers have shut down in an orderly way."""
        self.acknowledged: list[int] = []
        self.written = 0
        for broker_id in ALL:
            self.start(broker_id)
        self.cluster.do(c.CreateTopic("t", assignment=(replicas,)))
        self.last = partition(self.cluster)
        self.change_least(least)

    # --- brokers

    def start(self, broker_id: int) -> None:
        """Start a broker that has stopped, after its session has ended."""
        if broker_id in self.running:
            return
        if self.cluster.image.brokers.get(broker_id) is not None:
            self.do(c.FenceBroker(broker_id))
        directory = Uuid(bytes([broker_id]) * 16)
        registration = c.RegisterKafkaBroker(
            broker_id, SETTINGS.cluster_id, self.cluster.new_uuid(), (), FEATURES, None, (directory,),
            previous_epoch=self.clean_epochs.pop(broker_id, -1),
        )  # fmt: skip
        self.do(registration)
        self.running.add(broker_id)
        self.do(c.HeartbeatBroker(broker_id))

    def shut_down(self, broker_id: int) -> None:
        if broker_id not in self.running:
            return
        self.do(c.HeartbeatBroker(broker_id, shutdown=True))
        self.do(c.HeartbeatBroker(broker_id, shutdown=True))
        row = self.cluster.image.brokers.get(broker_id)
        assert row is not None
        assert row.fenced
        self.clean_epochs[broker_id] = row.epoch
        self.running.remove(broker_id)

    def lose_power(self, broker_id: int, kept: int) -> None:
        if broker_id in self.running:
            self.running.remove(broker_id)
            del self.logs[broker_id][kept:]

    def end_session(self, broker_id: int) -> None:
        self.do(c.FenceBroker(broker_id))

    def send_heartbeat(self, broker_id: int) -> None:
        if broker_id in self.running:
            self.do(c.HeartbeatBroker(broker_id))

    # --- the partition

    def write(self) -> None:
        """With acks=all: every replica in sync has the record, and they are enough."""
        row = self.last
        least = min_insync_replicas(self.cluster.image, "t", len(row.replicas))
        if row.leader != NO_LEADER and len(row.isr) >= least and self.running >= {*row.isr}:
            self.written += 1
            self.acknowledged.append(self.written)
            for member in row.isr:
                self.logs[member].append(self.written)

    def change_isr(self, wanted: set[int]) -> None:
        """The leader drops replicas that lag, and adds those that have caught up."""
        row = self.last
        if row.leader not in self.running:
            return
        isr = [
            member for member in row.replicas if member == row.leader or (member in wanted and self.is_active(member))
        ]
        for member in isr:
            self.logs[member] = list(self.logs[row.leader])
        leader = self.cluster.image.brokers.get(row.leader)
        assert leader is not None
        self.do(c.AlterPartitions(row.leader, leader.epoch, (isr_change(row, *isr, recovery=RECOVERED),)))

    def is_active(self, broker_id: int) -> bool:
        row = self.cluster.image.brokers.get(broker_id)
        return row is not None and row.active and broker_id in self.running

    def reassign(self, replicas: tuple[int, ...]) -> None:
        self.do(c.ReassignPartition("t", 0, replicas))

    def change_least(self, least: int) -> None:
        self.do(c.SetConfigs(Entity("topic", "t"), (("min.insync.replicas", str(least)),)))

    # --- what must hold

    def do(self, command: c.Command) -> None:
        """Carry out a command, and check what became of the partition."""
        self.cluster.do(command)
        if self.cluster.image.topics.get("t") is None:
            return
        before, self.last = self.last, partition(self.cluster)
        for broker_id in {*before.replicas} - {*self.last.replicas}:
            self.logs[broker_id] = []  # a broker deletes the log of a replica that is removed
        self.check()

    def check(self) -> None:
        """Check the partition, and the log of its leader.

        A broker that has failed may be elected before the controller notices. It serves nobody until it has registered
        again, and then it leads no more.
        """
        row = self.last
        assert not {*row.isr} & {*row.elr}
        assert {*row.isr, *row.elr} <= {*row.replicas}
        assert row.leader in row.isr or (row.leader == NO_LEADER and not row.isr)
        if row.leader in self.running:
            log = self.logs[row.leader]
            if row.recovery == RECOVERING:  # an unclean election
                self.acknowledged = [record for record in self.acknowledged if record in log]
            assert {*self.acknowledged} <= {*log}, row


@pytest.mark.slow
@pytest.mark.parametrize("seed", SEEDS)
def test_a_clean_election_loses_nothing(seed: int) -> None:
    chance = random.Random(seed)
    model = Model(chance.choice(REPLICAS), chance.randint(1, 3))
    steps = [
        (2, lambda: model.start(chance.choice(ALL))),
        (1, lambda: model.shut_down(chance.choice(ALL))),
        (1, lambda: model.lose_power(chance.choice(ALL), chance.randint(0, 4))),
        (1, lambda: model.end_session(chance.choice(ALL))),
        (1, lambda: model.send_heartbeat(chance.choice(ALL))),
        (2, model.write),
        (2, lambda: model.change_isr({*chance.sample(ALL, chance.randint(0, 4))})),
        (1, lambda: model.reassign(chance.choice(REPLICAS))),
        (0.3, lambda: model.change_least(chance.randint(1, 3))),
    ]
    weights = [weight for weight, _ in steps]
    for _, step in chance.choices(steps, weights, k=STEPS):
        step()


@pytest.mark.parametrize("back_first", [(), (1,), (2, 3)])
@pytest.mark.parametrize("follows_advice", [True, False])
def test_only_the_advised_order_keeps_what_the_last_leader_has_lost(follows_advice, back_first):
    model = Model((1, 2, 3), 2)
    model.shut_down(2)
    model.write()
    for broker_id, kept in ((3, 1), (1, 0)):
        model.lose_power(broker_id, kept)
        model.end_session(broker_id)
    for broker_id in back_first:
        model.start(broker_id)
    if follows_advice:
        context = explain.ExplainContext(settings=SETTINGS, sessions=None, now=0, leader="", describe_offset=str)
        text = " ".join(explain.entity(model.cluster.image, context, parse("EXPLAIN t:0").command.subject))
        last, *others = map(int, re.search(r"stop broker (.).*bring back brokers (.) and (.)", text).groups())
        model.shut_down(last)
        for broker_id in others:
            model.start(broker_id)
        model.do(c.ElectLeader("t", 0, to=max(others, key=model.logs.get), unclean=True))
    for broker_id in (2, 3, 1):
        model.start(broker_id)
    assert model.logs[model.last.leader] == ([1] if follows_advice else [])
