"""A replica on a new disk does not lead while another may have records, and healthy changes of disks stop nothing."""

import random

import pytest

from tests.controller.cluster import SETTINGS, Cluster
from tests.controller.kafka_commands import isr_change, partition
from tests.node.cluster import parse
from yakt.controller.registrations import FEATURES
from yakt.controller.replaced_disks import emptied_replicas
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.directories import MIGRATING, UNASSIGNED
from yakt.metadata.features import ELR_VERSION, METADATA_VERSION
from yakt.metadata.records import NO_LEADER
from yakt.queries.explain import ExplainContext
from yakt.queries.explain.advice import format_advice
from yakt.queries.explain.brokers import explain_broker
from yakt.queries.explain.partitions import explain_partition
from yakt.queries.in_words import in_words
from yakt.queries.what_if import after_loss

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
            self.cluster.do(c.AssignDirectories(one, self.epochs[one], ((self.disks[one][0], *self.row.key),)))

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


@pytest.fixture(params=[False, True], ids=["without ELR", "with ELR"])
def brokers(request):
    return Brokers(request.param)


@pytest.mark.parametrize("how", ["new disk", "disk removed", "unregistered", UNASSIGNED, MIGRATING])
def test_the_last_in_sync_replica_does_not_lead_without_its_disk(brokers, how):
    brokers.create("11,12")
    brokers.stop(12, 11)
    assert "elect a surviving replica before" in brokers.explain()
    if how == "unregistered":
        brokers.do("BROKER UNREGISTER 11")
    elif how in (UNASSIGNED, MIGRATING):
        brokers.cluster.write(r.PartitionChangeRecord(0, brokers.row.topic_id, directories=(how, how)))
    brokers.disks[11][:1] = [] if how == "disk removed" else [brokers.cluster.new_uuid()]
    brokers.start(11)
    assert "on broker 11 has lost its disk" in in_words(brokers.cluster.told[-1])
    assert "Broker 12 may still have records" in brokers.explain()
    assert "Type: PARTITION LEADER" not in brokers.explain()
    assert "Its disk was replaced" in brokers.explain(11)
    for election in ("to=11", "unclean=true"):
        with pytest.raises(RefusedError, match="replaced"):
            brokers.do(f"PARTITION LEADER t:0 {election}")
    brokers.cluster.lead()
    brokers.stop(11)
    brokers.start(11, 12)
    assert brokers.row.leader == NO_LEADER
    assert brokers.do("PARTITION LEADER t:0 unclean=true")["leader"] == 12
    brokers.catch_up(11)
    brokers.stop(12)
    assert (brokers.row.leader, brokers.row.directory_on(11)) == (11, brokers.disks[11][0])


def test_an_eligible_survivor_leads_by_itself():
    brokers = Brokers(has_elr=True)
    brokers.create("11,12", least=2)
    brokers.stop(12)
    brokers.replace(11)
    brokers.start(12)
    assert (brokers.row.leader, brokers.row.elr) == (12, ())


def test_an_unclean_election_passes_over_a_replica_that_is_still_being_copied(brokers):
    brokers.create("11,12,13")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(13)
    brokers.start(13)
    brokers.replace(12)
    brokers.stop(11)
    assert brokers.row.leader == 13


def test_a_cancelled_reassignment_falls_back_to_a_replica_that_kept_its_disk(brokers):
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(13, 12)
    brokers.do("PARTITION REASSIGN t:0 replicas=[11,13]")
    brokers.replace(11)
    brokers.do("PARTITION CANCEL t:0")
    brokers.start(12)
    assert brokers.row.leader == 12


@pytest.mark.parametrize("election", ["to=11 unclean=true", "unclean=true", None])
def test_there_is_a_way_out_if_all_disks_were_replaced(brokers, election):
    brokers.create("11,12")
    if election is None:
        brokers.do(ALLOW_UNCLEAN)
    brokers.replace(11)
    brokers.replace(12)
    if election is not None:
        assert "Type: PARTITION LEADER t:0 to=11 unclean=true" in brokers.explain()
        assert "may be empty" in brokers.do(f"PARTITION LEADER t:0 {election}")["warning"]
    assert (brokers.row.leader, brokers.row.directory_on(11)) == (11, brokers.disks[11][0])


def test_kafka_brokers_take_over_from_brokers_that_never_had_a_disk(brokers):
    brokers.stop(*ALL)
    for one in (11, 12):
        brokers.cluster.broker(one)
    brokers.create("11,12")
    brokers.stop(11, 12)
    brokers.start(11, 12)
    assert brokers.row.leader == 12


def test_a_single_replica_leads_with_its_new_disk(brokers):
    brokers.create("11")
    brokers.replace(11)
    assert brokers.row.leader == 11


@pytest.mark.parametrize("change", ["moved", "added", "moved to added", "other replaced", "repaired", "upgraded"])
def test_the_last_in_sync_replica_leads_again_if_it_has_kept_its_records(brokers, change):
    brokers.create("11,12")
    cluster, (own, other), new = brokers.cluster, brokers.disks[11], brokers.cluster.new_uuid()
    brokers.stop(12)
    if change == "repaired":
        cluster.do(c.HeartbeatBroker(11, offline=(own,)))
    brokers.stop(11)
    if change == "upgraded":
        cluster.write(
            r.RegisterBrokerRecord(11, new, brokers.epochs[11], (), FEATURES, None),
            r.PartitionChangeRecord(0, brokers.row.topic_id, directories=(MIGRATING, MIGRATING)),
        )
    brokers.disks[11] = {
        "moved": [other, own],
        "added": [own, other, new],
        "moved to added": [new, own, other],
        "other replaced": [own, new],
    }.get(change, [own, other])
    brokers.start(11)
    assert (brokers.row.leader, brokers.row.directory_on(11)) == (11, brokers.disks[11][0])


@pytest.mark.parametrize("seed", range(10))
def test_an_empty_replica_never_leads_while_another_has_records(brokers, seed):
    chance, have_records = random.Random(seed), {*ALL}
    brokers.create("11,12,13", least=chance.randint(1, 3))
    if seed % 2:
        brokers.do(ALLOW_UNCLEAN)
    for _ in range(60):
        one, row = chance.choice(ALL), brokers.row
        if chance.random() < 0.3 and have_records != {one}:
            have_records.discard(one)
            brokers.replace(one)
        elif one not in brokers.running:
            brokers.start(one)
        elif row.leader == NO_LEADER and one in have_records:
            brokers.do("PARTITION LEADER t:0 unclean=true")
        elif row.leader != NO_LEADER and one not in row.isr:
            have_records.add(one)
            brokers.catch_up(one)
        else:
            brokers.stop(one)
        assert brokers.row.leader in (NO_LEADER, *have_records)


def test_a_replica_that_caught_up_under_a_controller_that_keeps_the_mark_can_lead(brokers):
    brokers.create("11,12,13")
    brokers.replace(11)
    brokers.replace(13)
    brokers.cluster.write(r.PartitionChangeRecord(0, brokers.row.topic_id, isr=(12, 11)))
    brokers.cluster.lead()
    brokers.cluster.wait(0.1)
    assert brokers.do("PARTITION LEADER t:0")["leader"] == 11
    assert emptied_replicas(brokers.row) == [13]


def test_a_replica_stays_marked_through_a_restart_and_a_snapshot_until_it_has_caught_up(brokers):
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.replace(11)
    brokers.stop(11)
    brokers.start(11)

    def predicted_leader():
        image = brokers.cluster.reload()
        return after_loss(image, SETTINGS, image.partitions.get(brokers.row.key), 12, ())[0].leader

    assert predicted_leader() == NO_LEADER
    brokers.catch_up(11)
    assert predicted_leader() == 11


@pytest.mark.parametrize("is_automatic", [False, True])
def test_an_unclean_election_prefers_a_survivor_to_the_replacement_of_a_dead_broker(brokers, is_automatic):
    brokers.create("11,12")
    brokers.stop(12, 11)
    brokers.do("PARTITION REASSIGN t:0 replicas=[13,12]")
    assert "Broker 12 may still have records" in brokers.explain()
    if is_automatic:
        brokers.do(ALLOW_UNCLEAN)
        assert "elected only on request" in brokers.explain()
    brokers.start(12)
    if not is_automatic:
        brokers.do("PARTITION LEADER t:0 unclean=true")
    assert brokers.row.leader == 12


def test_the_replacement_of_a_dead_broker_leads_on_request(brokers):
    brokers.create("11")
    brokers.stop(11)
    brokers.do("PARTITION REASSIGN t:0 replicas=[13]")
    assert "may be empty" in brokers.do("PARTITION LEADER t:0 unclean=true")["warning"]
    assert brokers.row.leader == 13
