"""Where the log of a restored cluster begins."""

import pytest

from tests.ops.backup.snapshots import SNAPSHOT_ID, small_image
from yakt.errors import RefusedError
from yakt.ids import Epoch, Offset, OffsetAndEpoch
from yakt.image.image import MetadataImage
from yakt.ops.backup.restored_state import (
    EPOCH_JUMP,
    EPOCH_MAX,
    OFFSET_JUMP,
    PRODUCER_ID_JUMP,
    Jump,
    jump_counters,
    jumped_epoch,
    restore_state,
)


def test_offsets_epochs_and_producer_ids_go_on_above_all_that_were_used() -> None:
    image = small_image()
    assert image.next_producer_id.get(0).next == 1000
    state = restore_state(image, SNAPSHOT_ID, image.timestamp_ms + 60_000)
    assert state.snapshot_id == (4 + EPOCH_JUMP, 1230 + OFFSET_JUMP)
    assert state.epoch == 4 + EPOCH_JUMP + 60
    assert image.next_producer_id.get(0).next == 1000 + PRODUCER_ID_JUMP


def test_producer_ids_are_skipped_even_if_the_backup_has_none() -> None:
    image = MetadataImage()
    restore_state(image, SNAPSHOT_ID, 0)
    assert image.next_producer_id.get(0).next == PRODUCER_ID_JUMP


def test_controllers_that_are_restored_at_different_times_have_the_same_log() -> None:
    one, other = small_image(), small_image()
    first = restore_state(one, SNAPSHOT_ID, one.timestamp_ms + 1000)
    second = restore_state(other, SNAPSHOT_ID, other.timestamp_ms + 6000)
    assert (first.snapshot_id, one.hash) == (second.snapshot_id, other.hash)
    assert first.epoch < second.epoch, "a second restore from the same file does not repeat the epochs of the first"


def test_a_clock_that_is_behind_does_no_harm() -> None:
    assert restore_state(small_image(), SNAPSHOT_ID, 0).epoch == 4 + EPOCH_JUMP


def test_epochs_that_are_used_up() -> None:
    with pytest.raises(RefusedError, match="leaves too few"):
        restore_state(MetadataImage(), OffsetAndEpoch(Epoch(2**31 - 10), Offset(5)), 0)


def test_brokers_do_not_ignore_restored_partitions_for_their_old_epochs() -> None:
    image = small_image()
    before = list(image.partitions.rows())
    restore_state(image, SNAPSHOT_ID, 0)
    assert len(before) == 3
    assert [(row.leader, row.isr, row.leader_epoch, row.partition_epoch) for row in image.partitions.rows()] == [
        (row.leader, row.isr, row.leader_epoch + EPOCH_JUMP, row.partition_epoch + EPOCH_JUMP) for row in before
    ]


@pytest.mark.parametrize("again", [1, 2])
def test_the_same_file_restored_again_goes_above_the_earlier_restores(again: int) -> None:
    """The snapshot's epoch too, however old the file was at the last restore: brokers load no snapshot of an epoch
    below that of their log."""
    last, image = small_image(), small_image()
    earlier = restore_state(last, SNAPSHOT_ID, last.timestamp_ms + 10**12, again - 1)
    state = restore_state(image, SNAPSHOT_ID, 0, again)
    assert state.snapshot_id.offset >= earlier.snapshot_id.offset + OFFSET_JUMP
    assert state.snapshot_id.epoch >= earlier.epoch + EPOCH_JUMP
    assert image.next_producer_id.get(0).next >= last.next_producer_id.get(0).next + PRODUCER_ID_JUMP
    for row, old in zip(image.partitions.rows(), last.partitions.rows(), strict=True):
        assert min(row.leader_epoch - old.leader_epoch, row.partition_epoch - old.partition_epoch) >= EPOCH_JUMP


def test_a_restore_with_again_counts_for_all_its_jumps() -> None:
    """Three recoveries, a restore from before them, and then one from between."""
    recovered = SNAPSHOT_ID
    for _ in range(3):
        recovered = jump_counters(MetadataImage(), recovered)
    back = restore_state(MetadataImage(), SNAPSHOT_ID, 10**13, again=3)
    last = restore_state(MetadataImage(), recovered, 0, again=3 + 1)
    assert recovered.epoch < back.snapshot_id.epoch <= back.epoch < last.snapshot_id.epoch
    assert recovered.offset < back.snapshot_id.offset < last.snapshot_id.offset


SAVED_MS, MINUTE_MS, DAY_MS = 1_800_000_000_000, 60_000, 86_400_000


def counters(jump: Jump, source: tuple[int, int]) -> tuple[int, int]:
    return jump.epoch(source[0]), jump.offset(source[1])


def is_above(later: tuple[int, int], earlier: tuple[int, int]) -> bool:
    """With room for what the earlier cluster can have counted in a minute."""
    return later[0] >= earlier[0] + 30 and later[1] >= earlier[1] + 1_000_000


@pytest.mark.parametrize("source", [(4, 1230), (300_000_000, 10**15)], ids=["behind the clock", "ahead of it"])
def test_each_jump_by_the_clock_goes_above_all_earlier_ones_whatever_its_source_is(source: tuple[int, int]) -> None:
    """Each lineage is saved at once, and then any of the backups so far is restored a minute later."""
    backups, last, now_ms = [(source, SAVED_MS)], source, SAVED_MS + DAY_MS
    for choice in (0, 0, 1, 3, 0, 4, 2, 7, 0):
        saved, saved_ms = backups[choice]
        start = counters(Jump(saved_ms, now_ms=now_ms), saved)
        assert is_above(start, last)
        last = start[0] + 5, start[1] + 1000
        backups.append((last, now_ms + 1000))
        now_ms += MINUTE_MS


@pytest.mark.parametrize("again", [0, 1])
def test_jumps_by_the_clock_soon_after_a_fixed_jump_repeat_no_offset(again: int) -> None:
    """The fixed jump has put the offsets 1,000 seconds ahead of the clock, and the lost cluster went on."""
    recovered = counters(Jump(SAVED_MS, now_ms=SAVED_MS), (4, 1230))
    last = source = Jump(SAVED_MS, again).offset(recovered[1])
    for minutes in range(1, 60):
        start = Jump(SAVED_MS, now_ms=SAVED_MS + minutes * MINUTE_MS).offset(source)
        assert start > last + 10_000_000
        last = start


def test_a_fixed_jump_with_again_goes_above_a_recovery() -> None:
    recovered = counters(Jump(SAVED_MS, now_ms=SAVED_MS + 300 * DAY_MS), (4, 1230))
    restored = counters(Jump(SAVED_MS, again=1), (4, 1230))
    assert is_above(restored, recovered)
    assert is_above(counters(Jump(SAVED_MS, again=2, now_ms=SAVED_MS + DAY_MS), (4, 1230)), restored)


@pytest.mark.parametrize("now_ms", [0, 10**13], ids=["1970", "2286"])
def test_a_wrong_clock_still_makes_a_fixed_jump(now_ms: int) -> None:
    epoch, offset = counters(Jump(SAVED_MS, now_ms=now_ms), (4, 1230))
    assert EPOCH_JUMP <= epoch < EPOCH_MAX // 2
    assert offset >= OFFSET_JUMP


def test_the_highest_again_leaves_epochs_and_offsets_that_json_can_count() -> None:
    epoch, offset = counters(Jump(SAVED_MS, again=100), (4, 1230))
    assert jumped_epoch(epoch, 100) < EPOCH_MAX
    assert offset < 2**53


def test_thousands_of_restores_overflow_no_epoch() -> None:
    assert jumped_epoch(0, 1000) == 1000 * EPOCH_JUMP
    assert jumped_epoch(0, 7999) + 1000 <= jumped_epoch(0, 8000) < EPOCH_MAX - EPOCH_JUMP


def test_restores_with_a_wrong_clock_overflow_no_epoch() -> None:
    end = SNAPSHOT_ID
    for _ in range(365):
        state = restore_state(MetadataImage(), end, 10**13)
        assert end.epoch < state.snapshot_id.epoch <= state.epoch < EPOCH_MAX - EPOCH_JUMP
        end = OffsetAndEpoch(Epoch(state.epoch + 1), state.snapshot_id.offset)
