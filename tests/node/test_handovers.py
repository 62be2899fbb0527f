"""A leader that no broker reaches hands over before it fences them, and dead brokers are still fenced."""

import pytest

from tests.node.brokers import fenced, register
from tests.node.cluster import CLUSTER_ID, Cluster
from yakt.controller.delayed_connections import Arrival
from yakt.controller.handovers import HandoverPlanner, unreached_voters
from yakt.controller.registrations import FEATURES
from yakt.image import snapshot
from yakt.metadata.commands import RegisterKafkaBroker
from yakt.metadata.records import BrokerEndpoint
from yakt.metadata.request import Origin, Request
from yakt.metadata.rows import Handovers
from yakt.node.replica.request_groups import WriteGroup
from yakt.raft.events import TransferRequested

SESSION_S = 9
BROKERS = (11, 12)


def register_at_kafka_port(cluster, broker_id):
    points = (BrokerEndpoint("PLAINTEXT", "h", 9092, 0),)
    incarnation, directory = cluster.new_uuid(), cluster.new_uuid()
    command = RegisterKafkaBroker(broker_id, CLUSTER_ID, incarnation, points, FEATURES, None, (directory,))
    driver = cluster.elect().driver
    driver.submit_writes(WriteGroup([Request(command)], cluster.time + 5, lambda _: None))
    driver.end_turn()


def started(size=3, brokers=BROKERS):
    """A cluster whose brokers have just reached the leader, node 1."""
    cluster = Cluster(size)
    transfer(cluster, 1)
    for broker_id in brokers:
        register_at_kafka_port(cluster, broker_id)
        cluster.elect().write(f"BROKER HEARTBEAT {broker_id}")
    cluster.settle()
    return cluster


def transfer(cluster, to):
    driver = cluster.elect().driver
    driver.take(TransferRequested(to))
    driver.end_turn()
    assert cluster.elect().id == to


def run(cluster, seconds, brokers=(), unreachable=(), interval=2):
    """Let the brokers send heartbeats in turn. Returns the leaders in order, and the brokers that were ever fenced."""
    leaders, ever_fenced = {}, set()
    for second in range(seconds):
        for leader in cluster.leaders():
            leaders[leader.driver.core.epoch] = leader.id
            ever_fenced |= {broker_id for broker_id, is_fenced in fenced(leader).items() if is_fenced}
            for broker_id in brokers:
                if leader.id not in unreachable and (second + broker_id) % interval == 0:
                    leader.write(f"BROKER HEARTBEAT {broker_id}")
        cluster.run(1)
    return list(leaders.values()), ever_fenced


def codes(cluster):
    """The codes of HEALTH, which are the same at every node. Each reason must name the brokers' setting too."""
    [reasons] = {tuple(unreached_voters(node.driver.loader.image, cluster.members)) for node in cluster.up()}
    assert all("controller.quorum.voters" in reason.text for reason in reasons)
    return [reason.code for reason in reasons]


def suspects(cluster):
    handovers = cluster.elect().driver.loader.image.handovers.get(0)
    return handovers.unreachable if handovers else ()


def can_register_again(cluster, broker_id):
    brokers = cluster.elect().driver.loader.image.brokers
    epoch = brokers.get(broker_id).epoch
    register_at_kafka_port(cluster, broker_id)
    cluster.settle()
    return brokers.get(broker_id).epoch != epoch


@pytest.mark.parametrize("brokers", [(11,), BROKERS])
def test_a_new_leader_that_no_broker_reaches_hands_over_and_is_named_until_one_does(brokers):
    cluster = started(brokers=brokers)
    for _ in range(4):
        transfer(cluster, 2)
        assert run(cluster, SESSION_S + 5, brokers, unreachable={2}) == ([2, 1], set())
        assert codes(cluster) == ["voter_unreached"]
    transfer(cluster, 2)
    assert run(cluster, SESSION_S + 5, brokers) == ([2], set())
    assert codes(cluster) == []


def fetch(cluster, broker_id):
    driver = cluster.elect().driver
    driver.loader.active.note_fetch(broker_id, driver.environment.now())


def test_one_fetch_before_the_silence_gets_no_other_broker_fenced():
    cluster = started()
    transfer(cluster, 2)
    cluster.run(2)
    fetch(cluster, 11)
    assert run(cluster, 20, BROKERS, unreachable={2}) == ([2, 1], set())


def test_a_fetch_stands_in_for_the_first_heartbeat_after_a_handover_too():
    cluster = started()
    assert run(cluster, SESSION_S + 5, [11], unreachable={1}) == ([1, 2], set())
    fetch(cluster, 12)
    assert run(cluster, SESSION_S - 1, [11]) == ([2], set())
    assert run(cluster, 3, [11]) == ([2], {12})


@pytest.mark.parametrize("fault", ["full", "hanging"])
def test_a_leader_does_not_hand_over_to_a_voter_with_a_bad_disk(fault):
    cluster = started()
    cluster.nodes[2].spoil_disk(fault)
    assert run(cluster, SESSION_S + 5, BROKERS, unreachable={1}) == ([1, 3], set())


def test_a_leader_stays_if_all_other_voters_have_full_disks():
    cluster = started()
    for node_id in (2, 3):
        cluster.nodes[node_id].spoil_disk("full")
    assert run(cluster, SESSION_S + 5) == ([1], {11, 12})


def test_a_leader_that_is_cut_off_later_hands_over_until_the_reachable_voter_leads():
    cluster = started(5)
    run(cluster, 4, BROKERS)
    assert run(cluster, 6 * SESSION_S, BROKERS, unreachable={1, 2, 3, 4}) == ([1, 2, 3, 4, 5], set())
    assert suspects(cluster) == (2, 3, 4)
    transfer(cluster, 1)
    assert run(cluster, SESSION_S + 5, BROKERS, unreachable={1, 2, 3, 4}) == ([1, 5], set())
    assert codes(cluster) == ["voter_unreached"] * 4


@pytest.mark.parametrize(("sessions", "expected"), [(1, ()), (2, (2,)), (3, ())])
def test_a_pause_of_all_brokers_does_not_accuse_the_voter_that_they_had_reached(sessions, expected):
    cluster = started()
    run(cluster, sessions * SESSION_S + 3)
    assert run(cluster, 4, BROKERS)[1] == set()
    assert suspects(cluster) == expected
    reasons = unreached_voters(cluster.elect().driver.loader.image, cluster.members)
    assert ["paused" in one.text and "cannot connect" in one.text for one in reasons] == [True] * len(expected)


@pytest.mark.parametrize(("size", "down", "leaders"), [(1, None, [1]), (3, None, [1, 2, 3, 1]), (3, 2, [1, 3, 1])])
def test_dead_brokers_are_fenced_by_the_leader_that_they_reached_and_elections_stop(size, down, leaders):
    cluster = started(size)
    if down:
        cluster.kill(cluster.nodes[down])
    assert run(cluster, len(leaders) * SESSION_S + 3) == (leaders, {11, 12})
    assert run(cluster, 3 * SESSION_S) == ([1], {11, 12})
    assert codes(cluster) == ["brokers_silent"]
    run(cluster, 4, BROKERS)
    assert codes(cluster) == []


@pytest.mark.parametrize("interval", [2, 7])
def test_a_dead_broker_is_fenced_without_an_election_while_another_is_alive(interval):
    cluster = started()
    assert run(cluster, SESSION_S + interval, (12,), interval=interval) == ([1], {11})
    assert codes(cluster) == []


@pytest.mark.parametrize(("seconds", "expected"), [(0, ([1, 2], {11})), (SESSION_S, ([1], {11, 12}))])
def test_a_broker_that_looked_crashed_counts_towards_a_handover_if_the_other_falls_silent_with_it(seconds, expected):
    cluster = started()
    driver = cluster.elect().driver
    driver.loader.active.sessions.end_by_crash(11, driver.environment.now())
    driver.end_turn()
    run(cluster, seconds, (12,))
    assert run(cluster, SESSION_S + 5, (12,), unreachable={1}) == expected


def test_the_crash_of_the_only_broker_causes_no_election():
    assert run(started(brokers=(11,)), SESSION_S + 2) == ([1], {11})


@pytest.mark.parametrize("handovers", [1, 2, 3])
def test_brokers_that_restart_during_the_handovers_register_at_once(handovers):
    cluster = started()
    assert len(run(cluster, handovers * SESSION_S + 3)[0]) == handovers + 1
    assert can_register_again(cluster, 11)
    run(cluster, 2, (11,))
    assert can_register_again(cluster, 12)


def test_a_session_that_is_extended_before_a_handover_does_not_delay_a_registration():
    cluster = started()
    cluster.run(3)
    cluster.elect().write("BROKER HEARTBEAT 12")
    assert run(cluster, SESSION_S - 2) == ([1], set())
    assert (can_register_again(cluster, 11), can_register_again(cluster, 12)) == (True, False)


def test_a_second_process_is_refused_after_an_ordinary_election_and_once_the_first_was_heard_again():
    cluster = started()
    transfer(cluster, 2)
    assert not can_register_again(cluster, 11)
    assert run(cluster, SESSION_S + 5, BROKERS, unreachable={2}) == ([2, 1], set())
    assert not can_register_again(cluster, 11)


def test_handovers_that_fail_are_given_up_and_the_dead_brokers_are_fenced(monkeypatch):
    cluster = started()
    monkeypatch.setattr(HandoverPlanner, "take_successor", lambda *_: None)
    assert run(cluster, 4 * SESSION_S + 3) == ([1], {11, 12})


def test_brokers_that_register_again_end_the_handovers_and_no_voter_is_blamed():
    cluster = started()
    assert run(cluster, SESSION_S + 6) == ([1, 2], set())
    register_at_kafka_port(cluster, 11)
    assert run(cluster, 6) == ([2], {11, 12})
    assert codes(cluster) == []


def test_brokers_of_the_line_port_neither_cause_nor_prevent_a_handover():
    cluster = started(brokers=())
    register(cluster, cluster.elect(), 21, 22)
    transfer(cluster, 2)
    assert run(cluster, 4) == ([2], {21, 22})
    cluster = started()
    cluster.elect().write("BROKER REGISTER 21 host=h port=9092", "BROKER HEARTBEAT 21")
    assert run(cluster, SESSION_S + 3, (21,)) == ([1, 2], set())


def test_a_snapshot_keeps_the_handovers():
    cluster = started()
    run(cluster, SESSION_S + 3)
    image = cluster.elect().driver.loader.image
    loaded = snapshot.load([list(snapshot.records(image))], image.end_offset, image.epoch)
    assert loaded.handovers.get(0) == Handovers(silent=(1,), reached=(1,))


def test_a_voter_that_brokers_could_not_reach_before_is_tried_last():
    cluster = started()
    transfer(cluster, 2)
    run(cluster, SESSION_S + 5, BROKERS, unreachable={2})
    assert run(cluster, SESSION_S + 5, BROKERS, unreachable={1, 2}) == ([1, 3], set())


def test_the_last_leader_fences_dead_brokers_itself_if_the_first_has_died():
    cluster = started()
    assert run(cluster, SESSION_S + 3)[0] == [1, 2]
    cluster.kill(cluster.nodes[1])
    assert run(cluster, 2 * SESSION_S) == ([2, 3], {11, 12})


def test_a_handover_waits_until_its_record_is_committed():
    cluster = started()
    leader = cluster.elect()
    image, core = leader.driver.loader.image, leader.driver.core
    cluster.run(SESSION_S - 0.2)
    for follower in cluster.others(leader):
        follower.holds_flushes = True
    cluster.run(1, until=lambda: core.log_end_offset > image.end_offset)
    assert leader.driver.loader.active.delta.handovers.get(0).silent == (1,)
    assert core.quorum.role.transfer is None


def keep_connection_waiting(driver, host):
    now = driver.environment.now()
    driver.loader.delayed_connections.note_queued(Arrival(host, now), now)


def test_a_new_leader_stays_while_all_brokers_wait_for_their_handshakes():
    cluster = started()
    keep_connection_waiting(cluster.nodes[2].driver, "192.0.2.1")
    transfer(cluster, 2)
    assert run(cluster, 2 * SESSION_S) == ([2], set())


def test_one_waiting_connection_gets_no_other_silent_broker_fenced():
    cluster = started()
    driver = cluster.elect().driver
    session = driver.loader.active.sessions.get(11, driver.loader.image.brokers.get(11).epoch)
    session.origin = Origin(address="192.0.2.1:5000")
    keep_connection_waiting(driver, "192.0.2.1")
    assert run(cluster, SESSION_S + 35, BROKERS, unreachable={1}) == ([1, 2], set())
