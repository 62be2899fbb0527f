"""A replica on a new disk does not lead while another may have records, and healthy changes of disks stop nothing."""

import random

import pytest

from tests.controller.cluster import SETTINGS
from tests.controller.disks import ALL, ALLOW_UNCLEAN, Brokers
from yakt.controller.partition_jobs import PIECE_PARTITIONS
from yakt.controller.registrations import FEATURES
from yakt.controller.replaced_disks import emptied_replicas
from yakt.errors import RefusedError
from yakt.metadata import commands as c
from yakt.metadata import records as r
from yakt.metadata.directories import LOST, MIGRATING, UNASSIGNED
from yakt.metadata.records import NO_LEADER
from yakt.queries.in_words import in_words
from yakt.queries.what_if import after_loss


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
    assert "on broker 11 has a new directory id" in in_words(brokers.cluster.told[-1])
    assert "Broker 12 may still have records" in brokers.explain()
    assert "Type: PARTITION LEADER" not in brokers.explain()
    assert "have a new directory id" in brokers.explain(11)
    for election in ("to=11", "unclean=true"):
        with pytest.raises(RefusedError, match="new directory id"):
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
    assert brokers.row.leader == 12
    brokers.stop(12)
    assert brokers.row.leader == NO_LEADER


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


@pytest.mark.parametrize("order", [(11, 12), (12, 11)])
@pytest.mark.parametrize("least", [1, 2])
@pytest.mark.parametrize("is_unclean_allowed", [False, True])
def test_the_last_leader_returns_once_all_replicas_have_new_directory_ids(brokers, order, least, is_unclean_allowed):
    brokers.create("11,12", least)
    if is_unclean_allowed:
        brokers.do(ALLOW_UNCLEAN)
    brokers.stop(11, 12)
    brokers.replace(order[0])
    assert brokers.row.leader == NO_LEADER
    brokers.cluster.lead()
    brokers.replace(order[1])
    assert (brokers.row.leader, brokers.row.directory_on(12)) == (12, brokers.disks[12][0])
    assert emptied_replicas(brokers.row) == [11]


def test_replicas_that_all_have_new_directory_ids_wait_for_the_one_that_was_last_in_sync(brokers):
    brokers.create("11,12")
    brokers.stop(11)
    brokers.replace(12)
    brokers.stop(12)
    brokers.replace(11)
    assert brokers.row.leader == NO_LEADER
    brokers.start(12)
    assert brokers.row.leader == 12


@pytest.mark.parametrize(("election", "leader"), [("to=12 unclean=true", 12), ("unclean=true", 11)])
def test_there_is_a_way_out_if_an_earlier_release_forgot_the_last_in_sync_replica(brokers, election, leader):
    brokers.create("11,12")
    brokers.cluster.write(r.PartitionChangeRecord(0, brokers.row.topic_id, (), NO_LEADER, directories=(LOST, LOST)))
    brokers.cluster.wait(1)
    brokers.report()
    assert brokers.row.leader == NO_LEADER
    assert "may be empty" in brokers.do(f"PARTITION LEADER t:0 {election}")["warning"]
    assert (brokers.row.leader, brokers.row.directory_on(leader)) == (leader, brokers.disks[leader][0])


def test_a_reassignment_deletes_no_replica_while_the_last_in_sync_one_may_be_empty(brokers):
    brokers.create("11,12")
    brokers.stop(11)
    brokers.replace(12)
    assert not brokers.do("PARTITION REASSIGN t:0 replicas=[12]")["done"]
    brokers.start(11)
    assert (brokers.row.leader, brokers.row.replicas) == (NO_LEADER, (12, 11))


def test_a_cancellation_deletes_no_partial_copy_while_the_original_may_be_empty(brokers):
    brokers.create("11")
    brokers.do("PARTITION REASSIGN t:0 replicas=[13]")
    brokers.replace(11)
    with pytest.raises(RefusedError, match="without losing records"):
        brokers.do("PARTITION CANCEL t:0")


def test_a_forced_cancellation_among_new_directory_ids_elects_the_last_in_sync_replica(brokers):
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(13, 11, 12)
    brokers.do("PARTITION REASSIGN t:0 replicas=[11,13]")
    brokers.replace(11)
    brokers.replace(12)
    brokers.do("PARTITION CANCEL t:0")
    assert brokers.row.leader == 12


def test_a_leader_that_reports_its_own_directory_as_lost_is_not_elected_again(brokers):
    brokers.create("11")
    brokers.cluster.do(c.AssignDirectories(11, brokers.epochs[11], ((LOST, *brokers.row.key),)))
    assert brokers.row.leader == NO_LEADER


def test_partitions_beyond_the_first_piece_are_protected_elected_and_unmarked():
    brokers = Brokers(has_elr=False)
    cluster = brokers.cluster
    topic_id = cluster.topic("many", *[(11, 12)] * (PIECE_PARTITIONS + 1))
    keys = [(topic_id, number) for number in range(PIECE_PARTITIONS + 1)]

    def states():
        cluster.wait(0.1)
        return {(row.leader, LOST in row.directories) for row in map(cluster.image.partitions.get, keys)}

    def report(one):
        cluster.do(c.AssignDirectories(one, brokers.epochs[one], tuple((brokers.disks[one][0], *key) for key in keys)))

    brokers.stop(11)
    brokers.replace(12)
    assert states() == {(NO_LEADER, False)}
    report(12)
    assert states() == {(NO_LEADER, True)}
    brokers.stop(12)
    brokers.replace(11)
    report(11)
    brokers.start(12)
    assert states() == {(12, True)}
    cluster.write(*(r.PartitionChangeRecord(number, topic_id, isr=(12, 11)) for _, number in keys))
    assert states() == {(12, False)}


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


@pytest.mark.slow_variants(quick=2)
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


def test_a_replica_that_is_being_added_does_not_replace_old_ones_with_new_directory_ids(brokers):
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(11, 12)
    brokers.do("PARTITION REASSIGN t:0 replicas=[11,12,13]")
    brokers.replace(11)
    brokers.replace(12)
    brokers.cluster.lead()
    brokers.cluster.wait(1)
    assert brokers.row.leader == NO_LEADER
    assert brokers.do("PARTITION LEADER t:0 to=12 unclean=true")["leader"] == 12


def test_a_cancellation_does_not_forget_the_last_in_sync_replica_because_of_its_new_directory_id(brokers):
    brokers.create("11,12")
    brokers.do(ALLOW_UNCLEAN)
    brokers.stop(11, 12)
    brokers.do("PARTITION REASSIGN t:0 replicas=[11,12,13]")
    brokers.replace(12)
    brokers.do("PARTITION CANCEL t:0")
    brokers.replace(11)
    assert brokers.row.leader == 12


def with_crashed_leader_and_new_id(is_leader_back_first=False):
    """Broker 13 is out of sync, 11 is eligible and has a new directory id, and 12 has crashed as the last leader."""
    brokers = Brokers(has_elr=True)
    brokers.create("13,11,12", least=2)
    brokers.stop(13, 11, 12)
    del brokers.epochs[12]
    brokers.start(13)
    if is_leader_back_first:
        brokers.start(12)
        brokers.replace(11)
    else:
        brokers.replace(11)
        brokers.start(12)
    return brokers


@pytest.mark.parametrize("is_leader_back_first", [False, True])
def test_a_last_leader_that_has_crashed_waits_beside_an_eligible_replica_with_a_new_id(is_leader_back_first):
    brokers = with_crashed_leader_and_new_id(is_leader_back_first)
    brokers.cluster.lead()
    brokers.cluster.wait(1)
    brokers.do("CONFIG SET topic/t min.insync.replicas=1")
    brokers.stop(11)
    del brokers.epochs[11]
    brokers.start(11)
    assert (brokers.row.leader, brokers.row.elr) == (NO_LEADER, (11,))

    text = brokers.explain()
    assert "yakt explain t:0 --bootstrap-server" in text
    assert "Broker 12 led last, but may have lost records in a crash. Those may still be on broker 11" in text
    assert "about to elect" not in text
    assert "stop broker 12" not in text
    assert brokers.do("PARTITION LEADER t:0 to=11 unclean=true")["leader"] == 11


def test_an_unclean_election_beside_a_new_id_prefers_the_last_leader_to_an_out_of_sync_replica():
    brokers = with_crashed_leader_and_new_id()
    assert brokers.do("PARTITION LEADER t:0 unclean=true")["leader"] == 12
