"""After a failover, a broker's fetches can reach the new controller long before its heartbeats do."""

from tests.controller.degraded import STEP_S, Fleet


def only_fetch(fleet, seconds):
    fleet.faults[0] = "paused"
    for _ in range(round(seconds / STEP_S)):
        fleet.cluster.active.note_fetch(0, fleet.now)
        fleet.run(STEP_S, replicates=False)


def test_a_broker_that_fetches_from_a_new_controller_gets_another_session_for_its_first_heartbeat():
    fleet = Fleet()
    fleet.fail_over()
    fleet.pause(4, 0)
    only_fetch(fleet, 10)
    assert not fleet.fenced()
    fleet.fail(0, None)
    fleet.run(30)
    assert (fleet.leaders, fleet.ever_shown) == ([0, 1, 2], set())


def test_fetches_alone_keep_no_broker_for_more_than_two_sessions():
    fleet = Fleet()
    fleet.fail_over()
    only_fetch(fleet, 18.5)
    assert fleet.fenced() == {0}


def test_a_broker_that_died_with_the_old_controller_gets_only_one_session():
    fleet = Fleet()
    fleet.fail_over()
    fleet.pause(9.5, 0)
    assert fleet.fenced() == {0}


def test_fetches_do_not_count_once_a_heartbeat_has_arrived():
    fleet = Fleet()
    only_fetch(fleet, 9.5)
    assert fleet.fenced() == {0}


def test_the_fetches_of_a_restarted_broker_do_not_delay_its_own_registration():
    fleet = Fleet()
    fleet.fail_over()
    only_fetch(fleet, 9.5)
    broker = fleet.brokers[0]
    old_epoch = broker.epoch
    fleet.start(broker)
    assert broker.epoch > old_epoch
    assert fleet.leaders[0] != 0
