"""A run of NoOps has exactly the batches that the ordinary reader would accept one by one."""

import random
from itertools import accumulate

import pytest

from tests.support.no_ops import START_MS, idle, no_ops_at
from yakt.batch import RecordBatch
from yakt.wire import batch as wire
from yakt.wire.no_ops import SIZE, NoOpRun, gather, run_from, single_batches


def encoded(batches):
    return b"".join(map(wire.encode, batches))


def read_all(data):
    found, position = [], 0
    while position < len(data):
        found.append(run_from(wire.read_batch(data, position), data, position))
        position += found[-1].size
    return found


@pytest.mark.parametrize("damaged", [1, 17, 19])
def test_a_run_ends_before_a_batch_with_any_flipped_bit(damaged):
    batches = idle(1000, 7, 20)
    intact = encoded(batches)
    assert run_from(batches[0], intact, 0) == NoOpRun(1000, 7, intact)
    for bit in range(8 * SIZE):
        data = bytearray(intact)
        data[damaged * SIZE + bit // 8] ^= 1 << bit % 8
        assert run_from(batches[0], bytes(data), 0).count == damaged, bit


def test_a_change_of_both_timestamps_is_found_by_the_crc():
    batches = idle(0, 1, 20)
    for byte in range(8):
        data = bytearray(encoded(batches))
        data[18 * SIZE + 27 + byte] ^= 4
        data[18 * SIZE + 35 + byte] ^= 4
        assert run_from(batches[0], bytes(data), 0).count == 18


@pytest.mark.parametrize("offset", [2**16, 2**31, 2**32, 2**62])
def test_runs_continue_where_offsets_and_times_carry_into_higher_bytes(offset):
    batches = no_ops_at(offset - 100, 2**31 - 1, range(2**41 - 200 * 500, 2**41 + 100 * 500, 500))
    runs = read_all(encoded(batches))
    assert [(run.base_offset - offset, run.count) for run in runs] == [(-100, 100), (0, 100), (100, 100)]


def test_a_run_ends_at_the_offset_that_was_asked_for_and_before_an_incomplete_batch():
    batches = idle(5, 1, 40)
    assert run_from(batches[0], encoded(batches), 0, 30).end_offset == 30
    assert run_from(batches[0], encoded(batches)[:-1], 0).count == 39


@pytest.mark.parametrize("seed", range(10))
def test_runs_have_the_batches_and_times_of_any_log(seed):
    chance = random.Random(seed)
    batches = idle(0, 1, 50)
    for epoch in sorted(chance.choices((1, 2, 3), k=10)):
        steps = chance.choices((500, 0, -3000, 10**8), (100, 1, 1, 1), k=chance.choice((1, 14, 15, 16, 90)))
        batches += no_ops_at(len(batches), epoch, accumulate(steps, initial=START_MS))
        if chance.random() < 0.5:  # An EndTransactionRecord has the size of a NoOp.
            value = chance.choice((b"\1\x18\0\0", b"longer"))
            batches.append(RecordBatch(len(batches), epoch, 1, *wire.seal([value], START_MS)))
    for found in (read_all(encoded(batches)), gather(batches)):
        assert isinstance(found[0], NoOpRun)
        assert [batch for one in found for batch in single_batches(one)] == batches
        for run in (one for one in found if isinstance(one, NoOpRun)):
            expected = no_ops_at(run.base_offset, run.leader_epoch, run.timestamps_ms())
            assert batches[run.base_offset : run.end_offset] == expected
