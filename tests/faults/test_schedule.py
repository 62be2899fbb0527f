import zlib

import pytest

from tests.faults.availability import OUTAGE_MAX_S
from tests.faults.schedule import OPERATIONS, SITE_FAULTS, Kind, latest_end, parse_steps, random_steps, victims


@pytest.mark.parametrize("seed", range(5))
def test_an_hour_has_every_kind_and_faults_that_overlap_and_last_long_enough_to_be_judged(seed):
    steps = random_steps(seed, 3600)
    faults = [step for step in steps if step.kind not in OPERATIONS]
    assert {step.kind for step in steps} == set(Kind) - set(SITE_FAULTS)
    assert max(step.end for step in steps) <= 3600
    assert max(sum(other.start <= one.start < other.end for other in faults) for one in faults) >= 4
    calm = [one.end - max(other.start for other in steps if other.start < one.end) for one in faults]
    assert sum(seconds > OUTAGE_MAX_S for seconds in calm) >= 10
    assert parse_steps("\n".join(map(str, steps))) == steps


def test_the_seeds_of_published_results_keep_their_steps():
    assert zlib.crc32("\n".join(map(str, random_steps(14, 3600))).encode()) == 490842855


def test_eight_minutes_with_sites_lose_one_in_each_way_for_long_enough_to_be_judged():
    for seed in range(50):
        steps = random_steps(seed, 480, has_sites=True)
        calm = [one for one in steps if not any(one.end - OUTAGE_MAX_S < other.start < one.end for other in steps)]
        assert {step.kind for step in calm} >= set(SITE_FAULTS)
        assert parse_steps("\n".join(map(str, steps))) == steps


def test_the_servers_of_a_site_reach_each_other_while_it_is_cut_off_but_not_without_power():
    assert victims(Kind.CUT_SITE, 14, ()) == dict.fromkeys((1, 11, 14), (0, 2, 3, 12, 13))
    assert victims(Kind.POWER_OFF_SITE, 2, ()) == {2: (0, 1, 3, 11, 12, 13, 14), 12: (0, 1, 2, 3, 11, 13, 14)}


def test_the_faults_of_one_process_get_the_time_to_take_turns():
    assert latest_end(parse_steps("5 200 pause 11\n10 200 kill 11\n10 300 cut 11 all")) == 405


def test_a_seed_gives_the_same_steps_for_any_duration():
    assert {step for step in random_steps(1, 300) if step.end < 300} < set(random_steps(1, 900))
    assert random_steps(1, 300) != random_steps(2, 300)


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("# nothing", "there is no step"),
        ("\n5 kill 11", "line 2, '5 kill 11': write START SECONDS"),
        ("5 inf kill 11", "write START SECONDS"),
        ("5 9 burn 11", "the kind must be one of kill, pause"),
        ("5 9 lose-disk active", "the target must be one of 11, 12, 13, 14$"),
        ("5 9 cut 11", "the peer must be one of brokers"),
        ("5 9 kill 11 12", "kill takes no peer"),
    ],
)
def test_a_wrong_schedule_is_explained(text, words):
    with pytest.raises(ValueError, match=words):
        parse_steps(text)
