"""The state that the one restored node of a cluster begins with."""

import pytest

from tests.ops.backup.snapshots import SNAPSHOT_ID, small_image
from yakt.ops.backup.one_node import one_node_state
from yakt.ops.backup.only_voter import name_of_lineage
from yakt.raft.trust.rules import is_repair

NOW_MS, CHANCE = 1_800_000_000_000, bytes(range(16))


@pytest.mark.parametrize("voters", [[1], [1, 2, 3]])
def test_a_later_restore_of_the_same_source_is_another_lineage_with_higher_counters(voters):
    images = small_image(), small_image()
    first = one_node_state(images[0], SNAPSHOT_ID, voters, CHANCE, NOW_MS)
    second = one_node_state(images[1], SNAPSHOT_ID, voters, CHANCE, NOW_MS + 60_000)
    assert second.snapshot_id == (first.epoch + 60, first.snapshot_id.offset + 60_000_000)
    assert first.lineage_id < second.lineage_id
    assert is_repair(first.lineage_id)
    assert [{row.leader_epoch for row in image.partitions.rows()} for image in images] == [
        {first.epoch},
        {second.epoch},
    ]


def test_the_name_of_a_single_voter_is_later_than_that_of_an_earlier_recovery():
    state = one_node_state(small_image(), SNAPSHOT_ID, [1], CHANCE, NOW_MS)
    assert name_of_lineage(NOW_MS - 1, CHANCE) < state.lineage_id < name_of_lineage(NOW_MS + 1, CHANCE)
