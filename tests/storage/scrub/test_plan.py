"""The steps of a repair, carried out on a model of a directory."""

from random import Random

from msgspec.structs import replace

from yakt.ids import OffsetAndEpoch
from yakt.storage.scrub.plan import DirectoryState, Rewrite, Roll, Thin, Trim, WriteSnapshot, next_step

END = 10


def random_state(chance):
    start, applied = chance.randint(0, 4), chance.randint(6, END)
    snapshots = [OffsetAndEpoch(1, offset) for offset in range(1, applied + 1) if chance.random() < 0.4]
    damaged = [one for one in snapshots if chance.random() < 0.3]
    return DirectoryState(
        start_offset=start,
        applied=OffsetAndEpoch(1, applied),
        intact_snapshots=[one for one in snapshots if one not in damaged],
        damaged_snapshots=damaged,
        damaged_segment_ends=[end for end in range(start, END) if chance.random() < 0.1],
        is_active_segment_damaged=chance.random() < 0.2,
        damaged_small_files=["a", "b"][: chance.randint(0, 2)],
    )


def after(state, step):
    match step:
        case Roll():
            ends = [*state.damaged_segment_ends, END]
            return replace(state, is_active_segment_damaged=False, damaged_segment_ends=ends)
        case Rewrite(name):
            return replace(state, damaged_small_files=[one for one in state.damaged_small_files if one != name])
        case WriteSnapshot():
            damaged = [one for one in state.damaged_snapshots if one != state.applied]
            return replace(state, intact_snapshots=[*state.intact_snapshots, state.applied], damaged_snapshots=damaged)
        case Thin(kept, damaged):
            assert kept in state.intact_snapshots
            assert state.start_offset < damaged.offset < kept.offset
            return replace(state, damaged_snapshots=[one for one in state.damaged_snapshots if one != damaged])
        case Trim(kept):
            assert kept in state.intact_snapshots
            assert kept.offset >= state.start_offset
            return replace(
                state,
                start_offset=kept.offset,
                intact_snapshots=[one for one in state.intact_snapshots if one >= kept],
                damaged_snapshots=[one for one in state.damaged_snapshots if one >= kept],
                damaged_segment_ends=[end for end in state.damaged_segment_ends if end > kept.offset],
            )


def repaired(state):
    for _ in range(6 + len(state.damaged_snapshots)):
        if (step := next_step(state)) is None:
            return state
        state = after(state, step)
    raise AssertionError(f"the repair does not end: {state}")


def test_a_repair_ends_removes_all_damage_and_gives_up_no_more_history_than_it_must():
    for seed in range(3000):
        before = random_state(Random(seed))
        state = repaired(before)
        assert not any((state.damaged_snapshots, state.damaged_small_files, state.is_active_segment_damaged)), seed
        if state.damaged_segment_ends:  # Only the records that are not applied yet are still in a damaged file.
            assert state.start_offset == state.applied.offset, seed
            assert not repaired(replace(state, applied=OffsetAndEpoch(1, END))).damaged_segment_ends, seed
        elif not before.is_active_segment_damaged:
            for one in before.intact_snapshots:
                if before.start_offset <= one.offset < state.start_offset:
                    less = after(before, Trim(one))
                    assert less.damaged_segment_ends, seed
