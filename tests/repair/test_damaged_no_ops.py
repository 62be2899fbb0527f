"""A damaged NoOp within a run gets the same error and the same repair as if each batch were read by itself."""

import random
from types import SimpleNamespace

import pytest

from tests.repair import disks
from tests.support.no_ops import idle, without_runs
from yakt.errors import StorageError
from yakt.logfiles.stretches import Break, scan
from yakt.storage import format as fmt
from yakt.storage.scrub.check import begin_check
from yakt.wire.no_ops import SIZE, single_batches

LOG = [*disks.epoch_batches(0, 1, [2]), *idle(3, 1, 130), *disks.epoch_batches(133, 2, []), *idle(134, 2, 100)]


@pytest.fixture(autouse=True)
def several_runs_in_a_segment(monkeypatch):
    monkeypatch.setattr(disks, "SEGMENT_BYTES", 90 * SIZE)
    monkeypatch.setattr("yakt.wire.no_ops.READ_BYTES", 20 * SIZE + 7)
    monkeypatch.setattr("yakt.storage.segments.INDEX_STEP", 25 * SIZE + 7)


def error_of(action):
    try:
        action()
    except StorageError as error:
        return str(error)


def read_all(store):
    offset = 0
    while offset < store.end_offset:
        offset = store.read_runs(offset, store.end_offset, 1 << 20)[-1].end_offset


def outcome(seed):
    """What the scrubber, reads, `yakt log`, a start and its repair make of one fault."""
    chance = random.Random(seed)
    peer, node = (disks.Node(node_id, LOG).write().start() for node_id in (1, 2))
    peer.lead(3)
    name, position = node.disk.place_of(chance.choice(LOG[2:]))
    check = begin_check(node.store.files.expected(name))
    fault = "flip" if seed < SIZE else chance.choice(("zero", "truncate"))
    node.disk.damage(name, fault, position + seed % SIZE, chance.randrange(8))

    data = node.disk.content(name)
    scrubbed = check.feed(data) or check.finish()
    node.store._log.abandon()  # The damage has replaced a file that the store may still have open.
    read = error_of(lambda: read_all(node.store))
    file = SimpleNamespace(path=name, size=len(data), read=lambda at, count: data[at : at + count])
    scanned = []
    for found in scan([(fmt.parse_segment_name(name.rpartition("/")[2]), file)]):
        scanned += [found] if isinstance(found, Break) else single_batches(found[2])

    node.disk.crash(lambda count: count)
    refusal = error_of(node.open)
    assert None not in (scrubbed, read, refusal)
    assert node.start().attempt(peer)
    assert node.batches[: len(LOG)] == LOG
    return scrubbed, read, scanned, refusal, node.repair.remains, node.outcome.fetched_records, node.disk.contents()


@pytest.mark.slow
@pytest.mark.parametrize("first", range(4))
def test_damage_in_each_byte_of_a_no_op_is_reported_and_repaired_as_without_runs(first):
    for seed in range(first, SIZE + 12, 4):
        with without_runs():
            expected = outcome(seed)
        assert outcome(seed) == expected, seed


def test_each_no_op_is_found_by_its_offset_after_a_start():
    store = disks.Node(1, LOG).write().start().store
    assert [store.read(batch.base_offset, store.end_offset, 1)[0] for batch in LOG] == LOG
    assert [(run.base_offset, run.count) for run in store.read_runs(10, 28, 1)] == [(10, 18)]
    store.truncate(200)
    assert store.read(190, 300, 1 << 20) == idle(190, 2, 10)


def test_a_read_of_many_small_batches_is_bounded(monkeypatch):
    monkeypatch.setattr("yakt.storage.segments.READ_BATCHES_MAX", 7)
    assert disks.Node(1, LOG).write().start().store.read(0, 300, 1 << 20) == LOG[:7]
