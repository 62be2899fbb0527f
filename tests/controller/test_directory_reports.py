"""Only the registered process decides where a broker's replicas are, and its own reports keep working."""

import pytest

from tests.controller.disks import Brokers
from yakt.metadata import commands as c
from yakt.metadata.directories import LOST, UNASSIGNED
from yakt.metadata.request import Options, Origin, Request


@pytest.fixture
def brokers():
    brokers = Brokers(has_elr=False)
    brokers.create("11,12")
    return brokers


def heartbeat(brokers, *offline):
    brokers.cluster.do(c.HeartbeatBroker(11, brokers.epochs[11], offline=offline))


EVENTS = {
    "nothing": lambda brokers: None,
    "fencing": lambda brokers: brokers.stop(11),
    "failover": lambda brokers: brokers.cluster.lead(),
    "new fetcher": lambda brokers: brokers.cluster.active.sessions.note_new_fetcher(11),
}


@pytest.mark.parametrize("event", EVENTS)
def test_a_report_of_a_directory_that_the_broker_has_never_named_changes_nothing(brokers, event):
    EVENTS[event](brokers)
    before = brokers.row
    assert not brokers.is_believed(11, brokers.cluster.new_uuid())
    assert brokers.row == before


def test_one_unknown_directory_spoils_the_whole_report(brokers):
    assigned = ((brokers.disks[11][1], *brokers.row.key), (brokers.cluster.new_uuid(), brokers.row.topic_id, 1))
    refusal = brokers.cluster.submit(c.AssignDirectories(11, brokers.epochs[11], assigned)).result
    assert (refusal.kafka, brokers.row.directory_on(11)) == (77, brokers.disks[11][0])


def test_a_running_broker_moves_a_replica_between_its_disks_without_delay(brokers):
    assert brokers.is_believed(11, brokers.disks[11][1])
    assert (brokers.row.leader, brokers.row.directory_on(11)) == (11, brokers.disks[11][1])


@pytest.mark.parametrize(("event", "count"), [("fencing", 1), ("failover", 1), ("new fetcher", 2)])
def test_a_move_that_could_hide_a_lost_disk_waits_for_heartbeats(brokers, event, count):
    EVENTS[event](brokers)
    assert brokers.is_believed(11, brokers.disks[11][0])
    for _ in range(count):
        assert not brokers.is_believed(11, brokers.disks[11][1])
        heartbeat(brokers)
    assert brokers.is_believed(11, brokers.disks[11][1])


def test_a_routine_heartbeat_shows_that_the_registered_process_runs(brokers):
    EVENTS["new fetcher"](brokers)
    request = Request(c.HeartbeatBroker(11, brokers.epochs[11]), Origin(), Options())
    for _ in range(2):
        brokers.cluster.active.let_pass(request, brokers.cluster.now)
    assert brokers.is_believed(11, brokers.disks[11][1])


def test_a_broker_with_one_disk_never_waits_for_a_heartbeat(brokers):
    brokers.stop(13)
    del brokers.disks[13][1]
    brokers.start(13)
    brokers.cluster.do(c.ReassignPartition("t", 0, (11, 12, 13)))
    brokers.cluster.lead()
    assert brokers.is_believed(13, brokers.disks[13][0])
    assert brokers.is_believed(13, UNASSIGNED)
    assert brokers.is_believed(13, brokers.disks[13][0])


@pytest.mark.parametrize("has_failover", [False, True])
def test_a_replica_can_be_reported_in_a_directory_that_has_just_failed(brokers, has_failover):
    failed = brokers.disks[11][1]
    heartbeat(brokers, failed)
    if has_failover:
        brokers.cluster.lead()
        assert not brokers.is_believed(11, failed)
        heartbeat(brokers, failed)
    assert brokers.is_believed(11, failed)
    assert (brokers.row.leader, brokers.row.isr) == (12, (12,))


def test_a_broker_can_report_a_replica_as_lost(brokers):
    assert brokers.is_believed(11, LOST)
    assert brokers.row.leader == 12
