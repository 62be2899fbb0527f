"""The first seeds pass all checks in fast mode. CI runs many more of them than a developer.

The seeds of the full mode are in `test_seeds_of_whole_nodes.py`, so that another worker can run them.
"""

import pytest

from tests.lab.sim.seeds import SEEDS, check, check_in_one_site, chunks, replay_mixed_faults
from yakt.lab.sim.drawing import draw_mixed_faults
from yakt.lab.sim.seed import simulate

CHUNK = 20
"""Seeds in each test. Files with many tests are started first, and these take the longest."""


@pytest.mark.slow
@pytest.mark.parametrize("first", chunks(SEEDS, CHUNK))
def test_the_core_passes_all_checks(first: int) -> None:
    check(first, min(CHUNK, SEEDS - first), "fast")


@pytest.mark.slow_variants
@pytest.mark.parametrize("mode", ["fast", "full"])
def test_two_runs_of_a_seed_are_equal(mode: str) -> None:
    trace: list[tuple[float, str, str]] = []
    untraced = simulate(11, mode=mode)
    traced = simulate(11, mode=mode, trace=lambda now, who, what: trace.append((now, who, what)))
    again: list[tuple[float, str, str]] = []
    assert untraced == traced == simulate(11, mode=mode, trace=lambda now, who, what: again.append((now, who, what)))
    assert trace == again
    assert untraced.committed > 0


def test_different_seeds_give_different_runs() -> None:
    assert simulate(1).fingerprint != simulate(2).fingerprint


def test_a_disk_that_is_rolled_back_to_empty_may_lead_alone_if_its_file_says_so() -> None:
    check_in_one_site(1504448)


@pytest.mark.parametrize("seed", [2484, 3753])
def test_a_copy_of_a_candidates_disk_may_win_the_same_election_again(seed: int) -> None:
    check_in_one_site(seed)


def test_an_observer_is_no_stranger_after_the_first_leader_has_lost_its_first_record() -> None:
    check_in_one_site(1504999)


def test_the_voters_bootstrap_once_the_spare_node_that_went_first_is_emptied() -> None:
    outcome = replay_mixed_faults(804073)
    assert not outcome.check, outcome.message
    assert "the wanted voters would not bootstrap" in str(outcome.excuses)


def test_a_node_that_knows_another_leader_of_the_same_epoch_joins_once_it_is_emptied() -> None:
    outcome = replay_mixed_faults(810749)
    assert not outcome.check, outcome.message
    assert "the epoch of another bootstrap" in str(outcome.excuses)


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", [916161, 1000003946])
def test_empty_voters_with_wrong_files_do_not_wait_for_each_other(seed: int) -> None:
    outcome = replay_mixed_faults(seed)
    assert not outcome.check, outcome.message


def test_empty_voters_that_are_cut_off_from_the_restored_node_go_on_when_it_is_back() -> None:
    outcome = simulate(4, events=1000, parameters=draw_mixed_faults(919768))
    assert not outcome.check, outcome.message


def test_a_restored_node_commits_with_new_disks_after_the_old_ones_have_followed_a_second_restore() -> None:
    check(365, 1, "fast")


def test_an_only_voter_that_loses_its_disk_before_its_first_record_may_repeat_an_epoch() -> None:
    outcome = replay_mixed_faults(1000015763)
    assert not outcome.check, outcome.message


def test_a_node_whose_bootstrap_was_overtaken_joins_once_it_is_emptied() -> None:
    outcome = replay_mixed_faults(701083)
    assert not outcome.check, outcome.message
    assert "its own bootstrap had left it ahead" in str(outcome.excuses)


@pytest.mark.slow_variants
@pytest.mark.parametrize("seed", [12130, 700453, 814618])
def test_a_distant_leader_stays_although_a_follower_has_not_measured_its_link(seed: int) -> None:
    outcome = replay_mixed_faults(seed)
    assert not outcome.check, outcome.message


@pytest.mark.parametrize("seed", [816960, 1100009997])
def test_an_empty_voter_does_not_pass_a_leader_from_one_cluster_to_another(seed: int) -> None:
    outcome = replay_mixed_faults(seed)
    assert not outcome.check, outcome.message


def test_crossing_pre_votes_do_not_split_the_vote_after_a_voter_has_waited_in_vain() -> None:
    outcome = replay_mixed_faults(1200012910)
    assert not outcome.check, outcome.message


def test_a_rolled_back_disk_may_bootstrap_with_other_voters_if_no_record_was_ever_written() -> None:
    outcome = replay_mixed_faults(1200016750)
    assert not outcome.check, outcome.message


@pytest.mark.slow
@pytest.mark.parametrize("seed", [3000530, 4000693], ids=["an observer in a later epoch", "a missed removal"])
def test_a_bare_majority_recovers_amid_changes_of_the_voters(seed: int) -> None:
    check(seed, 1, "fast")


@pytest.mark.slow
def test_an_overwritten_addition_may_keep_a_bare_majority_from_electing_and_is_counted() -> None:
    outcome = simulate(4019116)
    assert not outcome.check, outcome.message
    assert "L23 BareMajorityRecovers, since the connected voters had become too few" in str(outcome.excuses)
