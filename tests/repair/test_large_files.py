"""Repairs of files that are larger than a chunk, and of which only single blocks are unreadable."""

import errno
from contextlib import closing

import pytest

from tests.repair.disks import Disk, open_or_begin_repair, supply_of_waiting
from tests.storage.directories import CLUSTER, epoch_of, fill, read_all, take_snapshot
from yakt.errors import StorageError
from yakt.repair.attempt import Repaired
from yakt.repair.damaged_file import BLOCK_BYTES, DamagedFile
from yakt.repair.outline import CHUNK_BYTES
from yakt.repair.own_outline import own_offer
from yakt.repair.sources import StoreSource
from yakt.repair.staging import SPARE_BYTES
from yakt.storage import format as fmt
from yakt.storage.disk import Space
from yakt.storage.store import LogLimits, open_store

pytestmark = pytest.mark.slow
LOG = epoch_of(0, 1, 12, size=CHUNK_BYTES // 7)
SEGMENT = fmt.segment_name(0)


def open_files(disk):
    return open_store(disk, CLUSTER, 1, lambda: b"d" * 16, voters=(1, 2, 3), limits=LogLimits(tail_bytes=0))


def filled(*, has_snapshot=False):
    disk = Disk()
    with closing(open_files(disk)) as store:
        fill(store, LOG)
        if has_snapshot:
            take_snapshot(store, LOG[2].base_offset, 1, size=CHUNK_BYTES * 5 // 2)
    return disk


def damaged(indexes, segment_bytes=1 << 30, **options):
    """The repair of a log in which these batches are damaged."""
    disk = filled(**options)
    for index in indexes:
        disk.flip(SEGMENT, sum(batch.size for batch in LOG[:index]) + 70)
    return open_or_begin_repair(lambda: open_files(disk), disk, CLUSTER, 1, segment_bytes)[1]


@pytest.mark.parametrize("is_peer_running", [False, True])
def test_a_snapshot_and_a_gap_of_several_chunks_are_copied(is_peer_running):
    repair = damaged(range(1, 10), segment_bytes=2 * CHUNK_BYTES)
    offer, source = supply_of_waiting(damaged([1], has_snapshot=True))
    if is_peer_running:
        source = StoreSource(open_files(filled(has_snapshot=True)))
    assert len(source.batches(LOG[2].base_offset, LOG[-1].end_offset)) == 3
    assert len(source.snapshot_part(*offer.snapshots, 0)) == CHUNK_BYTES
    assert repair.attempt({2: (offer, source)}, may_lose_history=True).fetched_records == {2: 16}
    store = open_files(repair.files)
    assert (read_all(store) == LOG[2:], dict(store.snapshots), store.statistics().segments) == (
        True,
        offer.snapshots,
        2,
    )


def test_a_copy_that_does_not_fit_leaves_the_reserve_free_and_is_not_repeated_until_there_is_room():
    repair, peers = damaged(range(1, 11)), {2: supply_of_waiting(damaged([12]))}
    disk, names = repair.files, repair.files.names()
    disk.space = lambda: Space(1 << 30, disk.room)
    written = []
    for _ in range(2):
        disk.room = room = 5 * CHUNK_BYTES // 2
        assert repair.attempt(peers, may_lose_history=True).lacks_room
        assert (disk.room >= SPARE_BYTES, disk.names()) == (True, names)
        written.append((room - disk.room) // CHUNK_BYTES)
    assert written == [1, 0]
    disk.room = 4 * CHUNK_BYTES
    assert isinstance(repair.attempt(peers, may_lose_history=True), Repaired)


def test_only_the_unreadable_blocks_of_a_file_are_lost():
    disk = filled()
    expected = bytearray(disk.content(SEGMENT))
    for block in (1, 3):
        disk.damage(SEGMENT, "eio", block * BLOCK_BYTES + 5)
        expected[block * BLOCK_BYTES : (block + 1) * BLOCK_BYTES] = bytes(BLOCK_BYTES)
    file = DamagedFile(disk, SEGMENT)
    assert (file.read(100, 20_000) == expected[100:20_100], file.has_read_error) == (True, True)
    disk.fail = lambda *_: OSError(errno.ENOMEM, "no damage")
    with pytest.raises(StorageError, match="no damage"):
        file.read(0, 1)


def test_a_single_batch_after_a_full_chunk_is_offered_even_without_the_epoch_checkpoint():
    remains = damaged([5]).remains
    remains.checkpoint = None
    assert [span.end for span in own_offer(remains).spans] == [LOG[4].end_offset, LOG[-1].end_offset]
