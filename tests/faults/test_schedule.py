import pytest

from tests.faults.availability import OUTAGE_MAX_S
from tests.faults.schedule import OPERATIONS, Kind, latest_end, parse_steps, random_steps


@pytest.mark.parametrize("seed", range(5))
def test_an_hour_has_every_kind_and_faults_that_overlap_and_last_long_enough_to_be_judged(seed):
    steps = random_steps(seed, 3600)
    faults = [step for step in steps if step.kind not in OPERATIONS]
    assert {step.kind for step in steps} == set(Kind)
    assert max(step.end for step in steps) <= 3600
    assert max(sum(other.start <= one.start < other.end for other in faults) for one in faults) >= 4
    calm = [one.end - max(other.start for other in steps if other.start < one.end) for one in faults]
    assert sum(seconds > OUTAGE_MAX_S for seconds in calm) >= 10
    assert parse_steps("\n".join(map(str, steps))) == steps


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
