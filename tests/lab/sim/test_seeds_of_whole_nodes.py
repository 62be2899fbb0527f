"""The first seeds pass all checks in full mode, which runs the driver, controller and image."""

import pytest

from tests.lab.sim.seeds import SEEDS, check, chunks

CHUNK = 5


@pytest.mark.parametrize("first", chunks(SEEDS // 4, CHUNK))
def test_whole_nodes_pass_all_checks(first: int) -> None:
    check(first, min(CHUNK, SEEDS // 4 - first), "full")


def test_a_slow_flush_from_before_the_healing_was_taken_for_a_healthy_disk() -> None:
    check(6_000_044, 1, "full")


def test_an_empty_node_was_counted_to_the_lineage_that_had_only_refused_its_commands() -> None:
    check(6_002_340, 1, "full")


def test_an_empty_voter_abstained_for_good_though_the_first_leader_knew_its_disk() -> None:
    check(6_008_202, 1, "full")


def test_a_majority_that_still_downloaded_a_snapshot_in_pieces_of_16_bytes_was_taken_for_stuck() -> None:
    check(11_002_289, 1, "full")


def test_a_node_that_still_received_what_was_sent_over_its_slow_link_was_taken_for_stuck() -> None:
    check(11_009_591, 1, "full")
