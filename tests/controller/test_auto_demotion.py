"""Automatic demotion ends the outage that one degraded broker causes, and does nothing in any other case."""

import pytest

from tests.controller.degraded import FAULTS, Fleet
from tests.controller.probed_brokers import UNKNOWN
from tests.support.seeds import seeds
from yakt.controller.auto_demotion import QUIET_S, REPEAT_S
from yakt.metadata.records import NoOpRecord
from yakt.queries.in_words import in_words


@pytest.mark.parametrize("fault", FAULTS)
def test_writes_resume_and_the_demotion_ends_a_while_after_the_last_sign(fault):
    fleet = Fleet(has_elr=True)
    fleet.fail(0, fault)
    fleet.run(19)
    assert fleet.takes_writes
    assert {0 in row.isr for row in fleet.rows} == {fault == "listener"}
    fleet.run(20)
    fleet.fail(0, None)
    fleet.run(58)
    assert fleet.demoted == {0}
    fleet.run(10)
    assert (fleet.demoted, fleet.ever_demoted) == (set(), {0})


@pytest.mark.parametrize("fault", FAULTS)
def test_without_the_setting_the_signs_change_no_election_and_no_answer(fault):
    def history(is_watched):
        fleet = Fleet(on=())
        if not is_watched:
            fleet.cluster.active._demoter.detector.find_signs = lambda *_: []
        fleet.fail(0, fault)
        fleet.run(20)
        assert bool(fleet.signs) == is_watched
        fleet.do("BROKER FENCE 2")
        fleet.do("PARTITION ELECT")
        assert fleet.errors <= {0}
        return [record for _, record in fleet.cluster.committed if type(record) is not NoOpRecord]

    assert history(is_watched=True) == history(is_watched=False)


def test_only_the_listed_signs_demote():
    fleet = Fleet(on=("stalled", "unreachable"))
    fleet.fail(0, "cut off")
    fleet.run(25)
    assert (fleet.ever_shown, fleet.ever_demoted, fleet.errors) == ({0}, set(), {0})


@pytest.mark.parametrize("fault", ["disk", "listener", "data disk"])
def test_brokers_that_fail_and_recover_a_little_apart_are_not_demoted(fault):
    fleet = Fleet()
    for broker_id, state, seconds in ((1, fault, 3), (2, fault, 45), (1, None, 8), (2, None, 10)):
        fleet.fail(broker_id, state)
        fleet.run(seconds, replicates=state is not None or broker_id == 2)
    assert (fleet.ever_demoted, fleet.leaders) == (set(), [0, 1, 2])


@pytest.mark.parametrize(("number", "isr", "demoted"), [(2, (2, 3), set()), (0, (0, 1), {0})])
def test_a_report_against_another_broker_counts_unless_the_dropped_one_made_it(number, isr, demoted):
    fleet = Fleet(5)
    fleet.change_isr(3, 3, 4)
    fleet.change_isr(4, 4, 1)
    fleet.change_isr(number, *isr)
    fleet.run(5, replicates=False)
    assert (fleet.ever_shown, fleet.demoted) == ({0}, demoted)


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("first", ["recovered", "switched off", "unregistered"])
@pytest.mark.parametrize("fault", ["disk", "listener", "data disk"])
def test_a_second_fault_ends_the_first_demotion_but_dropped_waits_for_its_time(first, fault):
    fleet = Fleet(6)
    fleet.do("CONFIG SET broker/0 yakt.demoted=auto")
    if first != "recovered":
        fleet.fail(0, "paused")
    if first == "unregistered":
        fleet.do("BROKER UNREGISTER 0")
    fleet.fail_over()
    fleet.run(10)
    fleet.fail(3, fault)
    fleet.run(20)
    if fault == "data disk":
        fleet.run(28)
        assert fleet.demoted == {0}
        assert first == "unregistered" or "because broker 0 already is" in fleet.explain("broker/3")
        fleet.run(4)
    assert fleet.demoted == {3}


EVENTS = {
    "restart": lambda fleet: fleet.restart(0),
    "restart and failover": lambda fleet: (fleet.restart(0), fleet.run(1), fleet.fail_over()),
    "pause": lambda fleet: fleet.pause(13, 0),
    "absence beyond demotion_ms": lambda fleet: (fleet.pause(75, 0), fleet.restart(0)),
}


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("event", EVENTS)
@pytest.mark.parametrize("fault", ["disk", "listener", "cut off"])
def test_a_broker_stays_demoted_until_it_works(fault, event):
    fleet = Fleet()
    fleet.fail(0, fault)
    fleet.run(20)
    EVENTS[event](fleet)
    fleet.run(35)
    assert fleet.signs[0][0] == FAULTS[fault]
    assert "broker 0 was promoted" not in map(in_words, fleet.cluster.told)
    fleet.fail(0, None)
    fleet.run(68)
    assert (fleet.demoted, fleet.ever_demoted) == (set(), {0})


@pytest.mark.slow_variants(quick=2)
@pytest.mark.parametrize("after_s", [0, 3, 8, 12, 15])
@pytest.mark.parametrize("fault", FAULTS)
def test_writes_resume_whenever_the_controller_fails_during_a_fault(fault, after_s):
    fleet = Fleet(has_elr=True)
    fleet.fail(0, fault)
    fleet.run(after_s)
    fleet.fail_over()
    fleet.run(20)
    assert (fleet.ever_demoted, fleet.takes_writes) == ({0}, True)


def test_brokers_that_were_never_reached_show_no_sign_and_block_no_demotion():
    fleet = Fleet(5, hidden=(3, 4))
    fleet.run(15)
    fleet.fail_over()
    fleet.fail(0, "listener")
    fleet.run(15)
    assert fleet.ever_shown == fleet.demoted == {0}


@pytest.mark.parametrize("has_failover", [False, True])
@pytest.mark.parametrize("on", [("unreachable",), ("stalled",)])
def test_an_eligible_replica_takes_back_what_a_broker_with_an_enabled_sign_has_inherited(on, has_failover):
    fleet = Fleet(on=on, has_elr=True)
    fleet.fail(0, "listener")
    fleet.run(15)
    fleet.do("BROKER DEMOTE 0")
    fleet.pause(13, 1, 2)
    assert fleet.leaders == [0, 0, 0]
    if has_failover:
        fleet.fail_over()
    fleet.run(8)
    assert fleet.takes_writes == ("unreachable" in on)


def test_a_stalled_broker_also_leaves_the_isrs_of_new_topics():
    fleet = Fleet()
    fleet.fail(0, "disk")
    fleet.run(20)
    topic_id = fleet.cluster.topic("new", (0, 1, 2))
    fleet.run(REPEAT_S)
    assert fleet.cluster.image.partitions.get((topic_id, 0)).isr == (1, 2)


def test_a_new_controller_waits_before_it_acts_on_an_inherited_sign():
    fleet = Fleet()
    fleet.do("CONFIG SET broker/0 yakt.demoted=false")
    fleet.fail(0, "disk")
    fleet.run(17)
    fleet.fail_over()
    fleet.do("CONFIG DELETE broker/0 yakt.demoted")
    fleet.run(QUIET_S - 1)
    assert not fleet.ever_demoted
    fleet.run(2)
    assert fleet.demoted == {0}


def test_a_manual_demotion_stays_and_an_automatic_one_ends():
    fleet = Fleet()
    for broker_id in (0, 1):
        fleet.do(f"CONFIG SET broker/{broker_id} yakt.demoted=auto")
    fleet.do("BROKER DEMOTE 0")
    fleet.run(62)
    assert fleet.demoted == {0}


def test_the_warning_of_a_promotion_says_how_to_prevent_the_next_demotion():
    fleet = Fleet()
    fleet.fail(0, "listener")
    fleet.run(15)
    warning = fleet.do("BROKER PROMOTE 0")["warning"]
    fleet.run(1)
    assert fleet.demoted == {0}
    fleet.do(warning.rpartition("type ")[2].removesuffix("."))
    fleet.run(5)
    assert not fleet.demoted


@pytest.mark.parametrize("least", [1, 2, 3])
def test_a_stalled_broker_leaves_an_isr_only_when_that_is_large_enough(least):
    fleet = Fleet(least=least)
    fleet.change_isr(0, 0, 1)
    fleet.fail(0, "disk")
    fleet.run(10, replicates=False)
    fleet.change_isr(1, 1, 2)
    fleet.run(1, replicates=False)
    assert (fleet.rows[0].leader, fleet.rows[0].isr) == (1, (0, 1))
    fleet.change_isr(0, 0, 1, 2)
    fleet.run(REPEAT_S, replicates=False)
    assert fleet.rows[0].isr == ((0, 1, 2) if least == 3 else (1, 2))


@pytest.mark.parametrize("has_elr", [False, True])
@pytest.mark.parametrize("fault", FAULTS)
def test_a_degraded_leader_may_remain_alone_and_then_only_an_eligible_replica_takes_over(fault, has_elr):
    fleet = Fleet(has_elr=has_elr)
    fleet.fail(0, fault)
    fleet.run(7)
    assert fleet.change_isr(0, 0) == 0
    fleet.run(12)
    assert (fleet.demoted, fleet.takes_writes) == ({0}, has_elr)


def disturb(fleet, broker):
    """Something that happens to healthy brokers."""
    match fleet.random.choice(["failover", "restart", "controller pauses", "paused", *FAULTS]):
        case "failover":
            fleet.fail_over()
        case "restart":
            fleet.do(f"BROKER FENCE {broker.id}")
            fleet.start(broker)
        case "controller pauses":
            fleet.cluster.now += fleet.random.uniform(1, 30)
        case fault:
            fleet.fail(broker.id, fault)
            fleet.run(fleet.random.uniform(1, 5))
            fleet.fail(broker.id, None)
    fleet.run(fleet.random.uniform(4, 6))


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", seeds(quick=6, in_ci=18, total=60))
def test_only_a_broker_with_a_lasting_fault_is_demoted_and_never_two(seed):
    has_elr = seed % 2 == 0
    fleet = Fleet(3 + seed % 3, seed, has_elr=has_elr)
    chance = fleet.random
    for _ in range(6):
        disturb(fleet, chance.choice(fleet.brokers))
    assert not fleet.ever_shown
    first, second, *healthy = chance.sample(fleet.brokers, len(fleet.brokers))
    fleet.do("PARTITION ELECT")
    fault = chance.choice([*FAULTS])
    fleet.fail(first.id, fault)
    fleet.run(20)
    may_lack_successor = fault == "cut off" and not has_elr
    assert fleet.takes_writes or may_lack_successor
    fleet.fail(second.id, chance.choice([*FAULTS]))
    for _ in range(5):
        disturb(fleet, chance.choice(healthy))
        assert fleet.demoted == {first.id}
    fleet.fail(first.id, None)
    fleet.fail(second.id, None)
    fleet.run(95)
    assert (fleet.demoted, fleet.signs, fleet.takes_writes) == (set(), {}, True)
    assert fleet.ever_demoted == {first.id}


def test_a_broker_whose_probes_are_known_to_be_blocked_does_not_prevent_another_demotion():
    fleet = Fleet(5)
    fleet.do("CONFIG SET broker/4 yakt.demoted=false")
    fleet.fail(4, "listener")
    fleet.run(15)
    fleet.fail(0, "disk")
    fleet.run(17)
    assert (fleet.ever_shown, fleet.demoted) == ({0, 4}, {0})


def test_a_broker_that_was_demoted_by_hand_leaves_the_isrs_when_it_stalls():
    fleet = Fleet()
    fleet.do("BROKER DEMOTE 0")
    fleet.fail(0, "disk")
    fleet.run(10, replicates=False)
    fleet.change_isr(1, 1, 2)
    fleet.run(0.5, replicates=False)
    assert fleet.takes_writes


def blind_successor():
    """The previous controller has reached all brokers, and a firewall hides all of them from the present one."""
    fleet = Fleet()
    for broker in fleet.brokers:
        fleet.answer(broker, UNKNOWN)
    fleet.fail_over()
    fleet.run(20)
    return fleet


def test_a_controller_whose_probes_reach_nobody_still_demotes_a_stalled_broker():
    fleet = blind_successor()
    fleet.faults[0] = "disk"
    fleet.run(20)
    assert fleet.ever_shown == fleet.demoted == {0}


def test_the_last_broker_that_an_opened_firewall_reveals_shows_no_sign():
    fleet = blind_successor()
    for broker in fleet.brokers:
        fleet.fail(broker.id, None)
    fleet.run(20)
    assert not fleet.ever_shown


def test_a_failover_leaves_a_restarted_broker_its_time_to_rejoin():
    fleet = Fleet()
    fleet.fail(0, "paused")
    fleet.run(5)
    fleet.change_isr(1, 1, 2)
    fleet.change_isr(2, 2, 1)
    fleet.run(10)
    fleet.fail(0, None)
    fleet.restart(0)
    fleet.run(2, replicates=False)
    fleet.fail_over()
    fleet.run(25, replicates=False)
    assert not fleet.ever_shown
