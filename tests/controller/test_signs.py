"""Each fault shows its sign at the right broker, and the harmless causes of the same evidence show none."""

import pytest

from tests.controller.degraded import FAULTS, Fleet
from tests.controller.kafka_commands import isr_change, partition
from tests.controller.probed_brokers import REFUSED, UNKNOWN, World
from yakt.controller.downloads import Position, Response
from yakt.controller.signs import REPORTS_S
from yakt.metadata.commands import AlterPartitions, FenceBroker, HeartbeatBroker
from yakt.metadata.records import NoOpRecord
from yakt.metadata.tags import state_tag_of


@pytest.fixture
def fleet():
    return Fleet(on=())


@pytest.mark.parametrize("fault", FAULTS)
def test_a_sign_lasts_through_a_failover_until_the_fault_ends(fleet, fault):
    fleet.fail(0, fault)
    fleet.run(8)
    assert not fleet.signs
    fleet.run(12)
    signs = fleet.signs
    assert signs[0][0] == FAULTS[fault]
    fleet.fail_over()
    fleet.run(3)
    assert fleet.signs == signs
    fleet.fail(0, None)
    fleet.run(6)
    assert (len(fleet.cluster.reload().signs), fleet.ever_shown) == (0, {0})


def test_a_port_that_was_unreachable_for_long_is_soon_seen_to_work(fleet):
    fleet.fail(0, "listener")
    fleet.run(65)
    fleet.fail(0, None)
    fleet.run(6.5)
    assert not fleet.signs


@pytest.mark.parametrize("has_failover", [False, True])
def test_a_broker_that_is_slow_to_listen_shows_no_sign_but_one_that_never_listens_does(fleet, has_failover):
    fleet.restart(0)
    fleet.answer(fleet.brokers[0], REFUSED)
    if has_failover:
        fleet.fail_over()
    fleet.run(30)
    assert not fleet.ever_shown
    fleet.run(5)
    assert fleet.signs == {0: ["unreachable"]}


@pytest.mark.parametrize("fault", FAULTS)
def test_a_broker_that_a_restart_has_repaired_shows_no_sign_while_it_catches_up(fleet, fault):
    fleet.fail(0, fault)
    fleet.run(20)
    fleet.fail(0, None)
    fleet.restart(0)
    fleet.ever_shown.clear()
    fleet.run(25, replicates=False)
    fleet.run(10)
    assert not fleet.ever_shown


def test_a_broker_that_was_registered_by_hand_need_not_fetch(fleet):
    fleet.cluster.broker(9)
    for _ in range(6):
        fleet.do("BROKER HEARTBEAT 9")
        fleet.run(2)
    assert not fleet.ever_shown


def test_a_controller_without_crash_detection_does_not_keep_a_sign_that_it_cannot_check(fleet):
    fleet.fail(0, "listener")
    fleet.run(15)
    fleet.fail_over()
    fleet.cluster.active.crashes = None
    fleet.run(3)
    assert not fleet.signs


def test_a_broker_whose_heartbeat_returns_before_its_fetch_after_a_pause_is_not_stalled(fleet):
    fleet.beat(fleet.brokers[0])
    for fault, seconds in (("paused", 6.5), ("no fetches", 4), (None, 1)):
        fleet.fail(0, fault)
        fleet.run(seconds)
    assert not fleet.ever_shown


@pytest.mark.parametrize("fault", ["no fetches", "listener"])
def test_a_fault_of_all_brokers_is_taken_for_one_of_the_controller(fleet, fault):
    for broker in fleet.brokers:
        fleet.fail(broker.id, fault)
    fleet.run(20)
    assert not fleet.ever_shown


def test_a_pause_of_the_controller_stalls_nobody(fleet):
    fleet.cluster.now += 30
    fleet.fail(0, "no fetches")
    fleet.beat(*fleet.brokers)
    fleet.run(3)
    assert not fleet.ever_shown


@pytest.mark.parametrize(("outcome", "count", "shown"), [(REFUSED, 1, set()), (REFUSED, 2, {0}), (UNKNOWN, 1, {0})])
def test_a_removed_listener_is_no_sign(fleet, outcome, count, shown):
    fleet.answer(fleet.brokers[0], outcome, fleet.brokers[0].ports[:count])
    fleet.run(15)
    assert fleet.ever_shown == shown


def test_unregistering_a_broker_forgets_that_it_was_reached(fleet):
    fleet.do("BROKER UNREGISTER 0")
    fleet.start(fleet.brokers[0])
    fleet.fail(0, "listener")
    fleet.run(20)
    assert not fleet.ever_shown


def test_the_listeners_of_many_brokers_take_one_record_and_none_after_a_restart():
    world = World(100)
    world.run(1)
    world.fail_over()
    for broker in world.brokers[:5]:
        world.cluster.do(FenceBroker(broker.id))
        broker.host += "x"
        world.start(broker)
    world.run(1)
    tags = [state_tag_of(record) for _, record in world.cluster.committed if type(record) is NoOpRecord]
    assert [len(tag.evidence) for tag in tags if tag] == [100]
    assert world.cluster.reload().evidence.get(0).reached == ("L0", "L1")


def test_a_report_outlasts_a_failover_that_follows_at_once(fleet):
    for number, isr in ((1, (1, 2)), (2, (2, 1))):
        fleet.change_isr(number, *isr)
        fleet.cluster.wait(0)
        fleet.fail_over()
        fleet.run(6, replicates=False)
    assert fleet.signs == {0: ["dropped"]}


@pytest.mark.parametrize("others", [(), (2,)])
@pytest.mark.parametrize("fault", ["no fetches", "listener"])
def test_a_shutdown_waits_for_every_broker_that_is_not_stalled(fleet, fault, others):
    for broker_id in {2} - {*others}:
        fleet.fail(broker_id, "paused")
        fleet.do(f"BROKER FENCE {broker_id}")
    fleet.fail(0, fault)
    fleet.do("BROKER HEARTBEAT 1 shutdown=true")
    fleet.beat = lambda broker: broker.id == 2 and World.beat(fleet, broker)
    answers = []
    for _ in range(8):
        fleet.do("BROKER HEARTBEAT 0 at=1")
        answers.append(fleet.do("BROKER HEARTBEAT 1 shutdown=true")["shutdown"])
        fleet.run(2, replicates=False)
    assert (answers[0], answers[-1]) == (False, fault == "no fetches")


def test_failed_probes_count_only_in_a_row(fleet):
    for fault in ("listener", None) * 3:
        fleet.fail(0, fault)
        fleet.run(5)
    assert not fleet.ever_shown


def apply_nothing(fleet):
    fleet.cluster.do(HeartbeatBroker(0, fleet.brokers[0].epoch, at=fleet.rows[2].offset - 1))


EXCUSES = {
    "none": lambda fleet: None,
    "the first report is old": lambda fleet: fleet.run(REPORTS_S + 1, replicates=False),
    "it has rejoined": lambda fleet: fleet.change_isr(1, 1, 2, 0),
    "the same leader": lambda fleet: fleet.do("PARTITION LEADER t:2 to=1"),
    "the leader has no other follower": lambda fleet: fleet.change_isr(2, 2, 0),
    "a throttle": lambda fleet: fleet.do("CONFIG SET topic/t follower.replication.throttled.replicas=*"),
    "a reassignment": lambda fleet: (fleet.cluster.broker(9), fleet.do("PARTITION REASSIGN t:2 replicas=[2,0,9]")),
    "it is still creating the partition": apply_nothing,
    "it sends no heartbeats": lambda fleet: fleet.fail(0, "paused"),
}


@pytest.mark.parametrize("excuse", EXCUSES)
def test_a_second_leaders_report_is_a_sign_unless_there_is_an_excuse(fleet, excuse):
    fleet.change_isr(1, 1, 2)
    EXCUSES[excuse](fleet)
    assert fleet.change_isr(2, *(one for one in fleet.rows[2].isr if one)) == 0
    fleet.run(4, replicates=False)
    assert fleet.ever_shown == ({0} if excuse == "none" else set())


@pytest.mark.parametrize("topics", [("t", "throttled"), ("throttled", "t")])
def test_a_report_counts_wherever_its_partition_is_in_the_request(fleet, topics):
    fleet.cluster.topic("throttled", *(row.replicas for row in fleet.rows))
    fleet.do("CONFIG SET topic/throttled follower.replication.throttled.replicas=*")
    fleet.change_isr(1, 1, 2)
    changes = tuple(isr_change(partition(fleet.cluster, topic, 2), 2, 1) for topic in topics)
    answer = fleet.cluster.do(AlterPartitions(2, fleet.brokers[2].epoch, changes))
    assert [result["error"] for result in answer["partitions"]] == [0, 0]
    fleet.run(4, replicates=False)
    assert fleet.signs == {0: ["dropped"]}


def test_a_broker_that_rejoins_just_after_the_reports_shows_no_sign(fleet):
    fleet.change_isr(1, 1, 2)
    fleet.change_isr(2, 2, 1)
    fleet.wait(0.1)
    fleet.beat(fleet.brokers[0])
    fleet.run(1.5, replicates=False)
    fleet.run(3)
    assert not fleet.ever_shown


def test_the_sign_of_a_dropped_broker_ends_with_its_partitions(fleet):
    fleet.fail(0, "data disk")
    fleet.run(20)
    fleet.do("TOPIC DELETE t")
    fleet.run(1, replicates=False)
    assert (fleet.signs, fleet.ever_shown) == ({}, {0})


# --- long and narrow links


@pytest.mark.parametrize(("round_trip_s", "loss"), [(0.55, 0), (0.55, 0.1), (1.5, 0)])
def test_a_distant_broker_is_not_unreachable(fleet, round_trip_s, loss):
    fleet.brokers[0].round_trip_s, fleet.brokers[0].loss = round_trip_s, loss
    fleet.run(40)
    fleet.fail_over()
    fleet.run(40)
    assert not fleet.ever_shown


@pytest.mark.parametrize(("round_trip_s", "limit_s"), [(0, 14.5), (0.55, 16)])
def test_patient_probes_hardly_delay_the_sign_of_an_unreachable_broker(fleet, round_trip_s, limit_s):
    fleet.brokers[0].round_trip_s = round_trip_s
    fleet.run(10)
    fleet.fail(0, "listener")
    fleet.run(limit_s)
    assert fleet.signs == {0: ["unreachable"]}


def test_a_lost_probe_of_a_removed_listener_is_no_sign_but_lasting_silence_is(fleet):
    broker = fleet.brokers[0]
    for outcome, seconds in ((REFUSED, 20), (UNKNOWN, 6), (REFUSED, 6)):
        fleet.answer(broker, outcome, broker.ports[:1])
        fleet.run(seconds)
    assert not fleet.ever_shown
    fleet.answer(broker, UNKNOWN, broker.ports[:1])
    fleet.run(25)
    assert fleet.signs == {0: ["unreachable"]}


def test_a_distant_broker_has_longer_to_rejoin(fleet):
    fleet.brokers[0].round_trip_s = 0.55
    fleet.run(4)
    fleet.change_isr(1, 1, 2)
    fleet.change_isr(2, 2, 1)
    fleet.run(5, replicates=False)
    assert not fleet.ever_shown
    fleet.run(3, replicates=False)
    assert fleet.signs == {0: ["dropped"]}


def send_large_batch(fleet, broker_id, size=1 << 20):
    active = fleet.cluster.active
    clock = active.sessions.clock(fleet.now)
    active.downloads.note_request(broker_id, Position(7), clock)
    active.downloads.note_response(broker_id, Response(Position(7), size, True, clock))


@pytest.mark.parametrize("timeout_s", [2, 15])
@pytest.mark.parametrize("resembles", ["no fetches", "listener", "cut off"])
def test_no_sign_starts_during_slow_downloads(fleet, resembles, timeout_s):
    fleet.fail(0, resembles)
    for _ in range(30 // timeout_s):
        send_large_batch(fleet, 0)
        fleet.run(timeout_s)
    fleet.cluster.active.downloads.note_request(0, Position(8), fleet.now)
    fleet.fail(0, None)
    fleet.run(20)
    assert not fleet.ever_shown


@pytest.mark.parametrize(("size", "limit_s"), [(16 << 10, 10), (64 << 10, 14), (8 << 20, 70)])
def test_a_disk_that_hangs_after_a_large_response_is_still_found(fleet, size, limit_s):
    send_large_batch(fleet, 0, size)
    fleet.fail(0, "no fetches")
    fleet.run(limit_s)
    assert fleet.signs == {0: ["stalled"]}


def test_leaders_behind_a_full_link_cannot_give_their_follower_a_sign(fleet):
    send_large_batch(fleet, 1)
    send_large_batch(fleet, 2)
    fleet.run(2)
    fleet.change_isr(1, 1, 2)
    fleet.change_isr(2, 2, 1)
    fleet.run(6, replicates=False)
    assert not fleet.ever_shown


def test_a_shutdown_waits_for_a_slow_broker_only_until_it_is_stuck(fleet):
    answers = []
    for _ in range(4):
        send_large_batch(fleet, 0)
        fleet.do("BROKER HEARTBEAT 0 at=1")
        fleet.do("BROKER HEARTBEAT 2")
        answers.append(fleet.do("BROKER HEARTBEAT 1 shutdown=true")["shutdown"])
        fleet.wait(2)
    assert answers == [False, False, False, True]


def get_stuck(fleet, broker_id, seconds=8):
    for _ in range(seconds // 2):
        send_large_batch(fleet, broker_id)
        fleet.run(2)


def test_a_stuck_broker_is_elected_last(fleet):
    get_stuck(fleet, 1)
    fleet.do("BROKER HEARTBEAT 0 shutdown=true")
    assert fleet.leaders == [2, 1, 2]
    fleet.cluster.topic("new", [1, 2])
    image = fleet.cluster.image
    assert [row.leader for row in image.partitions_of(image.topics.get("new"))] == [2]
    fleet.do("BROKER FENCE 2")
    assert (fleet.leaders, fleet.demoted) == ([1, 1, 1], set())


def test_a_demoted_broker_hands_no_partition_to_a_stuck_one(fleet):
    get_stuck(fleet, 1)
    fleet.do("BROKER DEMOTE 0")
    get_stuck(fleet, 1)
    assert fleet.leaders == [2, 1, 2]


def test_a_stuck_broker_gets_its_leaderships_back_only_once_it_has_moved_on():
    fleet = Fleet(on=(), preferred_election_interval_s=5)
    get_stuck(fleet, 1)
    fleet.restart(1)
    get_stuck(fleet, 1, 70)  # longer than the catch-up, which also delays the election
    assert fleet.leaders == [0, 2, 2]
    fleet.cluster.active.downloads.note_request(1, Position(8), fleet.now)
    fleet.run(7)
    assert fleet.leaders == [0, 1, 2]


@pytest.mark.parametrize(("fault", "pause_s"), [("cut off", 35), ("cut off", 5), ("listener", 5)])
def test_slow_downloads_without_a_loss_excuse_a_broker_only_for_a_while(fleet, fault, pause_s):
    fleet.fail(0, fault)
    fleet.run(8)
    for _ in range(115 // (2 + pause_s)):
        send_large_batch(fleet, 0)
        fleet.run(2)
        fleet.cluster.active.downloads.note_request(0, Position(8), fleet.now)
        fleet.run(pause_s)
    assert fleet.signs == {0: [FAULTS[fault]]}


@pytest.mark.parametrize(("other_port", "signs"), [(REFUSED, {0: ["unreachable"]}), (UNKNOWN, {})])
def test_a_stuck_broker_is_excused_unless_all_its_ports_refuse(fleet, other_port, signs):
    broker = fleet.brokers[0]
    fleet.answer(broker, other_port)
    fleet.answer(broker, REFUSED, broker.ports[:1])
    get_stuck(fleet, 0, 80)
    assert fleet.signs == signs
