"""The scrubber's checks and ordinary reads notice every change of a segment or a snapshot."""

import pytest

from tests.storage.directories import NOW_MS, SEGMENT_0, SimulatedDirectory, epoch_of, fill, read_all, take_snapshot
from yakt.errors import ReadError
from yakt.storage import format as fmt
from yakt.storage.format import snapshot_name
from yakt.storage.scrub.check import begin_check
from yakt.storage.store import LogLimits

BATCHES = [*epoch_of(0, 2, 2, size=5), *epoch_of(5, 3, 1, size=5)]


def filled():
    directory = SimulatedDirectory()
    store = directory.open()
    fill(store, BATCHES)
    snapshot_id = take_snapshot(store, 6, 3)
    store.close()
    return directory, directory.open(limits=LogLimits(tail_bytes=0)), snapshot_id


def changes(data):
    """Every truncation, and the lowest and highest bit of every byte."""
    for at in range(len(data)):
        yield data[:at]
        for bit in (1, 128):
            yield data[:at] + bytes([data[at] ^ bit]) + data[at + 1 :]


def damage_in(file, data, piece):
    check, damage = begin_check(file), None
    for at in range(0, len(data), piece):
        damage = damage or check.feed(data[at : at + piece])
    return damage or check.finish()


def test_every_change_of_every_file_is_found_also_before_the_start_of_the_log():
    directory, store, snapshot_id = filled()
    store.files.trim(snapshot_id, NOW_MS)
    # A start does not depend on yakt.checked, so the scrubber has nothing to repair there.
    assert sorted([*store.files.names(), fmt.CHECKED]) == directory.names()
    for name in store.files.names():
        file, data = store.files.expected(name), directory.content(name)
        assert not any(damage_in(file, data, piece) for piece in range(1, 100)), name
        assert all(damage_in(file, changed, 50) for changed in changes(data)), name


def test_a_snapshot_that_was_already_truncated_at_the_start_is_damaged():
    directory, store, snapshot_id = filled()
    name, sizes = snapshot_name(snapshot_id), [batch.size for batch in store.snapshot_batches(snapshot_id)]
    take_snapshot(store, 8, 3)
    for count in (2, 1, 0):
        store.close()
        directory.put(name, directory.content(name)[: sum(sizes[:count])])
        store = directory.open()
        assert damage_in(store.files.expected(name), directory.content(name), 50)


@pytest.mark.parametrize("max_bytes", [1, 1 << 20])
def test_a_read_of_the_log_never_returns_a_changed_batch(max_bytes):
    directory, store, _ = filled()
    assert read_all(store, max_bytes) == BATCHES
    for changed in changes(directory.content(SEGMENT_0)):
        directory.files.overwrite(SEGMENT_0, changed)
        with pytest.raises(ReadError):
            read_all(store, max_bytes)
        assert store.damage.unrepaired.pop(SEGMENT_0)


def test_a_read_of_a_snapshot_never_returns_a_changed_byte():
    directory, store, snapshot_id = filled()
    name = snapshot_name(snapshot_id)
    data = directory.content(name)

    def download():
        for at in range(0, len(data), 37):
            assert store.read_snapshot(snapshot_id, at, 37) == data[at : at + 37]

    download()
    for changed in changes(data):
        directory.files.overwrite(name, changed)
        with pytest.raises(ReadError):
            download()
        assert store.damage.unrepaired.pop(name)
