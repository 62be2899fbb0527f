"""How soon and how fast the scrubber's own tasks work, also on large files and on a disk that keeps failing."""

import errno
from types import SimpleNamespace

import pytest
import trio

from tests.node.cluster import Cluster
from tests.node.scrubbed import Scrubbed, check_start, scrubbing, with_history, write
from tests.storage.directories import data, flush, take_snapshot
from yakt.node.scrubber import PIECE_BYTES, READ_BYTES, STOP_S
from yakt.storage import format as fmt
from yakt.storage.damage import FileDamage
from yakt.storage.disk import Space
from yakt.storage.room import FREE_BYTES_MIN

pytestmark = pytest.mark.usefixtures("autojump_clock")


async def with_large_files():
    """A node whose segment and snapshot each take three reads."""
    one = Scrubbed(Cluster(size=1).elect())
    for number in range(22):
        assert one.node.write(f"CONFIG SET client-metrics/m{number} metrics={'x' * 30_000}").answer
    await one.snapshots.take()
    return one


@pytest.mark.parametrize("suffix", [".log", ".checkpoint"])
async def test_damage_is_found_in_any_piece_of_a_large_file(suffix):
    one = await with_large_files()
    [name] = one.names(suffix)
    for position in (PIECE_BYTES, READ_BYTES - 1, READ_BYTES, len(one.files.content(name)) - 1):
        one.files.flip(name, position)
        assert await one.find() == [name]
        one.files.flip(name, position)
        one.store.damage.unrepaired.clear()
    assert await one.find() == []


async def test_a_pass_reads_128_kib_per_second():
    one = await with_large_files()
    began = trio.current_time()
    await one.scrubber.scrub()
    size = sum(len(one.files.content(name)) for name in one.names())
    assert trio.current_time() - began == pytest.approx(size / (128 << 10), abs=2)


async def test_an_error_far_into_a_file_is_reported_without_interruption():
    one = await with_large_files()
    read = one.files.read

    def failing(handle, position, count):
        if position <= READ_BYTES + 5 < position + count:
            raise OSError(errno.ETIMEDOUT, "injected")
        return read(handle, position, count)

    one.files.read = failing
    await one.scrubber.scrub()
    async with scrubbing(one) as run:
        await run(3)
        for _ in range(8):
            await run(1)
            assert (one.codes(), len(one.store.damage.unreadable.lasting())) == (["file_unreadable"], 2)


@pytest.mark.parametrize(("index", "fault", "seconds"), [(-1, "missing", 2), (0, "missing", 6), (0, "bit", 12)])
async def test_damage_is_repaired_within_the_documented_time_again_and_again(index, fault, seconds):
    one = await with_history()
    if fault == "missing":
        one.scrubber.scrub = trio.sleep_forever  # A pass over a large log takes many minutes.
    async with scrubbing(one) as run:
        for repairs in (1, 2):
            write(one.node, 8)
            one.node.cluster.run(2)  # The record with the image's hash may start another segment.
            one.damage(one.names(".log")[index], fault)
            await run(seconds)
            assert (one.scrubber.repairs, one.codes()) == (repairs, [])
    check_start(one.node)


async def test_a_repair_needs_room_for_the_old_snapshot_and_the_later_records_and_resumes_by_itself():
    one = await with_history()
    one.node.cluster.run(2)
    needed = FREE_BYTES_MIN + one.store.newest_snapshot.size + one.store.bytes_since_snapshot
    one.files.reported_space = Space(1 << 30, needed - 1)
    one.damage(one.store.files.active_segment, "missing")
    async with scrubbing(one) as run:
        await run(4)
        assert "free some space" in one.scrubber.troubles()[0].text
        assert one.store.files.active_segment in one.names(), "no further write goes into the deleted file"
        one.files.reported_space = Space(1 << 30, 2 * needed)
        await run(2)
        assert one.codes() == []


@pytest.mark.parametrize("directory", ["", fmt.LOG_DIRECTORY])
async def test_a_repair_waits_if_either_directory_is_not_writable(directory):
    one = await with_history()
    one.damage(fmt.META_PROPERTIES, "missing")
    one.damage(fmt.QUORUM_STATE, "missing")
    one.files.fail = lambda operation, name: (
        OSError(errno.EACCES, "denied") if (operation, name.rpartition("/")[0]) == ("create", directory) else None
    )
    await one.find_and_repair()
    assert "make it writable" in one.scrubber.troubles()[0].text


async def test_an_attempt_ends_and_deletes_nothing_on_a_disk_that_damages_every_snapshot():
    one = await with_history()
    read = one.files.read_uncached
    one.files.read_uncached = lambda name, *place: bytes(100) if name.endswith(".checkpoint") else read(name, *place)
    names = one.names()
    with trio.fail_after(30):
        await one.find_and_repair()
    assert "could not be verified" in one.scrubber.troubles()[0].text
    assert set(names) < set(one.names())


async def test_a_disk_that_hangs_delays_a_shutdown_only_for_a_while():
    async def hang(_work):
        await trio.sleep_forever()

    one = await with_history()
    one.damage(one.names(".log")[0], "bit")
    await one.find()
    began = trio.current_time()
    with trio.fail_after(2 * STOP_S):
        await Scrubbed(one.node, hang).scrubber.repair_before_stopping()
    assert trio.current_time() - began == pytest.approx(STOP_S)


async def test_nothing_is_found_or_written_in_a_directory_that_is_not_the_nodes_own():
    one = await with_history()
    first, second, *_ = one.names(".log")
    one.damage(first, "bit")
    await one.find()
    one.damage(second, "missing")
    status, operations = one.files.status, one.files.operations
    one.files.status = lambda name: one.files.unlock() or status(name)  # The directory is moved during a check.
    await one.find_and_repair()
    assert (list(one.store.damage.unrepaired), one.files.operations) == ([first], operations)
    assert "is checked or repaired" in one.scrubber.troubles()[0].text


async def test_records_that_this_release_has_skipped_are_never_trimmed():
    one = await with_history()
    one.node.driver.loader.image.skipped_records.count = 1
    one.damage(one.names(".log")[0], "bit")
    one.damage(fmt.QUORUM_STATE, "bit")
    await one.find_and_repair()
    assert "use a newer release" in one.scrubber.troubles()[0].text
    assert (one.store.start_offset, one.scrubber.repairs) == (0, 1)


async def test_an_old_snapshot_that_was_cut_off_before_the_start_is_found():
    one = await with_history()
    name = one.names(".checkpoint")[0]
    one.damage(name, "truncated")
    check_start(one.node)
    assert await Scrubbed(one.node).find() == [name]


async def test_a_step_is_not_carried_out_if_its_snapshot_is_found_damaged_in_the_meantime():
    one = await with_history()
    one.damage(one.names(".log")[0], "bit")
    await one.find()
    snapshots = one.names(".checkpoint")

    def space():
        for name in snapshots:
            one.store.damage.report(FileDamage(name, "found by a fetch"))
        return Space(1 << 30, FREE_BYTES_MIN)

    one.files.space = space
    await one.scrubber.repair()
    assert one.store.start_offset == 0


async def test_a_file_that_is_being_synced_stays_open_during_its_repair():
    one = await with_history()
    probe = one.node.driver.begin_probe()
    [handle] = [handle for handle, name in one.files._names.items() if name == fmt.HIGH_WATERMARK]
    one.damage(fmt.HIGH_WATERMARK, "bit")
    await one.find_and_repair()
    one.files.sync(handle)
    one.node.driver.flushed(probe)
    assert (one.scrubber.repairs, handle in one.files._names) == (1, False)


async def test_records_that_await_their_flush_are_not_left_unsynced_in_a_damaged_segment():
    one = await with_history()
    store = one.store
    store.append([data(store.end_offset, one.node.driver.core.epoch)])
    name = store.files.active_segment
    written = one.files.content(name)
    store.files.roll()
    assert flush(store) == store.end_offset
    one.files.crash(lambda _: 0)
    assert one.files.content(name) == written


async def test_a_rewritten_snapshot_is_served_although_its_batches_differ():
    one = await with_history()
    snapshot_id = one.snapshots.applied_id()
    take_snapshot(one.store, snapshot_id.offset, snapshot_id.epoch)
    assert await one.snapshots.count_records(snapshot_id) == 3
    one.store.read_snapshot(snapshot_id, 0, 1000)
    name, rewrites = fmt.snapshot_name(snapshot_id), []
    one.snapshots.on_rewritten = lambda: rewrites.append(name)
    one.damage(name, "bit")
    await one.find_and_repair()
    assert one.store.read_snapshot(snapshot_id, 300, 100) == one.files.content(name)[300:400]
    assert (await one.snapshots.count_records(snapshot_id) > 3, rewrites) == (True, [name])


async def test_no_snapshot_is_written_into_a_directory_that_was_moved(nursery):
    one = await with_history()
    one.files.unlock()
    await one.find()
    before = one.store.snapshots
    one.snapshots.settings = SimpleNamespace(snapshot_bytes=1, snapshot_interval_ms=1)
    nursery.start_soon(one.snapshots.run)
    one.snapshots.request()
    await trio.sleep(3)
    assert one.store.snapshots == before
